//! The one fold of a run's history, for the commands, the page, the metrics and the notifications.

use std::collections::BTreeMap;

use windlass_activities::alerts::AlertNote;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::check::is_line_of;
use windlass_activities::fleet::Blockage;
use windlass_activities::meaning::Harm;
use windlass_activities::openshift::recheck::{self, RecheckReport};
use windlass_activities::overtaken::OVERTAKEN;
use windlass_activities::preflight::{Preflight, table};
use windlass_activities::recorder::{ClusterChanges, Hold};
use windlass_activities::update::watch::WatchLog;
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{
    CommandId, Event, Observation, OpenCommand, Progress, Record, RunId, Timestamp,
};
use windlass_workflows::fleet::{FleetHistory, MemberProgress};
use windlass_workflows::login::LoginEnd;
use windlass_workflows::stops::marks_finishing;
use windlass_workflows::{PlacedStep, PlannedStep, WINDOW_SIGNAL};

use crate::report::cause::Situation;
use crate::report::consent::PlanConsent;
use crate::report::hints::Hints;
use crate::report::interference::Interference;
use crate::report::watch::WatchStatus;
use crate::run::answers::GateAnswers;
use crate::run::first_approval::FirstApproval;
use crate::run::fleet_input::new_fleet_history;
use crate::run::nodes::{NodeMove, RecordedNodes};
use crate::run::note::Note;
use crate::run::open_pool::{open_pool_advice, pause_command, pool_in_doubt};
use crate::run::overtaken::Rest;
use crate::run::plan_signal::plan_in;
use crate::run::planned_outage;
use crate::run::recheck::RecheckLog;
use crate::run::recorded::{ObstacleKind, Overtaking, fleet_of, is_ended_login, over_clause};
use crate::run::standing::{RunOwner, RunStanding};
use crate::run::told::Told;
use crate::run::worse::WorseLog;

/// One run, with its latest progress and its planned steps.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct RunModel {
    /// Without the reports of its preflights.
    pub view: RunView,
    /// The workflow's status line.
    pub status: Option<String>,
    pub progress: Vec<Progress>,
    /// Without their requests.
    pub planned: Vec<PlannedStep>,
    /// The planned steps that wait for a window.
    pub placements: Vec<PlacedStep>,
    /// How many nodes each pool had when the run was planned.
    pub planned_pools: BTreeMap<String, usize>,
    pub nodes: RecordedNodes,
    /// Those of the latest record.
    pub node_moves: Vec<(String, NodeMove)>,
    /// The newest release in the cluster's own history.
    pub accepted_release: Option<String>,
    /// When it last recorded a change of its cluster.
    pub observed_at: Option<Timestamp>,
    /// The latest one.
    pub note: Option<Note>,
    /// The latest first.
    pub interference: Vec<Interference>,
    pub alerts: Vec<AlertNote>,
    pub rechecks: RecheckLog,
    pub worse: WorseLog,
    /// The cluster's stops that bear on it, beyond its own pause or cancel.
    pub stops: Vec<Stop>,
    /// It finishes half-done work, so no freeze bears on it.
    pub passes_freezes: bool,
    /// When its last runner's login ends, if that is near.
    pub login_end: Option<Timestamp>,
    /// When it last got a new login or runner. `None` from an adoption until it has one.
    pub login_since: Option<Timestamp>,
    /// The plan's warning about alerts.
    pub alerts_in_plan: Option<String>,
    /// What last delayed a node or an operator, and when that was recorded.
    pub last_hold: Option<(Timestamp, Hold)>,
    /// Those that still wait for a second one.
    pub first_approvals: Vec<FirstApproval>,
    pub answers: GateAnswers,
    /// Who had approved a gate before the approval that decided it, by gate.
    pub co_approvers: BTreeMap<String, Vec<String>>,
    pub consent: PlanConsent,
    /// If it is a fleet.
    pub fleet: Option<FleetHistory>,
    /// Empty unless it is a watch.
    pub watch: WatchLog,
    pub hints: Hints,
    /// Whether a runner has it, or tries to. Its history does not show that.
    pub is_driven: bool,
    pub obstacle: Option<Obstacle>,
    /// Set only in the process that drives it.
    pub is_replica_full: bool,
    /// Set only where the cluster was asked. See [`Self::on_standing`].
    pub standing: Option<RunStanding>,
    pub viewpoint: Viewpoint,
    /// Whether the cluster has shown that, after the run had ended in an outage.
    pub is_outage_over: bool,
    /// What the cluster has shown to be over, while the open run stands still.
    pub harms_over: Vec<Harm>,
    /// Whether the cluster has failed to show that, or has taken too long.
    pub are_harms_unchecked: bool,
    /// Whether the cluster shows a network outage that people have begun, and the history lacks.
    pub has_foreign_outage: bool,
    /// Set only where the cluster was asked. See [`Self::overtaking`].
    pub found_overtaking: Option<Overtaking>,
    pub rest: Option<Rest>,
    /// Whether it was cancelled while it was held as overtaken.
    pub ends_overtaken: bool,
}

