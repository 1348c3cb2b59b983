//! A real cluster's shape in a file: the data a rehearsal needs, and no secrets.

mod build;
mod notes;
mod passing;
mod releases;
mod settle;
mod to_shape;

pub use windlass_snapshot::{CaptureScope, CapturedKind, KINDS};

use std::collections::BTreeMap;
use std::path::PathBuf;

use chrono::{DateTime, Datelike as _, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;
use windlass_input::InputError;
use windlass_input::limits::{SNAPSHOT, SNAPSHOT_OBJECTS};
use windlass_snapshot::{FORMAT, MARK, check_essentials, is_only_for_plans};

use super::graph::UpdateGraph;
use super::json::{name, namespace, selects, text};
use super::placement::is_windows;

/// A snapshot of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SnapshotFile {
    /// File type marker: `cluster-snapshot`.
    pub windlass: String,
    pub format: u32,
    /// The windlass build that took it.
    pub build: String,
    /// By the cluster's clock.
    pub taken: DateTime<Utc>,
    /// Failed reads and their reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
    /// The update graph to rehearse with; generated from the version if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub graph: Option<UpdateGraph>,
    pub objects: Vec<Value>,
    /// What could not be read of the dump that it was made from.
    #[serde(skip)]
    pub gaps: Vec<String>,
    /// The resources of which that dump does not have all objects.
    #[serde(skip)]
    pub incomplete: Vec<String>,
    /// The target of an update that the simulated cluster has been taken back from.
    #[serde(skip)]
    pub repeated: Option<String>,
}

const OLM_IS_LEFT_OUT: &str = "operators with a subscription are neither updated nor in the way of an \
     update; `windlass plan --from` has their limits and updates";

/// Size in bytes from which parsing YAML is worth two threads.
const LARGE: usize = 1 << 20;
/// Valid snapshot years. Ages are computed from the date, and times 300,000 years away would
/// overflow.
pub(crate) const YEARS: std::ops::RangeInclusive<i32> = 0..=9999;

/// An unusable snapshot file.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file can't be read, is too large, or is not a snapshot.
    #[error("read {}; {}", error.of_file(path), error.advice)]
    Read { path: PathBuf, error: InputError },
    /// A malformed or missing object.
    #[error("use {}: {message}; fix it, or write a new one with `windlass snapshot`", path.display())]
    Content {
        path: PathBuf,
        /// Which object, and what is wrong with it.
        message: String,
    },
}

impl SnapshotFile {
    /// An empty snapshot of this moment.
    pub fn new(build: &str, taken: DateTime<Utc>) -> Self {
        let windlass = MARK.to_owned();
        let build = build.to_owned();
        Self {
            windlass,
            format: FORMAT,
            build,
            taken,
            unread: vec![],
            graph: None,
            objects: vec![],
            gaps: vec![],
            incomplete: vec![],
            repeated: None,
        }
    }

    /// Reads a snapshot, or makes one of any other dump, and checks it.
    pub fn load(path: &std::path::Path) -> Result<Self, SnapshotError> {
        let mut snapshot = crate::frozen::read_layout(path)
            .map_err(|error| SnapshotError::Read { path: path.into(), error })?;
        snapshot
            .check()
            .map_err(|message| SnapshotError::Content { path: path.into(), message })?;
        snapshot.lift_operator_limits();
        snapshot.objects.retain(|it| !is_only_for_plans(it));
        Ok(snapshot)
    }

