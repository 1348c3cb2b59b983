//! The second half of the catalogue, from P20.

use serde_json::json;

use super::catalogue::{of, seen};
use super::*;

#[test]
fn p20_disk_space_and_signatures() {
    look("images", |_, _| (), "pass: no node reports disk pressure or a small disk");
    look(
        "images",
        |facts, _| facts.nodes[0].status.allocatable = of(json!({"ephemeral-storage": "9Gi"})),
        "warn: node master-0 has only 9 GiB of disk for images and pods",
    );
    look(
        "images",
        |facts, _| {
            facts.nodes[0].status.conditions.push(windlass_cluster::testing::fixtures::condition(
                "DiskPressure",
                Status::True,
                "full",
            ));
        },
        "block: node master-0 has disk pressure: full",
    );
}

#[test]
fn p20_p21_p22_releases_and_update_path() {
    look("path", |_, _| (), "pass: channels that have the target: eus-4.18");
    look(
        "path",
        |facts, _| facts.version.status.desired.channels = vec!["stable-4.16".to_owned()],
        "block: 4.16.20 is not in any channel of 4.18; update paths from older releases appear 45 \
         to 90 days after a new EUS release",
    );
    look(
        "path",
        |facts, _| {
            let refused = windlass_cluster::views::Condition {
                reason: "VersionNotFound".to_owned(),
                ..windlass_cluster::testing::fixtures::condition(
                    "RetrievedUpdates",
                    Status::False,
                    "not in the graph",
                )
            };
            facts
                .version
                .status
                .conditions
                .retain(|condition| condition.kind != "RetrievedUpdates");
            facts.version.status.conditions.push(refused);
        },
        "warn: updates can't be retrieved (VersionNotFound): not in the graph",
    );
}

#[test]
fn p22_risks_are_accepted_by_name() {
    let with = |state: &str, accepted: &[&str], free: &[&str]| {
        let conditional = json!([{
            "release": {"version": "4.17.9", "image": "i"},
            "risks": [{
                "name": "SlowDns",
                "message": "DNS is slow.",
                "url": "https://example.com/r",
            }],
            "conditions": [{"type": "Recommended", "status": state}],
        }]);
        let available: Vec<serde_json::Value> =
            free.iter().map(|version| json!({"version": version, "image": "j"})).collect();
        let accepted: Vec<String> = accepted.iter().map(|&name| name.to_owned()).collect();
        move |facts: &mut Facts, plan: &mut Preflight| {
            facts.version.status.conditional_updates = of(conditional);
            facts.version.status.available_updates = Some(of(json!(available)));
            plan.accepted_risks = accepted;
        }
    };
    let risk = |verdict: &str, state: &str, end: &str| {
        format!("{verdict}: 4.17.9: risk SlowDns {state}: DNS is slow. https://example.com/r{end}")
    };
    look(
        "risks",
        |_, _| (),
        "pass: 4.17: not offered yet; the plan takes its risks from the update graph; 4.18: not \
         offered yet; the plan takes its risks from the update graph",
    );
    look("risks", with("False", &[], &[]), &risk("block", "applies", ""));
    look("risks", with("Unknown", &[], &[]), &risk("block", "could not be evaluated", ""));
    look("risks", with("False", &["SlowDns"], &[]), &risk("warn", "applies", " (accepted)"));
    look(
        "risks",
        with("False", &[], &["4.17.8"]),
        "pass: 4.17: releases without known risks: 1; skipped because of risks: 1; 4.18: not \
         offered yet; the plan takes its risks from the update graph",
    );
    look(
        "risks",
        |facts, plan| {
            with("False", &[], &["4.17.8"])(facts, plan);
            plan.releases = vec![windlass_common::testing::release("4.17.9")];
        },
        &risk("block", "applies", ""),
    );
}

