//! Archives, and what a dump covers.

use std::io::Write as _;

use base64::Engine as _;
use flate2::Compression;
use flate2::write::GzEncoder;
use windlass_sim::FrozenCluster;
use windlass_sim::store::resources::{
    CEPHCLUSTERS, KUBELETCONFIGS, MACHINECONFIGPOOLS, MACHINECONFIGS, NODES, PDBS,
    PERSISTENTVOLUMES, PODS, SECRETS, WEBHOOKS,
};

const NODE: &str = "apiVersion: v1\nkind: Node\nmetadata: {name: worker-0}\n";
/// A `.tar.xz` with that node.
const XZ: &str = "/Td6WFoAAATm1rRGAgAhARYAAAB0L+Wj4Cf/AJBdADcbyLBXhI3qR43dMNv1cy05B382Az9LmHdXjSUv\
    zEPSDrvNRBMC1PCVTE2y+xq5ghRR2NSffK2bOq7vlTwVDenicIWjnHGWyloJQnwYuh6RnZ3O7iPDFt6H\
    ZqOW/LeiEDuBL42/o2FbjqrkDt8BKewYIHz+uI94TR+701mQmR91NWl9OCg7q4nBoff27j04QABMhKPK\
    qp09fgABrAGAUAAAc7QOEbHEZ/sCAAAAAARZWg==";
/// A `.zip` with that node.
const ZIP: &str = "UEsDBBQAAAAIAMQsIV6xygbyNwAAADUAAAAOAAAAZHVtcFxub2RlLnlhbWxLLMgMSy0qzszPs1IoM+TK\
    zsxLsVLwy09J5cpNLUlMSSxJtFKozkvMTbVSKM8vyk4t0jWo5QIAUEsBAhQDFAAAAAgAxCwhXrHKBvI3\
    AAAANQAAAA4AAAAAAAAAAAAAAIABAAAAAGR1bXBcbm9kZS55YW1sUEsFBgAAAAABAAEAPAAAAGMAAAAA\
    AA==";

fn header(path: &str, size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
    header.set_size(size);
    header.set_cksum();
    header
}

fn archive(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, text) in files {
        let header = header(path, text.len() as u64);
        archive.append(&header, text.as_bytes()).expect("memory");
    }
    archive.into_inner().expect("memory")
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).expect("memory");
    encoder.finish().expect("memory")
}

fn load(bytes: &[u8]) -> Result<FrozenCluster, String> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, bytes).expect("it is ours");
    FrozenCluster::load_dump(file.path()).map_err(|error| error.to_string())
}

#[test]
fn each_kind_of_archive_is_read_and_none_is_unpacked() {
    let dir = tempfile::tempdir().unwrap();
    let outside = dir.path().join("node.yaml");
    let tar = archive(&[(outside.to_str().unwrap(), NODE), ("current.log", "apiVersion: [")]);
    let [xz, zip] =
        [XZ, ZIP].map(|it| base64::engine::general_purpose::STANDARD.decode(it).unwrap());
    for bytes in [gzip(&tar), gzip(NODE.as_bytes()), xz, zip, tar] {
        let dump = load(&bytes).unwrap();
        assert_eq!((dump.len(), dump.skipped().len()), (1, 0));
    }
    assert!(!outside.exists());
}

#[test]
fn a_damaged_or_oversized_archive_is_refused() {
    let check = |bytes: &[u8], expect: &str| {
        let error = load(bytes).unwrap_err();
        assert!(error.contains(expect), "{error}");
    };
    let whole = gzip(&archive(&[("node.yaml", NODE)]));
    check(&whole[..whole.len() - 4], "damaged or cut short");
    check(&archive(&[("node.yaml", NODE)])[..530], "damaged or cut short");
    check(header("audit.log", 65 << 30).as_bytes(), "more than 64 GiB");
    let mut long_name = header("", 2 << 20);
    long_name.set_entry_type(tar::EntryType::GNULongName);
    long_name.set_cksum();
    let mut bytes = long_name.as_bytes().to_vec();
    bytes.resize(3 << 20, b'a');
    check(&bytes, "in the header of a file");
    check(b"PK\x03\x04", "damaged or cut short");
    check(b"BZh9", "bzip2");
    let version = "{apiVersion: config.openshift.io/v1, kind: ClusterVersion, metadata: {name: \
         version}, spec: {clusterID: ID0}}";
    let [one, other] = ["a", "b"].map(|id| format!("---\n{}", version.replace("ID0", id)));
    check(&archive(&[("a.yaml", &one), ("b.yaml", &other)]), "several clusters");
}

/// upstream: must-gather-scope
#[test]
fn a_must_gather_covers_what_it_asked_for() {
    let operator = "apiVersion: config.openshift.io/v1\nkind: ClusterOperator\nmetadata: {name: \
         machine-config}\nstatus:\n  relatedObjects:\n  - {group: machineconfiguration.openshift.io, \
         resource: kubeletconfigs, name: ''}\n  - {group: machineconfiguration.openshift.io, \
         resource: machineconfigs, name: ''}\n";
    let dump = load(&archive(&[
        ("timestamp", "2026-03-02 07:00:00.5 +0100 CET m=+1.6\n"),
        ("image/version", "openshift/must-gather\n4.16\n"),
        ("image/cluster-scoped-resources/config.openshift.io/clusteroperators.yaml", operator),
        ("image/cluster-scoped-resources/core/nodes/worker-0.yaml", NODE),
        ("image/cluster-scoped-resources/core/nodes/worker-1.yaml", "apiVersion: [}"),
        ("image/namespaces/default/core/pods.yaml", "apiVersion: v1\nkind: PodList\nitems: null\n"),
    ]))
    .unwrap();
    assert_eq!(dump.taken().to_rfc3339(), "2026-03-02T06:00:00.500+00:00");
    assert!(dump.skipped()[0].contains("worker-1.yaml is damaged"));
    for (resource, namespace, expect) in [
        (&PERSISTENTVOLUMES, "", true),
        (&KUBELETCONFIGS, "", true),
        (&PODS, "default", true),
        (&PODS, "", false),
        (&CEPHCLUSTERS, "", false),
        (&MACHINECONFIGS, "", false),
        (&NODES, "", false),
    ] {
        assert_eq!(dump.covers(resource, namespace, ""), expect, "{}", resource.plural);
    }
}

