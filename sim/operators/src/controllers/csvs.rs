//! The olm operator: takes each CSV of a namespace one phase further.

use std::sync::Arc;

use semver::Version;
use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::ledger::{CsvChange, CsvPair};
use windlass_sim_common::store::resources::{
    CLUSTERSERVICEVERSIONS, DEPLOYMENTS, OPERATORCONDITIONS,
};
use windlass_sim_common::world::graph::parse;
use windlass_sim_common::world::json::{condition, label, name, namespace, text};

use super::writes::{change, delete, deploy, publish};
use crate::catalog::SHARED;
use crate::objects::{self, CsvState, OWNER, SUCCEEDED, package_of};

pub(super) fn sync(cx: &ReconcileContext<'_>, ns: &str) {
    for condition in cx.store.list_in(&OPERATORCONDITIONS, ns) {
        copy_conditions(cx, &condition);
    }
    for csv in cx.store.list_in(&CLUSTERSERVICEVERSIONS, ns) {
        if package_of(&csv).is_empty() {
            continue;
        }
        let mut siblings = cx.store.list_in(&CLUSTERSERVICEVERSIONS, ns);
        siblings.retain(|one| package_of(one) == package_of(&csv) && name(one) != name(&csv));
        let step = CsvStep {
            cx,
            csv: &csv,
            siblings,
            deployment: cx.store.get(&DEPLOYMENTS, Some(ns), package_of(&csv)),
        };
        step.take();
    }
}

/// An operator writes its conditions to the spec, and OLM copies them to the status.
fn copy_conditions(cx: &ReconcileContext<'_>, object: &Value) {
    let Some(mut conditions) = object["spec"]["conditions"].as_array().cloned() else {
        return;
    };
    for condition in conditions.iter_mut().filter(|one| one.is_object()) {
        condition["observedGeneration"] = object["metadata"]["generation"].clone();
    }
    change(cx, &OPERATORCONDITIONS, object, |object| {
        object["status"]["conditions"] = conditions.into();
    });
}

fn phase(csv: &Value) -> &str {
    text(csv, "/status/phase")
}

fn version(csv: &Value) -> Version {
    parse(text(csv, "/spec/version"))
}

struct CsvStep<'a, 'b> {
    cx: &'a ReconcileContext<'b>,
    csv: &'a Value,
    /// The other CSVs of its package.
    siblings: Vec<Arc<Value>>,
    deployment: Option<Arc<Value>>,
}

impl CsvStep<'_, '_> {
    fn take(&self) {
        let replaces = |one: &&Arc<Value>| text(one, "/spec/replaces") == name(self.csv);
        let successor = self.siblings.iter().find(replaces);
        match (phase(self.csv), successor) {
            ("", _) => self.begin(),
            ("Pending", _) => self.check_predecessor(),
            ("InstallReady", _) => {
                let spec = &self.csv["spec"]["install"]["spec"]["deployments"][0]["spec"];
                let ns = namespace(self.csv);
                let deployment =
                    objects::deployment(ns, package_of(self.csv), name(self.csv), spec);
                deploy(self.cx, &deployment);
                let message = "waiting for install components to report healthy";
                self.enter(("Installing", "InstallSucceeded", message));
            }
            ("Installing", _) => self.await_rollout(),
            ("Succeeded", Some(next)) => {
                let message = format!("being replaced by csv: {}", name(next));
                self.enter(("Replacing", "BeingReplaced", &message));
            }
            ("Succeeded", None) if self.count("availableReplicas") == 0 => {
                self.enter(("Failed", "ComponentUnhealthy", &self.waiting()));
            }
            ("Failed", _) if !self.is_late() => {
                self.enter(("Pending", "NeedsReinstall", &self.waiting()));
            }
            ("Replacing", Some(next)) if phase(next) == "Succeeded" => {
                let message = "has been replaced by a newer ClusterServiceVersion that has \
                               successfully installed.";
                self.enter(("Deleting", "Replaced", message));
            }
            ("Deleting", _) => self.remove(),
            _ => {}
        }
    }

    fn begin(&self) {
        let newer = self.siblings.iter().filter(|one| version(one) > version(self.csv));
        let downgrades = newer.map(|one| self.pair(one));
        self.cx.shared.ledger().operators.downgrades.extend(downgrades);
        self.cx.create(&OPERATORCONDITIONS, objects::operator_condition(self.csv));
        let message = "requirements not yet checked";
        self.enter(("Pending", "RequirementsUnknown", message));
    }

