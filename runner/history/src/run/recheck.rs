//! What a history says of its run's rechecks.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use windlass_activities::check::{AcceptedFindings, FindingKey};
use windlass_activities::meaning::StepRole;
use windlass_activities::openshift::recheck::{
    Healing, Obstacle, RECHECK_SIGNAL, RecheckReport, RecheckTiming, is_recheck, questions,
};
use windlass_engine::control::WithdrawnApproval;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{CommandId, Event, Json, Record, Timestamp};
use windlass_workflows::{ASKS_AGAIN_AFTER, DESPITE_GATE};

use super::cards::has_role;

/// The newest recheck of a history.
#[derive(Clone, Default)]
pub struct RecheckLog {
    /// Without what a person has accepted since.
    pub report: Option<RecheckReport>,
    /// The findings that the run passes over now.
    pub acceptances: Vec<Acceptance>,
    /// The gate `despite-N` at which a person has rejected a finding, and when.
    rejections: BTreeMap<FindingKey, (String, Timestamp)>,
    /// How often a person has accepted each cause.
    approvals: BTreeMap<FindingKey, usize>,
    step: Option<CommandId>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Acceptance {
    pub key: FindingKey,
    /// Whether it ends when the finding has healed. One by `--accept-check` does not.
    pub can_heal: bool,
    /// `None` unless it was given at a gate `despite-N`.
    pub answer: Option<DespiteAnswer>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DespiteAnswer {
    pub gate: String,
    pub by: String,
    pub at: Timestamp,
    /// The finding as it was, once for each step that it blocked.
    pub obstacles: Vec<Obstacle>,
}

/// The part of a report's input that says what is still accepted after it.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AcceptedInput {
    accepted: AcceptedFindings,
    healing: Vec<Healing>,
}

impl Acceptance {
    /// What the run passes over after this recheck.
    pub fn all_in(report: &RecheckReport) -> Vec<Self> {
        let AcceptedInput { accepted, healing } = report.input.to().unwrap_or_default();
        let acceptance =
            |key| Self { can_heal: healing.iter().any(|it| it.key == key), key, answer: None };
        accepted.into_iter().map(acceptance).collect()
    }

    pub fn is_from(&self, gate: &str) -> bool {
        self.answer.as_ref().is_some_and(|it| it.gate == gate)
    }
}

impl RecheckLog {
    /// Returns whether the record is a report with other findings than were known.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no report")]
    pub fn apply(&mut self, record: &Record) -> bool {
        match &record.event {
            Event::ActivityScheduled { command, activity, .. } if is_recheck(activity) => {
                self.step = Some(*command);
            }
            Event::ActivityCompleted { command, output, .. } if self.step == Some(*command) => {
                return self.on_report(output);
            }
            Event::SignalReceived { signal, payload, .. } if signal == RECHECK_SIGNAL => {
                return self.on_report(payload);
            }
            Event::StepSkipped { command, .. } | Event::StepMarkedDone { command, .. }
                if self.step == Some(*command) =>
            {
                self.report = None;
            }
            // Without a runner, no report follows the answer.
            Event::GateApproved { gate, by, in_advance: false, .. }
                if gate.starts_with(DESPITE_GATE) =>
            {
                self.on_approval(gate, by, record.at);
            }
            Event::GateRejected { gate, .. } if gate.starts_with(DESPITE_GATE) => {
                for key in self.asked(record.at) {
                    self.rejections.insert(key, (gate.clone(), record.at));
                }
            }
            event => {
                if let Some(withdrawn) = WithdrawnApproval::in_event(event) {
                    self.on_withdrawal(&withdrawn.gate);
                }
            }
        }
        false
    }

    /// The findings that an answer at this time is about.
    fn asked(&self, now: Timestamp) -> Vec<FindingKey> {
        let obstacles = self.report.as_ref().map(|it| it.found.obstacles.as_slice());
        let mut asked = questions(obstacles.unwrap_or_default());
        asked.retain(|it| {
            let rejected = self.rejections.get(&it.key);
            rejected.is_none_or(|(_, at)| now.since(*at) >= ASKS_AGAIN_AFTER)
        });
        asked.into_iter().map(|it| it.key.clone()).collect()
    }

    fn on_approval(&mut self, gate: &str, by: &str, at: Timestamp) {
        let asked = self.asked(at);
        let Some(RecheckReport { found, .. }) = &mut self.report else {
            return;
        };
        for key in asked {
            self.rejections.remove(&key);
            *self.approvals.entry(key.as_accepted_check()).or_default() += 1;
            let (obstacles, others) = found.obstacles.drain(..).partition(|it| it.key == key);
            found.obstacles = others;
            let answer = DespiteAnswer { gate: gate.to_owned(), by: by.to_owned(), at, obstacles };
            self.acceptances.push(Acceptance { key, can_heal: true, answer: Some(answer) });
        }
    }

