//! A login that has the usual roles and no more.

use serde_json::json;

use crate::borders::{TestCluster, expect};

#[test]
fn update_needs_no_secrets_and_canary_needs_its_role_up_front() {
    let cluster = TestCluster::new();
    let forbidden = ["secrets", "pods/eviction"]
        .map(|resource| json!({"on": {"resource": resource}, "effect": "forbidden"}));
    cluster
        .sim
        .faults()
        .add(serde_json::from_value(json!({"api": forbidden})).unwrap());
    let refused = cluster.run("start cluster-update --to latest --yes --canary 25%");
    expect(
        &refused,
        1,
        "may not create pods/eviction; `windlass rbac cluster-update --with canary` prints the \
         roles",
    );
    assert!(cluster.sim.audit().records().is_empty());
    expect(
        &cluster.run("start cluster-update --to latest --yes"),
        0,
        "warning: certificates: ",
    );
}
