//! Builds every HTTP client that windlass uses, so that all of them choose a proxy and verify a
//! certificate by the same rules.
//!
//! A caller describes one server with an [`Endpoint`], and gets a client for it. The client sends
//! each request once and follows no redirect, because retries belong to the engine, which records
//! them. `tests/tests/system/http_clients.rs` rejects any other way to build a client.

mod connection;
mod proxy;
mod tls;
mod tls_sessions;

use std::sync::Arc;
use std::time::Duration;

use http::header::PROXY_AUTHORIZATION;
use http::uri::Scheme;
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::rt::TokioExecutor;
use kube::client::Body;
use kube::client::middleware::BaseUriLayer;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Layer as _, ServiceExt as _};

use self::connection::{Connector, Stream, boxed};
use self::proxy::ProxyProtocol;
pub use self::proxy::{ProxyRules, ProxyServer, Route};
pub use self::tls::{TlsSettings, Trust, certificates, key_pair};
pub use crate::connect::certificate::UNKNOWN_AUTHORITY;
use crate::connect::error::root_cause;

/// A running server accepts a connection immediately.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Firewalls silently drop idle connections.
const KEEPALIVE: Duration = Duration::from_secs(30);

pub(crate) type HttpService = BoxCloneSyncService<Request<Body>, Response<Incoming>, BoxError>;

/// One server, and how to reach and verify it.
pub struct Endpoint {
    /// The scheme, host and port. A path is put in front of the path of every request.
    pub server: Uri,
    pub route: Route,
    pub tls: TlsSettings,
    /// Overrides the name that the server's certificate must have.
    pub server_name: Option<String>,
    /// Includes the handshakes with the proxy and for TLS.
    pub connect_limit: Duration,
}

impl Endpoint {
    /// Uses the environment's proxy, and no client certificate.
    pub fn new(server: Uri, trust: Trust) -> Self {
        Self {
            server,
            route: Route::Environment,
            tls: TlsSettings { trust, identity: None },
            server_name: None,
            connect_limit: CONNECT_LIMIT,
        }
    }

    /// Builds a client without blocking the runtime. Nothing is sent yet.
    pub async fn client(self) -> Result<kube::Client, String> {
        let built = tokio::task::spawn_blocking(move || build(self)).await;
        let service = built.map_err(BoxError::from).flatten();
        Ok(kube::Client::new(service.map_err(|error| root_cause(&*error))?, "default"))
    }
}

/// The one function that builds a client. It blocks while it reads certificates.
pub(crate) fn build(endpoint: Endpoint) -> Result<HttpService, BoxError> {
    let Endpoint { server, route, tls, server_name, connect_limit } = endpoint;
    let proxy = route.proxy_for(&server)?;
    let protocol = proxy.as_ref().map(|proxy| proxy.protocol);
    let is_encrypted = server.scheme() == Some(&Scheme::HTTPS);
    // As in Go, a proxy that speaks TLS is verified with the same settings as the server.
    let needs_tls = is_encrypted || protocol == Some(ProxyProtocol::Https);
    let tls = needs_tls.then(|| tls.config()).transpose()?.map(Arc::new);

    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_keepalive(Some(KEEPALIVE));
    let mut proxy_authorization = None;
    let mut connector = match proxy {
        None => boxed(tcp),
        Some(proxy) if proxy.protocol == ProxyProtocol::Socks5 => socks(&proxy, tcp),
        Some(proxy) => {
            let to_proxy = match tls.clone() {
                Some(tls) => boxed(HttpsConnector::from((tcp, tls))),
                None => boxed(tcp),
            };
            if is_encrypted {
                tunnel(&proxy, to_proxy)
            } else {
                proxy_authorization = proxy.authorization();
                forward(&proxy, to_proxy)
            }
        }
    };
    if let Some(tls) = tls.filter(|_| is_encrypted) {
        connector = encrypt(connector, Arc::unwrap_or_clone(tls), server_name)?;
    }
    let mut connector = TimeoutConnector::new(connector);
    connector.set_connect_timeout(Some(connect_limit));

    let client: legacy::Client<_, Body> =
        legacy::Client::builder(TokioExecutor::new()).build(connector);
    let client = client.map_err(BoxError::from).map_request(move |mut request: Request<Body>| {
        if let Some(value) = &proxy_authorization {
            request.headers_mut().insert(PROXY_AUTHORIZATION, value.clone());
        }
        request
    });
    Ok(HttpService::new(BaseUriLayer::new(server).layer(client)))
}

fn socks(proxy: &ProxyServer, tcp: HttpConnector) -> Connector {
    let mut socks = SocksV5::new(proxy.address.clone(), tcp);
    if let Some((user, password)) = proxy.credentials.clone() {
        socks = socks.with_auth(user, password);
    }
    naming(proxy, boxed(socks))
}

/// Asks the proxy for a tunnel with `CONNECT`. Only that request has the proxy's credentials.
fn tunnel(proxy: &ProxyServer, to_proxy: Connector) -> Connector {
    let mut tunnel = Tunnel::new(proxy.address.clone(), to_proxy);
    if let Some(value) = proxy.authorization() {
        tunnel = tunnel.with_auth(value);
    }
    naming(proxy, boxed(tunnel))
}

/// Sends each request to the proxy with its whole URL. Many proxies allow tunnels only to port 443,
/// so an `http://` request can't use one.
fn forward(proxy: &ProxyServer, to_proxy: Connector) -> Connector {
    let address = proxy.address.clone();
    let to_proxy = to_proxy.map_request(move |_: Uri| address.clone());
    naming(proxy, Connector::new(to_proxy.map_response(Stream::forwarding)))
}

/// Names the proxy in errors. Only the innermost error is shown, so the new one has no source.
fn naming(proxy: &ProxyServer, connector: Connector) -> Connector {
    let address = proxy.address.authority().map_or_default(ToString::to_string);
    Connector::new(connector.map_err(move |error: BoxError| {
        BoxError::from(format!("proxy {address}: {}", root_cause(&*error)))
    }))
}

fn encrypt(
    connector: Connector,
    tls: ClientConfig,
    server_name: Option<String>,
) -> Result<Connector, BoxError> {
    let mut https = HttpsConnectorBuilder::new().with_tls_config(tls).https_only();
    if let Some(name) = server_name {
        let name = FixedServerNameResolver::new(ServerName::try_from(name)?);
        https = https.with_server_name_resolver(name);
    }
    Ok(boxed(https.enable_http1().wrap_connector(connector)))
}

#[cfg(test)]
mod tests;
