//! Verdicts and evidence for the checks up to P19, one or a few per test.

use serde_json::json;

use super::*;
use crate::pool::PausePool;

pub(super) fn of<K: serde::de::DeserializeOwned>(object: serde_json::Value) -> K {
    serde_json::from_value(object).unwrap()
}

pub(super) fn seen<K: serde::de::DeserializeOwned>(object: serde_json::Value) -> OptionalRead<K> {
    OptionalRead::Seen(of(object))
}

#[test]
fn the_catalogue_is_in_the_order_of_its_numbers_and_ids_are_unique() {
    let report = judge(&facts(), &Preflight::new("4.18".parse().unwrap(), 14));
    let numbers: Vec<&str> = report.checks.iter().map(|check| check.number.as_str()).collect();
    assert!(numbers.is_sorted() && numbers.iter().all(|number| number.len() == 3), "{numbers:?}");
    let ids: std::collections::BTreeSet<&str> =
        report.checks.iter().map(|check| check.id.as_str()).collect();
    assert_eq!(ids.len(), report.checks.len());
    // A plan adds P29.
    let mut own = (1..=33).filter(|n| *n != 29);
    assert!(own.all(|n| numbers.contains(&format!("P{n:02}").as_str())));
    assert_eq!(report.drains.len(), 5);
}

#[test]
fn each_row_is_in_order_and_says_what_it_reads() {
    assert!(CHECKS.is_sorted_by_key(|row| row.number));
    for row in CHECKS {
        let has_facts = !row.needs.is_empty() || !row.reads.is_empty();
        assert!(has_facts || row.lists[0].is_some(), "{}", row.id);
    }
}

#[test]
fn forbidden_read_is_not_checked_and_names_the_permission() {
    let no = || "permission missing: list things".to_owned();
    let check = |id: &str, what: &str, edit: fn(&mut Facts, String)| {
        look(
            id,
            |facts, _| edit(facts, no()),
            &format!("not checked: {what} could not be read: {}", no()),
        );
    };
    check("platform", "the network", |facts, why| {
        facts.network = OptionalRead::Unreadable(why);
    });
    check("access", "the permissions of this login", |facts, why| {
        facts.denied = OptionalRead::Unreadable(why);
    });
    check("rendered-configs", "rendered configurations", |facts, why| {
        facts.unrendered = OptionalRead::Unreadable(why);
    });
    check("etcd", "the operator of etcd", |facts, why| {
        facts.etcd = OptionalRead::Unreadable(why);
    });
    check("etcd", "the members of etcd", |facts, why| {
        facts.etcd_endpoints = OptionalRead::Unreadable(why);
    });
    check("installed-operators", "installed operators", |facts, why| {
        facts.installed = OptionalRead::Unreadable(why);
    });
    check("alerts", "alerts", |facts, why| {
        facts.alerts = OptionalRead::Unreadable(why);
    });
    check("images", "signatures and mirrors", |facts, why| {
        facts.has_mirror_rules = OptionalRead::Unreadable(why);
    });
    check("lock", "the lease windlass/windlass", |facts, why| {
        facts.lock = OptionalRead::Unreadable(why);
    });
    check("webhooks", "webhooks", |facts, why| {
        facts.webhooks = OptionalRead::Unreadable(why);
    });
    check("single-replicas", "replicas", |facts, why| {
        facts.replicas = OptionalRead::Unreadable(why);
    });
}

