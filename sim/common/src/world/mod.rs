//! The objects of a cluster that has been running for a while.

mod access;
pub(crate) mod alerts;
pub mod backup;
pub mod budgets;
pub mod config;
pub mod csvs;
pub mod databases;
mod drain_blockers;
pub mod graph;
pub(crate) mod guards;
pub mod image_mode;
pub mod json;
pub mod kubelets;
pub mod network;
pub mod nodes;
pub mod operators;
pub mod overlays;
pub mod ovn_central;
pub mod placement;
mod pods;
pub mod pools;
pub mod render;
pub mod rhel;
pub(crate) mod routes;
pub(crate) mod script;
pub mod shape;
pub mod signers;
pub mod snapshot;
pub mod updates;
pub mod version;
pub mod virtual_machines;
pub(crate) mod windows;
pub mod workloads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use crate::clock::rfc3339;
use crate::releases::rules::RegistriesConf;
use crate::rng::Rng;
use crate::store::{ApiError, ResourceType, Store};
use graph::{Release, UpdateGraph};
use shape::ClusterShape;
use signers::ClientCa;

pub(crate) use overlays::served_as;

/// An object before it is stored.
#[derive(Clone, Debug)]
pub struct ObjectDraft {
    resource: ResourceType,
    pub object: Value,
    owner: Option<Owner>,
    age: TimeDelta,
}

/// The kind, namespace and name of the object that controls another one.
pub type Owner = (&'static str, String, String);

impl ObjectDraft {
    /// An object as old as the cluster.
    pub fn new(resource: ResourceType, object: Value) -> Self {
        Self { resource, object, owner: None, age: CLUSTER_AGE }
    }

    /// Sets the controlling owner, which must be drafted earlier.
    #[must_use]
    pub fn owned_by(mut self, owner: &ResourceType, namespace: &str, name: &str) -> Self {
        self.owner = Some((owner.kind, namespace.into(), name.into()));
        self
    }

    /// Adds a label.
    #[must_use]
    pub fn labelled(mut self, label: &str, value: &str) -> Self {
        self.object["metadata"]["labels"][label] = value.into();
        self
    }

    /// Sets the age.
    #[must_use]
    pub fn aged(mut self, age: TimeDelta) -> Self {
        self.age = age;
        self
    }
}

/// How long the cluster has been running when the simulation starts.
pub const CLUSTER_AGE: TimeDelta = TimeDelta::days(115);

/// State shared by the builders.
pub struct BuildContext<'a> {
    pub shape: &'a ClusterShape,
    pub(crate) graph: &'a UpdateGraph,
    pub release: Release,
    pub now: DateTime<Utc>,
    pub rng: Rng,
    /// The infrastructure's name, a prefix of machine names.
    pub(crate) infra: String,
    /// The mirror rules on the nodes.
    rules: RegistriesConf,
    /// Suffixes already in use.
    suffixes: BTreeSet<String>,
}

impl<'a> BuildContext<'a> {
    /// Derives the plan from a shape. Synthesizes the installed release if the graph lacks it.
    pub fn new(shape: &'a ClusterShape, graph: &'a UpdateGraph, now: DateTime<Utc>) -> Self {
        let mut rng = Rng::new(shape.seed).fork("world");
        let release = graph.release(&shape.version).cloned();
        let release = release.unwrap_or_else(|| Release::unlisted(&shape.version));
        let infra = format!("harbour-{}", rng.suffix());
        Self {
            shape,
            graph,
            release,
            now,
            rng,
            infra,
            rules: RegistriesConf::initial(shape),
            suffixes: BTreeSet::new(),
        }
    }

    /// A unique name suffix. With thousands per cluster they can collide; like the real server, it
    /// then retries.
    pub fn suffix(&mut self) -> String {
        loop {
            let suffix = self.rng.suffix();
            if self.suffixes.insert(suffix.clone()) {
                return suffix;
            }
        }
    }

    /// The kubelets' client CA bundle.
    pub(crate) fn client_ca(&self) -> ClientCa {
        ClientCa::grown(
            self.now - CLUSTER_AGE,
            self.shape.signer_days,
            self.release.ordinal(),
            self.now,
        )
    }

    /// A past time, formatted for objects.
    pub fn ago(&self, age: TimeDelta) -> String {
        rfc3339(self.now - age)
    }
}

/// Stores drafts in order, each with its age and its owner.
pub fn store_drafts(
    store: &Store,
    drafts: Vec<ObjectDraft>,
    now: DateTime<Utc>,
) -> Result<(), ApiError> {
    let mut uids = BTreeMap::new();
    for draft in drafts {
        write(store, draft, &mut uids, now)?;
    }
    Ok(())
}

/// The objects that every OpenShift cluster has.
pub fn openshift(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut drafts = config::namespaces(plan.shape.network);
    drafts.extend(version::drafts(plan));
    drafts.extend(config::drafts(plan));
    drafts.extend(pools::drafts(plan));
    match &plan.shape.copied {
        None => {
            drafts.extend(nodes::drafts(plan));
            drafts.extend(pods::drafts(plan));
        }
        Some(copied) => drafts.extend(copied.drafts(plan)),
    }
    drafts.extend(routes::drafts());
    drafts
}

/// Overlays the shape's objects on the generated ones, visibly to the controllers.
pub fn overlay(store: &Store, shape: &ClusterShape) -> Result<(), ApiError> {
    shape.objects.iter().try_for_each(|object| overlays::apply(store, object))
}

/// Stores an object as old as the cluster, for builders that need its uid.
pub fn create_aged(
    store: &Store,
    resource: &ResourceType,
    object: Value,
) -> Result<Arc<Value>, ApiError> {
    let stored = store.create(resource, object)?;
    let ns = Some(json::namespace(&stored)).filter(|ns| !ns.is_empty());
    let born = rfc3339(store.clock().now() - CLUSTER_AGE);
    store.modify(resource, ns, json::name(&stored), |object| {
        object["metadata"]["creationTimestamp"] = json!(born);
    })
}

fn write(
    store: &Store,
    draft: ObjectDraft,
    uids: &mut BTreeMap<Owner, Value>,
    now: DateTime<Utc>,
) -> Result<(), ApiError> {
    let ObjectDraft { resource, mut object, owner, age } = draft;
    if let Some(owner) = owner {
        let uid = uids.get(&owner).cloned().unwrap_or_default();
        object["metadata"]["ownerReferences"] = json!([owner_reference(&owner, &uid)]);
    }
    let stored = store.create(&resource, object)?;
    let namespace = json::namespace(&stored).to_owned();
    let name = json::name(&stored).to_owned();
    store.modify(
        &resource,
        Some(&namespace).filter(|ns| !ns.is_empty()).map(String::as_str),
        &name,
        |o| {
            o["metadata"]["creationTimestamp"] = json!(rfc3339(now - age));
        },
    )?;
    uids.insert((resource.kind, namespace, name), stored["metadata"]["uid"].clone());
    Ok(())
}

fn owner_reference((kind, _, name): &Owner, uid: &Value) -> Value {
    let version = match *kind {
        "Deployment" | "ReplicaSet" | "DaemonSet" | "StatefulSet" => "apps/v1",
        "ClusterVersion" => "config.openshift.io/v1",
        "MachineConfigPool" => "machineconfiguration.openshift.io/v1",
        "MachineSet" => "machine.openshift.io/v1beta1",
        _ => "v1",
    };
    json!({
        "apiVersion": version,
        "kind": kind,
        "name": name,
        "uid": uid,
        "controller": true,
        "blockOwnerDeletion": true,
    })
}
