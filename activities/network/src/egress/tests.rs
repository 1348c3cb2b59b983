use serde_json::{Value, json};

use super::*;

fn egress(value: Value) -> Egress {
    serde_json::from_value(value).unwrap()
}

pub(crate) fn sdn(namespaces: Value, hosts: Value, policies: Value) -> EgressObjects {
    EgressObjects::Sdn(SdnEgress {
        namespaces: serde_json::from_value(namespaces).unwrap(),
        hosts: serde_json::from_value(hosts).unwrap(),
        policies: serde_json::from_value(policies).unwrap(),
    })
}

pub(crate) fn ovn(namespaces: Value, ips: Value, firewalls: Value) -> EgressObjects {
    EgressObjects::Ovn(OvnEgress {
        namespaces: serde_json::from_value(namespaces).unwrap(),
        ips: serde_json::from_value(ips).unwrap(),
        firewalls: serde_json::from_value(firewalls).unwrap(),
    })
}

pub(crate) fn policy(namespace: &str, name: &str, rules: &Value) -> Value {
    json!({"metadata": {"namespace": namespace, "name": name}, "spec": {"egress": rules}})
}

fn check_lines(found: &[String], expected: &[&str]) {
    assert!(
        found.len() == expected.len()
            && found.iter().zip(expected).all(|(line, part)| line.contains(part)),
        "{found:#?}"
    );
}

/// Catches: OVN-Kubernetes addresses are read only from the first object that selects the
/// namespace.
#[test]
fn both_plugins_map_to_the_same_egress_model() {
    let rules = json!([
        {"type": "Allow", "to": {"dnsName": "smtp.example.com"}},
        {"type": "Deny", "to": {"cidrSelector": "0.0.0.0/0"}},
    ]);
    let before = sdn(
        json!([
            {
                "metadata": {
                    "name": "mail",
                    "annotations": {"netnamespace.network.openshift.io/multicast-enabled": "true"},
                },
                "netid": 7,
                "egressIPs": ["10.0.0.7", "10.0.0.8"],
            },
            {
                "metadata": {
                    "name": "shop",
                    "annotations": {"netnamespace.network.openshift.io/multicast-enabled": "false"},
                },
                "egressIPs": null,
            },
        ]),
        json!([]),
        json!([policy("mail", "corporate", &rules)]),
    );
    let named = |name: &str, annotations: Value| {
        json!({
            "metadata": {
                "name": name,
                "labels": {"kubernetes.io/metadata.name": name},
                "annotations": annotations,
            },
        })
    };
    let of_mail = |ip: &str| {
        json!({"metadata": {"name": ip}, "spec": {"egressIPs": [ip],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "mail"}}}})
    };
    let after = ovn(
        json!([
            named("mail", json!({"k8s.ovn.org/multicast-enabled": "true"})),
            named("shop", json!(null))
        ]),
        json!([of_mail("10.0.0.7"), of_mail("10.0.0.8")]),
        json!([policy("mail", "default", &rules)]),
    );
    let expected = egress(json!({"ips": {"mail": ["10.0.0.7", "10.0.0.8"]}, "multicast": ["mail"],
        "firewalls": {"mail": [["Allow smtp.example.com", "Deny 0.0.0.0/0"]]}}));
    assert_eq!(before.egress(), Some(expected.clone()));
    assert_eq!(after.egress(), Some(expected.clone()));
    assert_eq!(expected.describe(), "2 egress IPs, 1 egress firewall, multicast in 1 namespace");
    assert_eq!(EgressObjects::None.egress(), None);
}

