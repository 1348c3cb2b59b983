mod outage;
mod repeated;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use windlass_cluster::testing::{FakeApiServer, Fault};

use super::*;
use crate::live::ANNOTATION;

fn of<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// A healthy cluster on OpenShift SDN, with a host MTU of 1500.
fn on_sdn() -> NetworkFacts {
    let spec = json!({"networkType": "OpenShiftSDN", "serviceNetwork": ["172.30.0.0/16"],
        "clusterNetwork": [{"cidr": "10.128.0.0/14", "hostPrefix": 23}]});
    let node = json!({
        "metadata": {"name": "quay-0"},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"bootID": "b"},
            "addresses": [{"type": "InternalIP", "address": "10.0.0.5"}],
        },
    });
    NetworkFacts {
        network: of(json!({
            "spec": spec,
            "status": {"networkType": "OpenShiftSDN", "clusterNetworkMTU": 1450},
        })),
        release: "4.16.21".parse().ok(),
        nodes: of(json!([node, node, node])),
        ..NetworkFacts::default()
    }
}

fn on_ovn() -> NetworkFacts {
    let mut facts = on_sdn();
    facts.network.spec.network_type = "OVNKubernetes".to_owned();
    facts.network.status = of(json!({"networkType": "OVNKubernetes", "clusterNetworkMTU": 1400}));
    facts
}

fn with_host(address: &str, route: &Value) -> NetworkFacts {
    let default = json!({
        "destination": "0.0.0.0/0",
        "next-hop-interface": "ens3",
        "next-hop-address": "10.0.0.1",
        "table-id": 254,
    });
    let interface = json!({"name": "ens3", "mtu": 1500, "ipv4": {"address": [{"ip": address}]}});
    let state = json!({"interfaces": [interface], "routes": {"running": [default, route]}});
    NetworkFacts {
        states: of(json!([{"metadata": {"name": "quay-0"}, "status": {"currentState": state}}])),
        ..on_sdn()
    }
}

fn forward(mut input: Value) -> CheckMigration {
    input["from"] = json!("OpenShiftSDN");
    input["to"] = json!("OVNKubernetes");
    of(input)
}

fn back(input: Value) -> CheckMigration {
    CheckMigration {
        from: NetworkPlugin::OvnKubernetes,
        to: NetworkPlugin::OpenShiftSdn,
        ..forward(input)
    }
}

fn offline() -> CheckMigration {
    forward(json!({}))
}

fn live() -> CheckMigration {
    forward(json!({"live": true}))
}

fn with(settings: Value) -> CheckMigration {
    CheckMigration { settings: of(settings), ..offline() }
}

/// Expects exactly these blockers and warnings, matched by substring.
#[track_caller]
fn expect(asked: &CheckMigration, facts: &NetworkFacts, blockers: &[&str], warnings: &[&str]) {
    let report = asked.judge(facts);
    for (found, parts) in [(&report.blockers, blockers), (&report.warnings, warnings)] {
        assert!(
            found.len() == parts.len()
                && found.iter().zip(parts).all(|(line, part)| line.contains(part)),
            "{report:#?}"
        );
    }
}

#[test]
fn healthy_cluster_passes_for_both_methods_and_directions() {
    for input in [json!({}), json!({"live": true})] {
        expect(&forward(input.clone()), &on_sdn(), &[], &[]);
        expect(&forward(input.clone()), &with_host("10.0.0.5", &json!({})), &[], &[]);
        expect(&back(input), &on_ovn(), &[], &[]);
    }
    assert_eq!(offline().judge(&on_sdn()).ways, Some(ModeBlockers::default()));
    assert_eq!(
        CheckMigration { from: NetworkPlugin::Kuryr, ..offline() }.judge(&on_sdn()).ways,
        None
    );
}

#[test]
fn login_and_annotation_block_only_offline_migration() {
    let mut facts = NetworkFacts { login_needs_pods: true, ..on_sdn() };
    facts.network.metadata.annotations = of(json!({ANNOTATION: ""}));
    expect(&offline(), &facts, &["network-type-migration-`", "token from `oc login`"], &[]);
    expect(&live(), &facts, &[], &[]);
    assert_eq!(
        live().judge(&facts).ways,
        Some(ModeBlockers { offline: offline().judge(&facts).blockers, live: Vec::new() })
    );
    facts.release = "4.14.9".parse().ok();
    expect(&offline(), &facts, &["token from `oc login`"], &[]);
}