#[test]
fn p23_p27_p29_other_actors_and_leftovers() {
    look(
        "leftovers",
        |_, _| (),
        "pass: no overrides, no forced update, no annotations from an earlier run",
    );
    look(
        "leftovers",
        |facts, _| {
            facts.version.spec.overrides = of(json!([{
                "kind": "Deployment",
                "namespace": "openshift-dns",
                "name": "dns",
                "unmanaged": true,
            }]));
        },
        "block: an override keeps Deployment openshift-dns/dns from being updated",
    );
    look(
        "leftovers",
        |facts, _| facts.version.spec.desired_update = Some(of(json!({"force": true}))),
        "warn: the last update was forced: signature and Upgradeable were not checked",
    );
    look(
        "leftovers",
        |facts, _| facts.pools[1].metadata.annotations = Some(of(json!({"windlass.dev/run": "7"}))),
        "warn: pool worker still has windlass.dev/run=7 from an earlier run",
    );
}

#[test]
fn p27_lease_of_another_worker() {
    let lease = |renewed: &str| {
        let object = json!({
            "spec": {"holderIdentity": "run 7", "leaseDurationSeconds": 60, "renewTime": renewed},
        });
        move |facts: &mut Facts, _: &mut Preflight| facts.lock = seen(object)
    };
    look("lock", |_, _| (), "pass: no other runner holds the cluster's lease");
    look(
        "lock",
        lease("2026-03-01T11:59:30Z"),
        "block: run 7 holds the lease windlass/windlass, renewed at 2026-03-01 11:59Z",
    );
    look(
        "lock",
        lease("2026-03-01T08:00:00Z"),
        "warn: run 7 left the lease windlass/windlass behind, last renewed at 2026-03-01 08:00Z",
    );
    // A future timestamp does not prove liveness; it would block until that time.
    look(
        "lock",
        lease("2026-03-01T14:00:00Z"),
        "warn: run 7 left the lease windlass/windlass behind, last renewed at 2026-03-01 14:00Z",
    );
    let ours = |facts: &mut Facts, _: &mut Preflight| {
        let holder = "laptop-1.a/j1/s1";
        facts.lock =
            seen(json!({"spec": {"holderIdentity": holder, "renewTime": "2026-03-01T11:59:30Z"}}));
        let home = "laptop-1.a".to_owned();
        let journal = "j1".to_owned();
        let start = "s2".to_owned();
        facts.us = Some(windlass_cluster::lease::Holder { home, journal, start });
    };
    look("lock", ours, "pass: no other runner holds the cluster's lease");
}

#[test]
fn p25_p30_hosts_and_storage() {
    let metal = |hosts: serde_json::Value| {
        move |facts: &mut Facts, _: &mut Preflight| {
            facts.nodes.truncate(2);
            facts.platform = seen(json!({"status": {"platformStatus": {"type": "BareMetal"}}}));
            facts.set::<BareMetalHost>(hosts);
        }
    };
    let host = |name: &str, address: &str| {
        json!({
            "metadata": {"name": name},
            "spec": {"bmc": {"address": address}},
        })
    };
    look("out-of-band", |_, _| (), "not checked: the platform is unknown");
    look(
        "out-of-band",
        metal(json!([host("master-0", "ipmi://a"), host("master-1", "ipmi://b")])),
        "pass: 2 nodes, each with a management address (BMC)",
    );
    look(
        "out-of-band",
        metal(json!([host("master-0", "ipmi://a"), host("master-1", "")])),
        "warn: no management address (BMC) is known for master-1",
    );
    let ceph = |health: &str| {
        let object = json!([{
            "metadata": {"name": "odf", "namespace": "openshift-storage"},
            "status": {"ceph": {"health": health}},
        }]);
        move |facts: &mut Facts, _: &mut Preflight| facts.set::<CephCluster>(object)
    };
    look(
        "storage",
        |_, _| (),
        "pass: no Ceph cluster and no local volume; other storage is not checked",
    );
    look("storage", ceph("HEALTH_OK"), "pass: storage cluster openshift-storage/odf is healthy");
    look(
        "storage",
        ceph("HEALTH_WARN"),
        "warn: storage cluster openshift-storage/odf reports HEALTH_WARN",
    );
    look(
        "storage",
        ceph("HEALTH_ERR"),
        "block: storage cluster openshift-storage/odf reports HEALTH_ERR: another reboot may lose \
         data",
    );
}