/// Catches: only presence per namespace is compared.
#[test]
fn reports_lost_duplicated_and_changed_items_with_old_values() {
    let was = egress(json!({
        "ips": {"mail": ["10.0.0.7"]},
        "firewalls": {"mail": [["Allow a", "Deny b"]]},
        "multicast": ["mail"],
    }));
    let check = |now: Value, expected: &[&str]| check_lines(&was.astray(&egress(now)), expected);
    let firewall = json!({"mail": [["Allow a", "Deny b"]]});
    let ip = json!({"mail": ["10.0.0.7"], "shop": ["10.0.0.9"]});
    check(json!({"ips": ip, "firewalls": firewall, "multicast": ["mail", "shop"]}), &[]);
    check(
        json!({}),
        &[
            "mail no longer has an egress IP; it had 10.0.0.7",
            "mail no longer has an egress firewall; it had: Allow a, Deny b",
            "mail no longer has multicast",
        ],
    );
    check(
        json!({
            "ips": {"mail": ["10.0.0.7", "10.0.0.7"]},
            "firewalls": {"mail": [["Allow a", "Deny b"], ["Deny b"]]},
            "multicast": ["mail"],
        }),
        &[
            "mail has the egress IPs 10.0.0.7, 10.0.0.7 twice",
            "mail has 2 egress firewalls: Allow a, Deny b; and Deny b; it had",
        ],
    );
    check(
        json!({
            "ips": {"mail": ["10.0.0.8"]},
            "firewalls": {"mail": [["Deny b", "Allow a"]]},
            "multicast": ["mail"],
        }),
        &[
            "mail has the egress IPs 10.0.0.8; it had 10.0.0.7",
            "mail has another egress firewall: Deny b, Allow a; it had: Allow a",
        ],
    );
}

/// Catches: excluded firewalls are still expected.
#[test]
fn excluded_features_are_counted_and_not_expected() {
    let objects = sdn(
        json!([{"metadata": {"name": "mail"}, "egressIPs": ["10.0.0.7"]}]),
        json!([{
            "metadata": {"name": "worker-0"},
            "egressIPs": ["10.0.0.7"],
            "egressCIDRs": ["10.0.0.0/24"],
        }]),
        json!([
            policy("mail", "a", &json!([])),
            policy("mail", "b", &json!([])),
            policy("shop", "a", &json!([]))
        ]),
    );
    let features = Features { egress_firewall: Some(false), ..Features::default() };
    check_lines(&objects.blockers(features), &[]);
    check_lines(
        &objects.warnings(features),
        &["2 namespaces with an egress firewall will be without: mail, shop"],
    );
    assert_eq!(
        objects.egress().unwrap().carried(features),
        egress(json!({"ips": {"mail": ["10.0.0.7"]}}))
    );
}

/// Catches: nodes with ranges but no egress IP count as having one.
#[test]
fn reports_sdn_config_that_migrates_differently() {
    let namespaces = json!([{"metadata": {"name": "mail"}, "egressIPs": ["10.0.0.7"]}]);
    let host = |ips: Value, ranges: Value| {
        json!([{
            "metadata": {"name": "worker-0"},
            "egressIPs": ips,
            "egressCIDRs": ranges,
        }])
    };
    let check = |hosts: Value, policies: Value, blockers: &[&str], warnings: &[&str]| {
        let objects = sdn(namespaces.clone(), hosts, policies);
        check_lines(&objects.blockers(Features::default()), blockers);
        let early = Vec::from_iter(objects.early_removal(Features::default()));
        check_lines(&[early, objects.warnings(Features::default())].concat(), warnings);
    };
    let given = host(json!(["10.0.0.7"]), json!(["10.0.0.0/24"]));
    let early = "mail may have no egress IPs from the preparation of the nodes";
    check(given.clone(), json!([policy("mail", "a", &json!([]))]), &[], &[early]);
    check(
        given,
        json!([policy("mail", "a", &json!([])), policy("mail", "b", &json!([]))]),
        &["namespace mail has 2 egress network policies (a, b)"],
        &[early],
    );
    check(
        host(json!(["10.0.0.7"]), json!(null)),
        json!([]),
        &[],
        &[early, "egress IPs were assigned to worker-0 by hand"],
    );
    check(
        host(json!(null), json!(["10.0.0.0/24"])),
        json!([]),
        &[],
        &["no node has an egress IP now"],
    );
}

