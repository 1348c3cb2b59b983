//! An update service on a different host from the API server: with its own CA, behind a proxy, and
//! unreachable.

use std::sync::Arc;

use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use rcgen::generate_simple_self_signed;
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use windlass_activities::registry::RegistryAccess;
use windlass_activities::update::path::{ResolvePath, UpdatePath};
use windlass_cluster::{Cluster, Connection};
use windlass_engine::{ActivityError, SystemClock};
use windlass_sim::shape::Extra;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::command::{command_on, printed};
use windlass_tests::{Fixture, ServedCluster, attempt};

/// Connects with a `proxy-url` in the kubeconfig.
async fn connect_through(served: &ServedCluster, port: u16) -> Arc<Cluster> {
    let text =
        std::fs::read_to_string(served.server.kubeconfig()).expect("the kubeconfig is there");
    let text =
        text.replacen("server: ", &format!("proxy-url: http://127.0.0.1:{port}\n    server: "), 1);
    let kubeconfig = served.path("behind-a-proxy");
    std::fs::write(&kubeconfig, text).expect("a file can be written");
    let connection = Connection { kubeconfig: Some(kubeconfig), context: None };
    Arc::new(Cluster::connect(&connection).await.expect("the proxy leads there"))
}

async fn resolve(cluster: &Arc<Cluster>) -> Result<UpdatePath, ActivityError> {
    let channel = "eus-4.18".into();
    let target = "4.18".parse().expect("a minor release");
    let activity = ResolvePath {
        channel,
        target,
        exact: Vec::new(),
        accept_risks: Vec::new(),
        upstream: None,
        graphs: Vec::new(),
        images: Vec::new(),
        registry: RegistryAccess::default(),
    };
    attempt(cluster, SystemClock, activity).await
}

async fn send(served: &ServedCluster, method: &str, path: &str, media: &str, body: Value) {
    let kubeconfig = Kubeconfig::read_from(served.server.kubeconfig()).expect("a kubeconfig");
    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default())
        .await
        .expect("a kubeconfig");
    let client = kube::Client::try_from(config).expect("a kubeconfig");
    let request = http::Request::builder().method(method).uri(path).header("content-type", media);
    let request = request.body(body.to_string().into_bytes()).expect("a request");
    client.request::<Value>(request).await.expect("the cluster takes it");
}

async fn ask_at(served: &ServedCluster, upstream: &str) {
    let path = "/apis/config.openshift.io/v1/clusterversions/version";
    send(
        served,
        "PATCH",
        path,
        "application/merge-patch+json",
        json!({"spec": {"upstream": upstream}}),
    )
    .await;
}

/// Publishes the certificate of the cluster's ingress as its operator does.
async fn trust(served: &ServedCluster, pem: &str) {
    let at = "/api/v1/namespaces/openshift-config-managed/configmaps/default-ingress-cert?fieldManager=test&force=true";
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"ca-bundle.crt": pem},
        "metadata": {"name": "default-ingress-cert", "namespace": "openshift-config-managed"}});
    send(served, "PATCH", at, "application/apply-patch+yaml", map).await;
}

async fn head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut read = Vec::new();
    while !read.ends_with(b"\r\n\r\n") {
        read.push(stream.read_u8().await.expect("a whole request"));
    }
    String::from_utf8(read).expect("a request in ASCII")
}

/// Serves one document over HTTPS; returns the port and the certificate to trust.
#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
async fn service(document: Value) -> (u16, String) {
    let made = generate_simple_self_signed(vec!["localhost".to_owned()])
        .expect("a certificate can be made");
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|config| {
                config.with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key)
            })
            .expect("a usable certificate");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback can be listened on");
    let port = listener.local_addr().expect("an address").port();
    let tls = TlsAcceptor::from(Arc::new(config));
    let body = document.to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // A client that does not trust the certificate hangs up.
            let Ok(mut stream) = tls.accept(stream).await else {
                continue;
            };
            assert!(
                head(&mut stream)
                    .await
                    .starts_with("GET /graph?channel=eus-4.18&arch=amd64&version=4.16.")
            );
            let answer = format!(
                "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(answer.as_bytes()).await.expect("the client listens");
            stream.shutdown().await.expect("the client listens");
        }
    });
    (port, made.cert.pem())
}

