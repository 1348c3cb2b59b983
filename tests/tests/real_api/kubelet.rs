//! The kubelets' `exec` and log endpoints. The simulator runs the commands.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Result;
use http::{HeaderValue, Request, header};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use windlass_sim::Sim;
use windlass_sim::store::resources::NODES;

use crate::objects::ObjectKey;

/// The only type of address that the API server dials. The nodes' own addresses are made up.
pub const ADDRESS_TYPE: &str = "ExternalDNS";

/// Serves all nodes on one loopback port, until the runtime ends. `token` is the simulator's.
pub async fn serve(sim: &Sim, token: &str) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    for node in sim.store().list(&NODES) {
        let name = ObjectKey::of(&NODES, &node).name;
        sim.store().modify(&NODES, None, &name, |node| {
            let status = &mut node["status"];
            status["daemonEndpoints"]["kubeletEndpoint"]["Port"] = json!(address.port());
            let addresses = status["addresses"].as_array_mut().expect("a list");
            addresses.push(json!({"type": ADDRESS_TYPE, "address": address.ip()}));
        })?;
    }
    let tls = acceptor()?;
    let login = HeaderValue::from_str(&format!("Bearer {token}"))?;
    let api = sim.service();
    let answer = service_fn(move |request| {
        let request = for_simulator(request, login.clone());
        let api = api.clone();
        async move { api.handle(request).await }
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = tls.accept(stream);
            let answer = answer.clone();
            // The API server reports a failed connection to windlass.
            tokio::spawn(async move {
                let stream = TokioIo::new(handshake.await?);
                let http = hyper::server::conn::http1::Builder::new();
                anyhow::Ok(http.serve_connection(stream, answer).with_upgrades().await?)
            });
        }
    });
    Ok(())
}

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
fn acceptor() -> Result<TlsAcceptor> {
    let made = rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())?;
    Ok(Arc::new(config).into())
}

/// Turns `/exec/NAMESPACE/POD/CONTAINER` back into a request for `pods/exec`, and a log's likewise.
fn for_simulator(mut request: Request<Incoming>, login: HeaderValue) -> Request<Incoming> {
    let uri = request.uri().clone();
    if let ["", kind, namespace, pod, container] = uri.path().split('/').collect::<Vec<_>>()[..] {
        let kind = kind.replace("containerLogs", "log");
        let query = uri.query().unwrap_or_default().replace("input=", "stdin=");
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/{kind}");
        let uri = format!("{path}?container={container}&{query}").parse();
        *request.uri_mut() = uri.expect("its parts come from a URI");
    }
    request.headers_mut().insert(header::AUTHORIZATION, login);
    request
}
