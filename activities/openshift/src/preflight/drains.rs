//! Predicts which nodes will not drain, before the first reboot, and names the pod and PDB.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_cluster::views::{
    Budget, Node, PersistentVolume, Pod, View as _, VirtualMachineInstance,
};
use windlass_common::drain::budgets::{Allowance, BudgetIndex, is_of_machine};
use windlass_common::drain::capacity::{ClusterCapacity, SchedulingFailure};
use windlass_common::drain::{BlockCause, Blocker, PredictedDrain};
use windlass_engine::Timestamp;

use crate::preflight::facts::Facts;

/// Maximum blockers listed per node; the rest are counted.
const LISTED: usize = 20;
/// A pod that outlives its grace period by this long is stuck.
const STUCK: Duration = Duration::from_mins(5);
/// The default termination grace period.
const GRACE_SECONDS: u64 = 30;
/// An estimate of how long a slow pod takes to stop. Its grace period is only a limit: the routers
/// of every cluster have an hour.
const STOP_SECONDS: u64 = 45;
/// Approximate time until a replacement pod counts toward its PDB.
const READY_SECONDS: u64 = 30;

/// Predicts each node's drain, in name order. Empty where nodes reboot without draining.
pub fn predict(facts: &Facts) -> Vec<PredictedDrain> {
    if !facts.are_drained() {
        return Vec::new();
    }
    predict_every_node(facts)
}

/// The same for clusters that drain even their only node.
pub fn predict_every_node(facts: &Facts) -> Vec<PredictedDrain> {
    DrainPredictor::at(facts).drains(facts.nodes.iter())
}

/// The drains that may never end for another cause than a PDB's own status. The others need no
/// search for a place for each pod.
pub(super) fn predict_doubtful(facts: &Facts) -> Vec<PredictedDrain> {
    if !facts.are_drained() {
        return Vec::new();
    }
    let look = DrainPredictor::at(facts);
    look.drains(facts.nodes.iter().filter(|node| look.is_doubtful(node)))
}

fn load(pods: &[&Pod]) -> i128 {
    pods.iter().map(|pod| pod.requested_memory()).sum()
}

/// Cluster state indexed for per-node queries.
pub(super) struct DrainPredictor<'a> {
    facts: &'a Facts,
    /// The pods that a drain must evict.
    by_node: BTreeMap<&'a str, Vec<&'a Pod>>,
    budgets: BudgetIndex<'a>,
    /// Non-migratable VMs, by namespace and name.
    fixed: BTreeSet<(&'a str, &'a str)>,
    places: OnceCell<ClusterCapacity<'a>>,
}

impl<'a> DrainPredictor<'a> {
    pub(super) fn at(facts: &'a Facts) -> Self {
        let mut by_node: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
        for pod in facts.pods.iter().filter(|pod| pod.must_be_evicted()) {
            if let Some(node) = &pod.spec.node_name {
                by_node.entry(node).or_default().push(pod);
            }
        }
        let budgets = BudgetIndex::new(&facts.budgets, &facts.pods);
        let fixed = facts
            .all::<VirtualMachineInstance>()
            .iter()
            .filter(|vm| vm.blocks_drain())
            .map(|vm| (vm.namespace_name(), vm.name()))
            .collect();
        Self { facts, by_node, budgets, fixed, places: OnceCell::new() }
    }

