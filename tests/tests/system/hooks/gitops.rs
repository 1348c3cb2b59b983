//! A freeze of a GitOps tool that manages the ClusterVersion. A ConfigMap plays its Application.

use std::time::Duration;

use windlass_engine::RunEnd;
use windlass_engine::control::Action;
use windlass_sim::store::resources::{CLUSTERVERSIONS, CONFIGMAPS};
use windlass_sim::{Scenario, Sim};

use super::*;

pub(super) const FREEZE: &str = "hooks:
- name: freeze
  before: run
  patch: {api_version: v1, resource: configmaps, namespace: default, name: app,
          set: {data: {mode: frozen}}}
";

const COMMIT: &str = "commit-version";

pub(super) fn create_application(sim: &Sim) {
    let metadata = json!({"name": "app", "namespace": "default"});
    let app = json!({"metadata": metadata, "data": {"mode": "syncing", "at": "before"}});
    sim.store().create(&CONFIGMAPS, app).expect("it is new");
}

pub(super) fn is_frozen(sim: &Sim) -> bool {
    let app = sim.store().get(&CONFIGMAPS, Some("default"), "app");
    app.expect("it stays")["data"]["mode"] == "frozen"
}

/// Updates a cluster that Argo CD tracks, with every gate approved in advance.
async fn update(file: &str) -> TestCluster {
    let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
    create_application(&cluster.sim);
    let track = |version: &mut Value| {
        version["metadata"]["annotations"]["argocd.argoproj.io/tracking-id"] = json!("app:x");
    };
    let store = cluster.sim.store();
    let tracked = store.modify(&CLUSTERVERSIONS, None, "version", track);
    tracked.expect("it exists");
    let settings = json!({"extras": extras(file, Path::new("/"))});
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": settings});
    let gates = ["release-pool-worker", COMMIT].map(str::to_owned);
    cluster.run(&input, &gates).await;
    cluster
}

/// Catches: the tool writes the old release back; the wait passes on the status of before the freeze.
#[tokio::test(start_paused = true)]
async fn the_freeze_ends_after_the_commit_and_the_wait_needs_a_new_status() {
    let wait = "- {name: synced, after: run, wait: {api_version: v1, resource: configmaps, \
                namespace: default, name: app, until: {data: {mode: syncing}}, changes: data.at}}";
    let cluster = update(&format!("{FREEZE}{wait}")).await;
    let sim = &cluster.sim;
    assert_eq!(cluster.ending(), at_gate(COMMIT));
    assert!(is_frozen(sim));
    let sync = async {
        // The tool gets four minutes to see the commit.
        sim.clock().sleep(Duration::from_mins(7)).await;
        assert!(!is_frozen(sim) && cluster.state().unwrap().ended.is_none());
        let refresh = |app: &mut Value| app["data"]["at"] = json!("after");
        let store = sim.store();
        store.modify(&CONFIGMAPS, Some("default"), "app", refresh).unwrap();
    };
    tokio::join!(cluster.approve(COMMIT), sync).0.unwrap();
    let Some(RunEnd::Completed(result)) = cluster.state().unwrap().ended else {
        panic!("{:?}", cluster.ending());
    };
    for field in ["spec.desiredUpdate: 4.", "spec.channel: "] {
        assert!(cluster.gate_text(COMMIT).contains(field), "{field}");
        assert!(result.to_string().contains(field), "{field}: {result}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_early_ending_lifts_the_freeze_only_before_the_hop() {
    let stop = "- {name: stop, before: hop, command: {program: 'false'}}";
    for (more, stays) in [(stop, false), ("", true)] {
        let cluster = update(&format!("{FREEZE}{more}")).await;
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        assert_eq!(is_frozen(&cluster.sim), stays);
        assert_eq!(held(&cluster), Vec::from_iter(stays.then_some("hook/freeze/run")));
        let ending = format!("{:?}", cluster.ending());
        assert_eq!(ending.contains("Commit clusterversion"), stays, "{ending}");
    }
}

/// Catches: an ApplicationSet removes the freeze, and the run never says so.
#[tokio::test(start_paused = true)]
async fn a_freeze_that_another_controller_removes_is_restored_and_reported() {
    let ask = "- {name: stop, before: hop, command: {program: 'false'}}";
    let skip = "metadata: {annotations: {argocd.argoproj.io/skip-reconcile: 'true'}}";
    let of_tool = FREEZE.replace("data: {mode: frozen}", skip);
    for (hook, is_kept) in [(of_tool.as_str(), true), (FREEZE, false)] {
        let cluster = update(&format!("{hook}{ask}")).await;
        let thaw = |app: &mut Value| {
            app["data"]["mode"] = json!("syncing");
            app["metadata"]["ownerReferences"] = json!([{"apiVersion": "argoproj.io/v1alpha1",
                "kind": "ApplicationSet", "name": "fleet", "uid": "1"}]);
            app["metadata"].as_object_mut().unwrap().remove("annotations");
        };
        let store = cluster.sim.store();
        store.modify(&CONFIGMAPS, Some("default"), "app", thaw).unwrap();
        cluster.approve("retry-hook-stop").await.unwrap();
        let app = store.get(&CONFIGMAPS, Some("default"), "app").unwrap();
        assert_eq!(app["metadata"]["annotations"].is_object(), is_kept);
        assert!(!is_frozen(&cluster.sim));
        let undone = crate::allowed::undone(&cluster.history());
        assert_eq!(undone.len(), usize::from(is_kept));
        assert!(undone.iter().all(|it| it.contains("ApplicationSet fleet")));
    }
}
