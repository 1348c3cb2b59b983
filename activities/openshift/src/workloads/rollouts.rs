//! Looks at the workloads that the run itself has rolled out.
//!
//! A patch or a restart makes a new revision, which no baseline has. The wait for its rollout ends
//! as soon as all pods are ready, and a pod that crashes is ready between two crashes. So the last
//! list of a run also follows these pods, until each has run for a while or has failed.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::views::{WorkloadPod, timestamp};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::minutes;
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::comparison::Comparison;
use super::pod::{PATIENCE, PodState, WorkloadName};
use super::reader::Place;
use super::report::FailedRollout;
use super::restarts::running_since;

/// A container that has run this long has got past its start.
const FIRST_RUN: Duration = minutes(1);

const PAUSE: Duration = Duration::from_secs(30);

/// What one read of the pods shows.
#[derive(Default)]
pub(super) struct Rollouts {
    all: BTreeMap<u32, FailedRollout>,
    /// The workloads whose pods are too young to judge, or have only begun to crash.
    pub(super) undecided: BTreeMap<u32, String>,
}

impl Rollouts {
    pub(super) fn count(&mut self, pod: &WorkloadPod, comparison: &Comparison, now: Timestamp) {
        let Some(name) = WorkloadName::of(pod) else {
            return;
        };
        let baseline = comparison.baseline.as_ref();
        let (began, floor) = baseline.map_or_default(|it| (it.began, it.since));
        let own = comparison.own_rollouts.get(&name.namespace);
        let is_own = own.is_some_and(|names| names.is_empty() || names.contains(&name.name));
        let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
        // The usual rules judge a revision that has been seen to run.
        if !is_own || comparison.has_run(name.id) || created.is_none_or(|it| it < began) {
            return;
        }
        let Some(state) = PodState::of(pod, floor, now) else {
            return;
        };
        let one = self.all.entry(name.id).or_insert_with(|| FailedRollout {
            name,
            pods: 0,
            ready: 0,
            since: now,
            reason: String::new(),
        });
        one.pods += 1;
        one.ready += u32::from(state == PodState::Ready);
        let is_undecided =
            if let PodState::Down { is_crashing: true, since, has_lasted, reason, .. } = state {
                one.since = one.since.min(since);
                one.reason = reason;
                !has_lasted
            } else {
                pod.status.container_statuses.iter().any(|it| {
                    let is_young = running_since(it).is_some_and(|at| now.since(at) < FIRST_RUN);
                    is_young || it.state.terminated.is_some() && it.restart_count < 2
                })
            };
        if is_undecided {
            self.undecided.insert(one.name.id, one.name.to_string());
        }
    }

    pub(super) fn crashing(self) -> Vec<FailedRollout> {
        let all = self.all.into_values();
        all.filter(|it| !it.reason.is_empty()).collect()
    }
}

/// Waits for [`PATIENCE`] at most, and returns the rollouts that crash then.
pub(super) async fn find_failed_rollouts(
    cx: &ActivityContext<Cluster>,
    comparison: &Comparison,
) -> Result<Vec<FailedRollout>, ActivityError> {
    if comparison.own_rollouts.is_empty() {
        return Ok(Vec::new());
    }
    let peer = match &comparison.place {
        Place::Hosted { moved_to: Some((context, id)), .. } => {
            Some(Box::pin(cx.world().peer(context, Some(id))).await?)
        }
        Place::Hosted { .. } | Place::Watched | Place::Listed => None,
    };
    let cluster = peer.as_deref().unwrap_or(cx.world());
    let began = cluster.time();
    loop {
        let now = cluster.time();
        let mut seen = Rollouts::default();
        for namespace in comparison.own_rollouts.keys() {
            let query = Query { namespace: Some(namespace.clone()), ..Query::default() };
            let take: &mut (dyn FnMut(WorkloadPod) + Send) =
                &mut |pod| seen.count(&pod, comparison, now);
            cluster.each(&query, take).await?;
        }
        if seen.undecided.is_empty() || now.since(began) >= PATIENCE {
            return Ok(seen.crashing());
        }
        let names: Vec<String> = seen.undecided.into_values().collect();
        let names = and_more(&names, 3);
        cx.progress(format!("waiting to see whether these stay up: {names}"));
        cx.sleep(PAUSE).await;
    }
}
