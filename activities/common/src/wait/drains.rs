//! Inspects draining nodes: early, then with backoff, and only a few at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::views::{Budget, Pod};
use windlass_cluster::{CallError, Cluster, NodeName, Query, Snapshot};
use windlass_engine::{RetryPolicy, Timestamp};

use super::motion::{drain_moves, inspect_drain};
use crate::condition::recorded::SubjectKind;
use crate::condition::{
    BlockedEvictions, Concern, DrainHold, Evictions, Reason, USUAL_HOLD, held_together,
    namespaces_left,
};
use crate::drain::find_awaited;

/// Delay before the first inspection: most pods terminate within 30 seconds.
const FIRST_POLL: Duration = Duration::from_secs(30);
/// The intervals between inspections.
const BACKOFF: RetryPolicy = RetryPolicy::doubling(FIRST_POLL, Duration::from_mins(5));
/// Maximum nodes per batch; each takes a handful of calls.
const CONCURRENT_READS: usize = 3;
/// With more namespaces than this, PDBs are listed cluster-wide.
const FEW_NAMESPACES: usize = 3;

/// The state of each active drain.
#[derive(Default)]
pub(super) struct DrainTracker {
    looks: BTreeMap<NodeName, DrainObservation>,
}

struct DrainObservation {
    since: Timestamp,
    next: Timestamp,
    inspections: u32,
    found: Vec<Reason>,
    held: Option<BlockedEvictions>,
    blockers: Vec<String>,
    moves_until: Option<Timestamp>,
}

impl DrainObservation {
    fn new(since: Timestamp, now: Timestamp) -> Self {
        Self {
            since,
            next: since.plus(FIRST_POLL).max(now),
            inspections: 0,
            found: Vec::new(),
            held: None,
            blockers: Vec::new(),
            moves_until: None,
        }
    }

    /// Records findings. The next check is after twice the interval, or when a pod would count as
    /// stuck.
    fn note(&mut self, found: Evictions, now: Timestamp) {
        self.inspections += 1;
        self.next = now.plus(BACKOFF.delay_after(self.inspections));
        if let Some(again) = found.look_again_at {
            self.next = self.next.min(again);
        }
        (self.found, self.held) = (found.reasons, found.held);
        self.blockers = found.blockers;
        // The drain's controller takes some minutes to notice that the last pod is gone.
        self.moves_until = found.moves_until.or(self.moves_until);
    }
}

impl DrainTracker {
    /// Inspects the due drains in `reasons` and returns their blockers.
    pub(super) async fn look(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        reasons: &[Reason],
    ) -> Vec<Reason> {
        let now = snapshot.now;
        self.follow(snapshot, reasons);
        for node in self.due(now) {
            let Some(look) = self.looks.get_mut(&node) else {
                continue;
            };
            match explain(cluster, &node, look.since, now).await {
                Ok(found) => look.note(found, now),
                Err(error) => {
                    // Keep waiting; the next check may succeed.
                    let what = format!("is being drained; its pods could not be read: {error}");
                    let found = Reason::waiting(SubjectKind::Node.named(&node), what)
                        .since(Some(look.since));
                    let reasons = vec![found.graded(Concern::Draining(node.clone()))];
                    look.note(Evictions { reasons, ..Evictions::default() }, now);
                }
            }
        }
        self.looks.values().flat_map(|look| look.found.clone()).collect()
    }

    /// The pods that are known to block the node's drain, as `namespace/name`.
    pub(super) fn blockers(&self, node: &NodeName) -> &[String] {
        self.looks.get(node).map_or(&[], |look| &look.blockers)
    }

    /// Whether the node's drain waits for PDBs that can yield.
    pub(super) fn may_yield(&self, node: &NodeName) -> bool {
        let look = self.looks.get(node);
        look.is_some_and(|look| look.found.iter().any(|it| it.may_yield))
    }

