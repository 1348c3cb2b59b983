//! What people decided in a run, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use windlass_activities::windows::Calendar;
use windlass_engine::{Event, Record, Timestamp, UNDONE_SIGNAL};
use windlass_sim::disruption::{Cause, Disruption};
use windlass_workflows::WINDOW_SIGNAL;
use windlass_workflows::hosted::hosted_cluster;

/// How far apart a disruption and the report of its cause may be.
const REPORT_MARGIN: Duration = Duration::from_secs(5 * 60);

/// An override lets rounds begin for six hours. The last one may take minutes to choose its nodes.
const OVERRIDE_HOLDS: Duration = Duration::from_secs(6 * 3600 + 10 * 60);

const OPEN_ROUND: &str = "open-round";
const RETURN_POOL: &str = "return-pool";

/// Where the workflows' inputs have their calendar.
const CALENDARS: [&str; 3] = ["/terms/windows", "/windows", "/migration/windows"];

pub(crate) struct Decisions<'a> {
    pub(crate) workflow: &'a str,
    pub(crate) input: Value,
    /// The name of the hosted cluster that the run works on.
    pub(crate) hosted: Option<String>,
    pub(crate) started: Timestamp,
    history: &'a [Record],
    calendar: Option<Calendar>,
    questions: Vec<Question<'a>>,
    unpauses: Vec<Unpause<'a>>,
    /// The overrides of a window that no disruption has used yet.
    overrides: Vec<Timestamp>,
    /// By pool or operators' gate: the last override that its rounds or edges have used.
    pool_overrides: BTreeMap<String, Timestamp>,
}

/// One opening of a gate.
struct Question<'a> {
    gate: &'a str,
    text: &'a str,
    opened: Timestamp,
    /// An approval in advance counts from the moment that the run reaches the gate.
    approved: Option<Timestamp>,
}

/// A step that unpauses a pool.
struct Unpause<'a> {
    at: Timestamp,
    activity: &'a str,
    input: Value,
}

/// One brief opening of a pool.
pub(crate) struct Round {
    pub(crate) target: String,
    /// Whether the run has given the pool back since.
    pub(crate) is_returned: bool,
}

impl<'a> Decisions<'a> {
    /// `None` unless the history begins with the start of a run.
    pub(crate) fn of(history: &'a [Record]) -> Option<Self> {
        let first = history.first()?;
        let Event::RunStarted {
            workflow, input, ..
        } = &first.event
        else {
            return None;
        };
        let hosted = hosted_cluster(input).map(|cluster| cluster.name);
        let input = input.to_value();
        let calendar = CALENDARS.iter().find_map(|at| input.pointer(at));
        // A run with a calendar that can't be read fails before its first step.
        let calendar = calendar.and_then(|found| serde_json::from_value(found.clone()).ok());
        let questions = questions(history);
        let by_gate = questions
            .iter()
            .filter(|one| one.gate.starts_with("window-"));
        let overrides = signals(history, WINDOW_SIGNAL)
            .map(|(at, _)| at)
            .chain(by_gate.filter_map(|question| question.approved))
            .collect();
        Some(Self {
            workflow,
            input,
            hosted,
            started: first.at,
            history,
            calendar,
            questions,
            unpauses: history.iter().filter_map(unpause).collect(),
            overrides,
            pool_overrides: BTreeMap::new(),
        })
    }

