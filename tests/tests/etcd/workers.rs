//! The real command on several machines that share a journal in etcd. Each has its own home.

mod cut_off;
mod own_contexts;

use std::ffi::OsString;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record, RunId};
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Daemon, Served, poll, team, try_seldom, try_until};
use windlass_tests::soaking;

const UPDATE: [&str; 3] = ["eus-update", "--to", "4.18"];
const FIRST_GATE: &str = "ack-hop-2";

/// The gates after the first. Only the release check has an infra pool.
fn pool_gates() -> &'static [&'static str] {
    if soaking() {
        &["release-pool-infra", "release-pool-worker"]
    } else {
        &["release-pool-worker"]
    }
}

/// What a worker logs while it waits out the last writes of another.
const SETTLING: &str = "may still take effect";

/// An etcd, a simulated cluster, and a machine on which only commands run.
struct SharedSite {
    laptop: Served,
    kubeconfig: OsString,
    store: EtcdStore,
    etcd: EtcdMembers,
}

impl SharedSite {
    fn start() -> Option<Self> {
        let etcd = EtcdMembers::start(1)?;
        let address = etcd.journal("night");
        let mut laptop = Served::new();
        laptop.simulate(1, &["--nodes", if soaking() { "3+4" } else { "3+2" }]);
        laptop.env("WINDLASS_JOURNAL", &address);
        let command = laptop.command(&[]);
        let mut variables = command.get_envs();
        let kubeconfig = variables.find(|(name, _)| *name == "KUBECONFIG");
        let address = address.parse().expect("it is an address");
        Some(Self {
            kubeconfig: kubeconfig.and_then(|(_, path)| path).unwrap().to_owned(),
            store: EtcdStore::connect(&address, &EtcdOptions::default()).unwrap(),
            laptop,
            etcd,
        })
    }

    fn machine(&self) -> Served {
        let mut machine = Served::new();
        machine.env("KUBECONFIG", &self.kubeconfig);
        machine.env("WINDLASS_JOURNAL", self.etcd.journal("night"));
        machine
    }

    fn server(&self) -> Served {
        let mut server = self.machine();
        server.serve(&[]);
        server
    }

    /// A server with a notification target that appends to the file `sent`, then exits with `code`.
    fn notifying_server(&self, name: &str, code: u8) -> Served {
        let sent = self.laptop.path("sent");
        let script = format!(
            "echo {name} $WINDLASS_EVENT $WINDLASS_ID >> '{}'; exit {code}",
            sent.display()
        );
        let config = json!({"notify": {"targets": {"t": {"type": "command", "command": script}}}});
        let mut server = self.machine();
        std::fs::write(server.path("config.yaml"), config.to_string()).unwrap();
        server.env("WINDLASS_CONFIG", server.path("config.yaml"));
        server.serve(&[]);
        server
    }

    /// The ids of the messages about an event that a server has tried to send.
    fn sent(&self, server: &str, event: &str) -> Vec<String> {
        let sent = std::fs::read_to_string(self.laptop.path("sent")).unwrap_or_default();
        let start = format!("{server} {event} ");
        let ids = sent.lines().filter_map(|line| line.strip_prefix(&start));
        ids.map(str::to_owned).collect()
    }

    /// The arguments of `start`, once the new cluster has no blockers.
    fn start_args(&self) -> Vec<String> {
        let plan = try_seldom("a plan without blockers", || {
            let output = self.laptop.run(&[&["-o", "json", "plan"], &UPDATE[..]].concat());
            let plan = serde_json::from_slice::<Value>(&output.stdout).ok();
            plan.filter(|_| output.status.success()).ok_or_else(|| format!("{output:?}"))
        });
        let digest = ["--digest", plan["digest"].as_str().unwrap()];
        let args = [&["start"], &UPDATE[..], &digest].concat();
        args.into_iter().map(str::to_owned).collect()
    }

    fn start_detached(&self) -> RunId {
        let mut start = self.laptop.command(&[]);
        let output = start.args(self.start_args()).arg("--detach").output();
        assert!(output.as_ref().unwrap().status.success(), "{output:?}");
        self.only_run()
    }

    fn only_run(&self) -> RunId {
        let heads = self.store.heads().unwrap();
        assert_eq!(heads.len(), 1, "{heads:?}");
        heads[0].run
    }

    fn history(&self, run: RunId) -> Vec<Record> {
        self.store.history(run).unwrap()
    }

