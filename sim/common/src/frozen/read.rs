//! Collects the objects of a dump's files.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use chrono::DateTime;
use serde_json::{Value, json};
use windlass_input::InputError;
use windlass_input::limits::{SNAPSHOT, SNAPSHOT_OBJECTS, size_text};

use super::documents::{
    CORRECT_IT, DocumentError, DocumentPosition, WRITE_IT, check, documents, entries, line, named,
    resource, too_many_objects, type_name,
};
use super::files::{self, DUMP, DumpFiles};
use super::place::{
    FilePlace, TIMESTAMP, VERSION, has_known_name, resources_of, without_compression,
};
use super::slim::{slim, weight_bytes};
use super::{FrozenCluster, alerts, insights};
use crate::store::ResourceType;
use crate::world::json::{label, name, namespace, text};
use crate::world::served_as;
use crate::world::snapshot::SnapshotFile;

/// The objects that stay in memory.
pub const DUMP_KEPT_BYTES: u64 = 1 << 30;
/// More files or objects than this that can't be read are no accident.
const MOST_SKIPPED: usize = 10_000;

/// How a single file is read. Directories and archives are always read as dumps.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum ReadMode {
    /// Objects stay as they are, and a bad one is refused.
    Exact,
    /// Objects lose their secrets, a bad one is skipped, and the newer of two copies counts.
    #[default]
    Dump,
}

#[derive(Default)]
pub(super) struct ObjectReader {
    mode: ReadMode,
    cluster: FrozenCluster,
    /// Kept apart: a rehearsal takes it as it is.
    snapshot: Option<SnapshotFile>,
    /// Each object's index, by group, plural, namespace and name.
    indexes: HashMap<[String; 4], usize>,
    /// In [`ReadMode::Exact`], where each object is in the file.
    positions: Vec<DocumentPosition>,
    kept_bytes: usize,
    has_several_clusters: bool,
}

impl ObjectReader {
    pub(super) fn read(path: &Path, mode: ReadMode) -> Result<Self, InputError> {
        let mut reader = Self::default();
        match DumpFiles::open(path)? {
            DumpFiles::One(text) => {
                reader.mode = mode;
                reader.read_file(FilePlace::Loose, &text)?;
            }
            DumpFiles::Directory => {
                files::in_directory(path, &mut |file, text| reader.visit(file, text))?;
            }
            DumpFiles::Zip => files::in_zip(path, &mut |file, text| reader.visit(file, text))?,
            DumpFiles::Tar(stream) => {
                files::in_tar(stream, &mut |file, text| reader.visit(file, text))?;
            }
        }
        reader.check_whole()?;
        Ok(reader)
    }

    /// The snapshot, if that is all there was.
    pub(super) fn take_only_snapshot(&mut self) -> Option<SnapshotFile> {
        if self.cluster.is_empty() { self.snapshot.take() } else { None }
    }

    pub(super) fn finish(mut self) -> Result<FrozenCluster, InputError> {
        if let Some(snapshot) = self.snapshot.take() {
            let checked = snapshot.check();
            checked.map_err(|fault| InputError::new(fault, WRITE_IT))?;
            self.cluster.coverage.note_snapshot(&snapshot);
            self.cluster.taken = self.cluster.taken.max(Some(snapshot.taken));
            for mut object in snapshot.objects {
                if let Some(resource) = resource_of(&object) {
                    slim(resource, &mut object);
                    self.keep(resource, object);
                }
            }
            self.check_whole()?;
        }
        if self.cluster.is_empty() {
            let fault = match self.cluster.skipped.first() {
                Some(first) => format!("it has no objects of a cluster, and {first}"),
                None => "it has no objects of a cluster".to_owned(),
            };
            return Err(InputError::new(fault, WRITE_IT));
        }
        self.cluster.complete_coverage();
        Ok(self.cluster)
    }

    fn check_whole(&self) -> Result<(), InputError> {
        if self.has_several_clusters {
            let advice = "name the directory or file of one of them";
            Err(InputError::new("it has dumps of several clusters", advice))
        } else if self.cluster.len() + self.cluster.left_out.len() > SNAPSHOT_OBJECTS {
            Err(too_many_objects())
        } else if self.kept_bytes as u64 > DUMP_KEPT_BYTES {
            Err(DUMP.exceeded(&format!("{} of objects", size_text(DUMP_KEPT_BYTES))))
        } else if self.cluster.skipped.len() > MOST_SKIPPED {
            Err(DUMP.exceeded("10,000 damaged files or objects"))
        } else {
            Ok(())
        }
    }