#[test]
fn a_secret_keeps_only_its_name() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a, namespace: b, annotations: \
         {openshift.io/token-secret.value: hunter22}}\ndata: {key: hunter22}\n";
    let damaged = "apiVersion: v1\nhunter22: 1\nhunter22: 2\n";
    let dump = load(&archive(&[("a.yaml", secret), ("b.yaml", damaged)])).unwrap();
    assert!(dump.covers(&SECRETS, "b", "a"));
    assert!(!format!("{dump:?}").contains("hunter22"));
}

#[test]
fn a_file_is_read_by_its_content_or_else_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = |name: &str| NODE.replace("worker-0", name).into_bytes();
    for (file, bytes) in [
        ("a.json.gz", gzip(&node("a"))),
        ("b.txt", node("b")),
        ("gather.log", node("c")),
        ("more.tar.gz", gzip(&archive(&[("node.yaml", NODE)]))),
        ("pods.txt", b"NAMESPACE  NAME\nshop  web\n".to_vec()),
    ] {
        std::fs::write(dir.path().join(file), bytes).unwrap();
    }
    let dump = FrozenCluster::load_dump(dir.path()).unwrap();
    assert_eq!(dump.len(), 2);
    assert_eq!(
        dump.skipped(),
        [
            "skipped: more.tar.gz can't be read: it is an archive inside the dump; unpack it",
            "skipped: pods.txt can't be read: it is a table or a description; write it with `oc get -o json`",
        ]
    );
}

/// upstream: insights-archive
#[test]
fn an_insights_archive_covers_what_its_gatherers_take_whole() {
    let report = r#"{"status_reports": [
        {"name": "clusterconfig/kubeletconfigs", "records_count": 0, "errors": null},
        {"name": "clusterconfig/validating_webhook_configurations", "errors": ["too large"]}]}"#;
    let named = r#"{"metadata": {"name": "a"}}"#;
    let budget = r#"{"metadata": {"name": "a", "namespace": "b"}, "spec": {}}"#;
    let excerpt = r#"{"apiVersion": "operator.openshift.io/v1", "kind": "Etcd", "spec": {}}"#;
    let dump = load(&archive(&[
        ("insights-operator/gathers.json", report),
        ("config/alerts.json", r#"[{"labels": {"alertname": "A"}}]"#),
        ("config/clusteroperator/group/etcd/cluster.json", excerpt),
        ("config/node/a.example.com.json", named),
        ("config/pdbs/b/a.json", budget),
        ("config/storage/b/cephclusters/a.json", r#"{"phase": "Ready"}"#),
        ("config/validatingwebhookconfigurations/a.json", named),
    ]))
    .unwrap();
    assert_eq!((dump.len(), dump.skipped().join("")), (4, String::new()));
    assert_eq!(dump.alerts().unwrap()[0]["state"], "firing");
    let covered =
        [&CEPHCLUSTERS, &KUBELETCONFIGS, &PDBS, &WEBHOOKS].map(|it| dump.covers(it, "b", ""));
    assert_eq!(covered, [true, true, false, false]);
}

/// upstream: inspect-layout
#[test]
fn inspected_pods_of_several_namespaces_stand_for_all() {
    let pod = |namespace: &str| {
        format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: a, namespace: {namespace}}}\n")
    };
    for (directory, other, expect) in [
        ("core/pods", "openshift-dns", true),
        ("core/pods", "bakery", false),
        ("pods/a", "openshift-dns", false),
    ] {
        let files =
            ["shop", other].map(|it| (format!("namespaces/{it}/{directory}/a.yaml"), pod(it)));
        let files = files.each_ref().map(|it| (it.0.as_str(), it.1.as_str()));
        let dump = load(&archive(&files)).unwrap();
        assert_eq!(dump.covers(&PODS, "", ""), expect, "{directory} {other}");
    }
}

#[test]
fn pools_and_nodes_vouch_for_each_other() {
    let pool = |name: &str, size: u32| {
        format!(
            "---\napiVersion: machineconfiguration.openshift.io/v1\nkind: MachineConfigPool\n\
         metadata: {{name: {name}}}\nstatus: {{machineCount: {size}}}\n"
        )
    };
    let infra = "---\napiVersion: v1\nkind: Node\nmetadata: {name: b, annotations: \
         {machineconfiguration.openshift.io/desiredConfig: rendered-infra-1f}}\n";
    let master = pool("master", 1);
    for (others, expect) in [
        (master.clone(), [false, false]),
        (master.clone() + &pool("worker", 0), [true, true]),
        (master.clone() + &pool("worker", 1), [true, false]),
        (master + &pool("worker", 0) + infra, [false, false]),
    ] {
        let dump = load(format!("{NODE}{others}").as_bytes()).unwrap();
        let covered = [&MACHINECONFIGPOOLS, &NODES].map(|it| dump.covers(it, "", ""));
        assert_eq!(covered, expect, "{others}");
    }
}
