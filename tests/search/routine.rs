//! What the person does between the events of a story: all that the runs ask for.

use std::fs;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_engine::{OpenCommand, OpenRun};
use windlass_history::run::kind::RunKind;
use windlass_workflows::WINDOW_SIGNAL;

use super::finding::FindingKind;
use super::machine::context;
use super::neighbours::VICTIM;
use super::play::Play;
use super::setting::Replica;
use super::story::{Cue, Verb};

/// How long the person waits for a cue.
const CUE_LIMIT: TimeDelta = TimeDelta::hours(9);

/// Long enough for a blackout, for timers that a wrong clock has set, and for the work.
const END_LIMIT: TimeDelta = TimeDelta::days(4);

/// A person who has done this many chores in one wait is going in circles.
const MOST_CHORES: u32 = 30;

enum Chore {
    Recover,
    Unpause(OpenRun),
    Unpark(OpenRun),
    Approve(OpenRun, String),
    StartWorker,
}

impl Chore {
    fn delay(&self) -> TimeDelta {
        TimeDelta::minutes(match self {
            Self::Unpause(_) => 100,
            Self::Recover | Self::Unpark(_) => 20,
            Self::Approve(..) | Self::StartWorker => 3,
        })
    }
}

impl Play {
    /// Returns whether the work has started.
    pub(super) async fn begin(&mut self) -> bool {
        let shape = format!("--pools {}", self.setting.pools);
        let contexts: Vec<String> = (0..self.clusters.len()).map(context).collect();
        self.write(&format!("# simulated clusters {}: {shape}", contexts.join(", ")));
        for (name, text) in self.setting.files() {
            self.write_file(name, &text);
        }
        if self.setting.has_empty_pool {
            for cluster in 0..self.clusters.len() {
                self.create_pool(cluster).await;
            }
        }
        if self.setting.rolls_changes() {
            self.apply_change().await;
        }
        if self.setting.is_served {
            self.serve().await;
        }
        self.start_work().await;
        self.machines[0].back_up_journal();
        if self.runs.is_empty() {
            self.find(FindingKind::DoesNotStart, self.setting.workflow.name.to_owned());
        }
        !self.runs.is_empty()
    }

    pub(super) fn write_file(&mut self, name: &str, text: &str) {
        fs::write(self.scratch.join(format!("{name}.yaml")), text).unwrap();
        self.write(&format!("cat >{name}.yaml <<<'{text}'"));
    }

    /// The options for a command that starts a worker in a new journal.
    pub(super) fn mirror_options(&self, machine: usize) -> Vec<String> {
        let Replica::InDirectory { is_required } = self.setting.replica else {
            return Vec::new();
        };
        if self.machines[machine].journal().join("log").exists() {
            return Vec::new();
        }
        let mut words = vec!["--replica".to_owned(), self.replica_place()];
        words.extend(is_required.then(|| "--replica-required".to_owned()));
        words
    }

    pub(super) fn replica_place(&self) -> String {
        match self.setting.replica {
            Replica::InCluster => "cluster".to_owned(),
            Replica::InDirectory { .. } => self.scratch.join("share").display().to_string(),
        }
    }

    pub(super) async fn serve(&mut self) {
        let mirror = self.mirror_options(self.desk);
        let words: Vec<&str> =
            ["serve"].into_iter().chain(mirror.iter().map(String::as_str)).collect();
        self.command(&words).await;
    }

    pub(super) async fn start_worker(&mut self) {
        // A replica may have brought back a run whose stop was only in the journal that she has lost.
        if self.has_lost_history {
            for run in self.open_runs().cloned().collect::<Vec<_>>() {
                Box::pin(self.repeat_stop(&run)).await;
            }
        }
        let place = self.replica_place();
        // What the messages offer if a plain `resume` is refused or gets nowhere.
        let remedies: [&[&str]; 3] = [
            &["recover", "--yes"],
            &["adopt", "--from", &place, "--reason", "told to"],
            &["resume", "--replica", "none"],
        ];
        // A fleet records each resume, also one that its clusters refuse.
        let counts =
            |run: &&OpenRun| RunKind::of(run) != RunKind::Fleet || self.open_runs().count() == 1;
        let events: u64 = self.runs.iter().filter(counts).map(|run| run.next_seq).sum();
        let (before, tries) = self.last_resume;
        let tries = if before == events { tries + 1 } else { 0 };
        self.last_resume = (events, tries);
        if tries % 2 == 1 {
            self.command(remedies[tries / 2 % remedies.len()]).await;
        } else if self.setting.is_served {
            self.serve().await;
        } else {
            self.command(&["resume"]).await;
        }
    }

