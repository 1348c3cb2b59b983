//! Makes of any dump the snapshot that a rehearsal needs.

use std::path::Path;

use serde_json::Value;
use windlass_input::InputError;
use windlass_snapshot::{CaptureScope, CapturedKind};

use super::FrozenCluster;
use super::read::{ObjectReader, ReadMode};
use crate::store::resources::{PDBS, PODS, REPLICASETS};
use crate::world::json::{name, namespace};
use crate::world::snapshot::SnapshotFile;

/// The result is not checked yet.
pub(crate) fn read_layout(path: &Path) -> Result<SnapshotFile, InputError> {
    let mut reader = ObjectReader::read(path, ReadMode::Dump)?;
    if let Some(snapshot) = reader.take_only_snapshot() {
        return Ok(snapshot);
    }
    let dump = reader.finish()?;
    let mut snapshot = SnapshotFile::new(env!("CARGO_PKG_VERSION"), dump.taken());
    snapshot.gaps.extend(dump.skipped_summary());
    snapshot.gaps.extend(missing_workloads(&dump));
    for (_, object) in &dump.objects {
        if let Some(kind) = CapturedKind::of(object)
            && is_in_scope(kind, object)
        {
            snapshot.objects.extend(kind.trim(object));
        }
    }
    Ok(snapshot)
}

fn is_in_scope(kind: &CapturedKind, object: &Value) -> bool {
    match kind.scope {
        CaptureScope::All | CaptureScope::Without(_) => true,
        CaptureScope::Named(names) | CaptureScope::MetadataOf(names) => {
            names.contains(&(namespace(object), name(object)))
        }
    }
}

fn missing_workloads(dump: &FrozenCluster) -> Option<String> {
    let mut missing = vec![];
    for resource in [&PODS, &REPLICASETS, &PDBS] {
        if !dump.covers(resource, "", "") {
            missing.push(resource.plural);
        }
    }
    if missing.is_empty() {
        return None;
    }
    Some(format!(
        "the dump does not have all {}, so real drains may differ",
        missing.join(", ")
    ))
}
