use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;
use windlass_cluster::views::Pod;

use super::*;

pub(super) fn member(number: usize, node: &str) -> Pod {
    serde_json::from_value(json!({
        "metadata": {
            "name": format!("etcd-{number}"),
            "namespace": "clusters-shop",
            "labels": {"app": "etcd", "hypershift.openshift.io/hosted-control-plane": "x"},
        },
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }))
    .unwrap()
}

/// The verdict and evidence of P52, for one hosted cluster with this status.
fn judged(status: &Value, edit: impl FnOnce(&mut Facts)) -> String {
    let mut facts = facts();
    let hosted = json!({"metadata": {"namespace": "clusters", "name": "shop"}, "status": status});
    facts.put::<HostedCluster>(OptionalRead::Seen(vec![serde_json::from_value(hosted).unwrap()]));
    let nodes = facts.nodes.iter().take(3).enumerate();
    facts.pods = nodes.map(|(n, node)| member(n, node.name())).collect();
    edit(&mut facts);
    let report = judge(&facts, &Preflight::new(Minor::new(4, 18), 14));
    let check = report.checks.iter().find(|check| check.number == "P52");
    check.map_or_else(String::new, |check| {
        format!("{}: {}", check.verdict, check.evidence.join("; "))
    })
}

#[track_caller]
fn expect(judged: &str, verdict: &str, words: &str) {
    assert!(judged.starts_with(verdict) && judged.contains(words), "{judged}");
}

#[test]
fn an_etcd_that_cannot_spare_a_member_blocks() {
    let check = |edit: fn(&mut Facts), verdict, words| {
        expect(&judged(&Value::Null, edit), verdict, words);
    };
    check(|_| {}, "pass", "1 hosted cluster");
    check(|facts| facts.pods[1].status.conditions.clear(), "block", "2 of 3 etcd members");
    check(|facts| facts.pods.truncate(2), "block", "2 of 3 etcd members");
    // The stopped source of a move.
    check(|facts| facts.pods.clear(), "pass", "");
    let all_at_once = |facts: &mut Facts| {
        for pool in &mut facts.pools {
            pool.spec.max_unavailable = Some(IntOrString::Int(2));
        }
    };
    check(all_at_once, "warn", "drains 2 at a time");
}

/// Catches: a hosted cluster without nodes blocks its management cluster indefinitely.
#[test]
fn only_a_recent_update_blocks() {
    let since = |minutes: i64| {
        let started = at(-minutes).to_datetime();
        let entry =
            json!({"state": "Partial", "version": "4.17.3", "image": "i", "startedTime": started});
        judged(&json!({"version": {"history": [entry]}}), |_| {})
    };
    expect(&since(20), "block", "is being updated to 4.17.3");
    expect(&since(3000), "warn", "is being updated to 4.17.3");
}

#[test]
fn unmovable_machines_and_an_old_engine_warn() {
    let pinned =
        json!({"type": "KubeVirtNodesLiveMigratable", "status": "False", "message": "GPU"});
    expect(&judged(&json!({"conditions": [pinned]}), |_| {}), "warn", "can't migrate: GPU");
    let with_engine = |version: &str| {
        let engine = json!({"metadata": {"name": format!("multicluster-engine.v{version}")}});
        judged(&Value::Null, |facts| {
            facts.installed = OptionalRead::Seen(vec![serde_json::from_value(engine).unwrap()]);
        })
    };
    expect(&with_engine("2.7.4"), "warn", "up to 4.17");
    expect(&with_engine("2.8.1"), "pass", "");
    expect(&with_engine("2.17.0"), "pass", "");
    for unknown in ["2.3.1", "5.7.0"] {
        expect(&with_engine(unknown), "not checked", "supports 4.18 is not known");
    }
}

/// Catches: a login without that right makes every ordinary cluster report an unchecked P52.
#[test]
fn a_denied_list_matters_only_where_control_planes_run() {
    let deny = |facts: &mut Facts| {
        facts.put::<HostedCluster>(OptionalRead::Unreadable("denied".to_owned()));
    };
    expect(&judged(&Value::Null, deny), "not checked", "denied");
    let ordinary = judged(&Value::Null, |facts| {
        deny(facts);
        facts.pods.clear();
    });
    assert_eq!(ordinary, "");
}
