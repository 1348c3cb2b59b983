//! Planning and starting the server's files through the API.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};
use windlass_engine::{Event, RunId};
use windlass_tests::served::{HttpAnswer, Served, try_until};

/// Its window is far away, so its runs cost nothing and change nothing.
pub(crate) const UPDATE: &str = "\
name: spring
workflow: cluster-update
options: {to: latest, window: 'WINDOW 00:00-24:00 UTC'}
approve: '*'
";

const ROLES: &str = "\
ana operator,approver *
ben operator sim-1
vic viewer *
";

pub(crate) fn token(name: &str) -> String {
    name.repeat(8)
}

pub(crate) fn write(served: &Served, name: &str, text: &str) {
    let day = (chrono::Utc::now() + chrono::Days::new(4)).format("%a");
    let path = served.path(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text.replace("WINDOW", &day.to_string())).unwrap();
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
}

/// Two clusters, and a server with the directory `files`.
pub(crate) fn serving(rules: &str) -> Served {
    serving_with_faults(rules, None)
}

fn serving_with_faults(rules: &str, api: Option<&str>) -> Served {
    let mut served = Served::new();
    let mut options = vec!["--nodes", "3+2", "--speed", "200"];
    if let Some(api) = api {
        write(&served, "faults.yaml", &format!("api: {api}"));
        options.extend(["--faults", "faults.yaml"]);
    }
    served.simulate(2, &options);
    let tokens = ["ana", "ben", "vic"].map(|name| format!("{name} {}\n", token(name)));
    write(&served, "tokens", &tokens.concat());
    write(&served, "roles", &format!("{ROLES}{rules}"));
    write(&served, "files/one.yaml", UPDATE);
    let logins = ["--token-file", "tokens", "--roles-file", "roles"];
    served.serve(&[&logins[..], &["--files", "files"]].concat());
    served
}

struct Person<'a>(&'a Served, &'a str);

impl Person<'_> {
    fn get(&self, path: &str) -> HttpAnswer {
        let request = self.0.request("GET", &format!("/api/v1/files{path}"));
        request.bearer(&token(self.1)).send()
    }

    fn post(&self, path: &str, body: &Value) -> HttpAnswer {
        let request = self.0.request("POST", &format!("/api/v1/files{path}"));
        request.bearer(&token(self.1)).json(body).send()
    }

    /// The file once its job has ended.
    fn act(&self, file: &str, action: &str, body: &Value) -> Value {
        let answer = self.post(&format!("/{file}/{action}"), body);
        assert!([200, 202, 409].contains(&answer.status), "{answer:?}");
        try_until("the job's end", || {
            let now = self.get(&format!("/{file}")).json();
            let is_busy = now["state"] == "planning" || now["state"] == "starting";
            (!is_busy).then_some(now).ok_or_else(String::new)
        })
    }

    /// New clusters have blockers until their operators have reported.
    fn ready(&self, file: &str, blocked: usize) -> Value {
        try_until("a plan that can start", || {
            let now = self.act(file, "plan", &json!({}));
            let found = now["plan"]["fleet"]["blocked"].as_array().map(Vec::len);
            let is_ready = now["state"] == "ready" && found.unwrap_or(0) == blocked;
            is_ready.then(|| now.clone()).ok_or_else(|| now.to_string())
        })
    }

    fn states(&self) -> String {
        let files = self.get("").json();
        let line = |file: &Value| format!("{} {}", file["file"], file["state"]).replace('"', "");
        let lines: Vec<String> = files.as_array().unwrap().iter().map(line).collect();
        lines.join(", ")
    }
}

pub(crate) fn await_plannable(served: &Served, file: &str) {
    Person(served, "ana").ready(file, 0);
}

fn consent(file: &Value) -> Value {
    json!({"digest": file["plan"]["digest"], "reason": "CHG-4711"})
}

/// Who started a run, and the gates that were approved in advance.
pub(crate) fn start_of(served: &Served, run: RunId) -> (String, Vec<String>) {
    let mut starter = String::new();
    let mut gates = Vec::new();
    for record in served.records(run) {
        if let Event::RunStarted { by, .. } = record.event {
            starter = by;
        } else if let Event::GateApproved { gate, .. } = record.event {
            gates.push(gate);
        }
    }
    (starter, gates)
}

