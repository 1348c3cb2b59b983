//! Evaluates PDBs as the eviction API does. Checks, forecasts and waits all ask here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{Budget, Pod, View};

use super::operators::{BudgetOperator, DATABASE};
use crate::owner::owner;

/// A cluster's PDBs, with the pods that determine whether they affect a drain.
pub struct BudgetIndex<'a> {
    budgets: BTreeMap<&'a str, Vec<&'a Budget>>,
    pods: BTreeMap<&'a str, Vec<&'a Pod>>,
    /// Whether Strimzi is told of evictions, and so restarts its pods itself.
    has_drain_cleaner: OnceLock<bool>,
}

/// Whether a pod's PDBs allow its eviction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Allowance<'a> {
    /// Allowed, or the owner relocates the pod itself.
    Allowed,
    /// Temporarily blocked.
    NotNow,
    /// Blocked until manual intervention.
    Never,
    /// Blocked because allowed disruptions cannot be computed; carries the reason.
    Failed(&'a str),
    /// Blocked because the PDB expects no pods, although it covers some.
    Uncounted,
    /// Blocked because the pod has several PDBs.
    Several,
}

/// The PDBs that keep a pod from being evicted.
pub struct EvictionHold<'a> {
    pub budgets: Vec<&'a Budget>,
    pub allowance: Allowance<'a>,
}

/// Labels for the instance's current role, `primary` or `replica`. Older versions use the second.
const ROLES: [&str; 2] = ["cnpg.io/instanceRole", "role"];

impl<'a> BudgetIndex<'a> {
    pub fn new(budgets: &'a [Budget], pods: &'a [Pod]) -> Self {
        let mut all = Self {
            budgets: BTreeMap::new(),
            pods: BTreeMap::new(),
            has_drain_cleaner: OnceLock::new(),
        };
        for together in budgets.chunk_by(|a, b| a.namespace_name() == b.namespace_name()) {
            let namespace = together[0].namespace_name();
            all.budgets.entry(namespace).or_default().extend(together);
        }
        for together in pods.chunk_by(|a, b| a.namespace_name() == b.namespace_name()) {
            let namespace = together[0].namespace_name();
            all.pods.entry(namespace).or_default().extend(together);
        }
        all
    }