    pub(super) async fn await_cue(&mut self, cue: Cue) {
        let began = self.now();
        let writes = self.writes;
        let approvals = self.approvals;
        let openings = self.openings;
        let limit = match cue {
            Cue::Unattended { seconds } => {
                return self.pass(TimeDelta::seconds(seconds.into())).await;
            }
            Cue::VmStops => return self.await_stopping_vm(began + CUE_LIMIT).await,
            Cue::Drain => return self.await_drain(began + CUE_LIMIT).await,
            Cue::Later { minutes } => began + TimeDelta::minutes(minutes.into()),
            Cue::Close => self.next_close() - TimeDelta::minutes(8),
            Cue::Write(_)
            | Cue::Gate(_)
            | Cue::Approval(_)
            | Cue::WaitForWindow
            | Cue::OpenPool
            | Cue::End => began + CUE_LIMIT,
        };
        let has_come = |play: &Self| match cue {
            Cue::Write(nth) => play.writes >= writes + nth,
            Cue::Approval(nth) => play.approvals >= approvals + nth,
            Cue::Gate(nth) => {
                play.approvals + 1 >= approvals + nth
                    && play.open_runs().any(|run| run.open_gates().next().is_some())
            }
            Cue::WaitForWindow => play.open_runs().any(waits_for_window),
            Cue::OpenPool => play.openings > openings,
            Cue::Unattended { .. }
            | Cue::Later { .. }
            | Cue::Close
            | Cue::VmStops
            | Cue::Drain
            | Cue::End => false,
        };
        self.attend(limit, has_come).await;
    }

    /// A drain ends no step of the play, so it is noticed up to five minutes late.
    async fn await_drain(&mut self, limit: DateTime<Utc>) {
        let sim = self.clusters[0].sim.clone();
        while self.now() < limit && sim.disruptions().iter().all(|it| it.node != VICTIM) {
            self.attend(self.now() + TimeDelta::minutes(5), |_| false).await;
        }
    }

    /// A call to vCenter ends no step of the play.
    async fn await_stopping_vm(&mut self, limit: DateTime<Utc>) {
        while self.now() < limit
            && self.clusters[0].sim.vsphere().is_some_and(|it| it.leftovers().is_empty())
        {
            self.pass(TimeDelta::seconds(5)).await;
        }
    }

    fn next_close(&self) -> DateTime<Utc> {
        let Some(hours) = self.setting.hours(&[]) else {
            return self.now();
        };
        let minute = TimeDelta::minutes(1);
        let mut at = self.now();
        while !hours.is_open(at) || hours.is_open(at + minute) {
            at += minute;
        }
        at
    }

    /// The trouble stops, and the runs must end: by themselves, or else after a cancel.
    pub(super) async fn bring_to_an_end(&mut self) {
        // A wrong clock or a sleeping machine is not noticed at once.
        self.attend(self.now() + TimeDelta::hours(3), |_| false).await;
        self.write("# the trouble stops");
        self.reconcilers.clear();
        for machine in 0..self.machines.len() {
            self.wake(machine);
            self.machines[machine].change(|state| state.skew = TimeDelta::zero());
        }
        self.stop_forgotten_worker();
        // While the API is away, the server can't tell that its journal is behind.
        let calm = self.now().max(self.trouble_until);
        self.attend(calm + TimeDelta::hours(1), |_| false).await;
        self.end_objections().await;
        self.follow_advice_on_copies().await;
        self.attend(self.now() + END_LIMIT, |_| false).await;
        let open: Vec<OpenRun> = self.open_runs().cloned().collect();
        for run in &open {
            self.check_way_on(run).await;
        }
        for cluster in 0..self.clusters.len() {
            self.say(Verb::Cancel, cluster).await;
        }
        self.say(Verb::CancelFleet, 0).await;
        self.attend(self.now() + TimeDelta::days(1), |_| false).await;
        self.catch_up_from_replica().await;
        let workflows: Vec<String> = self.open_runs().map(|run| run.workflow.clone()).collect();
        if !workflows.is_empty() {
            self.find(FindingKind::NeverEnds, workflows.join(", "));
        }
    }

    /// A restored copy may show a pause that its run has left behind, and she resumes no paused run.
    /// In the end she does, if `explain` tells her to.
    async fn catch_up_from_replica(&mut self) {
        let runs = self.open_runs().map(|run| format!("{:#}", run.run));
        for id in runs.collect::<Vec<_>>() {
            let reply = self.command(&["explain", &id]).await;
            if reply.stderr.contains(" catches up from the replica") {
                self.drive(&["resume", &id], TimeDelta::zero()).await;
                self.attend(self.now() + TimeDelta::days(1), |_| false).await;
            }
        }
    }

