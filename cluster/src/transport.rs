//! The transport to one API server: rate-limited calls with timeouts, and the client shared by
//! watches.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, header};
use kube::Client;
use kube::core::params::{GetParams, Patch, PatchParams};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use windlass_engine::{Clock, Timestamp};

use crate::connect::client_source::ClientSource;
use crate::connect::hub_login::HubLogin;
use crate::connect::kubeconfig::Connection;
use crate::connect::refusal::{Refusals, is_ready, not_ready};
use crate::error::{ApiCall, CallError, CallFailure, is_denial};
use crate::lease::fence::{Fence, WritePermit};
use crate::lease::{self, Claim, Holder};
use crate::limiter::Limiter;
use crate::lost_reads::repeat_if_lost;
use crate::progress::{CallEvent, CallListener};
use crate::read_your_writes::ReadYourWrites;
use crate::sent::Sending;
use crate::server_time::ServerTime;
use crate::views::{ApiResource, Lease, View};
use crate::wire::{CALL_LIMIT, refusal, round_trip};

/// How the address of a simulator in this process begins.
const IN_MEMORY: &str = "memory://";

/// The longest delay before an unfenced read is repeated, which allows one repeat. Such a read tests
/// a connection or the lease, and its caller needs the verdict soon.
const BRIEF_PATIENCE: Duration = Duration::from_secs(3);

/// The transport to one API server.
pub(crate) struct ApiTransport {
    /// Read again when the login expires; `None` for a ready-made client.
    pub(crate) kubeconfig: Option<Connection>,
    /// With it, `kubeconfig` leads to the hub that keeps the login.
    pub(crate) hub_login: Option<HubLogin>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) time: ServerTime,
    pub(crate) read_your_writes: ReadYourWrites,
    pub(crate) address: String,
    /// The kubeconfig's `proxy-url`.
    pub(crate) proxy: Option<crate::http_client::ProxyServer>,
    /// See [`Settings::silence_limit`](crate::Settings::silence_limit).
    pub(crate) silence_limit: Option<Duration>,
    client: watch::Sender<ClientSource>,
    limiter: Arc<Limiter>,
    login_ended: Mutex<Option<LoginEnded>>,
    pub(crate) refusals: Refusals,
    pub(crate) listener: Arc<CallListener>,
    fence: RwLock<Option<Arc<Fence>>>,
    /// Our identity, once set.
    pub(crate) us: OnceLock<Holder>,
    /// What we took the lease with.
    pub(crate) claim: OnceLock<Claim>,
    /// The connection that this one was opened from; its fence applies too.
    parent: Option<Arc<Self>>,
    /// See [`Cluster::set_resting`](crate::Cluster::set_resting).
    is_resting: AtomicBool,
    is_read_only: AtomicBool,
}

/// The server no longer accepts the login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LoginEnded {
    pub(crate) since: Timestamp,
    /// The result of reloading the kubeconfig.
    pub(crate) note: Option<String>,
}

