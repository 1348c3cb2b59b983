//! Tells "the cluster has none" from "the dump does not say".

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use windlass_snapshot::{CaptureScope, KINDS, PLAN_KINDS, has_plan_kinds};

use super::FrozenCluster;
use super::place::FilePlace;
use crate::store::ResourceType;
use crate::store::resources::{
    APIREQUESTCOUNTS, CERTIFICATESIGNINGREQUESTS, CLUSTEROPERATORS, CLUSTERSERVICEVERSIONS,
    CONFIGMAPS, CRDS, DEPLOYMENTS, IMAGECONTENTSOURCEPOLICIES, MACHINECONFIGPOOLS, MACHINECONFIGS,
    MUTATINGWEBHOOKS, NAMESPACES, NODES, PDBS, PERSISTENTVOLUMES, PODS, REPLICASETS, SECRETS,
    STATEFULSETS, SUBSCRIPTIONS, WEBHOOKS, loadable,
};
use crate::world::json::{self, annotation, name, text};
use crate::world::pools::mco;
use crate::world::served_as;
use crate::world::snapshot::SnapshotFile;

/// What the default must-gather asks for in the whole cluster. It writes no file if there is none.
const GATHERED: [&ResourceType; 5] = [
    &CERTIFICATESIGNINGREQUESTS,
    &CLUSTERSERVICEVERSIONS,
    &IMAGECONTENTSOURCEPOLICIES,
    &PERSISTENTVOLUMES,
    &SUBSCRIPTIONS,
];

/// `oc adm inspect` also fetches single ones of these, so one does not stand for all.
const PICKED: [&ResourceType; 4] = [&CRDS, &MUTATINGWEBHOOKS, &NAMESPACES, &WEBHOOKS];

/// What people add to a dump with `-A`. Webhooks bring single Services along.
const WORKLOADS: [&ResourceType; 5] = [&DEPLOYMENTS, &PDBS, &PODS, &REPLICASETS, &STATEFULSETS];

/// Every cluster has these. If a dump has none, someone has removed them.
const NEVER_EMPTY: [&ResourceType; 4] =
    [&APIREQUESTCOUNTS, &CLUSTERSERVICEVERSIONS, &MACHINECONFIGS, &NODES];

/// A dump without one of these has only a selection of their kind.
const LANDMARKS: [(&ResourceType, &str); 5] = [
    (&CLUSTEROPERATORS, "kube-apiserver"),
    (&CLUSTEROPERATORS, "machine-config"),
    (&CRDS, "clusterversions.config.openshift.io"),
    (&MACHINECONFIGPOOLS, "master"),
    (&MACHINECONFIGPOOLS, "worker"),
];

/// The parts of a cluster that a dump has in full.
#[derive(Clone, Debug, Default)]
pub(super) struct DumpCoverage {
    /// Resource, namespace and name. An empty namespace or name stands for all.
    parts: BTreeSet<[String; 3]>,
    /// The resources of which objects were lost.
    incomplete: BTreeSet<String>,
    /// Whether the operators were inspected, which also fetches their related objects.
    has_related_objects: bool,
    /// By resource: the namespaces and names of the objects that came in files of their own.
    singles: BTreeMap<String, BTreeSet<(String, String)>>,
}

/// As a CustomResourceDefinition is named.
fn full_name(resource: &ResourceType) -> String {
    format!("{}.{}", resource.plural, resource.group)
}

fn part(resource: &ResourceType, namespace: &str, name: &str) -> [String; 3] {
    [full_name(resource), namespace.to_owned(), name.to_owned()]
}

impl DumpCoverage {
    pub(super) fn add(&mut self, resource: &ResourceType, namespace: &str) {
        self.parts.insert(part(resource, namespace, ""));
    }

    pub(super) fn note_loss(&mut self, resource: &ResourceType) {
        self.incomplete.insert(full_name(resource));
    }

    pub(super) fn note_must_gather(&mut self) {
        for resource in GATHERED {
            self.add(resource, "");
        }
    }

    /// For a typed list, even an empty one.
    pub(super) fn note_list(&mut self, resource: &ResourceType, place: FilePlace<'_>) {
        if !resource.namespaced {
            self.add(resource, "");
        } else if let FilePlace::Namespace(namespace) = place {
            self.add(resource, namespace);
        }
    }

    /// For a file with one object and no list. Someone may have asked for it by name.
    pub(super) fn note_single(
        &mut self,
        resource: &ResourceType,
        object: &Value,
        place: FilePlace<'_>,
    ) {
        self.has_related_objects |= place == FilePlace::Cluster && *resource == CLUSTEROPERATORS;
        if !resource.namespaced || place == FilePlace::Requested {
            let singles = self.singles.entry(full_name(resource)).or_default();
            singles.insert((json::namespace(object).to_owned(), name(object).to_owned()));
        }
    }

    /// Whether the single objects look like the answer to `oc adm inspect PLURAL -A`.
    fn are_singles_all(&self, resource: &ResourceType) -> bool {
        let Some(singles) = self.singles.get(&full_name(resource)) else {
            return false;
        };
        if !resource.namespaced {
            // The pools tell whether nodes are missing.
            let is_only = *resource == NODES || singles.iter().all(|(_, name)| name == "cluster");
            return !PICKED.contains(&resource) && (is_only || singles.len() > 1);
        }
        let namespaces: BTreeSet<&str> = singles.iter().map(|it| it.0.as_str()).collect();
        WORKLOADS.contains(&resource)
            && namespaces.len() > 1
            && namespaces.iter().any(|it| it.starts_with("openshift-"))
    }