/// What else decides which commands work for its reader. The default is the run's own journal.
#[derive(Clone, Default)]
pub struct Viewpoint {
    /// Where the run stands for the reader's journal, if its history is from a replica.
    pub visited: Option<RunStanding>,
    /// Whether a runner has that journal.
    pub is_journal_busy: bool,
    /// Whether that runner is about to fetch the run's lost steps.
    pub is_catching_up: bool,
    /// Whether a command can ask the reader.
    pub has_terminal: bool,
    /// The run that is open on the cluster of this ended one.
    pub later_run: Option<RunId>,
}

/// Why a runner can't drive a run.
#[derive(Clone)]
pub struct Obstacle {
    pub kind: ObstacleKind,
    pub text: String,
    /// When that became known.
    pub since: Timestamp,
}

impl RunModel {
    pub fn new(view: RunView) -> Self {
        Self::with_hints(view, Hints::default())
    }

    pub fn with_hints(view: RunView, hints: Hints) -> Self {
        Self {
            fleet: new_fleet_history(&view.state),
            consent: PlanConsent::of_new(&view),
            view,
            status: None,
            watch: WatchLog::default(),
            progress: Vec::new(),
            planned: Vec::new(),
            placements: Vec::new(),
            planned_pools: BTreeMap::new(),
            nodes: RecordedNodes::default(),
            node_moves: Vec::new(),
            accepted_release: None,
            observed_at: None,
            note: None,
            interference: Vec::new(),
            alerts: Vec::new(),
            rechecks: RecheckLog::default(),
            worse: WorseLog::default(),
            stops: Vec::new(),
            passes_freezes: false,
            login_end: None,
            login_since: None,
            alerts_in_plan: None,
            last_hold: None,
            first_approvals: Vec::new(),
            co_approvers: BTreeMap::new(),
            answers: GateAnswers::default(),
            hints,
            is_driven: true,
            obstacle: None,
            is_replica_full: false,
            standing: None,
            viewpoint: Viewpoint::default(),
            is_outage_over: false,
            harms_over: Vec::new(),
            are_harms_unchecked: false,
            has_foreign_outage: false,
            found_overtaking: None,
            rest: None,
            ends_overtaken: false,
        }
    }

    /// Takes in what the cluster's lease says. The changes of another journal's run are not this
    /// one's to revert, and may be gone.
    pub fn on_standing(&mut self, standing: RunStanding, now: Timestamp) {
        if matches!(standing.owner, RunOwner::Other { .. }) {
            self.view.state.held.clear();
        }
        if standing.is_taken_over() && standing.end.is_none() && self.view.state.ended.is_none() {
            self.on_obstacle(standing.summary(), now);
        }
        self.standing = Some(standing);
    }

    /// Whether a runner is sure to hold its lease. A server may hold none for a paused or parked run.
    pub fn is_claimed(&self) -> bool {
        self.is_driven && self.obstacle.is_none() && !self.view.state.is_suspended()
    }

    /// Whether the run has another owner, or has ended without this journal.
    pub fn is_old_copy(&self) -> bool {
        let is_old = |it: &RunStanding| it.is_taken_over() || it.ended_elsewhere().is_some();
        self.standing.as_ref().is_some_and(is_old)
    }

