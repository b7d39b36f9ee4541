//! Opens the connections of a run to several nodes at the same time.

use std::future::Future;

/// Each agent also logs in to the server, and OpenSSH's `MaxStartups` drops logins when ten are under way.
const AT_ONCE: usize = 6;

/// Returns the results in input order, or the first error in that order. A batch always runs to completion, because a
/// login that is cancelled halfway leaves its process behind. No batch starts after an error.
pub(super) async fn in_batches<T, E>(
    work: Vec<impl Future<Output = Result<T, E>> + Send + 'static>,
) -> Result<Vec<T>, E>
where
    T: Send + 'static,
    E: Send + 'static,
{
    let mut work = work.into_iter().peekable();
    let mut done = Vec::new();
    while work.peek().is_some() {
        let batch: Vec<_> = work.by_ref().take(AT_ONCE).map(tokio::spawn).collect();
        let mut results = Vec::new();
        for task in batch {
            results.push(task.await.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic())));
        }
        done.extend(results.into_iter().collect::<Result<Vec<T>, E>>()?);
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use super::*;

    #[derive(Default)]
    struct Logins {
        begun: AtomicUsize,
        ended: AtomicUsize,
        most: AtomicUsize,
    }

    /// Later nodes answer sooner.
    async fn log_in(logins: Arc<Logins>, node: usize, refuses: bool) -> Result<usize, usize> {
        let under_way = logins.begun.fetch_add(1, SeqCst) + 1 - logins.ended.load(SeqCst);
        logins.most.fetch_max(under_way, SeqCst);
        for _ in node..30 {
            tokio::task::yield_now().await;
        }
        logins.ended.fetch_add(1, SeqCst);
        if refuses { Err(node) } else { Ok(node) }
    }

    #[tokio::test]
    async fn six_nodes_are_opened_at_once_and_keep_their_order() {
        let logins = Arc::<Logins>::default();
        let opened = in_batches((0..20).map(|node| log_in(logins.clone(), node, false)).collect()).await;
        assert_eq!(opened, Ok((0..20).collect()));
        assert_eq!(logins.most.load(SeqCst), 6);
    }

    #[tokio::test]
    async fn the_first_refusal_in_the_order_of_the_plan_ends_the_work_after_its_batch() {
        let logins = Arc::<Logins>::default();
        let work = (0..20).map(|node| log_in(logins.clone(), node, [7, 9].contains(&node))).collect();
        assert_eq!(in_batches(work).await, Err(7));
        assert_eq!((logins.begun.load(SeqCst), logins.ended.load(SeqCst)), (12, 12));
    }
}
