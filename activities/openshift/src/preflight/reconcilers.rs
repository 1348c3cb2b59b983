//! The check `reconcilers`: no GitOps tool or operator undoes a write that a run relies on.

mod signs;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize as _;
use serde_json::{Value, json};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{CallError, Cluster};
use windlass_common::lasting::{LastingWrite, ObjectChange, ObjectCollection, WriteTarget};
use windlass_engine::{ActivityError, FailureKind};

use super::table::RECONCILERS;
use super::{Check, CheckFindings, CheckVerdict, OptionalRead};

pub use signs::{managed, restorer};

const REMEDY: &str = "stop the tool from restoring these fields (Argo CD: ignoreDifferences with \
     RespectIgnoreDifferences=true, Flux: suspend, ACM: inform), by hand or with --hooks FILE, then \
     add --accept-check reconcilers; or remove a field from Git if its default is safe: without `paused`, a pool rolls \
     at the next sync";

/// For a check that does not block.
const IF_UNDONE: &str = "if it undoes a change of the run, stop it from syncing that object";

/// For objects that are deleted, and fields that a manifest can't do without.
const REMEDY_TO_STOP: &str = "stop the tool from syncing these objects until Git describes the \
     result (Argo CD: no automated sync, Flux: suspend, ACM: inform, an operator: scale it to 0), \
     then add --accept-check reconcilers";

/// For more objects of a kind, one list is faster.
const MOST_GETS: usize = 8;

/// An update also pauses the pools without nodes, for which its plan has no step.
pub(super) fn pool_pauses() -> LastingWrite {
    let is_paused = |pool: &Value| {
        !MachineConfigPool::deserialize(pool).is_ok_and(|pool| pool.is_required_for_upgrade())
    };
    let pools = WriteTarget::matching(MachineConfigPool::RESOURCE, None, is_paused);
    pools.set("spec.paused", Some(json!(true)))
}

