use proptest::prelude::*;
use serde_json::json;
use windlass_common::release::Minor;

use super::object;
use crate::range::holds;
use crate::{Catalog, OperatorSettings, Rules};
use windlass_openshift::operator_limit::Limit;

const JSON: &str = r#"{
    "schema": "olm.package", "name": "a", "defaultChannel": "4.20", "icon": {"base64data": ""}
}
{
    "schema": "olm.channel", "package": "a", "name": "4.20",
    "entries": [{"name": "a-two", "replaces": "a-one", "skips": null}]
}
{
    "schema": "olm.bundle", "package": "a", "name": "a-two", "properties": [
        {"type": "olm.package", "value": {"packageName": "a", "version": "2.0.0"}},
        {"type": "olm.maxOpenShiftVersion", "value": 4.20}
    ]
}
{"schema": "olm.deprecations", "package": "a", "entries": [{"message": "old"}]}
"#;

const YAML: &str = r#"---
defaultChannel: "4.20"
description: |-
  text
  ---
name: a
schema: olm.package
---
entries:
- name: a-two
  replaces: a-one
name: "4.20"
package: a
schema: olm.channel
---
name: a-two
package: a
properties:
- type: olm.package
  value:
    version: 2.0.0
- type: olm.csv.metadata
  value:
    displayName: A
- type: olm.maxOpenShiftVersion
  value: "4.20"
schema: olm.bundle
"#;

fn read(text: impl AsRef<[u8]>) -> Result<Catalog, String> {
    Catalog::read("f".to_owned(), Minor::new(4, 20), text.as_ref())
}

#[test]
fn both_formats_give_the_same_catalog_which_survives_the_journal() {
    let catalog = read(JSON).unwrap();
    let entry = &catalog.packages["a"].channels["4.20"][0];
    assert_eq!(entry.limit, Limit::UpTo(Minor::new(4, 20)));
    assert_eq!((entry.bundle.version.major, entry.replaces.as_str()), (2, "a-one"));
    assert_eq!(read(YAML).as_ref(), Ok(&catalog));
    for text in [JSON, YAML] {
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(read(saved).as_ref(), Ok(&catalog));
    }
    let mut settings = OperatorSettings {
        update: true,
        rules: Rules::from_yaml(include_str!("../products.yaml")).unwrap(),
        catalogs: vec![catalog],
    };
    assert_eq!(object::<OperatorSettings>(&json!(settings)), settings);
    settings.keep_packages(&["b".to_owned()]);
    assert!(settings.catalogs[0].packages.is_empty());
}

#[test]
fn a_bad_catalog_is_refused_with_its_line() {
    let check = |text: &str, expect: &str| {
        let error = read(text).unwrap_err();
        assert!(error.starts_with(expect), "{error}");
    };
    check(&JSON[..JSON.find("a-one").unwrap()], "line 6: it is cut off");
    check(r#"{"nodes": [], "edges": []}"#, "line 1: `schema` is missing");
    check(&YAML.replace("replaces: a-one", "replaces: [a]"), "line 11: ");
    check(&YAML[..YAML.rfind("---").unwrap()], "channel 4.20 of a lists a-two, but no bundle");
    check("", "it has no channel");
    let endless = std::io::BufReader::new(std::io::repeat(0));
    let error = Catalog::read(String::new(), Minor::new(4, 20), endless).unwrap_err();
    assert!(error.starts_with("line 1: it has more than 64 MiB"), "{error}");
}

#[test]
fn bad_rules_are_refused_with_their_line() {
    let check = |rule: &str, expect: &str| {
        let error = Rules::from_yaml(&format!(
            "operators:\n  a:\n    name: A\n    {rule}\n    minutes: 1\n"
        ));
        let error = error.unwrap_err();
        assert!(error.starts_with("line 4: ") && error.contains(expect), "{error}");
    };
    check("chanel: x", "did you mean `channel`?");
    check("channel: 4.20", "put it in quotes");
    check("channel: v{minor}", "only placeholder is {release}");
    check("channel: {latest: x}", "is not a minor release");
    check("version: newest", "is not a version range");
    check("moves: [during]", "is not known here");
    check("ready: {apiVersion: v1, resource: ../x, fields: {}}", "cephclusters");
    check("ready: {apiVersion: v1, resource: pods, fields: {phase: x}}", "status.phase");
    check("hold: {apiVersion: v1, resource: pods, field: status.x, value: 1}", "spec.");
}

#[test]
fn a_rule_of_the_user_overrides_single_fields_or_all() {
    let of = |text: &str| Rules::from_yaml(text).unwrap().of("odf-operator");
    let rule = of("operators: {odf-operator: {channel: {4.20: eus}}}");
    assert_eq!(rule.channel_at(Minor::new(4, 20)).as_deref(), Some("eus"));
    assert_eq!((rule.title(), rule.ready.len()), ("OpenShift Data Foundation", 2));
    assert!(of("operators: {odf-operator: {replace: true}}").ready.is_empty());
}

#[test]
fn a_product_is_ready_when_its_object_has_the_values() {
    let rule = Rules::default().of("kubevirt-hyperconverged");
    let conditions = [("Available", "True"), ("Upgradeable", "False"), ("Progressing", "False")];
    let conditions = conditions.map(|(kind, status)| json!({"type": kind, "status": status}));
    let product = object(&json!({"metadata": {"name": "h"}, "status": {
        "conditions": conditions, "versions": [{"name": "operator", "version": "4.17.1"}]}}));
    let unmet = |version: &str| rule.ready[0].unmet_by(&product, &version.parse().unwrap());
    let expect = [
        "hyperconvergeds h: status.conditions[type=Degraded].status is not set, not False",
        "hyperconvergeds h: status.conditions[type=Upgradeable].status is False, not True",
    ];
    assert_eq!(unmet("4.17.1-12"), expect);
    assert!(unmet("4.17.2")[2].ends_with("version is 4.17.1, not 4.17.2"));
}

#[test]
fn ranges_hold_versions_with_suffixes() {
    let version = "4.17.3-rhodf".parse().unwrap();
    for range in
        [">=4.2.0 <4.17.4", "4.17.x", "<5", "1.x || >= 4.17, <4.18", "~4.17.1", "^4.2", "*"]
    {
        assert_eq!(holds(range, &version), Some(true), "{range}");
    }
    for range in ["<4.17.0", ">4.17", "4.17.3", "!=4.17.x", "~4.16", "^3"] {
        assert_eq!(holds(range, &version), Some(false), "{range}");
    }
    for range in ["", ">=", "1.2.3.4", "1.x ||", "new"] {
        assert_eq!(holds(range, &version), None, "{range}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_damaged_file_is_read_or_refused_with_advice(at in any::<prop::sample::Index>(), damage in "[ -~\n\té]{0,4}") {
        let damaged = |text: &str| {
            let (start, end) = text.split_at(at.index(text.len()));
            format!("{start}{damage}{}", &end[1..])
        };
        let catalogs = [JSON, YAML].map(|text| read(damaged(text)).err());
        let rules = Rules::from_yaml(&damaged(include_str!("../products.yaml"))).err();
        for error in catalogs.into_iter().chain([rules]).flatten() {
            prop_assert!(error.contains("; "), "{error}");
        }
    }
}