    /// A server whose journal is behind its replica keeps running, and only `explain` has the way on.
    /// The copy of a run that has ended may still show a gate, so she would never resume it.
    async fn follow_advice_on_copies(&mut self) {
        let runs = self.open_runs().map(|run| format!("{:#}", run.run));
        for id in runs.collect::<Vec<_>>() {
            let reply = self.command(&["explain", &id, "-o", "json"]).await;
            let explained = reply.json();
            if !self.has_worker(self.desk) && reply.stderr.contains(" has ended on ") {
                self.command(&["resume", &id]).await;
            } else if reply.stderr.contains(" --journal NEW ") && !self.has_worker(1 - self.desk) {
                // A backup has brought back an old copy of a run whose later journal is lost.
                if self.adopt().await.asks_for_empty_journal() {
                    // The other machine's journal has a copy that differs, so it is not a new one.
                    self.set_journal_aside(1 - self.desk).await;
                    self.adopt().await;
                }
                return;
            } else if explained["why"].to_string().contains(" adopt --from ") {
                self.interrupt().await;
                let place = self.replica_place();
                let adopt = ["adopt", "--from", &place, "--reason", "told to"];
                if self.command(&adopt).await.is_accepted {
                    return;
                }
                if explained["why"].to_string().contains(" --abandon ") {
                    let abandon = ["cancel", &id, "--abandon", "--reason", "told to"];
                    self.command(&abandon).await;
                } else {
                    self.command(&["resume", "--replica", "none"]).await;
                }
                return;
            }
        }
    }

    /// Two machines that start the same work at once get a run each. The one that the person has
    /// left would hold the cluster at its gate for ever.
    fn stop_forgotten_worker(&mut self) {
        let other = 1 - self.desk;
        if self.has_worker(other) {
            let name = self.machines[other].name.clone();
            self.write(&format!("{name}$ kill -INT %windlass"));
            self.processes_on(other).for_each(|it| it.interrupt());
        }
    }

    /// Does the chores until `is_done`, or until no run is open.
    pub(super) async fn attend(&mut self, limit: DateTime<Utc>, is_done: impl Fn(&Self) -> bool) {
        let mut chores = 0;
        let mut waiting: Option<(Chore, DateTime<Utc>)> = None;
        self.look_at(self.desk);
        while self.now() < limit && chores < MOST_CHORES && !is_done(self) {
            if self.open_runs().next().is_none() {
                return self.pass(TimeDelta::minutes(1)).await;
            }
            waiting = match (self.next_chore(), waiting) {
                (Some(chore), Some((old, due))) if is_same_kind(&chore, &old) => Some((chore, due)),
                (Some(chore), _) => {
                    let due = self.now() + chore.delay();
                    Some((chore, due))
                }
                (None, _) => None,
            };
            if let Some((chore, _)) = waiting.take_if(|(_, due)| *due <= self.now()) {
                chores += 1;
                self.do_chore(chore).await;
            } else {
                let later = self.now() + TimeDelta::hours(1);
                let due = waiting.as_ref().map_or(later, |(_, due)| *due);
                self.step(due.min(limit)).await;
            }
        }
    }

    fn next_chore(&self) -> Option<Chore> {
        let has_worker = self.has_worker(self.desk);
        let is_typing = self.processes_on(self.desk).any(|it| !it.has_worker());
        if self.machines[self.desk].state().is_asleep || is_typing {
            return None;
        }
        if self.setting.is_served && !has_worker {
            return Some(Chore::StartWorker);
        }
        // A step that has failed is tried again only when the cause is gone.
        let is_calm = self.now() >= self.trouble_until;
        let chore_of = |run: &OpenRun| {
            let mut gates = run.open_gates();
            if run.awaits_recovery() {
                Some(Chore::Recover)
            } else if run.paused.is_some() {
                Some(Chore::Unpause(run.clone()))
            } else if run.parked.is_some() {
                is_calm.then(|| Chore::Unpark(run.clone()))
            } else {
                let gate = gates.find(|gate| is_calm || !gate.starts_with("retry-"));
                gate.map(|gate| Chore::Approve(run.clone(), gate.to_owned()))
            }
        };
        let can_go_on = |run: &OpenRun| {
            !run.needs_input()
                && (RunKind::of(run) != RunKind::Fleet || self.open_runs().count() == 1)
        };
        let chore = self.open_runs().find_map(chore_of);
        chore.or_else(|| {
            (!has_worker && self.open_runs().any(can_go_on)).then_some(Chore::StartWorker)
        })
    }

    async fn do_chore(&mut self, chore: Chore) {
        match chore {
            Chore::Recover => drop(self.command(&["recover", "--yes"]).await),
            Chore::Unpause(run) => {
                self.repeat_stop(&run).await;
                self.unpause(&run).await;
            }
            Chore::Unpark(run) => {
                let id = format!("{:#}", run.run);
                self.drive(&["resume", &id], TimeDelta::zero()).await;
            }
            Chore::Approve(run, gate) => {
                self.check_status(&run).await;
                self.approve(&run, &gate).await;
            }
            Chore::StartWorker => self.start_worker().await,
        }
    }
}

fn is_same_kind(one: &Chore, other: &Chore) -> bool {
    std::mem::discriminant(one) == std::mem::discriminant(other)
}

pub(super) fn waits_for_window(run: &OpenRun) -> bool {
    let mut open = run.open.values();
    open.any(|it| matches!(it, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL))
}
