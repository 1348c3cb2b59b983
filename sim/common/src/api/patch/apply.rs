//! Server-side apply: each manager states the fields that it wants, and owns them.

use serde_json::{Map, Value, json};

use super::fields::{self, Fields};
use super::schema::{ListKind, list_kind};
use crate::api::request::ApiRequest;
use crate::store::resources::MACHINECONFIGPOOLS;
use crate::store::{ApiError, ResourceType, StatusCause};

/// A write's field manager, subresource and time.
#[derive(Clone, Debug)]
pub(in super::super) struct Manager {
    name: String,
    subresource: Option<String>,
    time: String,
}

impl Manager {
    /// The request's field manager.
    pub(in super::super) fn of(request: &ApiRequest, time: String) -> Self {
        Self { name: request.manager(), subresource: request.target.subresource.clone(), time }
    }
}

/// One entry of `managedFields`.
struct ManagedFieldsEntry {
    manager: String,
    operation: String,
    subresource: Option<String>,
    time: Value,
    fields: Fields,
}

impl ManagedFieldsEntry {
    fn is(&self, manager: &Manager, operation: &str) -> bool {
        self.manager == manager.name
            && self.operation == operation
            && self.subresource == manager.subresource
    }

    fn new(manager: &Manager, operation: &str) -> Self {
        Self {
            manager: manager.name.clone(),
            operation: operation.to_owned(),
            subresource: manager.subresource.clone(),
            time: json!(manager.time),
            fields: Fields::new(),
        }
    }
}

/// Applies `config`. A conflict with other managers is an error unless forced.
pub(in super::super) fn apply(
    r: &ResourceType,
    current: Option<&Value>,
    config: &Value,
    manager: &Manager,
    force: bool,
) -> Result<Value, ApiError> {
    if config["metadata"]
        .get("managedFields")
        .is_some_and(|m| m.as_array().is_some_and(|m| !m.is_empty()))
    {
        return Err(ApiError::bad_request("metadata.managedFields must be nil"));
    }
    let mut config = config.clone();
    keep_part(r, &mut config, manager.subresource.as_deref());
    let wanted = fields::stated(r, &config);
    let Some(current) = current else {
        let mut own = ManagedFieldsEntry::new(manager, "Apply");
        own.fields = wanted;
        write_entries(r, &mut config, vec![own]);
        return Ok(config);
    };
    let mut entries = read_entries(r, current, manager);
    let conflicts = conflicts(&mut entries, current, &config, &wanted, manager, force);
    if !conflicts.is_empty() {
        return Err(refusal(r, &conflicts));
    }
    let mut object = current.clone();
    let before = entries.iter().position(|e| e.is(manager, "Apply")).map(|at| entries.remove(at));
    let kept = |path: &fields::Path| {
        wanted.contains(path) || entries.iter().any(|e| e.fields.contains(path))
    };
    for path in before.iter().flat_map(|e| &e.fields).filter(|path| !kept(path)) {
        fields::remove(&mut object, path);
    }
    merge(r, &mut object, &config, &mut Vec::new());
    for guard in ["uid", "resourceVersion"] {
        if let Some(value) = config["metadata"].get(guard).filter(|v| v.is_string()) {
            object["metadata"][guard] = value.clone();
        }
    }
    let unchanged_since = before.filter(|e| e.fields == wanted).map(|e| e.time);
    let own = ManagedFieldsEntry::new(manager, "Apply");
    entries.push(ManagedFieldsEntry {
        fields: wanted,
        time: unchanged_since.unwrap_or(own.time.clone()),
        ..own
    });
    write_entries(r, &mut object, entries);
    Ok(object)
}

/// Makes the manager the owner of the fields it created.
pub(in super::super) fn note_creation(r: &ResourceType, new: &mut Value, manager: &Manager) {
    let own = ManagedFieldsEntry {
        fields: fields::stated(r, new),
        ..ManagedFieldsEntry::new(manager, "Update")
    };
    write_entries(r, new, vec![own]);
}

