//! GET requests to probe targets and update services, bounded in time and size.
//!
//! They use the cluster's HTTP and TLS stack without its credentials. Redirects are not followed.

use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Limited};
use kube::client::Body;
use kube::{Client, Config};
use windlass_engine::secrets::REDACTED;

use crate::client::Cluster;
use crate::connect::error::root_cause;
use crate::error::ApiCall;

/// A running server accepts connections immediately.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// A large cluster's alerts take a few hundred kilobytes.
const MAX_RESPONSE_BYTES: usize = 8 * 1024 * 1024;

#[derive(Default)]
pub struct HttpGet<'a> {
    /// Scheme, host and port.
    pub server: Uri,
    /// Path and query.
    pub path: &'a str,
    pub accept: &'a str,
    pub limit: Duration,
    pub proxy: Option<Uri>,
    /// DER certificates to trust instead of the system's.
    pub authorities: Option<Vec<Vec<u8>>>,
    pub ca_file: Option<&'a str>,
    pub token_file: Option<&'a str>,
}

#[derive(Debug)]
pub struct HttpResponse {
    pub status: StatusCode,
    pub body: Vec<u8>,
}

impl Cluster {
    /// Returns the response whatever its status; the error says why there was none.
    pub fn http_get<'a>(
        &'a self,
        get: &'a HttpGet<'a>,
    ) -> BoxFuture<'a, Result<HttpResponse, String>> {
        let http = &self.external.http;
        Box::pin(async move {
            if let Some(path) = get.ca_file {
                http.check_ca_file(path)?;
            }
            let client = http.client(get.config()).await?;
            let token = match get.token_file {
                Some(path) => {
                    http.check_encrypted(self.plain_http(), &get.server.to_string())?;
                    http.read_token(path)?
                }
                None => None,
            };
            tokio::time::timeout(get.limit, get.exchange(client, token.as_deref()))
                .await
                .unwrap_or_else(|_| Err(format!("no answer within {} s", get.limit.as_secs())))
        })
    }

    /// Whether the API server itself serves `url`.
    pub fn serves(&self, url: &Uri) -> bool {
        self.external.http.is_api_server(&self.transport, url)
    }

    /// Reads JSON from a non-resource path of the API server. `name` identifies it in errors.
    pub async fn get_path(&self, name: &str, path: String) -> Result<Vec<u8>, String> {
        let request = Request::get(path)
            .header(header::ACCEPT, "application/json")
            .body(Vec::new());
        let request = request.map_err(|error| error.to_string())?;
        let call = ApiCall {
            verb: "get",
            group: String::new(),
            resource: name.to_owned(),
            namespace: None,
            name: None,
        };
        self.transport
            .exchange(call, request)
            .await
            .map_err(|error| error.to_string())
    }

    /// The proxy through which the API server is reached.
    pub fn proxy(&self) -> Option<&Uri> {
        self.transport.proxy.as_ref()
    }
}

impl HttpGet<'_> {
    fn config(&self) -> Config {
        let mut config = Config::new(self.server.clone());
        config.connect_timeout = Some(CONNECT_LIMIT);
        config.proxy_url.clone_from(&self.proxy);
        config.root_cert.clone_from(&self.authorities);
        config.root_cert_file = self.ca_file.map(PathBuf::from);
        config
    }

    async fn exchange(&self, client: Client, token: Option<&str>) -> Result<HttpResponse, String> {
        let request = Request::get(self.path)
            .header(header::ACCEPT, self.accept)
            .body(Body::empty());
        let mut request = request.map_err(|error| error.to_string())?;
        let Some(token) = token else {
            return send(client, request).await;
        };
        let mut bearer = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| "the token file has more than a token")?;
        bearer.set_sensitive(true);
        request.headers_mut().insert(header::AUTHORIZATION, bearer);
        let mut answer = send(client, request).await?;
        if !answer.status.is_success() {
            // An error response may echo the token.
            answer.body = String::from_utf8_lossy(&answer.body)
                .replace(token, REDACTED)
                .into_bytes();
        }
        Ok(answer)
    }
}

/// Sends a request and reads the response up to a limit.
async fn send(client: Client, request: Request<Body>) -> Result<HttpResponse, String> {
    let (parts, body) = client
        .send(request)
        .await
        .map_err(|error| root_cause(&error))?
        .into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES)
        .collect()
        .await
        .map_err(|error| {
            let cause: &(dyn std::error::Error + 'static) = error.as_ref();
            format!(
                "the answer was cut off or is larger than {MAX_RESPONSE_BYTES} bytes: {}",
                root_cause(cause)
            )
        })?;
    Ok(HttpResponse {
        status: parts.status,
        body: body.to_bytes().to_vec(),
    })
}
