//! What there is in the cloud.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::account::SimAccount;
use crate::machine_daemon::PowerCycle;
use crate::rng::Rng;
use crate::world::json::text;

/// A kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloudKind {
    /// A network of Neutron.
    Network,
    /// A subnet.
    Subnet,
    /// A port.
    Port,
    /// A router.
    Router,
    /// A trunk.
    Trunk,
    /// A security group.
    SecurityGroup,
    /// A subnet pool.
    SubnetPool,
    /// A floating IP.
    FloatingIp,
    /// A load balancer of Octavia.
    LoadBalancer,
    /// A server of Nova.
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

    /// The key of one object in a body.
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

    /// The key of several in a body.
    pub fn many(self) -> String {
        format!("{}s", self.one())
    }

    /// The part of a path that names it.
    pub(super) fn in_path(self) -> String {
        self.many().replace('_', "-")
    }
}

/// Whose an object is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CloudOwner {
    /// Kuryr of this cluster: to be cleaned up once another plugin took over.
    Kuryr,
    /// The rest of this cluster: its machines, their network, ports and router, and what its cloud controller makes.
    Cluster,
    /// Another cluster of the same project.
    OtherCluster,
    /// A person who works in the same project.
    Person,
}

/// One object, with whose it is.
#[derive(Clone, Debug, PartialEq)]
pub struct CloudObject {
    /// What it is.
    pub kind: CloudKind,
    /// Its id.
    pub id: String,
    /// Whose it is; what a client made belongs to nobody.
    pub owner: Option<CloudOwner>,
    /// As the service shows it.
    pub object: Value,
}

/// Everything that the services know.
#[derive(Debug)]
pub(crate) struct CloudState {
    tables: BTreeMap<CloudKind, BTreeMap<String, Value>>,
    owners: BTreeMap<String, CloudOwner>,
    pub(super) account: SimAccount,
    /// When each token ends.
    pub(super) tokens: BTreeMap<String, DateTime<Utc>>,
    /// What load balancers become next.
    pub(super) transitions: BTreeMap<String, Transition>,
    /// Load balancers whose next deletion fails.
    pub(crate) stubborn: BTreeSet<String>,
    /// Load balancers that go while they are read next.
    pub(super) fleeting: BTreeSet<String>,
    /// Servers that reboot.
    pub(super) rebooting: BTreeMap<String, Rebooting>,
    /// What was done to servers.
    pub(super) actions: BTreeMap<String, ActionLog>,
    /// Machines whose power is to be taken away and given back.
    pub(super) power_cycles: Vec<PowerCycle>,
    pub(super) audit: Vec<CloudRecord>,
    /// Deleted objects that had an owner other than Kuryr, in order.
    pub(crate) lost: Vec<CloudObject>,
    /// How many floating IPs have been allocated.
    pub(super) allocated: u32,
    rng: Rng,
}

impl CloudState {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed).fork("openstack");
        let account = SimAccount::invent(&mut rng);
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
    pub(crate) fn put(&mut self, kind: CloudKind, owner: Option<&CloudOwner>, object: Value) -> String {
        let id = text(&object, "/id").to_owned();
        if let Some(owner) = owner {
            self.owners.insert(id.clone(), owner.clone());
        }
        self.tables.entry(kind).or_default().insert(id.clone(), object);
        id
    }

    /// Whose an object is.
    pub(crate) fn owner(&self, id: &str) -> Option<&CloudOwner> {
        self.owners.get(id)
    }

    /// Forgets an object.
    pub(crate) fn remove(&mut self, kind: CloudKind, id: &str) -> Option<Value> {
        let object = self.tables.get_mut(&kind)?.remove(id)?;
        if let Some(owner) = self.owners.remove(id).filter(|owner| *owner != CloudOwner::Kuryr) {
            self.lost.push(CloudObject { kind, id: id.to_owned(), owner: Some(owner), object: object.clone() });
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

    /// The object of this id.
    pub(crate) fn get(&self, kind: CloudKind, id: &str) -> Option<&Value> {
        self.tables.get(&kind)?.get(id)
    }

    /// The object of this id, to change it.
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
        self.tables.iter().flat_map(|(kind, table)| table.iter().map(|(id, object)| of(*kind, id, object))).collect()
    }

    /// Notes that an object changed.
    pub(super) fn touch(&mut self, kind: CloudKind, id: &str, now: DateTime<Utc>) {
        if let Some(object) = self.get_mut(kind, id) {
            object["updated_at"] = json!(seconds(now));
            object["revision_number"] = json!(object["revision_number"].as_u64().unwrap_or(0) + 1);
        }
    }
}

/// A time as Neutron and Nova write it.
pub(super) fn seconds(at: DateTime<Utc>) -> String {
    at.format("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// One request that changed something, or would have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloudRecord {
    /// When it came.
    pub at: DateTime<Utc>,
    /// Its method.
    pub method: String,
    /// Its path and query.
    pub path: String,
    /// Its body; null for none.
    pub body: Value,
    /// The status of the answer.
    pub status: u16,
    /// Whether the client got the answer.
    pub heard: bool,
}

/// What was done to a server, newest first.
#[derive(Clone, Debug, Default)]
pub(super) struct ActionLog(pub(super) Vec<Value>);

/// A reboot that Nova has not finished.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rebooting {
    pub(super) until: DateTime<Utc>,
}

/// What becomes of a load balancer, and when.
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
