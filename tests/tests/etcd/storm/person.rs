//! Starts the updates, writes notes, and answers whatever a run asks, all with the real command.

use std::fs::File;
use std::io::Write as _;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use serde_json::Value;
use windlass_tests::served::try_until;

use super::clusters::StormCluster;
use super::tally::StormTally;
use super::workers::StormMachine;

const UPDATE: [&str; 3] = ["eus-update", "--to", "4.18"];

const FLEET: &str = "\
workflow: eus-update
options: {to: '4.18'}
clusters:
  - contexts: sim-*
strategy: {maxConcurrency: 5, softFailureLimit: true}
";

const PLANNED_GATES: [&str; 2] = ["ack-hop-2", "release-pool-worker"];

pub(super) const RECOVERIES: &str = "recoveries from a restore";

const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(super) struct StormPerson<'a> {
    machine: &'a StormMachine,
    log: File,
    /// When the restore of etcd was over.
    pub(super) restore: Arc<OnceLock<Instant>>,
    pub(super) notes: Vec<SentNote>,
    pub(super) tally: StormTally,
}

pub(super) struct SentNote {
    pub(super) run: String,
    pub(super) text: String,
    pub(super) sent_at: Instant,
    pub(super) is_acknowledged: bool,
}

impl<'a> StormPerson<'a> {
    pub(super) fn at(machine: &'a StormMachine) -> Self {
        std::fs::write(machine.path("fleet.yaml"), FLEET).unwrap();
        Self {
            machine,
            restore: Arc::default(),
            log: File::create(machine.path("failed-commands")).unwrap(),
            notes: Vec::new(),
            tally: StormTally::default(),
        }
    }

    /// The fleet's run starts the updates, so that is disturbed too.
    pub(super) fn start_fleet(&self) {
        self.start(&[], &["fleet", "--file", "fleet.yaml"]);
    }

    pub(super) fn start_each(&self, clusters: &[StormCluster]) {
        std::thread::scope(|scope| {
            for cluster in clusters {
                scope.spawn(|| self.start(&["--context", &cluster.context], &UPDATE));
            }
        });
    }

    /// Returns when all clusters are updated, or after `limit`.
    pub(super) fn attend(&mut self, limit: Duration) {
        let began = Instant::now();
        while began.elapsed() < limit {
            std::thread::sleep(LOOK_EVERY);
            let Some(open) = self.outcome(self.machine.json(&["list", "--open"])) else {
                continue;
            };
            let open = open.as_array().expect("it is a list");
            if open.is_empty() {
                if self.restore.get().is_some() && self.apply() == Some(false) {
                    return;
                }
                continue;
            }
            if open.iter().any(|run| run["awaits_recovery"] == true) {
                let recovered = self.outcome(self.machine.run(&["recover", "--yes"]));
                self.tally.add(RECOVERIES, recovered.is_some().into());
                continue;
            }
            self.note(text(&open[self.notes.len() % open.len()], "run"));
            for run in open.iter().filter(|run| run["state"] != "running") {
                self.answer(text(run, "run"));
            }
        }
    }

    /// Finishes what the recovery has ended. Returns whether there was work; `None` while a cluster
    /// is in the middle of a hop.
    fn apply(&mut self) -> Option<bool> {
        let plan = self.outcome(self.machine.json(&["plan", "-f", "fleet.yaml"]))?;
        if plan["action"] == "none" {
            return Some(false);
        }
        let apply = ["apply", "-f", "fleet.yaml", "--detach", "--digest", text(&plan, "digest")];
        self.outcome(self.machine.run(&apply))?;
        self.tally.add("applications", 1);
        Some(true)
    }

    /// A new cluster has blockers until its operators have reported.
    fn start(&self, on: &[&str], what: &[&str]) {
        try_until("the run to start", || {
            std::thread::sleep(LOOK_EVERY);
            let plan = self.machine.json(&[on, &["plan"], what].concat())?;
            let confirm = ["--detach", "--digest", text(&plan, "digest")];
            self.machine.run(&[on, &["start"], what, &confirm].concat())
        });
    }

    fn note(&mut self, run: &str) {
        let text = format!("note {} of the storm", self.notes.len());
        let sent_at = Instant::now();
        let outcome = self.outcome(self.machine.run(&["note", run, &text]));
        self.notes.push(SentNote {
            run: run.to_owned(),
            text,
            sent_at,
            is_acknowledged: outcome.is_some(),
        });
    }

    /// Simulated hours pass during a takeover, and a loaded simulator lags, so steps time out.
    fn answer(&mut self, run: &str) -> Option<()> {
        let status = self.outcome(self.machine.json(&["status", run]))?;
        let waits = status["waiting_on"].as_array().expect("it is a list");
        for gate in waits.iter().filter(|wait| wait["what"] == "gate") {
            let name = text(gate, "name");
            self.outcome(self.machine.run(&["approve", run, name]))?;
            let is_planned = PLANNED_GATES.contains(&name);
            let what = if is_planned { "approvals" } else { "unplanned gates" };
            self.tally.add(what, 1);
        }
        let parked = status["parked"].as_str()?;
        let step = parked.strip_prefix("step ")?.split(' ').next()?;
        self.outcome(self.machine.run(&["retry", run, step, "--reason", "storm"]))?;
        self.tally.add("parked steps retried", 1);
        Some(())
    }

    fn outcome<T>(&mut self, result: Result<T, String>) -> Option<T> {
        let record = |error: &String| {
            self.tally.add("failed commands", 1);
            writeln!(self.log, "{} {error}", chrono::Utc::now()).unwrap();
        };
        result.inspect_err(record).ok()
    }
}

pub(super) fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    let text = object[field].as_str();
    text.unwrap_or_else(|| panic!("no {field} in {object}"))
}
