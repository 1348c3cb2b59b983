//! The etcd operator's backup before a minor update. Up to 4.14 the version operator waits for it.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::minutes;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, CLUSTERVERSIONS, PODS};
use windlass_sim_common::world::backup::{CONDITION, LAST};
use windlass_sim_common::world::json::{ConditionValue, condition, name, set_condition, text};
use windlass_sim_common::world::operators::ordinal_of;

const NAMESPACE: &str = "openshift-etcd";
const POD: &str = "cluster-backup";
const DIRECTORY: &str = "/etc/kubernetes/cluster-backup";
/// Backup duration: median in minutes, and spread.
const TAKES: (f64, f64) = (2.0, 0.3);

/// Takes the backup when a release was refused for lack of one.
pub struct BackupController {
    rng: Rng,
    done_at: Option<DateTime<Utc>>,
}

impl BackupController {
    pub fn new(rng: Rng) -> Self {
        Self { rng, done_at: None }
    }

    /// Starts the backup pod.
    fn begin(&mut self, cx: &ReconcileContext<'_>, version: &str) -> Option<ConditionValue> {
        let is_master =
            |node: &Value| !node["metadata"]["labels"]["node-role.kubernetes.io/master"].is_null();
        let node = cx.informer.nodes.values().find(|node| is_master(node))?;
        cx.create(&PODS, pod(name(node), version, cx.now));
        self.done_at = Some(
            cx.now + minutes(self.rng.lognormal(TAKES.0, TAKES.1)).max(TimeDelta::seconds(20)),
        );
        let message = format!("Upgrade backup pod created on node {}", name(node));
        Some(ConditionValue::new("Unknown", "UpgradeBackupInProgress", message))
    }
}

impl Controller for BackupController {
    fn name(&self) -> &'static str {
        "backup"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&CLUSTERVERSIONS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if let Some(at) = self.done_at.filter(|at| *at > cx.now) {
            return Some(at);
        }
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        let refused = condition(&version, "ReleaseAccepted").filter(|c| c["status"] == "False");
        let is_asked_for = refused.is_some_and(|c| text(c, "/message").contains(CONDITION));
        if !is_asked_for || ordinal_of(cx.store, "etcd") > LAST {
            return None;
        }
        let value = match cx.store.get(&PODS, Some(NAMESPACE), POD) {
            Some(pod) => finish(cx, &pod),
            None => self.begin(cx, text(&version, "/status/desired/version"))?,
        };
        cx.modify(&CLUSTEROPERATORS, None, "etcd", |o| {
            set_condition(o, CONDITION, &value, cx.now);
        });
        self.done_at.filter(|at| *at > cx.now)
    }
}

fn pod(node: &str, version: &str, now: DateTime<Utc>) -> Value {
    let directory =
        format!("{DIRECTORY}/upgrade-backup-{version}-{}", now.format("%Y-%m-%d_%H%M%S"));
    let container =
        json!({ "name": POD, "env": [{ "name": "CLUSTER_BACKUP_PATH", "value": directory }] });
    json!({
        "metadata": { "name": POD, "namespace": NAMESPACE, "labels": { "app": POD } },
        "spec": {
            "nodeName": node,
            "hostNetwork": true,
            "restartPolicy": "Never",
            "priorityClassName": "system-node-critical",
            "tolerations": [{ "operator": "Exists" }],
            "containers": [container],
        },
        "status": { "phase": "Running" },
    })
}

/// Completes the pod, which remains, and reports the backup's location.
fn finish(cx: &ReconcileContext<'_>, pod: &Value) -> ConditionValue {
    cx.modify(&PODS, Some(NAMESPACE), POD, |p| {
        p["status"]["phase"] = json!("Succeeded");
    });
    let node = text(pod, "/spec/nodeName");
    let directory = text(pod, "/spec/containers/0/env/0/value");
    let version = directory
        .trim_start_matches(DIRECTORY)
        .trim_start_matches("/upgrade-backup-")
        .split('-')
        .next()
        .unwrap_or_default();
    let message =
        format!("UpgradeBackup for {version} is located at path {directory} on node {node:?}");
    ConditionValue::new("True", "UpgradeBackupSuccessful", message)
}
