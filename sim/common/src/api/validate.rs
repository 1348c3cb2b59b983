//! Validation before an object is stored.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use super::field_type::FieldType;
use super::request::RequestedResource;
use super::schema;
use crate::store::{ApiError, ResourceType, StatusCause, resources};

/// The body must be an object of the resource that the path names.
pub(super) fn is_of(r: &ResourceType, object: &Value) -> Result<(), ApiError> {
    if !object.is_object() {
        return Err(ApiError::bad_request("the body must be a JSON object"));
    }
    let wrong = |key: &str, want: &str| object.get(key).is_some_and(|have| have != want);
    if wrong("kind", r.kind) || wrong("apiVersion", &r.api_version()) {
        let version = object["apiVersion"].as_str().unwrap_or_default();
        let kind = object["kind"].as_str().unwrap_or_default();
        let want = format!("{}, Kind={}", r.api_version(), r.kind);
        return Err(ApiError::bad_request(format!(
            "{kind} in version {version:?} cannot be handled as a {}: the path serves {want}",
            r.kind
        )));
    }
    Ok(())
}

/// The namespace in the body, where there is one, must be the path's.
pub(super) fn namespace_agrees(object: &Value, ns: &str) -> Result<(), ApiError> {
    match object["metadata"]["namespace"].as_str() {
        Some(given) if !given.is_empty() && given != ns => Err(ApiError::bad_request(
            "the namespace of the provided object does not match the namespace sent on the request",
        )),
        Some(_) | None => Ok(()),
    }
}

/// A write can't move an object to another name, namespace or kind.
pub(super) fn same_place(
    r: &ResourceType,
    target: &RequestedResource,
    new: &mut Value,
) -> Result<(), ApiError> {
    if let Some(ns) = target.ns() {
        namespace_agrees(new, ns)?;
    }
    let name = target.name()?;
    match new["metadata"].get("name").and_then(Value::as_str) {
        Some(given) if given != name => {
            let message = format!("Invalid value: {given:?}: field is immutable");
            return Err(ApiError::invalid(
                r,
                name,
                &[StatusCause::new("FieldValueInvalid", "metadata.name", message)],
            ));
        }
        Some(_) | None => {}
    }
    is_of(r, new)?;
    new["apiVersion"] = r.api_version().into();
    new["kind"] = r.kind.into();
    Ok(())
}

/// A patch can't change the uid. The server checks and reports this twice.
pub(super) fn same_uid(r: &ResourceType, current: &Value, new: &Value) -> Result<(), ApiError> {
    match new["metadata"]["uid"]
        .as_str()
        .filter(|uid| !uid.is_empty() && current["metadata"]["uid"] != **uid)
    {
        None => Ok(()),
        Some(uid) => {
            let name = current["metadata"]["name"].as_str().unwrap_or_default();
            let cause = StatusCause::new(
                "FieldValueInvalid",
                "metadata.uid",
                format!("Invalid value: {uid:?}: field is immutable"),
            );
            Err(ApiError::invalid(r, name, &[cause.clone(), cause]))
        }
    }
}

/// The name of a new object must be a DNS subdomain.
pub(super) fn new_name(r: &ResourceType, object: &Value) -> Result<(), ApiError> {
    const RULE: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric \
         characters, '-' or '.', and must start and end with an alphanumeric character";
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let good = name.len() <= 253
        && name
            .split('.')
            .all(|label| label.starts_with(alphanumeric) && label.ends_with(alphanumeric))
        && name.chars().all(|c| alphanumeric(c) || matches!(c, '-' | '.'));
    // Without a name the store takes generateName, or refuses.
    if name.is_empty() || good {
        return Ok(());
    }
    Err(ApiError::invalid(
        r,
        name,
        &[StatusCause::new(
            "FieldValueInvalid",
            "metadata.name",
            format!("Invalid value: {name:?}: {RULE}"),
        )],
    ))
}

