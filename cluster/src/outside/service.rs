//! Requests to one HTTP server, bounded in time and size. Redirects are not followed.

use std::time::Duration;

use futures::FutureExt as _;
use http::{HeaderMap, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use kube::Client;
use kube::client::Body;
use serde_json::Value;

use super::{Outside, simulated};
use crate::client::Cluster;
use crate::command::within;
use crate::connect::error::{root_cause, sending_failed};
use crate::error::{ApiCall, CallError, CallFailure};
use crate::http_client::{Endpoint, Trust};
use crate::sent::Sending;

/// Real time, and enough for the largest response over a slow link.
const RESPONSE_LIMIT: Duration = Duration::from_secs(120);
/// The manifests of a release take a few megabytes.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// A server. Its connections are kept between requests.
#[derive(Clone)]
pub struct Service<'a> {
    cluster: &'a Cluster,
    origin: String,
    /// `None` if the simulator plays it.
    client: Option<Client>,
}

/// A response, successful or not.
pub struct ServiceResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

/// In a request's extensions: the response's body is not read, however large it is.
#[derive(Clone, Copy)]
pub struct SkipBody;

impl<'a> Outside<'a> {
    /// The server of `url`, whose path does not count. Nothing is sent yet.
    pub async fn service(self, url: &str, trust: Trust) -> Result<Service<'a>, String> {
        let invalid = || "the address is not valid; write it as in https://HOST:PORT".to_owned();
        let url: Uri = url.parse().map_err(|_| invalid())?;
        let scheme = url.scheme_str().ok_or_else(invalid)?;
        let authority = url.authority().filter(|it| !it.as_str().contains('@'));
        let origin = format!("{scheme}://{}", authority.ok_or_else(invalid)?);
        let mut client = None;
        if !self.is_simulated() {
            let endpoint = Endpoint::new(origin.parse().map_err(|_| invalid())?, trust);
            client = Some(endpoint.client().await?);
        }
        Ok(Service { cluster: self.cluster, origin, client })
    }
}

impl Service<'_> {
    /// Scheme, host and port.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Refuses to send it a login unencrypted, unless the user allowed that.
    pub fn check_encrypted(&self) -> Result<(), String> {
        self.cluster.plain_http().check(&self.origin)
    }

    /// Sends a request that changes nothing, or only opens a session. Its URI is a path.
    pub async fn read(&self, request: Request<Vec<u8>>) -> Result<ServiceResponse, CallError> {
        let outcome = self.send(request).boxed().await;
        outcome.map_err(|failure| CallError { call: self.call("get").into(), failure })
    }

    /// Sends a request behind the fence. The history gets `shown` in place of its body.
    pub async fn write(
        &self,
        request: Request<Vec<u8>>,
        shown: Value,
    ) -> Result<ServiceResponse, CallError> {
        let operation = self.send_recorded(request, shown);
        let call = self.call("create");
        self.cluster.fenced(call, None, operation).boxed().await
    }

    /// The same, and also if the lease can't be read: for a write that the API server may need to
    /// come back. A lease that is known to be lost still stops it.
    pub async fn rescue(
        &self,
        request: Request<Vec<u8>>,
        shown: Value,
    ) -> Result<ServiceResponse, CallError> {
        match self.write(request.clone(), shown.clone()).await {
            Err(error)
                if matches!(error.failure, CallFailure::NotSent(_)) || error.is_unauthorized() =>
            {
                let outcome = self.send_recorded(request, shown).boxed().await;
                outcome.map_err(|failure| CallError { call: self.call("create").into(), failure })
            }
            outcome => outcome,
        }
    }

    async fn send_recorded(
        &self,
        request: Request<Vec<u8>>,
        shown: Value,
    ) -> Result<ServiceResponse, CallFailure> {
        let target = format!("{}{}", self.origin, request.uri().path());
        let method = request.method().to_string();
        let sending = Sending::start(true, || (method, target, Some(shown)));
        let outcome = self.send(request).await;
        sending.responded(outcome.as_ref().map(|response| response.status));
        outcome
    }

    fn call(&self, verb: &'static str) -> ApiCall {
        ApiCall {
            verb,
            group: String::new(),
            resource: self.origin.clone(),
            namespace: None,
            name: None,
        }
    }

    async fn send(&self, request: Request<Vec<u8>>) -> Result<ServiceResponse, CallFailure> {
        let Some(client) = &self.client else {
            return simulated::send(&self.cluster.transport, &self.origin, request).await;
        };
        let skips_body = request.extensions().get::<SkipBody>().is_some();
        let exchange = async {
            let response = client.send(request.map(Body::from)).await;
            let (parts, body) = response.map_err(|it| sending_failed(&it))?.into_parts();
            let body = if skips_body { Body::empty() } else { body };
            let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
            let body = body.map_err(|error| {
                if error.is::<http_body_util::LengthLimitError>() {
                    let megabytes = MAX_RESPONSE_BYTES >> 20;
                    return CallFailure::Unreadable(format!("it is larger than {megabytes} MiB"));
                }
                CallFailure::Lost(root_cause(error.as_ref()))
            })?;
            Ok(ServiceResponse {
                status: parts.status,
                headers: parts.headers,
                body: body.to_bytes().to_vec(),
            })
        };
        let answer = within(RESPONSE_LIMIT, exchange).await;
        answer.unwrap_or(Err(CallFailure::TimedOut(RESPONSE_LIMIT)))
    }
}
