//! Every HTTP client comes from `cluster/src/http_client/`, and so obeys the same rules for proxies
//! and certificates. That module tests the rules. These tests check that its callers get them.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_rustls::TlsAcceptor;
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_sim::ClusterShape;
use windlass_tests::command::{command_on, isolated, output_of, printed};
use windlass_tests::mirror::{PASSWORD, USER, encoded_login};
use windlass_tests::served::try_until;
use windlass_tests::{Fixture, windlass};

/// What code needs to build a client or choose a proxy: a path, and a name in the same statement.
const BUILDING_BLOCKS: [(&str, &str); 12] = [
    ("kube::", "Config"),
    ("kube::config::", "Kubeconfig"),
    ("kube::", "ClientBuilder"),
    ("Client::", "try_from"),
    ("Client::", "try_default"),
    ("hyper::", "client"),
    ("hyper_util::", "client"),
    ("hyper_rustls::", "hyper_rustls"),
    ("rustls::", "ClientConfig"),
    ("\"", "HTTP_PROXY"),
    ("\"", "HTTPS_PROXY"),
    ("\"", "NO_PROXY"),
];

/// The uses outside that module.
const EXCEPTIONS: [(&str, &str); 3] = [
    // kube's layers for authentication and impersonation take their settings from it.
    ("cluster/src/connect/access.rs", "kube::Config"),
    // It inspects the type of an error.
    ("cluster/src/connect/error.rs", "hyper_util::client"),
    // etcd has its own pool of connections.
    ("runner/etcd/src/gateway/transport.rs", "hyper::client"),
];

/// Files and folders that are not the product. `kube::Client::new` is allowed everywhere, because
/// it only wraps a service, such as the simulator's, and opens no connection.
const NOT_PRODUCT: [&str; 7] =
    ["target", "tests", "tests.rs", "testing", "benches", "examples", "fuzz"];

fn building_blocks_in(source: &str) -> BTreeSet<String> {
    let source = source.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: Vec<&str> = source.lines().filter(|line| !line.trim().starts_with("//")).collect();
    let mut found = BTreeSet::new();
    for statement in code.join("\n").split(';') {
        for (path, name) in BUILDING_BLOCKS {
            let mut words = statement.split(|c: char| !c.is_alphanumeric() && c != '_');
            if statement.contains(path) && words.any(|word| word == name) {
                found.insert(format!("{path}{name}"));
            }
        }
    }
    found
}

fn scan(root: &Path, folder: &Path, found: &mut BTreeSet<(String, String)>) {
    for entry in fs::read_dir(root.join(folder)).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let path = folder.join(&name);
        let is_exempt = ["sim", "cluster/src/http_client"].map(Path::new).contains(&path.as_path());
        if is_exempt || name.starts_with('.') || NOT_PRODUCT.contains(&name.as_str()) {
            continue;
        }
        if root.join(&path).is_dir() {
            scan(root, &path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let blocks = building_blocks_in(&fs::read_to_string(root.join(&path)).unwrap());
            found.extend(blocks.into_iter().map(|block| (path.display().to_string(), block)));
        }
    }
}

#[test]
fn only_one_module_builds_clients() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = BTreeSet::new();
    scan(&root, Path::new(""), &mut found);
    let expected = EXCEPTIONS.map(|(file, block)| (file.to_owned(), block.to_owned()));
    assert_eq!(found, expected.into(), "use windlass_cluster::http_client::Endpoint");
    let lock = fs::read_to_string(root.join("Cargo.lock")).unwrap();
    for client in ["reqwest", "ureq", "curl", "attohttpc", "minreq"] {
        assert!(!lock.contains(&format!("name = \"{client}\"")), "{client} is another client");
    }
}

#[test]
fn other_ways_to_build_a_client_are_recognized() {
    for (code, is_rejected) in [
        ("use kube::{\n    Client,\n    Config,\n};", true),
        ("let client = kube::Client::try_default().await;", true),
        ("let client = Client::try_from(config);", true),
        ("use hyper_util::{client::legacy, rt};", true),
        ("use tokio_rustls::rustls::ClientConfig;", true),
        ("let proxy = std::env::var(\"HTTPS_PROXY\");", true),
        ("let client = kube::Client::new(sim.service(), \"default\");", false),
        ("// kube::Config", false),
    ] {
        assert_eq!(!building_blocks_in(code).is_empty(), is_rejected, "{code}");
    }
}

/// A server on loopback that records the head of each request. It answers 401 with a challenge,
/// or 404 if the request has credentials.
struct Recorder {
    address: SocketAddr,
    heads: Arc<Mutex<String>>,
}

impl Recorder {
    async fn start(tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let recorder = Self { address: listener.local_addr().unwrap(), heads: Arc::default() };
        let heads = recorder.heads.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, heads) = (tls.clone(), heads.clone());
                tokio::spawn(async move {
                    match tls {
                        Some(tls) => Self::answer(tls.accept(stream).await?, &heads).await,
                        None => Self::answer(stream, &heads).await,
                    }
                });
            }
        });
        recorder
    }

    /// Uses a certificate like one from `openssl req -x509`, and writes it to `file`.
    #[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
    async fn self_signed(file: &Path) -> Self {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        fs::write(file, certificate.pem()).unwrap();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key)
            .unwrap();
        Self::start(Some(Arc::new(config).into())).await
    }

    async fn answer(
        stream: impl AsyncRead + AsyncWrite + Unpin,
        heads: &Mutex<String>,
    ) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
        heads.lock().push_str(&head);
        let status = if head.contains("\nauthorization:") {
            "404 Not Found"
        } else {
            "401 Unauthorized\r\nwww-authenticate: Basic"
        };
        let answer = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        stream.write_all(answer.as_bytes()).await?;
        stream.shutdown().await
    }

    fn take(&self) -> String {
        std::mem::take(&mut self.heads.lock())
    }
}