/// Fields of built-in resources; those of custom ones are in the schema.
const TYPES: &[(&ResourceType, &str, FieldType)] = &[
    (&resources::NODES, "spec.unschedulable", FieldType::Bool),
    (&resources::NODES, "spec.taints", FieldType::List),
    (&resources::DEPLOYMENTS, "spec.replicas", FieldType::Count),
    (&resources::DEPLOYMENTS, "spec.paused", FieldType::Bool),
    (&resources::STATEFULSETS, "spec.replicas", FieldType::Count),
    (&resources::REPLICASETS, "spec.replicas", FieldType::Count),
    (&resources::PDBS, "spec.minAvailable", FieldType::IntOrText),
    (&resources::PDBS, "spec.maxUnavailable", FieldType::IntOrText),
    (&resources::CONFIGMAPS, "data", FieldType::Object),
    (&resources::SECRETS, "data", FieldType::Object),
    (&resources::SECRETS, "type", FieldType::Text),
    (&resources::LEASES, "spec.holderIdentity", FieldType::Text),
    (&resources::LEASES, "spec.leaseDurationSeconds", FieldType::Integer),
    (&resources::LEASES, "spec.leaseTransitions", FieldType::Integer),
    (&resources::LEASES, "spec.acquireTime", FieldType::MicroTime),
    (&resources::LEASES, "spec.renewTime", FieldType::MicroTime),
];

/// Validates known field types, metadata, and per-resource rules.
pub fn object(r: &ResourceType, object: &Value) -> Result<(), ApiError> {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let mut causes = Vec::new();
    for key in ["labels", "annotations"] {
        let Some(map) = object["metadata"].get(key).filter(|v| !v.is_null()) else {
            continue;
        };
        texts(&format!("metadata.{key}"), map, &mut causes);
    }
    if let Some(data) = object.get("data").filter(|d| *r == resources::CONFIGMAPS && !d.is_null()) {
        texts("data", data, &mut causes);
    }
    for (_, field, kind) in TYPES.iter().filter(|(of, ..)| *of == r) {
        let value =
            object.pointer(&format!("/{}", field.replace('.', "/"))).filter(|v| !v.is_null());
        causes.extend(value.and_then(|v| kind.refuse(field, v)));
    }
    causes.extend(schema::mistyped(r, object));
    if *r == resources::SECRETS {
        causes.extend(encoding(object));
    }
    if !causes.is_empty() && !r.custom {
        // Built-in types fail where they are decoded, before validation.
        let cause = &causes[0];
        let at = if cause.field.is_empty() { String::new() } else { format!("{}: ", cause.field) };
        return Err(undecodable(r, &format!("{at}{}", cause.message)));
    }
    causes.extend(label_syntax(object));
    causes.extend(desired_update(r, object));
    causes.extend(job_template(r, object));
    causes.extend(pinned_images(r, object));
    causes.extend(lease_numbers(r, object));
    causes.extend(secret_size(r, object));
    if causes.is_empty() { Ok(()) } else { Err(ApiError::invalid(r, name, &causes)) }
}

/// The error for a body that does not decode as the resource.
pub(super) fn undecodable(r: &ResourceType, why: &str) -> ApiError {
    ApiError::bad_request(format!(
        "{} in version {:?} cannot be handled as a {}: {why}",
        r.kind, r.version, r.kind
    ))
}

fn texts(field: &str, map: &Value, causes: &mut Vec<StatusCause>) {
    let Some(map) = map.as_object() else {
        causes.extend(FieldType::Object.refuse(field, map));
        return;
    };
    causes.extend(
        map.iter()
            .filter_map(|(key, value)| FieldType::Text.refuse(&format!("{field}.{key}"), value)),
    );
}

fn label_syntax(object: &Value) -> Option<StatusCause> {
    const RULE: &str = "a valid label must be an empty string or consist of alphanumeric \
         characters, '-', '_' or '.', and must start and end with an alphanumeric character";
    let bad = |value: &&str| {
        let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let edge = |c: char| c.is_ascii_alphanumeric();
        let framed = value.is_empty() || value.starts_with(edge) && value.ends_with(edge);
        value.len() > 63 || !framed || !value.chars().all(inner)
    };
    let labels = object["metadata"]["labels"].as_object()?;
    let value = labels.values().filter_map(Value::as_str).find(bad)?;
    Some(StatusCause::new(
        "FieldValueInvalid",
        "metadata.labels",
        format!("Invalid value: {value:?}: {RULE}"),
    ))
}

