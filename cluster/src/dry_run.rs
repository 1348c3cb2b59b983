//! Server-side dry runs: the API server validates and admits a write, and stores nothing.

use http::{Method, Request, header};
use kube::core::Status;
use serde_json::{Value, json};

use crate::api::{FIELD_MANAGER, STRICT};
use crate::client::Cluster;
use crate::error::{CallFailure, is_denial, unknown_fields};

/// A write that can only be sent as a dry run.
#[derive(Clone, PartialEq, Debug)]
pub struct DryRunWrite {
    method: Method,
    collection: String,
    name: String,
    content_type: &'static str,
    body: Value,
}

/// The server's answer to a dry run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DryRunVerdict {
    Accepted,
    /// The object would break a rule of its kind.
    Invalid(String),
    /// It has a field that its kind lacks, whatever the state of the object.
    UnknownField(String),
    /// A webhook, an admission policy or a built-in admission plugin denies it.
    Denied(String),
    /// The login lacks the permission.
    NotPermitted,
    /// The server needs a webhook that it can't call.
    WebhookDown(String),
    /// The server is unreachable, busy or failing.
    NoAnswer,
    /// The object is missing or exists already, the patch does not apply, or a webhook has side
    /// effects.
    NotJudged,
}

impl DryRunWrite {
    /// Reads a request as a plan shows it: `PATCH PATH merge|json BODY`, `POST PATH MANIFEST` or
    /// `DELETE PATH`. `None` for a mere description, and for a subresource: `exec` and `proxy`
    /// know no dry run.
    pub fn parse(line: &str) -> Option<Self> {
        let (method, rest) = line.split_once(' ')?;
        let (path, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let (method, content_type, body) = match (method, rest.split_once(' ')) {
            ("PATCH", Some(("merge", body))) => (Method::PATCH, MERGE_PATCH, body.parse().ok()?),
            ("PATCH", Some(("json", body))) => (Method::PATCH, JSON_PATCH, body.parse().ok()?),
            ("POST", _) => (Method::POST, JSON, rest.parse::<Value>().ok()?),
            // The server ignores the query of a deletion that has a body.
            ("DELETE", _) if rest.is_empty() => {
                let options =
                    json!({"apiVersion": "v1", "kind": "DeleteOptions", "dryRun": ["All"]});
                (Method::DELETE, JSON, options)
            }
            _ => return None,
        };
        let (collection, name) = if method == Method::POST {
            (path, body["metadata"]["name"].as_str()?)
        } else {
            path.rsplit_once('/')?
        };
        let collection = collection.to_owned();
        let name = name.to_owned();
        let is_exact = is_collection(&collection) && (method == Method::POST || is_segment(&name));
        is_exact.then_some(Self { method, collection, name, content_type, body })
    }

    pub fn is_deletion(&self) -> bool {
        self.method == Method::DELETE
    }

    /// The type of a patch as `oc patch` names it, and its body.
    pub fn patch(&self) -> Option<(&'static str, &Value)> {
        match self.content_type {
            MERGE_PATCH => Some(("merge", &self.body)),
            JSON_PATCH => Some(("json", &self.body)),
            _ => None,
        }
    }

    /// The path of the object's collection: `/api/v1/nodes`.
    pub fn collection(&self) -> &str {
        &self.collection
    }

    /// The path of the object: `/api/v1/nodes/worker-0`.
    pub fn object(&self) -> String {
        format!("{}/{}", self.collection, self.name)
    }

    fn request(&self) -> http::Result<Request<Vec<u8>>> {
        let path =
            if self.method == Method::POST { self.collection.clone() } else { self.object() };
        Request::builder()
            .method(self.method.clone())
            .uri(format!("{path}?dryRun=All&fieldManager={FIELD_MANAGER}&{STRICT}"))
            .header(header::CONTENT_TYPE, self.content_type)
            .header(header::ACCEPT, METADATA_ONLY)
            .body(self.body.to_string().into_bytes())
    }
}

/// Only the verdict is read, so the server need not send the object as the write would leave it.
const METADATA_ONLY: &str =
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1, application/json";

const JSON: &str = "application/json";
const MERGE_PATCH: &str = "application/merge-patch+json";
const JSON_PATCH: &str = "application/json-patch+json";

fn is_collection(path: &str) -> bool {
    let segments: Vec<&str> = path.split('/').collect();
    let (["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..]) = segments.as_slice() else {
        return false;
    };
    matches!(rest, [_] | ["namespaces", _, _]) && segments.iter().skip(1).all(|it| is_segment(it))
}

/// Nothing in it can end the path or start a query.
fn is_segment(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_plain)
}

impl Cluster {
    /// Asks whether the server would accept a write. It changes nothing, so it needs no lease.
    pub async fn dry_run(&self, write: &DryRunWrite) -> DryRunVerdict {
        let Ok(request) = write.request() else {
            return DryRunVerdict::NotJudged;
        };
        self.transport.admit_turn().await;
        let client = self.transport.client();
        match self.transport.send_once(client, request).await {
            Ok(_) => DryRunVerdict::Accepted,
            Err(CallFailure::Answered { status, .. }) => verdict(&status),
            Err(_) => DryRunVerdict::NoAnswer,
        }
    }
}

/// What admission plugins say while a server starts.
const STARTING: [&str; 2] = ["not yet ready", "caches not synchronized"];

fn verdict(status: &Status) -> DryRunVerdict {
    let message = status.message.clone();
    // A patch that does not apply gets 422 too, but names no field.
    let names_fields = status.details.as_ref().is_some_and(|it| !it.causes.is_empty());
    let is_of_plugin =
        message.contains(" is forbidden: ") && !message.contains(" is forbidden: User ");
    match status.code {
        _ if is_denial(status) => DryRunVerdict::Denied(message),
        _ if unknown_fields(status).is_some() => DryRunVerdict::UnknownField(message),
        422 if names_fields => DryRunVerdict::Invalid(message),
        403 if STARTING.iter().any(|text| message.contains(text)) => DryRunVerdict::NoAnswer,
        403 if is_of_plugin => DryRunVerdict::Denied(message),
        403 => DryRunVerdict::NotPermitted,
        500.. if message.contains("failed calling webhook") => DryRunVerdict::WebhookDown(message),
        401 | 408 | 429 | 500.. => DryRunVerdict::NoAnswer,
        _ => DryRunVerdict::NotJudged,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_is_a_dry_run() {
        let check = |line: &str, path: &str| {
            let request = DryRunWrite::parse(line).unwrap().request().unwrap();
            let expected =
                format!("{path}?dryRun=All&fieldManager=windlass&fieldValidation=Strict");
            assert_eq!(request.uri().to_string(), expected);
            serde_json::from_slice::<Value>(request.body()).unwrap()
        };
        let node = "/api/v1/nodes/worker-0.example.com";
        check(&format!(r#"PATCH {node} merge {{"a":"b c"}}"#), node);
        check(&format!("PATCH {node} json []"), node);
        let pools = "/apis/hypershift.openshift.io/v1beta1/namespaces/clusters/nodepools";
        check(&format!(r#"POST {pools} {{"metadata":{{"name":"a"}}}}"#), pools);
        let options = check("DELETE /api/v1/namespaces/a", "/api/v1/namespaces/a");
        assert_eq!(options["dryRun"], json!(["All"]));
    }

    #[test]
    fn descriptions_subresources_and_odd_names_are_never_sent() {
        for line in [
            r#"POST /api/v1/namespaces/a/pods/b/exec {"metadata":{"name":"a"}}"#,
            r#"POST /apis/velero.io/v1/namespaces/a/backups {"spec":{}}"#,
            "PATCH /api/v1/nodes/a/proxy merge {}",
            "PATCH /api/v1/nodes/a#b merge {}",
            "PATCH /api/v1/nodes/a?dryRun= merge {}",
            "PATCH /api/v1/nodes/a merge {} (hosted API)",
            "DELETE /api/v1/nodes",
            "DELETE /api/v1/nodes/",
            "DELETE /api/v1/namespaces/a/pods",
            "DELETE /api/v1/namespaces/a/pods/..",
            "DELETE /api/v1/namespaces/a/pods/b with its uid",
            "DELETE ports/0a1b",
            "ssh core@192.0.2.1 systemctl reboot",
        ] {
            assert_eq!(DryRunWrite::parse(line), None, "{line}");
        }
    }

    #[test]
    fn only_validation_and_admission_refuse() {
        use DryRunVerdict::{Denied, Invalid, NoAnswer, NotJudged, NotPermitted, WebhookDown};
        let check = |code: u16, message: &str, causes: Value, is: fn(String) -> DryRunVerdict| {
            let status = json!({"code": code, "message": message, "details": {"causes": causes}});
            let found = verdict(&serde_json::from_value(status).unwrap());
            assert_eq!(found, is(message.to_owned()), "{message}");
        };
        let none = || json!([]);
        let field = || json!([{"field": "spec.arch"}]);
        let webhook = r#"admission webhook "a" denied the request: no"#;
        for code in [400, 403, 409, 500] {
            check(code, webhook, none(), Denied);
        }
        let policy = "a is forbidden: ValidatingAdmissionPolicy 'p' denied request: no";
        check(422, policy, field(), Denied);
        check(403, "pods is forbidden: exceeded quota", none(), Denied);
        check(422, "NodePool is invalid", field(), Invalid);
        let rbac = r#"nodes "a" is forbidden: User "ana" cannot patch resource "nodes""#;
        check(403, rbac, none(), |_| NotPermitted);
        check(403, "Forbidden", none(), |_| NotPermitted);
        check(500, r#"failed calling webhook "a""#, none(), WebhookDown);
        for why in ["not yet ready to handle request", "caches not synchronized"] {
            let starting = format!("pods is forbidden: {why}");
            check(403, &starting, none(), |_| NoAnswer);
        }
        check(503, "unavailable", none(), |_| NoAnswer);
        let effects = r#"admission webhook "a" does not support dry run"#;
        check(400, effects, none(), |_| NotJudged);
        check(422, "the request was rejected", none(), |_| NotJudged);
        check(404, "not found", none(), |_| NotJudged);
        check(409, "already exists", none(), |_| NotJudged);
    }
}
