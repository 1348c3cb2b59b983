//! The state of each cluster in a fleet, and what changes it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::fleet::{
    Blockage, ChildCancel, ChildEnd, ChildStart, MemberHealth, PlanChange, Withdrawal,
};
use windlass_engine::{Json, RunId, Timestamp};

use super::input::{FleetInput, FleetWave};
use crate::duration::format_duration;

/// The signal that carries a [`ClusterOverride`].
pub const CLUSTER_SIGNAL: &str = "cluster";

/// Characters of a reason. The cluster's own run has the whole text.
const REASON_LIMIT: usize = 400;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FleetProgress {
    pub input: Arc<FleetInput>,
    /// In the order of [`FleetInput::members`].
    pub members: Vec<MemberProgress>,
    /// The waves whose gates were approved, by position.
    pub approved_waves: Vec<usize>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberProgress {
    pub name: String,
    /// The position of its wave.
    pub wave: usize,
    pub state: MemberState,
    /// Its latest run; while it is starting, that may not exist yet.
    pub run: Option<RunId>,
    /// Those before it, oldest first.
    pub earlier_runs: Vec<RunId>,
    /// Why it needed no run at its turn.
    pub at_target: Option<String>,
    /// The changed plan that a person has approved.
    pub(super) plan: Option<Json>,
    /// Whether its run was adopted with other settings.
    is_outdated: bool,
    /// How often its turn has come.
    pub turns: u32,
    pub started_at: Option<Timestamp>,
    pub finished_at: Option<Timestamp>,
    /// When the fleet saw its latest run complete.
    pub completed_at: Option<Timestamp>,
    /// What a completed run has found to be worse than before.
    pub worse: Option<String>,
    /// What has kept it from starting. It stays while the cluster is planned again.
    pub blockage: Option<Blockage>,
    /// Why it was blocked when it was last skipped.
    pub skipped_blockage: Option<String>,
    /// Whether it is a canary that has failed a check after it was done.
    pub has_relapsed: bool,
    /// Its latest failure. It stays after a retry or a skip.
    pub last_failure: Option<String>,
    /// What a skip or a rejection did to its latest run.
    pub withdrawal: Option<Withdrawal>,
    /// Whether a person let the fleet go on beside its open run, after it was skipped.
    is_excused: bool,
    reached: Milestone,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberState {
    Pending,
    Starting,
    /// It keeps its place until a person has answered.
    Changed(Box<PlanChange>),
    /// It keeps its place until it can start, or its first window has passed.
    Blocked,
    Running {
        deadline: Option<Timestamp>,
    },
    /// The check follows at `until`.
    Soaking {
        until: Timestamp,
    },
    /// It waits for the soak of its wave, and holds no place. The check follows at `until`, which
    /// is known once no cluster of the wave is pending or under way.
    WaveSoak {
        until: Option<Timestamp>,
    },
    Done,
    /// Once a person has accepted it, it no longer counts against `maxFailures`.
    Failed {
        is_accepted: bool,
    },
    Skipped {
        by: String,
        reason: String,
    },
}

/// Where a retry continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Milestone {
    Nothing,
    RunOpen,
    RunCompleted,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemberEvent {
    Turn(RunId),
    Start(ChildStart),
    /// Its changed plan was approved.
    Approved,
    /// By whom, and why.
    Rejected(String),
    End(ChildEnd),
    Check(MemberHealth),
    /// The check of a canary that is done.
    Recheck(MemberHealth),
    /// It is blocked, and the time to plan it again has come.
    CheckDue,
    /// A step for this cluster got no answer, with the last error.
    NoAnswer(String),
    /// The fleet was cancelled before the cluster's run existed.
    Withdrawn,
    /// Its run was to be cancelled, after a skip or a rejection.
    Withdrawal(Withdrawal),
    /// Its run was to be cancelled unless it was under way, by a fleet that does not wait for it.
    HandedOver(Withdrawal),
}

impl MemberEvent {
    pub(super) fn rejected(by: &str, reason: Option<&str>) -> Self {
        Self::Rejected(reason.map_or_else(|| by.to_owned(), |reason| format!("{by}: {reason}")))
    }

    /// A canary that does not answer its check counts as unhealthy.
    pub(super) fn unanswered_recheck(error: &str) -> Self {
        Self::Recheck(MemberHealth::Unhealthy(format!("no answer: {error}")))
    }

    /// `None` while the run reverts its changes.
    pub(super) fn cancelled(outcome: ChildCancel) -> Option<Self> {
        match outcome {
            ChildCancel::Exists(exists) => (!exists).then_some(Self::Withdrawn),
            ChildCancel::HandedOver(withdrawal) => Some(Self::HandedOver(withdrawal)),
        }
    }
}

/// A person's decision about one cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterOverride {
    pub cluster: String,
    pub action: ClusterAction,
    pub by: String,
    pub reason: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClusterAction {
    /// Leaves the cluster out, and cancels its run.
    Skip,
    /// Repeats what failed: the run, the wait for it, or the soak time and the check. A blocked
    /// cluster is planned again at once.
    Retry,
}

impl FleetProgress {
    pub fn new(input: impl Into<Arc<FleetInput>>) -> Self {
        let input = input.into();
        let mut members = Vec::new();
        for (position, wave) in input.waves.iter().enumerate() {
            members.extend(wave.clusters.iter().map(|member| MemberProgress {
                name: member.name.clone(),
                wave: position,
                state: MemberState::Pending,
                run: None,
                earlier_runs: Vec::new(),
                at_target: None,
                plan: None,
                is_outdated: false,
                turns: 0,
                started_at: None,
                finished_at: None,
                completed_at: None,
                worse: None,
                blockage: None,
                skipped_blockage: None,
                has_relapsed: false,
                last_failure: None,
                withdrawal: None,
                is_excused: false,
                reached: Milestone::Nothing,
            }));
        }
        Self { input, members, approved_waves: Vec::new() }
    }

    /// Adopted runs take their places at once, whatever their wave. Returns their clusters.
    pub(super) fn adopt_runs(&mut self, now: Timestamp) -> Vec<usize> {
        let members = self.input.members().enumerate();
        let adoptions = members
            .filter_map(|(index, (_, one))| Some((index, (one.adopts?, one.at_target.clone()))));
        let (positions, adoptions): (Vec<_>, Vec<_>) = adoptions.unzip();
        for (index, (adoption, at_target)) in positions.iter().zip(adoptions) {
            self.members[*index].started_at = Some(now);
            self.members[*index].state = MemberState::Starting;
            self.on_start(*index, ChildStart::Adopted(adoption), now);
            if let Some(why) = at_target {
                self.apply(*index, MemberEvent::Start(ChildStart::AtTarget(why)), now);
            }
        }
        positions
    }

    /// The failed clusters that no person has retried, skipped or accepted, each with its reason.
    pub fn failures(&self) -> impl Iterator<Item = (&MemberProgress, &str)> {
        let failed = self.members.iter().filter(|one| one.is_counted_failure());
        failed.map(|one| (one, one.last_failure.as_deref().unwrap_or_default()))
    }

    /// The clusters that are blocked at their turn.
    pub fn blockages(&self) -> impl Iterator<Item = (&MemberProgress, &Blockage)> {
        let members = self.members.iter();
        members.filter_map(|one| Some((one, one.blockage.as_ref()?)))
    }

    pub(super) fn is_stopped(&self) -> bool {
        let mut failed = self.failures();
        failed.any(|(one, _)| self.input.waves[one.wave].canary) || self.exceeding_wave().is_some()
    }

    /// The first wave that has a failure, and more failures than its limit allows.
    pub(super) fn exceeding_wave(&self) -> Option<usize> {
        let waves: BTreeSet<usize> = self.failures().map(|(one, _)| one.wave).collect();
        let limit = |wave: usize| self.input.max_failures(Some(&self.input.waves[wave]));
        waves.into_iter().find(|wave| self.failures_against(*wave) > limit(*wave))
    }

    /// How many failures count against a wave's limit. Waves without one share that of the fleet.
    pub fn failures_against(&self, wave: usize) -> usize {
        let limit_of = |wave: usize| self.input.waves[wave].strategy.max_failures.map(|_| wave);
        let failures = self.failures();
        let counted = failures.filter(|(one, _)| limit_of(one.wave) == limit_of(wave));
        counted.count()
    }

    pub fn position(&self, cluster: &str) -> Option<usize> {
        self.members.iter().position(|one| one.name == cluster)
    }

    pub fn apply(&mut self, index: usize, event: MemberEvent, now: Timestamp) {
        self.change(index, event, now);
        // A blocked cluster has no run yet, and a fleet that has stopped must start none.
        if self.is_stopped() {
            for member in &mut self.members {
                if member.state == MemberState::Blocked {
                    member.set(MemberState::Pending, now);
                }
            }
        }
        self.time_soak(index);
    }

    /// Sets the end of the soak in this cluster's wave. It counts from the end of the wave's last
    /// run, so a further run begins it again, and the retry of a failed check does not.
    fn time_soak(&mut self, index: usize) {
        let Some(seconds) = self.wave_of(index).strategy.soak_seconds else {
            return;
        };
        let wave = self.members[index].wave;
        let members = || self.members.iter().filter(|one| one.wave == wave);
        let has_work = members().any(|one| one.state == MemberState::Pending || one.is_under_way());
        let ended = members().map(|one| one.completed_at.max(one.started_at));
        let ended = ended.max().flatten().filter(|_| !has_work);
        for member in self.members.iter_mut().filter(|one| one.wave == wave) {
            if let MemberState::WaveSoak { until } = &mut member.state {
                *until = ended.map(|at| at.plus(Duration::from_secs(seconds)));
            }
        }
    }

    fn change(&mut self, index: usize, event: MemberEvent, now: Timestamp) {
        let (soaking, soaked) = (self.soaking(index, now), self.soaked(index));
        let allowed = self.input.progress_deadline(self.wave_of(index)).unwrap_or(0);
        let member = &mut self.members[index];
        match event {
            MemberEvent::Turn(run) => member.begin(run, now),
            MemberEvent::Start(start) => self.on_start(index, start, now),
            MemberEvent::Approved => {
                if let MemberState::Changed(change) = &member.state {
                    member.plan = Some(change.plan.clone());
                    member.set(MemberState::Pending, now);
                }
            }
            MemberEvent::Rejected(by) => {
                member.fail(&format!("not started: its changed plan was rejected by {by}"), now);
            }
            MemberEvent::End(ChildEnd::Worse(summary)) => {
                member.worse = Some(shortened(&summary));
                self.change(index, MemberEvent::End(ChildEnd::Completed), now);
            }
            MemberEvent::End(ChildEnd::Completed) if member.is_outdated => {
                member.reached = Milestone::Nothing;
                member.enter(MemberState::Pending, now);
            }
            MemberEvent::End(ChildEnd::Completed) => {
                member.reached = Milestone::RunCompleted;
                member.completed_at = Some(now);
                member.enter(soaking, now);
            }
            MemberEvent::End(ChildEnd::Outage(outage)) => {
                member.reached =
                    if member.is_outdated { Milestone::Nothing } else { Milestone::RunCompleted };
                member.completed_at = Some(now);
                member.fail(&format!("its run has left an outage: {outage}"), now);
            }
            MemberEvent::End(ChildEnd::Failed(error)) => {
                member.reached = Milestone::Nothing;
                member.fail(&format!("its run failed: {error}"), now);
            }
            MemberEvent::End(ChildEnd::Cancelled) => {
                member.reached = Milestone::Nothing;
                member.fail("its run was cancelled", now);
            }
            MemberEvent::End(ChildEnd::Overdue) => {
                let allowed = format_duration(Duration::from_secs(allowed));
                member.fail(&format!("its run did not end within {allowed}"), now);
            }
            MemberEvent::Check(MemberHealth::Healthy(_)) if member.is_under_way() => {
                member.enter(soaked, now);
            }
            MemberEvent::Check(MemberHealth::Healthy(_)) => member.enter(MemberState::Done, now),
            MemberEvent::Check(MemberHealth::Unhealthy(why)) => {
                member.fail(&format!("unhealthy after its soak time: {why}"), now);
            }
            MemberEvent::Recheck(MemberHealth::Unhealthy(why)) => member.relapse(&why, now),
            MemberEvent::Recheck(MemberHealth::Healthy(_)) | MemberEvent::CheckDue => {}
            MemberEvent::NoAnswer(why) => {
                member.forget_unstarted_run();
                member.fail(&format!("no answer: {why}"), now);
            }
            MemberEvent::Withdrawn => {
                member.run = member.earlier_runs.pop();
                member.reached = Milestone::Nothing;
                member.enter(MemberState::Pending, now);
            }
            MemberEvent::Withdrawal(withdrawal) => member.withdrawal = Some(withdrawal),
            MemberEvent::HandedOver(withdrawal) => {
                member.withdrawal = Some(withdrawal);
                let never_began = withdrawal == Withdrawal::Ended && member.forget_unstarted_run();
                if never_began || withdrawal == Withdrawal::Cancelled {
                    member.reached = Milestone::Nothing;
                    member.enter(MemberState::Pending, now);
                }
            }
        }
    }

    fn on_start(&mut self, index: usize, start: ChildStart, now: Timestamp) {
        let running = self.running(index, now);
        let (soaking, soaked) = (self.soaking(index, now), self.soaked(index));
        let member = &mut self.members[index];
        member.is_outdated = matches!(&start, ChildStart::Adopted(it) if it.is_outdated);
        match start {
            ChildStart::Started => {
                member.reached = Milestone::RunOpen;
                member.enter(running, now);
            }
            ChildStart::Adopted(adoption) => {
                member.run = Some(adoption.run);
                member.reached = Milestone::RunOpen;
                member.enter(running, now);
            }
            ChildStart::Refused(why) => {
                member.forget_unstarted_run();
                member.fail(&format!("not started: {why}"), now);
            }
            ChildStart::AtTarget(why) => {
                member.forget_unstarted_run();
                member.at_target = Some(shortened(&why));
                member.reached = Milestone::RunCompleted;
                // What one of its runs has changed is soaked and checked.
                let has_run = member.run.is_some();
                member.enter(if has_run { soaking } else { soaked }, now);
            }
            ChildStart::Changed(change) => {
                member.forget_unstarted_run();
                member.enter(MemberState::Changed(change), now);
            }
            ChildStart::Blocked(blockage) => {
                member.forget_unstarted_run();
                if member.is_under_way() {
                    member.set(MemberState::Blocked, now);
                    let why = shortened(&blockage.why);
                    member.blockage = Some(Blockage { why, ..blockage });
                }
            }
        }
    }

    /// Returns the cluster's position, or why the override does not apply.
    pub fn apply_override(
        &mut self,
        wanted: &ClusterOverride,
        now: Timestamp,
    ) -> Result<usize, String> {
        let name = &wanted.cluster;
        let index =
            self.position(name).ok_or_else(|| format!("the fleet has no cluster {name}"))?;
        let resumed = match self.members[index].reached {
            Milestone::Nothing => MemberState::Pending,
            Milestone::RunOpen => self.running(index, now),
            Milestone::RunCompleted => self.soaking(index, now),
        };
        let member = &mut self.members[index];
        let state = match (wanted.action, &member.state) {
            (_, MemberState::Done) => return Err(format!("cluster {name} is done")),
            (ClusterAction::Skip, MemberState::Skipped { .. }) => {
                return Err(format!("cluster {name} is already skipped"));
            }
            (ClusterAction::Skip, _) => {
                MemberState::Skipped { by: wanted.by.clone(), reason: shortened(&wanted.reason) }
            }
            (ClusterAction::Retry, _) if member.is_being_cancelled() => {
                return Err(format!("the run of cluster {name} is still being cancelled"));
            }
            (ClusterAction::Retry, MemberState::Failed { .. } | MemberState::Skipped { .. }) => {
                member.withdrawal = None;
                member.is_excused = false;
                resumed
            }
            (ClusterAction::Retry, MemberState::Blocked) => {
                if let Some(blockage) = &mut member.blockage {
                    blockage.check_at = now;
                }
                MemberState::Blocked
            }
            (ClusterAction::Retry, _) => return Err(format!("cluster {name} has not failed")),
        };
        member.skipped_blockage = member.blockage.as_ref().map(|it| it.why.clone());
        member.forget_unstarted_run();
        member.set(state, now);
        self.time_soak(index);
        Ok(index)
    }

    pub fn accept_failures(&mut self) {
        for member in &mut self.members {
            if let MemberState::Failed { is_accepted } = &mut member.state {
                *is_accepted = true;
            }
            member.is_excused |= member.is_skipped();
        }
    }

    fn wave_of(&self, index: usize) -> &FleetWave {
        &self.input.waves[self.members[index].wave]
    }

    fn running(&self, index: usize, now: Timestamp) -> MemberState {
        let seconds = self.input.progress_deadline(self.wave_of(index));
        MemberState::Running {
            deadline: seconds.map(|seconds| now.plus(Duration::from_secs(seconds))),
        }
    }

    /// The state of a cluster after its own `minSuccessTime`.
    fn soaked(&self, index: usize) -> MemberState {
        let soak = self.wave_of(index).strategy.soak_seconds;
        soak.map_or(MemberState::Done, |_| MemberState::WaveSoak { until: None })
    }

    fn soaking(&self, index: usize, now: Timestamp) -> MemberState {
        match self.input.strategy.min_success_seconds {
            0 => self.soaked(index),
            seconds => MemberState::Soaking { until: now.plus(Duration::from_secs(seconds)) },
        }
    }
}

impl MemberProgress {
    /// Whether it takes one of the places that `maxConcurrency` allows.
    pub fn is_under_way(&self) -> bool {
        matches!(
            self.state,
            MemberState::Starting
                | MemberState::Changed(_)
                | MemberState::Blocked
                | MemberState::Running { .. }
                | MemberState::Soaking { .. }
        )
    }

    /// Whether it has had its turn, and the fleet still waits for its outcome.
    pub fn is_unsettled(&self) -> bool {
        self.is_under_way() || matches!(self.state, MemberState::WaveSoak { .. })
    }

    pub fn is_counted_failure(&self) -> bool {
        self.state == MemberState::Failed { is_accepted: false }
    }

    /// Whether its plan is no longer the one that the fleet's plan showed.
    pub fn has_changed_plan(&self) -> bool {
        self.plan.is_some() || matches!(self.state, MemberState::Changed(_))
    }

    pub fn is_skipped(&self) -> bool {
        matches!(self.state, MemberState::Skipped { .. })
    }

    /// Whether it is overdue or skipped, but its run goes on and so keeps its place. That lasts
    /// until the run ends, or a person approves the failure gate.
    pub(super) fn keeps_place(&self) -> bool {
        let is_left_out = self.is_skipped() && self.withdrawal == Some(Withdrawal::GoesOn);
        let counts = self.is_counted_failure() || is_left_out && !self.is_excused;
        counts && self.open_run().is_some()
    }

    pub(super) fn is_being_cancelled(&self) -> bool {
        let was_cancelled =
            matches!(self.withdrawal, Some(Withdrawal::Cancelled | Withdrawal::Stopped));
        was_cancelled && self.open_run().is_some()
    }

    /// Its run, unless the fleet has seen that end.
    pub fn open_run(&self) -> Option<RunId> {
        let may_be_open = self.reached == Milestone::RunOpen || self.state == MemberState::Starting;
        self.run.filter(|_| may_be_open)
    }

    /// A paused fleet records a turn late, maybe after a skip.
    fn begin(&mut self, run: RunId, now: Timestamp) {
        use MemberState::{Blocked, Changed, Pending, Starting};
        if matches!(self.state, Pending | Starting | Changed(_) | Blocked) {
            self.forget_unstarted_run();
            self.turns += 1;
            self.earlier_runs.extend(self.run.replace(run));
            self.started_at = Some(now);
            self.set(MemberState::Starting, now);
        }
    }

    /// Returns whether it had one.
    fn forget_unstarted_run(&mut self) -> bool {
        let is_starting = self.state == MemberState::Starting;
        if is_starting {
            self.run = self.earlier_runs.pop();
        }
        is_starting
    }

    /// Only a person changes the state of a cluster that is settled.
    fn enter(&mut self, state: MemberState, now: Timestamp) {
        if self.is_unsettled() {
            self.set(state, now);
        }
    }

    fn fail(&mut self, why: &str, now: Timestamp) {
        if self.is_unsettled() {
            self.last_failure = Some(shortened(why));
            self.set(MemberState::Failed { is_accepted: false }, now);
        }
    }

    fn relapse(&mut self, why: &str, now: Timestamp) {
        if self.state == MemberState::Done {
            self.has_relapsed = true;
            self.last_failure = Some(shortened(&format!("unhealthy at a later check: {why}")));
            self.set(MemberState::Failed { is_accepted: false }, now);
        }
    }

    fn set(&mut self, state: MemberState, now: Timestamp) {
        if !matches!(state, MemberState::Blocked | MemberState::Starting) {
            self.blockage = None;
        }
        self.state = state;
        let is_finished = !self.is_unsettled() && self.state != MemberState::Pending;
        self.finished_at = is_finished.then_some(now);
    }
}

/// One line of limited length.
fn shortened(text: &str) -> String {
    let mut line = String::new();
    for part in text.lines().filter(|part| !part.trim().is_empty()) {
        if line.ends_with(|last: char| !".:;,".contains(last)) {
            line.push(';');
        }
        for word in part.split_whitespace() {
            line.extend((!line.is_empty()).then_some(' '));
            line.push_str(word);
        }
    }
    match line.char_indices().nth(REASON_LIMIT) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}
