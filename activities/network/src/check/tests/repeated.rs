//! What arises while a migration waits.

use std::collections::BTreeSet;

use windlass_openshift::recheck::RecheckFindings;

use super::outage::{add_mirrors, add_webhook};
use super::*;
use crate::egress::tests::{ovn, policy, sdn};
use crate::reboot::Logins;
use crate::recheck::MigrationStage::{self, Rollouts, Switch, TakeBack};
use crate::tunnels::TunnelsObservation;

/// The updates' own functions judge these, in `shared::recheck_reboots` and `reconcilers::check`.
const SHARED: [&str; 10] = [
    "budgets",
    "etcd",
    "evictable",
    "health-checks",
    "hosted-clusters",
    "reconcilers",
    "rendered-configs",
    "storage",
    "version",
    "webhooks",
];

type Cause = fn(&mut NetworkFacts);

fn prepared() -> NetworkFacts {
    let mut facts = on_sdn();
    facts.operator.spec.migration = of(json!({"networkType": "OVNKubernetes"}));
    facts
}

fn pause_pool(facts: &mut NetworkFacts) {
    facts.pools = of(json!([{"spec": {"paused": true}, "status": {"machineCount": 2}}]));
}

fn add_host(facts: &mut NetworkFacts) {
    facts.states = with_host("10.0.0.9", &json!({})).states;
}

fn add_two_firewalls(facts: &mut NetworkFacts) {
    let policies = ["a", "b"].map(|name| policy("mail", name, &json!([])));
    facts.egress = sdn(json!([]), json!([]), json!(policies));
}

fn add_host_policy(facts: &mut NetworkFacts) {
    let state = json!({"interfaces": [{"name": "bond0", "type": "bond"}]});
    let metadata = json!({"name": "uplink", "uid": "u1"});
    facts.policies = of(json!([{"metadata": metadata, "spec": {"desiredState": state}}]));
}

/// The ID of each obstacle, and whether it is firm.
fn stops(found: &RecheckFindings) -> Vec<(&str, bool)> {
    let all = found.obstacles.iter();
    all.map(|it| (it.key.check.as_str(), it.is_firm)).collect()
}

#[test]
fn each_blocking_check_stops_the_next_step() {
    let ranges = json!({"cluster_network": [{"cidr": "10.132.0.0/14", "hostPrefix": 23}]});
    let rows: [(&str, CheckMigration, Cause); 13] = [
        ("network", offline(), pause_pool),
        ("network", live(), pause_pool),
        ("network", offline(), |it| {
            it.nodes[0].status.node_info.boot_id.clear();
        }),
        (TOKEN, offline(), |it| it.login_needs_pods = true),
        (OUTAGE_WEBHOOKS, offline(), |it| {
            add_webhook(it, "leases", &json!({}));
        }),
        (OUTAGE_IMAGES, offline(), |it| {
            add_mirrors(it, &["registry.mirror.svc:5000"]);
        }),
        (PROXY_CHECK, forward(ranges), |it| it.has_proxy = true),
        (MTU, with(json!({"mtu": 8000})), add_host),
        (NODE_IP, live(), add_host),
        (EGRESS, offline(), add_two_firewalls),
        (DAEMON_SETS, live(), |it| {
            it.old_daemons = of(json!([{"metadata": {"name": "mine"}}]));
        }),
        ("host-policies", offline(), add_host_policy),
        ("host-policies", live(), add_host_policy),
    ];
    let mut raised = BTreeSet::from(SHARED);
    for (id, asked, cause) in rows {
        let mut waits = vec![(Rollouts, on_sdn())];
        waits.extend((!asked.live).then(|| (Switch, prepared())));
        for (next, mut facts) in waits {
            assert!(stops(&asked.obstacles(&facts, next).unwrap()).is_empty());
            cause(&mut facts);
            let found = asked.obstacles(&facts, next).unwrap();
            assert_eq!(stops(&found), [(id, id == "network")], "{next:?}");
        }
        raised.insert(id);
    }

    let blockers = vec!["one host".to_owned(), "another".to_owned()];
    let logins = Logins { hosts: 2, blockers: blockers.clone() };
    let mut found = RecheckFindings::of_lacking("s", Some(&[on("create", "", "pods/exec")]));
    found.add_checks("s", &logins.findings().checks);
    found.add_checks("s", &TunnelsObservation { blockers }.findings().checks);
    let outside =
        [("access", true), (REBOOTS, false), (REBOOTS, false), (TUNNELS, false), (TUNNELS, false)];
    assert_eq!(stops(&found), outside);
    raised.extend(outside.map(|(id, _)| id));
    // Only the start has this check. In an open run, the rollouts wait for a window that fits them.
    raised.insert(table::WINDOW.id);

    let shared = table::blocking(NETWORK_CHECKS.shares).map(|row| row.id);
    for id in shared.chain(NETWORK_CHECKS.others.iter().copied()) {
        assert!(raised.contains(id), "no row raises {id}");
    }
}

