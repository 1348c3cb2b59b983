//! One request over HTTP, bounded in time and size.

use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderMap, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use kube::Client;
use kube::core::Status;
use serde_json::Value;

use crate::connect::error::{root_cause, sending_failed};
use crate::error::CallFailure;
use crate::external::HttpTransport;
use crate::http_client::{Endpoint, Trust};
use crate::wire::CALL_LIMIT;

/// A page of 500 ports is half a megabyte.
const MAX_RESPONSE_BYTES: usize = 32 * 1024 * 1024;

/// Maximum length of a quoted service message.
const SHOWN: usize = 400;

/// A response, successful or not.
pub(super) struct CloudResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl CloudResponse {
    /// Parses a successful response as JSON.
    pub(super) fn json(self) -> Result<Value, CallFailure> {
        if !self.status.is_success() {
            return Err(self.refusal());
        }
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&self.body)
            .map_err(|error| CallFailure::Unreadable(error.to_string()))
    }

    pub(super) fn refusal(&self) -> CallFailure {
        let wait = self
            .headers
            .get(http::header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let words = said(&self.body).unwrap_or_else(|| {
            self.status.canonical_reason().unwrap_or("no reason given").to_owned()
        });
        let status = Status::failure(&words, "").with_code(self.status.as_u16()).boxed();
        CallFailure::Answered { status, retry_after: wait.map(Duration::from_secs) }
    }
}

/// Extracts the error message; each service has its own format.
fn said(body: &[u8]) -> Option<String> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let nested = || body.as_object()?.values().find_map(|inner| inner["message"].as_str());
    let text = body["faultstring"].as_str().or_else(|| body["message"].as_str()).or_else(nested)?;
    let line: String = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let printable: String = line.chars().filter(|c| !c.is_control()).take(SHOWN).collect();
    Some(if line.chars().count() > SHOWN { format!("{printable}…") } else { printable })
}

/// A client for all addresses of one server.
pub(super) async fn client(
    http: &dyn HttpTransport,
    server: &str,
    ca_file: Option<PathBuf>,
) -> Result<Client, CallFailure> {
    let not_sent = |why: String| CallFailure::NotSent(why);
    let base: Uri = server
        .parse()
        .map_err(|error| not_sent(format!("{server:?} is not a valid address: {error}")))?;
    http.client(Endpoint::new(base, Trust::file_or_system(ca_file))).await.map_err(not_sent)
}

/// Sends a request and reads the response.
pub(super) async fn send(
    client: Client,
    request: Request<Vec<u8>>,
) -> Result<CloudResponse, CallFailure> {
    let exchange = async {
        let response = client
            .send(request.map(kube::client::Body::from))
            .await
            .map_err(|error| sending_failed(&error))?;
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(|error| {
            let cause: &(dyn std::error::Error + 'static) = error.as_ref();
            CallFailure::Lost(root_cause(cause))
        })?;
        Ok(CloudResponse {
            status: parts.status,
            headers: parts.headers,
            body: body.to_bytes().to_vec(),
        })
    };
    tokio::time::timeout(CALL_LIMIT, exchange)
        .await
        .unwrap_or(Err(CallFailure::TimedOut(CALL_LIMIT)))
}

/// Splits a URL into `https://host:port` and the path without a trailing slash.
pub(super) fn split(address: &str) -> Option<(String, String)> {
    let uri: Uri = address.parse().ok()?;
    let scheme = uri.scheme_str()?;
    let authority = uri.authority()?;
    // A password in an address would end up in messages.
    if authority.as_str().contains('@') || !matches!(scheme, "http" | "https") {
        return None;
    }
    Some((format!("{scheme}://{authority}"), uri.path().trim_end_matches('/').to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_each_services_error_message() {
        let check =
            |body: &str, expect: Option<&str>| assert_eq!(said(body.as_bytes()).as_deref(), expect);
        check(
            r#"{"NeutronError": {"type": "NetworkInUse", "message": "in\n use", "detail": ""}}"#,
            Some("in use"),
        );
        check(
            r#"{"faultcode": "Client", "faultstring": "immutable", "debuginfo": null}"#,
            Some("immutable"),
        );
        check(
            r#"{"conflictingRequest": {"code": 409, "message": "Cannot 'reboot'"}}"#,
            Some("Cannot 'reboot'"),
        );
        check(r#"{"error": {"code": 401, "message": "no", "title": "Unauthorized"}}"#, Some("no"));
        check("<html>", None);
        check("[]", None);
    }

    #[test]
    fn splits_url_and_rejects_one_with_a_password() {
        let check = |text: &str, expect: Option<(&str, &str)>| {
            assert_eq!(
                split(text),
                expect.map(|(server, path)| (server.to_owned(), path.to_owned()))
            );
        };
        check("https://cloud.example.com:9696/", Some(("https://cloud.example.com:9696", "")));
        check("http://cloud/networking/v2.0", Some(("http://cloud", "/networking/v2.0")));
        check("https://me:secret@cloud/", None);
        check("/identity/v3", None);
    }
}