    /// The only namespaces in which a hold can be [lasting](EvictionHold::is_lasting). It needs no
    /// pods to tell.
    pub(super) fn doubtful_namespaces(&self) -> Vec<&'a str> {
        let mut doubtful = Vec::new();
        for (namespace, budgets) in &self.budgets {
            let has_room = |budget: &&'a Budget| {
                budget.status.expected_pods > 0
                    && matches!(self.by_status(budget), Allowance::Allowed | Allowance::NotNow)
            };
            if !budgets.iter().all(has_room) || may_overlap(budgets) {
                doubtful.push(*namespace);
            }
        }
        doubtful
    }

    /// The pods of those namespaces.
    pub fn pods_in_doubt(&self) -> impl Iterator<Item = &'a Pod> {
        let namespaces = self.doubtful_namespaces().into_iter();
        namespaces.filter_map(|it| self.pods.get(it)).flatten().copied()
    }

    /// The PDBs that apply to a pod's eviction. A VM is migrated instead, regardless of its PDBs.
    pub fn on(&self, pod: &Pod) -> Vec<&'a Budget> {
        if is_of_machine(pod) {
            return Vec::new();
        }
        self.covering(pod)
    }

    fn covering(&self, pod: &Pod) -> Vec<&'a Budget> {
        let same = self.budgets.get(pod.namespace_name()).into_iter().flatten();
        same.filter(|budget| budget.covers(pod.metadata.labels.as_ref())).copied().collect()
    }

    /// What the eviction API answers now.
    pub fn refusal(&self, pod: &Pod) -> Option<EvictionHold<'a>> {
        let budgets = self.covering(pod);
        let allowance = match budgets.as_slice() {
            _ if pod.skips_budgets() => Allowance::Allowed,
            [] => Allowance::Allowed,
            [one] if one.lets_go_unready(pod) => Allowance::Allowed,
            [one] => self.by_status(one),
            _ => Allowance::Several,
        };
        (allowance != Allowance::Allowed).then_some(EvictionHold { budgets, allowance })
    }

    /// What would hold the pod in a drain, once the operators have done their part.
    pub fn hold(&self, pod: &Pod) -> Option<EvictionHold<'a>> {
        let EvictionHold { budgets, allowance } = self.refusal(pod)?;
        let is_rooks = |budget: &&Budget| self.operator(budget) == Some(BudgetOperator::Rook);
        let allowance = match budgets.as_slice() {
            _ if is_of_machine(pod) => Allowance::Allowed,
            [one] => self.judge(one),
            // Rook creates the next PDBs before it deletes the previous one.
            several if several.iter().all(is_rooks) => Allowance::NotNow,
            _ => allowance,
        };
        (allowance != Allowance::Allowed).then_some(EvictionHold { budgets, allowance })
    }

    /// Whether a drain can evict a ready pod of this PDB.
    pub fn judge(&self, budget: &'a Budget) -> Allowance<'a> {
        use BudgetOperator::{CloudNativePg, KubeVirt, Longhorn, Rook, Strimzi, Zalando};
        match (self.operator(budget), self.by_status(budget)) {
            (Some(KubeVirt | Longhorn), _) => Allowance::Allowed,
            (Some(CloudNativePg), _) if self.is_handed_over(budget) => Allowance::Allowed,
            (Some(Strimzi), Allowance::Never) if self.has_drain_cleaner() => Allowance::Allowed,
            _ if self.is_not_met(budget) => Allowance::Allowed,
            (Some(Rook | Zalando), Allowance::Never) => Allowance::NotNow,
            (_, allowance) => allowance,
        }
    }

    fn has_drain_cleaner(&self) -> bool {
        let is_cleaner =
            |pod: &&Pod| pod.label("app") == Some("strimzi-drain-cleaner") && pod.is_ready();
        let search = || self.pods.values().flatten().any(is_cleaner);
        *self.has_drain_cleaner.get_or_init(search)
    }

    fn by_status(&self, budget: &'a Budget) -> Allowance<'a> {
        let status = &budget.status;
        match budget.sync_failure() {
            Some(why) => Allowance::Failed(why),
            None if budget.blocks_indefinitely() => Allowance::Never,
            None if status.disruptions_allowed > 0 => Allowance::Allowed,
            None if status.expected_pods > 0 => Allowance::NotNow,
            None if !self.under(budget).any(Pod::runs) => Allowance::Allowed,
            None if status.observed_generation < budget.generation() => Allowance::NotNow,
            None => Allowance::Uncounted,
        }
    }

    pub(super) fn operator(&self, budget: &Budget) -> Option<BudgetOperator> {
        BudgetOperator::of(budget).filter(|operator| {
            *operator != BudgetOperator::Guards || self.beside(budget).any(Pod::is_static)
        })
    }

    /// Whether its operator may lift it, or move its pods, during a drain.
    pub fn may_be_lifted(&self, budget: &Budget) -> bool {
        self.operator(budget).is_some_and(BudgetOperator::takes_part_in_drains)
    }

    /// Whether its operator lets all its pods on one node go, however few it allows now.
    pub fn yields_whole_node(&self, budget: &Budget) -> bool {
        self.operator(budget) == Some(BudgetOperator::Rook)
    }

    /// Whether this is the guard of a static pod on its node. It has no controller, but the static
    /// pod's operator recreates it.
    pub fn is_guard(&self, pod: &Pod) -> bool {
        let is_guarded =
            |other: &Pod| other.is_static() && other.spec.node_name == pod.spec.node_name;
        pod.label("app") == Some("guard") && self.beside(pod).any(is_guarded)
    }

    /// What to do about a PDB that must not simply be relaxed, with its owner.
    pub fn advice(&self, budget: &'a Budget) -> Option<String> {
        let owner = owner(&budget.metadata);
        if let Some(operator) = self.operator(budget) {
            let object = owner.map(|owner| format!(" for {owner}"));
            return Some(format!(
                "{} manages the PDB{}: {}",
                operator.name(),
                object.unwrap_or_default(),
                operator.advice()
            ));
        }
        let advice = match self.by_status(budget) {
            Allowance::Failed(_) => "correct the PDB's selector, or the workload that it covers",
            Allowance::Uncounted => {
                "give the PDB a whole number as minAvailable; any other limit needs pods with a \
                 controller"
            }
            _ if self.under(budget).any(holds_data) => {
                "its pods hold data, so keep the PDB, and have their owner add a replica or repair \
                 the others"
            }
            Allowance::Allowed | Allowance::NotNow | Allowance::Never | Allowance::Several => {
                let advice = "add or repair a replica, or relax it there";
                return owner.map(|owner| format!("{owner} manages the PDB: {advice}"));
            }
        };
        let owner = owner.map(|owner| format!("{owner} manages the PDB: "));
        Some(format!("{}{advice}", owner.unwrap_or_default()))
    }

    /// [`Self::advice`] for the PDB that holds a pod, if it is only one.
    pub fn advice_on(&self, hold: &EvictionHold<'a>) -> Option<String> {
        let first = hold.budgets.first()?;
        let is_operators = |budget: &&Budget| self.operator(budget).is_some();
        let applies = hold.budgets.len() == 1 || hold.budgets.iter().all(is_operators);
        self.advice(first).filter(|_| applies)
    }

    /// How to let the pod go.
    pub fn remedy(&self, hold: &EvictionHold<'a>) -> String {
        if let Some(advice) = self.advice_on(hold) {
            return advice;
        }
        let [budget] = hold.budgets.as_slice() else {
            let managed = hold.budgets.iter().find(|one| self.operator(one).is_some());
            let keep = managed.map_or("one PDB".to_owned(), |one| format!("PDB {}", one.name()));
            return format!("keep only {keep} for these pods: a pod with two can't be evicted");
        };
        let relax = format!(
            "relax the PDB (oc -n {} edit pdb {})",
            quote(budget.namespace_name()),
            quote(budget.name())
        );
        if hold.allowance == Allowance::NotNow {
            return format!("get the PDB's other pods healthy, or {relax}");
        }
        format!(
            "{relax}, or add a replica that can run on another node: as it is, the PDB never \
             allows an eviction"
        )
    }

    /// Whether it covers pods, and none of them is held, because they are not ready.
    pub fn holds_none(&self, budget: &'a Budget) -> bool {
        let mut under = self.under(budget).peekable();
        under.peek().is_some() && under.all(|pod| self.refusal(pod).is_none())
    }

    /// Whether drains skip all the PDB's pods, as with a DaemonSet.
    fn is_not_met(&self, budget: &'a Budget) -> bool {
        let mut under = self.under(budget).peekable();
        under.peek().is_some() && !under.any(Pod::must_be_evicted)
    }

    /// Whether the PDB covers a database primary whose operator switches over once the node is
    /// cordoned. That needs an instance running elsewhere.
    fn is_handed_over(&self, budget: &Budget) -> bool {
        let Some(labels) = budget.spec.selector.as_ref().map(|selector| &selector.match_labels)
        else {
            return false;
        };
        let role =
            ROLES.into_iter().find(|role| labels.get(*role).is_some_and(|role| role == "primary"));
        let (Some(database), Some(key)) = (labels.get(DATABASE), role) else {
            return false;
        };
        let instances = |role| {
            let all =
                self.beside(budget).filter(|pod| pod.label(DATABASE) == Some(database.as_str()));
            all.filter(move |pod| pod.label(key) == Some(role))
        };
        let primary = instances("primary").next().and_then(|pod| pod.spec.node_name.as_deref());
        instances("replica").any(|pod| pod.is_ready() && pod.spec.node_name.as_deref() != primary)
    }

    /// The pods that the PDB covers.
    pub fn under(&self, budget: &'a Budget) -> impl Iterator<Item = &'a Pod> {
        self.beside(budget).filter(|pod| budget.covers(pod.metadata.labels.as_ref()))
    }

    /// The pods in the object's namespace.
    fn beside(&self, object: &impl View) -> impl Iterator<Item = &'a Pod> {
        self.pods.get(object.namespace_name()).into_iter().flatten().copied()
    }
}

impl EvictionHold<'_> {
    /// As `namespace/name`.
    pub fn names(&self) -> Vec<String> {
        self.budgets.iter().map(|one| full_name(*one)).collect()
    }

    /// Whether it lasts until someone acts.
    pub fn is_lasting(&self) -> bool {
        self.allowance != Allowance::NotNow
    }
}

pub fn full_name<K: View>(object: &K) -> String {
    format!("{}/{}", object.namespace_name(), object.name())
}

/// They can't if each demands another value for one label, as with `app: cart` and `app: till`.
fn may_overlap(budgets: &[&Budget]) -> bool {
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for selector in budgets.iter().filter_map(|it| it.spec.selector.as_ref()) {
        for (label, value) in &selector.match_labels {
            values.entry(label).or_default().insert(value);
        }
    }
    budgets.len() > 1 && values.values().all(|values| values.len() < budgets.len())
}

pub fn holds_data(pod: &Pod) -> bool {
    let mut volumes = pod.spec.volumes.iter();
    pod.is_owned_by("StatefulSet") || volumes.any(|one| one.persistent_volume_claim.is_some())
}

/// Whether a pod runs a VM.
pub fn is_of_machine(pod: &Pod) -> bool {
    machine_of(pod).is_some()
}

/// The name of the VM that a pod runs.
pub(crate) fn machine_of(pod: &Pod) -> Option<&str> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.kind == "VirtualMachineInstance")?;
    Some(&owner.name)
}

#[cfg(test)]
mod tests;