#[test]
fn p01_update_path_must_fit_the_cluster() {
    look("platform", |_, _| (), "pass: 4.16 → 4.17 → 4.18");
    look(
        "platform",
        |facts, _| facts.platform = seen(json!({"status": {"platformStatus": {"type": "AWS"}}})),
        "pass: 4.16 → 4.17 → 4.18 on AWS",
    );
    look(
        "platform",
        |_, plan| plan.hops = vec!["4.16".parse().unwrap()],
        "pass: a patch release of 4.16",
    );
    look(
        "platform",
        |_, plan| plan.hops = vec!["4.18".parse().unwrap()],
        "block: 4.18 does not follow 4.16",
    );
    look(
        "platform",
        |facts, _| facts.platform = seen(json!({"status": {"controlPlaneTopology": "External"}})),
        "block: the control plane is hosted outside this cluster: run hosted-update on its \
         management cluster, or use its provider's tools",
    );
    look(
        "platform",
        |facts, _| facts.network = seen(json!({"status": {"networkType": "OpenShiftSDN"}})),
        "block: network plugin OpenShiftSDN is removed in 4.17: migrate to OVNKubernetes first",
    );
}

#[test]
fn p02_a_missing_permission_is_named() {
    let lacking = PausePool::permissions().into_iter().find(|one| one.verb == "patch");
    look(
        "access",
        |facts, _| facts.denied = OptionalRead::Seen(lacking.into_iter().collect()),
        "block: permission missing: patch machineconfigpools.machineconfiguration.openshift.io",
    );
    look(
        "access",
        |facts, _| facts.denied = OptionalRead::Seen(vec![]),
        "pass: every permission that the run needs is granted",
    );
}

#[test]
fn p06_rendered_configurations() {
    look("rendered-configs", |_, _| (), "pass: all that are in use exist");
    look(
        "rendered-configs",
        |facts, _| facts.unrendered = seen(json!(["rendered-worker-r0"])),
        "block: rendered-worker-r0 does not exist but is used by worker-0, worker-1",
    );
    let custom = |hash: &str, source: &str| {
        let name = format!("rendered-canary-{hash}");
        let source = json!([{"name": source}]);
        move |facts: &mut Facts, _: &mut Preflight| {
            facts.pools[1].spec.configuration.source = of(json!([{"name": "00-worker"}]));
            facts.pools.push(of(json!({
                "metadata": {"name": "canary"},
                "spec": {"configuration": {"name": name, "source": source}},
            })));
        }
    };
    look("rendered-configs", custom("r0", "00-worker"), "pass: all that are in use exist");
    look("rendered-configs", custom("r1", "50-canary"), "pass: all that are in use exist");
    look(
        "rendered-configs",
        custom("r1", "00-worker"),
        "warn: pool canary has the same machine configs as worker but renders differently: a node \
         that moves between them reboots",
    );
}