    /// On a loaded machine the simulator can be too slow to accept an update; a person says retry.
    #[track_caller]
    fn await_view(&self, run: RunId, check: impl Fn(&RunView) -> bool) {
        let mut history: Vec<Record> = Vec::new();
        try_seldom("the run to get there", || {
            let head = self.store.run(run).unwrap().unwrap().head;
            if history.last().map(|record| record.seq) != Some(head.last_seq) {
                history = self.history(run);
            }
            let view = RunView::fold(&history).unwrap();
            for gate in view.open_gates() {
                if gate.text.contains("did not start the update") {
                    self.approve(run, &gate.name);
                }
            }
            let last = || format!("{:?}", history.last());
            check(&view).then_some(()).ok_or_else(last)
        });
    }

    #[track_caller]
    fn await_gate(&self, run: RunId, name: &str) {
        // The summary costs much less than the history.
        try_seldom("a gate", || {
            let state = self.store.run(run).unwrap().unwrap().state.unwrap();
            let is_open = state.open_gates().next().is_some();
            is_open.then_some(()).ok_or_else(|| format!("{state:?}"))
        });
        self.await_view(run, |view| view.open_gates().any(|gate| gate.name == name));
    }

    fn approve(&self, run: RunId, gate: &str) {
        self.laptop.succeed(&["approve", &run.to_string(), gate]);
    }

    fn await_resumptions(&self, run: RunId, count: usize) {
        self.await_view(run, |view| view.resumes.len() >= count);
    }

    fn assert_driven_by(&self, run: RunId, server: &Served) {
        let pid = format!("pid {}", server.pid());
        try_seldom("status to name the worker", || {
            let status = self.laptop.succeed(&["status", &run.to_string()]);
            status.contains(&pid).then_some(()).ok_or(status)
        });
    }

    /// A request of another actor to the cluster.
    fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(async {
            let file = kube::config::Kubeconfig::read_from(&self.kubeconfig).unwrap();
            let options = kube::config::KubeConfigOptions::default();
            let config = kube::Config::from_custom_kubeconfig(file, &options).await;
            let client = kube::Client::try_from(config.unwrap()).unwrap();
            let body = (!body.is_null()).then(|| body.to_string().into_bytes());
            let request = http::Request::builder().method(method).uri(path);
            let request = request.header("content-type", "application/merge-patch+json");
            let request = request.body(body.unwrap_or_default()).unwrap();
            client.request(request).await.unwrap()
        })
    }

    /// Gives a machine a changed copy of the kubeconfig, under a path that means another file on
    /// each machine.
    fn give_kubeconfig(&self, machine: &mut Served, change: impl FnOnce(&mut Value)) {
        let text = std::fs::read_to_string(&self.kubeconfig).unwrap();
        let mut file: Value = serde_saphyr::from_str(&text).unwrap();
        change(&mut file);
        std::fs::write(machine.path("kubeconfig"), file.to_string()).unwrap();
        machine.env("KUBECONFIG", "/proc/self/cwd/kubeconfig");
    }

    fn resumptions(&self, run: RunId) -> usize {
        RunView::fold(&self.history(run)).unwrap().resumes.len()
    }
}

fn signal(server: &Served, signal: Signal) {
    let pid = Pid::from_raw(server.pid().try_into().unwrap()).unwrap();
    kill_process(pid, signal).unwrap();
}

#[track_caller]
fn await_text(what: &str, read: impl Fn() -> String) {
    try_seldom(what, || {
        let text = read();
        text.contains(what).then_some(()).ok_or(text)
    });
}

#[track_caller]
fn await_claimed(server: &Served, value: u8) {
    let sample = format!("windlass_cluster_claimed{{cluster=\"sim\"}} {value}");
    await_text(&sample, || server.get("/metrics").body);
}

/// Catches: each change of a run's progress rewrites that of all runs, or its key outlives the run.
#[test]
fn progress_has_a_key_for_each_run() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let _server = site.server();
    let run = site.start_detached();
    let notices = || site.store.values("worker/").unwrap();
    let read = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    // By key: the worker's own comes first. A step's progress can precede the run's first status.
    let both = try_until("the run's key to hold its status", || {
        let all = notices();
        match &all[..] {
            [_, of_run] if read(&of_run.text)["status"][run.to_string()].is_string() => Ok(all),
            _ => Err(format!("{all:?}")),
        }
    });
    assert_eq!(both[1].key, format!("{}/{run}", both[0].key));
    let own = read(&both[0].text);
    assert_eq!((&own["progress"], &own["status"]), (&json!([]), &json!({})));
    site.laptop.succeed(&["cancel", &run.to_string(), "--reason", "enough"]);
    try_until("the run's key to be deleted", || {
        let left = notices();
        (left.len() == 1).then_some(()).ok_or(format!("{left:?}"))
    });
}