/// A proxy that maps port 9 to the service and forwards everything else unchanged.
async fn proxy(service: u16) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback can be listened on");
    let port = listener.local_addr().expect("an address").port();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let asked = head(&mut near).await;
            let to = asked
                .split([' ', ':'])
                .nth(2)
                .and_then(|port| port.parse().ok())
                .expect("CONNECT HOST:PORT");
            let to = if to == 9 { service } else { to };
            near.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.expect("the client listens");
            let mut far =
                TcpStream::connect(("127.0.0.1", to)).await.expect("a server of this test");
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    });
    port
}

/// upstream: `update-service-trust`
#[tokio::test]
async fn in_cluster_service_is_trusted_and_reached_through_the_proxy() {
    let served = Fixture::default().beginning_now().listening().await;
    let cluster = served.connect().await;
    let (port, certificate) = service(served.sim.update_document("eus-4.18")).await;
    ask_at(&served, &format!("https://me:secret@localhost:{port}/graph")).await;
    let refused = resolve(&cluster).await.expect_err("the certificate is not trusted").message;
    let address =
        format!("the update service https://localhost:{port}/graph can't be reached from here: ");
    assert!(refused.starts_with(&address) && refused.contains("certificate"), "{refused}");
    assert!(
        refused.contains("`oc adm upgrade channel eus-4.18`") && refused.contains("--graph FILE"),
        "{refused}"
    );

    trust(&served, &certificate).await;
    let path = resolve(&cluster).await.expect("its certificate is the cluster's");
    assert_eq!(path.source, format!("https://localhost:{port}/graph"));
    assert!(path.hops.len() == 2 && path.hops.iter().all(|hop| hop.release.is_some()), "{path:?}");

    // Nothing listens on port 9 of loopback, but behind the kubeconfig's proxy the service does.
    ask_at(&served, "https://localhost:9/graph").await;
    assert!(resolve(&cluster).await.expect_err("nothing listens").message.contains("refused"));
    let cluster = connect_through(&served, proxy(port).await).await;
    assert_eq!(resolve(&cluster).await.expect("the proxy leads there").hops, path.hops);
}

/// Catches: single-arch releases are pinned, which a multi-arch cluster is never offered.
///
/// upstream: `payload-architecture`
#[tokio::test]
async fn multi_arch_payload_is_identified_by_its_digest() {
    let served = Fixture::of(ClusterShape::default().with(Extra::MultiArch))
        .beginning_now()
        .listening()
        .await;
    let cluster = served.connect().await;
    let offered = served.sim.update_document("eus-4.18").to_string();
    let path = resolve(&cluster).await.expect("the service answers");
    let pinned: Vec<String> =
        path.hops.into_iter().filter_map(|hop| Some(hop.release?.image)).collect();
    assert!(pinned.len() == 2 && pinned.iter().all(|image| offered.contains(image)), "{pinned:?}");
}

/// Catches: practice on a served simulator sends a request to the vendor's real service.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_served_simulator_plays_the_vendors_service() {
    let scratch = tempfile::tempdir().unwrap();
    let shape = ClusterShape::default().with_add_ons("stale-mirror");
    let clock = SimClock::new(chrono::Utc::now(), 1.0);
    let sim = Sim::start(shape.unwrap(), Scenario::calm(), clock).unwrap();
    let _api = windlass_tests::serve(&sim, &scratch.path().join("sim")).await;
    // Any request that leaves this machine would end at this proxy, which never answers.
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let plan = command_on(scratch.path(), "journal", "sim/kubeconfig")
        .args(["plan", "release-mirror", "--to", "4.18", "--registry"])
        .arg(format!("{}/other", windlass_sim::mirror::MIRROR))
        .env("HTTPS_PROXY", proxy.local_addr().unwrap().to_string())
        .env("NO_PROXY", "127.0.0.1")
        .output();
    let output = tokio::select! {
        output = plan => Some(output.unwrap()),
        _ = proxy.accept() => None,
    };
    let output = output.expect("no request goes to the proxy");
    let text = printed(&output);
    assert!(output.status.success() && text.contains("4.18.5"), "{text}");
    // The cluster has no rule for that path.
    assert!(text.contains("every node drains") && text.contains("KiB"), "{text}");
}