#[test]
fn a_file_starts_once_with_the_plan_that_was_shown_and_asks_when_it_has_changed() {
    let served = serving("");
    let [ana, ben] = ["ana", "ben"].map(|name| Person(&served, name));
    let planned = ben.ready("one.yaml", 0);
    assert_ne!(planned["plan"]["approvals"], json!([]));
    assert_eq!(planned["approvals_count"], false);
    let without_reason = json!({"digest": planned["plan"]["digest"]});
    assert_eq!(ben.post("/one.yaml/start", &without_reason).status, 400);

    write(&served, "files/one.yaml", &UPDATE.replace("latest", "4.16.21"));
    assert_eq!(ben.states(), "one.yaml unplanned");
    let reached = ben.act("one.yaml", "start", &consent(&planned));
    assert_eq!(reached["state"], "done", "{reached}");
    write(&served, "files/one.yaml", &UPDATE.replace("24:00", "23:00"));
    let other = ben.act("one.yaml", "start", &consent(&planned));
    let refusal = other["error"]["message"].to_string();
    assert!(refusal.contains("the plan is now another one"), "{other}");
    assert_eq!(served.runs(), []);

    for _ in 0..2 {
        let started = ben.act("one.yaml", "start", &consent(&other));
        assert_eq!(started["state"], "open", "{started}");
        assert_eq!(json!(served.runs()), json!([started["run"]]));
    }
    let first = served.runs()[0];
    assert_eq!(start_of(&served, first), ("ben".to_owned(), Vec::new()));
    assert!(served.succeed(&["status", "latest"]).contains("CHG-4711"));

    write(&served, "files/one.yaml", UPDATE);
    let changed = ana.act("one.yaml", "plan", &json!({}));
    assert_eq!(changed["state"], "changed", "{changed}");
    let replanned = ana.act("one.yaml", "start", &consent(&changed));
    assert_eq!(replanned["state"], "ready", "{replanned}");
    assert!(matches!(served.await_end(first), Event::RunCancelled { .. }));
    assert_eq!(served.runs().len(), 1);
    ana.act("one.yaml", "start", &consent(&replanned));
    let (by, approvals) = start_of(&served, served.runs()[1]);
    assert_eq!(by, "ana");
    assert_eq!(json!(approvals), replanned["plan"]["approvals"]);
}

#[test]
fn people_see_and_start_only_the_files_of_their_clusters() {
    let served = serving("require not-starter sim-2\n");
    let [ana, ben, vic] = ["ana", "ben", "vic"].map(|name| Person(&served, name));
    let fleet = UPDATE.replace("spring", "all");
    let sources = "clusters: [{contexts: sim-*}, {folder: ../away}]\n";
    write(&served, "files/all.yml", &format!("{fleet}{sources}"));
    write(&served, "away/gone.yaml", "{}");
    write(&served, "files/bad.yaml", "name: bad\n\nworkflow: eus\n");
    write(&served, "files/hooks.yaml", "hooks: []\n");
    write(&served, "files/.hidden.yaml", UPDATE);
    write(&served, "outside.yaml", UPDATE);
    let all = "all.yml unplanned, bad.yaml invalid, one.yaml unplanned";
    assert_eq!([ana.states(), vic.states()], [all; 2]);
    assert_eq!(ben.states(), "one.yaml unplanned");
    let bad = vic.get("/bad.yaml").json()["error"].to_string();
    assert!(bad.contains("bad.yaml line 3"), "{bad}");
    let nothing = json!({});
    for (person, path, status) in [
        (&vic, "/one.yaml/plan", 403),
        (&ben, "/all.yml/plan", 404),
        (&ana, "/bad.yaml/plan", 409),
        (&ana, "/..%2Foutside.yaml/plan", 404),
        (&ana, "/.hidden.yaml/plan", 404),
        (&ana, "/one.yaml", 405),
    ] {
        assert_eq!(person.post(path, &nothing).status, status, "{path}");
    }
    assert_eq!(ana.get("/one.yaml/plan").status, 405);
    assert_eq!(ana.states(), all);

    let planned = ana.ready("all.yml", 1);
    assert_eq!(planned["approvals_count"], false);
    let mut consent = consent(&planned);
    let refused = ana.act("all.yml", "start", &consent)["error"].to_string();
    assert!(refused.contains("1 cluster can't start"), "{refused}");
    assert_eq!(served.runs(), []);
    consent["leave_out_blocked"] = true.into();
    let started = ana.act("all.yml", "start", &consent);
    assert_eq!(started["state"], "open", "{started}");
    let fleet = served.runs()[0];
    assert_eq!(start_of(&served, fleet), ("ana".to_owned(), Vec::new()));
    let history = served.succeed(&["history", &fleet.to_string()]);
    assert!(!history.contains("ana@"), "the server's user: {history}");

    let refusal = ben.act("one.yaml", "plan", &nothing)["error"].to_string();
    assert!(refusal.contains("another run is at work"), "{refusal}");
    let whole = ana.get("/one.yaml").json()["error"].to_string();
    assert!(whole.contains("fleet all"), "{whole}");
}

