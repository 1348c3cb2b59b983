//! What `--delete-blocking-pods` changes about the drains that would never end.

use std::collections::BTreeMap;

use windlass_cluster::views::{Budget, Pod, View as _};
use windlass_common::drain::budgets::holds_data;
use windlass_common::drain::{
    BlockCause, BudgetIndex, DRAIN_RETRY, PodDeletion, PredictedDrain, full_name,
};
use windlass_common::text::duration::span;

use super::drains::{predict, predict_doubtful};
use super::facts::Facts;
use super::input::Preflight;

/// Where the option is unlikely to do what the user wants.
pub(super) fn doubts(facts: &Facts, plan: &Preflight) -> Vec<String> {
    let Some(deletion) = &plan.delete_blocking_pods else {
        return Vec::new();
    };
    let is_empty = |name: &&String| facts.pods.iter().all(|it| it.namespace_name() != *name);
    let empty = deletion.namespaces.iter().filter(is_empty).map(|name| {
        format!(
            "--delete-blocking-pods names namespace {name}, which does not exist or has no pods"
        )
    });
    let needs = deletion.after_seconds.saturating_add(DRAIN_RETRY.as_secs());
    let late = plan.window_seconds.filter(|it| *it <= needs).map(|window| {
        format!(
            "a wait of {} before a pod's deletion does not fit the longest window, of {}: a \
             blocked node stays cordoned until a later window",
            span(deletion.after_seconds),
            span(window)
        )
    });
    empty.chain(late).collect()
}

pub(super) struct Deletions<'a> {
    facts: &'a Facts,
    /// Each pod of the option's namespaces, and why the run would not delete it.
    refusals: BTreeMap<String, Option<&'static str>>,
}

impl<'a> Deletions<'a> {
    pub(super) fn new(facts: &'a Facts, plan: &Preflight) -> Self {
        let mut refusals = BTreeMap::new();
        let Some(deletion) = &plan.delete_blocking_pods else {
            return Self { facts, refusals };
        };
        let budgets = BudgetIndex::new(&facts.budgets, &facts.pods);
        let pools = facts.pools.iter().filter(|it| !it.is_required_for_upgrade());
        let nodes = pools.flat_map(|pool| facts.members(pool)).collect::<Vec<_>>();
        for pod in &facts.pods {
            if deletion.namespaces.contains(pod.namespace_name()) {
                let place = pod.spec.node_name.as_deref();
                let refusal = if nodes.iter().any(|node| Some(node.name()) == place) {
                    PodDeletion::refusal(pod, &budgets.on(pod))
                } else {
                    Some("is not on a node of a worker pool")
                };
                refusals.insert(full_name(pod), refusal);
            }
        }
        Self { facts, refusals }
    }

    /// Whether the run may delete the pod `namespace/name`.
    pub(super) fn covers(&self, pod: &str) -> bool {
        self.refusals.get(pod) == Some(&None)
    }

    /// Whether the option would cover the pods that a PDB holds, if it named their namespace. It is
    /// not suggested for replicas with data, nor once a run has started.
    pub(super) fn could_cover(&self, held: &[&Pod], budget: &Budget) -> bool {
        let is_on_worker = |pod: &Pod| {
            let mut workers = self.facts.nodes.iter().filter(|it| !it.is_control_plane());
            workers.any(|it| Some(it.name()) == pod.spec.node_name.as_deref())
        };
        let fits = |pod: &&Pod| {
            !self.refusals.contains_key(&full_name(*pod))
                && PodDeletion::refusal(pod, &[budget]).is_none()
                && (!holds_data(pod) || budget.status.expected_pods == 1)
                && is_on_worker(pod)
        };
        !self.facts.is_recheck && !held.is_empty() && held.iter().all(fits)
    }

    /// Why it would not delete a pod, although its namespace is named.
    pub(super) fn refusal(&self, pod: &Pod) -> Option<String> {
        let name = full_name(pod);
        let why = (*self.refusals.get(&name)?)?;
        Some(format!("pod {name} is not deleted, since it {why}"))
    }

    /// A recheck reports no warnings, so it needs only the drains that `evictable` may block on.
    pub(super) fn predict(&self) -> Vec<PredictedDrain> {
        let mut drains =
            if self.facts.is_recheck { predict_doubtful(self.facts) } else { predict(self.facts) };
        for blocker in drains.iter_mut().flat_map(|drain| &mut drain.blockers) {
            let pod = format!("{}/{}", blocker.namespace, blocker.pod);
            if blocker.for_ever && blocker.budget.is_some() && self.covers(&pod) {
                blocker.cause = BlockCause::Deleted;
                blocker.for_ever = false;
            }
        }
        drains
    }
}