/// upstream: windows-nodes-unmanaged
#[test]
fn p07_nodes_that_do_not_fit() {
    look(
        "nodes",
        |facts, _| facts.nodes[4].status.node_info.kubelet_version = "v1.28.9".to_owned(),
        "block: node worker-1 runs kubelet 1.28, but 4.18 needs at least 1.29",
    );
    look(
        "nodes",
        |facts, _| {
            facts.nodes[4].status.node_info.os_image =
                "Red Hat Enterprise Linux 8.10 (Ootpa)".to_owned();
        },
        "warn: node worker-1 runs Red Hat Enterprise Linux 8.10 (Ootpa): it needs the vendor's \
         playbook, which reboots it a second time",
    );
    look(
        "nodes",
        |facts, _| {
            facts.nodes[4].status.node_info.os_image =
                "Red Hat Enterprise Linux 8.3 (Ootpa)".to_owned();
        },
        "block: node worker-1 runs Red Hat Enterprise Linux 8.3 (Ootpa), which the vendor's \
         playbook refuses: it needs 8.4 or later",
    );
    look(
        "nodes",
        |facts, _| {
            facts.nodes[4].status.node_info.os_image =
                "Red Hat Enterprise Linux CoreOS 416.94".to_owned();
        },
        "pass: 5 nodes ready, none being configured",
    );
    look(
        "nodes",
        |facts, _| {
            let node = &mut facts.nodes[4];
            node.metadata
                .labels
                .get_or_insert_default()
                .insert("kubernetes.io/os".to_owned(), "windows".to_owned());
            node.metadata.annotations = None;
            node.status.node_info.kubelet_version = "v1.28.9".to_owned();
        },
        "pass: 5 nodes ready, none being configured",
    );
    let pool = |name: &str| {
        of(json!({
            "metadata": {"name": name},
            "spec": {"nodeSelector": {"matchLabels": {"node-role.kubernetes.io/worker": ""}}},
        }))
    };
    look(
        "nodes",
        |facts, _| {
            facts.nodes.truncate(4);
            facts.pools.extend([pool("a"), pool("b")]);
        },
        "block: node worker-0 is in several custom pools: a, b",
    );
    let fields =
        json!([{"manager": "kubectl-cordon", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    look(
        "cordons",
        |facts, _| {
            facts.nodes[4].spec.unschedulable = true;
            facts.nodes[4].metadata.managed_fields = of(fields);
            facts.pools[1].spec.max_unavailable = Some(of(json!(2)));
        },
        "warn: node worker-1 is cordoned by kubectl-cordon",
    );
}

#[test]
fn p10_p11_capacity_and_lost_pods() {
    let pod = |name: &str, node: &str, owners: serde_json::Value| -> windlass_cluster::views::Pod {
        of(json!({
            "metadata": {"name": name, "namespace": "shop", "ownerReferences": owners},
            "spec": {
                "nodeName": node,
                "containers": [{"resources": {"requests": {"cpu": "3"}}}],
                "nodeSelector": {"node-role.kubernetes.io/worker": ""},
            },
            "status": {"phase": "Running"},
        }))
    };
    let owned =
        || json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "cart", "uid": "u"}]);
    let crowded = |cores: &'static str| {
        move |facts: &mut Facts, _: &mut Preflight| {
            facts
                .nodes
                .iter_mut()
                .for_each(|node| node.status.allocatable = of(json!({"cpu": cores})));
            facts.pods = vec![pod("a", "worker-0", owned()), pod("b", "worker-1", owned())];
        }
    };
    look(
        "capacity",
        crowded("8"),
        "pass: pool master: with 1 of 3 nodes down, all pods that can move have room; pool \
         worker: with 1 of 2 nodes down, all pods that can move have room",
    );
    look(
        "capacity",
        crowded("4"),
        "warn: pool worker: with 1 of 2 nodes down, these pods have no room on the others (1): \
         shop/b",
    );
    look(
        "evictable",
        |facts, _| facts.pods = vec![pod("job", "worker-0", json!(null))],
        "warn: shop/job on worker-0: has no controller to recreate it: it is lost",
    );
    let job = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "dump", "uid": "u"}]);
    look(
        "evictable",
        |facts, _| {
            facts.pods = vec![pod("dump-1", "worker-0", job)];
            facts.set::<windlass_cluster::views::hosted::BatchJob>(json!([{
                "metadata": {"name": "dump", "namespace": "shop"},
                "spec": {"backoffLimit": 0},
            }]));
        },
        "warn: shop/dump on worker-0: is a Job without another attempt: it fails for good",
    );
    look(
        "leftovers",
        |facts, _| {
            let migration = json!({"networkType": "OVNKubernetes"});
            facts.network = seen(json!({"status": {"migration": migration}}));
        },
        "block: a migration of the network to OVNKubernetes has begun, and has not ended",
    );
    let launcher = json!([{
        "apiVersion": "kubevirt.io/v1",
        "kind": "VirtualMachineInstance",
        "name": "db",
        "uid": "u",
    }]);
    look(
        "evictable",
        |facts, _| {
            facts.pods = vec![pod("launcher", "worker-0", launcher)];
            facts.set::<VirtualMachineInstance>(json!([{
                "metadata": {"name": "db", "namespace": "shop"},
                "spec": {"evictionStrategy": "LiveMigrate"},
                "status": {"conditions": [{"type": "LiveMigratable", "status": "False"}]},
            }]));
        },
        "block: shop/launcher on worker-0: is a virtual machine that can't be live-migrated",
    );
}

