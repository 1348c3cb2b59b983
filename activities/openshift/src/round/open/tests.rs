use http::Method;
use windlass_cluster::testing::{FakeApiServer, Fault, attempt};

use super::*;

const NODES: &str = "/api/v1/nodes";
const API: &str = "/apis/machineconfiguration.openshift.io/v1";
const MCO: &str = "machineconfiguration.openshift.io";
const NEW: &str = "rendered-worker-r1";

fn edit_pool(server: &FakeApiServer, edit: impl FnOnce(&mut Value)) {
    server.edit(&format!("{API}/machineconfigpools"), "worker", edit);
}

fn annotate(server: &FakeApiServer, node: &str, key: &str, value: &str) {
    server.edit(NODES, node, |it| {
        it["metadata"]["annotations"][format!("{MCO}/{key}")] = value.into();
    });
}

/// The pool `worker` is paused with a new target, and has two nodes and one slot.
fn paused_pool() -> FakeApiServer {
    let server = FakeApiServer::healthy();
    server.put_all("/api/v1/pods", &[]);
    edit_pool(&server, |it| {
        it["spec"]["paused"] = true.into();
        it["spec"]["configuration"]["name"] = NEW.into();
    });
    server
}

/// The MachineOSConfig names the image `b`, and the only build is for this configuration.
fn build_image(server: &FakeApiServer, config: &str) {
    let of_pool = json!({"metadata": {"name": "layered"},
        "spec": {"machineConfigPool": {"name": "worker"}}, "status": {"currentImagePullSpec": "b"}});
    server.put_all(&format!("{API}/machineosconfigs"), &[of_pool]);
    let status = json!({"digestedImagePushSpec": "b", "conditions": [{"type": "Succeeded", "status": "True"}]});
    let build = json!({"metadata": {"name": "1"}, "spec": {"machineConfig": {"name": config}}, "status": status});
    server.put_all(&format!("{API}/machineosbuilds"), &[build]);
}

fn has_image(server: &FakeApiServer, node: &str, config: &str, image: &str) {
    for (key, value) in [("Config", config), ("Image", image)] {
        annotate(server, node, &format!("current{key}"), value);
        annotate(server, node, &format!("desired{key}"), value);
    }
}

/// Runs a round that has seen `image`. Returns its error, and what each worker was given.
async fn round(server: &FakeApiServer, image: PoolImage) -> String {
    let mut seen = PoolProgress::unseen(&"worker".into());
    (seen.target, seen.image, seen.nodes, seen.waiting) = (NEW.into(), image, 2, 2);
    let step = OpenRound {
        seen,
        is_guarded: false,
        max_unavailable: Some("1".to_owned()),
        keeps_paused: true,
        guarded_workloads: BTreeSet::new(),
    };
    let read = |name| serde_json::from_value::<Node>(server.read(NODES, name)).unwrap();
    let before = ["worker-0", "worker-1"].map(|name| (name, read(name)));
    let (cx, _) = attempt(&server.cluster().await);
    let outcome = step.run(cx).await;
    let mut words = Vec::from_iter(outcome.as_ref().err().map(|it| it.code.clone()));
    for (name, before) in before {
        let now = read(name);
        if now.has_other_target() && !before.has_other_target() {
            assert_eq!(now.desired_config(), NEW);
            assert!(outcome.as_ref().is_ok_and(|it| it.under_way.contains_key(&name.into())));
            words.push(format!("{name}={}", now.desired_image().unwrap_or("release")));
        }
        words.extend(now.has_waiting_taint().then(|| format!("{name}:taint")));
    }
    words.join(" ")
}

#[tokio::test(start_paused = true)]
async fn a_round_writes_to_as_many_nodes_as_have_a_slot() {
    type Change = fn(&FakeApiServer);
    let built = || PoolImage::Built("b".to_owned());
    let release = || PoolImage::Release;
    #[rustfmt::skip]
    let rows: [(&str, PoolImage, Change, &str); _] = [
        ("the first node goes, and the other is tainted", release(), |_| {}, "worker-0=release worker-1:taint"),
        ("a chosen node loses its taint", release(), |it| it.edit(NODES, "worker-0", |node| {
            node["spec"]["taints"] = json!([{"key": Node::WAITING_TAINT, "effect": "PreferNoSchedule"}]);
        }), "worker-0=release worker-1:taint"),
        ("an unfit node takes the slot before the pool counts it", release(), |it| it.edit(NODES, "worker-1", |node| {
            node["status"]["conditions"].as_array_mut().unwrap().push(json!({"type": "DiskPressure", "status": "True"}));
        }), "worker-0:taint"),
        ("a degraded node stops the round", release(), |it| annotate(it, "worker-1", "state", "Degraded"), ""),
        ("so does a degraded pool", release(), |it| edit_pool(it, |pool| {
            pool["status"]["conditions"] = json!([{"type": "NodeDegraded", "status": "True"}]);
        }), ""),
        ("another target is not approved", release(), |it| edit_pool(it, |pool| pool["spec"]["configuration"]["name"] = "other".into()), ""),
        ("nor are more slots", release(), |it| edit_pool(it, |pool| pool["spec"]["maxUnavailable"] = 2.into()), "too-many-at-once"),
        ("an open pool's controller chooses too", release(), |it| edit_pool(it, |pool| pool["spec"]["paused"] = false.into()), "pool-open"),
        ("a required pool is left to its controller", release(), |it| edit_pool(it, |pool| {
            pool["metadata"]["labels"] = json!({"operator.machineconfiguration.openshift.io/required-for-upgrade": ""});
        }), "required-pool"),
        ("a node gets the target's image", built(), |it| build_image(it, NEW), "worker-0=b worker-1:taint"),
        ("the old image is not written before the build", built(), |it| build_image(it, "rendered-worker-r0"), ""),
        ("a node with the target but another image waits too", built(), |it| {
            build_image(it, NEW);
            has_image(it, "worker-0", NEW, "a");
        }, "worker-0=b worker-1:taint"),
        ("a node leaves image mode", release(), |it| has_image(it, "worker-0", NEW, "a"), "worker-0=release worker-1:taint"),
        ("builds that can't be listed fail the round", built(), |it| {
            let of_pool = json!({"metadata": {"name": "layered"}, "spec": {"machineConfigPool": {"name": "worker"}}});
            it.put_all(&format!("{API}/machineosconfigs"), &[of_pool]);
        }, "not-found"),
        ("a node that has booted into a custom pool is left out", release(), |it| {
            it.put_all(&format!("{API}/machineconfigpools"), &[json!({"metadata": {"name": "gpu"}})]);
            for key in ["firstPivotConfig", "currentConfig", "desiredConfig"] {
                annotate(it, "worker-0", key, "rendered-gpu-r0");
            }
        }, "worker-1=release"),
    ];
    for (rule, image, change, expected) in rows {
        let server = paused_pool();
        change(&server);
        let spec = || server.read(&format!("{API}/machineconfigpools"), "worker")["spec"].clone();
        let before = spec();
        assert_eq!(round(&server, image).await, expected, "{rule}");
        assert_eq!(spec(), before, "{rule}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_changed_since_the_list_ends_the_attempt() {
    let server = paused_pool();
    edit_pool(&server, |it| {
        it["metadata"]["annotations"] = json!({brake::HOW_TO_STOP: ""});
    });
    // The first patch is the other node's taint.
    for _ in 0..2 {
        server.fail_next(&Method::PATCH, Fault::Code(409));
    }
    assert_eq!(round(&server, PoolImage::Release).await, "conflict");
    assert_eq!(server.writes().len(), 0);
}
