//! Kuryr's cloud resources can be deleted in the vendor's documented order, and only in an order
//! like it.
//!
//! Catches: Kuryr's own router is marked as installer-created; removing a router interface leaves
//! its port behind.

use serde_json::{Value, json};
use windlass_sim::check::CloudBaseline;
use windlass_sim::kuryr::KuryrShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::NAMESPACES;
use windlass_sim::{ClusterShape, Sim};

use crate::kuryr::support::CloudClient;
use crate::support::{advance_minutes, get, start};

const NETWORK: &str = "/network/v2.0";
const BALANCERS: &str = "/load-balancer/v2/lbaas/loadbalancers";

/// Ids of the listed objects.
async fn ids(cloud: &CloudClient, kind: &str, query: &str) -> Vec<String> {
    let body = cloud.get(&format!("{NETWORK}/{kind}?{query}&fields=id")).await.body;
    let all = body[kind.replace('-', "_")].as_array().expect("a list").clone();
    all.iter().map(|object| object["id"].as_str().expect("an id").to_owned()).collect()
}

/// The tag of this cluster as a filter.
fn tagged(cloud: &CloudClient) -> String {
    format!("tags={}", cloud.tag.replace('=', "%3D"))
}

async fn gone(cloud: &CloudClient, path: &str) {
    let answer = cloud.delete(path).await;
    assert_eq!(answer.code, 204, "{path}: {}", answer.body);
}

async fn take_balancers(sim: &Sim, cloud: &CloudClient) {
    let found =
        cloud.get(&format!("{BALANCERS}?{}", tagged(cloud))).await.body["loadbalancers"].clone();
    for balancer in found.as_array().expect("a list") {
        gone(
            cloud,
            &format!("{BALANCERS}/{}?cascade=true", balancer["id"].as_str().expect("an id")),
        )
        .await;
    }
    advance_minutes(sim, 1).await;
}

async fn take_sub_ports(cloud: &CloudClient) {
    for trunk in ids(cloud, "trunks", &tagged(cloud)).await {
        let path = format!("{NETWORK}/trunks/{trunk}");
        let subs = cloud.get(&format!("{path}/get_subports")).await.body["sub_ports"].clone();
        let ports: Vec<Value> = subs
            .as_array()
            .expect("a list")
            .iter()
            .map(|sub| json!({ "port_id": sub["port_id"] }))
            .collect();
        assert_eq!(
            cloud.put(&format!("{path}/remove_subports"), json!({ "sub_ports": ports })).await.code,
            200
        );
    }
}

/// This cluster's networks and their subnets, except the machine network.
async fn networks(cloud: &CloudClient) -> Vec<(String, String)> {
    let body = cloud.get(&format!("{NETWORK}/networks?{}", tagged(cloud))).await.body;
    let is_kuryrs =
        |network: &&Value| !network["name"].as_str().expect("a name").ends_with("-openshift");
    let text = |value: &Value| value.as_str().expect("an id").to_owned();
    let all = body["networks"].as_array().expect("a list").clone();
    all.iter()
        .filter(is_kuryrs)
        .map(|network| (text(&network["id"]), text(&network["subnets"][0])))
        .collect()
}

async fn take_networks(cloud: &CloudClient, router: &str) {
    for (network, subnet) in networks(cloud).await {
        let path = format!("{NETWORK}/networks/{network}");
        assert_eq!(cloud.delete(&path).await.kind(), "NetworkInUse");
        for port in ids(cloud, "ports", &format!("network_id={network}")).await {
            let deleted = cloud.delete(&format!("{NETWORK}/ports/{port}")).await;
            assert!(
                deleted.code == 204 || deleted.kind() == "ServicePortInUse",
                "{}",
                deleted.body
            );
        }
        let remove = format!("{NETWORK}/routers/{router}/remove_router_interface");
        assert_eq!(cloud.put(&remove, json!({ "subnet_id": subnet })).await.code, 200);
        gone(cloud, &path).await;
    }
}

async fn take_policy_groups(cloud: &CloudClient) {
    for group in ids(cloud, "security-groups", &tagged(cloud)).await {
        let path = format!("{NETWORK}/security-groups/{group}");
        let found = cloud.get(&path).await.body["security_group"]["description"].clone();
        if found.as_str().is_some_and(|words| words.starts_with("Kuryr-Kubernetes Network Policy"))
        {
            gone(cloud, &path).await;
        }
    }
}

