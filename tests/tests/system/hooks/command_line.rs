//! The real command with `--hooks`, and the examples against mocks on loopback.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

use windlass_sim::store::resources::{MACHINESETS, NAMESPACES, ROUTES};
use windlass_sim::{Sim, SimServer};
use windlass_tests::served::{Daemon, Served, poll};
use windlass_tests::{Fixture, serve};

use super::gitops::{FREEZE, create_application, is_frozen};
use super::*;

const UPDATE: [&str; 5] = ["cluster-update", "--to", "latest", "--hooks", "team/hooks.yaml"];
const TOKEN: &str = "only-for-tickets";

fn home_with(hooks: &str) -> Served {
    let home = Served::new();
    std::fs::create_dir(home.path("team")).expect("a folder can be made");
    std::fs::write(home.path("team/hooks.yaml"), hooks).expect("a file can be written");
    home
}

async fn served_cluster(home: &mut Served) -> (Sim, SimServer) {
    let sim = Fixture::of(small_cluster(1)).beginning_now().speed(600.0).sim();
    let server = serve(&sim, &home.path("sim")).await;
    home.env("KUBECONFIG", server.kubeconfig());
    (sim, server)
}

fn words<'a>(command: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    [&[command], &UPDATE[..], more].concat()
}

/// Plays HAProxy's admin socket and a ticket system, and reports each request.
fn mock() -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let (report, requests) = channel();
    std::thread::spawn(move || listener.incoming().try_for_each(|it| answer(&it?, &report)));
    (address, requests)
}