/// upstream: registry-credential-helpers
#[tokio::test]
async fn a_self_signed_registry_gets_the_credentials_of_a_helper() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let registry = Recorder::self_signed(&home.join("ca.pem")).await;
    let host = registry.address.to_string();
    let plan = async |auth_file: Value, answer: Value| {
        fs::write(home.join("auth.json"), auth_file.to_string()).unwrap();
        let helper = home.join("docker-credential-lab");
        let script =
            format!("#!/bin/sh\necho \"$1 $(cat)$GOVC_PASSWORD\" >>calls\necho '{answer}'");
        fs::write(&helper, script).unwrap();
        fs::set_permissions(helper, fs::Permissions::from_mode(0o700)).unwrap();
        let mut command = Command::from(isolated(windlass(), home));
        command
            .current_dir(home)
            .env("PATH", format!("{}:/usr/bin:/bin", home.display()))
            .env("GOVC_PASSWORD", "not-for-helpers")
            .args(["plan", "release-mirror", "--to-disk", "disk", "--to-image"])
            .arg(format!("{host}/ocp/release@sha256:{:064}", 0))
            .args(["--registry-ca", "ca.pem", "--registry-auth", "auth.json"]);
        let text = printed(&output_of(&mut command).await);
        assert!(!text.contains(PASSWORD), "{text}");
        (text.split_whitespace().collect::<Vec<_>>().join(" "), registry.take())
    };
    let with_helper = json!({"credHelpers": {&host: "lab"}});
    let credentials = json!({"Username": USER, "Secret": PASSWORD});
    let (text, heads) = plan(with_helper.clone(), credentials.clone()).await;
    assert!(heads.contains(&format!("Basic {}", encoded_login(PASSWORD))), "{text}\n{heads}");
    assert_eq!(fs::read_to_string(home.join("calls")).unwrap(), format!("get {host}\n"));

    let with_store = json!({"credsStore": "lab", "auths": {&host: {}}});
    for (auth_file, answer, explanation) in [
        (with_helper, json!({"Username": "<token>", "Secret": PASSWORD}), "an identity token"),
        (with_store, credentials, "in Docker's credsStore"),
    ] {
        let (text, heads) = plan(auth_file, answer).await;
        assert!(text.contains(explanation) && !heads.contains("authorization"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_api_server_and_openstack_obey_the_proxy_variables() {
    let mut shape = ClusterShape::default().with_nodes("3+2").unwrap();
    shape.use_kuryr();
    let served = Fixture::of(shape).beginning_now().listening().await;
    let (proxy, cloud) = (Recorder::start(None).await, Recorder::start(None).await);
    // `127.1` resolves to loopback, but is not a name that is always exempt from proxies.
    let api = format!("127.1:{}", served.server.address().port());
    // TLS needs a valid host name, which only the proxy would resolve.
    let keystone = format!("keystone.localhost:{}", cloud.address.port());
    let kubeconfig = fs::read_to_string(served.server.kubeconfig())
        .unwrap()
        .replace(&served.server.address().to_string(), &api)
        .replacen("server: ", "tls-server-name: 127.0.0.1\n    server: ", 1);
    fs::write(served.path("kubeconfig"), kubeconfig).unwrap();
    let clouds = json!({"clouds": {"openstack": {"auth": {
        "auth_url": format!("https://{keystone}/v3"),
        "application_credential_id": "a1",
        "application_credential_secret": PASSWORD,
    }}}});
    fs::write(served.path("clouds.yaml"), clouds.to_string()).unwrap();
    let mut plan = command_on(served.home(), "journal", "kubeconfig");
    plan.args(["plan", "kuryr-to-ovn"])
        .env("OS_CLIENT_CONFIG_FILE", served.path("clouds.yaml"))
        .env("HTTPS_PROXY", proxy.address.to_string())
        .env("NO_PROXY", &api);
    let text = printed(&output_of(&mut plan).await);
    let heads = proxy.take();
    let tunnels: BTreeSet<&str> = heads.lines().filter(|it| it.starts_with("CONNECT")).collect();
    assert_eq!(tunnels, [format!("CONNECT {keystone} HTTP/1.1").as_str()].into(), "{text}");
}

#[tokio::test]
async fn etcd_accepts_a_self_signed_certificate_that_the_user_names() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("ca.pem");
    let member = Recorder::self_signed(&file).await;
    let variable = |name: &str| (name == "ETCDCTL_CACERT").then(|| file.display().to_string());
    let mut options = EtcdOptions::from_variables(&variable).unwrap();
    // This server is no etcd, so a second attempt would fail too.
    options.time_limit = Duration::ZERO;
    let address = format!("etcd://{}/p", member.address).parse().unwrap();
    // On a loaded machine an attempt can time out before it is sent.
    let read = move || {
        let store = EtcdStore::connect(&address, &options).unwrap();
        try_until("a request", || {
            let error = store.journal_id().unwrap_err().to_string();
            if member.take().starts_with("POST /v3/") { Ok(()) } else { Err(error) }
        });
    };
    tokio::task::spawn_blocking(read).await.unwrap();
}
