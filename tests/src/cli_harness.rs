//! Runs the real CLI over HTTPS against a simulated cluster that audits it, and checks the result.

use std::path::PathBuf;

use chrono::{DateTime, Utc};
use tokio::process::Command;
use windlass_engine::journal::verify;
use windlass_engine::{Event, Record};
use windlass_sim::check::{ClusterBaseline, requested_targets};
use windlass_sim::{AuditRecord, ClusterShape, Scenario, Sim, SimClock};

use crate::command::{CommandRun, output_of, printed, records};
use crate::fixture::ServedCluster;

/// An EUS update of a simulated cluster, with the journal on a dedicated disk.
pub struct CliHarness {
    served: ServedCluster,
    before: ClusterBaseline,
    /// Added to the command that starts the update.
    pub options: Vec<String>,
}

impl CliHarness {
    /// A served cluster and an empty disk. `pace` is simulated seconds per second.
    pub async fn new(shape: ClusterShape, pace: f64) -> Self {
        Self::of(shape, SimClock::new(Utc::now(), pace)).await
    }

    /// The same with any clock.
    pub async fn of(shape: ClusterShape, clock: SimClock) -> Self {
        let sim = Sim::start(shape, Scenario::default(), clock).expect("the shape can be built");
        let before = ClusterBaseline::of(&sim);
        let served = ServedCluster::ready(sim).await;
        std::fs::create_dir(served.path("disk")).expect("a folder can be made");
        Self { served, before, options: Vec::new() }
    }

    pub fn sim(&self) -> &Sim {
        &self.served.sim
    }

    /// Moves the cluster's clock forward to a time. A command reads the clock from the kubeconfig
    /// when it starts, so none may be running.
    pub fn skip_to(&self, at: DateTime<Utc>) {
        const KEY: &str = "showed_micros: ";
        let clock = self.sim().clock();
        let millis = (at - clock.now()).num_milliseconds().max(0);
        let path = self.served.server.kubeconfig();
        let text = std::fs::read_to_string(path).expect("the server has written it");
        let showed = text.lines().find_map(|line| line.trim().strip_prefix(KEY));
        let showed: i64 =
            showed.and_then(|micros| micros.parse().ok()).expect("it describes the clock");
        let [old, new] = [showed, showed + millis * 1000].map(|micros| format!("{KEY}{micros}"));
        std::fs::write(path, text.replace(&old, &new)).expect("a file can be written");
        clock.jump(millis);
    }

    /// The folder that holds the journal and nothing else.
    pub fn disk(&self) -> PathBuf {
        self.served.path("disk")
    }

    /// A file or folder beside the disk.
    pub fn beside(&self, name: &str) -> PathBuf {
        self.served.path(name)
    }

    pub fn journal(&self) -> PathBuf {
        self.disk().join("journal")
    }

    pub fn run(&self) -> CommandRun {
        let mut run = CommandRun::new(self.served.home(), "eus-update --to 4.18");
        run.journal = self.journal();
        run.start.extend_from_slice(&self.options);
        run
    }

    /// The command that starts the update, or resumes it if it is in the journal.
    pub fn command(&self) -> Command {
        self.run().runner()
    }

    /// The journal's records.
    pub fn records(&self) -> Vec<Record> {
        records(&self.journal())
    }

    /// Runs to completion without faults.
    pub async fn finish(&self, what: &str) {
        let output = output_of(&mut self.command()).await;
        assert!(output.status.success(), "{what}: {}", printed(&output));
    }

    /// Checks the final invariants, however often the worker died. `known` holds earlier records.
    pub fn verify(&self, what: &str, known: &[Record]) {
        let sim = &self.served.sim;
        let audit = sim.audit().records();
        let hops = requested_targets(&audit);
        let hops: Vec<&str> = hops.iter().map(String::as_str).collect();
        let asked = audit
            .iter()
            .filter(|r| r.code < 300 && r.body.to_string().contains("/spec/desiredUpdate\""))
            .count();
        assert_eq!(asked, 2, "{what}: each hop is asked for once");
        let violations =
            [self.before.check_update(sim, &hops), self.before.check_reverted(sim)].concat();
        assert!(violations.is_empty(), "{what}: {violations:?}");
        let report = verify(&self.journal()).expect("the journal can be read");
        assert!(report.damage.is_none(), "{what}: {:?}", report.damage);
        let records = self.records();
        assert!(records.starts_with(known), "{what}: an event that was on record is gone");
        let intended = |at| {
            records.iter().any(|r| {
                matches!(r.event, Event::ActivityScheduled { .. }) && r.at.to_datetime() <= at
            })
        };
        // The lease and the replica come before the first record, and are no maintenance.
        let of_lease = |write: &AuditRecord| {
            write.path.starts_with("/api/v1/namespaces?")
                || write.path.contains("/namespaces/windlass/")
        };
        let missing_text = audit
            .iter()
            .filter(|write| write.code < 300 && !of_lease(write) && !intended(write.at));
        let missing_text: Vec<&str> = missing_text.map(|write| write.path.as_str()).collect();
        assert!(
            missing_text.is_empty(),
            "{what}: writes before the first intent was on record: {missing_text:?}"
        );
    }
}
