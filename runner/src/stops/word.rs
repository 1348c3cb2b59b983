//! Compares a run's history with its cluster's list of stops. It has no I/O, and compares no clocks:
//! stops are told apart by their ids.

use std::collections::BTreeSet;

use windlass_cluster::lease::{MAX_STOP_TEXT, Stop, StopKind, StopList};
use windlass_engine::control::{Action, Request};
use windlass_engine::{Event, Json, Pause, Record, RunId, Timestamp};
use windlass_history::report::stop::describe;
use windlass_history::run::plan_signal::approval_in;
use windlass_history::run::recorded::{Decision, DecisionKind, Origin, obeying, persons_reason};
use windlass_history::run::told::Told;
use windlass_workflows::OVN_TO_SDN;
use windlass_workflows::stops::{Freezes, STOPS_SIGNAL};

use super::goal::{goal_of, pauses_goal, undone_by};

/// The sender of [`STOPS_SIGNAL`].
const AUTHOR: &str = "windlass";

/// What a run's history says of stops.
#[derive(Clone, Debug)]
pub(crate) struct RunWord {
    run: RunId,
    goal: String,
    /// Its plan says which stops its starter has seen. Until then no other run's stop holds it.
    has_plan: bool,
    /// Those of its pauses that the list must have, and its end.
    own: Vec<Stop>,
    /// Its own pauses that were in force when it was cancelled or ended.
    left: Vec<Stop>,
    /// The ids of the stops that it is paused for.
    obeyed: BTreeSet<String>,
    /// The ids of those that a person has lifted or overruled for this run.
    lifted: BTreeSet<String>,
    /// The freezes in spite of which a person has started it.
    passed: Vec<Stop>,
    told: Told,
    /// Its present pause, in the words in which that was given.
    pause: Option<Stop>,
    /// It was cancelled or rejected.
    pub(crate) is_ending: bool,
    pub(super) has_ended: bool,
}

impl RunWord {
    pub(crate) fn new(run: RunId) -> Self {
        Self {
            run,
            goal: String::new(),
            has_plan: false,
            own: Vec::new(),
            left: Vec::new(),
            obeyed: BTreeSet::new(),
            lifted: BTreeSet::new(),
            passed: Vec::new(),
            told: Told::default(),
            pause: None,
            is_ending: false,
            has_ended: false,
        }
    }

    pub(crate) fn of(run: RunId, history: &[Record]) -> Self {
        let mut word = Self::new(run);
        for record in history {
            word.apply(record.at, &record.event);
        }
        word
    }

    /// Returns whether the event bears on stops.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others do not")]
    pub(crate) fn apply(&mut self, at: Timestamp, event: &Event) -> bool {
        match event {
            Event::RunStarted { workflow, input, by, .. } => {
                self.goal = goal_of(workflow, input);
                if let Some(undone) = undone_by(workflow) {
                    let id = format!("rollback-{:#}", self.run);
                    self.own.push(Stop {
                        goal: Some(undone.to_owned()),
                        ..entry(id, StopKind::Rollback, self.run, by, workflow)
                    });
                }
            }
            Event::RunUnpaused { .. } => self.lift_pauses(),
            Event::SignalReceived { .. } => return self.on_signal(event),
            _ if event.ends_run() => {
                self.leave_pauses();
                self.has_ended = true;
            }
            _ => return Decision::of(event).is_some_and(|it| self.on_decision(at, &it)),
        }
        true
    }

    fn on_decision(&mut self, at: Timestamp, decision: &Decision) -> bool {
        match decision.kind {
            DecisionKind::Pause => self.on_pause(at, decision),
            DecisionKind::Cancel => {
                self.leave_pauses();
                self.on_end(StopKind::Cancel, decision);
            }
            DecisionKind::Reject { ends_run: true, .. } => self.on_end(StopKind::Reject, decision),
            DecisionKind::Reject { .. }
            | DecisionKind::Withdraw(_)
            | DecisionKind::Reschedule
            | DecisionKind::OverrideStep
            | DecisionKind::SkipCluster(_)
            | DecisionKind::RetryCluster => return false,
        }
        true
    }