/// upstream: mtu-from-one-host, live-shared-mtu
#[test]
fn a_custom_mtu_is_named_and_can_be_kept() {
    let mut facts = on_sdn();
    facts.network.status.mtu = 1350;
    expect(&offline(), &facts, &[], &["--mtu 1300"]);
    expect(&with(json!({"mtu": 1350})), &facts, &[], &["needs 1450 between all hosts"]);
    facts.probed_mtu = Some(1500);
    expect(&offline(), &facts, &["would set 1400; --mtu 1300"], &[]);
    expect(&with(json!({"mtu": 1350})), &facts, &[], &[]);
    expect(&live(), &facts, &["--mtu 1300"], &[]);
    expect(
        &forward(json!({"live": true, "settings": {"mtu": 1350}})),
        &facts,
        &["--mtu 1300"],
        &[],
    );
    facts.operator.spec.default_network.ovn = of(json!({"mtu": 1300}));
    expect(&live(), &facts, &[], &[]);
    facts.probed_mtu = Some(1280);
    expect(&live(), &facts, &[], &["edit configmap mtu"]);
}

/// upstream: settings-validated-late
#[test]
fn settings_that_the_operator_would_refuse_are_refused_first() {
    for (settings, blocker) in [
        (json!({"mtu": 575}), "from 576 to 65536"),
        (json!({"mtu": u32::MAX}), "from 576 to 65536"),
        (json!({"geneve_port": 0}), "Geneve port 0"),
        (json!({"geneve_port": 4789}), "is the VXLAN port"),
        (json!({"vxlan_port": 4790}), "has no VXLAN port"),
        (json!({"v6_internal_subnet": "fd99::/64"}), "an IP family that"),
        (json!({"v4_internal_subnet": "100.68.0.0/23"}), "room for 512 nodes"),
        (json!({"v4_internal_subnet": "10.129.0.0/16"}), "overlaps the cluster network"),
        (json!({"v4_internal_subnet": "10.0.0.0/16"}), "overlaps the machine network"),
        (json!({"v4_internal_subnet": "100.88.0.0/17"}), "overlaps the transit subnet"),
        (json!({"v4_internal_subnet": "169.254.0.0/16"}), "overlaps the masquerade subnet"),
    ] {
        expect(&with(settings), &on_sdn(), &[blocker], &[]);
    }
    expect(&with(json!({"mtu": 576, "v4_internal_subnet": "100.68.0.0/22"})), &on_sdn(), &[], &[]);
    for (cidr, prefix, blocker) in [
        ("10.132.0.0/22", 23, "room for 2 nodes, but the cluster has 3"),
        ("10.132.0.0/22", 20, "/20 does not fit"),
        ("10.132.0.0/22", 31, "/31 does not fit"),
        ("172.30.128.0/17", 23, "overlaps the service network"),
    ] {
        let input = json!({"cluster_network": [{"cidr": cidr, "hostPrefix": prefix}]});
        expect(&forward(input.clone()), &on_sdn(), &[blocker], &[]);
        expect(&back(input), &on_ovn(), &[blocker], &[]);
    }
}

/// upstream: masked-addresses
#[test]
fn a_masked_range_is_not_checked_and_an_invalid_one_blocks() {
    let mut facts = on_sdn();
    for masked in ["x-ipv4-0000000010-x/16", "xxx.xxx.xxx.xxx/16"] {
        facts.network.spec.service_network = vec![masked.to_owned()];
        expect(&offline(), &facts, &[], &["not checked"]);
    }
    facts.network.spec.service_network = vec!["172.30.0/16".to_owned()];
    expect(&offline(), &facts, &["is not a valid CIDR"], &[]);
}

#[test]
fn rollback_has_its_own_limits() {
    let mut facts = NetworkFacts { states: with_host("10.0.0.5", &json!({})).states, ..on_ovn() };
    expect(&back(json!({"settings": {"mtu": 1450, "vxlan_port": 4790}})), &facts, &[], &[]);
    expect(
        &back(json!({"settings": {"mtu": 1451, "vxlan_port": 6081}})),
        &facts,
        &["--mtu 1450", "--vxlan-port"],
        &[],
    );
    expect(&back(json!({"live": true, "settings": {"mtu": 1399}})), &facts, &["--mtu 1450"], &[]);
    facts.network.status.mtu = 1354;
    facts.operator.spec.default_network.ovn = of(json!({"ipsecConfig": {}}));
    expect(&back(json!({"live": true})), &facts, &["IPsec"], &[]);
    facts.network.spec.service_network.push("fd02::/112".to_owned());
    facts.network.spec.cluster_network.push(of(json!({"cidr": "fd01::/48", "hostPrefix": 64})));
    expect(&back(json!({})), &facts, &["dual stack"], &["no longer be encrypted"]);
}