/// Transfers the fields that an update changed to its manager. Never-applied objects track no
/// owners, except for pools: clients ask who has paused or unpaused one.
pub(in super::super) fn note_update(
    r: &ResourceType,
    old: &Value,
    new: &mut Value,
    manager: &Manager,
) {
    let entries = old["metadata"]["managedFields"].as_array();
    let is_new = entries.is_none_or(Vec::is_empty);
    if is_new && *r != MACHINECONFIGPOOLS {
        return;
    }
    // The server drops the part that this endpoint does not write.
    let written = |object: &Value, other: &Value| {
        let mut all = fields::stated_unlike(r, object, other);
        let of_status = manager.subresource.as_deref() == Some("status");
        all.retain(|path| !r.status || (path[0] == "f:status") == of_status);
        all
    };
    let before = written(old, new);
    let after = written(new, old);
    let changed: Fields = after
        .iter()
        .filter(|p| !before.contains(*p) || fields::get(old, p) != fields::get(new, p))
        .cloned()
        .collect();
    let gone: Fields = before.difference(&after).cloned().collect();
    let is_leaf =
        |p: &&fields::Path| !p.last().is_some_and(|s| s.starts_with("k:")) || !before.contains(*p);
    let changed: Fields = changed.iter().filter(is_leaf).cloned().collect();
    if changed.is_empty() && gone.is_empty() {
        return;
    }
    // As with each renewal of a lease: only the time changes.
    if let Some([only]) = entries.map(Vec::as_slice)
        && gone.is_empty()
        && owns_already(only, manager, &changed)
        && new["metadata"]["managedFields"] == old["metadata"]["managedFields"]
    {
        new["metadata"]["managedFields"][0]["time"] = json!(manager.time);
        return;
    }
    let mut entries = if is_new { Vec::new() } else { read_entries(r, old, manager) };
    for entry in &mut entries {
        entry.fields.retain(|p| !changed.contains(p) && !gone.contains(p));
    }
    match entries.iter_mut().find(|e| e.is(manager, "Update")) {
        Some(own) => {
            own.fields.extend(changed);
            own.time = json!(manager.time);
        }
        None => entries.push(ManagedFieldsEntry {
            fields: changed,
            ..ManagedFieldsEntry::new(manager, "Update")
        }),
    }
    write_entries(r, new, entries);
}

/// Whether an entry is that of this manager's updates, and has all these fields.
fn owns_already(entry: &Value, manager: &Manager, fields: &Fields) -> bool {
    let is_owned = |path: &fields::Path| {
        let node = path.iter().fold(&entry["fieldsV1"], |node, step| &node[step]);
        node.as_object().is_some_and(Map::is_empty)
    };
    entry["manager"] == manager.name
        && entry["operation"] == "Update"
        && entry["subresource"].as_str() == manager.subresource.as_deref()
        && fields.iter().all(is_owned)
}

/// An apply to the main resource ignores the status; an apply to the status ignores the rest.
fn keep_part(r: &ResourceType, config: &mut Value, subresource: Option<&str>) {
    let Some(map) = config.as_object_mut() else {
        return;
    };
    match subresource {
        Some("status") => map
            .retain(|key, _| matches!(key.as_str(), "apiVersion" | "kind" | "metadata" | "status")),
        Some(_) | None if r.status => _ = map.remove("status"),
        Some(_) | None => {}
    }
}

fn conflicts(
    entries: &mut [ManagedFieldsEntry],
    current: &Value,
    config: &Value,
    wanted: &Fields,
    manager: &Manager,
    force: bool,
) -> Vec<(String, fields::Path)> {
    let mut found = Vec::new();
    for entry in entries.iter_mut().filter(|e| !e.is(manager, "Apply")) {
        let owner = format!("\"{}\"", entry.manager);
        let disputed = |path: &&fields::Path| {
            let is_item = path.last().is_some_and(|s| s.starts_with("k:"));
            !is_item
                && wanted.contains(*path)
                && fields::get(current, path) != fields::get(config, path)
        };
        let disputed: Vec<fields::Path> = entry.fields.iter().filter(disputed).cloned().collect();
        if force {
            entry.fields.retain(|p| !disputed.contains(p));
        } else {
            found.extend(disputed.into_iter().map(|path| (owner.clone(), path)));
        }
    }
    found
}

fn refusal(r: &ResourceType, conflicts: &[(String, fields::Path)]) -> ApiError {
    let version = r.api_version();
    let cause = |(owner, path): &(String, fields::Path)| {
        StatusCause::new(
            "FieldManagerConflict",
            fields::show(path),
            format!("conflict with {owner} using {version}"),
        )
    };
    let list: Vec<String> = conflicts
        .iter()
        .map(|(owner, path)| {
            format!("conflict with {owner} using {version}: {}", fields::show(path))
        })
        .collect();
    // The details name neither the kind nor the object.
    let n = conflicts.len();
    let s = if conflicts.len() == 1 { "" } else { "s" };
    let causes: Vec<StatusCause> = conflicts.iter().map(cause).collect();
    ApiError::new(
        409,
        "Conflict",
        format!("Apply failed with {n} conflict{s}: {}", list.join(", ")),
    )
    .because(&causes)
}