#[test]
fn another_server_continues_the_run_and_the_notifications_of_one_that_was_killed() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let mut first = site.notifying_server("first", 1);
    let run = site.start_detached();
    site.await_gate(run, FIRST_GATE);
    let id = poll("an attempt", || site.sent("first", "gate").pop());
    let second = site.notifying_server("second", 0);
    await_claimed(&first, 1);
    await_claimed(&second, 0);
    let metrics = second.get("/metrics").body;
    assert!(metrics.contains("\nwindlass_journal_unknown_outcomes_total "));
    assert_eq!(site.sent("second", "gate"), [""; 0]);
    let before = site.resumptions(run);

    first.kill();
    site.await_resumptions(run, before + 1);
    assert!(second.log().contains(SETTLING), "{}", second.log());
    assert!(!second.log().contains("watching for up to"));
    site.assert_driven_by(run, &second);
    poll("the same message", || site.sent("second", "gate").contains(&id).then_some(()));

    site.approve(run, FIRST_GATE);
    for gate in pool_gates() {
        site.await_gate(run, gate);
        site.approve(run, gate);
    }
    site.await_view(run, |view| view.state.ended.is_some());
    let end = site.history(run).pop().unwrap().event;
    assert!(matches!(end, Event::RunCompleted { .. }), "{end:?}");
    poll("the last message", || site.sent("second", "ended").pop());
}

#[test]
fn a_server_that_stops_hands_its_cluster_over_without_a_wait() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let mut first = site.server();
    let run = site.start_detached();
    let id = run.to_string();
    site.await_gate(run, FIRST_GATE);
    let mut second = site.server();
    let follow = site.laptop.command(&["history", "--follow", &id]);
    let follower = Daemon::spawn(follow, &site.laptop.path("follow"));

    let resume = site.laptop.run(&["resume"]);
    let output = String::from_utf8_lossy(&resume.stderr);
    let driver = format!("is driven by pid {}", first.pid());
    assert!(resume.status.success() && output.contains(&driver), "{output}");

    // The second server passes the request on.
    let note = json!({"text": "from the other page"});
    let answer = second.post(&format!("/api/v1/runs/{id}/note"), &note);
    assert_eq!(answer.status, 200, "{}", answer.body);
    await_text("from the other page", || {
        std::fs::read_to_string(site.laptop.path("follow.out")).unwrap()
    });
    drop(follower);

    let before = site.resumptions(run);
    assert!(first.terminate().success());
    site.await_resumptions(run, before + 1);
    site.assert_driven_by(run, &second);
    assert!(!second.log().contains(SETTLING), "{}", second.log());

    // A server keeps the claim of its paused run, because it watches the paused pools.
    site.laptop.succeed(&["pause", &id, "--reason", "lunch"]);
    await_text("paused the run: lunch", || second.log());
    site.assert_driven_by(run, &second);

    // So does the next one.
    assert!(second.terminate().success());
    let third = site.server();
    site.assert_driven_by(run, &third);
    site.laptop.succeed(&["unpause", &id]);
    site.await_resumptions(run, before + 2);
    site.assert_driven_by(run, &third);
}

#[test]
fn a_frozen_server_that_wakes_up_leaves_the_cluster_to_its_successor() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let first = site.server();
    let run = site.start_detached();
    site.await_gate(run, FIRST_GATE);
    let before = site.resumptions(run);

    signal(&first, Signal::STOP);
    site.etcd.revoke_leases();
    let second = site.server();
    site.await_resumptions(run, before + 1);
    signal(&first, Signal::CONT);

    await_claimed(&first, 0);
    // It may first miss its claim in etcd, or its lease in the cluster.
    await_text("has stopped and changed nothing since", || first.log());
    site.approve(run, FIRST_GATE);
    site.await_gate(run, pool_gates()[0]);
    site.assert_driven_by(run, &second);
    assert_eq!(site.resumptions(run), before + 1);
    await_text(pool_gates()[0], || first.get(&format!("/api/v1/runs/{run}")).body);
}

/// Returns what the one that succeeded has printed, up to the first gate.
fn start_three_at_once(site: &SharedSite) -> String {
    let args = site.start_args();
    let machines = [site.machine(), site.machine(), site.machine()];
    let starts = machines.each_ref().map(|machine| {
        let mut start = machine.command(&[]);
        start.args(&args);
        Daemon::spawn(start, &machine.path("start"))
    });
    for mut start in starts {
        start.wait();
    }
    let run = format!("{:#}", site.only_run());
    let logs = machines.map(|machine| std::fs::read_to_string(machine.path("start.err")).unwrap());
    let is_winner = |log: &&String| log.lines().any(|line| line == format!("run {run}"));
    let winners: Vec<&String> = logs.iter().filter(is_winner).collect();
    assert_eq!(winners.len(), 1, "{logs:#?}");
    assert!(winners[0].contains("is waiting for approval"), "{logs:#?}");
    winners[0].clone()
}

