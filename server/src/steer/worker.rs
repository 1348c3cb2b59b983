//! Hands a request to the server's worker, and vouches for who has made it.

use windlass_engine::RunId;
use windlass_engine::control::{Refusal, Request};
use windlass_history::report::identity::Identity;
use windlass_runner::{Failure, FailureClass};

use crate::tracker::Tracker;

/// Records that the server has verified the name in the caller's latest `events`, if it has.
pub(crate) async fn vouch_for_caller(tracker: &Tracker, run: RunId, events: usize) {
    let caller = tracker.caller();
    let identity = Identity { username: None, by_server: caller.is_verified, events };
    let Some(what) = identity.signal() else {
        return;
    };
    let request = Request { run, by: caller.name.clone(), reason: None, what };
    // The decision counts without it. A run that the decision has ended at once refuses it.
    let answer = hand_to_worker(tracker, request).await;
    if !matches!(answer, Ok(Ok(()))) {
        tracing::debug!(%run, ?answer, "the identity behind a decision is not recorded");
    }
}

pub(super) async fn hand_to_worker(
    tracker: &Tracker,
    request: Request,
) -> Result<Result<(), Refusal>, Failure> {
    tracker.worker().send(request).await.map_err(|gone| {
        if tracker.runner().is_shared() {
            // Also if etcd has failed the request.
            let next = "the server's log has the cause; check the run's history before you retry";
            return Failure::new(FailureClass::Unavailable, "the request got no answer", next);
        }
        let next = "when `windlass serve` is running again, check the history before you retry";
        Failure::new(FailureClass::Unavailable, gone.to_string(), next)
    })
}
