//! A few objects behind a `kube::Client`, in memory, with faults on demand: enough to test single
//! activities.

#![allow(clippy::unwrap_used, reason = "test support")]

pub mod fixtures;

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::{Method, Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use kube::Client;
use kube::client::Body;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use windlass_engine::{ActivityContext, Attempt, Clock, CommandId, RunId, Timestamp, TokioClock};

use crate::client::Cluster;
use crate::external::ExternalTransport;
use crate::settings::Settings;
use crate::testing::fixtures::{at, healthy};
use crate::views::View;

/// A fault injected into one request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Returns this status code with no effect.
    Code(u16),
    /// Returns 503 with `Retry-After`.
    Busy(u32),
    /// The connection breaks before the effect.
    ResetBefore,
    /// The connection breaks after the effect.
    ResetAfter,
    /// Never responds.
    Silence,
}

/// A response body: text, or a stream of watch events.
type ResponseBody = UnsyncBoxBody<Bytes, Infallible>;

/// The server: objects by collection path and name.
#[derive(Clone, Default)]
pub struct FakeApiServer {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, BTreeMap<String, Value>>,
    revision: u64,
    watchers: Vec<(String, UnboundedSender<Bytes>)>,
    deaf: Vec<(String, UnboundedSender<Bytes>)>,
    faults: VecDeque<(Method, Fault)>,
    standing: Option<Fault>,
    requests: Vec<String>,
    page: Option<usize>,
}

impl FakeApiServer {
    /// A server with the healthy cluster of the fixtures on it.
    pub fn healthy() -> Self {
        let server = Self::default();
        let cluster = healthy();
        cluster.versions.values().for_each(|object| server.put(&**object));
        cluster.operators.values().for_each(|object| server.put(&**object));
        cluster.pools.values().for_each(|object| server.put(&**object));
        cluster.nodes.values().for_each(|object| server.put(&**object));
        server
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Stores an object and notifies watchers.
    pub fn put<K: View + serde::Serialize>(&self, object: &K) {
        let namespace = object.meta().namespace.clone();
        let path = K::url_path(&(), namespace.as_deref());
        self.state().store(&path, object.name(), serde_json::to_value(object).unwrap());
    }

    /// Serves a collection with these objects, for a kind whose view can't be written.
    pub fn put_all(&self, path: &str, objects: &[Value]) {
        let mut state = self.state();
        state.objects.entry(path.to_owned()).or_default();
        for object in objects {
            state.store(path, object["metadata"]["name"].as_str().unwrap(), object.clone());
        }
    }

    /// Changes an object in place.
    pub fn edit(&self, path: &str, name: &str, edit: impl FnOnce(&mut Value)) {
        let mut object = self.read(path, name);
        edit(&mut object);
        self.state().store(path, name, object);
    }

    /// Like [`FakeApiServer::edit`], without notifying watchers.
    pub fn edit_unseen(&self, path: &str, name: &str, edit: impl FnOnce(&mut Value)) {
        let watchers = std::mem::take(&mut self.state().watchers);
        self.edit(path, name, edit);
        self.state().watchers = watchers;
    }

    /// Silences the current watches without closing them.
    pub fn stall_watches(&self) {
        let mut state = self.state();
        let deaf = std::mem::take(&mut state.watchers);
        state.deaf.extend(deaf);
    }

    pub fn read(&self, path: &str, name: &str) -> Value {
        self.state().objects[path][name].clone()
    }

    /// Fails the next request with this method.
    pub fn fail_next(&self, method: &Method, fault: Fault) {
        self.state().faults.push_back((method.clone(), fault));
    }

    /// Fails all requests until reset, and closes watches.
    pub fn fail_all(&self, fault: Option<Fault>) {
        let mut state = self.state();
        state.standing = fault;
        state.watchers.clear();
    }

    /// Serves lists in pages of this size.
    pub fn page(&self, size: usize) {
        self.state().page = Some(size);
    }

    /// Every request so far, as `METHOD path`.
    pub fn requests(&self) -> Vec<String> {
        self.state().requests.clone()
    }

    /// Every request that changed something.
    pub fn writes(&self) -> Vec<String> {
        self.requests().into_iter().filter(|request| !request.starts_with("GET")).collect()
    }

    pub fn client(&self) -> Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move { server.answer(request).await }
        });
        Client::new(service, "default")
    }

    /// The server's cluster, on virtual time starting at the fixtures' timestamp.
    pub async fn cluster(&self) -> Arc<Cluster> {
        let settings = Settings::simulated(clock());
        Arc::new(Cluster::from_client(self.client(), settings).await.unwrap())
    }

    /// Like [`FakeApiServer::cluster`], with `program` in place of `ssh`.
    pub async fn cluster_by_ssh(&self, program: PathBuf) -> Arc<Cluster> {
        self.cluster_with(ExternalTransport::with_ssh(program)).await
    }

    /// As [`FakeApiServer::cluster`], with these hosts.
    pub async fn cluster_with(&self, external: ExternalTransport) -> Arc<Cluster> {
        let settings = Settings { external, ..Settings::simulated(clock()) };
        Arc::new(Cluster::from_client(self.client(), settings).await.unwrap())
    }

    async fn answer(
        &self,
        request: Request<Body>,
    ) -> Result<Response<ResponseBody>, std::io::Error> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let fault = self.fault(&parts.method);
        match fault {
            Some(Fault::Silence) => futures::future::pending().await,
            Some(Fault::ResetBefore) => {
                return Err(std::io::Error::other("connection reset by peer"));
            }
            Some(Fault::Code(403)) => {
                return Ok(failure(403, "it is forbidden: User \"ana\" cannot", None));
            }
            Some(Fault::Code(code)) => return Ok(failure(code, "as told", None)),
            Some(Fault::Busy(seconds)) => return Ok(failure(503, "busy", Some(seconds))),
            Some(Fault::ResetAfter) | None => {}
        }
        let answer = self.state().serve(&parts, &body);
        if fault == Some(Fault::ResetAfter) {
            Err(std::io::Error::other("connection reset by peer"))
        } else {
            Ok(answer)
        }
    }

    fn fault(&self, method: &Method) -> Option<Fault> {
        let mut state = self.state();
        let next = state.faults.iter().position(|(on, _)| on == method);
        next.and_then(|index| state.faults.remove(index)).map(|(_, fault)| fault).or(state.standing)
    }
}