/// upstream: etcd-recent-backup
#[test]
fn p12_etcd() {
    let members = |count: usize| -> OptionalRead<windlass_cluster::views::ConfigMap> {
        let data: std::collections::BTreeMap<String, String> =
            (0..count).map(|n| (n.to_string(), String::new())).collect();
        seen(json!({"data": data}))
    };
    look("etcd", |facts, _| facts.etcd_endpoints = members(3), "pass: etcd has 3 voting members");
    look("etcd", |_, _| (), "not checked: the cluster lists no members of etcd");
    look(
        "backup",
        |_, _| (),
        "warn: no etcd backup is known: the cluster keeps no record of backups",
    );
    look(
        "etcd",
        |facts, _| facts.etcd_endpoints = members(2),
        "block: etcd has 2 voting members for 3 control-plane nodes: one reboot loses the quorum",
    );
    look(
        "etcd",
        |facts, _| facts.etcd_endpoints = members(4),
        "warn: etcd has 4 voting members: an even number tolerates no more failures than one less",
    );
    look(
        "etcd",
        |facts, _| {
            facts.etcd = seen(json!({
                "status": {
                    "conditions": [{
                        "type": "EtcdMembersAvailable",
                        "status": "False",
                        "message": "2 of 3 members are available",
                    }],
                },
            }));
        },
        "block: etcd reports EtcdMembersAvailable=False: 2 of 3 members are available",
    );
}

#[test]
fn p13_a_signer_that_is_renewed_in_place_is_no_deadline() {
    let renewed = |ends: &str| {
        let mut signer = signer(ends);
        signer.metadata.name = Some("csr-signer-signer".to_owned());
        move |facts: &mut Facts, _: &mut Preflight| facts.signers = vec![signer]
    };
    look(
        "certificates",
        renewed("2026-03-15T12:00:00Z"),
        "pass: the first one expires in 14 days; pools may stay paused for 14 days",
    );
    look(
        "certificates",
        renewed("2026-03-04T12:00:00Z"),
        "warn: signer csr-signer-signer expires in 3 days, on 2026-03-04; its renewal is \
         overdue",
    );
}

/// upstream: olm-max-openshift-version
#[test]
fn p15_installed_operator_compatibility() {
    let operator = |max: serde_json::Value| {
        let properties = json!([
            {"type": "olm.package", "value": {}},
            {"type": "olm.maxOpenShiftVersion", "value": max},
        ])
        .to_string();
        move |facts: &mut Facts, _: &mut Preflight| {
            facts.installed = seen(json!([
                {
                    "metadata": {
                        "name": "logging.v5",
                        "namespace": "logs",
                        "annotations": {"olm.properties": properties},
                    },
                },
                {"metadata": {"name": "plain.v1", "namespace": "logs"}},
            ]));
        }
    };
    look(
        "installed-operators",
        operator(json!("4.18")),
        "pass: logs/logging.v5 supports up to 4.18",
    );
    look(
        "installed-operators",
        operator(json!("4.17")),
        "warn: logs/logging.v5 supports up to 4.17: update it before the cluster goes to 4.18",
    );
    look(
        "installed-operators",
        operator(json!("4.16.3")),
        "block: logs/logging.v5 supports up to 4.16, but the first update goes to 4.17",
    );
    // A number keeps its trailing zero.
    let number = r#"[{"type": "olm.maxOpenShiftVersion", "value": 4.20}]"#;
    let written = json!([{"metadata": {"name": "a", "annotations": {"olm.properties": number}}}]);
    look(
        "installed-operators",
        |facts, _| facts.installed = seen(written),
        "pass: /a supports up to 4.20",
    );
    // OLM's stored properties override the author's.
    let kept = r#"{"properties": [{"type": "olm.maxOpenShiftVersion", "value": "4.17"}]}"#;
    let both = json!([{
        "metadata": {
            "name": "a",
            "annotations": {"operatorframework.io/properties": kept, "olm.properties": number},
        },
    }]);
    look(
        "installed-operators",
        |facts, _| facts.installed = seen(both),
        "warn: /a supports up to 4.17: update it before the cluster goes to 4.18",
    );
    look(
        "installed-operators",
        operator(json!("soon")),
        "warn: logs/logging.v5 has olm.maxOpenShiftVersion \"soon\", which is not a release",
    );
}