fn merge<'a>(r: &ResourceType, live: &mut Value, config: &'a Value, names: &mut Vec<&'a str>) {
    match config {
        Value::Object(map) => {
            if !live.is_object() {
                *live = Value::Object(Map::new());
            }
            for (key, value) in map.iter().filter(|(_, v)| !v.is_null()) {
                names.push(key);
                merge(r, &mut live[key.as_str()], value, names);
                names.pop();
            }
        }
        Value::Array(items) => {
            let kind = list_kind(r, names);
            let Some(list) = live.as_array_mut().filter(|_| kind != ListKind::Atomic) else {
                *live = config.clone();
                return;
            };
            for item in items {
                let step = fields::step(kind, item);
                match list.iter_mut().find(|have| fields::step(kind, have) == step) {
                    Some(have) => merge(r, have, item, names),
                    None => list.push(item.clone()),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            *live = config.clone();
        }
    }
}

/// An object's managers. A never-applied object belongs to its previous writer.
fn read_entries(r: &ResourceType, object: &Value, manager: &Manager) -> Vec<ManagedFieldsEntry> {
    let entries = object["metadata"]["managedFields"].as_array();
    let Some(entries) = entries.filter(|e| !e.is_empty()) else {
        let fields = fields::stated(r, object);
        let subresource = None;
        let earlier = Manager {
            name: "before-first-apply".to_owned(),
            subresource,
            time: manager.time.clone(),
        };
        return vec![ManagedFieldsEntry { fields, ..ManagedFieldsEntry::new(&earlier, "Update") }];
    };
    let text = |entry: &Value, key: &str| entry[key].as_str().unwrap_or_default().to_owned();
    entries
        .iter()
        .map(|entry| ManagedFieldsEntry {
            manager: text(entry, "manager"),
            operation: text(entry, "operation"),
            subresource: entry["subresource"].as_str().map(str::to_owned),
            time: entry["time"].clone(),
            fields: fields::decode(&entry["fieldsV1"]),
        })
        .collect()
}

fn write_entries(r: &ResourceType, object: &mut Value, entries: Vec<ManagedFieldsEntry>) {
    let render = |entry: ManagedFieldsEntry| {
        let mut rendered = json!({
            "manager": entry.manager,
            "operation": entry.operation,
            "apiVersion": r.api_version(),
            "time": entry.time,
            "fieldsType": "FieldsV1",
            "fieldsV1": fields::encode(&entry.fields),
        });
        if let Some(subresource) = entry.subresource {
            rendered["subresource"] = json!(subresource);
        }
        rendered
    };
    object["metadata"]["managedFields"] =
        entries.into_iter().filter(|e| !e.fields.is_empty()).map(render).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::resources::CONFIGMAPS;

    fn manager(name: &str) -> Manager {
        Manager {
            name: name.to_owned(),
            subresource: None,
            time: "2025-01-01T00:00:00Z".to_owned(),
        }
    }

    fn config(data: &Value) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": "c" },
            "data": data,
        })
    }

    /// Applies each step in turn and checks the last result.
    fn check(steps: &[(&str, Value, bool)], expect: &Result<Value, &str>) {
        let mut object = None;
        let mut last = Ok(Value::Null);
        for (name, data, force) in steps {
            last = apply(&CONFIGMAPS, object.as_ref(), &config(data), &manager(name), *force);
            object = last.as_ref().ok().cloned().or(object);
        }
        let got = last.map(|o| o["data"].clone()).map_err(|e| e.message);
        assert_eq!(got, expect.clone().map_err(str::to_owned), "{steps:?}");
    }

    #[test]
    fn an_update_takes_the_fields_that_it_changes_and_no_others() {
        let owners_after = |name: &str, data: Value| -> Value {
            let mut old = config(&json!({"x": "1", "y": "1"}));
            note_creation(&CONFIGMAPS, &mut old, &manager("a"));
            let mut new = old.clone();
            new["data"] = data;
            let mut writer = manager(name);
            writer.time = "later".to_owned();
            note_update(&CONFIGMAPS, &old, &mut new, &writer);
            let entries = new["metadata"]["managedFields"].as_array().unwrap();
            assert_eq!(entries.last().unwrap()["time"], "later");
            entries.iter().map(|it| it["fieldsV1"]["f:data"].clone()).collect()
        };
        for (name, data, owned) in [
            ("a", json!({"x": "2", "y": "1"}), json!([{"f:x": {}, "f:y": {}}])),
            ("b", json!({"x": "2", "y": "1"}), json!([{"f:y": {}}, {"f:x": {}}])),
            ("a", json!({"x": "1"}), json!([{"f:x": {}}])),
            (
                "a",
                json!({"x": "1", "y": "1", "z": "1"}),
                json!([{"f:x": {}, "f:y": {}, "f:z": {}}]),
            ),
        ] {
            assert_eq!(owners_after(name, data), owned);
        }
    }

    #[test]
    fn managers_share_fields_and_conflict() {
        check(&[("a", json!({ "x": "1" }), false)], &Ok(json!({ "x": "1" })));
        check(
            &[("a", json!({ "x": "1" }), false), ("b", json!({ "y": "2" }), false)],
            &Ok(json!({ "x": "1", "y": "2" })),
        );
        check(
            &[("a", json!({ "x": "1" }), false), ("b", json!({ "x": "1" }), false)],
            &Ok(json!({ "x": "1" })),
        );
        check(
            &[("a", json!({ "x": "1" }), false), ("b", json!({ "x": "2" }), false)],
            &Err("Apply failed with 1 conflict: conflict with \"a\" using v1: .data.x"),
        );
        check(
            &[("a", json!({ "x": "1" }), false), ("b", json!({ "x": "2" }), true)],
            &Ok(json!({ "x": "2" })),
        );
    }

    #[test]
    fn omitted_fields_are_removed_unless_co_owned() {
        check(
            &[("a", json!({ "x": "1", "y": "1" }), false), ("a", json!({ "x": "1" }), false)],
            &Ok(json!({ "x": "1" })),
        );
        check(
            &[
                ("a", json!({ "x": "1", "y": "1" }), false),
                ("b", json!({ "y": "1" }), false),
                ("a", json!({ "x": "1" }), false),
            ],
            &Ok(json!({ "x": "1", "y": "1" })),
        );
        check(
            &[
                ("a", json!({ "x": "1" }), false),
                ("b", json!({ "x": "2" }), true),
                ("a", json!({}), false),
            ],
            &Ok(json!({ "x": "2" })),
        );
    }

    #[test]
    fn an_update_takes_ownership_of_what_it_changes() {
        let applied =
            apply(&CONFIGMAPS, None, &config(&json!({ "x": "1", "y": "1" })), &manager("a"), false)
                .expect("applies");
        let mut edited = applied.clone();
        edited["data"]["x"] = json!("2");
        note_update(&CONFIGMAPS, &applied, &mut edited, &manager("editor"));
        let again = apply(
            &CONFIGMAPS,
            Some(&edited),
            &config(&json!({ "x": "1", "y": "3" })),
            &manager("a"),
            false,
        );
        let error = again.expect_err("the editor owns x now");
        assert_eq!(
            error.message,
            "Apply failed with 1 conflict: conflict with \"editor\" using v1: .data.x"
        );
        assert_eq!(error.to_status()["details"]["causes"][0]["field"], ".data.x");
    }

    #[test]
    fn never_applied_object_belongs_to_its_previous_writer() {
        let live = config(&json!({ "x": "1" }));
        let error =
            apply(&CONFIGMAPS, Some(&live), &config(&json!({ "x": "2" })), &manager("a"), false)
                .expect_err("a conflict");
        assert!(error.message.contains("before-first-apply"), "{error}");
        let same =
            apply(&CONFIGMAPS, Some(&live), &config(&json!({ "x": "1" })), &manager("a"), false);
        assert_eq!(same.map(|o| o["data"].clone()), Ok(json!({ "x": "1" })));
    }

    #[test]
    fn applying_the_same_again_changes_nothing() {
        let first = apply(&CONFIGMAPS, None, &config(&json!({ "x": "1" })), &manager("a"), false)
            .expect("applies");
        let later = Manager { time: "2026-01-01T00:00:00Z".to_owned(), ..manager("a") };
        assert_eq!(
            apply(&CONFIGMAPS, Some(&first), &config(&json!({ "x": "1" })), &later, false),
            Ok(first)
        );
    }
}
