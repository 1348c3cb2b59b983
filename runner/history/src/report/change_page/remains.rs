//! What a run has left on the cluster.
//!
//! The list is folded from the requests that the run has recorded, so it needs no knowledge of
//! workflows, and includes the writes of hooks. A field that the run has set and removed again is
//! left out, and so is an object that it has created and deleted. Where it puts an earlier value
//! back, the requests can't show that. Such fields are listed here as temporary, and the run's own
//! record of changes says which of them it has not reverted.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use windlass_cluster::SentRequest;
use windlass_engine::CommandId;

use super::markdown::code;
use crate::report::format::one_line;
use crate::report::requests::RecordedRequest;

const TEMPORARY: [&str; 10] = [
    "metadata.annotations.windlass.dev/owner",
    "metadata.resourceVersion",
    "metadata.uid",
    "spec.installPlanApproval",
    "spec.maxUnavailable",
    "spec.paused",
    "spec.pausedUntil",
    "spec.pauseRequests",
    "spec.taints",
    "spec.unschedulable",
];

const ANNOTATION: &str = "metadata.annotations.";

/// A row counts the names beyond these.
const NAMED: usize = 8;

const LONGEST_VALUE: usize = 160;

#[derive(Default)]
pub(super) struct LastingWrites {
    /// By kind and name.
    objects: BTreeMap<(String, String), ObjectWrites>,
    /// The steps that have run a command, or called anything but an API server.
    pub(super) other_steps: BTreeSet<CommandId>,
}

#[derive(Default)]
struct ObjectWrites {
    is_created: bool,
    is_deleted: bool,
    /// The last value of each field. Null removes it.
    fields: BTreeMap<String, Value>,
    /// A workload that the run has scaled to zero gets its old number of replicas back.
    was_stopped: bool,
}

impl LastingWrites {
    pub(super) fn of(requests: &[RecordedRequest]) -> Self {
        let mut remains = Self::default();
        for RecordedRequest { request, step, .. } in requests {
            let is_gone = request.method == "DELETE" && request.refusal() == Some(404);
            if request.refusal().is_some() && !is_gone || request.target.contains("dryRun") {
                continue;
            }
            match api_path(&request.target) {
                Some(path) => remains.apply(&path, request),
                None => remains.other_steps.extend(*step),
            }
        }
        remains
    }

    fn apply(&mut self, path: &ApiPath<'_>, request: &SentRequest) {
        let body = request.body.as_ref().unwrap_or(&Value::Null);
        let metadata = &body["metadata"];
        let name = match path.rest[..] {
            [name] => Some(name),
            [] => metadata["name"].as_str().or(metadata["generateName"].as_str()),
            // An eviction or a token leaves nothing.
            _ => None,
        };
        let Some(name) = name else { return };
        let name = match path.namespace {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        };
        let object = self.objects.entry((path.kind.clone(), name)).or_default();
        match request.method.as_str() {
            "POST" => (object.is_created, object.is_deleted) = (true, false),
            "DELETE" => object.is_deleted = true,
            _ => object.patch(body),
        }
    }

    /// Rows of some objects, and what the run has done to each of them.
    pub(super) fn rows(&self) -> Vec<Vec<String>> {
        let mut groups = BTreeMap::<_, Vec<&str>>::new();
        for ((kind, name), object) in &self.objects {
            if let Some(state) = object.describe(kind) {
                groups.entry((kind, state)).or_default().push(name);
            }
        }
        let row = |((kind, state), names): ((&String, String), Vec<&str>)| {
            let more = match names.len().saturating_sub(NAMED) {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            let names = names[..names.len().min(NAMED)].join(", ");
            vec![format!("{kind}: {names}{more}"), state]
        };
        groups.into_iter().map(row).collect()
    }
}

impl ObjectWrites {
    /// Takes a merge patch or a JSON patch.
    fn patch(&mut self, body: &Value) {
        let Some(operations) = body.as_array() else {
            return self.set("", body);
        };
        for operation in operations.iter().filter(|it| it["op"] != "test") {
            let path = operation["path"].as_str().unwrap_or_default();
            let path = path.trim_start_matches('/').replace('/', ".");
            self.set(&path.replace("~1", "/").replace("~0", "~"), &operation["value"]);
        }
    }

    fn set(&mut self, path: &str, value: &Value) {
        if let Some(fields) = value.as_object() {
            for (name, value) in fields {
                self.set(format!("{path}.{name}").trim_start_matches('.'), value);
            }
            return;
        }
        self.was_stopped |= path == "spec.replicas" && *value == 0;
        let is_within = |field: &str, part: &str| {
            let rest = field.strip_prefix(part);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        if TEMPORARY.iter().any(|part| is_within(path, part))
            || self.was_stopped && path == "spec.replicas"
        {
            return;
        }
        let known = self.fields.len();
        self.fields.retain(|field, _| !is_within(field, path));
        // Steps remove annotations to be sure, also where there were none.
        let is_news = self.fields.len() == known && !path.starts_with(ANNOTATION);
        if !value.is_null() || is_news {
            self.fields.insert(path.to_owned(), value.clone());
        }
    }

    /// `None` if nothing is left.
    fn describe(&self, kind: &str) -> Option<String> {
        let field = |(path, value): (&String, &Value)| {
            let name = match path.strip_prefix(ANNOTATION) {
                // The body was secret, or too long to record.
                None if path.is_empty() => return "changed".to_owned(),
                Some(name) => format!("annotation {}", code(name)),
                None => code(path),
            };
            if value.is_null() {
                return format!("{name} removed");
            }
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            format!("{name} is {}", code(&one_line(&value, LONGEST_VALUE)))
        };
        let text = match (self.is_created, self.is_deleted, kind) {
            (true, true, "machineconfigpools") => {
                "deleted again; its generated MachineConfigs stay"
            }
            (true, true, "pinnedimagesets") => "deleted again; the images stay on the nodes",
            // A deleted pod is replaced.
            (true, true, _) | (false, true, "pods") => return None,
            (true, false, _) if kind.starts_with("restores") => {
                "created; with each, Velero has created the objects of the backup again"
            }
            (true, false, _) => "created",
            (false, true, _) => "deleted",
            (false, false, _) => {
                let fields: Vec<String> = self.fields.iter().map(field).collect();
                return (!fields.is_empty()).then(|| fields.join("; "));
            }
        };
        Some(text.to_owned())
    }
}

struct ApiPath<'a> {
    /// The resource, with its cluster unless that is the run's own.
    kind: String,
    namespace: Option<&'a str>,
    /// The name and the subresource, as far as it has them.
    rest: Vec<&'a str>,
}

/// `None` unless the target is at an API server.
fn api_path(target: &str) -> Option<ApiPath<'_>> {
    let path = target.split('?').next()?;
    let (server, group, rest) = if let Some((server, rest)) = path.split_once("/apis/") {
        let (group, rest) = rest.split_once('/')?;
        (server, group, rest.split_once('/')?.1)
    } else {
        let (server, rest) = path.split_once("/api/v1/")?;
        (server, "", rest)
    };
    let parts: Vec<&str> = rest.split('/').collect();
    let (namespace, resource, rest) = match &parts[..] {
        ["namespaces", namespace, resource, rest @ ..] => (Some(*namespace), *resource, rest),
        [resource, rest @ ..] => (None, *resource, rest),
        [] => return None,
    };
    let mut kind = resource.to_owned();
    // Two groups have this resource.
    if resource == "networks" {
        kind.extend([".", group]);
    }
    if !server.is_empty() {
        kind.extend([" at ", server]);
    }
    Some(ApiPath { kind, namespace, rest: rest.to_vec() })
}
