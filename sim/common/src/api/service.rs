//! The API server, for requests in memory and over HTTP.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, TimeDelta, Utc};
use http::request::Parts;
use http::{HeaderValue, Request, Response, header};
use http_body::Body;
use http_body_util::{BodyExt, Limited};
use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use tokio::sync::watch;

use super::auth::Authenticator;
use super::body::ResponseBody;
use super::incoming::{IncomingRequest, is_host, route_of};
use super::prometheus::{self, PROMETHEUS_PATH};
use super::refusal::{denied_by_webhook, forbidden, scripted};
use super::reply::{self, Reply};
use super::request::{ApiRequest, Verb, header_text};
use super::uptime::Uptime;
use super::watch::{WatchLimits, WatchStream};
use super::{
    discovery, eviction, exec, jobs, openapi, owners, read, review, token, webhooks, write,
};
use crate::audit::{Audit, AuditRecord, AuditedAccess, ReadKey};
use crate::containers::Containers;
use crate::faults::{FaultDecision, FaultEffect, FaultInjector, FaultScript};
use crate::monitoring::Monitoring;
use crate::outside::OutsideWorld;
use crate::seams::CloudServices;
use crate::store::{ApiError, Store};

/// The largest request body that is read, as on a real server.
const MAX_BODY_BYTES: usize = 3 * 1024 * 1024;
const DEFAULT_VERSION: &str = "v1.29.6+aba1e8d";

/// The connection broke before a reply came.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionLost {
    /// The server closed it.
    #[error("connection reset by peer")]
    Reset,
    /// Nothing is listening.
    #[error("connection refused")]
    Refused,
}

/// The simulated API server; clones are the same server.
#[derive(Clone, Debug)]
pub struct ApiService {
    inner: Arc<ApiServerState>,
}

#[derive(Debug)]
struct ApiServerState {
    store: Store,
    audit: Audit,
    faults: FaultInjector,
    auth: Arc<Authenticator>,
    /// The path that it is mounted under; empty for the server that owns the address.
    prefix: String,
    mounts: RwLock<Vec<ApiService>>,
    version: RwLock<String>,
    uptime: Uptime,
    latency_micros: AtomicU64,
    /// One eviction at a time, so that two can't spend the same budget.
    evictions: Mutex<()>,
    updates: OnceLock<UpdateService>,
    monitoring: OnceLock<Arc<Monitoring>>,
    cloud: OnceLock<Box<dyn CloudServices>>,
    containers: RwLock<Option<ContainerRuntime>>,
    outside: OutsideWorld,
    first_change: watch::Sender<Option<DateTime<Utc>>>,
}

/// The path that update services use, including the vendor's.
pub const UPDATE_SERVICE_PATH: &str = "/api/upgrades_info/v1/graph";

/// Each hosted cluster's API is at `NAMESPACE/NAME` below this path.
pub const HOSTED_PATH: &str = "/hosted/";

/// Builds the update graph for a query.
struct UpdateService(Box<Documents>);

type Documents = dyn Fn(&str) -> Option<Value> + Send + Sync;

impl fmt::Debug for UpdateService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UpdateService")
    }
}

/// The backend for commands in containers.
struct ContainerRuntime(Arc<dyn Containers>);

impl fmt::Debug for ContainerRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Running")
    }
}

impl ApiService {
    /// A server for this store, without faults.
    pub fn new(store: Store) -> Self {
        Self::with_faults(store, FaultScript::default(), 0)
    }

    /// A server for this store, with faults; `seed` drives the probabilistic ones.
    pub fn with_faults(store: Store, script: FaultScript, seed: u64) -> Self {
        let faults = FaultInjector::new(store.clock().clone(), script, seed);
        Self::assemble(store, String::new(), Audit::default(), faults, Arc::default())
    }

    /// Serves another store under a path prefix. Both servers share audit log, faults and token,
    /// but stop and start independently.
    #[must_use]
    pub fn mount(&self, prefix: String, store: Store) -> Self {
        let auth = Arc::clone(&self.inner.auth);
        let mounted = Self::assemble(
            store,
            prefix,
            self.audit().clone(),
            self.faults().for_other_server(),
            auth,
        );
        let mut mounts = self.inner.mounts.write();
        mounts.push(mounted.clone());
        mounted
    }