fn answer(mut stream: &TcpStream, report: &Sender<String>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut lines = (&mut reader).lines().map_while(Result::ok);
    let first = lines.next().unwrap_or_default();
    if first.starts_with("set server") {
        report.send(first).map_err(io::Error::other)?;
        return stream.write_all(b"\n");
    }
    let headers: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| headers.iter().find_map(|line| line.strip_prefix(name));
    let length = header("content-length: ").and_then(|it| it.parse().ok());
    let mut body = String::new();
    reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;
    let is_allowed =
        header("authorization: Bearer ") == Some(TOKEN) && header("idempotency-key: ").is_some();
    let request = first.replace("HTTP/1.1", &body);
    report.send(request).map_err(io::Error::other)?;
    let status = if is_allowed { "200 OK" } else { "403 No" };
    write!(stream, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\nthanks for {TOKEN}")
}

/// All examples in one file, with the mock as their only server. The simulator has no Applications,
/// so a Route plays one.
fn home_with_examples(mock: SocketAddr) -> Served {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/hooks");
    let texts = ["change-ticket", "argo-cd", "load-balancer", "spare-workers"].map(|name| {
        let text = std::fs::read_to_string(examples.join(format!("{name}.yaml")));
        text.expect("it is shipped").replace("\nhooks:\n", "\n")
    });
    let text = format!("hooks:\n{}", texts.concat())
        .replace("https://tickets.example.com", &format!("http://{mock}"))
        .replace("argoproj.io/v1alpha1", "route.openshift.io/v1")
        .replace("resource: applications", "resource: routes")
        .replace("lb.example.com:9999", &mock.to_string());
    assert!(!text.contains("example.com"));
    let home = home_with(&text);
    let script = examples.join("haproxy.sh");
    std::os::unix::fs::symlink(script, home.path("team/haproxy.sh")).expect("a link");
    std::fs::write(home.path("team/ticket.token"), TOKEN).expect("a file can be written");
    home
}

/// The simulator does not update a set's status. So this set reports a ready machine from the start,
/// and selects one that exists.
fn create_spare_set(sim: &Sim) {
    let store = sim.store();
    let sets = store.list(&MACHINESETS);
    let in_use = sets.iter().find(|set| set["spec"]["replicas"] == 1);
    let mut spec = in_use.expect("the worker node has a set")["spec"].clone();
    spec["replicas"] = json!(0);
    let namespace = "openshift-machine-api";
    let set = json!({"metadata": {"name": "spare-workers", "namespace": namespace}, "spec": spec});
    store.create(&MACHINESETS, set).expect("it is new");
    let ready = |set: &mut Value| set["status"] = json!({"readyReplicas": 1});
    store.modify(&MACHINESETS, Some(namespace), "spare-workers", ready).expect("it exists");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_examples_are_planned_and_run() {
    let (address, requests) = mock();
    let mut home = home_with_examples(address);
    let (sim, _server) = served_cluster(&mut home).await;
    let store = sim.store();
    let gitops = "openshift-gitops";
    let namespace = json!({"metadata": {"name": gitops}});
    store.create(&NAMESPACES, namespace).unwrap();
    let application = json!({"metadata": {"name": "cluster-config", "namespace": gitops}});
    store.create(&ROUTES, application).unwrap();
    let status = json!({"sync": {"status": "Synced"}, "health": {"status": "Healthy"}});
    let in_sync = |it: &mut Value| it["status"] = status;
    store.modify(&ROUTES, Some(gitops), "cluster-config", in_sync).unwrap();
    create_spare_set(&sim);

    let plan = home.succeed(&words("plan", &[]));
    for line in [
        "hook leave-balancer before hop",
        "hook fail-change",
        "hook spare-is-ready before pool-worker",
        "ticket.token",
    ] {
        assert!(plan.contains(line), "{line}: {plan}");
    }
    let refused = home.run(&words("start", &["--yes"]));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--allow-http 127.0.0.1"));
    assert!(requests.try_recv().is_err());
    home.succeed(&words("start", &["--yes", "--allow-http", "127.0.0.1"]));

    let run = format!("{:#}", home.runs()[0]);
    let sent: Vec<String> = requests.try_iter().map(|it| it.replace(&run, "RUN")).collect();
    insta::assert_snapshot!(sent.join("\n"));
    let mut writes = sim.audit().records();
    writes.retain(|it| it.path.contains("/routes/cluster-config") && !it.path.contains("dryRun"));
    let annotations: Vec<&Value> =
        writes.iter().map(|it| &it.body["metadata"]["annotations"]).collect();
    let frozen = json!({"argocd.argoproj.io/skip-reconcile": "true"});
    assert_eq!(annotations, [&frozen, &Value::Null]);
    let mut writes = sim.audit().records();
    writes.retain(|it| it.path.contains("/machinesets/spare-workers"));
    let sizes: Vec<&Value> = writes.iter().map(|it| &it.body["spec"]["replicas"]).collect();
    assert_eq!(sizes, [&json!(1), &json!(0)]);
    let history = home.succeed(&["history", &run]);
    for line in ["| thanks for REDACTED", "| shop/harbour is in state drain"] {
        assert!(history.contains(line), "{line}: {history}");
    }
    assert!(!format!("{:?}", home.records(home.runs()[0])).contains(TOKEN));
    let roles = home.succeed(&["rbac", "cluster-update", "--hooks", "team/hooks.yaml"]);
    assert!(roles.contains("windlass-cluster-update-hooks") && roles.contains("cluster-config"));
}

/// kubectl plays `oc`, and a Route plays the StatefulSet, so that no controller changes its status.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_example_of_a_probe_runs_before_each_round() {
    let mut kubectl = std::process::Command::new("kubectl");
    if kubectl.args(["version", "--client"]).output().is_err() {
        eprintln!("kubectl not found, skipped");
        return;
    }
    let example = include_str!("../../../../packaging/hooks/application-probes.yaml")
        .replace("program: oc", "program: kubectl")
        .replace("statefulset/db", "route/db");
    let mut home = Served::new();
    std::fs::write(home.path("probes.yaml"), example).unwrap();
    home.env("PATH", std::env::var_os("PATH").unwrap());
    let fixture = Fixture::of(small_cluster(2)).beginning_now();
    let sim = fixture.speed(300.0).sim();
    let server = serve(&sim, &home.path("sim")).await;
    home.env("KUBECONFIG", server.kubeconfig());
    let store = sim.store();
    let namespace = json!({"metadata": {"name": "shop"}});
    store.create(&NAMESPACES, namespace).unwrap();
    let database = json!({"metadata": {"name": "db", "namespace": "shop"}});
    store.create(&ROUTES, database).unwrap();
    let ready = |it: &mut Value| it["status"] = json!({"readyReplicas": 3});
    store.modify(&ROUTES, Some("shop"), "db", ready).unwrap();

    let start = "start cluster-update --to latest --yes --probes probes.yaml --window";
    let mut start: Vec<&str> = start.split(' ').collect();
    start.push("daily 00:00-24:00 UTC");
    home.succeed(&start);

    let mut steps = String::new();
    for line in home.succeed(&["history", "-o", "json"]).lines() {
        let event: Value = serde_json::from_str(line).unwrap();
        match (event["type"].as_str(), event["activity"].as_str()) {
            (Some("ActivityCompleted"), Some("probe-health")) => steps.push_str(" probe"),
            (Some("ActivityCompleted"), Some("open-round")) => steps.push_str(" round"),
            _ => {}
        }
    }
    let rounds = steps.matches("round").count();
    assert!(rounds > 0, "{steps}");
    assert_eq!(steps.matches("probe round").count(), rounds, "{steps}");
}

/// Catches: the check runs beside the command, finds nothing done, and the command runs twice.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_command_that_outlives_its_worker_is_waited_for() {
    let mut home = home_with(
        r#"
hooks:
- name: slow
  before: run
  command:
    program: sh
    args: [-c, "echo >>started; until [ -e go ] || [ ! -e started ]; do sleep 0.1; done; echo late; touch done"]
    check: {program: test, args: [-e, done]}
- {name: stop, before: run, command: {program: "false"}}
"#,
    );
    let _cluster = served_cluster(&mut home).await;
    let worker = Daemon::spawn(home.command(&words("start", &["--yes"])), &home.path("first"));
    poll("the command", || home.path("team/started").exists().then_some(()));
    drop(worker);
    let run = home.runs()[0];
    let _worker = Daemon::spawn(home.command(&["resume", "--yes"]), &home.path("second"));
    poll("the wait for the command", || {
        let status = home.run(&["status", &format!("{run:#}")]).stdout;
        String::from_utf8_lossy(&status).contains("an earlier runner").then_some(())
    });
    std::fs::write(home.path("team/go"), "").unwrap();
    assert_eq!(home.await_gate(run), "retry-hook-stop");
    assert_eq!(std::fs::read_to_string(home.path("team/started")).unwrap(), "\n");
}

