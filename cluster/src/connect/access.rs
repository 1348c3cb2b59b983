//! Builds a client from a kubeconfig. The kube crate's config is fully resolved, so it reads and
//! runs nothing itself.

use std::sync::Arc;

use http::header::{self, HeaderValue, USER_AGENT};
use http::{Request, Response, Uri};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kube::client::{Body, ConfigExt as _};
use kube::config::{AuthInfo, AuthProviderConfig};
use kube::{Client, Config};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use secrecy::{ExposeSecret as _, SecretString};
use tower::{BoxError, Service as _, ServiceBuilder};

use crate::connect::client_source::ClientSource;
use crate::connect::compression::{self, LARGEST_RESPONSE, ResponseBody};
use crate::connect::error::{ConnectError, LoginError, root_cause};
use crate::connect::expiry::{LoginExpiry, OAUTH_TOKEN};
use crate::connect::kubeconfig::{
    ClusterEntry, ProviderEntry, ResolvedContext, UserEntry, content,
};
use crate::connect::login::TokenSource;
use crate::connect::plugin::Interactivity;
use crate::connect::secret::known_secret;
use crate::http_client::{self, Endpoint, HttpService, ProxyServer, Route, Trust, certificates};

/// The user agent, for the cluster's audit log and request counts.
const AGENT: &str = concat!("windlass/", env!("CARGO_PKG_VERSION"));

/// Everything needed to reach one API server.
pub(crate) struct ApiAccess {
    config: Config,
    /// The kubeconfig's `proxy-url`.
    pub(super) proxy: Option<ProxyServer>,
    trust: Trust,
    identity: Option<CertifiedKey>,
    pub(super) login: TokenSource,
}

impl ApiAccess {
    /// Reads the files that the kubeconfig references.
    pub(super) fn to(target: ResolvedContext) -> Result<Self, ConnectError> {
        let ResolvedContext { cluster, user, namespace } = target;
        let server = address(cluster.server.as_deref())?;
        let mut config = Config::new(server.clone());
        config.headers = vec![(USER_AGENT, HeaderValue::from_static(AGENT))];
        config.default_namespace = namespace.unwrap_or_else(|| "default".to_owned());
        config.disable_compression = cluster.disable_compression.unwrap_or(false);
        config.tls_server_name.clone_from(&cluster.tls_server_name);
        config.auth_info = AuthInfo {
            impersonate: user.impersonate.clone(),
            impersonate_uid: user.impersonate_uid.clone(),
            impersonate_groups: user.impersonate_groups.clone(),
            impersonate_user_extra: user.impersonate_extra.clone(),
            ..AuthInfo::default()
        };
        let mut trust = authorities(&cluster)?;
        if cluster.insecure_skip_tls_verify == Some(true) {
            trust = Trust::Unverified;
        }
        let proxy = cluster.proxy_url.as_deref().map(|url| ProxyServer::parse("proxy-url", url));
        let proxy = proxy.transpose().map_err(unusable)?;
        let mut access =
            Self { config, proxy, trust, identity: None, login: TokenSource::Tokenless };
        // Like kubectl, never send credentials unencrypted.
        if server.scheme_str() == Some("https") {
            access.log_in(&cluster, user)?;
        }
        Ok(access)
    }

    fn log_in(&mut self, cluster: &ClusterEntry, user: UserEntry) -> Result<(), ConnectError> {
        let certificate = content(
            "client-certificate",
            user.client_certificate_data.as_deref(),
            user.client_certificate.as_deref(),
        )?;
        let key =
            content("client-key", user.client_key_data.as_deref(), user.client_key.as_deref())?;
        if let (Some(certificate), Some(key)) = (certificate, key) {
            self.identity = Some(key_pair(&certificate, &key)?);
        }
        self.login = TokenSource::of(&user, cluster)?;
        self.config.auth_info.username = user.username;
        self.config.auth_info.password = user.password.map(known_secret);
        self.config.auth_info.auth_provider = user.auth_provider.map(provider);
        Ok(())
    }

    /// Whether authentication depends on pods. The API server validates `oc login` tokens through
    /// `openshift-oauth-apiserver`, but certificates and service account tokens by itself.
    pub(super) async fn needs_pods(&self) -> bool {
        let is_oauth = |token: SecretString| token.expose_secret().starts_with(OAUTH_TOKEN);
        self.identity.is_none()
            && self.login.token().await.is_ok_and(|token| token.is_some_and(is_oauth))
    }

    /// `None` if it has no end, or if a program renews it: a plugin, or one that writes a JWT file.
    pub(super) fn expiry(&self) -> Option<LoginExpiry> {
        match (&self.identity, &self.login) {
            (Some(identity), TokenSource::Tokenless) => {
                LoginExpiry::of_certificate(identity.cert.first()?)
            }
            (None, TokenSource::Token(token)) => {
                let token = token.expose_secret();
                LoginExpiry::of_oauth_token(token).or_else(|| LoginExpiry::of_jwt(token))
            }
            (None, TokenSource::File(file)) => {
                LoginExpiry::of_oauth_token(file.token().ok()?.expose_secret())
            }
            // The server accepts either of a certificate and a token.
            (Some(_), _) | (None, TokenSource::Tokenless | TokenSource::Plugin(_)) => None,
        }
    }

    pub(crate) async fn token(&self) -> Result<Option<SecretString>, ConnectError> {
        let token = self.login.token().await;
        token.map_err(ConnectError::NoCredentials)
    }

    pub(super) fn verifies_server(&self) -> bool {
        self.config.cluster_url.scheme_str() == Some("https")
            && !matches!(self.trust, Trust::Unverified)
    }

