//! Lets a thread yield the CPU and the disk to K3s.

use std::marker::PhantomData;

use rustix::process::{getpriority_process, setpriority_process};

/// Gives the thread about a tenth of a busy CPU. With less, a step on a busy node would miss its deadline.
const NICE: i32 = 10;

/// Lowers the priority of the calling thread, and of the processes that it starts, until this value is dropped. Linux derives the I/O
/// priority from the nice value (ioprio_set(2)).
#[must_use]
pub struct NiceThread {
    previous: Option<i32>,
    /// Ensures that the value is dropped on the thread that created it.
    not_send: PhantomData<*const ()>,
}

impl NiceThread {
    /// Lowers the priority only if the process is permitted to raise it again, because the thread may stop and start K3s later.
    pub fn enter() -> Self {
        // Raising the priority by one step tests for that permission.
        let previous = match getpriority_process(None) {
            Ok(nice) if nice < NICE && setpriority_process(None, nice - 1).is_ok() => {
                let _ = setpriority_process(None, NICE);
                Some(nice)
            }
            _ => None,
        };
        Self { previous, not_send: PhantomData }
    }
}

impl Drop for NiceThread {
    fn drop(&mut self) {
        if let Some(nice) = self.previous {
            let _ = setpriority_process(None, nice);
        }
    }
}

/// Wraps `work` so that it runs at low priority, for use on another thread.
pub fn at_low_priority<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    move || {
        let _nice = NiceThread::enter();
        work()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_priority_is_lowered_only_if_it_can_be_restored() {
        let nice = || getpriority_process(None).unwrap();
        let before = nice();
        let may_raise = std::thread::spawn(move || setpriority_process(None, before - 1).is_ok()).join().unwrap();
        assert_eq!(at_low_priority(nice)(), if may_raise { before.max(NICE) } else { before });
        assert_eq!(nice(), before);
    }
}
