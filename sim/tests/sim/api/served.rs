//! The server on a socket: TLS, tokens, broken connections.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config, Error};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use windlass_sim::store::resources::{CLUSTERVERSIONS, CONFIGMAPS, NODES, ROUTES};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock, SimServer};

use crate::api::harness::{ApiHarness, node};

async fn nodes(kubeconfig: &Path, token: Option<&str>) -> Result<Api<Node>> {
    let mut kubeconfig = Kubeconfig::read_from(kubeconfig)?;
    if let (Some(token), Some(auth)) = (token, kubeconfig.auth_infos[0].auth_info.as_mut()) {
        auth.token = Some(token.to_owned().into());
    }
    let mut config =
        Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    config.default_retry = false;
    Ok(Api::all(Client::try_from(config)?))
}

/// The HTTP status of a list, 0 when no reply came.
async fn code(nodes: &Api<Node>) -> Result<u16> {
    match nodes.list(&ListParams::default()).await {
        Ok(list) => {
            ensure!(list.items.len() == 1);
            Ok(200)
        }
        Err(Error::Api(status)) => Ok(status.code),
        Err(Error::Service(_) | Error::HyperError(_)) => Ok(0),
        Err(other) => bail!("{other}"),
    }
}

fn fault(harness: &ApiHarness, effect: &str) -> Result<()> {
    harness.service.faults().clear();
    let script = json!({
        "api": [{ "on": { "verbs": ["list"] }, "when": { "times": 3 }, "effect": effect }],
    });
    harness.service.faults().add(serde_json::from_value(script)?);
    Ok(())
}

#[tokio::test]
async fn token_authenticates_until_it_expires() -> Result<()> {
    let harness = ApiHarness::new()?;
    harness.store.create(&NODES, node("n"))?;
    let dir = tempfile::tempdir()?;
    let server = SimServer::start(harness.service.clone(), dir.path(), 0).await?;
    let ours = nodes(server.kubeconfig(), None).await?;
    ensure!(code(&ours).await? == 200);
    ensure!(code(&nodes(server.kubeconfig(), Some("wrong")).await?).await? == 401);
    fault(&harness, "expired_token")?;
    ensure!(code(&ours).await? == 401, "the login has ended");
    std::fs::write(dir.path().join("token"), "fresh\n")?;
    ensure!(code(&ours).await? == 401, "the old token stays dead");
    ensure!(
        code(&nodes(server.kubeconfig(), Some("fresh")).await?).await? == 200,
        "a new login works"
    );
    Ok(())
}

#[tokio::test]
async fn connections_break_without_a_reply() -> Result<()> {
    let harness = ApiHarness::new()?;
    harness.store.create(&NODES, node("n"))?;
    let dir = tempfile::tempdir()?;
    let server = SimServer::start(harness.service.clone(), dir.path(), 0).await?;
    let ours = nodes(server.kubeconfig(), None).await?;
    ensure!(code(&ours).await? == 200);
    for effect in ["reset_before", "reset_after", "outage"] {
        fault(&harness, effect)?;
        ensure!(code(&ours).await? == 0, "{effect}");
    }
    harness.service.faults().clear();
    ensure!(code(&ours).await? == 200, "the next connection works");
    drop(server);
    ensure!(code(&ours).await? == 0, "the listener is closed");
    Ok(())
}

/// Queries the update service at this URL, trusting only these CAs.
async fn updates(url: &str, trusted: &str) -> Result<String> {
    let (host, path) =
        url.trim_start_matches("https://").split_once('/').context("an address with a path")?;
    let path = format!("/{path}?channel=stable-4.16&arch=amd64");
    get(connect(host, trusted).await?, &path, "").await
}

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
async fn connect(host: &str, trusted: &str) -> Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(trusted.as_bytes()) {
        roots.add(certificate?)?;
    }
    let config =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
    let stream = TcpStream::connect(host).await?;
    let connector = TlsConnector::from(Arc::new(config));
    Ok(connector.connect(ServerName::try_from("127.0.0.1")?, stream).await?)
}

async fn get(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    path: &str,
    token: &str,
) -> Result<String> {
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: sim\r\nauthorization: Bearer {token}\r\nconnection: \
         close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    Ok(reply)
}

/// upstream: update-service-trust
#[tokio::test]
async fn in_cluster_update_service_is_trusted_through_configmaps() -> Result<()> {
    let sim = Sim::start(
        ClusterShape::default(),
        Scenario::calm(),
        SimClock::new(chrono::Utc::now(), 1.0),
    )?;
    let dir = tempfile::tempdir()?;
    let server = sim.serve(dir.path(), 0).await?;
    let url = server.update_service().context("it has a host of its own")?;
    let version = sim.store().get(&CLUSTERVERSIONS, None, "version").context("there is one")?;
    ensure!(
        version["spec"]["upstream"] == url.as_str() && !url.contains(&server.address().to_string())
    );
    ensure!(updates(&url, "").await.is_err(), "the certificate is not trusted");
    for map in ["default-ingress-cert", "trusted-ca-bundle"] {
        let map = sim
            .store()
            .get(&CONFIGMAPS, Some("openshift-config-managed"), map)
            .context("it is published")?;
        let reply =
            updates(&url, map["data"]["ca-bundle.crt"].as_str().unwrap_or_default()).await?;
        ensure!(reply.starts_with("HTTP/1.1 200") && reply.contains("4.16.25"), "{reply}");
    }
    Ok(())
}

#[tokio::test]
async fn each_route_leads_to_its_own_loopback_port() -> Result<()> {
    let shape = ClusterShape { disconnected: true, ..crate::support::small() };
    let sim = Sim::start(shape, Scenario::calm(), SimClock::new(chrono::Utc::now(), 1.0))?;
    let store = sim.store();
    let ns = Some("openshift-monitoring");
    let host = |route: &str| -> Result<String> {
        let route = store.get(&ROUTES, ns, route).context("a Route")?;
        let host = route["spec"]["host"].as_str().context("a host")?;
        ensure!(host.starts_with("127.0.0.1:") && route["status"]["ingress"][0]["host"] == host);
        Ok(host.to_owned())
    };
    ensure!(host("thanos-querier")? == "127.0.0.1:0", "nothing listens yet");
    let dir = tempfile::tempdir()?;
    let _server = sim.serve(dir.path(), 0).await?;
    let login = std::fs::read_to_string(dir.path().join("token"))?;
    let map = store.get(&CONFIGMAPS, Some("openshift-config-managed"), "default-ingress-cert");
    let map = map.context("it is published")?;
    let trusted = map["data"]["ca-bundle.crt"].as_str().context("a bundle")?;
    for (route, path, token, code) in [
        ("thanos-querier", "/api/v1/alerts", login.as_str(), 200),
        ("thanos-querier", "/api/v1/alerts", "wrong", 401),
        ("thanos-querier", "/api/v1/alerts", "", 401),
        ("thanos-querier", "/api/v2/silences", &login, 404),
        ("alertmanager-main", "/api/v2/silences", &login, 200),
        ("alertmanager-main", "/api/v1/nodes", &login, 404),
    ] {
        let reply = get(connect(&host(route)?, trusted).await?, path, token).await?;
        ensure!(reply.starts_with(&format!("HTTP/1.1 {code}")), "{route}{path}: {reply}");
    }
    store.modify(&ROUTES, ns, "thanos-querier", |route| {
        route["spec"]["tls"].take();
    })?;
    let plain = TcpStream::connect(host("thanos-querier")?).await?;
    ensure!(get(plain, "/api/v1/alerts", &login).await?.contains("Watchdog"));
    Ok(())
}
