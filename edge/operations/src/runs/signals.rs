//! Handles Ctrl-C, SIGTERM and a closed terminal during a run.

use belay_runner::Interrupt;

use crate::exit::Exit;

/// How long the process waits for the run to record the interruption in its journal.
const JOURNAL_GRACE: std::time::Duration = std::time::Duration::from_secs(3);

/// Starts the signal handler.
///
/// - First Ctrl-C: the run finishes its current step, then rolls back.
/// - Second Ctrl-C: the process exits immediately. `belay resume` continues the run.
/// - SIGTERM: like Ctrl-C, unless the machine is shutting down. In that case the process exits promptly and leaves the run
///   unfinished, since nobody requested a rollback, and the shutdown must not wait.
/// - SIGHUP (the terminal was closed): ignored, since the user may only have lost the connection.
pub fn listen_for_signals() -> Interrupt {
    listen("\nThe run was interrupted. Continue with: belay resume    Roll back with: belay rollback")
}

/// Like `listen_for_signals`, for a run on a clone, which never needs to be resumed.
pub fn listen_for_signals_on_clone() -> Interrupt {
    listen("\nThe run was interrupted. The node removes the clone automatically.")
}

/// `exit_message` is logged after the second Ctrl-C.
fn listen(exit_message: &'static str) -> Interrupt {
    use tokio::signal::unix::{SignalKind, signal};
    let interrupt = Interrupt::default();
    let sender = interrupt.clone();
    tokio::spawn(async move {
        let (Ok(mut int), Ok(mut term)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate())) else {
            return;
        };
        let mut hangup = signal(SignalKind::hangup()).ok();
        let mut interrupt_count = 0;
        loop {
            let hung_up = async {
                match hangup.as_mut() {
                    Some(hangup) => hangup.recv().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                _ = int.recv() => interrupt_count += 1,
                _ = term.recv() => {
                    // If systemd does not answer, leave the run unfinished. Belay rolls back a healthy version only if the user asks.
                    if belay_runner::shuts_down().await.unwrap_or(true) {
                        sender.request_leave();
                        tokio::time::sleep(JOURNAL_GRACE).await;
                        std::process::exit(Exit::Left.code().into());
                    }
                    interrupt_count += 1;
                }
                _ = hung_up => continue,
            }
            if interrupt_count == 1 {
                sender.request_halt();
                log::info!(
                    "\nStopping: Belay finishes the current step, then rolls back. Press Ctrl-C again to exit now and \
                     leave the run unfinished."
                );
            } else {
                log::info!("{}", exit_message);
                std::process::exit(Exit::Left.code().into());
            }
        }
    });
    interrupt
}
