//! A small release in a real registry, and the store with its GPG signature.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{RealRegistry, Workstation};

/// Dropping it closes the signature store.
pub struct SignedRelease {
    /// At the source, by digest.
    pub image: String,
    pub digest: String,
    /// The digest of its component `pod`, which has a `.sig` tag.
    pub component: String,
    pub signature: Vec<u8>,
    /// The ConfigMap with the key and the store.
    pub verification: serde_json::Value,
    _store: JoinSet<io::Result<()>>,
}

impl SignedRelease {
    pub const VERSION: &str = "4.16.25";

    /// Needs the source's login in `auth.json`.
    pub async fn publish(site: &Workstation, source: &RealRegistry) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.expect("loopback can be listened on");
        let store_url = format!("http://{}", listener.local_addr().expect("it has a port"));
        let gpg = "gpg --batch --homedir . --pinentry-mode loopback --passphrase=";
        site.run(&format!("{gpg} --quick-generate-key releases@example.com rsa2048 sign never"))
            .await;
        let data = json!({
            "store-test": store_url,
            "verifier-public-key-test": site.run(&format!("{gpg} --armor --export")).await,
        });
        let repository = format!("{}/dev/release", source.host);
        let (digest, component) = build(site, source, &repository, &data).await;
        let claim = json!({ "optional": {}, "critical": {
            "type": "atomic container signature",
            "image": { "docker-manifest-digest": digest },
            "identity": { "docker-reference": repository },
        } });
        site.write("claim", claim.to_string());
        site.run(&format!("{gpg} --output signature --sign claim")).await;
        site.run("gpgconf --homedir . --kill gpg-agent").await;
        let mut store = JoinSet::new();
        let path = format!("/{}/signature-1", digest.replace(':', "="));
        store.spawn(serve(listener, path, site.path("signature")));
        Self {
            image: format!("{repository}@{digest}"),
            digest,
            component,
            signature: std::fs::read(site.path("signature")).expect("gpg has written it"),
            verification: json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": { "name": "release-verification", "namespace": NAMESPACE },
                "data": data,
            }),
            _store: store,
        }
    }
}

const NAMESPACE: &str = "openshift-config-managed";

/// Returns the digests of the release and of its component `pod`.
async fn build(
    site: &Workstation,
    source: &RealRegistry,
    repository: &str,
    data: &serde_json::Value,
) -> (String, String) {
    // The vendor's file repeats the namespace too.
    let keys = format!(
        "apiVersion: v1\nkind: ConfigMap\ndata: {data}\nmetadata:\n  name: release-verification\n  \
         namespace: {NAMESPACE}\n  namespace: {NAMESPACE}\n  annotations:\n    \
         release.openshift.io/verification-config-map: ''\n"
    );
    let components = format!("{}/dev/art", source.host);
    let push = async |tag: &str, file: &str, text: &str, more: &str| {
        site.write(&format!("layer/{file}"), text);
        site.run(&format!("tar -czf layer.tgz -C layer {file}")).await;
        let platform = r#"{"architecture":"amd64","os":"linux"}"#;
        let line = format!("oc image append --to {components}:{tag} --meta {platform} {more}");
        digest_in(&site.run(&format!("{line} layer.tgz")).await)
    };
    let operator = r#"--image {"Labels":{"io.openshift.release.operator":"true"}}"#;
    let keys = push("keys", "manifests/keys.yaml", &keys, operator).await;
    let base = push("base", "operator", "the version operator", "").await;
    let pod = push("pod", "pod", "the pod", "").await;
    let tag = format!("{}.sig", pod.replace(':', "-"));
    push(&tag, "claim", "a sigstore signature", "").await;
    let version = SignedRelease::VERSION;
    let line = format!(
        "oc adm release new --name {version} --previous 4.16.21 --include pod \
         --to-image {repository}:{version} cluster-version-operator={components}@{base} \
         cluster-update-keys={components}@{keys} pod={components}@{pod}"
    );
    (digest_in(&site.run(&line).await), pod)
}

fn digest_in(output: &str) -> String {
    let digest = output.split_whitespace().find(|it| it.starts_with("sha256:"));
    digest.expect("oc names what it has pushed").to_owned()
}

/// Serves one file at one path.
async fn serve(listener: TcpListener, path: String, file: PathBuf) -> io::Result<()> {
    loop {
        // A client may be killed in the middle of its request.
        if let Err(error) = answer(listener.accept().await?.0, &path, &file).await {
            eprintln!("the signature store: {error}");
        }
    }
}

async fn answer(mut stream: TcpStream, path: &str, file: &Path) -> io::Result<()> {
    let mut lines = BufReader::new(&mut stream).lines();
    let first = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|it| !it.is_empty()) {}
    let (status, body) = if first.split(' ').nth(1) == Some(path) {
        ("200 OK", std::fs::read(file)?)
    } else {
        ("404 Not Found", Vec::new())
    };
    let length = format!("content-length: {}", body.len());
    let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\n{length}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), &body].concat()).await
}
