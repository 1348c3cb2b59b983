//! Requests to probe targets, update services and the like, bounded in time and size.
//!
//! They do not carry the cluster's credentials. Redirects are not followed.

use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Limited};
use kube::Client;
use kube::client::Body;
use windlass_engine::secrets::REDACTED;

use crate::client::Cluster;
use crate::connect::error::{root_cause, sending_failed};
use crate::error::{ApiCall, CallFailure};
use crate::http_client::{Endpoint, ProxyServer, Route, Trust};
use crate::token::BearerToken;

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
    /// GET by default.
    pub method: Method,
    pub headers: &'a [(&'a str, &'a str)],
    pub body: Option<&'a [u8]>,
    pub limit: Duration,
    pub route: Route,
    pub trust: Trust,
    pub token_file: Option<&'a str>,
    /// Instead of a file's.
    pub token: Option<&'a BearerToken>,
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
        Box::pin(async move {
            let sent = self.http_send(get).await;
            sent.map_err(|failure| why_unanswered(&failure))
        })
    }

    /// The same for a caller that must know whether the request may have arrived. Not fenced.
    pub fn http_send<'a>(
        &'a self,
        get: &'a HttpGet<'a>,
    ) -> BoxFuture<'a, Result<HttpResponse, CallFailure>> {
        let http = &self.external.http;
        let prepare = async move {
            let client = http.client(get.endpoint()).await?;
            if get.token_file.is_some() || get.token.is_some() {
                http.check_encrypted(self.plain_http(), &get.server.to_string())?;
            }
            let token = match get.token_file {
                Some(path) => http.read_token(path)?,
                None => get.token.map(|token| token.expose().to_owned()),
            };
            Ok((client, get.request(token.as_deref())?, token))
        };
        Box::pin(async move {
            let (client, request, token) = prepare.await.map_err(CallFailure::NotSent)?;
            let answer = tokio::time::timeout(get.limit, send(client, request)).await;
            let mut answer = answer.map_err(|_| CallFailure::TimedOut(get.limit))??;
            // A response may echo the token. A short one could be any word of a good answer.
            let is_hidden = |token: &String| !answer.status.is_success() || token.len() >= 8;
            if let Some(token) = token.filter(is_hidden) {
                let text = String::from_utf8_lossy(&answer.body);
                answer.body = text.replace(&token, REDACTED).into_bytes();
            }
            Ok(answer)
        })
    }

    /// Whether the API server itself serves `url`.
    pub fn serves(&self, url: &Uri) -> bool {
        self.external.http.is_api_server(&self.transport, url)
    }

    /// Reads JSON from a non-resource path of the API server. `name` identifies it in errors.
    pub async fn get_path(&self, name: &str, path: String) -> Result<Vec<u8>, String> {
        let request =
            Request::get(path).header(header::ACCEPT, "application/json").body(Vec::new());
        let request = request.map_err(|error| error.to_string())?;
        let call = ApiCall {
            verb: "get",
            group: String::new(),
            resource: name.to_owned(),
            namespace: None,
            name: None,
        };
        self.transport.exchange(call, request).await.map_err(|error| error.to_string())
    }

    /// The `proxy-url` of the cluster's kubeconfig.
    pub fn proxy(&self) -> Option<&ProxyServer> {
        self.transport.proxy.as_ref()
    }
}

impl HttpGet<'_> {
    fn endpoint(&self) -> Endpoint {
        Endpoint {
            route: self.route.clone(),
            connect_limit: CONNECT_LIMIT,
            ..Endpoint::new(self.server.clone(), self.trust.clone())
        }
    }

    fn request(&self, token: Option<&str>) -> Result<Request<Body>, String> {
        let mut request = Request::builder()
            .method(self.method.clone())
            .uri(self.path)
            .header(header::ACCEPT, self.accept);
        for (name, value) in self.headers {
            request = request.header(*name, *value);
        }
        if let Some(token) = token {
            let mut bearer = HeaderValue::try_from(format!("Bearer {token}"))
                .map_err(|_| "the token file has more than a token")?;
            bearer.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, bearer);
        }
        let body = self.body.map_or_else(Body::empty, |it| it.to_vec().into());
        request.body(body).map_err(|error| error.to_string())
    }
}

/// Why [`Cluster::http_send`] got no response.
pub fn why_unanswered(failure: &CallFailure) -> String {
    match failure {
        CallFailure::TimedOut(limit) => format!("no answer within {} s", limit.as_secs()),
        CallFailure::Answered { status, .. } => status.message.clone(),
        CallFailure::NotSent(cause)
        | CallFailure::Lost(cause)
        | CallFailure::NoCredentials(cause)
        | CallFailure::Fenced(cause)
        | CallFailure::Unreadable(cause) => cause.clone(),
    }
}

/// Sends a request and reads the response up to a limit.
async fn send(client: Client, request: Request<Body>) -> Result<HttpResponse, CallFailure> {
    let (parts, body) =
        client.send(request).await.map_err(|error| sending_failed(&error))?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(|error| {
        let cause: &(dyn std::error::Error + 'static) = error.as_ref();
        CallFailure::Lost(format!(
            "the answer was cut off or is larger than {MAX_RESPONSE_BYTES} bytes: {}",
            root_cause(cause)
        ))
    })?;
    Ok(HttpResponse { status: parts.status, body: body.to_bytes().to_vec() })
}
