//! What other hands do around a backup or a move: the nightly Backup, a schedule, a GitOps tool.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    CLUSTERDEPLOYMENTS, HOSTEDCLUSTERS, PERSISTENTVOLUMECLAIMS, VELERO_BACKUPS,
};
use windlass_sim_common::world::json::{name, put, text};
use windlass_sim_common::world::shape::hosted_backup::BackupFault;

use super::backups::{EXCLUDE, NIGHTLY, VeleroBackups};
use super::bucket::Bucket;
use super::oadp::OADP;
use crate::context::{HostedChanges, HostedContext, HostedController};
use crate::state::ClusterKey;
use crate::storage::BOOT_IMAGE;

const RESOURCES: &str = "serviceaccounts roles rolebindings pods persistentvolumeclaims \
    persistentvolumes configmaps priorityclasses poddisruptionbudgets secrets services deployments \
    statefulsets routes.route.openshift.io clusterdeployments.hive.openshift.io";
const HYPERSHIFT: [&str; 3] = ["hostedclusters", "nodepools", "hostedcontrolplanes"];
const CAPI: [&str; 4] = ["clusters", "machinedeployments", "machinesets", "machines"];

/// A Backup with the selection and options of `hcp create oadp-backup`, kept for 30 days.
pub(super) fn vendor_backup(backup: &str, cluster: &Value) -> Value {
    let key = ClusterKey::of(cluster);
    let mut namespaces = vec![key.namespace.clone(), key.control_plane()];
    let mut resources: Vec<String> = RESOURCES.split(' ').map(str::to_owned).collect();
    let mut add = |plurals: &[&str], group: &str| {
        resources.extend(plurals.iter().map(|plural| format!("{plural}.{group}")));
    };
    add(&HYPERSHIFT, "hypershift.openshift.io");
    add(&CAPI, "cluster.x-k8s.io");
    let infrastructure = "infrastructure.cluster.x-k8s.io";
    let mut selector = Value::Null;
    match text(cluster, "/spec/platform/type") {
        "Agent" => {
            let provider = ["agentclusters", "agentmachinetemplates", "agentmachines"];
            add(&provider, "capi-provider.agent-install.openshift.io");
            let hosts = ["agents", "infraenvs", "nmstateconfigs"];
            add(&hosts, "agent-install.openshift.io");
            add(&["baremetalhosts"], "metal3.io");
            namespaces.push(text(cluster, "/spec/platform/agent/agentNamespace").into());
        }
        "KubeVirt" => {
            let provider = ["kubevirtclusters", "kubevirtmachinetemplates"];
            add(&provider, infrastructure);
            add(&["datavolumes"], "cdi.kubevirt.io");
            let boot_images = json!({ "key": BOOT_IMAGE, "operator": "DoesNotExist" });
            selector = json!({ "matchExpressions": [boot_images] });
        }
        _ => {
            let provider = ["awsclusters", "awsmachinetemplates", "awsmachines"];
            add(&provider, infrastructure);
        }
    }
    let mut spec = json!({
        "includedNamespaces": namespaces,
        "includedResources": resources,
        "storageLocation": "default",
        "ttl": "720h0m0s",
        "snapshotMoveData": true,
        "snapshotVolumes": true,
        "defaultVolumesToFsBackup": false,
    });
    put(&mut spec, "labelSelector", selector);
    json!({ "metadata": { "name": backup, "namespace": OADP }, "spec": spec })
}

/// Runs on the first management cluster, before Velero's controllers.
pub(super) struct BackupStaging {
    /// Takes the nightly Backup; `None` once the initial state is staged.
    initial: Option<VeleroBackups>,
    bucket: Bucket,
    has_scheduled: bool,
}

impl BackupStaging {
    pub(super) fn new(velero: VeleroBackups, bucket: Bucket) -> Self {
        Self { initial: Some(velero), bucket, has_scheduled: false }
    }

    fn stage(&self, cx: &HostedContext<'_>, mut velero: VeleroBackups, cluster: &Value) {
        let shape = &cx.state.shape.backup;
        let ns = ClusterKey::of(cluster).control_plane();
        if shape.has(BackupFault::EtcdExcluded) {
            for claim in cx.store.list_in(&PERSISTENTVOLUMECLAIMS, &ns) {
                cx.modify(&PERSISTENTVOLUMECLAIMS, &ns, name(&claim), |claim| {
                    claim["metadata"]["labels"][EXCLUDE] = json!("true");
                });
            }
        }
        if shape.nightly {
            cx.create(&VELERO_BACKUPS, vendor_backup(NIGHTLY, cluster));
            velero.run_at_once(cx, NIGHTLY);
        }
        if shape.has(BackupFault::NeighboursChanged)
            && let Some(archive) = self.bucket.archives().get_mut(NIGHTLY)
        {
            for item in &mut Arc::make_mut(archive).items {
                if *item.resource == HOSTEDCLUSTERS && name(&item.object) != name(cluster) {
                    Arc::make_mut(&mut item.object)["spec"]["pausedUntil"] = json!("true");
                }
            }
        }
    }
}

impl HostedController for BackupStaging {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&CLUSTERDEPLOYMENTS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        let shape = &cx.state.shape;
        let chosen = cx.state.cluster_shape("shop").or(shape.clusters.first())?;
        let cluster = cx.get(&HOSTEDCLUSTERS, &chosen.namespace, &chosen.name)?;
        if let Some(velero) = self.initial.take_if(|_| !cx.warm) {
            self.stage(cx, velero, &cluster);
        }
        if shape.backup.has(BackupFault::ScheduledBackup) && !self.has_scheduled {
            let deployments = cx.store.list(&CLUSTERDEPLOYMENTS);
            let mut deployments = deployments.iter();
            if deployments.any(|one| one["spec"]["preserveOnDelete"] == true) {
                self.has_scheduled = true;
                let backup = format!("hourly-{}", cx.now.format("%Y%m%d%H%M%S"));
                cx.create(&VELERO_BACKUPS, vendor_backup(&backup, &cluster));
            }
        }
        None
    }
}

/// Runs on the second management cluster, and un-pauses the source of a move once.
#[derive(Default)]
pub(super) struct SourceResumer {
    is_done: bool,
}

impl HostedController for SourceResumer {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        !self.is_done && changes.of(&HOSTEDCLUSTERS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        let source = cx.state.sites.first().filter(|_| !self.is_done)?.store();
        for (key, _) in cx.clusters() {
            let ns = Some(key.namespace.as_str());
            let resumed = source.modify(&HOSTEDCLUSTERS, ns, &key.name, |cluster| {
                put(&mut cluster["spec"], "pausedUntil", Value::Null);
            });
            self.is_done |= resumed.is_ok();
        }
        None
    }
}