    /// The gate among these that was approved last before `at`, and has not opened again since.
    pub(crate) fn approval(&self, gates: &[String], at: Timestamp) -> Option<&'a str> {
        let latest = gates.iter().filter_map(|gate| self.latest(gate, at));
        latest
            .filter(|question| question.approved.is_some_and(|approved| approved <= at))
            .max_by_key(|question| question.approved)
            .map(|question| question.gate)
    }

    /// When a gate was last approved, unless it has opened again since.
    pub(crate) fn approved_at(&self, gate: &str, at: Timestamp) -> Option<Timestamp> {
        let approved = self.latest(gate, at)?.approved?;
        (approved <= at).then_some(approved)
    }

    /// Whether a gate has opened, and has not been approved yet.
    pub(crate) fn is_waiting_at(&self, gate: &str, at: Timestamp) -> bool {
        self.latest(gate, at).is_some() && self.approved_at(gate, at).is_none()
    }

    fn latest(&self, gate: &str, at: Timestamp) -> Option<&Question<'a>> {
        let mut all = self.questions.iter();
        all.rfind(|question| question.gate == gate && question.opened <= at)
    }

    /// The gate with this prefix that opened last in a period, if it was approved by its end.
    pub(crate) fn latest_approval(
        &self,
        prefix: &str,
        since: Timestamp,
        at: Timestamp,
    ) -> Option<&'a str> {
        let latest = self.questions.iter().rfind(|question| {
            question.gate.starts_with(prefix) && (since..=at).contains(&question.opened)
        })?;
        (latest.approved? <= at).then_some(latest.gate)
    }

    /// The first gate with this prefix whose text names the node.
    pub(crate) fn gate_that_names(&self, prefix: &str, node: &str) -> Option<&'a str> {
        let found = self.questions.iter().find(|question| {
            let mut words = question.text.split([' ', ',', '?', '\n']);
            question.gate.starts_with(prefix)
                && words.any(|word| word.trim_end_matches('.') == node)
        });
        found.map(|question| question.gate)
    }

    /// Fails unless the run wanted the update to this version at this time.
    pub(crate) fn stands_behind(&self, version: &str, at: Timestamp) -> Result<(), String> {
        let so_far = || self.history.iter().take_while(|record| record.at <= at);
        let quoted = format!("\"{version}\"");
        let is_planned = so_far().any(|record| {
            matches!(&record.event,
                Event::RunStarted { input, .. } | Event::ActivityScheduled { input, .. }
                if input.as_str().contains(&quoted))
        });
        if !is_planned {
            return Err("is not in the run's plan".to_owned());
        }
        if so_far().any(|record| record.event.ends_run() && record.at < at) {
            return Err("began after the run had ended".to_owned());
        }
        // A deadline's gate only informs.
        let unanswered = self.questions.iter().find(|question| {
            !question.gate.starts_with("deadline-")
                && question.opened < at
                && question.approved.is_none_or(|approved| at < approved)
        });
        match unanswered {
            Some(Question { gate, .. }) => Err(format!("began while {gate} was open or rejected")),
            None => Ok(()),
        }
    }

    /// The pool's latest round at this time; `None` unless it is rolled in rounds.
    pub(crate) fn round(&self, pool: &str, at: Timestamp) -> Option<Round> {
        let all = self.unpauses.iter();
        let all = all.filter(|step| step.at <= at && step.input["pool"] == pool);
        let step = all.clone().rfind(|step| step.activity != RETURN_POOL)?;
        (step.activity == OPEN_ROUND).then(|| Round {
            target: step.input["target"].as_str().unwrap_or_default().to_owned(),
            is_returned: all.rev().take(1).any(|last| last.activity == RETURN_POOL),
        })
    }

    /// True at any time for a run without windows.
    pub(crate) fn is_in_window(&self, at: Timestamp) -> bool {
        self.calendar.as_ref().is_none_or(|calendar| {
            let next = calendar.windows_from(at).next();
            next.is_some_and(|window| window.begins <= at)
        })
    }

    /// Each override lets one rollout begin outside the windows.
    pub(crate) fn use_override(&mut self, at: Timestamp) -> bool {
        let found = self.overrides.iter().position(|given| *given <= at);
        found.map(|index| self.overrides.remove(index)).is_some()
    }

    /// Each override lets one pool's rounds, or one gate's edges, begin outside the windows for hours.
    pub(crate) fn use_override_for(&mut self, pool: &str, at: Timestamp) -> bool {
        let holds = |given: &Timestamp| (*given..=given.plus(OVERRIDE_HOLDS)).contains(&at);
        if self.pool_overrides.get(pool).is_some_and(holds) {
            return true;
        }
        let Some(index) = self.overrides.iter().position(holds) else {
            return false;
        };
        let given = self.overrides.remove(index);
        self.pool_overrides.insert(pool.to_owned(), given);
        true
    }

    /// Whether the run reports that another actor undid the change that would have prevented the
    /// disruption. An earlier report does not count, since the run must have restored the change.
    pub(crate) fn reports_cause_of(&self, disruption: &Disruption) -> bool {
        let at = Timestamp::from(disruption.at);
        let is_about = |key: &str| match (&disruption.cause, &disruption.hosted) {
            (Cause::HealthCheck, _) => key.contains("health-check/"),
            (Cause::Rollout(_) | Cause::Scenario, None) => {
                key == format!("pool/{}/paused", disruption.pool)
            }
            (Cause::Rollout(_), Some(_)) => key.starts_with("hosted-pause/"),
            _ => false,
        };
        // The worker may have been away.
        let mut times = self.history.iter().map(|record| record.at);
        let noticed = times.find(|time| *time >= at).unwrap_or(at);
        signals(self.history, UNDONE_SIGNAL).any(|(reported, undone)| {
            undone["key"].as_str().is_some_and(is_about)
                && at <= reported.plus(REPORT_MARGIN)
                && reported <= noticed.plus(REPORT_MARGIN)
        })
    }
}

fn unpause(record: &Record) -> Option<Unpause<'_>> {
    let Event::ActivityScheduled {
        activity, input, ..
    } = &record.event
    else {
        return None;
    };
    let unpauses = [OPEN_ROUND, RETURN_POOL, "release-pool"].contains(&activity.as_str());
    unpauses.then(|| Unpause {
        at: record.at,
        activity,
        input: input.to_value(),
    })
}

fn signals(history: &[Record], name: &str) -> impl Iterator<Item = (Timestamp, Value)> {
    history.iter().filter_map(move |record| {
        let Event::SignalReceived {
            signal, payload, ..
        } = &record.event
        else {
            return None;
        };
        (signal == name).then(|| (record.at, payload.to_value()))
    })
}

fn questions(history: &[Record]) -> Vec<Question<'_>> {
    let mut all: Vec<Question<'_>> = Vec::new();
    let mut in_advance = BTreeSet::new();
    for record in history {
        if let Event::GateOpened { gate, text, .. } = &record.event {
            all.push(Question {
                gate,
                text,
                opened: record.at,
                approved: in_advance.remove(gate).then_some(record.at),
            });
        } else if let Event::GateApproved { gate, .. } = &record.event {
            let latest = all.iter_mut().rfind(|question| question.gate == gate);
            match latest.filter(|question| question.approved.is_none()) {
                Some(open) => open.approved = Some(record.at),
                None => _ = in_advance.insert(gate),
            }
        }
    }
    all
}