    /// The path of the server's address, without a trailing slash.
    pub(super) fn path(&self) -> &str {
        self.config.cluster_url.path().trim_end_matches('/')
    }

    pub(crate) fn server(&self) -> String {
        self.config.cluster_url.to_string().trim_end_matches('/').to_owned()
    }

    /// Builds an authenticated client. A login plugin runs immediately, so it can prompt the user.
    pub(super) async fn client(
        self,
        attendance: Interactivity,
    ) -> Result<ClientSource, ConnectError> {
        let expiry = self.expiry();
        let Self { config, proxy, trust, mut identity, login } = self;
        if let TokenSource::Plugin(plugin) = &login {
            let credentials = plugin
                .begin(attendance)
                .await
                .map_err(|error| ConnectError::NoCredentials(error.into()))?;
            if let Some((certificate, key)) = &credentials.certificate {
                identity = Some(key_pair(certificate.as_bytes(), key.expose_secret().as_bytes())?);
            }
        }
        // In a request, a fault of the file would pass for an ended login.
        if matches!(login, TokenSource::File(_)) {
            login.token().await.map_err(ConnectError::NoCredentials)?;
        }
        let namespace = config.default_namespace.clone();
        let wants_gzip = !config.disable_compression;
        let mut endpoint = Endpoint::new(config.cluster_url.clone(), trust);
        endpoint.route = proxy.map_or_default(Route::Through);
        endpoint.tls.identity = identity;
        endpoint.server_name.clone_from(&config.tls_server_name);
        // An auth-provider's command runs inside, and blocks.
        let built = tokio::task::spawn_blocking(move || {
            let service = ServiceBuilder::new()
                .option_layer(config.auth_layer()?)
                .layer(config.extra_headers_layer()?)
                .service(http_client::build(endpoint)?);
            Ok::<_, BoxError>(HttpService::new(service))
        })
        .await;
        let client = built.map_err(BoxError::from).flatten().map_err(|error| {
            match LoginError::behind(&*error) {
                Some(login) => ConnectError::NoCredentials(login),
                None => unusable(root_cause(&*error)),
            }
        })?;
        let login = Arc::new(login);
        let service = tower::service_fn(move |mut request: Request<Body>| {
            let is_read = compression::is_plain_read(&request);
            if is_read && wants_gzip {
                compression::accept_gzip(&mut request);
            }
            let response = authorized(client.clone(), login.clone(), request);
            async move {
                let boxed = |body: Incoming| ResponseBody::new(body.map_err(BoxError::from));
                let response = response.await?.map(boxed);
                Ok::<_, BoxError>(if is_read {
                    compression::decoded(response, LARGEST_RESPONSE)
                } else {
                    response
                })
            }
        });
        let source = ClientSource::new(move || Client::new(service.clone(), &namespace));
        Ok(source.expiring(expiry))
    }
}

async fn authorized(
    mut client: HttpService,
    login: Arc<TokenSource>,
    mut request: Request<Body>,
) -> Result<Response<Incoming>, BoxError> {
    tracing::debug!(method = %request.method(), uri = %request.uri(), "requesting");
    if let Some(token) = login.token().await? {
        let mut value = HeaderValue::try_from(format!("Bearer {}", token.expose_secret()))?;
        value.set_sensitive(true);
        request.headers_mut().insert(header::AUTHORIZATION, value);
    }
    std::future::poll_fn(|cx| client.poll_ready(cx)).await?;
    client.call(request).await.map_err(|error| match LoginError::behind(&*error) {
        // Errors get logged downstream, so one that quotes a program's output must stop here.
        Some(login) => login.into(),
        None => error,
    })
}

fn unusable(cause: impl Into<String>) -> ConnectError {
    ConnectError::BadKubeconfig { cause: cause.into() }
}

/// As in kubectl, an address without a scheme means plain HTTP.
pub(super) fn address(server: Option<&str>) -> Result<Uri, ConnectError> {
    let server = server.ok_or_else(|| unusable("its cluster has no server"))?;
    let whole = if server.contains("://") { server.to_owned() } else { format!("http://{server}") };
    whole
        .parse()
        .map_err(|error| unusable(format!("its server {server:?} is not a valid address: {error}")))
}

/// The trusted CAs, defaulting to the system's. An unreadable certificate is skipped if others
/// remain.
fn authorities(cluster: &ClusterEntry) -> Result<Trust, ConnectError> {
    let field = "certificate-authority";
    let text = content(
        field,
        cluster.certificate_authority_data.as_deref(),
        cluster.certificate_authority.as_deref(),
    )?;
    let Some(text) = text else { return Ok(Trust::System) };
    let readable =
        |certificate: &CertificateDer| RootCertStore::empty().add(certificate.clone()).is_ok();
    Trust::only(certificates(&text).filter(readable).collect())
        .ok_or_else(|| unusable(format!("there is no certificate in its {field}")))
}

fn key_pair(certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, ConnectError> {
    let chain: Vec<CertificateDer<'static>> = certificates(certificate).collect();
    if chain.is_empty() {
        return Err(unusable("there is no certificate in its client-certificate"));
    }
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|_| unusable("there is no private key in its client-key"))?;
    http_client::key_pair(chain, key).map_err(|error| {
        unusable(format!("its client-certificate and client-key can't be used: {error}"))
    })
}

fn provider(entry: ProviderEntry) -> AuthProviderConfig {
    let config =
        entry.config.into_iter().flatten().filter_map(|(key, value)| Some((key, value?))).collect();
    AuthProviderConfig {
        name: entry.name.unwrap_or_default(),
        config,
        ..AuthProviderConfig::default()
    }
}