#[test]
fn p30_local_volumes() {
    look(
        "storage",
        |facts, _| {
            facts.set::<PersistentVolume>(json!([{
                "spec": {
                    "local": {"path": "/a"},
                    "claimRef": {"namespace": "shop", "name": "data"},
                },
            }]));
        },
        "warn: local volumes, each on one node's disk, are in use in shop",
    );
}

#[test]
fn p28_p33_windows_and_the_time_since_the_last_change() {
    let planned = |window: u64, step: u64| {
        move |_: &mut Facts, plan: &mut Preflight| {
            plan.window_seconds = Some(window);
            plan.longest_step =
                Some(LongestStep { name: "pool worker".to_owned(), p90_seconds: step });
        }
    };
    look(
        "window",
        |_, _| (),
        "pass: there are no maintenance windows: steps start as soon as they can",
    );
    look(
        "window",
        planned(8 * 3600, 3600),
        "pass: the step \"pool worker\" takes up to 1 h, the longest window is 8 h",
    );
    look(
        "window",
        planned(8 * 3600, 7 * 3600 + 2700),
        "warn: the step \"pool worker\" takes up to 7 h 45 min, which barely fits the longest \
         window of 8 h",
    );
    look(
        "window",
        planned(3600, 3601),
        "block: the step \"pool worker\" takes up to 1 h 1 min, but the longest window is 1 h",
    );
    look("freeze", |_, _| (), "pass: no update since the installation of 4.16.20");
    look(
        "freeze",
        |facts, _| {
            let history = &mut facts.version.status.history;
            history.push(history[0].clone());
            history[0].completion_time = Some(at(-90).to_datetime());
        },
        "warn: recent update: the cluster reached 4.16.20 only 1 h 30 min ago",
    );
    look(
        "freeze",
        |_, plan| plan.blackout = Some("2026-12-24 to 2027-01-02 (year end)".to_owned()),
        "warn: a blackout is in effect: 2026-12-24 to 2027-01-02 (year end); steps wait until it \
         is over",
    );
}

#[test]
fn p32_single_replicas() {
    let router = |wished: i32| {
        move |facts: &mut Facts, _: &mut Preflight| {
            facts.replicas = OptionalRead::Seen(vec![ComponentReplicas {
                namespace: "openshift-ingress".to_owned(),
                name: "router-default".to_owned(),
                wished,
            }]);
        }
    };
    look("single-replicas", router(2), "pass: each of these workloads has several replicas: 1");
    look(
        "single-replicas",
        router(1),
        "warn: openshift-ingress/router-default has a single replica: it is down while its node \
         drains",
    );
}

#[test]
fn no_one_is_told_to_wait_for_a_version_operator_that_is_not_at_work() {
    let check = |minutes_old: i64, condition: Option<(&str, &str)>, expect: &str| {
        let mut facts = facts();
        facts.now = at(minutes_old);
        facts.version.spec.desired_update = Some(of(json!({"version": "4.17.99"})));
        facts.version.metadata.managed_fields = of(json!([{
            "manager": "oc",
            "time": at(0).to_datetime(),
            "fieldsV1": {"f:spec": {"f:desiredUpdate": {}}},
        }]));
        let conditions = condition.map(|(kind, status)| json!({"type": kind, "status": status}));
        facts.version.status.conditions = of(json!(Vec::from_iter(conditions)));
        let report = judge(&facts, &Preflight::new("4.18".parse().unwrap(), 14));
        let version = report.checks.iter().find(|it| it.id == "version").unwrap();
        let remedy = version.remedy.as_deref().unwrap();
        assert!(remedy.contains(expect), "{remedy}");
        assert_eq!(remedy.starts_with("wait"), expect == "wait", "{remedy}");
    };
    check(14, None, "wait");
    check(15, None, "has not picked up the request");
    check(0, Some(("Failing", "True")), "repair what it names");
    check(0, Some(("ReleaseAccepted", "False")), "withdraw");
}
