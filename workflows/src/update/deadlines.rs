//! Watches deadlines while pools are paused: certificate expiry and the vendor's pause limit.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_activities::openshift::deadline::{Deadline, PausedPool, ReadDeadlines};
use windlass_engine::{RetryPolicy, Timestamp, WorkflowError};

use crate::recorded::DEADLINE_CHECK;
use crate::run::Run;

/// Deadlines are read again at least this often: certificates are renewed, and the cluster may have
/// been replaced under us.
const RECHECK_INTERVAL: Duration = Duration::from_hours(168);

/// The watch must never park its run.
const UNLIMITED: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(60),
    factor: 2.0,
    longest: Duration::from_hours(6),
    attempts: u32::MAX,
};

/// Reads the deadlines periodically, and opens a gate before one expires. Ends only when the run is
/// cancelled.
pub(super) async fn watch(run: &Run, paused: &[PausedPool]) {
    let mut shown = BTreeSet::new();
    loop {
        let deadlines =
            match run.step(ReadDeadlines { paused: paused.to_vec() }).retry(UNLIMITED).await {
                Ok(deadlines) => deadlines,
                // Failed reads are retried in the next round.
                Err(WorkflowError::Activity { .. }) => Vec::new(),
                Err(_) => return,
            };
        let now = run.now();
        for deadline in deadlines.iter().filter(|deadline| deadline.escalate_at() <= now) {
            if shown.insert(deadline.what.clone())
                && request_approval(run, deadline, shown.len()).await.is_err()
            {
                return;
            }
        }
        if run.sleep_until(next_check(&deadlines, run.now())).because(DEADLINE_CHECK).await.is_err()
        {
            return;
        }
    }
}

/// A rejection also shows that the user has seen it. Only a cancellation is propagated.
async fn request_approval(
    run: &Run,
    deadline: &Deadline,
    number: usize,
) -> Result<(), WorkflowError> {
    let question = format!(
        "Deadline ahead: {} at {} ({}).\n{}\nThe pools must be updated before that. If no window \
         comes in time, `windlass resume --now` starts the next step outside of one.\nEither \
         answer only confirms that you have seen this; the run continues.",
        deadline.what,
        deadline.at.to_datetime().format("%Y-%m-%d %H:%M UTC"),
        deadline.source,
        deadline.consequence
    );
    // The gate `deadline-N` opens when a deadline is a week away.
    match run.ask_beside_work(format!("deadline-{number}"), question).await {
        Ok(_) | Err(WorkflowError::Rejected { .. }) => Ok(()),
        Err(other) => Err(other),
    }
}

fn next_check(deadlines: &[Deadline], now: Timestamp) -> Timestamp {
    let ahead = deadlines.iter().map(Deadline::escalate_at).filter(|at| *at > now);
    ahead.min().unwrap_or_else(|| now.plus(RECHECK_INTERVAL)).min(now.plus(RECHECK_INTERVAL))
}