    /// The server that a request is for. Strips that server's prefix from the path.
    fn route(&self, parts: &mut Parts) -> Self {
        let mounts = self.inner.mounts.read();
        let whole = parts.uri.path_and_query().map_or("", |path| path.as_str());
        let found = mounts.iter().find_map(|mounted| {
            let rest =
                whole.strip_prefix(&mounted.inner.prefix).filter(|rest| rest.starts_with('/'))?;
            Some((mounted.clone(), rest.parse().ok()?))
        });
        let Some((mounted, uri)) = found else {
            return self.clone();
        };
        parts.uri = uri;
        mounted
    }

    fn assemble(
        store: Store,
        prefix: String,
        audit: Audit,
        faults: FaultInjector,
        auth: Arc<Authenticator>,
    ) -> Self {
        let inner = ApiServerState {
            store,
            audit,
            faults,
            auth,
            prefix,
            mounts: RwLock::default(),
            version: RwLock::new(DEFAULT_VERSION.to_owned()),
            uptime: Uptime::new(),
            latency_micros: AtomicU64::new(0),
            evictions: Mutex::new(()),
            updates: OnceLock::new(),
            monitoring: OnceLock::new(),
            cloud: OnceLock::new(),
            containers: RwLock::default(),
            outside: OutsideWorld::default(),
            first_change: watch::Sender::new(None),
        };
        Self { inner: Arc::new(inner) }
    }

    pub fn store(&self) -> &Store {
        &self.inner.store
    }

    /// The log of client requests.
    pub fn audit(&self) -> &Audit {
        &self.inner.audit
    }

    /// The other servers and the programs that this one plays.
    pub fn outside(&self) -> &OutsideWorld {
        &self.inner.outside
    }

    /// When a client began its work, for the faults that count from then.
    pub(crate) fn first_change(&self) -> watch::Receiver<Option<DateTime<Utc>>> {
        self.inner.first_change.subscribe()
    }

    /// A handle for adding or clearing faults.
    pub fn faults(&self) -> &FaultInjector {
        &self.inner.faults
    }

    /// Sets the version that `/version` reports, e.g. `v1.29.6`.
    pub fn set_version(&self, git_version: &str) {
        git_version.clone_into(&mut self.inner.version.write());
    }

    /// Also serves the update graph at [`UPDATE_SERVICE_PATH`], since a rehearsal has no separate
    /// server. `document` takes the query; `None` makes the service unreachable.
    pub fn serve_updates(&self, document: impl Fn(&str) -> Option<Value> + Send + Sync + 'static) {
        self.inner.updates.get_or_init(|| UpdateService(Box::new(document)));
    }

    /// Sets or replaces the backend for `pods/exec`, which is not served without one.
    pub fn run_containers(&self, containers: Arc<dyn Containers>) {
        *self.inner.containers.write() = Some(ContainerRuntime(containers));
    }

    /// Serves the monitoring APIs too.
    pub fn serve_monitoring(&self, monitoring: Arc<Monitoring>) {
        self.inner.monitoring.get_or_init(|| monitoring);
    }

    /// Serves the cloud's services too, each under its own path.
    pub fn serve_cloud(&self, cloud: Box<dyn CloudServices>) {
        self.inner.cloud.get_or_init(|| cloud);
    }

    pub(crate) fn monitoring(&self) -> Option<&Monitoring> {
        self.inner.monitoring.get().map(Arc::as_ref)
    }

    /// Stops or starts the server. Stopping breaks watches and refuses connections. After a start,
    /// every request gets 403 for a few seconds.
    pub fn set_reachable(&self, reachable: bool) {
        self.inner.uptime.run(reachable, self.inner.store.clock().now());
    }

    /// Stops the server and starts it again at once, as an update does.
    pub fn restart(&self) {
        self.set_reachable(false);
        self.set_reachable(true);
    }

