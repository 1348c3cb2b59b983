//! What a run records about itself for people: its cluster's name and version, and its reason.

use std::borrow::Borrow;

use serde::Deserialize;
use windlass_engine::{Json, LABELS_FIELD, OpenRun, Record};

use crate::report::format::one_line;
use crate::run::kind::RunKind;

pub const CLUSTER: &str = "cluster";

/// A digest of the API server's address, which a rebuilt cluster shares with its predecessor.
pub const ADDRESS: &str = "address";

pub const VERSION: &str = "version";

pub const TARGET: &str = "target";

pub const REASON: &str = "reason";

pub const FILE: &str = "file";

/// Marks a run to which a changed file was applied.
pub const APPLIED_AGAIN: &str = "applied-again";

const NAME_WIDTH: usize = 63;

const ID_WIDTH: usize = 9;

/// Only approvals in advance and a worker's first steps can come before a run's labels.
const LABELLED_WITHIN: usize = 100;

/// Carries the reason of a run that gets no plan.
pub const REASON_SIGNAL: &str = "reason";

pub(crate) fn reason_in(payload: &Json) -> Option<String> {
    Some(payload.to_value()[LABELS_FIELD][REASON].as_str()?.to_owned())
}

fn label<'a>(run: &'a OpenRun, key: &str) -> Option<&'a str> {
    run.labels.get(key).map(String::as_str)
}

/// The name of a run's cluster. A run of an earlier build has one only once a runner has added
/// the label.
pub fn cluster(run: &OpenRun) -> Option<&str> {
    label(run, CLUSTER)
}

/// The name of a run's cluster, or of a fleet.
pub fn name(run: &OpenRun) -> Option<String> {
    #[derive(Deserialize)]
    struct FleetName {
        name: String,
    }
    if RunKind::of(run) == RunKind::Fleet {
        return run.input.to().ok().map(|FleetName { name }| name);
    }
    cluster(run).map(str::to_owned)
}

/// For a table: the name, or else the start of the cluster's id.
pub fn cell(run: &OpenRun) -> String {
    let id = || Some(one_line(run.cluster.as_deref()?, ID_WIDTH));
    let name = name(run).map(|name| one_line(&name, NAME_WIDTH));
    name.or_else(id).unwrap_or_else(|| "-".to_owned())
}

/// The name in the file that a run was started from.
pub fn file(run: &OpenRun) -> Option<String> {
    if RunKind::of(run) == RunKind::Fleet {
        return name(run);
    }
    label(run, FILE).map(str::to_owned)
}

pub fn is_applied_again(run: &OpenRun) -> bool {
    label(run, APPLIED_AGAIN).is_some()
}

/// `cluster east` or `fleet spring`.
pub fn title(run: &OpenRun) -> Option<String> {
    let kind = match RunKind::of(run) {
        RunKind::Fleet => "fleet",
        RunKind::Cluster | RunKind::Watch => CLUSTER,
    };
    Some(format!("{kind} {}", name(run)?))
}

/// The reason that was given at the start of the run, or of its fleet.
pub fn reason(run: &OpenRun) -> Option<&str> {
    label(run, REASON)
}

/// The cluster's release when the run was planned.
pub fn version(run: &OpenRun) -> Option<&str> {
    label(run, VERSION)
}

/// The release that the run updates the cluster to.
pub fn target(run: &OpenRun) -> Option<&str> {
    label(run, TARGET)
}

/// A run as it started, with the labels that followed at once.
pub fn begin<R: Borrow<Record>>(records: impl IntoIterator<Item = R>) -> Option<OpenRun> {
    let mut records = records.into_iter();
    let mut first = OpenRun::begin(records.next()?.borrow())?;
    let mut later = first.clone();
    // A fleet has its name in its input, and may never get a label.
    let within = if RunKind::of(&first) == RunKind::Fleet { 0 } else { LABELLED_WITHIN };
    for record in records.take(within) {
        later.apply(record.borrow());
        if !later.labels.is_empty() {
            first.labels = later.labels;
            break;
        }
    }
    Some(first)
}

/// The name of the cluster that a history records.
pub fn cluster_in(records: &[Record]) -> Option<String> {
    begin(records)?.labels.remove(CLUSTER)
}

/// Whether a run's cluster was rebuilt as that of a later run: a new id, with the same name and
/// address.
pub fn is_rebuilt_as(old: &OpenRun, new: &OpenRun) -> bool {
    let is_same = |key| label(old, key).is_some_and(|text| label(new, key) == Some(text));
    old.cluster != new.cluster
        && old.ended.is_some()
        && old.last_at <= new.started_at
        && is_same(ADDRESS)
        && is_same(CLUSTER)
}