    fn places(&self) -> &ClusterCapacity<'a> {
        let facts = self.facts;
        self.places.get_or_init(|| {
            ClusterCapacity::new(&facts.nodes, &facts.pods, facts.all::<PersistentVolume>())
        })
    }

    /// So many of these nodes, those with the most load first.
    pub(super) fn fullest<'n>(&self, nodes: &[&'n Node], count: usize) -> Vec<&'n str> {
        let by_load = nodes.iter().map(|&node| (load(self.on(node)), node.name()));
        let mut by_load: Vec<(i128, &str)> = by_load.collect();
        by_load.sort_by(|a, b| b.cmp(a));
        by_load.truncate(count);
        by_load.into_iter().map(|(_, name)| name).collect()
    }

    /// The pods that find no room when these nodes are down.
    pub(super) fn crowded_out(&self, gone: &[&str]) -> Vec<&'a Pod> {
        let gone: BTreeSet<&str> = gone.iter().copied().collect();
        let pods: Vec<&Pod> = gone
            .iter()
            .flat_map(|name| self.by_node.get(name).into_iter().flatten().copied())
            .collect();
        let mut lacking = self.places().lacking(&gone, &pods);
        lacking.retain(|(_, lack)| *lack == SchedulingFailure::Room);
        lacking.into_iter().map(|(pod, _)| pod).collect()
    }

    fn on(&self, node: &Node) -> &[&'a Pod] {
        self.by_node.get(node.name()).map_or_default(Vec::as_slice)
    }

    fn is_doubtful(&self, node: &Node) -> bool {
        let may_stay = |pod: &&Pod| pod.metadata.deletion_timestamp.is_some() || is_of_machine(pod);
        // A PDB covers one namespace, and one pod alone exceeds none.
        let mut pods = self.on(node).to_vec();
        pods.sort_by_key(|pod| pod.namespace_name());
        let namespaces = pods.chunk_by(|a, b| a.namespace_name() == b.namespace_name());
        let together = namespaces.filter(|pods| pods.len() > 1).flatten();
        pods.iter().any(may_stay) || !self.exceeded_budgets(together.copied()).is_empty()
    }

    /// In name order.
    fn drains<'n>(&self, nodes: impl Iterator<Item = &'n Node>) -> Vec<PredictedDrain> {
        let mut nodes: Vec<&Node> = nodes.collect();
        nodes.sort_by(|a, b| a.name().cmp(b.name()));
        nodes.into_iter().map(|node| self.drain(node)).collect()
    }

    fn drain(&self, node: &Node) -> PredictedDrain {
        let pods = self.on(node);
        let lacking = self.places().lacking(&BTreeSet::from([node.name()]), pods);
        let mut found: Vec<Blocker> = pods.iter().filter_map(|pod| self.held(pod)).collect();
        found.extend(self.without_place(&lacking));
        let stays = |pod: &Pod| self.budgets.hold(pod).is_some_and(|hold| hold.is_lasting());
        let is_lost = |pod: &&&Pod| !self.is_recreated(pod) && !stays(pod);
        found.extend(pods.iter().filter(is_lost).map(|pod| blocker(pod, BlockCause::Bare, false)));
        found.sort_by(|a, b| {
            (b.for_ever, a.cause, &a.namespace, &a.pod).cmp(&(
                a.for_ever,
                b.cause,
                &b.namespace,
                &b.pod,
            ))
        });
        let more = found.len().saturating_sub(LISTED);
        found.truncate(LISTED);
        let seconds = self.seconds(pods);
        PredictedDrain {
            node: NodeName::new(node.name()),
            pods: pods.len(),
            blockers: found,
            more,
            seconds,
        }
    }

    /// OLM recreates a catalog's pod, also where the catalog is not marked as its controller.
    fn is_recreated(&self, pod: &Pod) -> bool {
        pod.has_controller() || pod.is_owned_by("CatalogSource") || self.budgets.is_guard(pod)
    }

    /// A pod's blocker that is independent of capacity.
    fn held(&self, pod: &Pod) -> Option<Blocker> {
        if let Some(told) = &pod.metadata.deletion_timestamp {
            // The timestamp marks the end of the grace period.
            let lasts =
                self.facts.now.since(Timestamp::from_micros(told.0.as_microsecond())) > STUCK;
            return lasts.then(|| blocker(pod, BlockCause::Terminating, true));
        }
        if is_of_machine(pod) {
            let fixed = machine_of(pod)
                .is_some_and(|name| self.fixed.contains(&(pod.namespace_name(), name)));
            // A migratable VM is migrated regardless of its PDB.
            return fixed.then(|| blocker(pod, BlockCause::VirtualMachine, true));
        }
        let hold = self.budgets.hold(pod)?;
        let cause = match hold.allowance {
            Allowance::Allowed => return None,
            Allowance::NotNow => BlockCause::BudgetShort,
            Allowance::Never => BlockCause::BudgetForbids,
            Allowance::Failed(_) | Allowance::Uncounted => BlockCause::BudgetFailed,
            Allowance::Several => BlockCause::SeveralBudgets,
        };
        let names: Vec<&str> = hold.budgets.iter().map(|budget| budget.name()).collect();
        Some(Blocker {
            budget: Some(names.join(", ")),
            advice: self.budgets.advice_on(&hold),
            ..blocker(pod, cause, hold.is_lasting())
        })
    }

    /// The PDB from whose allowed disruptions a pod's eviction takes one.
    fn charged_budget(&self, pod: &Pod) -> Option<&'a Budget> {
        match self.budgets.on(pod).as_slice() {
            [one] if pod.skips_budgets() || one.lets_go_unready(pod) => None,
            [one] if self.budgets.yields_whole_node(one) => None,
            [one] if one.status.disruptions_allowed > 0 => Some(*one),
            _ => None,
        }
    }

    /// The PDBs that allow fewer disruptions than these pods need, by namespace and name.
    fn exceeded_budgets<'p>(
        &self,
        pods: impl Iterator<Item = &'p Pod>,
    ) -> BTreeSet<(&'a str, &'a str)> {
        let mut left = BTreeMap::new();
        for budget in pods.filter_map(|pod| self.charged_budget(pod)) {
            let key = (budget.namespace_name(), budget.name());
            *left.entry(key).or_insert(budget.status.disruptions_allowed) -= 1;
        }
        let exceeded = left.into_iter().filter(|(_, left)| *left < 0);
        exceeded.map(|(key, _)| key).collect()
    }

    /// Unschedulable pods. A PDB that allows fewer disruptions blocks the last one indefinitely.
    fn without_place(&self, lacking: &[(&Pod, SchedulingFailure)]) -> Vec<Blocker> {
        let exceeded = self.exceeded_budgets(lacking.iter().map(|(pod, _)| *pod));
        let describe = |(pod, lack): &(&Pod, SchedulingFailure)| {
            let cause = match lack {
                SchedulingFailure::Volume => BlockCause::LocalVolume,
                SchedulingFailure::Node => BlockCause::Pinned,
                SchedulingFailure::Room => BlockCause::NoRoom,
            };
            let holding = self
                .charged_budget(pod)
                .filter(|budget| exceeded.contains(&(budget.namespace_name(), budget.name())));
            match holding {
                Some(budget) => Blocker {
                    budget: Some(budget.name().to_owned()),
                    advice: self.budgets.advice(budget),
                    ..blocker(pod, BlockCause::BudgetWithoutPlace, true)
                },
                None => blocker(pod, cause, false),
            }
        };
        lacking.iter().map(describe).collect()
    }

    /// Evictions run in parallel, except where a PDB limits them.
    fn seconds(&self, pods: &[&Pod]) -> u64 {
        let mut rounds: BTreeMap<(&str, &str), (u64, u64)> = BTreeMap::new();
        let mut longest = 0;
        for pod in pods {
            let stop = pod
                .spec
                .termination_grace_period_seconds
                .unwrap_or(GRACE_SECONDS)
                .min(STOP_SECONDS);
            longest = longest.max(stop);
            if let [one] = self.budgets.on(pod).as_slice() {
                let (round, left) = rounds.entry((one.namespace_name(), one.name())).or_default();
                if *left == 0 {
                    *left = u64::try_from(one.status.disruptions_allowed).unwrap_or(0).max(1);
                    *round += stop + READY_SECONDS;
                }
                *left -= 1;
            }
        }
        rounds.values().map(|(seconds, _)| *seconds).chain([longest]).max().unwrap_or(0)
    }
}

fn blocker(pod: &Pod, cause: BlockCause, for_ever: bool) -> Blocker {
    Blocker {
        pod: pod.name().to_owned(),
        namespace: pod.namespace_name().to_owned(),
        cause,
        budget: None,
        for_ever,
        advice: None,
    }
}

/// The virtual machine that a launcher pod runs.
pub(super) fn machine_of(pod: &Pod) -> Option<&str> {
    let owners = pod.metadata.owner_references.as_deref().unwrap_or_default();
    owners
        .iter()
        .find(|owner| owner.kind == "VirtualMachineInstance")
        .map(|owner| owner.name.as_str())
}

#[cfg(test)]
mod tests;
