use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::write::GzEncoder;
use serde_json::json;

use super::manifests::{MapData, have_same_values, manifests, objections};
use super::spec::fingerprint;
use super::*;

const KUBELET: &str = "apiVersion: machineconfiguration.openshift.io/v1\nkind: KubeletConfig\n\
    metadata: {name: pods}\nspec: {kubeletConfig: {maxPods: 500}}\n";

fn read(yaml: &str) -> Result<ConfigChanges, String> {
    let mut changes = ConfigChanges::default();
    changes.read(yaml).map(|()| changes)
}

fn with_file(path: &str, source: &str) -> String {
    format!(
        "apiVersion: machineconfiguration.openshift.io/v1\nkind: MachineConfig\nmetadata:\n  name: \
         99-file\nspec:\n  config:\n    storage:\n      files:\n      - path: {path}\n        mode: \
         0644\n        contents:\n          source: {source}\n"
    )
}

fn wrapped(key: &str, manifest: &str) -> String {
    json!({"kind": "ConfigMap", "metadata": {"name": "own"}, "data": {key: manifest}}).to_string()
}

fn hosted(spec: &str) -> String {
    format!("kind: HostedCluster\nspec: {spec}\n")
}

#[test]
fn manifests_keep_their_text_and_other_content_gets_another_name() {
    let file = with_file("/etc/chrony.conf", "data:,pool%20ntp.example.com");
    let by_name = "kind: ConfigMap\nmetadata: {name: keys}\n";
    let all = format!(
        "# ours\n---\n{file}--- # next\n{}\n---\n{by_name}---\n{}",
        wrapped("config", KUBELET),
        hosted("{pullSecret: {name: new}, configuration: {proxy: null}}")
    );
    let changes = read(&all).unwrap();
    let [first, second, third] = &changes.maps[..] else {
        panic!("{changes:?}");
    };
    assert_eq!(first.data["config"], file);
    assert_eq!(second.data["config"], KUBELET);
    assert_eq!(third.stored_name(), "keys");
    assert_eq!(changes.spec.fields(), ["pullSecret", "configuration.proxy"]);
    let name = |yaml: &str| read(yaml).unwrap().maps[0].stored_name();
    assert_eq!(name(&file), first.stored_name());
    assert_ne!(name(&file.replace("ntp", "time")), first.stored_name());
}

