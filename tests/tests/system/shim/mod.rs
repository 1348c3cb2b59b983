//! Real processes on a traced, faulty disk: kills at syscalls, I/O errors and power cuts.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded cases by N and enables full sweeps; `WINDLASS_SEED=N`
//! repeats one case.

mod faults;
mod power;
mod sees;
mod storm;
mod sweep;
mod update;

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use windlass_engine::journal::verify;
use windlass_engine::{Event, Record};
use windlass_tests::command::records;
use windlass_tests::shim::{Call, Fault, Shim, trace};

/// The `storm` program with its disk and external state. Its concurrent runs append each line to a
/// file once.
struct StormHarness {
    scratch: tempfile::TempDir,
    shim: Shim,
    runs: u64,
    steps: u64,
}

impl StormHarness {
    fn new(runs: u64, steps: u64) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        fs::create_dir(scratch.path().join("disk")).unwrap();
        fs::create_dir(scratch.path().join("world")).unwrap();
        let shim = Shim::build(scratch.path());
        Self { scratch, shim, runs, steps }
    }

    /// The folder that holds the journal and nothing else.
    fn disk(&self) -> PathBuf {
        self.scratch.path().join("disk")
    }

    fn journal(&self) -> PathBuf {
        self.disk().join("journal")
    }

    /// A file outside the disk: the appended lines or the program's output.
    fn world(&self, file: &str) -> PathBuf {
        self.scratch.path().join("world").join(file)
    }

    /// The program; its output is appended to earlier output.
    fn command(&self) -> Command {
        let output =
            |file| OpenOptions::new().append(true).create(true).open(self.world(file)).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_storm"));
        command.arg(self.journal()).arg(self.scratch.path().join("world"));
        command.args([self.runs.to_string(), self.steps.to_string()]);
        command.stdin(Stdio::null()).stdout(output("acknowledged")).stderr(output("complaints"));
        command
    }

    /// Runs it with tracing; returns its exit status and changes.
    fn watch(&self, fault: Option<&Fault>) -> (ExitStatus, Vec<Call>) {
        let traced = self.scratch.path().join("trace");
        let _ = fs::remove_file(&traced);
        let mut command = self.command();
        match fault {
            Some(fault) => self.shim.strike(&mut command, self.scratch.path(), &traced, fault),
            None => self.shim.watch(&mut command, self.scratch.path(), &traced),
        }
        let status = command.status().unwrap();
        (status, trace(&traced))
    }

    /// Runs it without faults and checks the result.
    fn finish(&self, what: &str) {
        let status = self.command().status().unwrap();
        assert!(status.success(), "{what}: {status}: {}", text(&self.world("complaints")));
        self.verify(what);
    }

    /// Checks the final invariants, regardless of faults.
    fn verify(&self, what: &str) {
        for run in 0..self.runs {
            let wanted: Vec<String> = (0..self.steps).map(|step| format!("{run} {step}")).collect();
            let of_run = format!("{run} ");
            let effects = text(&self.world("effects"));
            let made: Vec<&str> =
                effects.lines().filter(|line| line.starts_with(&of_run)).collect();
            assert_eq!(made, wanted, "{what}: every effect of run {run} once, in order");
        }
        let report = verify(&self.journal()).unwrap();
        assert!(report.damage.is_none(), "{what}: {:?}", report.damage);
        let records = records(&self.journal());
        assert_nothing_lost(what, &records, &text(&self.world("acknowledged")));
        let ended = records
            .iter()
            .filter(|record| matches!(record.event, Event::RunCompleted { .. }))
            .count();
        assert_eq!(ended as u64, self.runs, "{what}: every run is complete");
    }
}

/// Asserts that every event printed as acknowledged is recorded. Ignores lines cut off by a kill.
fn assert_nothing_lost(what: &str, records: &[Record], acknowledged: &str) {
    let known: BTreeSet<String> =
        records.iter().map(|record| format!("{} {}", record.run, record.seq)).collect();
    for event in acknowledged.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        assert!(
            known.contains(event.trim_end()),
            "{what}: event {event:?} was acknowledged and is lost"
        );
    }
}

/// Reads a file that may be missing.
fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