fn job_template(r: &ResourceType, object: &Value) -> Option<StatusCause> {
    let pod = (*r == resources::JOBS).then(|| &object["spec"]["template"]["spec"])?;
    let (field, message) = if !pod["containers"][0].is_object() {
        ("containers", "Required value")
    } else if !matches!(pod["restartPolicy"].as_str(), Some("Never" | "OnFailure")) {
        ("restartPolicy", "Required value: valid values: \"OnFailure\", \"Never\"")
    } else {
        return None;
    };
    let field = format!("spec.template.spec.{field}");
    Some(StatusCause::new("FieldValueRequired", field, message))
}

fn pinned_images(r: &ResourceType, object: &Value) -> Option<StatusCause> {
    let images = (*r == resources::PINNEDIMAGESETS).then(|| &object["spec"]["pinnedImages"])?;
    let images = images.as_array().map_or_default(Vec::as_slice);
    let has_digest = |image: &Value| {
        let parts = image["name"].as_str().and_then(|n| n.split_once("@sha256:"));
        parts.is_some_and(|(_, digest)| digest.len() == 64)
    };
    let message = if !(1..=500).contains(&images.len()) {
        "Invalid value: must have between 1 and 500 items"
    } else if !images.iter().all(has_digest) {
        "Invalid value: \"string\": the OCI Image reference must end with a valid '@sha256:<digest>' suffix"
    } else {
        return None;
    };
    Some(StatusCause::new("FieldValueInvalid", "spec.pinnedImages", message))
}

fn desired_update(r: &ResourceType, object: &Value) -> Option<StatusCause> {
    let update = object
        .pointer("/spec/desiredUpdate")
        .filter(|u| *r == resources::CLUSTERVERSIONS && u.is_object())?;
    let stated = |key: &str| update[key].as_str().is_some_and(|v| !v.is_empty());
    let message = "Invalid value: \"object\": one of version and image must be set";
    (!stated("version") && !stated("image"))
        .then(|| StatusCause::new("FieldValueInvalid", "spec.desiredUpdate", message))
}

fn lease_numbers(r: &ResourceType, object: &Value) -> Vec<StatusCause> {
    let spec = &object["spec"];
    let below = |field: &str, least: i64, rule: &str| {
        let value =
            spec[field].as_i64().filter(|value| *r == resources::LEASES && *value < least)?;
        Some(StatusCause::new(
            "FieldValueInvalid",
            format!("spec.{field}"),
            format!("Invalid value: {value}: must be greater than {rule}"),
        ))
    };
    let causes =
        [below("leaseDurationSeconds", 1, "0"), below("leaseTransitions", 0, "or equal to 0")];
    causes.into_iter().flatten().collect()
}

/// The maximum total size of a secret's values.
const MAX_SECRET_BYTES: usize = 1024 * 1024;

fn values(secret: &Value) -> impl Iterator<Item = (&String, &str)> {
    secret["data"]
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(key, value)| Some((key, value.as_str()?)))
}

/// The first value of a secret that is not a base64 string.
fn encoding(secret: &Value) -> Option<StatusCause> {
    let illegal = |(key, value): (&String, &str)| {
        BASE64.decode(value).err().map(|error| {
            StatusCause::new(
                "FieldValueInvalid",
                format!("data.{key}"),
                format!("illegal base64 data: {error}"),
            )
        })
    };
    let mut other = Vec::new();
    if secret["data"].is_object() {
        texts("data", &secret["data"], &mut other);
    }
    other.into_iter().next().or_else(|| values(secret).find_map(illegal))
}

fn secret_size(r: &ResourceType, secret: &Value) -> Option<StatusCause> {
    let bytes: usize = values(secret).map(|(_, value)| value.len() / 4 * 3).sum();
    let message = format!("Too long: must have at most {MAX_SECRET_BYTES} bytes");
    (*r == resources::SECRETS && bytes > MAX_SECRET_BYTES)
        .then(|| StatusCause::new("FieldValueTooLong", "data", message))
}
