//! One run of the real command, through any number of kills.

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use windlass_engine::journal::{JournalReader, verify};
use windlass_engine::{Event, Record};
use windlass_sim::Rng;

use super::launch::isolated;
use super::wait::{expect_exit, kill_at, printed};
use crate::binary::windlass;

/// A reply is recorded a few milliseconds after its write.
const LONGEST_MOMENT_MICROS: u64 = 2_000;

/// The command in `home`, with a journal and a kubeconfig there. It is killed when it is dropped.
pub fn command_on(home: &Path, journal: impl AsRef<Path>, kubeconfig: impl AsRef<Path>) -> Command {
    let mut command = Command::from(isolated(windlass(), home));
    command.arg("--journal").arg(home.join(journal));
    command.arg("--kubeconfig").arg(home.join(kubeconfig));
    command.current_dir(home).kill_on_drop(true);
    command
}

/// A journal's records; none if there is no journal yet.
pub fn records(journal: &Path) -> Vec<Record> {
    let Ok(reader) = JournalReader::open(journal) else {
        return Vec::new();
    };
    let records = reader.records().collect::<Result<_, _>>();
    records.expect("the journal is intact")
}

pub fn has_completed(journal: &Path) -> bool {
    let mut events = records(journal).into_iter().map(|record| record.event);
    events.any(|event| matches!(event, Event::RunCompleted { .. }))
}

/// A run on the cluster that is served from `sim/` in its home directory.
pub struct CommandRun {
    home: PathBuf,
    pub journal: PathBuf,
    /// The arguments that start it.
    pub start: Vec<String>,
}

impl CommandRun {
    /// `workflow` is the workflow's name and options, separated by spaces.
    pub fn new(home: &Path, workflow: &str) -> Self {
        let start = format!("start {workflow} --yes");
        Self {
            home: home.to_owned(),
            journal: home.join("journal"),
            start: start.split(' ').map(str::to_owned).collect(),
        }
    }

    /// Any command on the run's journal and cluster.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = command_on(&self.home, &self.journal, "sim/kubeconfig");
        command.env("OS_CLIENT_CONFIG_FILE", self.home.join("sim/clouds.yaml"));
        command.args(args).stdout(Stdio::null()).stderr(Stdio::null());
        command
    }

    /// The command that starts the run, or resumes it if it is in the journal.
    pub fn runner(&self) -> Command {
        let mut command = self.command(&[]);
        if self.records().is_empty() {
            command.args(&self.start);
        } else {
            command.args(["resume", "--yes"]);
        }
        command
    }

    pub fn records(&self) -> Vec<Record> {
        records(&self.journal)
    }

    /// Starts a runner, and kills it at the `cue`. The journal must keep all that it had.
    ///
    /// # Errors
    /// The runner's status and stderr, if it ends before the cue.
    pub async fn kill_at(&self, cue: impl Future) -> Result<(), Output> {
        let known = self.records();
        let killed = kill_at(&mut self.runner(), cue).await;
        let is_whole = self.records().starts_with(&known);
        assert!(is_whole, "an event that was on record is gone");
        killed
    }

    /// Starts a runner, and kills it at a random time within `millis`. If the `write` comes first,
    /// it is killed a moment later, when the write is applied but usually not yet recorded.
    pub async fn kill_within(&self, millis: u64, rng: &mut Rng, write: impl Future) {
        let life = Duration::from_millis(rng.range(1..millis));
        let mut rng = Rng::new(rng.range(0..u64::MAX));
        let cue = async {
            if tokio::time::timeout(life, write).await.is_ok() {
                Self::wait_a_moment(&mut rng);
            }
        };
        // A runner may end first; the last one shows whether the run is sound.
        drop(self.kill_at(cue).await);
    }

    /// Blocks for a random part of the time between a write and its record. The runtime's sleep
    /// would take at least a millisecond.
    pub fn wait_a_moment(rng: &mut Rng) {
        std::thread::sleep(Duration::from_micros(rng.range(0..LONGEST_MOMENT_MICROS)));
    }

    /// Kills each runner at its `cue` until the run has completed. Returns the number of kills.
    pub async fn complete_with_kills<F: Future>(&self, mut cue: impl FnMut(usize) -> F) -> usize {
        let mut kills = 0;
        while !has_completed(&self.journal) {
            let Err(output) = self.kill_at(cue(kills)).await else {
                kills += 1;
                continue;
            };
            assert!(output.status.success(), "after {kills} kills: {}", printed(&output));
            break;
        }
        self.assert_completed();
        kills
    }

    /// Completes the run with one more runner.
    pub async fn finish(&self) {
        expect_exit(&mut self.runner(), 0).await;
        self.assert_completed();
    }

    /// Asserts that the run has completed, and that its journal is intact.
    pub fn assert_completed(&self) {
        assert!(has_completed(&self.journal), "{:?}", self.records().last());
        let report = verify(&self.journal).expect("the journal can be read");
        assert!(report.damage.is_none(), "{:?}", report.damage);
    }
}
