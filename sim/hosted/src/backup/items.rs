//! How Velero restores the objects of a backup.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::api::check_object;
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    DATADOWNLOADS, HOSTEDCLUSTERS, JOBS, NAMESPACES, NODEPOOLS, PERSISTENTVOLUMECLAIMS, PODS,
};
use windlass_sim_common::world::json::{annotate, name, namespace, put, text};
use windlass_sim_common::world::shape::hosted_backup::HypershiftPlugin;

use super::bucket::{ArchivedItem, ArchivedVolume, BackupArchive, VolumePlace};
use super::filter::ItemFilter;
use super::modifiers::RestoreModifiers;
use super::oadp::{
    BACKUP_NAME, RESTORE_NAME, ignores_delayed_binding, label_value, transfer_metadata,
    transfer_started,
};
use super::plugin::RESTORED;
use super::records::RecoveryRecords;
use crate::context::{HostedContext, unannotate};
use crate::etcd::EtcdClusters;
use crate::state::ClusterKey;
use crate::storage::{self, SELECTED_NODE};
use crate::warm::workers;

/// The metadata that a restored object loses. Finalizers stay.
const RESET: [&str; 8] = [
    "generateName",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
];

#[derive(Default)]
pub(super) struct RestoreTally {
    pub(super) items: usize,
    pub(super) warnings: usize,
    pub(super) errors: usize,
    /// Those that have not ended.
    pub(super) downloads: Vec<VolumeDownload>,
    pub(super) completed_downloads: usize,
    pub(super) failed_downloads: usize,
}

pub(super) struct VolumeDownload {
    /// The DataDownload as it was created.
    pub(super) object: Arc<Value>,
    /// The uid of the claim that the data came from.
    pub(super) source: String,
}

pub(super) struct ItemRestorer<'a> {
    pub(super) cx: &'a HostedContext<'a>,
    pub(super) restore: &'a Value,
    pub(super) archive: &'a BackupArchive,
    pub(super) modifiers: &'a RestoreModifiers,
    pub(super) etcd: &'a EtcdClusters,
    pub(super) records: &'a RecoveryRecords,
}