#[test]
fn only_an_adopted_offline_rollback_may_have_paused_pools() {
    let pool = |nodes: u32| {
        of(json!([{
            "metadata": {"name": "worker"},
            "spec": {"paused": true},
            "status": {"machineCount": nodes},
        }]))
    };
    let facts = NetworkFacts { pools: pool(3), ..on_ovn() };
    expect(&back(json!({"adopt": true})), &facts, &[], &[]);
    expect(&back(json!({})), &facts, &["is paused"], &[]);
    expect(
        &forward(json!({"adopt": true})),
        &NetworkFacts { pools: pool(3), ..on_sdn() },
        &["is paused"],
        &[],
    );
    let empty = NetworkFacts { pools: pool(0), ..on_sdn() };
    expect(&offline(), &empty, &[], &[]);
    expect(&live(), &empty, &["without nodes"], &[]);
}

/// upstream: ovn-internal-subnets
#[test]
fn subnets_that_were_moved_beforehand_count() {
    let mut facts = on_sdn();
    facts.network.spec.service_network = vec!["100.64.0.0/11".to_owned()];
    expect(&offline(), &facts, &["internalTransitSwitchSubnet", "--v4-internal-subnet"], &[]);
    let other = with(json!({"v4_internal_subnet": "100.97.0.0/16"}));
    let early =
        NetworkFacts { release: "4.13.9".parse().ok(), network: facts.network.clone(), ..on_sdn() };
    expect(&other, &early, &[], &["from 4.14 on, the transit subnet"]);
    let moved = json!({
        "internalJoinSubnet": "100.98.0.0/16",
        "internalTransitSwitchSubnet": "100.99.0.0/16",
    });
    facts.operator.spec.default_network.ovn = of(json!({"ipv4": moved}));
    expect(&offline(), &facts, &[], &[]);
    expect(&other, &facts, &["differs from ipv4.internalJoinSubnet"], &[]);
}

/// upstream: migration-considerations
#[test]
fn static_routes_need_routing_via_the_host() {
    let via = |gateway: &str| {
        with_host("10.0.0.5", &json!({"destination": "192.0.2.0/24", "next-hop-address": gateway}))
    };
    for gateway in ["", "0.0.0.0", "10.0.0.1"] {
        expect(&offline(), &via(gateway), &[], &[]);
    }
    let mut facts = via("10.0.0.9");
    expect(&offline(), &facts, &[], &["192.0.2.0/24 via 10.0.0.9"]);
    facts.operator.spec.default_network.ovn =
        of(json!({"gatewayConfig": {"routingViaHost": true}}));
    expect(&live(), &facts, &[], &["ipForwarding"]);
    facts.operator.spec.default_network.ovn =
        of(json!({"gatewayConfig": {"routingViaHost": true, "ipForwarding": "Global"}}));
    expect(&offline(), &facts, &[], &[]);
}

fn object(name: &str, spec: &Value) -> Value {
    json!({"metadata": {"namespace": name, "name": "x"}, "spec": spec})
}

#[test]
fn users_of_the_default_interface_are_named() {
    let attachment = |name, config: Value| object(name, &json!({"config": config.to_string()}));
    let functions = |name| object(name, &json!({"interfaces": [{"name": name, "numVfs": 4}]}));
    let ptp = |name, options: &str, file: &str| {
        object(name, &json!({"profile": [{"ptp4lOpts": options, "ptp4lConf": file}]}))
    };
    let facts = NetworkFacts {
        attachments: vec![
            attachment("implied", json!({"type": "macvlan"})),
            attachment("chained", json!({"plugins": [{"type": "ipvlan", "master": "ens3"}]})),
            attachment("apart", json!({"type": "macvlan", "master": "ens4"})),
        ],
        sriov_states: vec![functions("ens3"), functions("ens4")],
        ptp_configs: vec![
            ptp("udp", "-s", "[ens3]\n[global]\nnetwork_transport UDPv4"),
            ptp("by-option", "-2 -s", "[ens3]\nnetwork_transport UDPv4"),
            ptp("by-file", "-s", "[ens3]\nnetwork_transport L2"),
            ptp("apart", "-4", "[ens4]"),
        ],
        ..with_host("10.0.0.5", &json!({}))
    };
    expect(&offline(), &facts, &[], &[": implied/x, chained/x;", ": ens3/x;", ": udp/x;"]);
}

