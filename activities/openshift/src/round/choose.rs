//! Chooses the nodes of a round.
//!
//! The API server protects a workload that has a PDB. For the others, there is one rule: *pass over
//! a node if such a workload has a pod elsewhere, but no ready pod outside this node and those under
//! way,* in any pool. If only such nodes are left, and none is under way, the first of these applies:
//!
//! 1. A node goes whose workloads have long lacked their other pods, and not through the run.
//! 2. The run waits for other pods that are young, for 25 minutes at most.
//! 3. A person decides about the workloads that the run has made worse.
//!
//! So the rule can't deadlock. It protects no quorum, and no replicas that share one node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::views::{Budget, Node, View as _, WorkloadPod};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::card::minutes;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Reason, Round};
use windlass_engine::Timestamp;

use crate::workloads::{PATIENCE, PodState, WorkloadName, lacking_pods};

/// No further node is judged after so many lists, which take 20 seconds under the rate limit.
const MOST_LISTS: usize = 100;

/// Longer than the watch of workloads takes to name one, so that its last pod is guarded by then.
const OUTWAITS_WATCH: Duration = PATIENCE.saturating_add(minutes(5));

#[derive(Debug)]
pub(super) enum Choice<'a> {
    Take(&'a Node),
    /// No slot is free or no node waits, or this round has read enough.
    Enough,
    Wait(Reason),
    /// Each node that is left has the last ready pods of one of these workloads.
    Ask(BTreeSet<u32>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Health {
    Ready,
    Starting,
    /// It is down, but may yet recover.
    Failing,
    Failed,
    /// It is being deleted.
    Leaving,
}

/// A pod, as far as the rule needs it.
struct Replica {
    workload: u32,
    /// Empty if it has none yet.
    node: String,
    health: Health,
}

impl Replica {
    /// `None` for a pod that no drain moves to another node, or that says nothing about its workload.
    fn of(pod: &WorkloadPod, now: Timestamp) -> Option<(Self, WorkloadName)> {
        let name = WorkloadName::of(pod)?;
        if ["DaemonSet", "VirtualMachineInstance"].contains(&name.kind.as_str()) {
            return None;
        }
        let health = match PodState::of(pod, Timestamp::default(), now) {
            Some(PodState::Ready) => Health::Ready,
            Some(PodState::Starting) => Health::Starting,
            Some(PodState::Down { since, .. }) if now.since(since) >= OUTWAITS_WATCH => {
                Health::Failed
            }
            Some(PodState::Down { .. }) => Health::Failing,
            None => pod.metadata.deletion_timestamp.as_ref().map(|_| Health::Leaving)?,
        };
        let replica = Self {
            workload: name.id,
            node: pod.spec.node_name.clone().unwrap_or_default(),
            health,
        };
        Some((replica, name))
    }
}

/// A workload that would have no ready pod during a node's drain.
struct Stake {
    workload: WorkloadName,
    others: OtherPods,
}

/// What may become of the other pods of such a workload.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OtherPods {
    /// One is on a node of another pool that is under way.
    Moving,
    /// One may soon be ready.
    MayRecover,
    Failed,
}

pub(super) struct Chooser<'a> {
    pool: String,
    now: Timestamp,
    free_slots: usize,
    /// In their order, with those that were passed over.
    waiting: Vec<&'a Node>,
    /// The nodes under way, with those that it has chosen.
    busy: Vec<&'a Node>,
    /// The nodes under way in other pools.
    busy_elsewhere: Vec<&'a Node>,
    has_chosen: bool,
    passed_over: BTreeMap<&'a str, Vec<Stake>>,
    /// Whether it still waits for young pods.
    is_patient: bool,
    /// The workloads that the run has made worse, and that no one has accepted.
    guarded: BTreeSet<u32>,
    /// Since when each of these workloads lacks a pod that is refused.
    lacking: BTreeMap<u32, Timestamp>,
    /// By namespace.
    replicas: BTreeMap<String, Vec<Replica>>,
    lists: usize,
}

impl<'a> Chooser<'a> {
    /// `idle_since` is when the wait for young pods began.
    pub(super) fn new(
        round: &Round<'a>,
        now: Timestamp,
        idle_since: Timestamp,
        guarded: BTreeSet<u32>,
    ) -> Self {
        Self {
            pool: round.pool.name().to_owned(),
            now,
            free_slots: round.free_slots(),
            waiting: round.choosable(),
            busy: round.under_way.clone(),
            busy_elsewhere: round.under_way_elsewhere(),
            has_chosen: false,
            passed_over: BTreeMap::new(),
            is_patient: now.since(idle_since) < OUTWAITS_WATCH,
            guarded,
            lacking: lacking_pods(),
            replicas: BTreeMap::new(),
            lists: 0,
        }
    }