#[test]
fn a_rollback_is_held_only_by_what_would_keep_its_outage_from_ending() {
    let mut facts = on_ovn();
    pause_pool(&mut facts);
    add_webhook(&mut facts, "pods/exec", &json!({}));
    let found = back(json!({})).obstacles(&facts, Switch).unwrap();
    assert_eq!(stops(&found), [(OUTAGE_WEBHOOKS, false)]);
}

#[test]
fn the_runs_own_changes_stop_nothing() {
    let move_egress_ips: Cause = |facts| {
        let moved = json!([{"spec": {"egressIPs": ["10.0.0.7"]}}]);
        facts.release = "4.14.20".parse().ok();
        facts.egress = sdn(json!([]), json!([]), json!([]));
        facts.moved_egress = ovn(json!([]), moved, json!([]));
    };
    let from_kuryr = CheckMigration { from: NetworkPlugin::Kuryr, ..offline() };
    let rows: [(CheckMigration, MigrationStage, Cause); 7] = [
        (offline(), Switch, move_egress_ips),
        (offline(), Rollouts, move_egress_ips),
        (offline(), TakeBack, move_egress_ips),
        (forward(json!({"adopt": true})), Switch, move_egress_ips),
        (with(json!({"mtu": 1300})), Switch, |it| {
            it.operator.spec.default_network.ovn = of(json!({"mtu": 1300}));
        }),
        (offline(), Switch, |it| {
            add_two_firewalls(it);
            let features = json!({"egressFirewall": false});
            it.operator.spec.migration =
                of(json!({"networkType": "OVNKubernetes", "features": features}));
        }),
        (from_kuryr, Switch, |it| {
            it.release = "4.14.20".parse().ok();
            "Kuryr".clone_into(&mut it.network.spec.network_type);
            "Kuryr".clone_into(&mut it.network.status.network_type);
        }),
    ];
    for (row, (asked, next, cause)) in rows.into_iter().enumerate() {
        let mut facts = prepared();
        cause(&mut facts);
        let found = asked.obstacles(&facts, next);
        assert_eq!(found, Some(RecheckFindings::default()), "row {row}");
    }
    assert_eq!(offline().obstacles(&on_ovn(), Switch), None);
}

#[test]
fn an_accepted_finding_keeps_its_key_and_a_policy_that_returns_does_not() {
    let mut facts = prepared();
    facts.login_needs_pods = true;
    add_host_policy(&mut facts);
    let accepted = BTreeSet::from([
        windlass_common::check::FindingKey::plain(TOKEN),
        offline().judge(&facts).host_policies[0].key(),
    ]);
    for (uid, news) in [("u1", 0), ("u2", 1)] {
        facts.policies[0].metadata.uid = Some(uid.to_owned());
        let mut found = offline().obstacles(&facts, Switch).unwrap().obstacles;
        found.retain(|it| it.is_firm || !it.key.is_accepted(&accepted));
        assert_eq!(found.len(), news, "{found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_optional_read_counts_as_unread() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    server.fail_all(Some(Fault::ResetBefore));
    for (asked, id) in
        [(offline(), PROXY_CHECK), (offline(), OUTAGE_WEBHOOKS), (live(), DAEMON_SETS)]
    {
        let unread = on_sdn().read_what_blocks(&cluster, &asked).await;
        assert!(unread.contains(id), "{unread:?}");
    }
}