    fn on_signal(&mut self, event: &Event) -> bool {
        if let Some(told) = Told::of(event) {
            self.told = told;
        } else if let Some(approval) = approval_in(event) {
            self.has_plan = true;
            self.lifted.extend(approval.overrules);
            self.passed = approval.despite_freezes;
            let mut rollback = self.own.iter_mut();
            let rollback = rollback.find(|stop| stop.kind == StopKind::Rollback);
            if let Some((stop, reason)) = rollback.zip(approval.reason) {
                stop.reason = cut(&reason);
            }
        } else {
            return false;
        }
        true
    }

    fn on_pause(&mut self, at: Timestamp, pause: &Decision) {
        let stop = self.new_pause(at, &pause.by, pause.reason.as_deref().unwrap_or_default());
        self.pause = Some(stop.clone());
        if let Origin::List(id) = &pause.origin {
            self.obeyed.insert(id.clone());
        } else if pause.is_for_list() {
            // A recovery gives a run its pause back.
            if !self.own.iter().any(|old| repeats(&stop, old)) {
                self.obeyed.insert(stop.id.clone());
                self.own.push(stop);
            }
        }
    }

    /// The run is no longer paused, but no one has lifted its pauses.
    fn leave_pauses(&mut self) {
        self.pause = None;
        self.obeyed.clear();
        let pauses = self.own.extract_if(.., |it| it.kind == StopKind::Pause);
        self.left.extend(pauses);
    }

    fn lift_pauses(&mut self) {
        // One `unpause` is enough after a command that was repeated.
        if let Some(pause) = self.pause.take() {
            let same = self.told.queued.iter().filter(|it| repeats(&pause, it));
            self.lifted.extend(same.map(|it| it.id.clone()));
        }
        self.lifted.append(&mut self.obeyed);
        self.own.retain(|stop| stop.kind != StopKind::Pause);
    }

    fn on_end(&mut self, kind: StopKind, end: &Decision) {
        if !std::mem::replace(&mut self.is_ending, true) && end.is_for_list() {
            let reason = end.reason.as_deref().unwrap_or_default();
            self.own.push(self.new_end(kind, &end.by, reason));
        }
    }

    /// `at` tells it from an earlier pause with the same words.
    pub(super) fn new_pause(&self, at: Timestamp, by: &str, reason: &str) -> Stop {
        let run = self.run;
        let hash = blake3::hash(format!("{run} {} {by} {reason}", at.as_micros()).as_bytes());
        let id = format!("pause-{}", &hash.to_hex()[..8]);
        Stop { goal: Some(self.goal.clone()), ..entry(id, StopKind::Pause, run, by, reason) }
    }

    /// A run has at most one, wherever it was given.
    pub(super) fn new_end(&self, kind: StopKind, by: &str, reason: &str) -> Stop {
        Stop {
            goal: Some(self.goal.clone()),
            ..entry(format!("cancel-{:#}", self.run), kind, self.run, by, reason)
        }
    }

    /// Its last pause or end, if a person gave that here.
    pub(super) fn newest_stop(&self) -> Option<&Stop> {
        self.own.last().filter(|it| it.kind != StopKind::Rollback)
    }