#[test]
fn bad_input_is_refused_with_its_cause() {
    let cases = [
        ("# nothing\n".to_owned(), "there is no manifest"),
        (format!("{KUBELET}---\na: [\n"), "a bracket is not closed"),
        (format!("{KUBELET}---\n{KUBELET}"), "pods is named twice"),
        (KUBELET.replace("pods}", "My/Pods}"), "can't name a ConfigMap"),
        (KUBELET.replace("apiVersion", "api"), "is incomplete"),
        (KUBELET.replace("KubeletConfig", "Pod"), "no kind \"Pod\""),
        ("variant: openshift\n".to_owned(), "Butane's input"),
        ("kind: List\nitems: []\n".to_owned(), "save each manifest"),
        ("kind: NodePool\n".to_owned(), "--pools"),
        (wrapped("tuning", KUBELET), "wrong key; use config"),
        (wrapped("ca-bundle.crt", "x"), "must have one key"),
        (hosted("{configuration: {}}"), "changes nothing"),
        (
            hosted("{configuration: {apiServer: {tlsSecurityProfile: {custom: {cipher: [a]}}}}}"),
            "keep only ciphers",
        ),
        (hosted("{configuration: null}"), "wrong form"),
        (hosted("{release: {image: x}}"), "spec.release is not part"),
        (hosted("{configuration: {proxy: {httpsproxy: x}}}"), "keep only httpProxy, httpsProxy"),
        (hosted("{additionalTrustBundle: [{name: ca}]}"), r#"write it like {"name":""}"#),
    ];
    for (yaml, expected) in cases {
        let error = read(&yaml).unwrap_err();
        assert!(error.contains(expected), "{yaml}: {error}");
    }
}

#[test]
fn secrets_are_refused_in_each_encoding_and_not_repeated() {
    let key = "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----\n";
    let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(key.as_bytes()).unwrap();
    let encoded = |bytes: &[u8]| format!("data:;base64,{}", STANDARD.encode(bytes));
    let packed = with_file("/etc/a", &encoded(&gzip.finish().unwrap()));
    let proxy =
        |url: &str| hosted(&format!("{{configuration: {{proxy: {{httpProxy: '{url}'}}}}}}"));
    for yaml in [
        proxy("http://ana:hunter2@proxy:3128"),
        proxy("ana:hunter2/x@proxy:3128"),
        with_file("/etc/a", &encoded(key.as_bytes())),
        with_file("/etc/a", "data:,password%3Dhunter2"),
        with_file("/etc/chrony.keys", "data:,1%20SHA256%20hunter2"),
        wrapped("config", &packed),
        packed,
        KUBELET.replace("maxPods: 500", "passwordHash: hunter2"),
        "kind: Secret\ndata: {a: hunter2}\n".to_owned(),
    ] {
        let error = read(&yaml).unwrap_err();
        assert!(error.contains("stored in the journal"), "{yaml}: {error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_config_map_takes_the_place_of_its_other_versions_only() {
    let map = &read(KUBELET).unwrap().maps[0];
    let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
    let old = ConfigLists {
        config: names(&["pods", "pods-2", "pods-windlass-00000000"]),
        tuning: names(&["fast"]),
    };
    let mut new = old.clone();
    new.add(map, false);
    new.add(map, false);
    assert_eq!(new.config, ["pods-2", &map.stored_name()]);
    assert!(new.patch(&old)["spec"].get("tuningConfig").is_none());
    let earlier = NodeConfigMap { name: "pods-windlass-00000000".to_owned(), data: [].into() };
    new.add(&earlier, false);
    assert_eq!(new.config, ["pods-2", &earlier.name]);
    new.remove("fast");
    new.remove("pods");
    let spec = json!({"config": [{"name": "pods-2"}], "tuningConfig": null});
    assert_eq!(new.patch(&old)["spec"], spec);
}

#[test]
fn empty_values_and_a_password_are_no_difference() {
    let spec = "{sshKey: null, configuration: {proxy: {noProxy: a, httpProxy: null}}}";
    let patch = read(&hosted(spec)).unwrap().spec;
    let with = |proxy| json!({"sshKey": {"name": ""}, "configuration": {"proxy": proxy}});
    assert!(patch.is_in(&with(json!({"noProxy": "a", "httpsProxy": "b"}))));
    assert!(!patch.is_in(&with(json!({"noProxy": "a", "httpProxy": "b"}))));
    assert!(!patch.is_in(&json!({})));
    let of = |proxy| fingerprint(&with(proxy));
    assert_eq!(of(json!({"trustedCA": {"name": ""}})), fingerprint(&json!({})));
    assert_ne!(of(json!({"noProxy": "a"})), of(json!({"noProxy": "b"})));
    let url = |password| json!({"httpProxy": format!("http://ana:{password}@proxy")});
    assert_eq!(of(url("one")), of(url("two")));
}

fn data(yaml: &str) -> MapData {
    read(yaml).unwrap().maps.remove(0).data
}

#[test]
fn layout_and_comments_are_no_difference_but_an_octal_number_is() {
    let file = with_file("/etc/a", "data:,a");
    for (other, is_same) in [
        (format!("{file}\n"), true),
        (format!("# no 1\n{file}"), true),
        (file.replace("0644", "0644 # on 01 "), true),
        (file.replace("spec:", "spec:  "), true),
        (file.replace("0644", "644"), false),
        (file.replace("0644", "'0644'"), false),
        (file.replace(",a", ",b"), false),
    ] {
        assert_eq!(have_same_values(&data(&file), &data(&other)), is_same, "{other}");
    }
}

/// upstream: pool-manifests-unchecked, first-boot-only
#[test]
fn what_a_pool_would_refuse_ignore_or_break_on_is_found() {
    let kept = [("old".to_owned(), data(KUBELET))].into();
    let file = with_file("/etc/a", "data:,a");
    let link = file.replace("files:", "links:");
    for (yaml, is_in_place, expected) in [
        (file.clone(), true, ""),
        (link.clone(), false, ""),
        (link, true, "storage.links"),
        (file.replace(" config:", " conf:"), false, "would ignore spec.conf of"),
        (KUBELET.to_owned(), false, "KubeletConfig pods twice"),
        (KUBELET.replace("pods}", "more}"), false, "merge them, and add --remove-config old"),
        (KUBELET.replace("KubeletConfig", "PerformanceProfile"), false, "takes one"),
    ] {
        let found = objections(&manifests(&data(&yaml)), &kept, is_in_place).concat();
        assert!(found.contains(expected), "{found}");
        assert_eq!(found.is_empty(), expected.is_empty(), "{found}");
    }
}
