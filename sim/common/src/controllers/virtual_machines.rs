//! `KubeVirt`: evicting a VM's pod live-migrates the VM to another node.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::informer::{CachedPod, ChangeSet, PodKey};
use super::{Controller, ReconcileContext, earlier};
use crate::clock::minutes;
use crate::rng::Rng;
use crate::store::Preconditions;
use crate::store::resources::{PODS, VIRTUALMACHINEINSTANCEMIGRATIONS, VIRTUALMACHINEINSTANCES};
use crate::world::json::{annotate, annotation, name, namespace, put, text};
use crate::world::virtual_machines::{DOMAIN, MIGRATION_MINUTES, OUTDATED, launcher};

/// Seconds to copy a VM's memory.
const COPY_SECONDS: std::ops::Range<u64> = 30..180;
/// How many VMs leave one node at a time.
const OUTBOUND_PER_NODE: usize = 2;

/// The evacuation and migration controllers.
pub struct VirtualMachines {
    rng: Rng,
    /// Migrating VMs, by namespace and name.
    moving: BTreeMap<PodKey, VmMigration>,
}

/// A live migration.
struct VmMigration {
    name: String,
    source_node: String,
    source: PodKey,
    target: PodKey,
    /// How long the memory copy takes, if the VM says so.
    takes: Option<TimeDelta>,
    /// When the memory copy ends; `None` until the target runs.
    copied: Option<DateTime<Utc>>,
}

impl VirtualMachines {
    pub fn new(rng: Rng) -> Self {
        Self { rng, moving: BTreeMap::new() }
    }
}

impl Controller for VirtualMachines {
    fn name(&self) -> &'static str {
        "virtual-machines"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&VIRTUALMACHINEINSTANCES)
            || (!self.moving.is_empty() && !change_set.pods.is_empty())
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        // While VMs move, each change of a pod leads here. Only a VM's change starts a migration.
        let machines = if self.moving.is_empty() || cx.change_set.of(&VIRTUALMACHINEINSTANCES) {
            cx.store.list(&VIRTUALMACHINEINSTANCES)
        } else {
            vec![]
        };
        for machine in machines {
            let key = (namespace(&machine).to_owned(), name(&machine).to_owned());
            if !text(&machine, "/status/evacuationNodeName").is_empty()
                && !self.moving.contains_key(&key)
            {
                self.start(cx, key, &machine);
            }
        }
        let keys: Vec<PodKey> = self.moving.keys().cloned().collect();
        for key in keys {
            if self.follow(cx, &key) {
                self.moving.remove(&key);
            }
        }
        self.moving.values().fold(None, |due, migration| earlier(due, migration.copied))
    }
}

impl VirtualMachines {
    fn start(&mut self, cx: &ReconcileContext<'_>, key: PodKey, machine: &Value) {
        let node = text(machine, "/status/nodeName");
        let outbound = self.moving.values().filter(|it| it.source_node == node);
        if outbound.count() >= OUTBOUND_PER_NODE {
            return;
        }
        let runs = |pod: &CachedPod| annotation(&pod.object, DOMAIN) == key.1;
        let source = cx.informer.pods_on(node).find(|(pod, object)| pod.0 == key.0 && runs(object));
        let Some((source, _)) = source else { return };
        let migration = format!("kubevirt-evacuation-{}", self.rng.suffix());
        cx.create(
            &VIRTUALMACHINEINSTANCEMIGRATIONS,
            json!({
                "metadata": { "name": migration, "namespace": key.0 },
                "spec": { "vmiName": key.1 },
                "status": { "phase": "Scheduling" },
            }),
        );
        let mut target = launcher(machine, &self.rng.suffix());
        annotate(&mut target, "kubevirt.io/migrationJobName", &migration);
        let Some(target) = cx.create(&PODS, target) else {
            return;
        };
        let target = (key.0.clone(), name(&target).to_owned());
        self.moving.insert(
            key,
            VmMigration {
                name: migration,
                source_node: node.to_owned(),
                source: source.clone(),
                target,
                takes: annotation(machine, MIGRATION_MINUTES).parse().ok().map(minutes),
                copied: None,
            },
        );
    }

    /// Advances a migration; returns whether it is over.
    fn follow(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) -> bool {
        let Some(migration) = self.moving.get_mut(key) else {
            return true;
        };
        let Some(target) = cx.informer.pod(&migration.target) else {
            // Created in this pass.
            return false;
        };
        match migration.copied {
            None if target.ready => {
                let usual = cx.in_seconds(self.rng.range(COPY_SECONDS));
                migration.copied = Some(migration.takes.map_or(usual, |it| cx.now + it));
                cx.modify(&VIRTUALMACHINEINSTANCEMIGRATIONS, Some(&key.0), &migration.name, |m| {
                    m["status"]["phase"] = json!("Running");
                });
            }
            Some(at) if at <= cx.now => {
                cx.modify(&VIRTUALMACHINEINSTANCES, Some(&key.0), &key.1, |machine| {
                    machine["status"]["nodeName"] = json!(target.node);
                    if let Some(labels) = machine.pointer_mut("/metadata/labels") {
                        put(labels, OUTDATED, Value::Null);
                    }
                    machine["status"]
                        .as_object_mut()
                        .map(|status| status.remove("evacuationNodeName"));
                });
                cx.modify(&VIRTUALMACHINEINSTANCEMIGRATIONS, Some(&key.0), &migration.name, |m| {
                    m["status"]["phase"] = json!("Succeeded");
                });
                if cx
                    .store
                    .delete(
                        &PODS,
                        Some(&migration.source.0),
                        &migration.source.1,
                        &Preconditions::default(),
                    )
                    .is_err()
                {
                    tracing::debug!(
                        pod = migration.source.1,
                        "the old pod of a virtual machine was already gone"
                    );
                }
                return true;
            }
            None | Some(_) => {}
        }
        false
    }
}
