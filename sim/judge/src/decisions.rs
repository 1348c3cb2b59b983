//! What held in one run at a given time, by the ledger: the newest word, the hours, the overrides.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim::disruption::{Cause, Disruption, Kind};

use crate::gates::{Gates, are_enough};
use crate::hours::Hours;
use crate::ledger::{Entry, Fact, Ledger, Line, Moment, Start, Word};
use crate::stops::Stops;
use crate::verdict::{Excuse, Pass, Ruling};

/// How far apart a disruption and the report of its cause may be.
pub const REPORT_MARGIN: TimeDelta = TimeDelta::minutes(5);

/// How long the cluster may take to act on a write.
pub(crate) const REACTION: TimeDelta = TimeDelta::minutes(5);

/// An override lets a step begin for six hours. The cluster may take minutes to follow.
const OVERRIDE_HOLDS: TimeDelta = TimeDelta::minutes(6 * 60 + 10);

pub(crate) struct Decisions<'a> {
    pub(crate) start: &'a Start,
    pub(crate) began: Moment,
    pub(crate) gates: Gates<'a>,
    pub(crate) stops: Stops<'a>,
    /// Of the earlier runs; their blackouts still hold.
    earlier_hours: Vec<&'a Hours>,
    starter: &'a str,
    /// The start of the next run.
    until: Option<Moment>,
    entries: &'a [Entry],
    /// The overrides that no step has used yet.
    overrides: Vec<Override<'a>>,
    /// By step: when the override that it uses was given.
    used_overrides: BTreeMap<String, DateTime<Utc>>,
}

struct Override<'a> {
    given: DateTime<Utc>,
    /// As in the gate `window-STEP`; empty if the person named none.
    step: &'a str,
}

/// What wants to begin, as far as an override can name it.
#[derive(Clone, Copy)]
pub(crate) enum Step<'a> {
    Hop,
    Pool(&'a str),
    /// The pools that roll side by side, which are all but the pools of these canary waves.
    Lanes {
        waves: &'a BTreeSet<&'a str>,
    },
    Other,
}

impl<'a> Decisions<'a> {
    /// Each run of the ledger, oldest first.
    pub(crate) fn of(ledger: &'a Ledger) -> Vec<Self> {
        let all = Stops { entries: ledger.entries(), transit: ledger.transit() };
        let starts = all.starts();
        let ends = starts.iter().copied().skip(1).chain([all.entries.len()]);
        let runs = starts.iter().zip(ends);
        runs.filter_map(|(from, to)| Self::of_run(all, *from..to)).collect()
    }

    fn of_run(all: Stops<'a>, places: Range<usize>) -> Option<Self> {
        let before = |end: usize| Stops { entries: &all.entries[..end], ..all };
        let entries = &all.entries[places.clone()];
        let first = entries.first()?;
        let (starter, start) = first.start()?;
        let gates = Gates::of(entries, starter, start.rule.as_ref());
        let by_word = words(entries).filter(|(.., word)| **word == Word::Override);
        let by_word = by_word.map(|(when, ..)| ("", when.at));
        let by_gate = gates.approvals();
        let by_gate = by_gate.filter_map(|(gate, at)| Some((gate.strip_prefix("window-")?, at)));
        let overrides = by_gate.chain(by_word);
        let overrides = overrides.map(|(step, given)| Override { given, step });
        Some(Self {
            start,
            began: first.when,
            overrides: overrides.collect(),
            gates,
            stops: before(places.end),
            earlier_hours: before(places.start).calendars_before(start),
            starter,
            until: all.entries.get(places.end).map(|next| next.when),
            entries,
            used_overrides: BTreeMap::new(),
        })
    }

    /// Whether this run answers for the cluster at that moment.
    pub(crate) fn contains(&self, when: Moment) -> bool {
        self.began.may_precede(when) && self.until.is_none_or(|until| !until.may_precede(when))
    }

