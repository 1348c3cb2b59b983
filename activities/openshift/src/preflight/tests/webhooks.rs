//! Webhooks are judged by what they reach.

use serde_json::Value;
use windlass_cluster::views::Service;

use super::catalogue::{of, seen};
use super::*;

const HOME: &str = "openshift-operators";

/// A pod of `shop`, and a webhook over all pods, with a pod on each of `nodes`.
pub(super) fn cluster(patch: &Value, nodes: &[&str]) -> Facts {
    let mut hook = json!({
        "name": "pods.example.com",
        "clientConfig": {"service": {"namespace": HOME, "name": "agent"}},
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "resources": ["pods"]}],
    });
    json_patch::merge(&mut hook, patch);
    let pod = |namespace: &str, app: &str, node: &str| {
        of(json!({
            "metadata": {"name": app, "namespace": namespace, "labels": {"app": app}},
            "spec": {"nodeName": node},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }))
    };
    let namespace = |name: &str| json!({"metadata": {"name": name, "labels": {"team": name}}});
    let agents = nodes.iter().map(|node| pod(HOME, "agent", node));
    let mut facts = Facts {
        webhooks: seen(json!([["agent", hook]])),
        namespaces: seen(json!([namespace(HOME), namespace("shop")])),
        pods: agents.chain([pod("shop", "cart", "worker-0")]).collect(),
        ..facts()
    };
    facts.set::<Service>(json!([{
        "metadata": {"name": "agent", "namespace": HOME},
        "spec": {"selector": {"app": "agent"}},
    }]));
    facts
}

fn judged(facts: &Facts) -> Check {
    let plan = Preflight::new("4.18".parse().unwrap(), 14);
    table::WEBHOOKS.run(facts, &plan).unwrap()
}

fn rule(operation: &str, group: &str, resource: &str) -> Value {
    json!({"rules": [{"operations": [operation], "apiGroups": [group], "resources": [resource]}]})
}

fn of_team(team: &str) -> Value {
    json!({"namespaceSelector": {"matchLabels": {"team": team}}})
}

/// upstream: webhook-matching
#[test]
fn a_webhook_that_is_down_blocks_only_if_a_drain_needs_it() {
    use CheckVerdict::{Block, Pass, Warn};
    let of_app = |app: &str| json!({"objectSelector": {"matchLabels": {"app": app}}});
    let mut cluster_scoped = rule("*", "*", "pods");
    cluster_scoped["rules"][0]["scope"] = json!("Cluster");
    for (patch, expect) in [
        (json!({}), Block),
        (json!({"failurePolicy": "Ignore"}), Pass),
        (rule("*", "*", "*"), Block),
        (rule("CREATE", "", "pods/eviction"), Block),
        (rule("UPDATE", "", "nodes"), Block),
        (rule("*", "example.com", "*"), Warn),
        (rule("CONNECT", "", "pods/*"), Warn),
        (rule("CREATE", "", "secrets"), Warn),
        (cluster_scoped, Warn),
        (of_team("shop"), Block),
        (of_team("bank"), Warn),
        (of_app("cart"), Block),
        (of_app("till"), Warn),
        (json!({"matchConditions": [{"name": "only-some"}]}), Warn),
    ] {
        assert_eq!(judged(&cluster(&patch, &[])).verdict, expect, "{patch}");
    }
    assert_eq!(
        judged(&cluster(&json!({}), &[])).evidence,
        ["webhook pods.example.com of agent blocks requests while service \
             openshift-operators/agent is down, and it has no ready pod"]
    );
}

#[test]
fn a_webhook_on_one_node_blocks_if_it_would_reject_its_own_successor() {
    use CheckVerdict::{Block, Pass, Warn};
    let one = ["worker-0"];
    for (patch, nodes, expect) in [
        (json!({}), &["worker-0", "worker-1"][..], Pass),
        (json!({}), &one, Block),
        (json!({}), &["worker-0", "worker-0"], Block),
        (of_team("shop"), &one, Warn),
        (rule("*", "machine.openshift.io", "*"), &one, Pass),
    ] {
        let verdict = judged(&cluster(&patch, nodes)).verdict;
        assert_eq!(verdict, expect, "{patch} {nodes:?}");
    }
    let unlisted = Facts {
        namespaces: OptionalRead::Unreadable("permission missing".to_owned()),
        ..cluster(&of_team("shop"), &one)
    };
    assert_eq!(judged(&unlisted).verdict, Warn);
}

#[test]
fn new_pods_of_a_namespace_need_only_the_webhooks_that_reach_it() {
    use CheckVerdict::{Block, Pass};
    for (patch, nodes, expect) in [
        (json!({}), &[][..], Block),
        (json!({}), &["worker-0"], Pass),
        (of_team("bank"), &[], Pass),
        (rule("UPDATE", "", "nodes"), &[], Pass),
    ] {
        let check = crate::preflight::webhooks::pod_creation(&cluster(&patch, nodes), "shop");
        assert_eq!(check.verdict, expect, "{patch} {nodes:?}");
    }
}