    /// Applies the next record; ignores duplicates.
    pub fn apply(&mut self, record: &Record) -> bool {
        if record.seq < self.view.state.next_seq {
            return false;
        }
        let awaited_window = self.awaits_window();
        if matches!(record.event, Event::CancelRequested { .. }) {
            self.ends_overtaken = self.view.state.is_overtaken();
        }
        self.view.apply(record);
        self.node_moves.clear();
        if matches!(record.event, Event::ActivityScheduled { .. }) {
            self.harms_over.clear();
        }
        // A workflow says that it waits, but not that the wait is over.
        if awaited_window && !self.awaits_window() {
            self.status = None;
        }
        if let Some(observation) = Observation::of(&record.event)
            && let Some(mut changes) = observation.read::<ClusterChanges>(ClusterChanges::KIND)
        {
            if let Some(hold) = changes.holds.pop() {
                self.last_hold = Some((record.at, hold));
            }
            if let Some(hop) = changes.hop {
                self.accepted_release = Some(hop.version);
            }
            self.node_moves = self.nodes.record(changes.nodes, record.at, changes.at);
            self.observed_at = Some(record.at);
        }
        if let Some(note) = Note::of(record) {
            self.note = Some(note);
        }
        if let Event::ActivityCompleted { command, .. } = record.event {
            self.forget_report(command);
        }
        if let Some(fleet) = &mut self.fleet {
            fleet.apply(record);
        }
        if let Some(told) = Told::of(&record.event) {
            self.on_stops(told.stops().cloned().collect());
        } else if marks_finishing(&record.event) {
            self.passes_freezes = true;
            self.on_stops(self.stops.clone());
        }
        self.follow_login(record);
        self.consent.apply(record);
        self.watch.apply(record);
        self.rechecks.apply(record);
        self.worse.apply(record);
        Interference::collect(&mut self.interference, record);
        AlertNote::collect(&mut self.alerts, &record.event);
        self.answers.apply(record, &self.first_approvals);
        if let Event::GateApproved { gate, .. } = &record.event {
            let earlier = self.first_approvals.iter();
            let earlier = earlier.filter(|first| first.subject.is_of_gate(gate));
            let names = earlier.map(|first| first.by.clone()).collect();
            self.co_approvers.insert(gate.clone(), names);
        }
        FirstApproval::collect(&mut self.first_approvals, &record.event, &self.view.state);
        if let Some(fleet) = &self.fleet {
            self.first_approvals.retain(|first| !first.is_left_behind(&fleet.progress));
        }
        if let Some(mut plan) = plan_in(&record.event) {
            for step in &mut plan.steps {
                step.requests = Vec::new();
            }
            // A copy has no spare room. The allocator would not shrink the list by less than half.
            self.planned = plan.steps.as_slice().into();
            self.placements = plan.placements;
            let pools = plan.nodes.into_iter();
            self.planned_pools = pools.map(|(pool, nodes)| (pool, nodes.len())).collect();
            let mut warnings = plan.warnings.into_iter();
            self.alerts_in_plan = warnings.find(|line| is_line_of(table::ALERTS.id, line));
        }
        let Self { view, progress, .. } = self;
        // A failed or interrupted attempt is no longer waiting.
        let runs = |step: &StepView| matches!(step.state, StepState::Running | StepState::InDoubt);
        progress.retain(|progress| view.step(progress.command).is_some_and(runs));
        true
    }

    /// The same for a view that never asks the cluster, and so must not forget what a hold has said.
    pub fn apply_live(&mut self, record: &Record) -> bool {
        if matches!(record.event, Event::CancelRequested { .. }) {
            self.is_outage_over |= self.is_harm_over(Harm::NetworkOutage);
        }
        self.apply(record)
    }