impl ApiTransport {
    pub(crate) fn new(
        kubeconfig: Option<Connection>,
        client: impl Into<ClientSource>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            kubeconfig,
            hub_login: None,
            limiter: Arc::default(),
            clock,
            time: ServerTime::default(),
            read_your_writes: ReadYourWrites::default(),
            address: IN_MEMORY.to_owned(),
            proxy: None,
            silence_limit: None,
            client: watch::Sender::new(client.into()),
            login_ended: Mutex::new(None),
            refusals: Refusals::default(),
            listener: Arc::default(),
            fence: RwLock::new(None),
            us: OnceLock::new(),
            claim: OnceLock::new(),
            parent: None,
            is_resting: AtomicBool::new(false),
            is_read_only: AtomicBool::new(false),
        }
    }

    /// A transport to another API server, with the clock, limits, listener and fence of `parent`.
    pub(crate) fn below(
        parent: &Arc<Self>,
        kubeconfig: Option<Connection>,
        client: impl Into<ClientSource>,
        address: String,
    ) -> Self {
        Self {
            address,
            silence_limit: parent.silence_limit,
            limiter: parent.limiter.clone(),
            listener: parent.listener.clone(),
            parent: Some(parent.clone()),
            ..Self::new(kubeconfig, client, parent.clock.clone())
        }
    }

    pub(crate) fn is_in_memory(&self) -> bool {
        self.address.starts_with(IN_MEMORY)
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.is_resting.load(Ordering::SeqCst)
    }

    pub(crate) fn set_resting(&self, is_resting: bool) {
        self.is_resting.store(is_resting, Ordering::SeqCst);
    }

    pub(crate) fn forbid_writes(&self) {
        self.is_read_only.store(true, Ordering::SeqCst);
    }

    fn check_writable(&self) -> Result<(), CallFailure> {
        if self.is_read_only.load(Ordering::SeqCst) {
            return Err(CallFailure::Fenced("this connection only reads".to_owned()));
        }
        self.parent.as_deref().map_or(Ok(()), Self::check_writable)
    }

    pub(crate) fn client(&self) -> Client {
        self.client.borrow().client()
    }

    pub(crate) fn source(&self) -> ClientSource {
        self.client.borrow().clone()
    }

    /// For watches. The receiver signals replacements.
    pub(crate) fn clients(&self) -> watch::Receiver<ClientSource> {
        self.client.subscribe()
    }

    /// Installs a new client, or the same one again to restart all watches.
    pub(crate) fn replace_client(&self, client: Option<ClientSource>) {
        self.client.send_modify(|current| {
            if let Some(client) = client {
                *current = client;
            }
        });
    }

    pub(crate) fn login_ended(&self) -> Option<LoginEnded> {
        self.login_ended.lock().clone()
    }

    pub(crate) fn note_login(&self, ended: bool) {
        let mut state = self.login_ended.lock();
        match (ended, state.is_some()) {
            (true, false) => {
                *state = Some(LoginEnded { since: self.clock.now(), note: None });
            }
            (false, _) => *state = None,
            (true, true) => {}
        }
    }

    pub(crate) fn note_renewal(&self, note: String) {
        if let Some(state) = &mut *self.login_ended.lock() {
            state.note = Some(note);
        }
    }

    /// Fences all subsequent writes.
    pub(crate) fn guard(&self, fence: Arc<Fence>) {
        *self.fence.write() = Some(fence);
    }

    /// Waits for the rate limiter.
    pub(crate) async fn admit_turn(&self) {
        self.limiter.admit(self.clock.as_ref()).await;
    }

    /// Waits for the rate limiter. A call on our lease never waits: behind other calls, renewals
    /// would come too late, and so would the check before each write.
    async fn throttle(&self, call: &ApiCall) {
        let is_on_lease = call.resource == Lease::RESOURCE.plural
            && call.namespace.as_deref() == Some(lease::NAMESPACE);
        if !is_on_lease {
            self.admit_turn().await;
        }
    }

    /// Makes one call and returns the response body. A write rejected by the fence is not sent.
    pub(crate) async fn exchange(
        &self,
        call: ApiCall,
        request: Request<Vec<u8>>,
    ) -> Result<Vec<u8>, CallError> {
        let client = self.client();
        // Rate-limit first: nothing may wait between the lease check and the send.
        self.throttle(&call).await;
        let passage = self.admit(&client, &call).await?;
        let sending = Sending::start(call.is_write() && !call.stores_nothing(), || {
            let server = self.parent.as_ref().map_or("", |_| &self.address);
            let target = format!("{}{}", server.trim_end_matches('/'), request.uri().path());
            let body = serde_json::from_slice(request.body()).ok();
            (request.method().to_string(), target, body)
        });
        let patience = self.silence_limit.unwrap_or(Duration::MAX);
        let outcome = self.answer(client, &call, request, patience).await;
        sending.answered(&outcome);
        if let Some(passage) = passage {
            passage.end(&outcome);
        }
        self.conclude(call, outcome)
    }

    /// Makes one unfenced call, optionally with a specific client, to test a renewed login before
    /// installing it.
    pub(crate) async fn exchange_unfenced(
        &self,
        client: Option<Client>,
        call: ApiCall,
        request: Request<Vec<u8>>,
    ) -> Result<Vec<u8>, CallError> {
        let client = client.unwrap_or_else(|| self.client());
        self.throttle(&call).await;
        let outcome = self.answer(client, &call, request, BRIEF_PATIENCE).await;
        self.conclude(call, outcome)
    }

    /// Calls a host or service that the simulator plays. As for a real one, the rate limit and the
    /// fence are the caller's to apply.
    pub(crate) async fn exchange_with_simulator(
        &self,
        call: ApiCall,
        request: Request<Vec<u8>>,
    ) -> Result<Vec<u8>, CallError> {
        let outcome = self.answer(self.client(), &call, request, Duration::ZERO).await;
        self.conclude(call, outcome)
    }

    fn conclude(
        &self,
        call: ApiCall,
        outcome: Result<Vec<u8>, CallFailure>,
    ) -> Result<Vec<u8>, CallError> {
        match outcome {
            Ok(body) => {
                self.listener.notify(&call, CallEvent::Answered);
                Ok(body)
            }
            Err(failure) => {
                let call = call.into();
                let error = CallError { call, failure };
                self.listener.notify(&error.call, CallEvent::Failed(&error));
                Err(error)
            }
        }
    }

    /// Checks a write against the fence, if any. Other calls always pass.
    pub(crate) async fn admit(
        &self,
        client: &Client,
        call: &ApiCall,
    ) -> Result<Option<WritePermit>, CallError> {
        if !call.is_write() || call.stores_nothing() {
            return Ok(None);
        }
        self.admit_write(client, call).await
    }

    /// Checks the leases, whatever the verb of the call. The innermost one's permit is returned:
    /// that is the lease whose next holder must wait for the write.
    pub(crate) fn admit_write<'a>(
        &'a self,
        client: &'a Client,
        call: &'a ApiCall,
    ) -> BoxFuture<'a, Result<Option<WritePermit>, CallError>> {
        Box::pin(async move {
            self.check_writable()
                .map_err(|failure| CallError { call: call.clone().into(), failure })?;
            let mut inherited = None;
            if let Some(parent) = &self.parent {
                let client = parent.client();
                inherited = parent.admit_write(&client, call).await?;
            }
            let own = self.check_own_fence(client, call).await;
            if matches!(own, Ok(None)) {
                return Ok(inherited);
            }
            if let Some(inherited) = inherited {
                inherited.end(&Ok(()));
            }
            own
        })
    }

    async fn check_own_fence(
        &self,
        client: &Client,
        call: &ApiCall,
    ) -> Result<Option<WritePermit>, CallError> {
        let fence = self.fence.read().clone();
        let Some(fence) = fence else { return Ok(None) };
        let read_lease = || {
            get_unfenced::<Lease>(self, Some(client.clone()), Some(lease::NAMESPACE), lease::NAME)
        };
        let patch_lease = |patch| self.patch_lease(client.clone(), patch);
        fence.admit(call, self.clock.as_ref(), &self.time, read_lease, patch_lease).await.map(Some)
    }

    async fn patch_lease(&self, client: Client, patch: serde_json::Value) -> Result<(), CallError> {
        let namespace = Some(lease::NAMESPACE);
        let call = call_on::<Lease>("patch", namespace, Some(lease::NAME));
        let params = PatchParams {
            field_manager: Some(crate::FIELD_MANAGER.to_owned()),
            ..PatchParams::default().validation_strict()
        };
        let url = <Lease as kube::Resource>::url_path(&(), namespace);
        let request = kube::core::Request::new(url)
            .patch(lease::NAME, &params, &Patch::Merge(patch))
            .map_err(|error| unreadable(&call, &error))?;
        let answer = self.exchange_unfenced(Some(client), call, request).await;
        answer.map(drop)
    }

    /// Records a call's outcome, and converts a transient 403 into a not-ready error.
    pub(crate) async fn judged<T>(
        &self,
        client: &Client,
        call: &ApiCall,
        outcome: Result<T, CallFailure>,
    ) -> Result<T, CallFailure> {
        match outcome {
            Err(CallFailure::Answered { status, .. })
                if status.code == 403
                    && !is_denial(&status)
                    && !self.refuses(client, call).await =>
            {
                Err(not_ready(&status))
            }
            Ok(answer) => {
                self.refusals.note_granted(call);
                Ok(answer)
            }
            Err(failure) => {
                if matches!(failure, CallFailure::NotSent(_) | CallFailure::Lost(_)) {
                    self.refusals.note_away(self.clock.now());
                }
                Err(failure)
            }
        }
    }

    /// Whether a 403 really means a missing permission.
    pub(crate) async fn refuses(&self, client: &Client, call: &ApiCall) -> bool {
        let ready = is_ready(client).await;
        self.refusals.is_final(call, ready, self.clock.now())
    }

    /// Boxed, because each activity has several of these futures inside its own.
    fn answer<'a>(
        &'a self,
        client: Client,
        call: &'a ApiCall,
        request: Request<Vec<u8>>,
        patience: Duration,
    ) -> BoxFuture<'a, Result<Vec<u8>, CallFailure>> {
        self.listener.notify(call, CallEvent::Sent);
        Box::pin(async move {
            let client = &client;
            let send = |request| async move {
                let outcome = self.send_once(client.clone(), request).await;
                self.judged(client, call, outcome).await
            };
            if request.method() != Method::GET {
                return send(request).await;
            }
            let read = || send(request.clone());
            repeat_if_lost(call, self.clock.as_ref(), patience, read).await
        })
    }

    pub(crate) async fn send_once(
        &self,
        client: Client,
        mut request: Request<Vec<u8>>,
    ) -> Result<Vec<u8>, CallFailure> {
        if request.method() != Method::GET {
            self.check_writable()?;
        }
        // A renewal of the lease is a read and a write, and they share one connection.
        if self.is_resting() && request.method() != Method::GET {
            let close = HeaderValue::from_static("close");
            request.headers_mut().insert(header::CONNECTION, close);
        }
        let silence = self.silence_limit.unwrap_or(CALL_LIMIT);
        let (parts, body) = round_trip(client, request, silence).await?.into_parts();
        let headers = &parts.headers;
        if let Some(date) = headers.get(header::DATE).and_then(|date| date.to_str().ok()) {
            self.time.note_date(date, self.clock.now(), self.clock.speed());
        }
        if parts.status.is_success() {
            Ok(body)
        } else {
            Err(refusal(parts.status, headers, &body))
        }
    }
}