impl ItemRestorer<'_> {
    pub(super) fn restore_all(&self) -> RestoreTally {
        let filter = ItemFilter(&self.restore["spec"]);
        let mut tally = RestoreTally::default();
        for item in &self.archive.items {
            let ns = namespace(&item.object);
            let selected = item.resource.namespaced
                && filter.resource(item.resource)
                && filter.namespace(ns)
                && filter.labels(&item.object);
            if !selected {
                continue;
            }
            tally.items += 1;
            if !self.ensure_namespace(ns) {
                tally.errors += 1;
            } else if let Some(mut object) = self.prepare(item) {
                tally.errors += self.modifiers.apply(item.resource, &mut object);
                self.add_labels(&mut object);
                match self.cx.get(item.resource, ns, name(&object)) {
                    Some(live) => self.meet_existing(item.resource, &live, object, &mut tally),
                    None => self.create(item.resource, object, &mut tally),
                }
            }
        }
        tally
    }

    /// Creates a missing namespace. False for one that is being deleted.
    fn ensure_namespace(&self, ns: &str) -> bool {
        if let Some(live) = self.cx.get(&NAMESPACES, "", ns) {
            return live["metadata"]["deletionTimestamp"].is_null();
        }
        let mut items = self.archive.items.iter();
        let archived = items.find(|item| *item.resource == NAMESPACES && name(&item.object) == ns);
        let mut object = archived
            .map_or_else(|| json!({ "metadata": { "name": ns } }), |item| reset(&item.object));
        object["status"] = json!({ "phase": "Active" });
        self.cx.create(&NAMESPACES, object).is_some()
    }

    /// The object to write; `None` if Velero or the plugin leaves it out.
    fn prepare(&self, item: &ArchivedItem) -> Option<Value> {
        let has_plugin = self.cx.state.shape.backup.plugin != HypershiftPlugin::Absent;
        let status = &item.object["status"];
        let mut object = reset(&item.object);
        if *item.resource == PODS {
            if has_plugin || matches!(text(status, "/phase"), "Succeeded" | "Failed") {
                return None;
            }
            put(&mut object["spec"], "nodeName", Value::Null);
        } else if *item.resource == JOBS && status["completionTime"].is_string() {
            return None;
        } else if *item.resource == HOSTEDCLUSTERS && has_plugin {
            annotate(&mut object, RESTORED, "");
        }
        Some(object)
    }

    fn add_labels(&self, object: &mut Value) {
        let labels = &mut object["metadata"]["labels"];
        labels[BACKUP_NAME] = json!(label_value(text(self.restore, "/spec/backupName")));
        labels[RESTORE_NAME] = json!(label_value(name(self.restore)));
    }

    fn create(&self, r: &ResourceType, object: Value, tally: &mut RestoreTally) {
        let created = if check_object(r, &object).is_err() {
            false
        } else if *r == PERSISTENTVOLUMECLAIMS {
            self.create_claim(object, tally)
        } else {
            self.note_bystander(r, &object, "created");
            self.cx.create(r, object).is_some()
        };
        tally.errors += usize::from(!created);
    }

    /// Creates a claim, with its data if the backup has any. False if that data is out of reach.
    fn create_claim(&self, mut claim: Value, tally: &mut RestoreTally) -> bool {
        let site = self.cx.site;
        let key = (namespace(&claim).to_owned(), name(&claim).to_owned());
        let wanted = self.restore["spec"]["restorePVs"] != false;
        let volume = self.archive.volumes.get(&key).filter(|_| wanted);
        let places = [VolumePlace::Bucket, VolumePlace::Snapshot(site)];
        if volume.is_some_and(|volume| !places.contains(&volume.place)) {
            return false;
        }
        put(&mut claim["spec"], "volumeName", Value::Null);
        unannotate(&mut claim, SELECTED_NODE);
        let Some(claim) = self.cx.create(&PERSISTENTVOLUMECLAIMS, claim) else {
            return false;
        };
        let Some(volume) = volume else {
            return true;
        };
        if volume.place == VolumePlace::Bucket {
            self.start_download(&claim, volume, tally);
        } else {
            storage::note_copy(self.cx, &claim, &volume.source);
        }
        let image = volume.image.as_ref();
        image.is_none_or(|image| self.etcd.fill_volume(site, &key.0, &key.1, image).is_ok())
    }

    fn start_download(&self, claim: &Value, volume: &ArchivedVolume, tally: &mut RestoreTally) {
        let cx = self.cx;
        let mut download = self.data_download(claim, volume.bytes);
        if storage::waits_for_consumer(cx, claim) {
            if ignores_delayed_binding(cx) {
                // The mover's pods are spread over the nodes, and each volume follows its pod.
                let nodes = workers(cx.store);
                let node = nodes.iter().cycle().nth(tally.downloads.len());
                storage::bind(cx, claim, node.map_or("", |node| name(node)));
            } else {
                download["status"]["phase"] = json!("Accepted");
            }
        }
        let source = volume.source.clone();
        let created = cx.create(&DATADOWNLOADS, download);
        let started = created.map(|object| VolumeDownload { object, source });
        tally.downloads.extend(started);
    }

    fn data_download(&self, claim: &Value, bytes: u64) -> Value {
        let backup = &self.archive.backup["spec"];
        json!({
            "metadata": transfer_metadata(self.restore),
            "spec": {
                "targetVolume": { "pvc": name(claim), "namespace": namespace(claim), "pv": "" },
                "sourceNamespace": namespace(claim),
                "snapshotID": text(claim, "/metadata/uid").replace('-', ""),
                "backupStorageLocation": backup["storageLocation"],
                "operationTimeout": backup["csiSnapshotTimeout"],
            },
            "status": transfer_started(self.cx, bytes),
        })
    }

    /// Applies `existingResourcePolicy`. An existing claim keeps its data under every policy.
    fn meet_existing(
        &self,
        r: &ResourceType,
        live: &Value,
        mut wanted: Value,
        tally: &mut RestoreTally,
    ) {
        let mut current = reset(live);
        self.add_labels(&mut current);
        let differs = current != wanted;
        if self.restore["spec"]["existingResourcePolicy"] != "update" {
            tally.warnings += usize::from(differs);
            return;
        }
        let is_immutable = *r == PERSISTENTVOLUMECLAIMS && current["spec"] != wanted["spec"];
        if is_immutable || check_object(r, &wanted).is_err() {
            // The server refuses the patch, so only Velero's labels are written.
            tally.warnings += 1;
            wanted = current;
        } else if differs {
            self.note_bystander(r, &wanted, "overwrote");
        }
        for field in RESET {
            put(&mut wanted["metadata"], field, live["metadata"][field].clone());
        }
        put(&mut wanted, "status", live["status"].clone());
        self.cx.modify(r, namespace(live), name(live), |live| *live = wanted);
    }

    /// Records a write to a hosted cluster whose control plane is not in the backup.
    fn note_bystander(&self, r: &ResourceType, object: &Value, verb: &str) {
        let cluster = if *r == HOSTEDCLUSTERS {
            name(object)
        } else if *r == NODEPOOLS {
            text(object, "/spec/clusterName")
        } else {
            return;
        };
        let key = ClusterKey { namespace: namespace(object).to_owned(), name: cluster.to_owned() };
        if !ItemFilter(&self.archive.backup["spec"]).namespace(&key.control_plane()) {
            self.records.violation(format!(
                "restore {} {verb} {} {} of another hosted cluster, {}/{cluster}",
                name(self.restore),
                r.kind,
                name(object),
                key.namespace,
            ));
        }
    }
}

/// An object without its status and without the metadata that belongs to its old server.
fn reset(object: &Value) -> Value {
    let mut object = object.clone();
    put(&mut object, "status", Value::Null);
    for field in RESET {
        put(&mut object["metadata"], field, Value::Null);
    }
    object
}