/// A namespace has one subnet from the pool, and its SNAT port, if any, cannot be deleted.
async fn assert_namespace_network(sim: &Sim, cloud: &CloudClient, kuryr: KuryrShape, pool: &str) {
    let uid = get(sim, &NAMESPACES, None, "shop-0")["metadata"]["uid"]
        .as_str()
        .expect("a uid")
        .to_owned();
    let name = if kuryr.old_names { "ns/shop-0-net".to_owned() } else { format!("{uid}/shop-0") };
    let network = ids(cloud, "networks", &format!("name={name}")).await.remove(0);
    assert_eq!(
        ids(cloud, "subnets", &format!("network_id={network}&subnetpool_id={pool}")).await.len(),
        1
    );
    let snat = ids(
        cloud,
        "ports",
        &format!("network_id={network}&device_owner=network:router_centralized_snat"),
    )
    .await;
    assert_eq!(snat.len(), usize::from(kuryr.distributed_router));
    for port in snat {
        assert_eq!(
            cloud.delete(&format!("{NETWORK}/ports/{port}")).await.kind(),
            "ServicePortInUse"
        );
    }
}

async fn assert_service_interface_in_use(cloud: &CloudClient, router: &str) {
    let services =
        ids(cloud, "subnets", &format!("{}&cidr=172.30.0.0/15", tagged(cloud))).await.remove(0);
    let early = cloud
        .put(
            &format!("{NETWORK}/routers/{router}/remove_router_interface"),
            json!({ "subnet_id": services }),
        )
        .await;
    assert_eq!(early.kind(), "RouterInterfaceInUseByFloatingIP");
}

async fn assert_shared_resources_remain(cloud: &CloudClient, router: &str) {
    let last = cloud.delete(&format!("{NETWORK}/routers/{router}")).await;
    assert_eq!(last.code, 409, "the router serves the machines");
    assert!(
        !ids(cloud, "floatingips", &format!("{}&description=kuryr_lb&status=DOWN", tagged(cloud)))
            .await
            .is_empty()
    );
    let groups = cloud.get(&format!("{NETWORK}/security-groups?{}", tagged(cloud))).await.body;
    assert!(groups.to_string().contains("10.128.0.0/14"), "the rules for pods stay");
}

async fn assert_clean_up_succeeds(kuryr: KuryrShape) {
    let sim = start(
        ClusterShape { network: NetworkPlugin::Kuryr, kuryr, ..ClusterShape::default() },
        vec![],
    );
    let cloud = CloudClient::of(&sim).await;
    let openstack = sim.openstack().expect("a cloud").clone();
    let before = CloudBaseline::of(&openstack);
    let routers =
        cloud.get(&format!("{NETWORK}/routers?{}", tagged(&cloud))).await.body["routers"].clone();
    let routers = routers.as_array().expect("a list").clone();
    assert_eq!(routers.len(), 1);
    assert_eq!(routers[0]["description"] == "", kuryr.own_router);
    let router = routers[0]["id"].as_str().expect("a router").to_owned();
    let pool = ids(&cloud, "subnetpools", &tagged(&cloud)).await.remove(0);
    let group =
        ids(&cloud, "security-groups", &format!("{}&name={}", tagged(&cloud), group_name(&cloud)))
            .await
            .remove(0);
    assert_namespace_network(&sim, &cloud, kuryr, &pool).await;
    assert_service_interface_in_use(&cloud, &router).await;
    take_balancers(&sim, &cloud).await;
    take_sub_ports(&cloud).await;
    let held =
        [("routers", &router, 409), ("security-groups", &group, 409), ("subnetpools", &pool, 400)];
    for (kind, id, code) in held {
        assert_eq!(
            cloud.delete(&format!("{NETWORK}/{kind}/{id}")).await.code,
            code,
            "{kind} are in use"
        );
    }
    take_networks(&cloud, &router).await;
    for (kind, id, _) in held.into_iter().skip(1) {
        gone(&cloud, &format!("{NETWORK}/{kind}/{id}")).await;
    }
    take_policy_groups(&cloud).await;
    assert_shared_resources_remain(&cloud, &router).await;
    let left = CloudBaseline::left_of_kuryr(&openstack);
    assert!(left.is_empty(), "{}", left.join("\n"));
    let others: Vec<String> =
        before.check_others(&openstack).iter().map(ToString::to_string).collect();
    assert!(others.is_empty(), "{}", others.join("\n"));
}

fn group_name(cloud: &CloudClient) -> String {
    format!("{}-kuryr-pods-security-group", cloud.tag.trim_start_matches("openshiftClusterID="))
}

#[tokio::test(start_paused = true)]
async fn all_kuryr_resources_are_deletable_and_installer_router_stays() {
    assert_clean_up_succeeds(KuryrShape::default()).await;
}

#[tokio::test(start_paused = true)]
async fn a_router_that_is_not_the_installers_stays_too() {
    assert_clean_up_succeeds(KuryrShape {
        own_router: true,
        old_names: true,
        ..KuryrShape::default()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn snat_ports_go_with_their_interface() {
    assert_clean_up_succeeds(KuryrShape { distributed_router: true, ..KuryrShape::default() })
        .await;
}