    /// The findings count again, until a recheck no longer sees them.
    fn on_withdrawal(&mut self, gate: &str) {
        self.rejections.retain(|_, (name, _)| name != gate);
        let (ended, others): (Vec<_>, _) =
            self.acceptances.drain(..).partition(|it| it.is_from(gate));
        self.acceptances = others;
        if let Some(RecheckReport { found, steps, .. }) = &mut self.report {
            let answers = ended.into_iter().filter_map(|it| it.answer);
            let obstacles = answers.flat_map(|it| it.obstacles);
            found.obstacles.extend(obstacles.filter(|it| steps.contains(&it.step)));
        }
    }

    /// Whether this gate's approval still accepts a finding.
    pub fn is_accepted_at(&self, gate: &str) -> bool {
        self.acceptances.iter().any(|it| it.is_from(gate))
    }

    /// The gate at which a person has rejected this finding.
    pub fn rejected_at(&self, key: &FindingKey) -> Option<&str> {
        self.rejections.get(key).map(|(gate, _)| gate.as_str())
    }

    pub(crate) fn rejection_time(&self, key: &FindingKey) -> Option<Timestamp> {
        self.rejections.get(key).map(|(_, at)| *at)
    }

    pub(crate) fn approvals_of(&self, cause: &FindingKey) -> usize {
        self.approvals.get(cause).copied().unwrap_or_default()
    }

    /// One that this build can't read still outdates the one before.
    fn on_report(&mut self, report: &Json) -> bool {
        let before = self.report.take().map_or_default(|it| it.found);
        self.report = report.to().ok();
        let Some(report) = &self.report else {
            return false;
        };
        let mut earlier = std::mem::replace(&mut self.acceptances, Acceptance::all_in(report));
        for acceptance in &mut self.acceptances {
            let same = earlier.iter_mut().find(|it| it.key == acceptance.key);
            acceptance.answer = same.and_then(|it| it.answer.take());
            acceptance.can_heal |= acceptance.answer.is_some();
        }
        let found = &report.found;
        let has_more = |these: &[Obstacle], those: &[Obstacle]| {
            these.iter().any(|one| those.iter().all(|it| it.key != one.key))
        };
        let mut alerts = found.alerts.iter();
        has_more(&found.obstacles, &before.obstacles)
            || has_more(&before.obstacles, &found.obstacles)
            || !found.healed.is_empty()
            || alerts.any(|one| before.alerts.iter().all(|it| it.subject != one.subject))
    }
}

/// The input of the step that repeats a recheck until its findings change.
#[derive(Deserialize)]
struct PollInput {
    timing: RecheckTiming,
    #[serde(default)]
    known: Vec<Obstacle>,
}

/// Since when such a step's run has waited, and for what.
fn poll_in(activity: &str, input: &Json) -> Option<(Timestamp, Vec<Obstacle>)> {
    if !is_recheck(activity) {
        return None;
    }
    let PollInput { timing, known } = input.to().ok()?;
    match timing {
        RecheckTiming::UntilChanged { since, .. } => Some((since, known)),
        RecheckTiming::Now | RecheckTiming::ByDay(_) => None,
    }
}

/// Whether the step only waits for findings to heal.
pub fn is_poll(step: &StepView) -> bool {
    matches!(&step.kind, StepKind::Activity { name, input, .. } if poll_in(name, input).is_some())
}

/// Whether the step only waits for a healthy cluster, or for findings to heal.
pub(crate) fn is_health_wait(step: &StepView) -> bool {
    let is_wait = |name: &str| is_recheck(name) || has_role(name, StepRole::HealthWait);
    matches!(&step.kind, StepKind::Activity { name, .. } if is_wait(name))
}

pub(crate) fn asks_despite(view: &RunView) -> bool {
    view.open_gates().any(|gate| gate.name.starts_with(DESPITE_GATE))
}

/// The findings, if this record renews a wait for them that has lasted so long.
pub fn blocked_for(record: &Record, limit: Duration) -> Option<String> {
    let Event::ActivityScheduled { activity, input, .. } = &record.event else {
        return None;
    };
    let (since, known) = poll_in(activity, input)?;
    let mut texts: Vec<String> = known.into_iter().map(|it| it.text).collect();
    texts.sort();
    texts.dedup();
    (record.at.since(since) >= limit).then(|| texts.join("; "))
}