    /// One of many files: if it can't be read, the others still count.
    fn visit(&mut self, file: &Path, text: Result<String, InputError>) -> Result<(), InputError> {
        let plain = without_compression(file);
        if let Err(error) = text.and_then(|text| self.read_member(&plain, &text)) {
            let mut lost = vec![];
            // A table in `nodes.txt` takes nothing from `nodes.yaml`.
            if has_known_name(&plain) {
                lost = resources_of(&plain);
                lost.extend(insights::resource_of(&plain).map(|(resource, _)| resource));
            }
            for resource in lost {
                self.cluster.coverage.note_loss(resource);
            }
            let file = file.display();
            // A parser's message may quote a secret.
            let note = match error.line {
                Some(line) => format!("{file} is damaged at line {line}"),
                None => format!("{file} can't be read: {}", error.fault),
            };
            self.kept_bytes += note.len();
            self.cluster.skipped.push(note);
        }
        self.check_whole()
    }

    fn read_member(&mut self, file: &Path, text: &str) -> Result<(), InputError> {
        if file.ends_with(TIMESTAMP) {
            for line in text.lines() {
                if let Ok((at, _)) = DateTime::parse_and_remainder(line, "%Y-%m-%d %T%.f %z") {
                    self.cluster.taken = self.cluster.taken.max(Some(at.to_utc()));
                }
            }
        } else if file.ends_with(VERSION) {
            if text.lines().next() == Some("openshift/must-gather") {
                self.cluster.coverage.note_must_gather();
            }
        } else if let Some(alerts) = alerts::read(file, text)? {
            self.kept_bytes += alerts.iter().map(weight_bytes).sum::<usize>();
            self.cluster.alerts.get_or_insert_default().extend(alerts);
        } else if self.read_insights(file, text)? {
            return Ok(());
        } else if text.contains("apiVersion") {
            self.read_file(FilePlace::of(file), text)?;
        } else if FilePlace::of(file) != FilePlace::Loose && !resources_of(file).is_empty() {
            return Err(InputError::new("it has no objects", WRITE_IT));
        }
        Ok(())
    }

    /// Returns whether it is a file of an Insights archive.
    fn read_insights(&mut self, file: &Path, text: &str) -> Result<bool, InputError> {
        let coverage = &mut self.cluster.coverage;
        if file.ends_with(insights::REPORT) {
            let report: Value = SNAPSHOT.json(text)?;
            for (resource, is_whole) in insights::outcomes(&report) {
                if is_whole {
                    coverage.add(resource, "");
                } else {
                    coverage.note_loss(resource);
                }
            }
            return Ok(true);
        }
        let Some((resource, is_whole)) = insights::resource_of(file) else {
            return Ok(insights::is_excerpt(file));
        };
        let Some(object) = insights::object(file, resource, SNAPSHOT.json(text)?) else {
            return Ok(false);
        };
        if is_whole {
            coverage.add(resource, "");
        }
        self.add(DocumentPosition::default(), object);
        Ok(true)
    }

    fn read_file(&mut self, place: FilePlace<'_>, content: &str) -> Result<(), InputError> {
        let is_dump = self.mode == ReadMode::Dump;
        if is_dump && content.lines().any(|line| line.starts_with("windlass:")) {
            self.keep_snapshot(SnapshotFile::parse(content)?);
            return Ok(());
        }
        let mut namespaces = BTreeMap::new();
        let documents = documents(content)?;
        let is_single = matches!(documents.as_slice(), [only] if !name(only).is_empty());
        for (number, document) in documents.into_iter().enumerate() {
            let mut document = unwrapped(document)?;
            if is_dump && document.is_array() {
                let items = std::mem::replace(&mut document, json!({ "kind": "List" }));
                document["items"] = items;
            }
            if is_dump && document.get("windlass").is_some() {
                let snapshot = serde_json::from_value(document);
                self.keep_snapshot(snapshot.map_err(|e| InputError::new(e.to_string(), WRITE_IT))?);
                continue;
            }
            if let Some(kind) = text(&document, "/kind").strip_suffix("List")
                && let Some(resource) = served_as(text(&document, "/apiVersion"), kind)
            {
                self.cluster.coverage.note_list(resource, place);
            }
            for (at, object) in entries(number, document).map_err(|it| it.located(content))? {
                if is_single && let Some(resource) = resource_of(&object) {
                    self.cluster.coverage.note_single(resource, &object, place);
                } else if let Some(resource) = resource_of(&object) {
                    let of_kind = namespaces.entry((resource.group, resource.plural));
                    let (_, seen) = of_kind.or_insert((resource, BTreeSet::new()));
                    seen.insert(namespace(&object).to_owned());
                }
                if is_dump {
                    self.add(at, object);
                } else {
                    let added = self.add_exactly(content, at, object);
                    added.map_err(|it| it.located(content))?;
                }
            }
        }
        for (resource, seen) in namespaces.into_values() {
            self.cluster.coverage.note_objects(resource, &seen, place);
        }
        Ok(())
    }