#[test]
fn nothing_starts_while_the_journal_lacks_a_rule_of_the_server() {
    let served = serving("require not-starter sim-1\n");
    let ana = Person(&served, "ana");
    let consent = consent(&ana.ready("one.yaml", 0));
    std::fs::remove_file(served.journal().join("approval-rules.json")).unwrap();
    ana.post("/one.yaml/start", &consent);
    try_until("the refusal", || {
        let now = ana.get("/one.yaml").body;
        now.contains("that the journal lacks").then_some(()).ok_or(now)
    });
    assert_eq!(served.runs(), []);
}

#[test]
fn a_server_whose_login_may_not_write_the_replica_starts_no_run() {
    let served = serving_with_faults("", Some("[{on: {resource: secrets}, effect: forbidden}]"));
    let file = Person(&served, "ana").act("one.yaml", "plan", &json!({}));
    let is_named = file.to_string().contains("replica: this login may not");
    assert!(is_named && file["state"] != "ready", "{file}");
}

#[test]
fn only_an_approver_starts_a_cluster_that_an_approver_has_skipped() {
    let served = serving("ben operator *\n");
    let file =
        UPDATE.replace("approve: '*'", "clusters: [{contexts: sim-*}]\nwaves: [{name: all}]");
    write(&served, "files/one.yaml", &file);
    let [ana, ben] = ["ana", "ben"].map(|name| Person(&served, name));
    let planned = ben.ready("one.yaml", 0);
    ben.act("one.yaml", "start", &consent(&planned));
    let fleet = served.runs()[0];
    let act = |name: &str, action: &str, body: Value| {
        let request = served.request("POST", &format!("/api/v1/runs/{fleet}/{action}"));
        request.bearer(&token(name)).json(&body).send()
    };

    let (gate, digest) = ("release-pool-worker", &planned["plan"]["digest"]);
    let ahead = json!({"gate": gate, "wave": "all", "ahead": true, "digest": digest});
    let withdrawal = json!({"gate": gate, "wave": "all"});
    for (name, action, body, status) in [
        ("ben", "approve", &ahead, 403),
        ("ana", "approve", &ahead, 200),
        ("ana", "approve", &ahead, 409),
        ("vic", "withdraw", &withdrawal, 403),
        ("ben", "withdraw", &withdrawal, 200),
        ("ben", "withdraw", &withdrawal, 409),
    ] {
        let answer = act(name, action, body.clone());
        assert_eq!(answer.status, status, "{name} {action}: {}", answer.body);
    }

    for cluster in ["sim-2", "sim-1"] {
        let skip = json!({"cluster": cluster, "reason": "not this week"});
        assert_eq!(act("ana", "skip", skip).status, 200);
    }
    for run in served.runs() {
        served.await_end(run);
    }
    let runs = served.runs();
    let planned = ben.ready("one.yaml", 0);
    let refused = ben.post("/one.yaml/start", &consent(&planned));
    assert!([202, 403].contains(&refused.status), "{refused:?}");
    try_until("the refusal", || {
        let error = ben.get("/one.yaml").json()["error"].to_string();
        error.contains("would undo a skip").then_some(()).ok_or(error)
    });
    assert_eq!(served.runs(), runs);
    assert_eq!(ana.act("one.yaml", "start", &consent(&planned))["state"], "open");
}
