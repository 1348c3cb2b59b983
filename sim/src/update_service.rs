//! An in-cluster update service. It sits behind the ingress, so its host and CA differ from the
//! API's.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

use crate::api::UPDATE_SERVICE_PATH;
use crate::tls::{accept, acceptor, loopback_names};

/// A served update service; dropping it closes its connections.
#[derive(Debug)]
pub(crate) struct UpdateServer {
    address: SocketAddr,
    /// The certificate of its CA.
    authority: String,
    /// Its certificate, followed by the CA's.
    chain: String,
    accepting: AbortHandle,
}

impl UpdateServer {
    /// Serves the output of `document` for a channel and architecture.
    pub(crate) async fn start(
        document: impl Fn(&str, &str) -> Value + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let authority_key = KeyPair::generate().map_err(io::Error::other)?;
        let mut params = CertificateParams::new(vec![]).map_err(io::Error::other)?;
        params
            .distinguished_name
            .push(DnType::CommonName, "ingress-operator@1762156800");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        let authority = params
            .self_signed(&authority_key)
            .map_err(io::Error::other)?;
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let mut own = CertificateParams::new(loopback_names()).map_err(io::Error::other)?;
        own.distinguished_name
            .push(DnType::CommonName, "*.apps.harbour.example.com");
        let own = own
            .signed_by(&key, &Issuer::from_params(&params, &authority_key))
            .map_err(io::Error::other)?;
        let tls = acceptor(vec![own.der().clone(), authority.der().clone()], &key)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let document = Arc::new(document);
        let answer = move |request: Request<Incoming>| {
            let reply = answer(&request, &*document);
            async move { Ok::<_, Infallible>(reply) }
        };
        let accepting = tokio::spawn(accept(listener, tls, answer)).abort_handle();
        Ok(Self {
            address,
            authority: authority.pem(),
            chain: own.pem() + &authority.pem(),
            accepting,
        })
    }

    /// The URL that the cluster queries.
    pub(crate) fn url(&self) -> String {
        format!("https://{}{UPDATE_SERVICE_PATH}", self.address)
    }

    /// Its CA certificate.
    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    /// The full chain, as the ingress operator publishes it.
    pub(crate) fn chain(&self) -> &str {
        &self.chain
    }
}

impl Drop for UpdateServer {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

fn answer<B>(
    request: &Request<B>,
    document: &impl Fn(&str, &str) -> Value,
) -> Response<Full<Bytes>> {
    let query: Vec<(String, String)> =
        form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
            .into_owned()
            .collect();
    let parameter = |key: &str| {
        query
            .iter()
            .find(|(known, _)| known == key)
            .map(|(_, value)| value.as_str())
    };
    let media = request
        .headers()
        .get(header::ACCEPT)
        .and_then(|media| media.to_str().ok())
        .unwrap_or("*/*");
    let takes_json = ["application/json", "application/*", "*/*"]
        .iter()
        .any(|known| media.contains(known));
    let refusal = |kind: &str, value: &str| json!({ "kind": kind, "value": value }).to_string();
    match parameter("channel") {
        _ if request.uri().path() != UPDATE_SERVICE_PATH => {
            reply(StatusCode::NOT_FOUND, String::new())
        }
        _ if !takes_json => reply(
            StatusCode::NOT_ACCEPTABLE,
            refusal("invalid_content_type", "invalid Content-Type requested"),
        ),
        None => reply(
            StatusCode::BAD_REQUEST,
            refusal(
                "missing_params",
                "mandatory client parameters missing: channel",
            ),
        ),
        Some(channel) => reply(
            StatusCode::OK,
            document(channel, parameter("arch").unwrap_or("amd64")).to_string(),
        ),
    }
}

fn reply(status: StatusCode, body: String) -> Response<Full<Bytes>> {
    let mut reply = Response::new(Full::from(body));
    *reply.status_mut() = status;
    reply.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/json"),
    );
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_answers_as_cincinnati_does() {
        for (uri, accept, expected) in [
            (
                "/api/upgrades_info/v1/graph?channel=stable-4.16&arch=multi",
                "application/json",
                200,
            ),
            (
                "/api/upgrades_info/v1/graph?channel=stable-4.16",
                "*/*",
                200,
            ),
            ("/api/upgrades_info/v1/graph", "application/json", 400),
            (
                "/api/upgrades_info/v1/graph?channel=stable-4.16",
                "text/html",
                406,
            ),
            (
                "/apis/config.openshift.io/v1/clusterversions",
                "application/json",
                404,
            ),
        ] {
            let request = Request::get(uri)
                .header(header::ACCEPT, accept)
                .body(())
                .expect("a request");
            let reply = answer(&request, &|channel, arch| json!([channel, arch]));
            assert_eq!(reply.status(), expected, "{uri}");
        }
    }
}