    fn keep_snapshot(&mut self, snapshot: SnapshotFile) {
        self.has_several_clusters |= self.snapshot.replace(snapshot).is_some();
    }

    fn add(&mut self, at: DocumentPosition, mut object: Value) {
        let Some(resource) = resource_of(&object) else {
            // Other JSON and YAML, such as etcd's status, has no kind.
            if object["kind"].is_string() {
                self.leave_out(&object);
            }
            return;
        };
        // OLM copies an operator into every namespace.
        if label(&object, "olm.copiedFrom").is_some() {
            return;
        }
        slim(resource, &mut object);
        match check(at, resource, &object) {
            Ok(()) => self.keep(resource, object),
            Err(bad) => {
                self.cluster.coverage.note_loss(resource);
                self.kept_bytes += bad.error.fault.len();
                self.cluster.skipped.push(bad.error.fault);
            }
        }
    }

    fn add_exactly(
        &mut self,
        content: &str,
        at: DocumentPosition,
        object: Value,
    ) -> Result<(), DocumentError> {
        let Some(resource) = resource(at, &object)? else {
            self.leave_out(&object);
            return Ok(());
        };
        check(at, resource, &object)?;
        let Some(&first) = self.indexes.get(&key(resource, &object)) else {
            self.positions.push(at);
            self.keep(resource, object);
            return Ok(());
        };
        if self.cluster.objects[first].1 == object {
            return Ok(());
        }
        let origin = line(content, self.positions[first]);
        let origin = origin.map_or_else(String::new, |line| format!(", first on line {line}"));
        let message = format!("{} appears twice{origin}, and the copies differ", named(&object));
        Err(DocumentError::at(at, message, CORRECT_IT))
    }

    fn leave_out(&mut self, object: &Value) {
        let kind = type_name(object);
        self.kept_bytes += kind.len();
        *self.cluster.left_out.entry(kind).or_default() += 1;
    }

    /// A must-gather takes minutes, and has some objects twice.
    fn keep(&mut self, resource: &'static ResourceType, object: Value) {
        let next = self.cluster.len();
        let index = *self.indexes.entry(key(resource, &object)).or_insert(next);
        let Some((_, known)) = self.cluster.objects.get_mut(index) else {
            self.kept_bytes += weight_bytes(&object);
            self.cluster.objects.push((resource, object));
            return;
        };
        self.has_several_clusters |= known["spec"]["clusterID"] != object["spec"]["clusterID"];
        if revision(&object) > revision(known) {
            self.kept_bytes = self.kept_bytes + weight_bytes(&object) - weight_bytes(known);
            *known = object;
        }
    }
}

/// The snapshot in a bug report; any other document as it is.
fn unwrapped(mut document: Value) -> Result<Value, InputError> {
    if document["windlass"] != "bug-report" {
        return Ok(document);
    }
    if document["layout"].is_null() {
        return Err(InputError::new(
            "this bug report was written without its cluster, so it has no layout",
            "write it again where the cluster can be reached",
        ));
    }
    Ok(document["layout"].take())
}

fn resource_of(object: &Value) -> Option<&'static ResourceType> {
    served_as(text(object, "/apiVersion"), text(object, "/kind"))
}

fn key(resource: &ResourceType, object: &Value) -> [String; 4] {
    [resource.group, resource.plural, namespace(object), name(object)].map(str::to_owned)
}

fn revision(object: &Value) -> Option<u64> {
    text(object, "/metadata/resourceVersion").parse().ok()
}
