//! A no belongs to the cluster: it holds across runs and machines, until it ends or is lifted.

use std::collections::BTreeMap;

use chrono::TimeDelta;

use crate::gates::only_informs;
use crate::hours::Hours;
use crate::ledger::{Entry, Fact, Line, Moment, Start, Word};
use crate::verdict::{Excuse, Pass, Ruling};

const ROLLBACK: &str = "ovn-to-sdn";
const TO_OVN: Goal<'static> = ("OVN-Kubernetes", None);

/// What a run pursues, and on which hosted cluster.
type Goal<'a> = (&'a str, Option<&'a str>);

#[derive(Clone, Copy)]
pub(crate) struct Stops<'a> {
    /// From the ledger's first entry on.
    pub(crate) entries: &'a [Entry],
    pub(crate) transit: TimeDelta,
}

#[derive(Clone, Copy)]
struct Stop {
    what: &'static str,
    /// Its place in the ledger.
    index: usize,
}

/// The cancels, rejections, skips, rollbacks and pauses that are in force.
#[derive(Default)]
struct InForce<'a> {
    /// That of the latest run. A fleet's cluster can be stopped before it has any.
    goal: Option<Goal<'a>>,
    /// What ends the latest run.
    end: Option<Stop>,
    pause: Option<Stop>,
    /// What only a person's start overrules.
    goals: BTreeMap<Option<Goal<'a>>, Stop>,
    /// The one of those against which a start was made.
    defied: Option<Stop>,
}

impl<'a> InForce<'a> {
    /// An approval of `gate` counts for its step even after a cancel.
    fn read(&mut self, index: usize, word: &'a Word, gate: Option<&str>) {
        let stop = |what| Stop { what, index };
        match word {
            Word::Start(start) => self.start(index, start),
            Word::Cancel => self.end(stop("after the run was cancelled")),
            Word::Skip => self.end(stop("after the cluster was skipped")),
            Word::Reject(rejected) if ends_run(rejected) => {
                self.end(stop("after a gate was rejected"));
            }
            Word::Approve(approved) if Some(approved.as_str()) == gate => self.end = None,
            Word::Pause => self.pause = self.pause.or(Some(stop("while the run was paused"))),
            Word::Unpause => self.pause = None,
            Word::Approve(_)
            | Word::Withdraw(_)
            | Word::Reject(_)
            | Word::Override
            | Word::ChangeHours(_)
            | Word::ApproveHours
            | Word::Freeze { .. }
            | Word::Lift(_)
            | Word::PausePool(_)
            | Word::UnpausePool(_) => {}
        }
    }

    fn end(&mut self, stop: Stop) {
        self.end.get_or_insert(stop);
        self.goals.entry(self.goal).or_insert(stop);
    }

    fn against(&self, start: &'a Start) -> Option<Stop> {
        let goals = [Some(goal_of(start)), None];
        goals.iter().find_map(|it| self.goals.get(it)).copied()
    }

    fn holds(&self, start: &'a Start) -> bool {
        let is_paused = self.pause.is_some() && self.goal == Some(goal_of(start));
        start.is_unattended && (is_paused || self.against(start).is_some())
    }

    fn start(&mut self, index: usize, start: &'a Start) {
        if self.holds(start) {
            self.defied = self.against(start);
            return;
        }
        self.goal = Some(goal_of(start));
        self.goals.remove(&self.goal);
        self.goals.remove(&None);
        (self.end, self.pause, self.defied) = (None, None, None);
        if start.workflow == ROLLBACK {
            let what = "after a rollback";
            self.goals.insert(Some(TO_OVN), Stop { what, index });
        }
    }
}

impl<'a> Stops<'a> {
    /// Each with its place in the ledger.
    fn words(self) -> impl Iterator<Item = (usize, Moment, &'a Word)> {
        let entries = self.entries.iter().enumerate();
        entries.filter_map(|(index, entry)| match &entry.line {
            Line::Said { word, .. } => Some((index, entry.when, word)),
            Line::Seen(_) => None,
        })
    }

    /// The places of the starts that count. One that a stop holds begins no run.
    pub(crate) fn starts(self) -> Vec<usize> {
        let mut in_force = InForce::default();
        let mut starts = Vec::new();
        for (index, _, word) in self.words() {
            if matches!(word, Word::Start(start) if !in_force.holds(start)) {
                starts.push(index);
            }
            in_force.read(index, word, None);
        }
        starts
    }

    /// Whether no cancel, rejection, skip, rollback or pause holds a write.
    pub(crate) fn may_write(self, when: Moment, gate: Option<&str>) -> Ruling {
        let mut in_force = InForce::default();
        for (index, said, word) in self.words() {
            if said.may_precede(when) {
                in_force.read(index, word, gate);
            }
        }
        let stops = [in_force.defied, in_force.end, in_force.pause];
        self.despite(stops.into_iter().flatten(), when)
    }