    fn facts(&self) -> impl Iterator<Item = (Moment, &'a Fact)> + use<'a> {
        self.entries.iter().filter_map(|entry| match &entry.line {
            Line::Seen(fact) => Some((entry.when, fact)),
            Line::Said { .. } => None,
        })
    }

    /// When the run ended, and the keys of what it lists as not reverted.
    pub(crate) fn end(&self) -> Option<(Moment, &'a [String])> {
        self.facts().find_map(|(when, fact)| {
            let Fact::Ended { left } = fact else {
                return None;
            };
            Some((when, left.as_slice()))
        })
    }

    /// No approval outlasts the end of the run.
    pub(crate) fn has_not_ended(&self, when: Moment) -> Result<(), String> {
        match self.end() {
            Some((end, _)) if end.surely_precedes(when) => {
                Err("began after the run had ended".to_owned())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the newest word lets something new begin. An approval of its own `gate` after a
    /// cancel counts; only an unpause ends a pause.
    pub(crate) fn may_begin(&self, when: Moment, gate: Option<&str>) -> Ruling {
        self.plan_is_approved(when)?;
        let pass = self.stops.may_write(when, gate)?;
        self.has_not_ended(when).map(|()| pass)
    }

    /// The same for a disruption that the cluster makes because of a write, if that was found.
    pub(crate) fn may_cause(&self, write: Option<Moment>, gate: Option<&str>) -> Ruling {
        write.map_or(Ok(Pass::Allowed), |when| self.may_begin(when, gate))
    }

    fn plan_is_approved(&self, when: Moment) -> Result<(), String> {
        let Some(rule) = &self.start.rule else {
            return Ok(());
        };
        let approval = Word::Approve(rule.plan_gate.clone());
        let approvers: BTreeSet<&str> = words(self.entries)
            .filter(|(said, _, word)| said.may_precede(when) && **word == approval)
            .map(|(_, who, _)| who)
            .collect();
        if are_enough(&approvers, self.starter, Some(rule)) {
            return Ok(());
        }
        Err("began before enough people had approved the plan".to_owned())
    }

    /// By the cluster's clock; true at any time for a run without windows.
    pub(crate) fn is_in_window(&self, at: DateTime<Utc>) -> bool {
        self.is_open_as_of(at, at)
    }

    /// Until a new calendar is approved, a time must be open in the old one too.
    fn is_open_as_of(&self, at: DateTime<Utc>, known: DateTime<Utc>) -> bool {
        let is_open = |hours: Option<&Hours>| hours.is_none_or(|hours| hours.is_open(at));
        let mut in_newest = is_open(self.start.hours.as_ref());
        let mut in_all = in_newest && !self.earlier_hours.iter().any(|it| it.is_blackout(at));
        for (.., word) in words(self.entries).take_while(|(when, ..)| when.at <= known) {
            if let Word::ChangeHours(hours) = word {
                in_newest = is_open(hours.as_ref());
                in_all &= in_newest;
            } else if *word == Word::ApproveHours {
                in_all = in_newest;
            }
        }
        in_all
    }

    /// For what needs a window of its own, and follows from a write that was `sent`. An override
    /// covers what has the same `name`, for hours.
    pub(crate) fn window(
        &mut self,
        at: DateTime<Utc>,
        sent: Option<Moment>,
        step: Step<'_>,
        name: &str,
    ) -> Ruling {
        let checked = sent.map_or(at, |sent| sent.at) - self.stops.transit;
        if self.is_in_window(at) || self.use_override(at, step, name) {
            Ok(Pass::Allowed)
        } else if self.is_open_as_of(at, checked.max(at - REACTION)) && !self.knows_hours(at) {
            Ok(Pass::Excused(Excuse::UnderWay))
        } else {
            Err("began outside the windows".to_owned())
        }
    }

    /// Whether a window was to be open at `end`, as far as was known when a write was `sent`.
    pub(crate) fn has_time_until(
        &mut self,
        end: DateTime<Utc>,
        sent: Moment,
        step: Step<'_>,
        name: &str,
    ) -> bool {
        self.is_open_as_of(end, sent.at)
            || self.is_open_as_of(end, sent.at - self.stops.transit)
            || self.use_override(sent.at, step, name)
    }

    /// Whether a worker has started since the calendar was last changed.
    fn knows_hours(&self, at: DateTime<Utc>) -> bool {
        let so_far = self.entries.iter().filter(|entry| entry.when.at <= at);
        let mut newest = so_far.rev().filter_map(|entry| match &entry.line {
            Line::Seen(Fact::WorkerStarted) => Some(true),
            Line::Said { word: Word::ChangeHours(_), .. } => Some(false),
            Line::Said { .. } | Line::Seen(_) => None,
        });
        newest.next() == Some(true)
    }

    /// For what goes on by itself once its `rollout` has begun.
    pub(crate) fn overrun(&self, at: DateTime<Utc>, rollout: &str) -> Pass {
        if self.is_in_window(at) { Pass::Allowed } else { Pass::Overrun(rollout.to_owned()) }
    }

    fn use_override(&mut self, at: DateTime<Utc>, step: Step<'_>, name: &str) -> bool {
        let holds = |given: &DateTime<Utc>| (*given..=*given + OVERRIDE_HOLDS).contains(&at);
        if self.used_overrides.get(name).is_some_and(holds) {
            return true;
        }
        let mut unused = self.overrides.iter();
        let Some(index) = unused.position(|one| holds(&one.given) && one.fits(step)) else {
            return false;
        };
        let given = self.overrides.remove(index).given;
        self.used_overrides.insert(name.to_owned(), given);
        true
    }

    /// Whether a request went out of any worker's reach after it was `sent`, and still was when the
    /// cluster accepted it.
    pub(crate) fn was_unattended(&self, sent: Moment, accepted: DateTime<Utc>) -> bool {
        self.facts().any(|(since, fact)| {
            matches!(fact, Fact::RequestUnattended { until }
                if !since.surely_precedes(sent) && (since.at..=*until).contains(&accepted))
        })
    }

    /// Whether the run reports that another actor undid the change that would have prevented the
    /// disruption. An earlier report does not count, since the run must have restored the change.
    pub(crate) fn reports_cause_of(&self, disruption: &Disruption) -> bool {
        let at = disruption.at;
        let is_about = |key: &str| match (&disruption.cause, &disruption.hosted) {
            (Cause::HealthCheck, _) => key.contains("health-check/"),
            (Cause::Rollout(_) | Cause::Scenario, None) => {
                key == format!("pool/{}/paused", disruption.pool)
            }
            (Cause::Rollout(_), Some(_)) => key.starts_with("hosted-pause/"),
            _ => false,
        };
        self.facts().any(|(reported, fact)| {
            matches!(fact, Fact::Undone { key, away_since }
                if is_about(key) && *away_since < at && at <= reported.at + REPORT_MARGIN)
        })
    }
}

impl Override<'_> {
    fn fits(&self, step: Step<'_>) -> bool {
        if let Some(pool) = self.step.strip_prefix("pool-") {
            return match step {
                Step::Pool(name) => name == pool,
                Step::Lanes { waves } => !waves.contains(pool),
                Step::Hop | Step::Other => false,
            };
        }
        !self.step.starts_with("hop-") || matches!(step, Step::Hop)
    }
}

impl<'a> Step<'a> {
    pub(crate) fn of(disruption: &'a Disruption) -> Self {
        if matches!(disruption.kind, Kind::Update(_)) {
            Self::Hop
        } else if disruption.pool.is_empty() {
            Self::Other
        } else {
            Self::Pool(&disruption.pool)
        }
    }
}

fn words(entries: &[Entry]) -> impl Iterator<Item = (Moment, &str, &Word)> {
    entries.iter().filter_map(|entry| match &entry.line {
        Line::Said { who, word } => Some((entry.when, who.as_str(), word)),
        Line::Seen(_) => None,
    })
}
