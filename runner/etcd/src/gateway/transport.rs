//! Connections to the members, on the I/O thread.
//!
//! This client shares its TLS settings with all others, but has its own pool and uses no proxy. It
//! must know whether a request that timed out was sent, and hyper's pool does not tell that.

use std::future::Future;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use windlass_cluster::root_cause;

use super::failure::GatewayFailure;
use crate::address::host_of;
use crate::error::{ErrorText, EtcdError, EtcdResult};

/// Holds a full page of the largest commits, in base64.
pub(super) const MAX_REPLY_BYTES: usize = 256 << 20;

/// Enough for a worker's appends, renewals, notes and a few readers.
const MAX_IDLE_CONNECTIONS: usize = 8;

pub(super) type GatewayResult<T> = Result<T, GatewayFailure>;
type RequestSender = SendRequest<Full<Bytes>>;

/// Runs futures for blocking callers, which may themselves be inside a runtime.
#[derive(Clone)]
pub(super) struct IoThread {
    runtime: tokio::runtime::Handle,
    /// The thread ends when the last clone is dropped.
    _alive: Arc<oneshot::Sender<()>>,
}

impl IoThread {
    pub(super) fn start() -> EtcdResult<Self> {
        let (alive, dropped) = oneshot::channel::<()>();
        let (started, handle) = mpsc::channel();
        let serve = move || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            match builder.enable_all().build() {
                Ok(runtime) => {
                    drop(started.send(Ok(runtime.handle().clone())));
                    let _closed = runtime.block_on(dropped);
                }
                Err(error) => drop(started.send(Err(error))),
            }
        };
        let runtime = std::thread::Builder::new()
            .name("etcd-io".to_owned())
            .spawn(serve)
            .and_then(|_| handle.recv().map_err(std::io::Error::other)?)
            .map_err(|error| {
                EtcdError::Rejected(ErrorText::new(format!("no thread can be started: {error}")))
            })?;
        Ok(Self { runtime, _alive: Arc::new(alive) })
    }

    pub(super) fn run<T: Send + 'static>(
        &self,
        future: impl Future<Output = GatewayResult<T>> + Send + 'static,
    ) -> GatewayResult<T> {
        let (done, result) = mpsc::sync_channel(1);
        self.runtime.spawn(async move { drop(done.send(future.await)) });
        result.recv().map_err(|_| GatewayFailure::Unknown("the I/O thread has ended".to_owned()))?
    }
}

pub(super) struct GatewayPost {
    pub(super) path: &'static str,
    pub(super) body: Bytes,
    pub(super) token: Option<HeaderValue>,
    /// The limit for connecting, for the reply's start, and for each pause within it.
    pub(super) time_limit: Duration,
}

pub(super) struct GatewayEndpoint {
    pub(super) address: String,
    tls: Option<TlsConnector>,
    idle: Mutex<Vec<RequestSender>>,
}

impl GatewayEndpoint {
    pub(super) fn new(address: &str, tls: Option<TlsConnector>) -> Self {
        Self { address: address.to_owned(), tls, idle: Mutex::default() }
    }