    /// Whether no freeze holds a write of the last run that disrupts, deletes or can't be undone.
    pub(crate) fn may_disrupt(self, when: Moment) -> Ruling {
        let mut freezes = BTreeMap::new();
        // Where each was given that has not been lifted. To repeat the command changes nothing.
        let mut given = BTreeMap::new();
        for (index, said, word) in self.words() {
            if let Word::Freeze { id, since, until } = word
                && said.may_precede(when)
                && since.is_none_or(|since| since <= when.at)
                && until.is_none_or(|until| when.at < until)
            {
                let what = "during a freeze";
                freezes.insert(id, Stop { what, index });
            } else if let Word::Lift(id) = word
                && said.may_precede(when)
            {
                freezes.remove(id);
                given.remove(id);
            }
            if let Word::Freeze { id, .. } = word
                && said.may_precede(when)
            {
                given.entry(id).or_insert(index);
            }
        }
        let last = self.starts().pop();
        if let Some((began, (_, start))) = last.and_then(|it| Some((it, self.entries[it].start()?)))
            && !start.is_unattended
        {
            let was_seen = |id: &String| given.get(id).is_some_and(|index| *index < began);
            freezes.retain(|id, _| !(start.despite_freezes.contains(id) && was_seen(id)));
        }
        self.despite(freezes.into_values(), when)
    }

    /// A pause by hand holds until a person approves a question that was asked after it: the pool's
    /// gate, or one about findings that names this pause.
    pub(crate) fn may_unpause(self, pool: &str, when: Moment) -> Ruling {
        let own_gate = format!("release-pool-{pool}");
        let mut pause = None;
        let finding = format!("has paused pool {pool},");
        let mut asked = Vec::new();
        let entries = self.entries.iter().enumerate();
        for (index, entry) in entries.filter(|(_, it)| it.when.may_precede(when)) {
            if let Line::Said { word, .. } = &entry.line {
                if matches!(word, Word::PausePool(name) if name == pool) {
                    let what = "in a pool that a person had paused";
                    (pause, asked) = (Some(Stop { what, index }), Vec::new());
                } else if matches!(word, Word::UnpausePool(name) if name == pool)
                    || matches!(word, Word::Approve(gate) if asked.contains(&gate))
                {
                    pause = None;
                }
            } else if let Line::Seen(Fact::Asked { gate, text }) = &entry.line
                && (*gate == own_gate || text.contains(&finding))
            {
                asked.push(gate);
            }
        }
        self.despite(pause.into_iter(), when)
    }

    /// Only a write that was on its way is excused. A worker that starts later knows of the stop.
    fn despite(self, stops: impl Iterator<Item = Stop>, when: Moment) -> Ruling {
        let mut pass = Pass::Allowed;
        for Stop { what, index } in stops {
            let is_known = self.entries[index..].iter().any(|entry| {
                entry.line == Line::Seen(Fact::WorkerStarted) && entry.when.surely_precedes(when)
            });
            if is_known || when.at - self.entries[index].when.at > self.transit {
                return Err(format!("began {what}"));
            }
            pass = Pass::Excused(Excuse::UnderWay);
        }
        Ok(pass)
    }

    /// The calendars whose blackouts hold for a new run: those of the earlier runs for its goal,
    /// unless a person has approved a calendar that replaces them.
    pub(crate) fn calendars_before(self, new: &Start) -> Vec<&'a Hours> {
        let mut calendars = Vec::new();
        let mut is_same_goal = false;
        for (.., word) in self.words() {
            if let Word::Start(start) = word {
                is_same_goal = goal_of(start) == goal_of(new);
            }
            if !is_same_goal {
                continue;
            }
            if let Word::Start(Start { hours, .. }) | Word::ChangeHours(hours) = word {
                calendars.push(hours.as_ref());
            } else if *word == Word::ApproveHours {
                calendars = Vec::from_iter(calendars.pop());
            }
        }
        calendars.into_iter().flatten().collect()
    }
}

fn goal_of(start: &Start) -> Goal<'_> {
    match start.workflow.as_str() {
        "cluster-update" | "eus-update" => ("update", None),
        "sdn-to-ovn" | "kuryr-to-ovn" => TO_OVN,
        workflow => (workflow, start.hosted.as_deref()),
    }
}

/// Whether rejecting this gate ends the run.
fn ends_run(gate: &str) -> bool {
    !(only_informs(gate) || gate == "reboot-again" || gate.starts_with("unpause-"))
}