#[test]
fn of_three_starts_at_once_a_server_gets_one() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let _server = site.server();
    let said = start_three_at_once(&site);
    assert!(said.contains("handed to the active runners"), "{said}");
}

#[test]
fn without_a_server_one_start_drives_the_run_and_another_machine_resumes_it() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    start_three_at_once(&site);
    let run = site.only_run();
    assert_eq!(site.store.claims().unwrap().len(), 0);

    let other = site.machine();
    poll("the second gate", || {
        let view = RunView::fold(&site.history(run)).unwrap();
        let gate = view.open_gates().next().expect("it stopped at a gate");
        if gate.name == pool_gates()[0] {
            return Some(());
        }
        site.approve(run, &gate.name);
        let resumed = other.run(&["resume"]);
        let output = String::from_utf8_lossy(&resumed.stderr);
        assert!(output.contains("is waiting for approval"), "{output}");
        None
    });
}

/// Catches: `resume` names the dead process, and exits with 0.
#[test]
fn resume_waits_for_the_claim_of_a_killed_worker() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let mut first = site.server();
    let run = site.start_detached();
    site.await_gate(run, FIRST_GATE);
    site.approve(run, FIRST_GATE);
    let claim = format!("for the claim of pid {}", first.pid());
    first.kill();
    let before = site.resumptions(run);

    let resume = Daemon::spawn(site.laptop.command(&["resume"]), &site.laptop.path("resume"));
    await_text(&claim, || resume.log());
    site.etcd.revoke_leases();
    site.await_resumptions(run, before + 1);
}

#[test]
fn a_server_says_that_etcd_is_away_and_still_stops() {
    let Some(mut site) = SharedSite::start() else {
        return;
    };
    let mut server = site.server();
    let run = site.start_detached();
    site.await_view(run, |view| !view.steps.is_empty());

    site.etcd.freeze(0);
    await_text("does not answer, so no step begins", || server.log());
    assert_eq!(server.get("/readyz").status, 503);
    server.terminate();
    site.etcd.thaw(0);
}

#[test]
fn an_etcd_on_a_node_of_the_cluster_is_refused() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let args = site.start_args();
    let address = site.etcd.addresses()[0].ip().to_string();
    let nodes = site.call("GET", "/api/v1/nodes", &Value::Null);
    let name = nodes["items"][0]["metadata"]["name"].as_str().unwrap();
    let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}});
    site.call("PATCH", &format!("/api/v1/nodes/{name}/status"), &status);

    let refused = site.laptop.command(&[]).args(args).output().unwrap();
    let output = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(2), "{output}");
    assert!(output.contains("has the address of node"), "{output}");
    assert_eq!(site.etcd.keys("/"), [""; 0]);
}

#[test]
fn two_approvers_may_use_two_servers_at_the_same_moment() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let without_rules = site.server();
    let servers = [(); 2].map(|()| {
        let mut server = site.machine();
        team::serve(&mut server, "* approver *\nrequire two-approvers *\n", &[]);
        server
    });
    let run = site.start_detached();
    let path = format!("/api/v1/runs/{run}");
    for server in &servers {
        poll("the held run", || {
            let status = team::request(server, "ana", "GET", &path).send();
            status.body.contains("its plan needs approval").then_some(())
        });
    }
    poll("the refusal by a server without the rules", || {
        let status = without_rules.get(&path);
        let seen = json!({"digest": status.header("windlass-state-digest")});
        let answer = without_rules.post(&format!("{path}/unpause"), &seen);
        answer.body.contains("this server was not given").then_some(())
    });
    let output = site.laptop.run(&["unpause", &run.to_string()]);
    assert_eq!(output.status.code(), Some(2), "{output:?}");

    std::thread::scope(|scope| {
        for (server, name) in servers.iter().zip(["ben", "cy"]) {
            scope.spawn(move || {
                let answer = team::approve_plan(server, name, run);
                assert_eq!(answer.status, 200, "{}", answer.body);
            });
        }
    });
    let history = site.history(run);
    let text = format!("{history:?}");
    assert!(RunView::fold(&history).unwrap().state.paused.is_none(), "{text}");
    assert!(text.contains("by: \"ben\"") && text.contains("by: \"cy\""), "{text}");
}
