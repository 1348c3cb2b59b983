//! The operator's loop. Each pass waits for the daemon on every node, updates the controller, and
//! waits for the required pools. A wait that times out fails the pass, and the next one begins.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::world::json::{condition, time};
use windlass_sim_common::world::placement::is_windows;

const DAEMONS_TIMEOUT: TimeDelta = TimeDelta::minutes(10);

#[derive(Default)]
pub(super) struct Passes {
    /// The release of the operator's pod.
    version: String,
    /// When the current wait began.
    since: DateTime<Utc>,
    awaits_pools: bool,
    /// Stays until another pass has ended.
    pub(super) failure: Option<FailedWait>,
}

pub(super) enum FailedWait {
    /// With the error.
    Daemons(String),
    Pools,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PassState {
    Succeeded,
    /// With the timeout, unless that would change nothing.
    Waiting(Option<DateTime<Utc>>),
}

impl Passes {
    /// `pools_timeout` is `None` if no pool is in the way.
    pub(super) fn advance(
        &mut self,
        cx: &ReconcileContext<'_>,
        version: &str,
        pools_timeout: Option<TimeDelta>,
    ) -> PassState {
        if self.version != version {
            version.clone_into(&mut self.version);
            self.begin(cx.now);
        }
        if self.awaits_pools && pools_timeout.is_some_and(|it| self.since + it <= cx.now) {
            self.failure = Some(FailedWait::Pools);
            self.begin(cx.now);
        }
        if !self.awaits_pools {
            let silent = silent_daemons(cx);
            if let Some(first) = silent.iter().min() {
                let limit = self.since.max(*first) + DAEMONS_TIMEOUT;
                if limit > cx.now {
                    return PassState::Waiting(Some(limit));
                }
                self.failure = Some(FailedWait::Daemons(daemons_error(cx, silent.len())));
                return PassState::Waiting(None);
            }
            self.awaits_pools = true;
            self.since = cx.now;
        }
        if let Some(timeout) = pools_timeout {
            return PassState::Waiting(Some(self.since + timeout).filter(|at| *at > cx.now));
        }
        self.failure = None;
        self.begin(cx.now);
        PassState::Succeeded
    }

    fn begin(&mut self, now: DateTime<Utc>) {
        self.awaits_pools = false;
        self.since = now;
    }
}

/// Since when each unavailable daemon is so. It needs a kubelet, but no pod network.
pub(super) fn silent_daemons(cx: &ReconcileContext<'_>) -> Vec<DateTime<Utc>> {
    cx.informer
        .unready_nodes()
        .filter_map(|node| condition(node, "Ready"))
        .filter(|ready| ready["status"] == "Unknown")
        .map(|ready| time(ready, "/lastTransitionTime").unwrap_or(cx.shared.started))
        .collect()
}

fn daemons_error(cx: &ReconcileContext<'_>, unavailable: usize) -> String {
    let all = cx.informer.nodes.values().filter(|it| !is_windows(it)).count();
    format!(
        "error during waitForDaemonsetRollout: [context deadline exceeded, daemonset \
         machine-config-daemon is not ready. status: (desired: {all}, updated: {all}, ready: {}, \
         unavailable: {unavailable})]",
        all - unavailable
    )
}