/// Reads the targets of a run's writes, which are in order, and judges their owners. `None` if the
/// run writes only to objects that it creates.
///
/// # Errors
/// If a read fails that may succeed later.
pub async fn check(
    cluster: &Cluster,
    writes: &[LastingWrite],
) -> Result<Option<Check>, ActivityError> {
    let mut created = BTreeSet::new();
    let mut by_collection: BTreeMap<&ObjectCollection, Vec<&LastingWrite>> = BTreeMap::new();
    for write in writes {
        let collection = &write.target.collection;
        let object = (collection, write.target.name());
        if write.change == ObjectChange::Creation {
            created.insert(object);
        } else if !created.contains(&object) {
            by_collection.entry(collection).or_default().push(write);
        }
    }
    if by_collection.is_empty() {
        return Ok(None);
    }
    let mut owners = OwnerFindings::default();
    for (collection, writes) in by_collection {
        let read = read_targets(cluster, collection, &writes).await;
        match read.map_err(ActivityError::from) {
            Ok(objects) => {
                for object in &objects {
                    owners.judge(collection, object, &writes);
                }
            }
            Err(error) if error.kind == FailureKind::Permanent => {
                owners.unread(&collection.plural, error.message);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Some(owners.conclude()))
}

/// The same if it blocks. A run asks this again before a step that can't be undone, since a tool may
/// have adopted the objects while the run waited.
///
/// # Errors
/// If a read fails that may succeed later.
pub async fn blocker(
    cluster: &Cluster,
    writes: &[LastingWrite],
) -> Result<Option<Check>, ActivityError> {
    let found = check(cluster, writes).await?;
    Ok(found.filter(|it| it.verdict == CheckVerdict::Block))
}

/// Some roles allow only a list.
async fn read_targets(
    cluster: &Cluster,
    collection: &ObjectCollection,
    writes: &[&LastingWrite],
) -> Result<Vec<Value>, CallError> {
    let kind = collection.kind();
    let namespace = collection.namespace.as_deref();
    let names: Option<BTreeSet<&str>> = writes.iter().map(|it| it.target.name()).collect();
    if let Some(names) = names.filter(|names| names.len() <= MOST_GETS) {
        match get_each(cluster, collection, names).await {
            Err(error) if error.is_forbidden() => {}
            read => return read,
        }
    }
    let mut objects = Vec::new();
    let mut keep = |mut object: Value| {
        // That of 500 nodes is large.
        if let Some(status) = object.get_mut("status") {
            *status = Value::Null;
        }
        if writes.iter().any(|write| write.target.includes(&object)) {
            objects.push(object);
        }
    };
    if namespace.is_none() {
        cluster.each_object(kind, None, keep).await?;
    } else {
        for object in cluster.list_untyped(kind, namespace).await? {
            keep(json!({"metadata": object.metadata, "spec": object.spec}));
        }
    }
    Ok(objects)
}

async fn get_each(
    cluster: &Cluster,
    collection: &ObjectCollection,
    names: BTreeSet<&str>,
) -> Result<Vec<Value>, CallError> {
    let namespace = collection.namespace.as_deref();
    let mut objects = Vec::new();
    for name in names {
        let object = cluster.get_value(collection.kind(), namespace, name);
        objects.extend(object.await?);
    }
    Ok(objects)
}

#[derive(Default)]
struct OwnerFindings {
    found: CheckFindings,
    /// Whether a change of the manifest would not do.
    must_stop: bool,
}

/// What a write has to fear.
enum Threat {
    /// A tool is known to undo it.
    Certain(String),
    /// Some program may.
    Suspected(String),
}

impl OwnerFindings {
    fn judge(&mut self, collection: &ObjectCollection, object: &Value, writes: &[&LastingWrite]) {
        let meta = match ObjectMeta::deserialize(&object["metadata"]) {
            Ok(meta) => meta,
            Err(error) => return self.unread(&collection.plural, error.to_string()),
        };
        let subject = subject(collection, &meta);
        let mut blockers = BTreeSet::new();
        let mut suspicion = None;
        let mut is_source_unnamed = false;
        for write in writes.iter().filter(|it| it.target.includes(object)) {
            is_source_unnamed |= !write.names_source;
            let is_deletion = write.change == ObjectChange::Deletion;
            let line = match threat(&write.change, &subject, &meta, object) {
                Some(Threat::Certain(line)) => line,
                Some(Threat::Suspected(line)) if write.is_vital => line,
                // Pods and machines are deleted so that their controller replaces them.
                Some(Threat::Suspected(line)) if !is_deletion => {
                    suspicion.get_or_insert(line);
                    continue;
                }
                Some(Threat::Suspected(_)) | None => continue,
            };
            self.must_stop |= is_deletion || write.is_vital;
            blockers.insert(match &write.advice {
                Some(advice) => format!("{line}; {advice}"),
                None => line,
            });
        }
        if blockers.is_empty() {
            let marks = signs::marks(&meta).filter(|_| is_source_unnamed);
            let managed = marks.map(|marks| format!("{subject} is managed by {marks}"));
            self.found.warn(managed.or(suspicion));
        }
        self.found.block(blockers);
    }

    fn unread(&mut self, plural: &str, why: String) {
        let read = OptionalRead::<()>::Unreadable(why);
        self.found.unread(&format!("the {plural}"), &read);
    }

    fn conclude(mut self) -> Check {
        self.found.fine("what the run changes shows no sign of one");
        let remedy = if !self.found.blocks() {
            IF_UNDONE
        } else if self.must_stop {
            REMEDY_TO_STOP
        } else {
            REMEDY
        };
        RECONCILERS.judge(self.found, remedy)
    }
}

fn threat(
    change: &ObjectChange,
    subject: &str,
    meta: &ObjectMeta,
    object: &Value,
) -> Option<Threat> {
    match change {
        ObjectChange::Creation => None,
        ObjectChange::Deletion => Some(match signs::creator(meta) {
            Some(tool) => Threat::Certain(format!(
                "{subject} is applied by {tool}, which would create it again once it is deleted"
            )),
            None => Threat::Suspected(format!(
                "{subject} is controlled by {}, which may create it again",
                signs::controller(meta)?
            )),
        }),
        ObjectChange::Field { path, value } => {
            let path: Vec<&str> = path.iter().map(String::as_str).collect();
            let field = path.join(".");
            let present = path.iter().fold(object, |part, key| &part[*key]);
            if let Some(restorer) = restorer(meta, &path) {
                let restored = restorer.applied.as_ref().unwrap_or(present);
                let line = format!(
                    "{field} of {subject} is owned by {}, which would revert the run's change",
                    restorer.name
                );
                return (value.as_ref() != Some(restored)).then_some(Threat::Certain(line));
            }
            let is_change = path.first() == Some(&"spec") && value.as_ref() != Some(present);
            let sign = signs::suspect(meta, &path).filter(|_| is_change)?;
            Some(Threat::Suspected(format!("{subject} is {sign}, which probably restores {field}")))
        }
    }
}

/// As `oc` would take it: `nodepool clusters/shop-a`. Several groups have a network named `cluster`.
fn subject(collection: &ObjectCollection, meta: &ObjectMeta) -> String {
    let plural = collection.plural.as_str();
    let kind = match plural.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None => plural.strip_suffix('s').unwrap_or(plural).to_owned(),
    };
    let name = meta.name.as_deref().unwrap_or_default();
    match (&meta.namespace, collection.api_version.split_once('.')) {
        (Some(namespace), _) => format!("{kind} {namespace}/{name}"),
        (None, Some((group, _))) if name == "cluster" => format!("{kind}.{group} {name}"),
        (None, _) => format!("{kind} {name}"),
    }
}

#[cfg(test)]
mod tests;
