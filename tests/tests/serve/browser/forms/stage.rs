//! A server with runs, a person who is logged in to its page as ana, and her colleague bo.

use std::cell::{Cell, Ref, RefCell};
use std::path::Path;

use serde_json::{Value, json};
use windlass_engine::{Record, RunId};
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, poll, synthetic, try_seldom, try_until};

use crate::browser::support::{QUESTION, mark_page};
use crate::files::write;

/// The window is days away, so a run starts and then waits.
pub(super) const UPDATE: &str = "\
name: spring
workflow: eus-update
options: {to: '4.18', window: 'WINDOW 00:00-20:00 UTC'}
";

const FLEET: &str = "\
name: autumn
workflow: cluster-update
options: {to: latest, window: 'WINDOW 00:00-24:00 UTC'}
clusters: [{contexts: sim-*}]
waves: [{name: one, clusters: [sim-1]}, {name: two}]
";

/// The server's only maintenance file.
pub(super) const FILE: &str = "files/work.yaml";
const FILE_API: &str = "/api/v1/files/work.yaml";

pub(super) struct FormStage<'a> {
    pub(super) browser: &'a Browser,
    pub(super) served: RefCell<Served>,
    /// Sets `minAvailable` of a budget, on the stage of one cluster.
    pub(super) set_budget: &'a dyn Fn(Value),
    /// The private address of the login.
    origin: RefCell<String>,
    /// If the runs were written beforehand, each round has its own.
    written: Vec<RunId>,
    rounds: Cell<usize>,
    pub(super) drafts: Cell<usize>,
}

pub(super) fn with_written_runs(runs: usize, are_gated: bool) -> Served {
    let mut served = Served::new();
    if are_gated {
        for _ in 0..runs {
            synthetic::gated(&served.journal(), QUESTION);
        }
    } else {
        synthetic::parked(&served.journal(), runs);
    }
    served.serve(&[]);
    served
}

pub(super) fn with_cluster(kubeconfig: &Path) -> Served {
    let mut served = Served::new();
    served.env("KUBECONFIG", kubeconfig);
    write(&served, FILE, UPDATE);
    served.serve(&["--files", "files"]);
    served
}

pub(super) fn with_fleet() -> Served {
    let mut served = Served::new();
    served.simulate(4, &["--nodes", "3+2", "--speed", "200"]);
    write(&served, FILE, FLEET);
    served.serve(&["--files", "files"]);
    served
}

impl<'a> FormStage<'a> {
    pub(super) fn new(browser: &'a Browser, served: Served, set_budget: &'a dyn Fn(Value)) -> Self {
        let stage = Self {
            browser,
            written: served.runs(),
            served: RefCell::new(served),
            set_budget,
            origin: RefCell::default(),
            rounds: Cell::new(0),
            drafts: Cell::new(0),
        };
        stage.log_in();
        stage
    }

    pub(super) fn served(&self) -> Ref<'_, Served> {
        self.served.borrow()
    }

    pub(super) fn log_in(&self) {
        self.browser.open(&(self.served().login_url() + "&name=ana"));
        self.browser.await_true("document.title.includes('Tonight')");
        let origin = self.browser.script("return location.origin");
        self.origin.replace(origin.as_str().unwrap().to_owned());
    }

    pub(super) fn forget_login(&self) {
        self.browser.devtools("Network.clearBrowserCookies", &json!({}));
    }

    pub(super) fn begin_round(&self) {
        self.rounds.update(|rounds| rounds + 1);
    }

    /// The run of this round, or else the one that the file has started.
    pub(super) fn run(&self) -> RunId {
        let own = self.written.get(self.rounds.get() - 1).copied();
        own.unwrap_or_else(|| poll("the file's run", || self.served().runs().first().copied()))
    }

    /// Puts that run in the place of `RUN`, and the gate in the place of `GATE`.
    pub(super) fn complete(&self, text: &str) -> String {
        let text = text.replace("GATE", synthetic::GATE);
        if text.contains("RUN") { text.replace("RUN", &format!("{:#}", self.run())) } else { text }
    }

    pub(super) fn open(&self, path: &str) {
        let address = format!("{}{}", self.origin.borrow(), self.complete(path));
        self.browser.open(&address);
        mark_page(self.browser);
    }

    #[track_caller]
    pub(super) fn colleague(&self, line: &str) {
        let line = self.complete(line);
        let mut command = self.served().command(&line.split(' ').collect::<Vec<_>>());
        let output = command.env("USER", "bo").output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    /// Has a run leave its step and go on again.
    pub(super) fn interrupt(&self, run: &str) {
        self.colleague(&format!("pause {run} --reason lunch"));
        self.colleague(&format!("unpause {run}"));
    }

    /// Plans or starts the file through the API, and returns it once that has ended.
    pub(super) fn act_on_file(&self, action: &str, body: &Value) -> Value {
        self.served().post(&format!("{FILE_API}/{action}"), body);
        try_until("the job's end", || {
            let file = self.file();
            let is_busy = file["state"] == "planning" || file["state"] == "starting";
            if is_busy { Err(file.to_string()) } else { Ok(file) }
        })
    }

    pub(super) fn file(&self) -> Value {
        self.served().get(FILE_API).json()
    }

    /// A new cluster has blockers until its operators have reported.
    pub(super) fn plan_until_ready(&self) {
        try_seldom("a plan without blockers", || {
            let file = self.act_on_file("plan", &json!({}));
            let blocked = file["plan"]["fleet"]["blocked"].as_array();
            let is_ready = file["state"] == "ready" && blocked.is_none_or(Vec::is_empty);
            is_ready.then_some(()).ok_or_else(|| file.to_string())
        });
    }

    pub(super) fn recheck(&self) {
        let address = self.complete("/api/v1/runs/RUN/recheck");
        let checked = self.served().post(&address, &json!({}));
        assert_eq!(checked.status, 200, "{}", checked.body);
    }

    /// The fleet's row of a cluster such as `sim-2`.
    pub(super) fn row(&self, cluster: &str) -> Value {
        let mut fleet = self.served().get(&self.complete("/api/v1/runs/RUN")).json();
        let number: usize = cluster.trim_start_matches("sim-").parse().unwrap();
        fleet["fleet"]["clusters"][number - 1].take()
    }

    pub(super) fn await_running(&self, cluster: &str) {
        try_seldom("the cluster's run", || {
            let row = self.row(cluster);
            let is_running = row["state"] == "running" && row["run"].is_string();
            is_running.then_some(()).ok_or_else(|| row.to_string())
        });
    }

    pub(super) fn records(&self) -> Vec<Record> {
        let served = self.served();
        let runs = served.runs().into_iter();
        runs.flat_map(|run| served.records(run)).collect()
    }

    pub(super) fn freezes(&self) -> String {
        self.served().succeed(&["freeze", "--list"])
    }

    #[track_caller]
    pub(super) fn assert_no_error(&self) {
        let mut errors = self.browser.console_errors();
        errors.retain(|it| !it.contains("Failed to load resource"));
        assert_eq!(errors, [""; 0]);
    }
}