#[test]
fn pod_webhooks_are_reported_for_offline_migration() {
    let hook = |name: &str, policy: &str, seconds: u32, resource: &str| {
        json!({
            "name": name,
            "failurePolicy": policy,
            "timeoutSeconds": seconds,
            "rules": [{"operations": ["*"], "apiGroups": ["*"], "resources": [resource]}],
            "clientConfig": {"service": {"namespace": name, "name": "hook"}},
        })
    };
    let mut exempt = hook("exempt", "Fail", 10, "pods");
    let run_level = json!({"key": "openshift.io/run-level", "operator": "NotIn", "values": ["0"]});
    exempt["namespaceSelector"] = json!({"matchExpressions": [run_level]});
    let webhooks = of(json!([
        hook("openshift-policy", "Fail", 3, "deployments"),
        hook("slow", "Ignore", 10, "pods"),
        hook("quick", "Ignore", 3, "pods"),
        hook("machines", "Fail", 10, "machines"),
        exempt,
        {"name": "outside"},
    ]));
    let facts = NetworkFacts {
        webhooks,
        namespace: of(json!({"metadata": {"labels": {"openshift.io/run-level": "0"}}})),
        ..on_sdn()
    };
    expect(&offline(), &facts, &[], &[": openshift-policy, slow;"]);
    expect(&live(), &facts, &[], &[]);
    let routers = json!({"matchLabels": {"network.openshift.io/policy-group": "ingress"}});
    let rule = json!({"ingress": [{"from": [{"namespaceSelector": routers}]}]});
    let facts = NetworkFacts {
        network_policies: vec![object("quick", &rule), object("shop", &rule)],
        ..facts
    };
    expect(&live(), &facts, &[], &["webhooks in these namespaces: quick;"]);
}