    /// Delays each response on the client's clock, to simulate network latency.
    pub fn set_latency(&self, latency: Duration) {
        self.inner
            .latency_micros
            .store(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Starts or ends a network partition from the server, its hosts and their cloud.
    pub fn cut_off(&self, cut: bool) {
        self.inner.uptime.cut_off(cut);
    }

    pub fn auth(&self) -> &Authenticator {
        &self.inner.auth
    }

    /// `oc login`: returns a token that is refused after this time.
    pub fn log_in(&self, lasts: TimeDelta) -> String {
        self.auth().oauth.issue(self.store().clock().now(), lasts)
    }

    /// Handles one request.
    pub async fn handle<B>(
        &self,
        request: Request<B>,
    ) -> Result<Response<ResponseBody>, ConnectionLost>
    where
        B: Body<Data = Bytes> + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (mut parts, body) = request.into_parts();
        let server = self.route(&mut parts);
        let reply = if self.inner.uptime.is_cut_off() {
            Err(ConnectionLost::Refused)
        } else {
            server.respond(parts, body).await
        };
        let latency = Duration::from_micros(self.inner.latency_micros.load(Ordering::Relaxed));
        if !latency.is_zero() {
            tokio::time::sleep(latency).await;
        }
        reply
    }

    async fn respond<B>(
        &self,
        parts: Parts,
        body: B,
    ) -> Result<Response<ResponseBody>, ConnectionLost>
    where
        B: Body<Data = Bytes> + Send,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        // The cloud, the hosts and the Routes respond regardless of the API server's state.
        let cloud = self.inner.cloud.get().filter(|cloud| cloud.serves(parts.uri.path()));
        let is_host = is_host(parts.uri.path());
        let route = self.monitoring().zip(route_of(parts.uri.path()));
        let uptime = &self.inner.uptime;
        let way = if is_host || route.is_some() || cloud.is_some() {
            !uptime.is_cut_off()
        } else {
            uptime.is_reachable()
        };
        if !way {
            return Err(ConnectionLost::Refused);
        }
        let body = match Limited::new(body, MAX_BODY_BYTES).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<http_body_util::LengthLimitError>() => {
                let message = format!("Request entity too large: limit is {MAX_BODY_BYTES}");
                let error = ApiError::new(413, "RequestEntityTooLarge", message);
                return Ok(self.stamped(reply::error(&error)));
            }
            Err(_) => return Err(ConnectionLost::Reset),
        };
        if let Some(cloud) = cloud {
            let reply = cloud.answer(&parts, &body);
            return reply.map(|reply| self.stamped(reply));
        }
        if let Some((monitoring, route)) = route {
            let reply = self.answer_route(monitoring, route, &parts, &body);
            return reply.map(|reply| self.stamped(reply));
        }
        let mut incoming = IncomingRequest::of(&parts, &body);
        if is_host {
            return self.host(&parts, &body, incoming).map(|reply| self.stamped(reply));
        }
        let running = self.containers().filter(|_| incoming.is_exec());
        if running.as_ref().is_some_and(|containers| !containers.is_act(&exec::words(&parts))) {
            incoming.verb = Verb::Get;
        }
        let verdict = if incoming.dry_run {
            self.inner.faults.lasting(&incoming.subject())
        } else {
            self.inner.faults.evaluate(&incoming.subject())
        };
        if !verdict.delay.is_zero() {
            tokio::time::sleep(verdict.delay).await;
        }
        if verdict.effect.is_none()
            && let Some(failed) = webhooks::failing_for(self.store(), &incoming)
            && self.admit(&parts, &incoming, false).is_ok()
        {
            self.store().clock().sleep(failed.after).await;
            return Ok(self.stamped(self.refused(&parts, &body, &incoming, &failed.error)));
        }
        let reply = match &running {
            Some(containers) => self.exec(parts, &incoming, &verdict, containers).await,
            None => self.decide(&parts, &body, &incoming, &verdict),
        };
        reply.map(|reply| self.stamped(reply))
    }

    /// The exec backend, if any.
    pub fn containers(&self) -> Option<Arc<dyn Containers>> {
        self.inner.containers.read().as_ref().map(|running| Arc::clone(&running.0))
    }

    /// Handles an exec request.
    async fn exec(
        &self,
        parts: Parts,
        incoming: &IncomingRequest,
        verdict: &FaultDecision,
        containers: &Arc<dyn Containers>,
    ) -> Result<Reply, ConnectionLost> {
        let unheard = match &verdict.effect {
            None | Some(FaultEffect::Delay { .. }) => false,
            Some(FaultEffect::ResetAfter | FaultEffect::Status { applied: true, .. }) => true,
            Some(_) => return self.decide(&parts, &Bytes::new(), incoming, verdict),
        };
        if let Err(error) = self.admit(&parts, incoming, false) {
            return Ok(self.refused(&parts, &Bytes::new(), incoming, &error));
        }
        let target = incoming.target.as_ref().ok_or(ConnectionLost::Reset)?;
        let store = &self.inner.store;
        let command = match exec::ExecSession::parse(&parts, target, store, containers.as_ref()) {
            Ok(command) => command,
            Err(error) => return Ok(self.refused(&parts, &Bytes::new(), incoming, &error)),
        };
        // The audit log shows which commands have run.
        let code = if command.reaches_kubelet() { 101 } else { 500 };
        self.record(&parts, &Bytes::new(), incoming, code);
        if !unheard {
            return Ok(command.serve(parts, Arc::clone(containers)));
        }
        command.run_detached(containers.as_ref()).await;
        match &verdict.effect {
            Some(FaultEffect::Status { code, retry_after_seconds, .. }) => {
                Ok(reply::error(&scripted(*code, *retry_after_seconds)))
            }
            Some(_) | None => Err(ConnectionLost::Reset),
        }
    }

    /// Checks whether the request is allowed now.
    fn admit(
        &self,
        parts: &Parts,
        incoming: &IncomingRequest,
        expired: bool,
    ) -> Result<(), ApiError> {
        // Prometheus has its own authentication.
        if incoming.path.starts_with(PROMETHEUS_PATH) {
            return Ok(());
        }
        let now = self.store().clock().now();
        self.inner.auth.check(&parts.headers, expired, now)?;
        // The update service is another server, and a hosted cluster's administrator is in
        // `system:masters`.
        let starting = incoming.path != UPDATE_SERVICE_PATH
            && !self.inner.prefix.starts_with(HOSTED_PATH)
            && self.inner.uptime.is_starting(now);
        if starting { Err(forbidden(incoming)) } else { Ok(()) }
    }

    fn decide(
        &self,
        parts: &Parts,
        body: &Bytes,
        incoming: &IncomingRequest,
        verdict: &FaultDecision,
    ) -> Result<Reply, ConnectionLost> {
        if let Err(error) =
            self.admit(parts, incoming, verdict.effect == Some(FaultEffect::ExpiredToken))
        {
            return Ok(self.refused(parts, body, incoming, &error));
        }
        match &verdict.effect {
            Some(FaultEffect::Outage) => Err(ConnectionLost::Refused),
            Some(FaultEffect::ResetBefore) => Err(ConnectionLost::Reset),
            Some(FaultEffect::ResetAfter) => {
                drop(self.execute(parts, body, incoming, None));
                Err(ConnectionLost::Reset)
            }
            Some(FaultEffect::Status { code, retry_after_seconds, applied }) => {
                let error = scripted(*code, *retry_after_seconds);
                if !applied {
                    return Ok(self.refused(parts, body, incoming, &error));
                }
                drop(self.execute(parts, body, incoming, None));
                Ok(reply::error(&error))
            }
            Some(FaultEffect::Forbidden) => {
                Ok(self.refused(parts, body, incoming, &forbidden(incoming)))
            }
            Some(FaultEffect::WebhookDenies) if incoming.verb.writes() => {
                Ok(self.refused(parts, body, incoming, &denied_by_webhook()))
            }
            effect @ (Some(
                FaultEffect::DropWatch { .. }
                | FaultEffect::WebhookDenies
                | FaultEffect::ExpireWatch
                | FaultEffect::ExpiredToken
                | FaultEffect::Delay { .. },
            )
            | None) => Ok(self.execute(parts, body, incoming, effect.as_ref())),
        }
    }

    /// Carries a request out and records it.
    fn execute(
        &self,
        parts: &Parts,
        body: &Bytes,
        incoming: &IncomingRequest,
        effect: Option<&FaultEffect>,
    ) -> Reply {
        let reply = self
            .answer(parts, body.clone(), incoming, effect)
            .unwrap_or_else(|error| reply::error(&error));
        self.record(parts, body, incoming, reply.status().as_u16());
        reply
    }

    fn refused(
        &self,
        parts: &Parts,
        body: &Bytes,
        incoming: &IncomingRequest,
        error: &ApiError,
    ) -> Reply {
        self.record(parts, body, incoming, error.code);
        reply::error(error)
    }

    fn record(&self, parts: &Parts, body: &Bytes, incoming: &IncomingRequest, code: u16) {
        if let Some(target) = incoming.target.as_ref().filter(|_| !incoming.dry_run) {
            let namespace = target.namespace.clone();
            let name = target.name.clone();
            self.inner.audit.accessed(
                &self.inner.prefix,
                AuditedAccess {
                    verb: incoming.verb.to_string(),
                    resource: target.label(),
                    namespace,
                    name,
                },
            );
        }
        if code < 300 && incoming.begins_work() && self.inner.first_change.borrow().is_none() {
            let now = self.store().clock().now();
            self.inner.first_change.send_replace(Some(now));
        }
        if incoming.changes_cluster() {
            let path = parts
                .uri
                .path_and_query()
                .map_or_else(|| incoming.path.clone(), ToString::to_string);
            let body = super::request::parse_body(body).unwrap_or(Value::Null);
            let record = AuditRecord {
                at: self.inner.store.clock().now(),
                who: format!("{} {}", review::USER, incoming.agent),
                verb: incoming.verb.to_string(),
                path: format!("{}{path}", self.inner.prefix),
                body,
                code,
            };
            self.inner.audit.sent(record, incoming.dry_run);
        } else {
            let resource = if incoming.target.is_some() {
                incoming.label.clone()
            } else {
                incoming.path.clone()
            };
            let unpaged =
                incoming.target.is_some() && incoming.verb == Verb::List && !incoming.paged;
            self.inner.audit.read(ReadKey { verb: incoming.verb.to_string(), resource, unpaged });
        }
    }

    fn answer(
        &self,
        parts: &Parts,
        body: Bytes,
        incoming: &IncomingRequest,
        effect: Option<&FaultEffect>,
    ) -> Result<Reply, ApiError> {
        let store = &self.inner.store;
        let Some(target) = incoming.target.clone() else {
            return self.answer_beside(parts, &body, incoming);
        };
        if !store.served().contains(&target.resource)
            && !crate::store::policies::is_served(store, target.resource)
        {
            return Err(ApiError::no_such_path());
        }
        let request = ApiRequest::parse(parts, target, body)?;
        let part = request.target.subresource.as_deref();
        match (request.verb, part) {
            (Verb::Create, Some("eviction")) => {
                let _one_at_a_time = self.inner.evictions.lock();
                eviction::evict(store, &request)
            }
            (Verb::Create, Some("token")) => token::issue(store, &request),
            (Verb::Get, Some("log")) => jobs::log(store, &request),
            (_, Some(part @ ("exec" | "attach" | "portforward" | "log" | "binding"))) => {
                Err(read::not_simulated(part))
            }
            (_, Some("token"))
            | (Verb::Delete | Verb::Create | Verb::DeleteCollection, Some(_)) => {
                Err(ApiError::method_not_allowed(
                    "the server does not allow this method on the requested resource",
                ))
            }
            (Verb::Get, _) => read::get(store, &request),
            (Verb::List, _) => read::list(store, &request),
            (Verb::Watch, _) => self.watch(&request, effect),
            (Verb::Create, None) => self.store_object(&request, write::create),
            (Verb::Update, _) => self.store_object(&request, write::update),
            (Verb::Patch, _) => self.store_object(&request, write::patch),
            (Verb::Delete, None) => {
                let pod = eviction::bypassed_by(store, &request);
                let reply = write::delete(store, &request)?;
                if let Some(pod) = pod
                    && !incoming.dry_run
                {
                    self.audit().deleted(pod);
                }
                Ok(reply)
            }
            (Verb::DeleteCollection, None) => write::delete_collection(store, &request),
        }
    }

    /// The rights that a change of owners needs go into the audit log, and into an extension of the
    /// reply.
    fn store_object(
        &self,
        request: &ApiRequest,
        write: fn(&Store, &ApiRequest) -> Result<Reply, ApiError>,
    ) -> Result<Reply, ApiError> {
        let old = owners::stored(self.store(), request);
        let mut reply = write(self.store(), request)?;
        let needed = owners::needed_rights(self.store(), request, old.as_deref());
        for access in &needed {
            self.audit().accessed(&self.inner.prefix, access.clone());
        }
        reply.extensions_mut().insert(needed);
        Ok(reply)
    }

    fn watch(&self, request: &ApiRequest, effect: Option<&FaultEffect>) -> Result<Reply, ApiError> {
        let drop_after = match effect {
            Some(FaultEffect::DropWatch { after_events }) => Some(*after_events),
            Some(_) | None => None,
        };
        let limits = WatchLimits {
            drop_after,
            outage_at: self.inner.faults.next_outage(),
            connection: self.inner.uptime.connect(),
            expired: effect == Some(&FaultEffect::ExpireWatch),
        };
        let watch =
            WatchStream::open(&self.inner.store, request, limits, self.inner.audit.watching())?;
        let media = HeaderValue::from_static("application/json");
        Ok(reply::with_body(200, ResponseBody::stream(watch.into_stream()), media))
    }

    /// Handles non-resource requests.
    fn answer_beside(
        &self,
        parts: &Parts,
        body: &Bytes,
        incoming: &IncomingRequest,
    ) -> Result<Reply, ApiError> {
        let accept = header_text(&parts.headers, header::ACCEPT);
        let path = incoming.path.as_str();
        match path.trim_end_matches('/') {
            "/version" => return Ok(reply::json(200, &self.version())),
            "/healthz" | "/readyz" | "/livez" => return Ok(reply::text("ok")),
            UPDATE_SERVICE_PATH => return self.update_graph(parts.uri.query().unwrap_or_default()),
            _ => {}
        }
        if let Some(monitoring) = self.monitoring()
            && path.starts_with(PROMETHEUS_PATH)
        {
            return prometheus::answer_probe(monitoring, parts, body, self.store().clock().now());
        }
        if let Some(answer) = self.auth().oauth.answer(path) {
            return answer;
        }
        let served = crate::store::policies::discoverable(self.store());
        if let Some(answer) =
            discovery::answer(&served, path, &accept).or_else(|| openapi::answer(path, &accept))
        {
            return Ok(answer);
        }
        review::answer(path, body, &self.inner.store, &self.inner.faults, &incoming.agent)
            .unwrap_or_else(|| Err(ApiError::no_such_path()))
    }

    fn update_graph(&self, query: &str) -> Result<Reply, ApiError> {
        let updates = self
            .inner
            .updates
            .get()
            .ok_or_else(|| ApiError::new(404, "NotFound", "a dump has no update service"))?;
        let unreachable = || {
            ApiError::new(
                503,
                "ServiceUnavailable",
                "no update service can be reached from this cluster",
            )
        };
        Ok(reply::json(200, &updates.0(query).ok_or_else(unreachable)?))
    }

    fn version(&self) -> Value {
        let version = self.inner.version.read();
        discovery::version(&version)
    }

    fn stamped(&self, mut reply: Reply) -> Reply {
        let date = self.inner.store.clock().now().format("%a, %d %b %Y %H:%M:%S GMT").to_string();
        if let Ok(date) = HeaderValue::from_str(&date) {
            reply.headers_mut().insert(header::DATE, date);
        }
        // Otherwise kubectl keeps its discovery until real time has reached that date.
        let no_cache = HeaderValue::from_static("no-cache, private");
        reply.headers_mut().insert(header::CACHE_CONTROL, no_cache);
        reply
    }
}
