//! People and servers whose kubeconfigs have different names for one cluster.

use serde_json::{Value, json};
use windlass_tests::served::{poll, try_seldom};

use super::SharedSite;

const PERSONAL: &str = "default/api-prod:6443/ana";

fn rename(file: &mut Value, name: &str) {
    file["contexts"][0]["name"] = name.into();
    file["current-context"] = name.into();
}

impl SharedSite {
    fn shared_context(&self) -> String {
        self.store.values("contexts/").unwrap().remove(0).text
    }
}

#[test]
fn a_server_drives_a_run_through_any_context_for_its_cluster_or_start_says_why_not() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let mut ana = site.machine();
    site.give_kubeconfig(&mut ana, |file| rename(file, PERSONAL));
    let mut server = site.machine();
    site.give_kubeconfig(&mut server, |file| file["contexts"] = json!([]));
    server.serve(&[]);

    let args = site.start_args();
    let started = ana.command(&[]).args(args).arg("--detach").output().unwrap();
    let output = String::from_utf8_lossy(&started.stderr);
    assert_eq!(started.status.code(), Some(3), "{output}");
    assert!(output.contains("a server says: the kubeconfig has no"), "{output}");
    let run = site.only_run();
    let list = ana.run(&["list"]);
    assert!(String::from_utf8_lossy(&list.stdout).contains("blocked"), "{list:?}");
    let explained = ana.succeed(&["explain"]);
    assert!(explained.contains("Held up: the kubeconfig"), "{explained}");

    // Neither the recorded name nor the current context leads there.
    assert!(server.terminate().success());
    site.give_kubeconfig(&mut server, |file| {
        rename(file, "prod");
        file["current-context"] = "".into();
    });
    server.restart();
    site.await_view(run, |view| !view.steps.is_empty());
    site.assert_driven_by(run, &server);
}

/// Also: waves are announced, and a fleet learns of a damaged run that is set aside.
#[test]
fn a_start_keeps_the_context_of_a_fleet() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let server = site.notifying_server("server", 0);
    let fleet = "workflow: eus-update\noptions: {to: '4.18'}\nclusters: {contexts: sim}\n";
    std::fs::write(site.laptop.path("fleet.yaml"), fleet).unwrap();
    let start = site.start_args();
    let plan = site.laptop.succeed(&["-o", "json", "plan", "fleet", "--file", "fleet.yaml"]);
    let plan: Value = serde_json::from_str(&plan).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let file = ["--file", "fleet.yaml", "--digest", digest, "--detach"];
    site.laptop.succeed(&[&["start", "fleet"], &file[..]].concat());
    poll("the wave", || site.sent("server", "wave").pop());
    let context = site.shared_context();
    let [fleet, child] = poll("the child", || {
        let runs: Vec<_> = site.store.heads().unwrap().iter().map(|it| it.run).collect();
        runs.try_into().ok()
    });
    site.await_gate(child, super::FIRST_GATE);

    // Its worker still has it in memory.
    let events = site.etcd.keys(&format!("/night/ev/{child}/"));
    site.etcd.etcdctl(&["del", &events[3]]);
    let mut ana = site.machine();
    site.give_kubeconfig(&mut ana, |file| rename(file, PERSONAL));
    let refused = ana.command(&[]).args(&start).output().unwrap();
    let output = String::from_utf8_lossy(&refused.stderr);
    assert!(output.contains(&format!("journal set-aside {child:#}")), "{output}");
    ana.succeed(&["journal", "set-aside", &child.to_string()]);
    site.await_view(fleet, |view| view.state.ended.is_some() || view.open_gates().count() > 0);
    let left = ana.run(&["leftovers"]);
    assert!(String::from_utf8_lossy(&left.stdout).contains("paused"), "{left:?}");

    try_seldom("a run of her own", || {
        let started = ana.run(&["start", "eus-update", "--to", "4.18", "--yes", "--detach"]);
        started.status.success().then_some(()).ok_or(format!("{started:?}"))
    });
    assert_eq!(site.shared_context(), context);
    assert_eq!(site.sent("server", "wave").len(), 1);
    assert_eq!(server.get("/readyz").status, 200);
}