fn digest(home: &Served, more: &[&str]) -> String {
    let plan = home.succeed(&words("plan", &[more, &["-o", "json"]].concat()));
    let plan: Value = serde_json::from_str(&plan).expect("it is JSON");
    plan["digest"].as_str().expect("it has one").to_owned()
}

/// Catches: the run that continues ends with success, and the patch stays.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_run_that_continues_reverts_the_patch_that_was_left() {
    let mut home = home_with(FREEZE);
    let (sim, _server) = served_cluster(&mut home).await;
    create_application(&sim);
    let started = home.run(&words("start", &["--digest", &digest(&home, &[])]));
    assert_eq!(started.status.code(), Some(3), "{started:?}");
    home.succeed(&["cancel"]);
    home.run(&["resume"]);
    assert!(is_frozen(&sim));
    home.succeed(&words("start", &["--yes"]));
    assert!(!is_frozen(&sim));
    assert!(!home.succeed(&["leftovers"]).contains("freeze"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_command_that_exits_at_a_gate_first_undoes_the_hooks_of_its_window() {
    let mut home = home_with(
        "hooks:\n\
         - {name: out, before: window, command: {program: touch, args: [out]}, \
            undo: {command: {program: rm, args: [out]}}}\n\
         - {name: stop, before: hop, command: {program: 'false'}}",
    );
    let (sim, _server) = served_cluster(&mut home).await;
    let now = sim.clock().now();
    let [from, until] =
        [-1, 20].map(|hours| (now + chrono::TimeDelta::hours(hours)).format("%H:%M"));
    let window = format!("daily {from}-{until} UTC");
    let started = home.run(&words("start", &["--yes", "--window", &window]));
    let text = String::from_utf8_lossy(&started.stderr);
    assert_eq!(started.status.code(), Some(3), "{text}");
    for line in ["leaves its window", "at gate retry-hook-stop"] {
        assert!(text.contains(line), "{line}: {text}");
    }
    assert!(!home.path("team/out").exists(), "{text}");

    // The plan has that undo step at its end.
    let status = home.succeed(&["status"]);
    assert!(status.contains("the control plane updates"), "{status}");
}

#[test]
fn a_rehearsal_lists_hooks_and_runs_none() {
    let hook = "- {name: touch, before: step, command: {program: touch, args: [ran]}}";
    let home = home_with(&format!("hooks:\n{hook}"));
    let log = home.run(&words("rehearse", &["--nodes", "3+3", "-v"]));
    let text = String::from_utf8_lossy(&[log.stdout, log.stderr].concat()).into_owned();
    assert!(log.status.success() && text.contains("hook touch before hop"), "{text}");
    let fleet =
        "workflow: ovn-central-add\nclusters: {contexts: '*'}\noptions: {hooks: hooks.yaml}";
    std::fs::write(home.path("team/fleet.yaml"), fleet).unwrap();
    home.succeed(&["rehearse", "fleet", "--clusters", "1", "-f", "team/fleet.yaml"]);
    assert!(!home.path("team/ran").exists());

    std::fs::write(home.path("team/hooks.yaml"), format!("hooks:\n{hook}\n{hook}")).unwrap();
    let refused = home.run(&words("rehearse", &["--nodes", "3+3"]));
    let text = String::from_utf8_lossy(&refused.stderr);
    assert!(text.contains("team/hooks.yaml line 3: hook touch"), "{text}");
}