    /// For a file with objects of these namespaces.
    pub(super) fn note_objects(
        &mut self,
        resource: &ResourceType,
        namespaces: &BTreeSet<String>,
        place: FilePlace<'_>,
    ) {
        match place {
            FilePlace::Cluster if !resource.namespaced && !PICKED.contains(&resource) => {
                self.has_related_objects |= *resource == CLUSTEROPERATORS;
                self.add(resource, "");
            }
            // People pick these by name.
            FilePlace::Loose if *resource != CONFIGMAPS && *resource != SECRETS => {
                // `oc get` takes one namespace, or all.
                match namespaces.first() {
                    Some(only) if namespaces.len() == 1 => self.add(resource, only),
                    _ => self.add(resource, ""),
                }
            }
            FilePlace::Cluster
            | FilePlace::Loose
            | FilePlace::Namespace(_)
            | FilePlace::Requested => {}
        }
    }

    pub(super) fn note_snapshot(&mut self, snapshot: &SnapshotFile) {
        let has_plan_kinds = has_plan_kinds(&snapshot.objects);
        for kept in KINDS.iter().chain(PLAN_KINDS.iter().filter(|_| has_plan_kinds)) {
            let mut unread = snapshot.unread.iter();
            if unread.any(|what| what.split(' ').next() == Some(kept.plural)) {
                continue;
            }
            let Some(resource) = served_as(kept.api_version, kept.kind) else {
                continue;
            };
            match kept.scope {
                CaptureScope::All | CaptureScope::Without(_) => self.add(resource, ""),
                CaptureScope::Named(names) | CaptureScope::MetadataOf(names) => {
                    for (namespace, name) in names {
                        self.parts.insert(part(resource, namespace, name));
                    }
                }
            }
        }
    }

    /// A related object without a name stands for all of its resource.
    fn note_related(&mut self, related: &Value) {
        let is_it = |it: &&ResourceType| {
            it.plural == text(related, "/resource") && it.group == text(related, "/group")
        };
        let namespace = text(related, "/namespace");
        let Some(resource) = loadable().find(is_it) else {
            return;
        };
        let wanted = text(related, "/name");
        if wanted.is_empty() && resource.namespaced != namespace.is_empty() {
            self.add(resource, namespace);
        }
        // They came with their operator, and say nothing about other namespaces.
        if resource.namespaced
            && let Some(singles) = self.singles.get_mut(&full_name(resource))
        {
            singles.retain(|it| it.0 != namespace || !(wanted.is_empty() || it.1 == wanted));
        }
    }
}

impl FrozenCluster {
    /// Whether the dump says what the cluster had here, even if that is nothing. An empty namespace
    /// or name stands for all.
    pub fn covers(&self, resource: &ResourceType, namespace: &str, name: &str) -> bool {
        if !name.is_empty() && self.has(resource, namespace, name) {
            return true;
        }
        let DumpCoverage { parts, incomplete, .. } = &self.coverage;
        let mut around = [("", ""), (namespace, ""), (namespace, name)].into_iter();
        !incomplete.contains(&full_name(resource))
            && around.any(|(namespace, name)| parts.contains(&part(resource, namespace, name)))
    }

    fn has(&self, resource: &ResourceType, namespace: &str, wanted: &str) -> bool {
        self.of(resource)
            .any(|it| name(it) == wanted && text(it, "/metadata/namespace") == namespace)
    }

    /// Only the pools say how many nodes there are, and only the nodes show that a pool is missing.
    fn compare_pools_and_nodes(&mut self) {
        let pools = self.of(&MACHINECONFIGPOOLS);
        let sizes = pools.filter_map(|pool| pool["status"]["machineCount"].as_u64());
        let expected = sizes.fold(0, u64::saturating_add);
        let present = self.of(&NODES).count() as u64;
        let known: BTreeSet<&str> = self.of(&MACHINECONFIGPOOLS).map(name).collect();
        let lacks_pool = self.of(&NODES).any(|node| {
            let config = annotation(node, &mco("desiredConfig")).strip_prefix("rendered-");
            let parts = config.and_then(|it| it.rsplit_once('-'));
            parts.is_some_and(|(pool, _)| !known.contains(pool))
        });
        if lacks_pool && expected < present {
            self.coverage.note_loss(&MACHINECONFIGPOOLS);
        }
        if expected > present || !self.covers(&MACHINECONFIGPOOLS, "", "") {
            self.coverage.note_loss(&NODES);
        }
    }

    /// Adds what follows from the objects of all files together.
    pub(super) fn complete_coverage(&mut self) {
        let mut coverage = std::mem::take(&mut self.coverage);
        if coverage.has_related_objects {
            let operators = self.of(&CLUSTEROPERATORS);
            let lists = operators.filter_map(|it| it["status"]["relatedObjects"].as_array());
            for related in lists.flatten() {
                coverage.note_related(related);
            }
            for resource in NEVER_EMPTY {
                if self.of(resource).next().is_none() {
                    coverage.note_loss(resource);
                }
            }
        }
        for resource in loadable() {
            if coverage.are_singles_all(resource) {
                coverage.add(resource, "");
            }
        }
        for (resource, name) in LANDMARKS {
            if !self.has(resource, "", name) {
                coverage.note_loss(resource);
            }
        }
        self.coverage = coverage;
        self.compare_pools_and_nodes();
        if self.covers(&CRDS, "", "") {
            for resource in loadable().filter(|resource| resource.custom) {
                if !self.has(&CRDS, "", &full_name(resource)) && self.of(resource).next().is_none()
                {
                    self.coverage.add(resource, "");
                }
            }
        }
    }
}
