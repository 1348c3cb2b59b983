//! The client's transport: proxy and trusted certificates.

use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper::rt::{Read, Write};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioExecutor;
use kube::Config;
use kube::client::{Body, ConfigExt as _};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tower::util::{BoxCloneSyncService, MapErr};
use tower::{BoxError, Service, ServiceBuilder, ServiceExt as _};

use super::error::root_cause;
use super::tls_sessions::LastTlsSessions;

/// Connect timeout; a running server accepts immediately.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Keepalive interval: firewalls silently drop idle connections.
const KEEPALIVE: Duration = Duration::from_secs(30);

pub(super) type HttpClient = BoxCloneSyncService<Request<Body>, Response<Incoming>, BoxError>;

/// Connection settings beyond the client config.
pub(super) struct ServerRoute {
    pub(super) proxy: Option<Intercept>,
    /// The client certificate.
    pub(super) identity: Option<CertifiedKey>,
}

/// A client for this server, without tokens.
pub(super) fn client(config: &Config, route: ServerRoute) -> Result<HttpClient, BoxError> {
    let ServerRoute { proxy, identity } = route;
    let tls = tls(config, identity)?;
    let mut http = HttpConnector::new();
    http.enforce_http(false);
    http.set_nodelay(true);
    http.set_keepalive(Some(KEEPALIVE));
    let Some(proxy) = proxy else {
        return over(http, tls, config);
    };
    let uri = proxy.uri().clone();
    let address = uri.authority().map_or_default(ToString::to_string);
    match uri.scheme_str().unwrap_or_default() {
        "http" => over(MapErr::new(tunnel(&proxy, http), blame(address)), tls, config),
        "https" => {
            let tunnel = tunnel(&proxy, HttpsConnector::from((http, tls.clone())));
            over(MapErr::new(tunnel, blame(address)), tls, config)
        }
        "socks5" | "socks5h" => {
            let socks = SocksV5::new(uri, http);
            let login =
                proxy.raw_auth().map(|(user, password)| (user.to_owned(), password.to_owned()));
            let socks = login.map_or_else(
                || socks.clone(),
                |(user, password)| socks.clone().with_auth(user, password),
            );
            over(MapErr::new(socks, blame(address)), tls, config)
        }
        other => Err(format!("{other} proxies are not supported").into()),
    }
}

/// Names the proxy in an error. Only the innermost error is shown, so the new one has no source.
fn blame<E: Into<BoxError>>(address: String) -> impl Fn(E) -> BoxError + Clone {
    move |error: E| {
        let error: BoxError = error.into();
        format!("proxy {address}: {}", root_cause(&*error)).into()
    }
}

fn tunnel<C>(proxy: &Intercept, connector: C) -> Tunnel<C> {
    let tunnel = Tunnel::new(proxy.uri().clone(), connector);
    match proxy.basic_auth() {
        Some(login) => tunnel.with_auth(login.clone()),
        None => tunnel,
    }
}

fn over<C>(connector: C, tls: Arc<ClientConfig>, config: &Config) -> Result<HttpClient, BoxError>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let mut https =
        HttpsConnectorBuilder::new().with_tls_config(Arc::unwrap_or_clone(tls)).https_or_http();
    if let Some(name) = &config.tls_server_name {
        https = https.with_server_name_resolver(FixedServerNameResolver::new(
            ServerName::try_from(name.clone())?,
        ));
    }
    let mut connector = TimeoutConnector::new(https.enable_http1().wrap_connector(connector));
    connector.set_connect_timeout(Some(CONNECT_LIMIT));
    let http: legacy::Client<_, Body> =
        legacy::Client::builder(TokioExecutor::new()).build(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .service(http.map_err(BoxError::from));
    Ok(HttpClient::new(service))
}

fn tls(config: &Config, identity: Option<CertifiedKey>) -> Result<Arc<ClientConfig>, BoxError> {
    let mut tls = config.rustls_client_config()?;
    tls.resumption = Resumption::store(Arc::new(LastTlsSessions::default()));
    if let (Some(roots), false) = (&config.root_cert, config.accept_invalid_certs) {
        tls.dangerous().set_certificate_verifier(Arc::new(CertificateVerifier::new(roots)?));
    }
    if let Some(identity) = identity {
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
    }
    Ok(Arc::new(tls))
}

/// Trusts certificates signed by the configured CAs and, like Go, a configured certificate itself,
/// whatever its purpose.
#[derive(Debug)]
pub(super) struct CertificateVerifier {
    named: Vec<CertificateDer<'static>>,
    signed: Arc<WebPkiServerVerifier>,
}

impl CertificateVerifier {
    pub(super) fn new(roots: &[Vec<u8>]) -> Result<Self, BoxError> {
        let named: Vec<CertificateDer<'static>> =
            roots.iter().cloned().map(CertificateDer::from).collect();
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(named.iter().cloned());
        Ok(Self {
            named,
            signed: WebPkiServerVerifier::builder_with_provider(Arc::new(store), crypto_provider())
                .build()?,
        })
    }
}

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
pub(super) fn crypto_provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.signed.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        ) {
            // Validity dates are checked before either error is returned.
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::Other(_),
            )) if self.named.contains(end_entity) => {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}