    /// The simulator has no catalogs for a real cluster's operators. Their limits would block an
    /// update for good, although their subscriptions update them on the real cluster.
    fn lift_operator_limits(&mut self) {
        let installed = |it: &Value| [namespace(it), text(it, "/status/installedCSV")].join("/");
        let subscribed: Vec<String> = self.of("Subscription").map(installed).collect();
        for csv in &mut self.objects {
            if csv["kind"] == "ClusterServiceVersion"
                && subscribed.contains(&[namespace(csv), name(csv)].join("/"))
                && let Some(Value::Object(all)) = csv.pointer_mut("/metadata/annotations")
            {
                all.retain(|key, _| !key.ends_with("properties"));
            }
        }
        if !subscribed.is_empty() {
            self.gaps.push(OLM_IS_LEFT_OUT.to_owned());
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, InputError> {
        if text.trim_start().starts_with('{') {
            return SNAPSHOT.json(text);
        }
        if let Some(snapshot) = (text.len() > LARGE).then(|| Self::parse_in_halves(text)).flatten()
        {
            return Ok(snapshot);
        }
        SNAPSHOT.yaml(text)
    }

    /// Parses both halves of the object list in parallel. `None` if the file is invalid or not in
    /// our layout.
    fn parse_in_halves(text: &str) -> Option<Self> {
        let (middle, _) =
            text.match_indices("\n- apiVersion:").find(|(at, _)| *at >= text.len() / 2)?;
        let (first, second) = text.split_at(middle + 1);
        first
            .lines()
            .rfind(|line| !line.starts_with([' ', '-']) && !line.is_empty())
            .filter(|key| *key == "objects:")?;
        let mut half = SNAPSHOT;
        half.values /= 2;
        std::thread::scope(|scope| {
            let rest = scope.spawn(|| half.yaml::<Vec<Value>>(second).ok());
            let mut snapshot: Self = half.yaml(first).ok()?;
            snapshot.objects.extend(rest.join().ok()??);
            Some(snapshot)
        })
    }

    /// Rejects impossible clusters, naming the offending object.
    pub fn check(&self) -> Result<(), String> {
        check_header(&self.windlass, u64::from(self.format))?;
        if self.objects.len() > SNAPSHOT_OBJECTS {
            return Err(format!(
                "it has {} objects, over the limit of {SNAPSHOT_OBJECTS}",
                self.objects.len()
            ));
        }
        if !YEARS.contains(&self.taken.year()) {
            return Err(format!("it can't have been taken at {}", self.taken.to_rfc3339()));
        }
        let mut seen = BTreeMap::new();
        for (index, object) in self.objects.iter().enumerate() {
            let key = check_object(index, object)?;
            if let Some(first) = seen.insert(key, index) {
                return Err(format!(
                    "objects[{index}] is a duplicate of objects[{first}]: {}",
                    describe(object)
                ));
            }
        }
        let replicas = self.objects.iter().filter_map(|object| object["spec"]["replicas"].as_u64());
        let replicas = replicas.fold(0, u64::saturating_add);
        if replicas > SNAPSHOT_OBJECTS as u64 {
            return Err(format!(
                "its objects have {replicas} replicas, over the limit of {SNAPSHOT_OBJECTS}"
            ));
        }
        let version = check_essentials(&self.objects)?;
        let at = text(version, "/status/desired/version");
        super::graph::release(at).ok_or_else(|| {
            format!(
                "status.desired.version of its ClusterVersion is {at:?}, which is not a release"
            )
        })?;
        let masters = self.nodes_by_pool().into_iter().find(|(pool, _)| pool == "master");
        if masters.is_none_or(|(_, nodes)| nodes.is_empty()) {
            return Err("its pool master has no nodes".to_owned());
        }
        Ok(())
    }

    /// The objects of a kind.
    pub fn of<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind)
    }

    fn one(&self, kind: &str) -> Option<&Value> {
        self.objects.iter().find(|object| object["kind"] == kind)
    }

    /// Each pool with the names of its nodes in the order in which they joined, `master` first.
    pub fn nodes_by_pool(&self) -> Vec<(String, Vec<String>)> {
        let mut pools: Vec<&Value> = self.of("MachineConfigPool").collect();
        pools.sort_by_key(|pool| (rank(name(pool)), name(pool)));
        let mut nodes: Vec<&Value> = self.of("Node").collect();
        nodes.sort_by_key(|node| (text(node, "/metadata/creationTimestamp"), name(node)));
        let members = |pool: &str| {
            let inside = nodes.iter().filter(|node| pool_of(&pools, node) == Some(pool));
            inside.map(|node| name(node).to_owned()).collect()
        };
        pools.iter().map(|pool| (name(pool).to_owned(), members(name(pool)))).collect()
    }
}

