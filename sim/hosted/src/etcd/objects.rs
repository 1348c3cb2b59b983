//! The etcd pods, their addresses and their image.

use serde_json::{Value, json};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{condition_is, label, namespace, text};
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

/// The name of the StatefulSet, of its main container, and its `app` label.
pub(super) const ETCD: &str = "etcd";
pub(super) const DATA_DIR: &str = "/var/lib/data";
/// The default `--initial-cluster-token`.
pub(super) const TOKEN: &str = "etcd-cluster";
/// The default `--initial-advertise-peer-urls`.
pub(super) const DEFAULT_PEER_URL: &str = "http://localhost:2380";
pub(super) const SNAPSHOT_RESTORED: &str = "EtcdSnapshotRestored";
pub(super) const RESTORE_URL: &str = "RESTORE_URL_ETCD";

const REPOSITORY: &str = "quay.io/openshift-release-dev/ocp-v4.0-art-dev@sha256:";

pub(super) fn peer_url(member: &str, ns: &str) -> String {
    format!("https://{member}.etcd-discovery.{ns}.svc:2380")
}

pub(super) fn client_url(member: &str, ns: &str) -> String {
    format!("https://{member}.etcd-discovery.{ns}.svc:2379")
}

/// The member that serves clients at a URL.
pub(super) fn member_at<'a>(url: &'a str, ns: &str) -> Option<&'a str> {
    let host = url.trim_start_matches("https://").strip_suffix(":2379")?;
    let host = host.trim_end_matches(".cluster.local");
    host.strip_suffix(&format!(".etcd-discovery.{ns}.svc"))
}

/// Parses `name=url,name=url`.
pub(super) fn parse_peers(list: &str) -> Vec<(String, String)> {
    let pairs = list.split(',').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, url)| (name.to_owned(), url.to_owned())).collect()
}

pub(super) fn is_member(pod: &Value) -> bool {
    label(pod, "app") == Some(ETCD)
        && text(pod, "/metadata/ownerReferences/0/kind") == "StatefulSet"
}

/// Finds an entry of a list by its name.
pub(super) fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|entry| entry["name"] == name)
}

pub(super) fn variable<'a>(container: &'a Value, name: &str) -> Option<&'a str> {
    named(&container["env"], name)?["value"].as_str()
}

fn image(content: &str, release: &Release) -> String {
    let digest = blake3::hash(format!("{content} {}", release.version).as_bytes());
    format!("{}{}", image_prefix(content), &digest.to_hex()[8..])
}

/// The start of a digest identifies an image's content, so that any pod can run it.
fn image_prefix(content: &str) -> String {
    let digest = blake3::hash(content.as_bytes());
    format!("{REPOSITORY}{}", &digest.to_hex()[..8])
}

/// The etcd in an image, if it has one.
pub(super) fn version_in(image: &str) -> Option<EtcdVersion> {
    EtcdVersion::ALL.into_iter().find(|version| image.starts_with(&image_prefix(version.release())))
}

fn etcd_image(release: &Release) -> String {
    let openshift = release.semver();
    let version = if (openshift.major, openshift.minor) >= (4, 21) {
        EtcdVersion::V3_6
    } else {
        EtcdVersion::V3_5
    };
    image(version.release(), release)
}

/// Each volume and where it is mounted.
const MOUNTS: [(&str, &str); 7] = [
    ("data", "/var/lib"),
    ("peer-tls", "/etc/etcd/tls/peer"),
    ("server-tls", "/etc/etcd/tls/server"),
    ("client-tls", "/etc/etcd/tls/client"),
    ("etcd-ca", "/etc/etcd/tls/etcd-ca"),
    ("cluster-state", "/etc/etcd/clusterstate"),
    ("tmp-dir", "/tmp"),
];

fn container(name: &str, image: &str, volumes: &[&str]) -> Value {
    let mounts: Vec<Value> = MOUNTS
        .iter()
        .filter(|(volume, _)| volumes.contains(volume))
        .map(|(volume, path)| json!({ "name": volume, "mountPath": path }))
        .collect();
    json!({
        "name": name,
        "image": image,
        "volumeMounts": mounts,
        "securityContext": { "readOnlyRootFilesystem": true },
    })
}

fn server(image: &str, ns: &str, members: usize) -> Value {
    let peers: Vec<String> = (0..members)
        .map(|ordinal| format!("{ETCD}-{ordinal}"))
        .map(|member| format!("{member}={}", peer_url(&member, ns)))
        .collect();
    let mut server = container(ETCD, image, &MOUNTS.map(|(volume, _)| volume));
    server["env"] = json!([
        { "name": "ETCD_DATA_DIR", "value": DATA_DIR },
        { "name": "ETCD_QUOTA_BACKEND_BYTES", "value": (8_u64 << 30).to_string() },
        { "name": "ETCD_INITIAL_CLUSTER", "value": peers.join(",") },
    ]);
    server["resources"] = json!({ "requests": { "cpu": "300m", "memory": "600Mi" } });
    server["readinessProbe"] = json!({
        "httpGet": { "path": "readyz", "port": 9980, "scheme": "HTTPS" },
        "periodSeconds": 5,
        "failureThreshold": 15,
    });
    server
}

/// The pod template of a control plane's etcd StatefulSet.
pub(crate) fn pod_template(hcp: &Value, release: &Release) -> Value {
    let single = hcp["spec"]["controllerAvailabilityPolicy"] == "SingleReplica";
    let etcd = etcd_image(release);
    let operator = image("control-plane-operator", release);
    let sidecar =
        |name: &str, image: &str, tls: &str| container(name, image, &[tls, "etcd-ca", "tmp-dir"]);
    let mut containers = vec![
        server(&etcd, namespace(hcp), if single { 1 } else { 3 }),
        sidecar("etcd-metrics", &etcd, "peer-tls"),
        sidecar("healthz", &image("etcd-operator", release), "client-tls"),
    ];
    if !single {
        containers.push(sidecar("etcd-defrag", &operator, "client-tls"));
    }
    let reset = ["data", "server-tls", "etcd-ca", "cluster-state"];
    let mut init =
        vec![container("ensure-dns", &operator, &[]), container("reset-member", &etcd, &reset)];
    let url = text(hcp, "/spec/etcd/managed/storage/restoreSnapshotURL/0");
    if !url.is_empty() && !condition_is(hcp, SNAPSHOT_RESTORED, "True") {
        let mut restore = container("etcd-init", &etcd, &["data"]);
        restore["env"] = json!([{ "name": RESTORE_URL, "value": url }]);
        restore["securityContext"] = json!({});
        init.push(restore);
    }
    let secret =
        |name: &str| json!({ "name": name, "secret": { "secretName": format!("etcd-{name}") } });
    json!({
        "metadata": { "labels": { "app": ETCD } },
        "spec": {
            "priorityClassName": "hypershift-etcd",
            "serviceAccountName": if single { ETCD } else { "etcd-defrag-controller" },
            "securityContext": { "fsGroup": 1_000_730_000, "runAsUser": 1_000_730_000 },
            "initContainers": init,
            "containers": containers,
            "volumes": [
                secret("peer-tls"),
                secret("server-tls"),
                secret("client-tls"),
                { "name": "etcd-ca", "configMap": { "name": "etcd-ca" } },
                { "name": "cluster-state", "emptyDir": {} },
                { "name": "tmp-dir", "emptyDir": {} },
            ],
        },
    })
}
