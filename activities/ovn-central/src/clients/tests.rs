use http::Method;
use serde_json::json;
use windlass_cluster::testing::{FakeApiServer, Fault, attempt};
use windlass_engine::FailureKind;

use super::*;
use crate::NAMESPACE;

pub(in crate::clients) const SETS: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets";
pub(in crate::clients) const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/kube-system/deployments";

pub(in crate::clients) fn ips(text: &str) -> Vec<IpAddr> {
    text.split(',')
        .filter(|last| !last.is_empty())
        .map(|last| format!("10.0.0.{last}").parse().unwrap())
        .collect()
}

/// A workload whose container `main` has the addresses.
pub(in crate::clients) fn workload(name: &str, db_ips: &str) -> Value {
    let env = json!([
        {"name": "A", "value": "a"},
        {"name": OVN_DB_IPS, "value": crate::list(&ips(db_ips))},
    ]);
    let template = json!({
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "main", "env": env}]},
    });
    json!({"metadata": {"name": name, "namespace": NAMESPACE, "generation": 1, "uid": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template}})
}

pub(in crate::clients) fn put(server: &FakeApiServer, kind: ClientKind, object: Value) {
    match kind {
        ClientKind::Deployment => {
            server.put(&serde_json::from_value::<Deployment>(object).unwrap());
        }
        ClientKind::DaemonSet => server.put(&serde_json::from_value::<DaemonSet>(object).unwrap()),
    }
}

pub(in crate::clients) fn client(kind: ClientKind, name: &str, db_ips: &str) -> OvnClient {
    OvnClient {
        kind,
        name: name.to_owned(),
        container: "main".to_owned(),
        addresses: ips(db_ips),
        on_delete: false,
        namespace: OvnNamespace::default(),
        per_member: false,
    }
}

/// The fake server runs no commands, so it has no databases to ask.
pub(in crate::clients) fn no_outage() -> std::future::Ready<DatabaseOutage> {
    std::future::ready(Ok(None))
}

fn server() -> FakeApiServer {
    let server = FakeApiServer::healthy();
    for name in ["ovn-central", "ovn-ic-controller", "kube-ovn-controller"] {
        put(
            &server,
            ClientKind::Deployment,
            workload(name, if name == "ovn-central" { "" } else { "1,2" }),
        );
    }
    for name in ["ovs-ovn-dpdk", "ovs-ovn"] {
        put(&server, ClientKind::DaemonSet, workload(name, "1,2"));
    }
    server.edit(SETS, "ovs-ovn", |set| {
        set["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
    });
    server
}

/// Catches: the controller is sorted by name; workloads with an empty address list are included.
#[tokio::test(start_paused = true)]
async fn clients_are_listed_in_priority_order() {
    let server = server();
    let cluster = server.cluster().await;
    let found =
        ListClients { namespace: OvnNamespace::default() }.run(attempt(&cluster).0).await.unwrap();
    let names: Vec<(&str, bool)> =
        found.iter().map(|client| (client.name.as_str(), client.on_delete)).collect();
    let expect = [
        ("ovs-ovn", true),
        ("kube-ovn-controller", false),
        ("ovn-ic-controller", false),
        ("ovs-ovn-dpdk", false),
    ];
    assert_eq!(names, expect);
    assert!(
        found.iter().all(|client| client.container == "main" && client.addresses == ips("1,2")),
        "{found:?}"
    );

    let containers = "/spec/template/spec/containers/0/env/1/value";
    server.edit(SETS, "ovs-ovn-dpdk", |set| {
        *set.pointer_mut(containers).unwrap() = json!("ovn-db.example.com");
    });
    let error = ListClients { namespace: OvnNamespace::default() }
        .run(attempt(&cluster).0)
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "the database addresses of ovs-ovn-dpdk can't be read: OVN_DB_IPS of container main has \
         \"ovn-db.example.com\", which is not an address; check it, then plan again"
    );
}

/// Catches: a retry writes again.
#[tokio::test(start_paused = true)]
async fn addresses_are_set_once_whatever_reply_is_lost() {
    for fault in [Fault::ResetBefore, Fault::ResetAfter, Fault::Code(504), Fault::Silence] {
        for (kind, name, path) in [
            (ClientKind::DaemonSet, "ovs-ovn", SETS),
            (ClientKind::Deployment, "kube-ovn-controller", DEPLOYMENTS),
        ] {
            let server = server();
            let cluster = server.cluster().await;
            let set =
                SetDatabaseAddresses { client: client(kind, name, "1,2"), addresses: ips("1,2,3") };
            server.fail_next(&Method::PATCH, fault);
            let error = set.run_unless(&attempt(&cluster).0, no_outage).await.unwrap_err();
            assert_eq!(error.kind, FailureKind::Unknown, "{error}");
            let again = set.run_unless(&attempt(&cluster).0, no_outage).await.unwrap();
            assert_eq!(again.already, fault == Fault::ResetAfter);
            assert!(set.run_unless(&attempt(&cluster).0, no_outage).await.unwrap().already);
            assert_eq!(server.writes().len(), 1, "{fault:?}: {:?}", server.writes());
            let env =
                server.read(path, name)["spec"]["template"]["spec"]["containers"][0]["env"].clone();
            assert_eq!(
                env,
                json!([
                    {"name": "A", "value": "a"},
                    {"name": OVN_DB_IPS, "value": "10.0.0.1,10.0.0.2,10.0.0.3"},
                ])
            );
        }
    }
}

/// Catches: the patch is sent regardless of the current addresses.
#[tokio::test(start_paused = true)]
async fn external_address_change_is_not_overwritten() {
    let server = server();
    let cluster = server.cluster().await;
    put(&server, ClientKind::DaemonSet, workload("ovs-ovn", "1,9"));
    let set = SetDatabaseAddresses {
        client: client(ClientKind::DaemonSet, "ovs-ovn", "1,2"),
        addresses: ips("1,2,3"),
    };
    let error = set.run_unless(&attempt(&cluster).0, no_outage).await.unwrap_err();
    assert_eq!((error.kind, error.code.as_str()), (FailureKind::Permanent, "changed-by-other"));
    assert!(
        error
            .message
            .contains("the database addresses 10.0.0.1,10.0.0.9; they were 10.0.0.1,10.0.0.2"),
        "{error}"
    );
    assert!(server.writes().is_empty());
}

#[test]
fn a_plan_shows_the_request() {
    let set = SetDatabaseAddresses {
        client: client(ClientKind::DaemonSet, "ovs-ovn", "1,2"),
        addresses: ips("1"),
    };
    assert_eq!(
        set.requests(),
        [format!(
            "PATCH {SETS}/ovs-ovn json \
             [{{\"op\":\"replace\",\"path\":\"/spec/template/spec/containers/[main]/env/[OVN_DB_IPS]/value\",\"value\":\"10.0.0.1\"}}]"
        )]
    );
}