    /// The list with what this history has to add or take away. `now` is the cluster's time.
    pub(crate) fn amended(&self, list: &StopList, now: Timestamp) -> Vec<Stop> {
        let mut stops = list.stops.clone();
        stops.retain(|stop| !(stop.kind == StopKind::Pause && self.is_lifted(stop)));
        for stop in &mut stops {
            // Release 0.4 gives a pause no goal.
            if stop.pauses(self.run) && stop.goal.is_none() {
                stop.goal = Some(self.goal.clone());
            }
            stop.overruled |= stop.holds_goal(&self.goal) && self.lifted.contains(&stop.id);
            // A server lists a rollback before it gets the plan, which has the reason.
            if stop.reason == OVN_TO_SDN
                && let Some(own) = self.own.iter().find(|own| own.id == stop.id)
            {
                stop.reason.clone_from(&own.reason);
            }
        }
        let since = Some(Stop::date(now));
        let mut own = self.own.clone();
        // If the list has the run's end, it had these pauses too, and anyone may have lifted them.
        if own.iter().any(|it| it.ends(self.run) && list.get(&it.id).is_none()) {
            own.extend_from_slice(&self.left);
        }
        let own = own.into_iter().map(|stop| Stop { since, ..stop });
        // They have vanished with a lease that was deleted.
        let is_new_lease = self.told.freezes.lease != list.lease;
        let vanished = self.told.stops().filter(|stop| {
            is_new_lease && !stop.has_expired(now) && !self.lifted.contains(&stop.id)
        });
        for stop in own.chain(vanished.cloned()) {
            if list.get(&stop.id).is_none() {
                stops.push(stop);
            }
        }
        stops
    }

    /// Whether a person has lifted or overruled this stop for the run.
    fn is_lifted(&self, stop: &Stop) -> bool {
        self.lifted.contains(&stop.id)
    }

    /// Whether the run is paused for a stop that the list has, or must get.
    pub(crate) fn is_paused_on_list(&self) -> bool {
        !self.obeyed.is_empty()
    }

    /// The request for a cancel or rejection that the history lacks.
    pub(super) fn cancel_request(&self, stops: &[Stop]) -> Option<Request> {
        let end = self.unheard_end(stops)?;
        Some(Request {
            run: self.run,
            by: end.by.clone(),
            reason: Some(persons_reason(&end.reason)),
            what: Action::Cancel,
        })
    }