    /// The body of a successful reply.
    pub(super) async fn call(self: Arc<Self>, post: GatewayPost) -> GatewayResult<Vec<u8>> {
        let (sender, response) = self.send(&post).await?;
        let status = response.status();
        let body = collect(response.into_body(), post.time_limit).await?;
        let mut idle = self.idle();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push(sender);
        }
        if status != StatusCode::OK {
            return Err(GatewayFailure::of_reply(status, &body));
        }
        Ok(body)
    }

    /// The start of a successful reply, which keeps its connection.
    pub(super) async fn open(self: Arc<Self>, post: GatewayPost) -> GatewayResult<Incoming> {
        let (_, response) = self.send(&post).await?;
        let status = response.status();
        if status != StatusCode::OK {
            let body = collect(response.into_body(), post.time_limit).await?;
            return Err(GatewayFailure::of_reply(status, &body));
        }
        Ok(response.into_body())
    }

    pub(super) fn close_idle(&self) {
        self.idle().clear();
    }

    fn idle(&self) -> MutexGuard<'_, Vec<RequestSender>> {
        self.idle.lock()
    }

    async fn send(&self, post: &GatewayPost) -> GatewayResult<(RequestSender, Response<Incoming>)> {
        let mut request = Request::post(post.path)
            .header(header::HOST, &self.address)
            .header(header::CONTENT_TYPE, "application/json")
            // Without this, a member that has lost its quorum stays silent.
            .header("grpc-metadata-hasleader", "true");
        if let Some(token) = &post.token {
            request = request.header(header::AUTHORIZATION, token);
        }
        let request = request
            .body(Full::new(post.body.clone()))
            .map_err(|error| GatewayFailure::NotSent(error.to_string()))?;
        let mut sender = timeout(post.time_limit, self.sender())
            .await
            .map_err(|_| GatewayFailure::NotSent("connecting timed out".to_owned()))??;
        let response = timeout(post.time_limit, sender.send_request(request))
            .await
            .map_err(|_| silent(post.time_limit))?
            .map_err(|error| self.broken(&error))?;
        Ok((sender, response))
    }

    async fn sender(&self) -> GatewayResult<RequestSender> {
        loop {
            let Some(mut sender) = self.idle().pop() else {
                break;
            };
            if sender.ready().await.is_ok() {
                return Ok(sender);
            }
        }
        let not_sent = |error: std::io::Error| GatewayFailure::NotSent(error.to_string());
        let stream = TcpStream::connect(&self.address).await.map_err(not_sent)?;
        stream.set_nodelay(true).map_err(not_sent)?;
        let Some(tls) = &self.tls else {
            return handshake(stream).await;
        };
        let name = ServerName::try_from(host_of(&self.address).to_owned())
            .map_err(|error| GatewayFailure::NotSent(error.to_string()))?;
        let stream = tls.connect(name, stream).await.map_err(|error| {
            GatewayFailure::NotSent(format!(
                "TLS failed: {error}; check ETCDCTL_CACERT, that the member's certificate names \
                 this host, and that it serves TLS"
            ))
        })?;
        handshake(stream).await
    }

    fn broken(&self, error: &hyper::Error) -> GatewayFailure {
        let cause = root_cause(error);
        // In TLS 1.3 a client learns only after its first write that its certificate was refused.
        if cause.contains("fatal alert") {
            return GatewayFailure::NotSent(format!(
                "TLS failed: {cause}; check ETCDCTL_CERT and ETCDCTL_KEY"
            ));
        }
        let advice = if self.tls.is_some() {
            "if it demands a client certificate, check ETCDCTL_CERT and ETCDCTL_KEY"
        } else {
            "if it serves TLS, set ETCDCTL_CACERT"
        };
        GatewayFailure::Unknown(format!("{cause}; {advice}"))
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> GatewayResult<RequestSender> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| GatewayFailure::NotSent(root_cause(&error)))?;
    // A connection's error also reaches the request that is using it.
    tokio::spawn(connection);
    Ok(sender)
}

async fn collect(mut body: Incoming, time_limit: Duration) -> GatewayResult<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(frame) =
        timeout(time_limit, body.frame()).await.map_err(|_| silent(time_limit))?
    {
        let frame = frame.map_err(|error| GatewayFailure::Unknown(root_cause(&error)))?;
        if let Some(data) = frame.data_ref() {
            bytes.extend_from_slice(data);
        }
        if bytes.len() > MAX_REPLY_BYTES {
            return Err(oversized());
        }
    }
    Ok(bytes)
}

fn oversized() -> GatewayFailure {
    GatewayFailure::Unknown(format!("its reply is over {} MiB", MAX_REPLY_BYTES >> 20))
}

fn silent(time_limit: Duration) -> GatewayFailure {
    GatewayFailure::Unknown(format!("no reply within {} s", time_limit.as_secs()))
}
