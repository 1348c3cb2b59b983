//! An incoming request's attributes, before it is handled.

use http::request::Parts;
use http::{Method, header};

use super::request::{RequestedResource, Verb, header_text};
use crate::faults::Subject;
use crate::store::resources::{LEASES, NAMESPACES, PODS};
use crate::world::routes::{ALERTMANAGER, THANOS};

/// `GET …/ADDRESS/PORT` checks a port; `POST …/ADDRESS/commands` runs a command as root.
pub(super) const HOSTS: &str = "/sim/hosts/";

/// Whether a path is a host's.
pub(super) fn is_host(path: &str) -> bool {
    path.starts_with(HOSTS)
}

/// The name of the Route that serves a path.
pub(super) fn route_of(path: &str) -> Option<&'static str> {
    match path {
        "/api/v1/alerts" | "/api/v1/query" => Some(THANOS),
        _ => path.starts_with("/api/v2/").then_some(ALERTMANAGER),
    }
}

pub(super) struct IncomingRequest {
    pub(super) path: String,
    pub(super) target: Option<RequestedResource>,
    pub(super) label: String,
    pub(super) verb: Verb,
    pub(super) paged: bool,
    pub(super) dry_run: bool,
    pub(super) agent: String,
}

impl IncomingRequest {
    pub(super) fn of(parts: &Parts, body: &[u8]) -> Self {
        let path = parts.uri.path().to_owned();
        let target = RequestedResource::parse(&path);
        let query = super::query::QueryParams::parse(parts.uri.query());
        let known =
            target.as_ref().and_then(|t| super::request::verb(&parts.method, t, &query).ok());
        // Exec counts as `create`, whatever the HTTP method.
        let known = if target.as_ref().is_some_and(is_exec) { Some(Verb::Create) } else { known };
        let label = target.as_ref().map_or_default(RequestedResource::label);
        let paged = query.get("limit").is_some() || query.get("continue").is_some();
        let agent = header_text(&parts.headers, header::USER_AGENT);
        let in_query = query.get("dryRun") == Some("All");
        let in_body = |at: &str| {
            let body = super::request::parse_body(body).unwrap_or_default();
            body.pointer(at).is_some_and(|value| value == "All")
        };
        let dry_run = match target.as_ref().and_then(|t| t.subresource.as_deref()) {
            Some("exec") => false,
            Some("eviction") => in_query || in_body("/deleteOptions/dryRun/0"),
            _ if parts.method == Method::DELETE && !body.is_empty() => in_body("/dryRun/0"),
            _ => in_query,
        };
        Self { dry_run, path, label, verb: known.unwrap_or(Verb::Get), target, paged, agent }
    }

    pub(super) fn is_exec(&self) -> bool {
        self.target.as_ref().is_some_and(is_exec)
    }

    /// A TokenRequest counts as `create`, but stores nothing.
    pub(super) fn changes_cluster(&self) -> bool {
        let stores = |target: &RequestedResource| target.subresource.as_deref() != Some("token");
        self.verb.writes() && self.target.as_ref().is_some_and(stores)
    }

    /// Whether it is a part of a maintenance, and not a client's bookkeeping or look at a node.
    pub(super) fn begins_work(&self) -> bool {
        let is_work = |target: &RequestedResource| {
            ![LEASES, NAMESPACES, PODS].contains(target.resource) && target.ns() != Some("windlass")
        };
        self.changes_cluster() && !self.dry_run && self.target.as_ref().is_some_and(is_work)
    }

    pub(super) fn subject(&self) -> Subject<'_> {
        let (namespace, name) =
            self.target.as_ref().map_or((None, None), |t| (t.ns(), t.name.as_deref()));
        Subject {
            verb: self.verb,
            resource: if self.target.is_some() { &self.label } else { &self.path },
            namespace: namespace.unwrap_or_default(),
            name: name.unwrap_or_default(),
            agent: &self.agent,
        }
    }
}

fn is_exec(target: &RequestedResource) -> bool {
    target.subresource.as_deref() == Some("exec")
}