/// Rejects a snapshot in a format that this build can't read.
pub(crate) fn check_format(document: &Value) -> Result<(), String> {
    check_header(text(document, "/windlass"), document["format"].as_u64().unwrap_or_default())
}

fn check_header(mark: &str, format: u64) -> Result<(), String> {
    if mark != MARK {
        return Err(format!("its field windlass is {mark:?}, not {MARK:?}"));
    }
    if format != u64::from(FORMAT) {
        return Err(format!("it has format {format}, but this windlass supports format {FORMAT}"));
    }
    Ok(())
}

/// The built-in pools come first and last: a custom pool wins over `worker`, and `master` over
/// everything.
fn rank(pool: &str) -> u8 {
    match pool {
        "master" => 0,
        "worker" => 2,
        _ => 1,
    }
}

/// The pool of a node.
fn pool_of<'a>(pools: &[&'a Value], node: &Value) -> Option<&'a str> {
    if is_windows(node) {
        return None;
    }
    // `pools` are sorted by rank, and the first match wins.
    pools
        .iter()
        .find(|p| selects(&p["spec"]["nodeSelector"], &node["metadata"]["labels"]))
        .map(|p| name(p))
}

/// An object's kind and name, for messages.
fn describe(object: &Value) -> String {
    let kind = text(object, "/kind");
    let ns = namespace(object);
    if ns.is_empty() {
        format!("{kind} {}", name(object))
    } else {
        format!("{kind} {ns}/{}", name(object))
    }
}

/// Kind, namespace and name of a well-formed object.
fn check_object(index: usize, object: &Value) -> Result<(String, String, String), String> {
    let field = |at: &str, path: &str| match object
        .pointer(at)
        .and_then(Value::as_str)
        .filter(|text| !text.is_empty())
    {
        Some(found) => Ok(found.to_owned()),
        None => Err(format!(
            "objects[{index}] ({}): {path} is missing or not a string",
            text(object, "/kind")
        )),
    };
    field("/apiVersion", "apiVersion")?;
    let kind = field("/kind", "kind")?;
    let name = field("/metadata/name", "metadata.name")?;
    let namespaced = super::overlays::served_as(text(object, "/apiVersion"), &kind)
        .is_some_and(|served| served.namespaced);
    let namespace = if namespaced {
        field("/metadata/namespace", "metadata.namespace")?
    } else {
        String::new()
    };
    let listed = |at: &str, path: &str| match object.pointer(at) {
        None | Some(Value::Object(_)) => Ok(()),
        Some(_) => Err(format!("objects[{index}] ({}): {path} is not a mapping", describe(object))),
    };
    for (at, path) in
        [("/metadata/labels", "metadata.labels"), ("/metadata/annotations", "metadata.annotations")]
    {
        listed(at, path)?;
    }
    listed("/spec", "spec")?;
    listed("/status", "status")?;
    // Two groups have a Network of the same name.
    let kind =
        if kind == "Network" { format!("{kind} {}", text(object, "/apiVersion")) } else { kind };
    Ok((kind, namespace, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsing_in_halves_matches_parsing_the_whole() {
        let mut snapshot = SnapshotFile::new("test", DateTime::UNIX_EPOCH);
        snapshot.objects.extend((0..9).map(
            |number| serde_json::json!({"apiVersion": number, "text": "a\n- apiVersion: 1\n"}),
        ));
        let text = serde_saphyr::to_string(&snapshot).unwrap();
        assert_eq!(SnapshotFile::parse_in_halves(&text).unwrap().objects, snapshot.objects);
        assert!(SnapshotFile::parse_in_halves(&format!("{text}unread: [pods]\n")).is_none());
    }
}