    /// A cancel or rejection that the history lacks.
    fn unheard_end<'a>(&self, stops: &'a [Stop]) -> Option<&'a Stop> {
        let is_open = !self.is_ending && !self.has_ended;
        stops.iter().find(|stop| is_open && stop.ends(self.run))
    }

    /// The stops for which the run must be paused, and that its history lacks.
    pub(crate) fn unheard_pauses(&self, stops: &[Stop], now: Timestamp) -> Vec<Stop> {
        let is_rival = |stop: &Stop| {
            let has_goal = stop.holds_goal(&self.goal) || pauses_goal(stop, &self.goal);
            self.has_plan && stop.run != Some(self.run) && has_goal
        };
        let holds = |stop: &&Stop| {
            (stop.pauses(self.run) || is_rival(stop))
                && !stop.has_expired(now)
                && !self.is_lifted(stop)
                && !self.obeyed.contains(&stop.id)
        };
        let is_open = !self.is_ending && !self.has_ended;
        stops.iter().filter(holds).filter(|_| is_open).cloned().collect()
    }

    /// The pause that its runner would take from the list next. A history that has lost its pause
    /// gets that back in these words, so that one `unpause` lifts it in both places.
    pub(crate) fn listed_pause(&self, stops: &[Stop], now: Timestamp) -> Option<Pause> {
        let mut unheard = self.unheard_pauses(stops, now).into_iter();
        let stop = unheard.find(|stop| stop.pauses(self.run))?;
        Some(Pause { reason: obeying(&stop.reason, &stop.id), by: stop.by, since: now })
    }

    /// Those that hold the run, or will. It is told of no others.
    pub(super) fn freezes(&self, stops: &[Stop], now: Timestamp) -> Vec<Stop> {
        let mut freezes = freezes(stops, now);
        freezes.retain(|freeze| !self.passed.iter().any(|it| is_same_freeze(it, freeze)));
        freezes
    }

    /// Whether the run knows of these freezes, and of no others.
    pub(crate) fn knows_freezes(&self, stops: &[Stop], now: Timestamp) -> bool {
        self.freezes(stops, now) == freezes(&self.told.freezes.freezes, now)
    }

    /// What holds the run or will, beyond what its state shows.
    pub(crate) fn other_stops(&self, list: &StopList, now: Timestamp) -> Vec<Stop> {
        let all = self.amended(list, now);
        let mut stops = self.freezes(&all, now);
        stops.extend(self.unheard_end(&all).cloned());
        stops.extend(self.unheard_pauses(&all, now));
        stops
    }

    /// The next request that brings the history up to the list.
    pub(crate) fn next_request(&self, list: &StopList, now: Timestamp) -> Option<Request> {
        let stops = self.amended(list, now);
        let request =
            |by: &str, reason, what| Request { run: self.run, by: by.to_owned(), reason, what };
        if let Some(cancel) = self.cancel_request(&stops) {
            return Some(cancel);
        }
        let queued = self.unheard_pauses(&stops, now);
        if let Some(stop) = queued.first().filter(|_| self.pause.is_none()) {
            let why = if stop.kind != StopKind::Pause {
                format!("a person has stopped this work: {}", describe(stop))
            } else if let Some(earlier) = stop.run.filter(|run| *run != self.run) {
                format!("{}; never lifted in run {earlier:#}", stop.reason)
            } else {
                stop.reason.clone()
            };
            let reason = obeying(&why, &stop.id);
            return Some(request(&stop.by, Some(reason), Action::Pause));
        }
        // The new lease's uid must not go on record before that lease has the old one's stops.
        let is_restored = self.told.stops().all(|stop| {
            list.get(&stop.id).is_some() || stops.iter().all(|other| other.id != stop.id)
        });
        let has_moved = self.told.freezes.lease != list.lease && self.told.stops().any(|_| true);
        let is_news = has_moved || queued != self.told.queued || !self.knows_freezes(&stops, now);
        if self.has_ended || !is_news || !is_restored {
            return None;
        }
        let names_ours = |lift: &String| {
            let id = lift.split(' ').next().unwrap_or_default();
            list.get(id).is_none() && self.told.stops().any(|stop| stop.id == id)
        };
        let told = Told {
            freezes: Freezes { lease: list.lease.clone(), freezes: self.freezes(&stops, now) },
            queued,
            lifted: list.last_lift.clone().filter(names_ours),
        };
        let signal = Action::Signal {
            signal: STOPS_SIGNAL.to_owned(),
            // It has only texts and dates.
            payload: Json::of(&told).ok()?,
        };
        Some(request(AUTHOR, None, signal))
    }
}

/// Those that have not ended, by id.
fn freezes(stops: &[Stop], now: Timestamp) -> Vec<Stop> {
    let lasts = |stop: &&Stop| stop.kind == StopKind::Freeze && !stop.has_expired(now);
    let mut freezes: Vec<Stop> = stops.iter().filter(lasts).cloned().collect();
    freezes.sort_by(|one, other| one.id.cmp(&other.id));
    freezes
}

/// Its end may have moved. One that is lifted and given again has the same id, but a later start.
fn is_same_freeze(one: &Stop, other: &Stop) -> bool {
    let until = other.until;
    Stop { until, ..one.clone() } == *other
}

/// Whether both are the same person's pause of one run, for the same reason.
pub(super) fn repeats(stop: &Stop, other: &Stop) -> bool {
    let is_pause = |it: &Stop| it.kind == StopKind::Pause && it.run == stop.run;
    is_pause(stop) && is_pause(other) && (&stop.by, &stop.reason) == (&other.by, &other.reason)
}

fn entry(id: String, kind: StopKind, run: RunId, by: &str, reason: &str) -> Stop {
    Stop { id, kind, by: by.to_owned(), reason: cut(reason), run: Some(run), ..Stop::default() }
}

pub(super) fn cut(reason: &str) -> String {
    reason.chars().take(MAX_STOP_TEXT).collect()
}

#[cfg(test)]
mod tests;