    fn check_predecessor(&self) {
        let replaced = text(self.csv, "/spec/replaces");
        let previous = self.siblings.iter().find(|one| name(one) == replaced);
        if let Some(veto) = previous.and_then(|previous| self.veto(previous)) {
            let message =
                format!("operator is not upgradeable: the operator is not upgradeable: {veto}");
            self.enter(("Pending", "OperatorConditionNotUpgradeable", &message));
        } else if previous.is_none_or(|previous| phase(previous) == "Replacing") {
            let message = "all requirements found, attempting install";
            self.enter(("InstallReady", "AllRequirementsMet", message));
        }
    }

    /// Why an operator must not be replaced. An override wins.
    fn veto(&self, csv: &Value) -> Option<String> {
        let object = self.cx.store.get(&OPERATORCONDITIONS, Some(namespace(csv)), name(csv))?;
        let mut overrides = object["spec"]["overrides"].as_array().into_iter().flatten();
        let overridden = overrides.find(|one| one["type"] == "Upgradeable");
        let found = overridden.or_else(|| condition(&object, "Upgradeable"))?;
        (found["status"] == "False").then(|| text(found, "/message").to_owned())
    }

    fn await_rollout(&self) {
        let counts = ["replicas", "updatedReplicas", "availableReplicas"];
        if self.deployment.is_none() {
            self.enter(("Pending", "NeedsReinstall", &self.waiting()));
        } else if self.is_observed() && counts.iter().all(|field| self.count(field) == 1) {
            let running = self.siblings.iter().filter(|one| phase(one) == "Succeeded");
            let doubles = running.map(|one| self.pair(one));
            self.cx.shared.ledger().operators.doubles.extend(doubles);
            self.enter(SUCCEEDED);
        } else if self.is_late() {
            let message = format!(
                "install failed: deployment {} not ready before timeout: deployment exceeded its \
                 progress deadline",
                package_of(self.csv)
            );
            self.enter(("Failed", "InstallCheckFailed", &message));
        } else {
            self.enter(("Installing", "InstallWaiting", &self.waiting()));
        }
    }

    /// Takes along what it owns: after a downgrade, that includes the Deployment.
    fn remove(&self) {
        let deployment = self.deployment.as_deref();
        if let Some(own) = deployment.filter(|one| label(one, OWNER) == Some(name(self.csv))) {
            delete(self.cx, &DEPLOYMENTS, own);
        }
        delete(self.cx, &OPERATORCONDITIONS, self.csv);
        delete(self.cx, &CLUSTERSERVICEVERSIONS, self.csv);
        if namespace(self.csv) == SHARED {
            delete(self.cx, &CLUSTERSERVICEVERSIONS, &objects::csv_copy(self.csv));
        }
        self.record("Deleted");
    }

    fn enter(&self, state: CsvState<'_>) {
        if phase(self.csv) != state.0 {
            self.record(state.0);
        } else if self.csv["status"]["reason"] == state.1 {
            return;
        }
        let ns = namespace(self.csv);
        let changed = self.cx.modify(&CLUSTERSERVICEVERSIONS, Some(ns), name(self.csv), |csv| {
            csv["status"] = objects::csv_status(state, self.cx.now);
        });
        if let Some(csv) = changed.filter(|_| ns == SHARED) {
            publish(self.cx, &CLUSTERSERVICEVERSIONS, &objects::csv_copy(&csv));
        }
    }

    fn record(&self, phase: &'static str) {
        self.cx.shared.ledger().operators.changes.push(CsvChange {
            namespace: namespace(self.csv).to_owned(),
            name: name(self.csv).to_owned(),
            phase,
            at: self.cx.now,
        });
    }

    fn pair(&self, other: &Value) -> CsvPair {
        CsvPair {
            namespace: namespace(self.csv).to_owned(),
            name: name(self.csv).to_owned(),
            other: name(other).to_owned(),
            at: self.cx.now,
        }
    }

    fn waiting(&self) -> String {
        let deployment = package_of(self.csv);
        format!("installing: waiting for deployment {deployment} to become ready")
    }

    fn count(&self, field: &str) -> u64 {
        let deployment = self.deployment.as_deref();
        deployment.and_then(|one| one["status"][field].as_u64()).unwrap_or(0)
    }

    fn is_observed(&self) -> bool {
        self.deployment
            .as_deref()
            .is_some_and(|one| one["status"]["observedGeneration"] == one["metadata"]["generation"])
    }

    fn is_late(&self) -> bool {
        let progress = self.deployment.as_deref().and_then(|one| condition(one, "Progressing"));
        progress.is_some_and(|one| one["reason"] == "ProgressDeadlineExceeded")
    }
}
