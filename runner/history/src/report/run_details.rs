//! The facts behind `status` and `explain`.

use windlass_engine::journal::LockOwner;
use windlass_engine::{Registry, Timestamp};
use windlass_workflows::fleet::split_member_gate;

use crate::report::adviser::Adviser;
use crate::report::backups::IsMissing;
use crate::report::cause::Situation;
use crate::report::fleet::FleetTable;
use crate::report::interference::Interference;
use crate::report::progress::ClusterProgress;
use crate::report::run_option::RunOption;
use crate::report::suggestion::Suggestion;
use crate::report::unfinished::Alarm;
use crate::report::watch::WatchStatus;
use crate::report::{change, person, recheck, stop};
use crate::run::elsewhere::RunElsewhere;
use crate::run::first_approval::{ApprovalSubject, FirstApproval};
use crate::run::forgotten_freeze::way_past_run;
use crate::run::model::RunModel;
use crate::run::needs::Need;
use crate::run::recorded::is_about_findings;
use crate::run::replica::ReplicaStatus;
use crate::run::state::RunState;

/// A run's model, and what only these two show.
pub struct RunDetails<'a> {
    pub run: &'a RunModel,
    pub worker: Option<&'a LockOwner>,
    pub registry: &'a Registry,
    pub replica: Option<&'a ReplicaStatus>,
    /// The clusters, if the run is a fleet.
    pub fleet: Option<FleetTable>,
    /// When a watch last saw its cluster, if this machine knows.
    pub last_look: Option<Timestamp>,
    /// What other runs have left unfinished on its cluster.
    pub other_alarms: Vec<Alarm>,
    /// Set if only its replica was read.
    pub elsewhere: Option<&'a RunElsewhere>,
    /// Which files of the run's backups this machine lacks.
    pub is_missing: IsMissing,
    pub now: Timestamp,
}

impl<'a> RunDetails<'a> {
    pub fn new(run: &'a RunModel, registry: &'a Registry, now: Timestamp) -> Self {
        Self {
            run,
            worker: None,
            registry,
            replica: None,
            fleet: None,
            last_look: None,
            other_alarms: Vec::new(),
            elsewhere: None,
            is_missing: |_| false,
            now,
        }
    }

    pub fn state(&self) -> RunState {
        self.run.state_at(self.now)
    }

