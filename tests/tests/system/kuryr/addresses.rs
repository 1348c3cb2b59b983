//! External addresses of services across the migration.

use serde_json::{Value, json};
use windlass_sim::store::resources::SERVICES;
use windlass_tests::{TestCluster, on_paused_time};

use super::{assert_contains, assert_migrated, cluster_with, follow_up, run, text, warnings};

fn address(cluster: &TestCluster, service: &str) -> String {
    let service = cluster.sim.store().get(&SERVICES, Some("shop-0"), service).expect("it is there");
    text(&service["status"]["loadBalancer"]["ingress"][0]["ip"]).to_owned()
}

fn request_address(cluster: &TestCluster, service: &str, address: &str) {
    let request = |service: &mut Value| service["spec"]["loadBalancerIP"] = json!(address);
    cluster.sim.store().modify(&SERVICES, Some("shop-0"), service, request).expect("it is there");
}

/// upstream: balancers-after-kuryr, pinned-address-must-be-free
#[test]
fn addresses_of_services_are_in_the_plan_at_the_gate_and_at_the_end() {
    on_paused_time(async {
        let cluster = cluster_with(|shape| shape.kuryr.fixed_address = true);
        let web = address(&cluster, "web");
        let fixed = address(&cluster, "fixed");
        let waits = format!(
            "shop-0/fixed ({fixed}) keeps its address, but is unreachable from the switch until \
             the clean-up"
        );
        let planned = warnings(&cluster).await;
        assert_contains(&planned, &format!("shop-0/web ({web}) will get a new address"));
        assert_contains(&planned, &waits);
        run(&cluster, None).await;
        let moved = format!("shop-0/web moved from {web} to {}", address(&cluster, "web"));
        assert_contains(&cluster.gate_text("clean-up-kuryr"), &moved);
        assert_contains(&cluster.gate_text("clean-up-kuryr"), &waits);
        assert_contains(&follow_up(&cluster), &moved);
        assert_contains(&follow_up(&cluster), &format!("shop-0/fixed kept its address {fixed}"));
        assert_migrated(&cluster);
    });
}

/// Catches: advice to release a floating IP that the user pinned on the plan's advice.
#[test]
fn an_address_that_was_pinned_before_the_switch_is_kept() {
    on_paused_time(async {
        let cluster = cluster_with(|_| {});
        let web = address(&cluster, "web");
        request_address(&cluster, "web", &web);
        run(&cluster, None).await;
        let end = follow_up(&cluster);
        assert_contains(&end, &format!("shop-0/web kept its address {web}"));
        assert!(
            !end.contains("floating ip delete")
                && !cluster.gate_text("clean-up-kuryr").contains("stays allocated"),
            "{end}"
        );
    });
}

/// Two services request one address. Catches: Kuryr's stale status is treated as a working address.
#[test]
fn a_service_that_gets_no_address_is_named_at_the_end() {
    on_paused_time(async {
        let cluster = cluster_with(|shape| shape.kuryr.fixed_address = true);
        let web = address(&cluster, "web");
        request_address(&cluster, "web", &address(&cluster, "fixed"));
        run(&cluster, None).await;
        assert_contains(
            &follow_up(&cluster),
            &format!("shop-0/web has no working external address (it had {web})"),
        );
        assert_contains(&follow_up(&cluster), "oc describe service -n shop-0 web");
    });
}
