//! POSTs to a secret address. Redirects are not followed.

use std::error::Error;
use std::time::Duration;

use chrono::{DateTime, Utc};
use http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use http::uri::PathAndQuery;
use http::{Request, StatusCode, Uri};
use kube::client::Body;
use windlass_cluster::http_client::{Endpoint, ProxyRules, Trust};
use windlass_cluster::{PlainHttp, root_cause};
use windlass_engine::secrets::REDACTED;

const AGENT: &str = concat!("windlass/", env!("CARGO_PKG_VERSION"));

/// The wait after a 429 that names none.
const DEFAULT_THROTTLE: Duration = Duration::from_secs(30);

/// Limits `Retry-After`, so that one wrong answer can't silence a target for the night.
pub(super) const LONGEST_THROTTLE: Duration = Duration::from_hours(1);
const SHORTEST_THROTTLE: Duration = Duration::from_secs(1);

/// Why a message was not delivered. No text in it contains the address.
#[derive(Clone)]
pub(super) enum SendError {
    Failed(String),
    /// A command was not started, or did not exit by itself.
    Aborted(String),
    /// The receiver wants no message for this long.
    Throttled(StatusCode, Duration),
    /// The receiver wants no more messages.
    Gone,
}

/// A webhook's address. It is a credential, so it has neither `Debug` nor `Display`.
pub struct WebhookAddress {
    server: Uri,
    path: PathAndQuery,
}

impl WebhookAddress {
    /// Checks an address and the proxy that the environment names for it. The error quotes neither.
    pub fn parse(text: &str, plain_http: &PlainHttp) -> Result<Self, String> {
        let invalid = || "the url is not an https:// or http:// address".to_owned();
        let url: Uri = text.parse().map_err(|_| invalid())?;
        let (Some(scheme @ ("https" | "http")), Some(authority)) =
            (url.scheme_str(), url.authority())
        else {
            return Err(invalid());
        };
        if authority.as_str().contains('@') {
            return Err("the url has a user or password, which is not supported".to_owned());
        }
        plain_http.check(text).map_err(|_| {
            "the url is not encrypted; use https://, or name its host with --allow-http".to_owned()
        })?;
        ProxyRules::of_environment().proxy_for(&url)?;
        let query = url.query().map_or_default(|query| format!("?{query}"));
        Ok(Self {
            server: format!("{scheme}://{authority}").parse().map_err(|_| invalid())?,
            path: format!("{}{query}", url.path()).parse().map_err(|_| invalid())?,
        })
    }

    pub(super) async fn post(
        &self,
        media: &str,
        headers: Vec<(&str, String)>,
        body: String,
        limit: Duration,
    ) -> Result<(), SendError> {
        let mut request =
            Request::post(self.path.as_str()).header(CONTENT_TYPE, media).header(USER_AGENT, AGENT);
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let request = request.body(Body::from(body.into_bytes()));
        let request = request.map_err(|error| self.failure(&error))?;
        let silence = || SendError::Failed(format!("no answer within {} s", limit.as_secs()));
        let answer = tokio::time::timeout(limit, self.exchange(request)).await;
        answer.map_err(|_| silence())?
    }

    /// Never reads the answer's body, which may echo the address.
    async fn exchange(&self, request: Request<Body>) -> Result<(), SendError> {
        let endpoint = Endpoint::new(self.server.clone(), Trust::System);
        let client = endpoint.client().await.map_err(SendError::Failed)?;
        let answer = client.send(request).await.map_err(|error| self.failure(&error))?;
        let status = answer.status();
        let wait = answer.headers().get(RETRY_AFTER);
        let wait = wait.and_then(|value| retry_after(value.to_str().ok()?));
        Err(match (status, wait) {
            _ if status.is_success() => return Ok(()),
            _ if status.is_redirection() => {
                SendError::Failed(format!("it answered {status}, and redirects are not followed"))
            }
            (StatusCode::GONE, _) => SendError::Gone,
            (_, Some(wait)) => SendError::Throttled(status, wait),
            (StatusCode::TOO_MANY_REQUESTS, None) => SendError::Throttled(status, DEFAULT_THROTTLE),
            (_, None) => SendError::Failed(format!("it answered {status}")),
        })
    }

    fn failure(&self, error: &(dyn Error + 'static)) -> SendError {
        let cause = root_cause(error);
        // A certificate error names the host.
        SendError::Failed(match self.server.host() {
            Some(host) => cause.replace(host, REDACTED),
            None => cause,
        })
    }
}

/// Reads a number of seconds or an HTTP date.
fn retry_after(text: &str) -> Option<Duration> {
    let wait = if let Ok(seconds) = text.trim().parse() {
        Duration::from_secs(seconds)
    } else {
        let until = DateTime::parse_from_rfc2822(text).ok()?;
        (until.to_utc() - Utc::now()).to_std().unwrap_or_default()
    };
    Some(wait.clamp(SHORTEST_THROTTLE, LONGEST_THROTTLE))
}
