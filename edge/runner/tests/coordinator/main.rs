//! Runs the real coordinator as a process, with a mock helper behind a pipe that only writes the requests down.
//!
//! The tests check what the coordinator does, and in which order, after a halt, a lost node, a broken disk and a
//! resume. They need neither a node nor a cluster, and wait for no clock. This program is test, coordinator and helper
//! in one.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test stops where it fails, and its child processes print their results"
)]

mod agent;
mod api;
mod gather;
mod made;
mod node;
mod rehearsals;
mod run;

use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};

macro_rules! trials {
    ($($test:path,)*) => {
        vec![$(Trial::test(stringify!($test), || {
            $test();
            Ok(())
        })),*]
    };
}

fn trials() -> Vec<Trial> {
    trials![
        agent::a_damaged_baseline_keeps_k3s_from_its_stop,
        agent::a_damaged_baseline_is_no_yes_for_either_version,
        rehearsals::a_failed_rehearsal_still_counts_if_its_file_is_damaged,
        agent::an_agent_is_upgraded_and_its_gates_ask_the_server,
        agent::the_link_of_an_agent_to_its_server_is_opened_again,
        agent::an_agent_whose_helper_ends_in_its_start_is_started_all_the_same,
        agent::an_agent_whose_new_version_ends_gets_the_old_one_back,
        agent::a_new_port_takes_a_release_back_if_its_acceptance_is_over,
        agent::an_accepted_port_stays_and_the_soak_tells_of_it,
        run::a_request_to_halt_ends_the_run_like_ctrl_c,
        run::a_request_to_halt_an_earlier_process_is_ignored,
        run::a_superseded_coordinator_leaves_the_node_alone,
        run::a_coordinator_whose_probe_is_refused_leaves,
        run::a_coordinator_that_is_superseded_during_a_gate_asks_nothing_more,
        run::the_node_knows_of_a_turn_before_the_first_step_back,
        run::a_broken_journal_never_leaves_k3s_down,
        run::a_broken_journal_with_k3s_up_stops_everything,
        run::a_resume_does_not_wait_for_the_api,
        run::a_resume_waits_for_what_the_node_did_alone,
        run::a_resume_repeats_its_first_request_if_there_was_no_answer,
        run::a_run_whose_machine_shuts_down_is_left_as_it_is,
        run::a_step_that_fails_while_its_node_shuts_down_does_not_turn_the_run,
        gather::a_kubeconfig_of_another_cluster_is_refused,
        gather::with_a_kubeconfig_the_administrators_credentials_are_not_read,
        gather::without_root_the_api_is_unknown_and_the_fix_says_what_to_type,
    ]
}

fn main() -> ExitCode {
    if let Some(dir) = std::env::var_os(node::DIRECTORY) {
        let dir = std::path::PathBuf::from(dir);
        return match std::env::args().nth(1).as_deref() {
            Some("serve") => node::serve(&dir),
            Some(gather::CHECK) => gather::run_check(&dir),
            Some(what) => run::run_coordinator(&dir, what),
            None => ExitCode::FAILURE,
        };
    }
    let (mut arguments, trials) = (Arguments::from_args(), trials());
    // The tests mostly wait for their coordinators, so all run at once.
    arguments.test_threads.get_or_insert(trials.len());
    libtest_mimic::run(&arguments, trials).exit_code()
}
