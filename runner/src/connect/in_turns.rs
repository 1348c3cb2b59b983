//! Bounds how many clusters a command connects to at once.

use std::panic::resume_unwind;

use tokio::task::JoinSet;

/// Each connection takes a socket, and perhaps a process for its login.
pub(super) const CLUSTERS_AT_ONCE: usize = 64;

/// Runs one call for each cluster, and returns the answers as they came. A call is first polled when
/// its turn comes, so a time limit inside it does not count the wait.
pub(crate) async fn in_turns<T: Send + 'static>(
    calls: Vec<impl Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    let mut waiting = calls.into_iter();
    let mut running = JoinSet::new();
    let mut answers = Vec::new();
    loop {
        for call in waiting.by_ref().take(CLUSTERS_AT_ONCE - running.len()) {
            running.spawn(call);
        }
        match running.join_next().await {
            Some(Ok(answer)) => answers.push(answer),
            Some(Err(error)) if error.is_panic() => resume_unwind(error.into_panic()),
            // Only a runtime that shuts down cancels a call, and it drops this future too.
            Some(Err(_)) => std::future::pending().await,
            None => return answers,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use super::*;

    #[tokio::test]
    async fn all_of_a_large_fleet_is_asked_but_not_at_once() {
        let open = Arc::new(AtomicUsize::new(0));
        let call = |open: Arc<AtomicUsize>| async move {
            open.fetch_add(1, SeqCst);
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
            open.fetch_sub(1, SeqCst)
        };
        let open_at_once = in_turns((0..500).map(|_| call(open.clone())).collect()).await;
        assert_eq!(open_at_once.len(), 500);
        assert_eq!(open_at_once.iter().max(), Some(&CLUSTERS_AT_ONCE));
    }
}