/// Catches: any label is treated as the name label.
#[test]
fn reports_config_that_sdn_does_not_support() {
    let selects = |name: &str, spec: Value| json!({"metadata": {"name": name}, "spec": spec});
    let by_name = json!({"matchLabels": {"kubernetes.io/metadata.name": "mail"}});
    let ips = json!([
        selects("by-name", json!({"namespaceSelector": by_name})),
        selects("by-team", json!({"namespaceSelector": {"matchLabels": {"team": "mail"}}})),
        selects(
            "of-some",
            json!({"namespaceSelector": by_name, "podSelector": {"matchLabels": {"app": "smtp"}}})
        ),
    ]);
    let port = json!([{
        "type": "Allow",
        "to": {"cidrSelector": "10.1.0.0/16"},
        "ports": [{"protocol": "TCP", "port": 25}],
    }]);
    let objects = ovn(json!([]), ips, json!([policy("mail", "default", &port)]));
    let warnings =
        ["merge those of mail", "to all pods of a namespace, not to some of them: of-some"];
    check_lines(&objects.warnings(Features::default()), &warnings);
    let none = Features { egress_ip: Some(false), egress_firewall: Some(false), multicast: None };
    check_lines(&objects.warnings(none), &["will be without: mail"]);
    assert_eq!(objects.egress().unwrap().firewalls["mail"], [["Allow 10.1.0.0/16 TCP 25"]]);
}

/// Catches: rules beyond the limit are ignored.
#[test]
fn rules_beyond_the_limit_are_still_compared() {
    let rules = |last: &str| -> EgressRules {
        let names = (0..=MAX_RULES).map(|number| format!("host-{number}")).chain([last.to_owned()]);
        let rules: Vec<Value> =
            names.map(|name| json!({"type": "Allow", "to": {"dnsName": name}})).collect();
        serde_json::from_value(json!({ "egress": rules })).unwrap()
    };
    let one = describe(&rules("a"));
    let other = describe(&rules("b"));
    assert_eq!((one.len(), one[..MAX_RULES] == other[..MAX_RULES]), (MAX_RULES + 1, true));
    assert!(
        one[MAX_RULES].starts_with("and 2 more (sha256 ") && one != other,
        "{}",
        one[MAX_RULES]
    );
}

/// upstream: egress-ips-moved-early
#[test]
fn egress_ips_are_lost_exactly_where_only_the_new_plugin_has_them() {
    let moved = ovn(json!([]), json!([{"spec": {"egressIPs": ["10.0.0.7"]}}]), json!([]));
    let has = json!([{"egressIPs": ["10.0.0.7"]}]);
    let none = json!([]);
    let old = |namespaces: &Value, hosts: &Value| sdn(namespaces.clone(), hosts.clone(), json!([]));
    assert!(old(&none, &has).egress_ips_lost(&moved).is_some_and(|why| why.contains("(10.0.0.7)")));
    assert!(old(&has, &none).egress_ips_lost(&moved).is_some());
    assert_eq!(old(&has, &has).egress_ips_lost(&moved), None);
    assert_eq!(old(&has, &has).egress_ips_lost(&ovn(json!([]), json!([]), json!([]))), None);
    assert_eq!(moved.egress_ips_lost(&old(&has, &has)), None);
}

#[test]
fn after_the_request_firewalls_are_current_and_moved_ips_are_still_expected() {
    let ips = json!({"mail": ["10.0.0.7"]});
    let before = egress(json!({"ips": ips, "firewalls": {"old": [[]]}}));
    let now = egress(json!({"firewalls": {"new": [[]]}}));
    let expected = egress(json!({"ips": ips, "firewalls": {"new": [[]]}}));
    assert_eq!(now.after_request(before), expected);
}