#[test]
fn daemon_sets_roles_and_policies_of_users_are_named() {
    let role = |name: &str, verb: &str| {
        json!({
            "metadata": {"name": name},
            "rules": [{"verbs": [verb], "resources": ["egressnetworkpolicies"]}],
        })
    };
    let mut of_operator = role("openshift-sdn-controller", "update");
    of_operator["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "operator.openshift.io/v1"}]);
    let from = |name, peer: Value| object(name, &json!({"ingress": [{"from": [peer]}]}));
    let facts = NetworkFacts {
        egress_routers: vec!["pier/router".to_owned()],
        old_daemons: of(json!([{"metadata": {"name": "sdn"}}, {"metadata": {"name": "capture"}}])),
        cluster_roles: vec![role("owners", "create"), role("readers", "get"), of_operator],
        network_policies: vec![
            from("closed", json!({"podSelector": {}})),
            from(
                "open",
                json!({
                    "namespaceSelector": {
                        "matchLabels": {"network.openshift.io/policy-group": "ingress"},
                    },
                }),
            ),
            object("open", &json!({})),
            object("outgoing", &json!({"policyTypes": ["Egress"]})),
        ],
        ..on_sdn()
    };
    expect(&offline(), &facts, &[], &[": owners;", ": closed;", ": pier/router;", ": capture;"]);
    expect(&live(), &facts, &[": pier/router;", ": capture;"], &[": owners;", ": closed;"]);
}

/// upstream: live-preconditions
#[test]
fn live_migration_has_its_own_preconditions() {
    let gates = json!({
        "status": {
            "featureGates": [{
                "version": "4.16.21",
                "disabled": [{"name": "NetworkLiveMigration"}],
            }],
        },
    });
    for (facts, blocker) in [
        (NetworkFacts { release: "4.15.30".parse().ok(), ..on_sdn() }, "4.15.31 or later"),
        (NetworkFacts { feature_gates: vec![gates], ..on_sdn() }, "feature gate"),
        (
            NetworkFacts {
                infrastructure: of(json!({"status": {"controlPlaneTopology": "External"}})),
                ..on_sdn()
            },
            "hosted",
        ),
        (with_host("192.0.2.5", &json!({})), "the node IP of quay-0"),
    ] {
        expect(&live(), &facts, &[blocker], &[]);
        expect(&offline(), &facts, &[], &[]);
    }
    expect(&live(), &NetworkFacts { release: "4.15.31".parse().ok(), ..on_sdn() }, &[], &[]);
    let ranges = json!([{"cidr": "10.132.0.0/14", "hostPrefix": 23}]);
    let options =
        json!({"live": true, "features": {"multicast": false}, "cluster_network": ranges});
    expect(&forward(options), &on_sdn(), &["--cluster-network", "--leave-behind"], &[]);
}

#[test]
fn a_live_migration_is_adopted_only_as_such() {
    let adopt = forward(json!({"live": true, "adopt": true}));
    let mut facts = on_sdn();
    expect(&adopt, &facts, &["`windlass start sdn-to-ovn --live`"], &[]);
    facts.operator.spec.migration = of(json!({"networkType": "OpenShiftSDN"}));
    expect(&live(), &facts, &[], &["without reboots"]);
    facts.operator.spec.migration = of(json!({"networkType": "OVNKubernetes"}));
    expect(&adopt, &facts, &["an offline migration"], &[]);
    facts.network.metadata.annotations = of(json!({ANNOTATION: ""}));
    facts.network.spec.network_type = "OVNKubernetes".to_owned();
    for migration in [json!({}), json!({"networkType": "OVNKubernetes", "mode": "Live", "mtu": {}})]
    {
        facts.operator.spec.migration = of(migration);
        expect(&adopt, &facts, &[], &[]);
        assert_eq!(adopt.judge(&facts).leftover, None);
        for other in [live(), offline()] {
            expect(&other, &facts, &["`windlass adopt-procedure sdn-to-ovn --live`"], &[]);
        }
    }
    expect(&adopt, &on_ovn(), &[], &[]);
}

#[tokio::test(start_paused = true)]
async fn a_forbidden_read_is_a_warning_and_an_outage_is_an_error() {
    let server = FakeApiServer::healthy();
    let mut facts = on_sdn();
    let cluster = server.cluster().await;
    server.fail_next(&http::Method::GET, Fault::Code(403));
    facts.read_optional(&cluster, NetworkPlugin::OpenShiftSdn).await.unwrap();
    expect(
        &offline(),
        &facts,
        &[],
        &["lacks permissions: the hosts' MTU (get configmaps in namespace"],
    );
    server.fail_all(Some(Fault::ResetBefore));
    assert!(facts.read_optional(&cluster, NetworkPlugin::OpenShiftSdn).await.is_err());
}

/// upstream: switch-renders-again
#[test]
fn settings_that_cost_a_third_reboot_block() {
    let ranges = |cidr| forward(json!({"cluster_network": [{"cidr": cidr, "hostPrefix": 23}]}));
    let mut facts = NetworkFacts { has_proxy: true, ..on_sdn() };
    expect(&ranges("10.128.0.0/14"), &facts, &[], &[]);
    expect(&ranges("10.132.0.0/14"), &facts, &["a third time"], &[]);
    facts.operator.spec.default_network.ovn = of(json!({"ipsecConfig": {}}));
    expect(&offline(), &facts, &["IPsec"], &[]);
}

/// upstream: external-ips-meet-policies
#[test]
fn an_external_ip_behind_a_policy_is_named() {
    let routers = json!({"matchLabels": {"policy-group.network.openshift.io/ingress": ""}});
    let check = |namespace: &str, app: &str, admitted: &Value, warnings: &[&str]| {
        let mut facts = on_sdn();
        for (name, ips) in [("inner", json!(null)), ("tides", json!(["192.0.2.7"]))] {
            facts.services.push(of(json!({
                "metadata": {"namespace": "port", "name": name},
                "spec": {"selector": {"app": "tides"}, "externalIPs": ips},
            })));
        }
        facts.network_policies = vec![json!({
            "metadata": {"namespace": namespace},
            "spec": {
                "podSelector": {"matchLabels": {"app": app}},
                "ingress": [{"from": [{"namespaceSelector": admitted}]}],
            },
        })];
        expect(&offline(), &facts, &[], warnings);
        expect(&live(), &facts, &[], warnings);
    };
    check("port", "tides", &routers, &["external IPs: port/tides;"]);
    check("port", "tides", &json!({}), &[]);
    check("port", "other", &routers, &[]);
    check("other", "tides", &routers, &[]);
}

#[test]
fn a_rollback_names_what_only_ovn_provides() {
    let mut facts = on_ovn();
    facts.nodes[0].metadata.labels = of(json!({"kubernetes.io/os": "windows"}));
    facts.ovn_only_kinds = vec!["egressqoses"];
    expect(&back(json!({})), &facts, &["runs Windows"], &["egressqoses stop"]);
}

/// upstream: live-waits-for-all
#[test]
fn a_degraded_empty_pool_and_foreign_daemons_block_a_live_rollback() {
    let mut facts = on_ovn();
    let status = json!({"conditions": [{"type": "Degraded", "status": "True"}]});
    facts.pools = of(json!([{"metadata": {"name": "spare"}, "status": status}]));
    facts.old_daemons = of(json!([{"metadata": {"name": "capture"}}]));
    let blockers = ["pool spare is degraded", "openshift-ovn-kubernetes has DaemonSets"];
    expect(&back(json!({"live": true})), &facts, &blockers, &[]);
}
