//! What the simulator recorded.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim::audit::DeletedPod;
use windlass_sim::disruption::{Cause, Disruption, Kind};
use windlass_sim::ledger::{ClientChoice, PoolView};
use windlass_sim::openstack::{CloudRecord, OpenStack};
use windlass_sim::ovn_central::KubeOvn;
use windlass_sim::vsphere::{Vcenter, VcenterCall};
use windlass_sim::{AuditRecord, Sim};

use crate::ledger::Moment;

/// Each list has the oldest first.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    pub disruptions: Vec<Disruption>,
    pub audit: Vec<AuditRecord>,
    pub deleted_pods: Vec<DeletedPod>,
    pub cloud: Vec<CloudRecord>,
    pub vcenter: Vec<VcenterCall>,
    /// When a server was removed from a database of OVN, and its name.
    pub kicks: Vec<(DateTime<Utc>, String)>,
    pub choices: Vec<ClientChoice>,
    pub pool_views: Vec<PoolView>,
}

/// A write that the API server accepted.
#[derive(Clone, Copy)]
pub(crate) struct Write<'a> {
    pub(crate) when: Moment,
    pub(crate) verb: &'a str,
    pub(crate) path: &'a str,
    pub(crate) query: &'a str,
    pub(crate) body: &'a Value,
}

impl Evidence {
    pub fn of(sim: &Sim) -> Self {
        let kicks = sim.kube_ovn().into_iter().flat_map(KubeOvn::kicks);
        let kicks = kicks.filter(|kick| kick.answer.code == 0);
        let ledger = sim.ledger();
        Self {
            disruptions: sim.disruptions(),
            audit: sim.audit().records(),
            deleted_pods: sim.audit().deleted_pods(),
            cloud: sim.openstack().map_or_default(OpenStack::audit),
            vcenter: sim.vsphere().map_or_default(Vcenter::calls),
            kicks: kicks.map(|kick| (kick.at, kick.server)).collect(),
            choices: ledger.client_choices,
            pool_views: ledger.pool_views,
        }
    }

    pub(crate) fn writes(&self) -> Vec<Write<'_>> {
        let all = self.audit.iter().enumerate();
        let accepted = all.filter(|(_, record)| record.code < 300);
        let writes = accepted.map(|(index, record)| {
            let (path, query) = record.path.split_once('?').unwrap_or((&record.path, ""));
            Write {
                when: Moment { at: record.at, writes: Some(index) },
                verb: &record.verb,
                path,
                query,
                body: &record.body,
            }
        });
        writes.collect()
    }

    /// The simulator notes a node's drains as one until it reboots. This adds the later ones: each
    /// begins with the first eviction after a new cordon.
    pub(crate) fn with_repeated_drains(&self, writes: &[Write<'_>]) -> Vec<Disruption> {
        let mut all = self.disruptions.clone();
        let mut cordoned: BTreeMap<&str, &Disruption> = BTreeMap::new();
        for write in writes {
            let at = write.when.at;
            if let Some(node) = write.name_in("nodes")
                && let Some(value) = write.sets("/spec/unschedulable")
            {
                let mut earlier = self.disruptions.iter();
                match earlier.rfind(|one| one.node == node && one.at < at) {
                    Some(last) if value == true && last.kind == Kind::Drain => {
                        cordoned.insert(node, last);
                    }
                    Some(_) | None => _ = cordoned.remove(node),
                }
            } else if write.is_eviction() {
                let drains = std::mem::take(&mut cordoned).into_values();
                all.extend(drains.map(|first| Disruption {
                    at,
                    chosen: None,
                    cause: Cause::Client,
                    ..first.clone()
                }));
            }
        }
        all.sort_by_key(|disruption| disruption.at);
        all
    }
}

impl<'a> Write<'a> {
    /// The name of the object, if it is one of this resource.
    pub(crate) fn name_in(&self, resource: &str) -> Option<&'a str> {
        let mut parts = self.path.rsplit('/');
        let name = parts.next()?;
        (parts.next()? == resource).then_some(name)
    }

    /// Whether it creates or changes an object of one of these resources.
    pub(crate) fn is_to(&self, resources: &[&str]) -> bool {
        let mut last = self.path.rsplit('/').take(2);
        last.any(|part| resources.contains(&part))
    }

    pub(crate) fn is_eviction(&self) -> bool {
        self.path.ends_with("/eviction")
    }

    pub(crate) fn is_deletion(&self) -> bool {
        self.verb == "delete"
    }

    pub(crate) fn mentions(&self, text: &str) -> bool {
        self.query.contains(text) || self.body.to_string().contains(text)
    }

    /// The value that it gives a field; null if it removes it.
    pub(crate) fn sets(&self, pointer: &str) -> Option<&'a Value> {
        let Value::Array(operations) = self.body else {
            return self.body.pointer(pointer);
        };
        let mut changes = operations.iter().filter(|one| one["op"] != "test");
        changes.rfind(|one| one["path"] == pointer).map(|one| &one["value"])
    }

    /// Whether it names a field manager other than windlass.
    pub(crate) fn is_foreign(&self) -> bool {
        let mut parts = self.query.split('&');
        let manager = parts.find_map(|part| part.strip_prefix("fieldManager="));
        manager.is_some_and(|name| !name.starts_with("windlass"))
    }
}
