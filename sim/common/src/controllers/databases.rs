//! `CloudNativePG`: another instance becomes the primary when the primary's node is cordoned, and
//! evicted instances come back.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::{CachedPod, ChangeSet, PodKey};
use super::{Controller, ReconcileContext, earlier};
use crate::rng::Rng;
use crate::store::resources::{PODS, POSTGRESQLCLUSTERS};
use crate::world::databases::{CLUSTER, ROLE, instance};
use crate::world::json::{cordoned, label, name, namespace};

/// Seconds that a switchover takes.
const SWITCHOVER_SECONDS: std::ops::Range<u64> = 15..60;

pub struct Databases {
    rng: Rng,
    /// When each cluster's pending switchover happens.
    switching: BTreeMap<PodKey, DateTime<Utc>>,
}

impl Databases {
    pub fn new(rng: Rng) -> Self {
        Self { rng, switching: BTreeMap::new() }
    }
}

impl Controller for Databases {
    fn name(&self) -> &'static str {
        "databases"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&POSTGRESQLCLUSTERS)
            || !change_set.nodes.is_empty()
            || !change_set.pods.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for cluster in cx.store.list(&POSTGRESQLCLUSTERS) {
            self.follow(cx, &cluster);
        }
        self.switching.values().fold(None, |due, at| earlier(due, Some(*at)))
    }
}

impl Databases {
    fn follow(&mut self, cx: &ReconcileContext<'_>, cluster: &Value) {
        let ns = namespace(cluster);
        let key = (ns.to_owned(), name(cluster).to_owned());
        let members: Vec<(&PodKey, &CachedPod)> = cx
            .informer
            .pods_in(ns)
            .filter(|(_, pod)| label(&pod.object, CLUSTER) == Some(name(cluster)))
            .collect();
        let wanted = cluster["spec"]["instances"]
            .as_u64()
            .and_then(|n| usize::try_from(n).ok())
            .unwrap_or(0);
        for number in 1..=wanted {
            let pod = (ns.to_owned(), format!("{}-{number}", name(cluster)));
            // Its volume and name are free once the old pod is gone.
            if cx.informer.pod(&pod).is_none() {
                cx.create(&PODS, instance(cluster, number, "replica"));
            }
        }
        let is_held =
            |pod: &CachedPod| cx.informer.nodes.get(&pod.node).is_none_or(|node| cordoned(node));
        let primary = members.iter().find(|(_, pod)| label(&pod.object, ROLE) == Some("primary"));
        if primary.is_some_and(|(_, pod)| !pod.terminating && !is_held(pod)) {
            self.switching.remove(&key);
            return;
        }
        let successor = members.iter().find(|(_, pod)| {
            pod.ready
                && !pod.terminating
                && label(&pod.object, ROLE) == Some("replica")
                && !is_held(pod)
        });
        let Some((successor, _)) = successor else {
            return;
        };
        let at = *self
            .switching
            .entry(key.clone())
            .or_insert_with(|| cx.in_seconds(self.rng.range(SWITCHOVER_SECONDS)));
        if at > cx.now {
            return;
        }
        self.switching.remove(&key);
        for (pod, role) in
            primary.iter().map(|(pod, _)| (*pod, "replica")).chain([(*successor, "primary")])
        {
            cx.modify(&PODS, Some(ns), &pod.1, |pod| {
                pod["metadata"]["labels"][ROLE] = json!(role);
            });
        }
        cx.modify(&POSTGRESQLCLUSTERS, Some(ns), name(cluster), |cluster| {
            for key in ["currentPrimary", "targetPrimary"] {
                cluster["status"][key] = json!(successor.1);
            }
        });
    }
}
