//! Invariants of the operators that OLM manages.

use std::collections::BTreeMap;

use serde_json::Value;
use windlass_sim_common::audit::AuditRecord;
use windlass_sim_common::controllers::ledger::{CsvPair, Ledger};
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::{CLUSTEREXTENSIONS, HYPERCONVERGEDS, SUBSCRIPTIONS};
use windlass_sim_common::world::json::{name, text};

use super::Violation;

/// Checks that no operator was downgraded, or ran in two versions.
pub fn operators_sound(ledger: &Ledger) -> Vec<Violation> {
    let sentence = |pair: &CsvPair, what: &str| {
        let CsvPair { namespace, name, other, at } = pair;
        Violation(format!("{namespace}/{name} {what} {other} at {at}"))
    };
    let downgrades = ledger.operators.downgrades.iter();
    let doubles = ledger.operators.doubles.iter();
    downgrades
        .map(|pair| sentence(pair, "was installed over the newer"))
        .chain(doubles.map(|pair| sentence(pair, "succeeded beside")))
        .collect()
}

/// Checks that no InstallPlan got more than one approval.
pub fn approved_once(audit: &[AuditRecord]) -> Vec<Violation> {
    let approves = |body: &Value| match body.as_array() {
        None => body["spec"]["approved"] == true,
        Some(operations) => operations
            .iter()
            .any(|op| op["op"] != "test" && op["path"] == "/spec/approved" && op["value"] == true),
    };
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for record in audit {
        let path = record.path.split('?').next().unwrap_or_default();
        if (200..300).contains(&record.code)
            && path.contains("/installplans/")
            && approves(&record.body)
        {
            *counts.entry(path).or_default() += 1;
        }
    }
    let repeated = counts.into_iter().filter(|(_, times)| *times > 1);
    repeated.map(|(path, times)| Violation(format!("{path} was approved {times} times"))).collect()
}

/// Whether each object that can be held keeps its operator or its workloads from updating.
pub(super) fn holds(store: &Store) -> BTreeMap<String, bool> {
    let mut all = BTreeMap::new();
    for one in store.list(&SUBSCRIPTIONS) {
        let is_held = one["spec"]["installPlanApproval"] == "Manual";
        all.insert(format!("Subscription {}", name(&one)), is_held);
    }
    for one in store.list(&CLUSTEREXTENSIONS) {
        let is_held = !text(&one, "/spec/source/catalog/version").is_empty();
        all.insert(format!("ClusterExtension {}", name(&one)), is_held);
    }
    for one in store.list(&HYPERCONVERGEDS) {
        let is_held = one["spec"]["workloadUpdateStrategy"]["workloadUpdateMethods"][0].is_null();
        all.insert(format!("HyperConverged {}", name(&one)), is_held);
    }
    all
}

/// Checks that the holds are as they were.
pub(super) fn holds_reverted(then: &BTreeMap<String, bool>, store: &Store) -> Vec<Violation> {
    let now = holds(store).into_iter();
    now.filter(|(what, is_held)| then.get(what).is_some_and(|was| was != is_held))
        .map(|(what, is_held)| {
            let words = if is_held { "left held" } else { "released" };
            Violation(format!("{what} was {words}"))
        })
        .collect()
}