    /// Counts a node that it returns as under way from then on.
    pub(super) async fn next(&mut self, cluster: &Cluster) -> Choice<'a> {
        if self.free_slots == 0 || self.waiting.is_empty() {
            return Choice::Enough;
        }
        while let Some(node) = self.first_to_judge() {
            if self.lists >= MOST_LISTS && self.has_chosen {
                return Choice::Enough;
            }
            if self.lists >= MOST_LISTS {
                return self.take_alone(node, "many nodes have the last ready pod of a workload");
            }
            match self.stakes_on(cluster, node).await {
                Ok(stakes) if stakes.is_empty() => return self.take(node),
                Ok(stakes) => drop(self.passed_over.insert(node.name(), stakes)),
                Err(error) => {
                    return self.take_alone(node, &format!("the pods can't be read: {error}"));
                }
            }
        }
        self.among_passed_over()
    }

    /// A second zone begins only when no node waits in the zones of those under way.
    fn first_to_judge(&self) -> Option<&'a Node> {
        let zones: BTreeSet<Option<&str>> = self.waiting.iter().map(|it| it.zone()).collect();
        let unfinished = self.busy.iter().map(|it| it.zone());
        let unfinished: BTreeSet<_> = unfinished.filter(|it| zones.contains(it)).collect();
        self.waiting.iter().copied().find(|node| {
            !self.passed_over.contains_key(node.name())
                && unfinished.iter().all(|zone| *zone == node.zone())
        })
    }

    fn among_passed_over(&mut self) -> Choice<'a> {
        let is_awaited = |it: &Stake| {
            !self.busy.is_empty()
                || it.others == OtherPods::Moving
                || it.others == OtherPods::MayRecover && self.is_patient
        };
        let is_guarded = |it: &Stake| self.guarded.contains(&it.workload.id);
        let may_go = |node: &&Node| {
            let stakes = self.passed_over.get(node.name());
            stakes.is_some_and(|all| !all.iter().any(|it| is_awaited(it) || is_guarded(it)))
        };
        if let Some(node) = self.waiting.iter().copied().find(may_go) {
            return self.take(node);
        }
        let stakes = self.passed_over.iter();
        let mut stakes = stakes.flat_map(|(node, all)| all.iter().map(move |it| (node, it)));
        if let Some((node, stake)) = stakes.clone().find(|(_, it)| is_awaited(it)) {
            let what = format!("waits until {} has a ready pod on another node", stake.workload);
            return Choice::Wait(Reason::waiting(SubjectKind::Node.named(node), what));
        }
        if !self.busy.is_empty() {
            return self.wait("begins no second zone while nodes are under way".to_owned());
        }
        let guarded = stakes.by_ref().filter(|(_, it)| is_guarded(it));
        Choice::Ask(guarded.map(|(_, it)| it.workload.id).collect())
    }

    /// For a node that it can't judge.
    fn take_alone(&mut self, node: &'a Node, why: &str) -> Choice<'a> {
        if !self.busy.is_empty() || !self.busy_elsewhere.is_empty() {
            return self.wait(format!("updates one node at a time, because {why}"));
        }
        if self.guarded.is_empty() {
            return self.take(node);
        }
        Choice::Ask(self.guarded.clone())
    }

    fn wait(&self, what: String) -> Choice<'a> {
        Choice::Wait(Reason::waiting(SubjectKind::Pool.named(&self.pool), what))
    }

    fn take(&mut self, node: &'a Node) -> Choice<'a> {
        self.waiting.retain(|it| it.name() != node.name());
        self.passed_over.remove(node.name());
        self.busy.push(node);
        self.free_slots -= 1;
        self.has_chosen = true;
        Choice::Take(node)
    }

    /// Reads the node's pods, and once those of each of their namespaces. PDBs are read last, since
    /// few workloads get that far.
    async fn stakes_on(&mut self, cluster: &Cluster, node: &Node) -> Result<Vec<Stake>, CallError> {
        self.lists += 1;
        let mut stakes = Vec::new();
        for pod in cluster.list_on_node::<WorkloadPod>(node.name()).await? {
            let Some((own, workload)) = Replica::of(&pod, self.now) else {
                continue;
            };
            if ![Health::Ready, Health::Starting].contains(&own.health) {
                continue;
            }
            let beside = Query { namespace: Some(workload.namespace.clone()), ..Query::default() };
            if !self.replicas.contains_key(&workload.namespace) {
                self.lists += 1;
                let (mut all, now) = (Vec::new(), self.now);
                let mut keep = |it: WorkloadPod| all.extend(Replica::of(&it, now).map(|it| it.0));
                cluster.each(&beside, &mut keep).await?;
                self.replicas.insert(workload.namespace.clone(), all);
            }
            let Some(others) = self.lacks_other_pod(&own, &workload.namespace) else {
                continue;
            };
            self.lists += 1;
            let budgets: Vec<Budget> = cluster.list(&beside).await?;
            if !budgets.iter().any(|it| it.covers(pod.metadata.labels.as_ref())) {
                stakes.push(Stake { workload, others });
            }
        }
        Ok(stakes)
    }

    /// `None` if the pod's workload has and lacks no pod elsewhere, or has a ready one that stays.
    fn lacks_other_pod(&self, own: &Replica, namespace: &str) -> Option<OtherPods> {
        let is_on = |nodes: &[&Node], it: &Replica| nodes.iter().any(|node| node.name() == it.node);
        let is_busy = |it: &Replica| is_on(&self.busy, it) || is_on(&self.busy_elsewhere, it);
        let others = self.replicas.get(namespace)?.iter().filter(|it| {
            // A StatefulSet replaces an evicted pod only once that is gone.
            let counts = it.health != Health::Leaving || is_busy(it);
            it.workload == own.workload && it.node != own.node && counts
        });
        let others: Vec<&Replica> = others.collect();
        let stays_up = others.iter().any(|it| it.health == Health::Ready && !is_busy(it));
        if stays_up {
            None
        } else if others.is_empty() {
            let lacked = self.now.since(*self.lacking.get(&own.workload)?);
            Some(if lacked < OUTWAITS_WATCH { OtherPods::MayRecover } else { OtherPods::Failed })
        } else if others.iter().any(|it| is_on(&self.busy_elsewhere, it)) {
            Some(OtherPods::Moving)
        } else if others.iter().any(|it| it.health != Health::Failed) {
            Some(OtherPods::MayRecover)
        } else {
            Some(OtherPods::Failed)
        }
    }
}

#[cfg(test)]
mod tests;