impl State {
    fn store(&mut self, path: &str, name: &str, mut object: Value) {
        self.revision += 1;
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let known = self
            .objects
            .entry(path.to_owned())
            .or_default()
            .insert(name.to_owned(), object.clone());
        let kind = if known.is_some() { "MODIFIED" } else { "ADDED" };
        let line = format!("{}\n", json!({"type": kind, "object": object}));
        self.watchers.retain(|(watched, to)| {
            watched != path || to.unbounded_send(Bytes::from(line.clone())).is_ok()
        });
    }

    fn serve(&mut self, parts: &http::request::Parts, body: &[u8]) -> Response<ResponseBody> {
        let path = parts.uri.path().to_owned();
        let query: BTreeMap<String, String> = parts
            .uri
            .query()
            .unwrap_or_default()
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        self.requests.push(format!("{} {path}", parts.method));
        let (collection, name) = path.rsplit_once('/').unwrap();
        let named = || (collection.to_owned(), name.to_owned());
        match parts.method {
            Method::PATCH => {
                let (collection, name) = named();
                let content_type =
                    parts.headers.get("content-type").and_then(|value| value.to_str().ok());
                self.patch(
                    &collection,
                    &name,
                    content_type.unwrap(),
                    &serde_json::from_slice(body).unwrap(),
                )
            }
            // Every permission is granted, though no rule lists it.
            Method::POST if path.ends_with("/selfsubjectrulesreviews") => {
                success(&json!({"status": {"resourceRules": []}}))
            }
            Method::POST if path.ends_with("/selfsubjectaccessreviews") => {
                success(&json!({"status": {"allowed": true}}))
            }
            Method::DELETE => {
                let (collection, name) = named();
                self.delete(&collection, &name, &serde_json::from_slice(body).unwrap())
            }
            Method::POST => {
                let object: Value = serde_json::from_slice(body).unwrap();
                let name = object["metadata"]["name"].as_str().unwrap().to_owned();
                self.store(&path, &name, object.clone());
                success(&object)
            }
            _ if self.objects.contains_key(&path) && query.contains_key("watch") => {
                self.watch(&path)
            }
            _ if self.objects.contains_key(&path) => self.list(&path, &query),
            _ => match self.objects.get(collection).and_then(|objects| objects.get(name)) {
                Some(object) => success(object),
                None => failure(404, "not found", None),
            },
        }
    }

    fn list(&self, path: &str, query: &BTreeMap<String, String>) -> Response<ResponseBody> {
        let begin: usize = query.get("continue").map_or(0, |token| token.parse().unwrap());
        let mut all: Vec<&Value> = self.objects[path].values().collect();
        let fields = query.get("fieldSelector");
        if let Some(node) = fields.and_then(|it| it.strip_prefix("spec.nodeName%3D")) {
            all.retain(|it| it["spec"]["nodeName"].as_str().is_none_or(|it| it == node));
        }
        let end = self.page.map_or(all.len(), |page| (begin + page).min(all.len()));
        let token = if end < all.len() { end.to_string() } else { String::new() };
        let metadata = json!({"resourceVersion": self.revision.to_string(), "continue": token});
        success(&json!({
            "kind": "List",
            "apiVersion": "v1",
            "metadata": metadata,
            "items": &all[begin..end],
        }))
    }