pub(crate) fn call_on<K: View>(
    verb: &'static str,
    namespace: Option<&str>,
    name: Option<&str>,
) -> ApiCall {
    K::RESOURCE.call(verb, namespace, name)
}

/// Reads one object, using the candidate client if given; `None` if it does not exist.
pub(crate) async fn get_unfenced<K: View>(
    transport: &ApiTransport,
    candidate: Option<kube::Client>,
    namespace: Option<&str>,
    name: &str,
) -> Result<Option<K>, CallError> {
    get_part_unfenced(transport, candidate, namespace, name, Projection::Full).await
}

/// The same for a part of the object.
pub(crate) async fn get_part_unfenced<K: View>(
    transport: &ApiTransport,
    candidate: Option<kube::Client>,
    namespace: Option<&str>,
    name: &str,
    projection: Projection,
) -> Result<Option<K>, CallError> {
    let call = call_on::<K>("get", namespace, Some(name));
    let request = projection.get(K::RESOURCE, namespace, name);
    let request = request.map_err(|error| unreadable(&call, &error))?;
    match transport.exchange_unfenced(candidate, call.clone(), request).await {
        Ok(body) => ApiResponse::new(call, body)?.parse(K::from_json).map(Some),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) fn unreadable(call: &ApiCall, error: &dyn std::error::Error) -> CallError {
    CallError { call: call.clone().into(), failure: CallFailure::Unreadable(error.to_string()) }
}

/// How much of each object the server returns.
#[derive(Clone, Copy)]
pub(crate) enum Projection {
    Full,
    Metadata,
}

impl Projection {
    pub(crate) fn get(
        self,
        resource: ApiResource<'_>,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Request<Vec<u8>>, kube::core::request::Error> {
        let base = kube::core::Request::new(resource.path(namespace));
        match self {
            Self::Full => base.get(name, &GetParams::default()),
            Self::Metadata => base.get_metadata(name, &GetParams::default()),
        }
    }
}

/// The body of a successful call.
pub(crate) struct ApiResponse {
    call: ApiCall,
    body: String,
}

impl ApiResponse {
    pub(crate) fn new(call: ApiCall, body: Vec<u8>) -> Result<Self, CallError> {
        let body = String::from_utf8(body).map_err(|error| unreadable(&call, &error))?;
        Ok(Self { call, body })
    }

    pub(crate) fn parse<T>(
        &self,
        parser: impl FnOnce(&str) -> serde_json::Result<T>,
    ) -> Result<T, CallError> {
        parser(&self.body).map_err(|error| unreadable(&self.call, &error))
    }
}

#[cfg(test)]
mod tests;
