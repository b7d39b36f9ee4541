//! A share that does not answer, like an NFS server that is switched off, must not hold up a policy.

use std::os::fd::AsRawFd as _;
use std::sync::mpsc;
use std::time::{Duration, SystemTime};

use belay_operations::Exit;
use rustix::mount::{MountFlags, mount};

use crate::cluster::Cluster;
use crate::operations::{CONTEXT, Ending, Operation, World};
use crate::sandbox::in_sandbox;

/// Runs `test` while every access to `/mnt/nas` blocks. Fails if the test blocks too.
fn with_dead_share(test: fn()) {
    std::fs::create_dir("/mnt/nas").unwrap();
    let device = std::fs::File::options().read(true).write(true).open("/dev/fuse").unwrap();
    let options = format!("fd={},rootmode=40000,user_id=0,group_id=0", device.as_raw_fd());
    mount("nas", "/mnt/nas", "fuse", MountFlags::empty(), std::ffi::CString::new(options).unwrap().as_c_str()).unwrap();
    let (done, is_done) = mpsc::channel();
    std::thread::spawn(move || {
        test();
        done.send(())
    });
    assert_eq!(is_done.recv_timeout(Duration::from_secs(90)), Ok(()), "the test failed, or waits for the share");
}

fn backups(ending: &Ending) -> usize {
    ending.world.cluster.changes.iter().filter(|change| *change == "n1 prove-backup").count()
}

#[test]
#[ignore = "needs root and FUSE; ./dev test runs it"]
fn the_policy_takes_its_local_backup_and_reports_the_share() {
    in_sandbox(|| {
        with_dead_share(|| {
            let policy = Operation::Policy("{backupTo: /mnt/nas, backups: {every: 1d}}".to_owned());
            let first = World::new(Cluster::of_servers(1)).run(&policy);
            assert_eq!((first.exit, backups(&first)), (Some(Exit::Done), 1), "{}", first.output);
            assert!(first.output.contains("/mnt/nas is not responding"), "{}", first.output);
            let next = first.world.run(&policy);
            assert_eq!((next.exit, backups(&next)), (Some(Exit::Done), 0), "{}", next.output);
            assert!(next.output.contains("/mnt/nas is not responding"), "{}", next.output);
        });
    });
}

#[test]
#[ignore = "needs root and FUSE; ./dev test runs it"]
fn no_upgrade_starts_without_the_copy_that_the_user_asked_for() {
    in_sandbox(|| {
        with_dead_share(|| {
            let policy = Operation::Policy(format!("{{backupTo: /mnt/nas, version: {}}}", crate::cluster::NEW));
            let ending = World::new(Cluster::of_servers(1)).run(&policy);
            assert!(ending.output.contains("/mnt/nas is not responding"), "{}", ending.output);
            assert!(!ending.world.cluster.was_disrupted());
        });
    });
}

#[test]
fn a_stuck_earlier_run_is_reported_by_the_next_one() {
    in_sandbox(|| {
        let auto = CONTEXT.state.auto();
        auto.make_directory().unwrap();
        auto.keep_switch(&belay_policy::Switch { enabled: true, paused_until: None }).unwrap();
        let stuck = auto.lock_for_scheduled_run().unwrap().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let tend =
            || runtime.block_on(belay_operations::tend::tend(&CONTEXT, belay_operations::Mode::Yes, |_| {})).unwrap();
        belay_node::mock::replace_logins(Box::new(|_| Ok(tokio::io::duplex(1).0)));
        assert_eq!(tend().policy.unwrap().state, belay_policy::State::Running);
        stuck.set_modified(SystemTime::now() - Duration::from_secs(7 * 3600)).unwrap();
        let tended = tend();
        assert_eq!((tended.policy.unwrap().state, tended.exit), (belay_policy::State::NeedsHuman, Exit::NeedsHuman));
    });
}
