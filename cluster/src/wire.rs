//! One request and its response, within a time limit.

use std::error::Error;
use std::time::Duration;

use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, LengthLimitError};
use kube::Client;
use kube::client::Body;
use kube::core::Status;

use crate::connect::compression::LARGEST_RESPONSE;
use crate::connect::error::{root_cause, sending_failed};
use crate::error::CallFailure;
use crate::views::{Lease, View as _};

/// How long a write may take, and how long a read may be silent. A healthy server responds in
/// milliseconds, a leader change takes a few seconds, and the server times out after a minute.
pub(crate) const CALL_LIMIT: Duration = Duration::from_secs(30);

/// A read may take as long as its bytes keep coming. A write may not, nor may a call on a lease:
/// the lease's timings rely on when they end. `silence` is for reads only, since a write that is
/// given up early may still take effect.
pub(crate) async fn round_trip(
    client: Client,
    request: Request<Vec<u8>>,
    silence: Duration,
) -> Result<Response<Vec<u8>>, CallFailure> {
    let is_read = request.method() == Method::GET;
    let is_lease = request.uri().path().contains(Lease::RESOURCE.api_version);
    let answer = receive(client, request, if is_read { silence } else { CALL_LIMIT });
    if is_read && !is_lease { answer.await } else { in_time(CALL_LIMIT, answer).await? }
}

async fn receive(
    client: Client,
    request: Request<Vec<u8>>,
    silence: Duration,
) -> Result<Response<Vec<u8>>, CallFailure> {
    let response = in_time(silence, client.send(request.map(Body::from))).await?;
    let response = response.map_err(|error| sending_failed(&error))?;
    let (parts, mut body) = response.into_parts();
    // One growing buffer would leave each of its smaller sizes with the allocator.
    let mut pieces = Vec::new();
    while let Some(frame) = in_time(silence, body.frame()).await? {
        pieces.extend(frame.map_err(|error| broken_off(&error))?.into_data().ok());
    }
    let whole = if pieces.len() == 1 { pieces.remove(0).into() } else { pieces.concat() };
    Ok(Response::from_parts(parts, whole))
}

async fn in_time<T>(limit: Duration, future: impl Future<Output = T>) -> Result<T, CallFailure> {
    let outcome = tokio::time::timeout(limit, future).await;
    outcome.map_err(|_| CallFailure::TimedOut(limit))
}

fn broken_off(error: &(dyn Error + 'static)) -> CallFailure {
    let mut causes = std::iter::successors(Some(error), |&error| error.source());
    if causes.any(<dyn Error>::is::<LengthLimitError>) {
        let mebibytes = LARGEST_RESPONSE >> 20;
        return CallFailure::Unreadable(format!("it is larger than the limit of {mebibytes} MiB"));
    }
    CallFailure::Lost(root_cause(error))
}

pub(crate) fn refusal(code: StatusCode, headers: &HeaderMap, body: &[u8]) -> CallFailure {
    let mut status = serde_json::from_slice::<Status>(body).unwrap_or_else(|_| {
        // Proxies and load balancers return their own error pages.
        Status::failure(code.canonical_reason().unwrap_or("no reason given"), "")
    });
    status.code = code.as_u16();
    // For a patch, the server quotes the whole object, which may be a Secret.
    if let Some(fields) = crate::error::unknown_fields(&status).map(str::to_owned) {
        status.message = fields;
        status.details = None;
    }
    let header =
        headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    let detail = status
        .details
        .as_ref()
        .map(|details| u64::from(details.retry_after_seconds))
        .filter(|seconds| *seconds > 0);
    CallFailure::Answered {
        status: status.boxed(),
        retry_after: header.or(detail).map(Duration::from_secs),
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use http_body_util::{Full, Limited, StreamBody};
    use hyper::body::{Bytes, Frame};
    use tower::BoxError;

    use super::*;

    /// A server that sends one byte after each pause, in seconds.
    async fn call(method: Method, path: &str, pauses: &'static [u64]) -> Option<usize> {
        let service = tower::service_fn(move |_: Request<Body>| async move {
            let frames = futures::stream::iter(pauses.iter().copied()).then(|pause| async move {
                tokio::time::sleep(Duration::from_secs(pause)).await;
                Ok::<_, BoxError>(Frame::data(Bytes::from_static(b" ")))
            });
            Ok::<_, BoxError>(Response::new(StreamBody::new(frames)))
        });
        let request = Request::builder().method(method).uri(path);
        let request = request.body(Vec::new()).expect("the path is valid");
        match round_trip(Client::new(service, "default"), request, CALL_LIMIT).await {
            Ok(response) => Some(response.body().len()),
            Err(failure) => {
                assert!(matches!(failure, CallFailure::TimedOut(CALL_LIMIT)));
                None
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_times_out_on_silence_only() {
        assert_eq!(call(Method::GET, "/api/v1/pods", &[29; 20]).await, Some(20));
        assert_eq!(call(Method::GET, "/api/v1/pods", &[1, 31]).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_and_a_read_of_a_lease_have_a_deadline() {
        let lease = Lease::RESOURCE.path(Some("windlass")) + "/windlass";
        for (method, path) in [(Method::PATCH, "/api/v1/nodes/a"), (Method::GET, &lease)] {
            assert_eq!(call(method.clone(), path, &[14, 15]).await, Some(2));
            assert_eq!(call(method, path, &[15, 16]).await, None);
        }
    }

    /// Catches: it counts as a lost connection, and is downloaded again and again.
    #[tokio::test]
    async fn a_response_over_the_limit_is_refused_with_the_limit() {
        let service = tower::service_fn(|_: Request<Body>| async {
            let body = Limited::new(Full::new(Bytes::from_static(b"{}")), 1);
            Ok::<_, BoxError>(Response::new(body))
        });
        let client = Client::new(service, "default");
        let outcome = round_trip(client, Request::default(), CALL_LIMIT).await;
        let is_named = |cause: &str| cause.ends_with("limit of 256 MiB");
        assert!(matches!(outcome, Err(CallFailure::Unreadable(cause)) if is_named(&cause)));
    }
}
