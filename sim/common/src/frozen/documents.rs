//! Finds the objects in the text of a file, with line numbers in errors.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_saphyr::Spanned;
use windlass_input::InputError;
use windlass_input::limits::{SNAPSHOT, SNAPSHOT_OBJECTS, count_text};

use crate::api::check_object;
use crate::store::ResourceType;
use crate::world::json::{name, namespace, text};
use crate::world::served_as;
use crate::world::snapshot;

pub(super) const WRITE_IT: &str =
    "write it with `oc get … -o yaml > FILE` or `windlass snapshot > FILE`";
pub(super) const CORRECT_IT: &str = "correct or remove that object; nothing was served";

/// An object's position: its document, and its index if that is a list.
#[derive(Clone, Copy, Default)]
pub(super) struct DocumentPosition {
    document: usize,
    item: Option<usize>,
}

/// An error in an object.
pub(super) struct DocumentError {
    at: DocumentPosition,
    pub(super) error: InputError,
}

impl DocumentError {
    pub(super) fn at(at: DocumentPosition, message: impl Into<String>, advice: &str) -> Self {
        let error = InputError::new(message, advice);
        Self { at, error }
    }

    pub(super) fn located(self, text: &str) -> InputError {
        InputError { line: line(text, self.at), ..self.error }
    }
}

pub(super) fn too_many_objects() -> InputError {
    SNAPSHOT.exceeded(&format!("{} objects", count_text(SNAPSHOT_OBJECTS)))
}

pub(super) fn documents(text: &str) -> Result<Vec<Value>, InputError> {
    let documents: Vec<Value> = if text.trim_start().starts_with('{') {
        SNAPSHOT.json_documents(text)?
    } else {
        SNAPSHOT.yaml_documents(text)?
    };
    let objects = |document: &Value| {
        let listed = |key: &str| document[key].as_array().map_or(0, Vec::len);
        (listed("items") + listed("objects")).max(1)
    };
    if documents.iter().map(objects).sum::<usize>() > SNAPSHOT_OBJECTS {
        return Err(too_many_objects());
    }
    Ok(documents)
}

/// The objects in a document: a single object, a list or a snapshot.
pub(super) fn entries(
    document: usize,
    mut content: Value,
) -> Result<Vec<(DocumentPosition, Value)>, DocumentError> {
    let whole = DocumentPosition { document, item: None };
    let listed = |items: Vec<Value>| {
        items
            .into_iter()
            .enumerate()
            .map(|(item, object)| (DocumentPosition { document, item: Some(item) }, object))
            .collect()
    };
    if content.get("windlass").is_some() {
        snapshot::check_format(&content)
            .map_err(|message| DocumentError::at(whole, message, WRITE_IT))?;
        let objects = content.get_mut("objects").and_then(Value::as_array_mut).map(std::mem::take);
        return objects
            .map(listed)
            .ok_or_else(|| DocumentError::at(whole, "the snapshot has no objects", WRITE_IT));
    }
    let kind = text(&content, "/kind").to_owned();
    let version = content["apiVersion"].clone();
    match (kind.strip_suffix("List"), content.get_mut("items").map(Value::take)) {
        (Some(kind), Some(Value::Array(mut items))) => {
            // Items of a typed list omit the type fields.
            for item in items
                .iter_mut()
                .filter(|item| !kind.is_empty() && item.is_object() && item["kind"].is_null())
            {
                (item["kind"], item["apiVersion"]) = (kind.into(), version.clone());
            }
            Ok(listed(items))
        }
        (Some(_), Some(Value::Null)) => Ok(vec![]),
        _ => Ok(vec![(whole, content)]),
    }
}

/// An object's resource type; `None` if the simulated server does not support it.
pub(super) fn resource(
    place: DocumentPosition,
    object: &Value,
) -> Result<Option<&'static ResourceType>, DocumentError> {
    for field in ["apiVersion", "kind"] {
        if text(object, &format!("/{field}")).is_empty() {
            return Err(DocumentError::at(
                place,
                format!("this is not a Kubernetes object: it has no {field}"),
                CORRECT_IT,
            ));
        }
    }
    Ok(served_as(text(object, "/apiVersion"), text(object, "/kind")))
}

pub(super) fn check(
    place: DocumentPosition,
    resource: &ResourceType,
    object: &Value,
) -> Result<(), DocumentError> {
    let missing = |field: &str| {
        DocumentError::at(place, format!("{} has no metadata.{field}", named(object)), CORRECT_IT)
    };
    if name(object).is_empty() {
        return Err(missing("name"));
    }
    if resource.namespaced && namespace(object).is_empty() {
        return Err(missing("namespace"));
    }
    for part in ["spec", "status"] {
        if object.get(part).is_some_and(|part| !part.is_object() && !part.is_null()) {
            return Err(DocumentError::at(
                place,
                format!("{}: {part} is not a mapping", named(object)),
                CORRECT_IT,
            ));
        }
    }
    check_object(resource, object)
        .map_err(|error| DocumentError::at(place, error.message, CORRECT_IT))
}

pub(super) fn type_name(object: &Value) -> String {
    format!("{} ({})", text(object, "/kind"), text(object, "/apiVersion"))
}

pub(super) fn named(object: &Value) -> String {
    let kind = text(object, "/kind");
    let ns = namespace(object);
    let name = name(object);
    let parts =
        [ns, name].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    format!("{kind} {parts}").trim_end().to_owned()
}

/// The lists whose entries are objects.
#[derive(Deserialize)]
struct Lists {
    items: Option<Vec<Spanned<IgnoredAny>>>,
    objects: Option<Vec<Spanned<IgnoredAny>>>,
}

/// The line an object starts on. Parses the text again, so it is only used for errors.
pub(super) fn line(text: &str, place: DocumentPosition) -> Option<u64> {
    let Some(item) = place.item else {
        let documents: Vec<Spanned<IgnoredAny>> = SNAPSHOT.yaml_documents(text).ok()?;
        return Some(documents.get(place.document)?.referenced.line());
    };
    let documents: Vec<Lists> = SNAPSHOT.yaml_documents(text).ok()?;
    let lists = documents.get(place.document)?;
    let items = lists.items.as_ref().or(lists.objects.as_ref())?;
    Some(items.get(item)?.referenced.line())
}
