//! Workload checks: PDBs that block drains, and removed APIs.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{ApiRequestCount, Pod, View as _};
use windlass_common::check::FindingKey;
use windlass_common::drain::{Allowance, BudgetIndex, budget_key, full_name};
use windlass_common::release::Minor;
use windlass_common::text::plural::count;

use super::deletions::{Deletions, doubts};
use super::{CheckFindings, CheckOutcome, Facts, OptionalRead, Preflight};

/// Maximum users listed per API.
const MAX_LISTED_USERS: usize = 4;

/// These call whatever the server serves, so they miss no API that is removed.
const WALK_ALL_APIS: [&str; 4] = [
    "system:cluster-policy-controller",
    "system:kube-controller-manager",
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:serviceaccount:kube-system:namespace-controller",
];

/// No PDB forbids all evictions (F1, F2), and no pod has two PDBs, which makes eviction fail with a
/// server error.
pub(super) fn budgets(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let remedies = if facts.are_drained() {
        found.budgets(facts, &Deletions::new(facts, plan))
    } else {
        found.fine("with one control-plane node, nodes reboot without a drain");
        Vec::new()
    };
    found.warn(doubts(facts, plan));
    if remedies.is_empty() {
        return found.conclude(
            "check the values of --delete-blocking-pods and --delete-blocking-pods-after",
        );
    }
    found.conclude(&remedies.join("; "))
}

impl CheckFindings {
    /// Returns the remedies for its findings.
    fn budgets(&mut self, facts: &Facts, deletions: &Deletions<'_>) -> Vec<String> {
        let (mut is_any_lasting, mut is_any_passing) = (false, false);
        let mut deletable = BTreeSet::new();
        let budgets = BudgetIndex::new(&facts.budgets, &facts.pods);
        for budget in &facts.budgets {
            let name = full_name(budget);
            let status = &budget.status;
            let healthy = status.current_healthy;
            let all = status.expected_pods;
            let desired = status.desired_healthy;
            let counts =
                format!("{healthy} of {all} pods are healthy and {desired} must stay healthy");
            let allowance = budgets.judge(budget);
            let line = match allowance {
                Allowance::Allowed | Allowance::Several => continue,
                Allowance::NotNow if budgets.holds_none(budget) => continue,
                Allowance::NotNow => format!("allows no eviction right now: {counts}"),
                Allowance::Never => format!("never allows an eviction: {counts}"),
                Allowance::Failed(why) => format!("allows no eviction: SyncFailed: {why}"),
                Allowance::Uncounted => {
                    "never allows an eviction: it covers pods, but expects 0".to_owned()
                }
            };
            is_any_lasting |= allowance != Allowance::NotNow;
            is_any_passing |= allowance == Allowance::NotNow;
            let advice = budgets.advice(budget).map(|advice| format!("; {advice}"));
            let line = format!("PDB {name} {line}{}", advice.unwrap_or_default());
            let mut held = budgets.under(budget).collect::<Vec<_>>();
            held.retain(|pod| pod.must_be_evicted() && !pod.skips_budgets());
            if allowance != Allowance::NotNow && deletions.could_cover(&held, budget) {
                deletable.insert(budget.namespace_name());
            }
            let key = budget_key(&[name]);
            if allowance == Allowance::NotNow {
                self.warn([line]);
            } else if budgets.holds_none(budget) {
                self.warn([format!("{line}; its pods can go only until they are ready")]);
            } else if let Some(refusal) = held.iter().find_map(|pod| deletions.refusal(pod)) {
                self.block_on([key], format!("{line}; {refusal}"));
                held.retain(|pod| !deletions.covers(&full_name(*pod)));
                self.only_under(&held);
            } else if held.iter().any(|pod| deletions.covers(&full_name(*pod))) {
                self.warn([format!("{line}; the run deletes its pods")]);
            } else {
                self.block_on([key], line);
                self.only_under(&held);
            }
        }
        let evicted = budgets.pods_in_doubt().filter(|pod| pod.must_be_evicted());
        let mut overlaps: BTreeMap<FindingKey, Vec<&Pod>> = BTreeMap::new();
        for pod in evicted.filter(|pod| !deletions.covers(&full_name(*pod))) {
            if let Some(hold) = budgets.hold(pod)
                && hold.allowance == Allowance::Several
            {
                overlaps.entry(budget_key(&hold.names())).or_default().push(pod);
            }
        }
        let mut remedies = Vec::new();
        if is_any_lasting {
            remedies.push(
                "ask the owner to add a replica, or to relax a PDB that protects no data"
                    .to_owned(),
            );
        } else if is_any_passing {
            remedies.push(
                "wait until the pods are ready, or ask their owner why they are not".to_owned(),
            );
        }
        if !deletable.is_empty() {
            let namespaces = Vec::from_iter(deletable).join(",");
            remedies.push(format!("if the pods may be down for a while, an update with --delete-blocking-pods {namespaces} \
                 deletes them"));
        }
        if !overlaps.is_empty() {
            remedies.push("ask the owner to keep only one PDB for each pod".to_owned());
        }
        for (key, pods) in overlaps {
            let line =
                format!("{} cover the same pods, which therefore can't be evicted", key.object);
            self.block_on([key], line);
            self.only_under(&pods);
        }
        self.fine(format!("{}, none blocks a drain", count(facts.budgets.len(), "PDB")));
        remedies
    }
}

/// No API removed in either hop is in use (F19).
pub(super) fn removed_apis(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let from = facts.minor().map_or(0, Minor::kubernetes);
    let to = plan.last_hop().kubernetes();
    if matches!(facts.listed::<ApiRequestCount>(), OptionalRead::Absent) {
        found.unknown(
            "the cluster does not serve APIRequestCounts",
            "look for clients of removed APIs in the API server's audit log",
        );
    }
    for api in facts.all::<ApiRequestCount>() {
        let gone = api.removed_in_minor().filter(|minor| *minor > from && *minor <= to);
        let (Some(minor), 1..) = (gone, api.status.request_count) else {
            continue;
        };
        let mut users = Vec::from_iter(api.users());
        if !users.is_empty() && users.iter().all(|user| WALK_ALL_APIS.contains(user)) {
            continue;
        }
        users.retain(|user| !WALK_ALL_APIS.contains(user));
        users.truncate(MAX_LISTED_USERS);
        let by = if users.is_empty() { String::new() } else { format!(" by {}", users.join(", ")) };
        let count = api.status.request_count;
        found.worrying.push(format!(
            "{} was used {count} times in the last day{by} and is removed in Kubernetes 1.{minor}",
            api.name()
        ));
    }
    found
        .fine
        .push(format!("no API that is removed up to Kubernetes 1.{to} was used in the last day"));
    found.conclude("have these clients use the newer API version before that update")
}