/// upstream: credentials-upgradeable-to
#[test]
fn p17_credentials_made_by_hand_are_prepared() {
    let state = |mode: &str, to: Option<&str>, missing: &[&str]| {
        let state = json!({
            "mode": mode,
            "ccoctl": false,
            "upgradeable_to": to,
            "platform": "AWS",
            "missing_secrets": missing,
            "at": "4.16",
        });
        move |facts: &mut Facts, _: &mut Preflight| facts.credentials = seen(state)
    };
    look("credentials", |_, _| (), "pass: the cluster has no credentials operator");
    look("credentials", state("mint", None, &[]), "pass: credentials mode Mint");
    look(
        "credentials",
        state("manual", Some("4.17.0"), &[]),
        "pass: credentials mode Manual; prepared for 4.17.0",
    );
    look(
        "credentials",
        state("manual", Some("4.16.9"), &[]),
        "warn: credentials are prepared for 4.16.9, but the next update goes to 4.17",
    );
    look(
        "credentials",
        state("manual", None, &[]),
        "warn: credentials are managed by hand and not marked as prepared for 4.17",
    );
    look(
        "credentials",
        state("manual", Some("v4.17.9"), &[]),
        "pass: credentials mode Manual; prepared for v4.17.9",
    );
    look(
        "credentials",
        state("manual", Some("4.17"), &[]),
        "pass: credentials mode Manual; prepared for 4.17",
    );
    look(
        "credentials",
        state("manual", Some("v4.l7"), &[]),
        "warn: the cluster ignores upgradeable-to \"v4.l7\", which is not a release; write it as \
         4.17",
    );
    look(
        "credentials",
        state("manual", Some("4.17.0"), &["a/b"]),
        "warn: secret a/b is missing, and an operator needs it",
    );
}

/// upstream: node-health-check-pause
#[test]
fn p18_p19_node_health_checks_and_alerts() {
    let check = |phase: &str, reasons: &[&str]| {
        let object = json!([{
            "metadata": {"name": "workers"},
            "spec": {"pauseRequests": reasons},
            "status": {"phase": phase},
        }]);
        move |facts: &mut Facts, _: &mut Preflight| facts.set::<NodeHealthCheck>(object)
    };
    look(
        "health-checks",
        check("Enabled", &[]),
        "pass: node health check workers will be paused and resumed",
    );
    let installed = |version: &str| {
        seen(json!([{"metadata": {"name": format!("node-healthcheck-operator.v{version}")}}]))
    };
    for (version, expect) in [
        ("0.9.0", "will be paused and resumed"),
        ("0.10.1", "ignores nodes that are being updated"),
    ] {
        look(
            "health-checks",
            |facts, plan| {
                check("Enabled", &[])(facts, plan);
                facts.installed = installed(version);
            },
            &format!("pass: node health check workers {expect}"),
        );
    }
    look(
        "health-checks",
        check("Paused", &["windlass/7"]),
        "warn: node health check workers is still paused by an earlier run: windlass/7",
    );
    look(
        "health-checks",
        check("Paused", &["move"]),
        "warn: node health check workers is already paused: move",
    );
    look(
        "health-checks",
        check("Remediating", &[]),
        "block: node health check workers is remediating a node",
    );
    look("alerts", |_, _| (), "not checked: no Prometheus is configured");
    look(
        "alerts",
        |facts, _| facts.alerts = OptionalRead::Seen(Ok(vec!["none fires".to_owned()])),
        "pass: none fires",
    );
    look(
        "alerts",
        |facts, _| facts.alerts = OptionalRead::Seen(Err("KubeDown fires".to_owned())),
        "block: KubeDown fires",
    );
}
