//! The cloud's state.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::machine_daemon::PowerCycle;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::world::json::text;

use super::account::Account;

/// A kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloudKind {
    Network,
    Subnet,
    Port,
    Router,
    Trunk,
    SecurityGroup,
    SubnetPool,
    FloatingIp,
    /// An Octavia load balancer.
    LoadBalancer,
    /// A Nova server.
    Server,
}

impl CloudKind {
    /// Every kind that Neutron serves.
    pub(super) const NETWORK: [Self; 8] = [
        Self::Network,
        Self::Subnet,
        Self::Port,
        Self::Router,
        Self::Trunk,
        Self::SecurityGroup,
        Self::SubnetPool,
        Self::FloatingIp,
    ];

    /// The body key for a single object.
    pub fn one(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Subnet => "subnet",
            Self::Port => "port",
            Self::Router => "router",
            Self::Trunk => "trunk",
            Self::SecurityGroup => "security_group",
            Self::SubnetPool => "subnetpool",
            Self::FloatingIp => "floatingip",
            Self::LoadBalancer => "loadbalancer",
            Self::Server => "server",
        }
    }

    /// The body key for a list.
    pub fn many(self) -> String {
        format!("{}s", self.one())
    }

    /// Its URL path segment.
    pub(super) fn in_path(self) -> String {
        self.many().replace('_', "-")
    }
}

/// An object's owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloudOwner {
    /// This cluster's Kuryr; to be cleaned up after the plugin switch.
    Kuryr,
    /// The rest of this cluster: its machines, their network, ports and router, and its cloud
    /// controller's resources.
    Cluster,
    /// Another cluster of the same project.
    OtherCluster,
    /// A user of the same project.
    Person,
}

/// An object and its owner.
#[derive(Clone, Debug, PartialEq)]
pub struct CloudObject {
    pub kind: CloudKind,
    pub id: String,
    /// `None` for objects created by a client.
    pub owner: Option<CloudOwner>,
    /// The API representation.
    pub object: Value,
}

/// The state of all services.
#[derive(Debug)]
pub struct CloudState {
    tables: BTreeMap<CloudKind, BTreeMap<String, Value>>,
    owners: BTreeMap<String, CloudOwner>,
    pub(super) account: Account,
    /// When each token expires.
    pub(super) tokens: BTreeMap<String, DateTime<Utc>>,
    /// Pending load balancer transitions.
    pub(super) transitions: BTreeMap<String, Transition>,
    /// Load balancers whose next deletion fails.
    pub(crate) stubborn: BTreeSet<String>,
    /// Load balancers that vanish during their next read.
    pub(super) fleeting: BTreeSet<String>,
    pub(super) rebooting: BTreeMap<String, Rebooting>,
    /// Each server's action history.
    pub(super) actions: BTreeMap<String, ActionLog>,
    /// Pending power cycles.
    pub(super) power_cycles: Vec<PowerCycle>,
    pub(super) audit: Vec<CloudRecord>,
    /// Deleted objects that had an owner other than Kuryr, in order.
    pub lost: Vec<CloudObject>,
    /// How many floating IPs have been allocated.
    pub(super) allocated: u32,
    rng: Rng,
}

impl CloudState {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed).fork("openstack");
        let account = Account::invent(&mut rng);
        Self {
            tables: BTreeMap::new(),
            owners: BTreeMap::new(),
            account,
            tokens: BTreeMap::new(),
            transitions: BTreeMap::new(),
            stubborn: BTreeSet::new(),
            fleeting: BTreeSet::new(),
            rebooting: BTreeMap::new(),
            actions: BTreeMap::new(),
            power_cycles: vec![],
            audit: vec![],
            lost: vec![],
            allocated: 0,
            rng,
        }
    }

    /// A fresh id.
    pub(crate) fn id(&mut self) -> String {
        self.rng.uuid().to_string()
    }

    /// The project that everything is in.
    pub(crate) fn project(&self) -> &str {
        &self.account.project_id
    }

    /// Stores an object; returns its id.
    pub(crate) fn put(
        &mut self,
        kind: CloudKind,
        owner: Option<&CloudOwner>,
        object: Value,
    ) -> String {
        let id = text(&object, "/id").to_owned();
        if let Some(owner) = owner {
            self.owners.insert(id.clone(), owner.clone());
        }
        self.tables.entry(kind).or_default().insert(id.clone(), object);
        id
    }

    pub(crate) fn owner(&self, id: &str) -> Option<&CloudOwner> {
        self.owners.get(id)
    }

    pub(crate) fn remove(&mut self, kind: CloudKind, id: &str) -> Option<Value> {
        let object = self.tables.get_mut(&kind)?.remove(id)?;
        if let Some(owner) = self.owners.remove(id).filter(|owner| *owner != CloudOwner::Kuryr) {
            self.lost.push(CloudObject {
                kind,
                id: id.to_owned(),
                owner: Some(owner),
                object: object.clone(),
            });
        }
        if kind == CloudKind::Port {
            self.detach_floating_ips(id);
        }
        Some(object)
    }

    /// Removes an object for its owner, which does not count as a loss.
    pub(crate) fn release(&mut self, kind: CloudKind, id: &str) {
        self.owners.remove(id);
        self.remove(kind, id);
    }

    pub(crate) fn get(&self, kind: CloudKind, id: &str) -> Option<&Value> {
        self.tables.get(&kind)?.get(id)
    }

    pub(crate) fn get_mut(&mut self, kind: CloudKind, id: &str) -> Option<&mut Value> {
        self.tables.get_mut(&kind)?.get_mut(id)
    }

    /// All objects of a kind, by id.
    pub(crate) fn all(&self, kind: CloudKind) -> impl Iterator<Item = &Value> {
        self.tables.get(&kind).into_iter().flat_map(BTreeMap::values)
    }

    /// All objects of every kind.
    pub(super) fn objects(&self) -> Vec<CloudObject> {
        let of = |kind: CloudKind, id: &String, object: &Value| CloudObject {
            kind,
            id: id.clone(),
            owner: self.owners.get(id).cloned(),
            object: object.clone(),
        };
        self.tables
            .iter()
            .flat_map(|(kind, table)| table.iter().map(|(id, object)| of(*kind, id, object)))
            .collect()
    }

    /// Marks an object as updated.
    pub(super) fn touch(&mut self, kind: CloudKind, id: &str, now: DateTime<Utc>) {
        if let Some(object) = self.get_mut(kind, id) {
            object["updated_at"] = json!(seconds(now));
            object["revision_number"] = json!(object["revision_number"].as_u64().unwrap_or(0) + 1);
        }
    }
}

/// A timestamp in Neutron and Nova's format.
pub(super) fn seconds(at: DateTime<Utc>) -> String {
    at.format("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// One mutating request, successful or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloudRecord {
    pub at: DateTime<Utc>,
    pub method: String,
    /// Its path and query.
    pub path: String,
    /// Its body; null for none.
    pub body: Value,
    /// The response status.
    pub status: u16,
    /// Whether the client got the response.
    pub heard: bool,
}

/// A server's actions, newest first.
#[derive(Clone, Debug, Default)]
pub(super) struct ActionLog(pub(super) Vec<Value>);

/// A reboot that Nova has not finished.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rebooting {
    pub(super) until: DateTime<Utc>,
}

/// A load balancer's scheduled state change.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transition {
    pub(super) at: DateTime<Utc>,
    pub(super) to: TransitionTarget,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum TransitionTarget {
    Active,
    Error,
    Gone,
}