    fn watch(&mut self, path: &str) -> Response<ResponseBody> {
        let (to, from) = unbounded::<Bytes>();
        self.watchers.push((path.to_owned(), to));
        let frames = from.map(|line| Ok::<_, Infallible>(http_body::Frame::data(line)));
        Response::new(StreamBody::new(frames).boxed_unsync())
    }

    fn delete(&mut self, collection: &str, name: &str, options: &Value) -> Response<ResponseBody> {
        let Some(object) =
            self.objects.get_mut(collection).and_then(|objects| objects.remove(name))
        else {
            return failure(404, "not found", None);
        };
        if object["metadata"]["uid"] == options["preconditions"]["uid"] {
            return success(&object);
        }
        self.store(collection, name, object);
        failure(409, "the UID in the precondition does not match", None)
    }

    fn patch(
        &mut self,
        collection: &str,
        name: &str,
        content_type: &str,
        patch: &Value,
    ) -> Response<ResponseBody> {
        let Some(before) =
            self.objects.get(collection).and_then(|objects| objects.get(name)).cloned()
        else {
            return failure(404, "not found", None);
        };
        let mut after = before.clone();
        if content_type == "application/json-patch+json" {
            let operations: json_patch::Patch = serde_json::from_value(patch.clone()).unwrap();
            if json_patch::patch(&mut after, &operations).is_err() {
                return failure(422, "the server rejected our request", None);
            }
        } else {
            let expected = &patch["metadata"]["resourceVersion"];
            if !expected.is_null() && *expected != before["metadata"]["resourceVersion"] {
                return failure(409, "the object has been modified", None);
            }
            json_patch::merge(&mut after, patch);
        }
        if after["spec"] != before["spec"] {
            let generation = before["metadata"]["generation"].as_i64().unwrap_or(0);
            after["metadata"]["generation"] = json!(generation + 1);
        }
        self.store(collection, name, after);
        success(&self.objects[collection][name])
    }
}

fn success(object: &Value) -> Response<ResponseBody> {
    Response::new(Full::new(Bytes::from(object.to_string())).boxed_unsync())
}

fn failure(code: u16, message: &str, retry_after: Option<u32>) -> Response<ResponseBody> {
    let status = json!({
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "message": message,
        "reason": "Test",
        "code": code,
    });
    let mut response = Response::new(Full::new(Bytes::from(status.to_string())).boxed_unsync());
    *response.status_mut() = http::StatusCode::from_u16(code).unwrap();
    if let Some(seconds) = retry_after {
        response.headers_mut().insert("retry-after", seconds.into());
    }
    response
}

pub fn clock() -> Arc<dyn Clock> {
    Arc::new(TokioClock::starting_at(at(0)))
}

/// An attempt's progress messages, without consecutive duplicates.
pub type ProgressLog = Arc<Mutex<Vec<String>>>;

/// A first attempt of run 1 on a cluster, and its progress messages.
pub fn attempt(cluster: &Arc<Cluster>) -> (ActivityContext<Cluster>, ProgressLog) {
    let said = ProgressLog::default();
    let listener = said.clone();
    let note = move |text: String| {
        let mut said = listener.lock();
        if said.last() != Some(&text) {
            said.push(text);
        }
    };
    let attempt = Attempt { run: run(), command: CommandId(0), number: 1 };
    (
        ActivityContext::new(
            cluster.clone(),
            attempt,
            cluster.transport.clock.clone(),
            Arc::new(note),
        ),
        said,
    )
}

pub fn run() -> RunId {
    RunId::new(Timestamp::from_micros(0), [1; 10])
}

pub const VERSIONS: &str = "/apis/config.openshift.io/v1/clusterversions";
pub const OPERATORS: &str = "/apis/config.openshift.io/v1/clusteroperators";
pub const POOLS: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools";
pub const NODES: &str = "/api/v1/nodes";

/// Puts a script on its own PATH. A separate process writes it: a child forked concurrently by
/// another test would inherit the write handle, and a file open for writing cannot be executed.
pub fn script(folder: &Path, name: &str, body: &str) -> PathBuf {
    let file = folder.join(name);
    let written = std::process::Command::new("sh")
        .args(["-c", "printf '#!/bin/sh\\n%s\\n' \"$1\" > \"$0\" && chmod 700 \"$0\""])
        .arg(&file)
        .arg(body)
        .status();
    assert!(written.unwrap().success());
    file
}