    pub fn situation(&self) -> Situation<'a> {
        self.run.at(self.now)
    }

    pub fn progress(&self) -> ClusterProgress {
        ClusterProgress::of(self.run, self.now)
    }

    /// What must be finished on its cluster.
    pub fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = Alarm::of(self.run, self.now);
        Alarm::add_others(&mut alarms, &self.other_alarms);
        alarms
    }

    /// `None` unless the run is an open watch.
    pub fn watch_status(&self) -> Option<WatchStatus<'a>> {
        Some(WatchStatus { last_look: self.last_look, ..self.run.watch_status(self.now)? })
    }

    /// Why the replica does not work, if changes wait for it.
    pub(super) fn required_replica_error(&self) -> Option<&str> {
        let replica = self.replica.filter(|it| it.required)?;
        replica.state.error.as_deref()
    }

    /// Says how old the record of its pauses is, unless a worker watches them.
    pub fn age_of_pauses(&self) -> Option<String> {
        let state = &self.run.view.state;
        let is_watched =
            self.run.is_driven && self.run.obstacle().is_none() && state.ended.is_none();
        change::age_of_pauses(state).filter(|_| !is_watched)
    }

    /// One line for each question that has one of its two approvals.
    pub fn approval_lines(&self) -> Vec<String> {
        let line = |first: &FirstApproval| {
            let FirstApproval { subject, by, .. } = first;
            let tally = first.tally();
            format!("{subject} has {tally}: {by}; another approver gives the next in the same way")
        };
        let given = self.run.first_approvals.iter();
        let open = given.filter(|first| !self.is_past(&first.subject));
        open.map(line).collect()
    }

    /// One line for each gate to come whose approval was withdrawn. An open gate has that as a fact.
    pub(super) fn withdrawal_lines(&self) -> Vec<String> {
        let state = &self.run.view.state;
        let is_to_come = |name: &String| {
            state.ended.is_none()
                && !is_about_findings(name)
                && state.open_gates().all(|open| open != name)
                && !self.is_past(&ApprovalSubject::Ahead { name: name.clone() })
        };
        let withdrawals = self.run.answers.withdrawals();
        withdrawals
            .filter(|(gate, _)| is_to_come(gate))
            .map(|(gate, it)| format!("gate {gate} in advance: withdrawn {}", it.text))
            .collect()
    }

    /// Whether it is about a cluster of this fleet that has had its turn. Its run asks anew.
    fn is_past(&self, subject: &ApprovalSubject) -> bool {
        let (ApprovalSubject::Ahead { name }, Some(fleet)) = (subject, &self.run.fleet) else {
            return false;
        };
        let cluster = split_member_gate(name).map(|(_, cluster)| cluster);
        let mut members = fleet.progress.members.iter();
        members.any(|one| {
            Some(one.name.as_str()) == cluster
                && (one.open_run().is_some() || one.finished_at.or(one.completed_at).is_some())
        })
    }

    /// What a person is needed for now. A fleet also has the need of its most urgent cluster.
    pub fn need(&self) -> Option<Need> {
        let of_cluster = self.fleet.as_ref().and_then(|fleet| fleet.need);
        self.own_need().or(of_cluster)
    }

    /// The run's own need, unless that is a blocked cluster and another cluster is more urgent.
    fn own_need(&self) -> Option<Need> {
        let is_outranked = self.fleet.as_ref().is_some_and(FleetTable::is_run_most_urgent);
        let need = self.run.need_at(self.now);
        need.filter(|need| *need != Need::ClusterBlocked || !is_outranked)
    }

    /// Whether it is a fleet that could go on, so that its clusters have the news.
    fn follows_clusters(&self) -> bool {
        self.fleet.is_some() && matches!(self.state(), RunState::Working | RunState::Waiting)
    }

    /// The state in a few words.
    pub fn label(&self) -> &'static str {
        match self.need().filter(|_| self.follows_clusters()) {
            Some(_) => "needs a person",
            None => recheck::state_label(self.run, self.state()),
        }
    }

    /// When a person is next needed, and for what.
    pub fn next_needed(&self) -> Option<String> {
        let fleet = self.fleet.as_ref();
        let fleet = fleet.filter(|_| self.follows_clusters() && self.own_need().is_none());
        let of_cluster = fleet.and_then(|fleet| fleet.next_needed.clone());
        of_cluster.or_else(|| person::next_needed(self.run, self.now))
    }

    /// A line for each need that [`Self::next_needed`] does not name.
    pub(super) fn further_needs(&self) -> Vec<String> {
        person::needs_beside(self.run, self.own_need(), self.now)
    }

    pub fn stop_lines(&self) -> Vec<String> {
        self.run.stops_at(self.now).map(stop::describe).collect()
    }

    pub(super) fn adviser(&self) -> Adviser<'a> {
        Adviser::of(self.run)
    }

    /// Adds the lift of each freeze. For another machine's run, it adds a pause and the way back.
    pub(super) fn fit_options(&self, options: &mut Vec<RunOption>) {
        let adviser = self.adviser();
        if adviser.is_away() {
            options.splice(..0, adviser.option(Suggestion::Pause, "holds the run"));
            options.extend(way_back(&adviser));
        }
        let freezes = self.run.stops_at(self.now);
        let lifts = freezes.filter(|it| it.freezes_at(self.now));
        let lifts = lifts.filter_map(|freeze| {
            let effect = format!("lifts the freeze of {}", freeze.by);
            adviser.option(Suggestion::LiftFreeze(&freeze.id), &effect)
        });
        let past = way_past_run(self.run, self.now).map(RunOption::plain);
        options.splice(..0, lifts.chain(past));
    }

    /// One line for each temporary change that another actor has undone.
    pub fn interference_lines(&self) -> Vec<String> {
        let line = |one: &Interference| format!("interference: {}", one.line(&self.run.view.state));
        self.run.interference.iter().map(line).collect()
    }
}

/// The command that brings another machine's run, or the rest of this journal's, here.
fn way_back(adviser: &Adviser<'_>) -> Option<RunOption> {
    let command = adviser.fit(Suggestion::Resume)?;
    let effect = if command == Suggestion::CatchUp {
        "catches up from the replica, and continues the run"
    } else if command == Suggestion::TakeOver {
        "offers to take the run over"
    } else {
        "takes the run over"
    };
    // That of an ended copy is among its own options.
    adviser.option(command, effect).filter(|_| command != Suggestion::CloseCopy)
}