    /// Whether it calls a drain blocked only for its age, while its pods leave or stop.
    pub(super) fn is_false_alarm(&self, reason: &Reason, now: Timestamp) -> bool {
        let Concern::BlockedDrain(node) = &reason.concern else {
            return false;
        };
        self.looks.get(node).is_some_and(|look| {
            look.blockers.is_empty()
                && (look.moves_until.is_some_and(|until| now < until) || drain_moves(node, now))
        })
    }

    /// Merges drains that share a blocker.
    pub(super) fn gathered(&self, reasons: &[Reason]) -> Vec<Reason> {
        let held = |reason: &Reason| {
            let Concern::BlockedDrain(node) = &reason.concern else {
                return None;
            };
            let (node, look) = self.looks.get_key_value(node)?;
            Some((node, look.held.as_ref()?, reason.since.unwrap_or(look.since)))
        };
        let mut drains: BTreeMap<&[String], Vec<_>> = BTreeMap::new();
        for drain in reasons.iter().filter_map(held) {
            drains.entry(&drain.1.budgets).or_default().push(drain);
        }
        let mut gathered = Vec::new();
        for reason in reasons {
            let group = held(reason)
                .and_then(|(node, held, _)| Some((node, drains.get(held.budgets.as_slice())?)));
            match group.filter(|(_, drains)| drains.len() > 1) {
                None => gathered.push(reason.clone()),
                Some((node, drains))
                    if drains.first().is_some_and(|(first, _, _)| *first == node) =>
                {
                    gathered.extend(held_together(drains));
                }
                Some(_) => {}
            }
        }
        gathered
    }

    /// Time until the next check.
    pub(super) fn pause(&self, now: Timestamp) -> Option<Duration> {
        self.looks.values().map(|look| look.next.since(now)).min()
    }

    fn follow(&mut self, snapshot: &Snapshot, reasons: &[Reason]) {
        let named: Vec<&NodeName> =
            reasons.iter().filter_map(|reason| reason.concern.drained()).collect();
        let since = |node: &NodeName| snapshot.draining_since.get(node.as_str()).copied();
        self.looks.retain(|node, look| named.contains(&node) && since(node) == Some(look.since));
        for node in named {
            if let Some(since) = since(node) {
                self.looks
                    .entry(node.clone())
                    .or_insert_with(|| DrainObservation::new(since, snapshot.now));
            }
        }
    }

    /// The nodes due for a check, longest-waiting first.
    fn due(&self, now: Timestamp) -> Vec<NodeName> {
        let mut due: Vec<(&NodeName, &DrainObservation)> =
            self.looks.iter().filter(|(_, look)| look.next <= now).collect();
        due.sort_by_key(|(_, look)| look.next);
        due.into_iter().take(CONCURRENT_READS).map(|(node, _)| node.clone()).collect()
    }
}

