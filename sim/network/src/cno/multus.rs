//! What an offline switch does to Multus.
//!
//! From 4.14 the plugin's name is in a ConfigMap, so the DaemonSet does not change. Each container
//! exits when the old plugin's file goes, and is restarted with a growing back-off.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, Utc};
use semver::Version;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::world::graph::ordinal;
use windlass_sim_common::world::json::label;
use windlass_sim_common::world::workloads::mark_ready;

use super::spec::Spec;

/// The namespace and the DaemonSet.
pub(super) const MULTUS: (&str, &str) = ("openshift-multus", "multus");
const ONLY_RESTARTS_SINCE: u64 = 14;
/// Seconds until a container runs again.
const RESTARTS_IN: Range<u64> = 15..165;

/// Whether this change of the plugin leaves the DaemonSet as it is.
pub(super) fn only_restarts(release: &Version, previous: &Spec, spec: &Spec) -> bool {
    previous.plugin() != spec.plugin()
        && !previous.is_live()
        && !spec.is_live()
        && ordinal(release) >= ONLY_RESTARTS_SINCE
}

pub(super) struct MultusRestarts {
    rng: Rng,
    /// When each pod is ready again.
    due: BTreeMap<String, DateTime<Utc>>,
}

impl MultusRestarts {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, due: BTreeMap::new() }
    }

    pub(super) fn begin(&mut self, cx: &ReconcileContext<'_>) {
        for ((_, name), pod) in cx.informer.pods_in(MULTUS.0) {
            if pod.ready && label(&pod.object, "app") == Some(MULTUS.1) {
                cx.modify(&PODS, Some(MULTUS.0), name, |pod| {
                    mark_ready(pod, false, cx.now);
                });
                let at = cx.in_seconds(self.rng.range(RESTARTS_IN));
                self.due.insert(name.clone(), at);
            }
        }
    }

    /// Restarts the containers that are due; returns when the next one is. A node that is down
    /// starts its own when it is back.
    pub(super) fn follow(&mut self, cx: &ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for (name, _) in self.due.iter().filter(|(_, at)| **at <= cx.now) {
            let pod = cx.informer.pod(&(MULTUS.0.to_owned(), name.clone()));
            if pod.is_some_and(|pod| cx.shared.is_up(&pod.node)) {
                cx.modify(&PODS, Some(MULTUS.0), name, |pod| {
                    mark_ready(pod, true, cx.now);
                });
            }
        }
        self.due.retain(|_, at| *at > cx.now);
        self.due.values().min().copied()
    }
}