    /// Takes in the approvals that were withdrawn before its fleet started it. Only the fleet's
    /// history has those.
    pub fn learn_from_fleet<'a>(&mut self, model_of: impl FnOnce(RunId) -> Option<&'a Self>) {
        let Some(fleet) = fleet_of(&self.view.by).and_then(model_of) else {
            return;
        };
        let mut members = fleet.fleet.iter().flat_map(|it| &it.progress.members);
        if let Some(member) = members.find(|it| it.run == Some(self.view.state.run)) {
            self.answers.inherit(&fleet.answers, &member.name);
        }
    }

    pub fn on_stops(&mut self, mut stops: Vec<Stop>) {
        stops.retain(|stop| !self.passes_freezes || stop.kind != StopKind::Freeze);
        self.stops = stops;
    }

    fn follow_login(&mut self, record: &Record) {
        if let Some(login) = LoginEnd::of(&record.event) {
            self.login_end = login.ends;
            self.login_since = Some(record.at);
        } else if matches!(record.event, Event::RunResumed { .. }) {
            self.login_since = Some(record.at);
        } else if matches!(record.event, Event::RunAdopted { .. }) {
            self.login_since = None;
        }
    }

    pub(crate) fn awaits_window(&self) -> bool {
        let mut open = self.view.state.open.values();
        open.any(|it| matches!(it, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL))
    }

    /// A preflight's report is most of a waiting run's history, and only the journal's readers show it.
    fn forget_report(&mut self, command: CommandId) {
        let mut steps = self.view.steps.iter_mut();
        if let Some(step) = steps.rfind(|step| step.command == command)
            && matches!(&step.kind, StepKind::Activity { name, .. } if name == Preflight::NAME.as_str())
        {
            step.output = None;
        }
    }

    pub fn on_progress(&mut self, progress: &Progress) {
        self.progress.retain(|known| known.command != progress.command);
        self.progress.push(progress.clone());
    }

    /// An obstacle whose text changes is still the same one.
    pub fn on_obstacle(&mut self, why: Option<String>, now: Timestamp) {
        let since = self.obstacle.take().map_or(now, |known| known.since);
        self.obstacle = why.map(|text| Obstacle { kind: ObstacleKind::of(&text), text, since });
    }

    /// Those of its stops that have not ended.
    pub fn stops_at(&self, now: Timestamp) -> impl Iterator<Item = &Stop> {
        let is_open = self.view.state.ended.is_none();
        self.stops.iter().filter(move |stop| is_open && !stop.has_expired(now))
    }

    /// Whether it has ended because it was overtaken, so that the commands in its history are outdated.
    pub fn has_outdated_advice(&self) -> bool {
        let mut errors = self.view.steps.iter().filter_map(|it| it.error.as_ref());
        self.ends_overtaken || errors.any(|it| it.code == OVERTAKEN)
    }

    /// Why it is held, or will be before its next step.
    pub fn overtaking(&self) -> Option<Overtaking> {
        Overtaking::of_run(&self.view.state).or_else(|| self.found_overtaking.clone())
    }

    /// Whether the cluster has shown that, although the open run's history still has the harm.
    pub(crate) fn is_harm_over(&self, harm: Harm) -> bool {
        let is_named = |seen: Overtaking| seen.has(over_clause(harm));
        self.harms_over.contains(&harm) || self.overtaking().is_some_and(is_named)
    }

    pub fn obstacle(&self) -> Option<&str> {
        Some(&self.obstacle.as_ref()?.text)
    }

    /// Whether its obstacle is an API outage that the current step has planned.
    pub fn is_in_planned_outage(&self, now: Timestamp) -> bool {
        let Some(Obstacle { kind, text, since }) = &self.obstacle else {
            return false;
        };
        let has_one_master = self.planned_pools.get("master") == Some(&1);
        *kind == ObstacleKind::Cluster
            && !is_ended_login(text)
            && self.is_driven
            && !self.is_old_copy()
            && planned_outage::ends(&self.view, has_one_master, *since).is_some_and(|it| now < it)
    }

    /// For a runner before 0.8 that is cut off in a round, and so can't close its pool.
    pub fn cut_off_warning(&self) -> Option<String> {
        let kind = self.obstacle.as_ref()?.kind;
        let is_cut_off = matches!(kind, ObstacleKind::Cluster | ObstacleKind::SilentRunner);
        if !is_cut_off || !self.is_driven || self.is_old_copy() {
            return None;
        }
        let warning = open_pool_advice(&self.view.state, None)?;
        let command = pause_command(&pool_in_doubt(&self.view.state)?);
        Some(self.hints.complete(&format!("{warning}; to pause it: `{command}`")))
    }

    pub fn at(&self, now: Timestamp) -> Situation<'_> {
        Situation {
            view: &self.view,
            progress: &self.progress,
            planned: &self.planned,
            placements: &self.placements,
            stops: &self.stops,
            has_blocker: self.next_blocker().is_some(),
            now,
        }
    }

    /// `None` unless it is an open watch.
    pub fn watch_status(&self, now: Timestamp) -> Option<WatchStatus<'_>> {
        if self.view.state.ended.is_some() {
            return None;
        }
        Some(WatchStatus {
            situation: self.at(now),
            log: &self.watch,
            stage: self.watch.stage.as_ref()?,
            is_driven: self.is_driven,
            obstacle: self.obstacle(),
            last_look: None,
        })
    }

    /// The failed clusters of a fleet that goes on, until a person has dealt with them.
    pub fn failed_clusters(&self) -> impl Iterator<Item = (&MemberProgress, &str)> {
        let state = &self.view.state;
        let open = self.fleet.iter().filter(|_| state.ended.is_none() && !state.cancelling);
        open.flat_map(|fleet| fleet.progress.failures())
    }

    /// The clusters that are blocked at their turn, in a fleet that goes on.
    pub fn blocked_clusters(&self) -> impl Iterator<Item = (&MemberProgress, &Blockage)> {
        let state = &self.view.state;
        let open = self.fleet.iter().filter(|_| state.ended.is_none() && !state.cancelling);
        open.flat_map(|fleet| fleet.progress.blockages())
    }

    /// `None` once the run takes no further step.
    pub fn last_recheck(&self) -> Option<&RecheckReport> {
        let state = &self.view.state;
        let goes_on = state.ended.is_none() && !state.cancelling && !self.is_old_copy();
        self.rechecks.report.as_ref().filter(|_| goes_on && self.overtaking().is_none())
    }

    /// What stands against any step ahead.
    pub fn blockers(&self) -> &[recheck::Obstacle] {
        self.last_recheck().map_or_default(|it| it.found.obstacles.as_slice())
    }

    /// The first finding against the very next step.
    pub fn next_blocker(&self) -> Option<&recheck::Obstacle> {
        let next = self.last_recheck()?.steps.first()?;
        self.blockers().iter().find(|it| it.step == *next)
    }
}