/// Those of these nodes whose drains are blocked just now, however young they are.
pub async fn blocked_now(
    cluster: &Cluster,
    draining_since: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> Result<BTreeMap<NodeName, DrainHold>, CallError> {
    let mut blocked = BTreeMap::new();
    for (node, since) in draining_since {
        let node = NodeName::new(node);
        let (pods, budgets) = read(cluster, &node).await?;
        let found = inspect_drain(cluster, &node, *since, &pods, &budgets, now).await;
        if found.is_lasting {
            blocked.insert(node, DrainHold::Lasting);
        } else if !found.blockers.is_empty() {
            blocked.insert(node, DrainHold::Passing);
        }
    }
    Ok(blocked)
}

/// Inspects a drain, and adds what its first blocker waits for.
async fn explain(
    cluster: &Cluster,
    node: &NodeName,
    since: Timestamp,
    now: Timestamp,
) -> Result<Evictions, CallError> {
    let (pods, budgets) = read(cluster, node).await?;
    let mut found = inspect_drain(cluster, node, since, &pods, &budgets, now).await;
    if now.since(since) >= USUAL_HOLD
        && let (Some(pod), Some(reason)) = (found.blockers.first(), found.reasons.first_mut())
        && let Some(cause) = find_awaited(cluster, pod, &pods, &budgets).await
    {
        reason.what = format!("{}; {cause}", reason.what);
        if let Some(held) = &mut found.held {
            held.state = format!("{}; {cause}", held.state);
        }
    }
    Ok(found)
}

/// A node's pods, and the PDBs of namespaces with pods left to evict.
async fn read(cluster: &Cluster, node: &NodeName) -> Result<(Vec<Pod>, Vec<Budget>), CallError> {
    let pods: Vec<Pod> = cluster
        .list(&Query { fields: Some(format!("spec.nodeName={node}")), ..Query::default() })
        .await?;
    let namespaces = namespaces_left(node, &pods);
    if namespaces.len() > FEW_NAMESPACES {
        let budgets = cluster.list(&Query::default()).await?;
        return Ok((pods, budgets));
    }
    let mut budgets = Vec::new();
    for namespace in namespaces {
        let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
        budgets.extend(cluster.list::<Budget>(&query).await?);
    }
    Ok((pods, budgets))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;
    use crate::condition::evictions;

    #[test]
    fn checks_start_early_and_back_off() {
        let mut look = DrainObservation::new(at(0), at(0));
        let mut seconds = Vec::new();
        for _ in 0..7 {
            let now = look.next;
            seconds.push(now.since(at(0)).as_secs());
            look.note(Evictions::default(), now);
        }
        assert_eq!(seconds, [30, 60, 120, 240, 480, 780, 1080]);
        // A drain that predates the wait is checked immediately.
        assert_eq!(DrainObservation::new(at(-20), at(0)).next, at(0));
        // Check again as soon as a pod would count as stuck.
        let mut late =
            DrainObservation { inspections: 10, ..DrainObservation::new(at(-20), at(0)) };
        late.note(Evictions { look_again_at: Some(at(2)), ..Evictions::default() }, at(0));
        assert_eq!(late.next, at(2));
    }

    #[test]
    fn a_pod_that_stops_within_its_grace_period_is_named_and_blocks_nothing() {
        let node = NodeName::new("worker-0");
        let pod: Pod = serde_json::from_value(serde_json::json!({
            "metadata": {
                "name": "db",
                "namespace": "shop",
                "deletionTimestamp": at(90).to_datetime().to_rfc3339(),
            },
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running"},
        }))
        .unwrap();
        let bare = Reason::waiting("", "").graded(Concern::BlockedDrain(node.clone()));
        for (minute, is_false_alarm, what) in [
            (10, true, "drains slowly: pod shop/db"),
            (94, true, "drains slowly: pod shop/db"),
            (95, false, "does not drain: pod shop/db"),
        ] {
            let now = at(minute);
            let mut look = DrainObservation::new(at(0), now);
            let pods = std::slice::from_ref(&pod);
            look.note(evictions(&node, at(0), None, pods, &[], now), now);
            assert!(look.found[0].what.starts_with(what), "{}", look.found[0]);
            let looks = [(node.clone(), look)].into();
            let drains = DrainTracker { looks };
            assert_eq!(drains.is_false_alarm(&bare, now), is_false_alarm);
        }
    }

    #[test]
    fn checks_are_batched_and_skip_finished_drains() {
        let mut snapshot = windlass_cluster::testing::fixtures::healthy();
        let names: Vec<String> = (0..5).map(|number| format!("worker-{number}")).collect();
        let begun = (1..).zip(&names).map(|(minute, name)| (name.clone(), at(-minute)));
        snapshot.draining_since = std::sync::Arc::new(begun.collect());
        let reason =
            |name: &String| Reason::waiting("", "").graded(Concern::Draining(NodeName::new(name)));
        let mut reasons: Vec<Reason> = names.iter().map(reason).collect();
        let mut drains = DrainTracker::default();
        drains.follow(&snapshot, &reasons);
        assert_eq!(drains.due(at(0)).len(), CONCURRENT_READS);
        assert_eq!(drains.pause(at(0)), Some(Duration::ZERO));
        reasons.truncate(1);
        drains.follow(&snapshot, &reasons);
        assert_eq!(drains.due(at(0)), [NodeName::new("worker-0")]);
        drains.follow(&snapshot, &[]);
        assert_eq!((drains.due(at(0)).len(), drains.pause(at(0))), (0, None));
    }
}
