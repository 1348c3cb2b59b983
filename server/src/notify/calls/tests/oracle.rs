//! Judges the calls of a story. It reads only the story's spans and calendar, and shares no code
//! with the needs or with the decision.

use std::collections::BTreeSet;

use chrono::Timelike as _;
use windlass_history::run::needs::NotifyEvent;

use super::story::{CallStory, CauseKind, LENGTH, StoryCause};
use crate::notify::calls::Call;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum CallRule {
    /// Each due need is sent at its present urgency, or has a reason to wait.
    Invariant,
    EachEventArrives,
    MorningReminder,
    QuietHours,
    NothingPending,
    Intervals,
    NoFlood,
    OneResolved,
}

/// What a receiver has heard of one cause, since it last had gone for good.
#[derive(Clone, Default)]
struct Episode {
    named_at: Option<u64>,
    named_urgent_at: Option<u64>,
    has_its_event: bool,
    /// The same for the present runner, whose first call may be a repeat.
    is_known_to_runner: bool,
    /// The minutes for which one runner has seen it absent.
    absent: u64,
    /// When a call last named it, it returned, or a runner saw it go.
    known_at: Option<u64>,
    was_seen_last: bool,
    calls_led: usize,
    /// The windows that were at stake for it.
    windows: BTreeSet<Option<i64>>,
}

/// A cause that is due, in one minute.
struct DueCause {
    /// Since which minute it is urgent.
    urgent_since: Option<i64>,
    /// The opening of the window that is at stake.
    window: Option<i64>,
    /// Whether it is a finding in the last hour before the step's latest start.
    is_close: bool,
}

pub(super) struct CallOracle<'a> {
    story: &'a CallStory,
    /// The openings and closes.
    windows: Vec<(i64, i64)>,
    /// For each minute from [`MARGIN`] before the start.
    is_quiet: Vec<bool>,
    episodes: Vec<Episode>,
    ids: BTreeSet<String>,
    last_call: Option<u64>,
    last_urgent: Option<u64>,
    /// `Some` while `resolved` is owed, and true if a call was urgent.
    incident: Option<bool>,
    broken: Vec<(CallRule, u64)>,
}

const MARGIN: i64 = 3 * 24 * 60;

/// The rules that these calls break, each with its first minute.
pub(super) fn judge(story: &CallStory, calls: &[(u64, Call)]) -> Vec<(CallRule, u64)> {
    let mut oracle = CallOracle::new(story);
    for minute in 0..LENGTH {
        if story.takeover == Some(minute) {
            oracle.take_over();
        }
        if story.is_dead(minute) {
            for episode in oracle.episodes.iter_mut().filter(|it| it.absent <= 60) {
                episode.absent = 0;
                episode.was_seen_last = false;
            }
            continue;
        }
        let due: Vec<_> = story.causes.iter().map(|it| oracle.due(it, minute)).collect();
        oracle.observe(minute, &due);
        for (_, call) in calls.iter().filter(|(at, _)| *at == minute) {
            oracle.hear(minute, call, &due);
        }
        oracle.miss(minute, &due);
    }
    oracle.broken
}

impl<'a> CallOracle<'a> {
    fn new(story: &'a CallStory) -> Self {
        let start = story.start.to_datetime();
        let mut windows = Vec::new();
        for window in story.calendar.iter().flat_map(|it| it.windows_from(story.start).take(8)) {
            let ends = [window.begins, window.ends];
            windows.push(ends.map(|it| (it.to_datetime() - start).num_minutes()).into());
        }
        let is_quiet = |minute| {
            let at = start + chrono::TimeDelta::minutes(minute);
            let local = story.calendar.as_ref().map(|it| it.local(at.into()).hour());
            !(8..21).contains(&local.unwrap_or(at.hour()))
        };
        Self {
            story,
            windows,
            is_quiet: (-MARGIN..LENGTH.cast_signed() + MARGIN).map(is_quiet).collect(),
            episodes: vec![Episode::default(); story.causes.len()],
            ids: BTreeSet::new(),
            last_call: None,
            last_urgent: None,
            incident: None,
            broken: Vec::new(),
        }
    }

    fn require(&mut self, holds: bool, rule: CallRule, minute: u64) {
        if !holds && self.broken.iter().all(|(broken, _)| *broken != rule) {
            self.broken.push((rule, minute));
        }
    }

    fn is_quiet(&self, minute: i64) -> bool {
        self.is_quiet[usize::try_from(minute + MARGIN).unwrap()]
    }

    fn urgent_from(&self, opening: i64) -> i64 {
        let mut minute = opening - 60;
        while self.is_quiet(minute) && self.is_quiet(minute - 1) {
            minute -= 1;
        }
        minute
    }

    fn morning_before(&self, opening: i64) -> i64 {
        let mut minute = self.urgent_from(opening);
        while self.is_quiet(minute) || !self.is_quiet(minute - 1) {
            minute -= 1;
        }
        minute
    }

    fn due(&self, cause: &StoryCause, minute: u64) -> Option<DueCause> {
        let since = cause.span_at(minute)?.start.cast_signed();
        if self.story.unwanted == Some(cause.kind.event()) {
            return None;
        }
        let now = minute.cast_signed();
        let step = self.story.step_minutes.cast_signed();
        let fitting = self.windows.iter().find(|(opens, closes)| now.max(*opens) <= closes - step);
        let is_finding = matches!(cause.kind, CauseKind::Finding | CauseKind::FirmFinding);
        let is_close = is_finding && fitting.is_some_and(|(_, closes)| closes - step - now <= 60);
        if is_finding {
            let mut pending_until = since + 20;
            if let Some((opens, closes)) = fitting {
                if *opens <= now && *opens < pending_until {
                    pending_until = since.max(*opens) + 20;
                }
                pending_until = pending_until.min(closes - step - 30);
            }
            if now < pending_until {
                return None;
            }
        }
        let can_wait = !matches!(cause.kind, CauseKind::Harm | CauseKind::OtherGate);
        let mut openings = self.windows.iter().map(|(opens, _)| *opens);
        Some(match fitting.filter(|_| can_wait) {
            Some(_) if cause.kind == CauseKind::UnaskedDrain => {
                DueCause { urgent_since: None, window: None, is_close }
            }
            Some((opens, _)) => DueCause {
                urgent_since: Some(self.urgent_from(*opens)).filter(|it| *it <= now),
                window: Some(*opens),
                is_close,
            },
            None => DueCause {
                urgent_since: Some(i64::MIN),
                window: openings.find(|opens| *opens > now),
                is_close,
            },
        })
    }

    fn take_over(&mut self) {
        (self.last_call, self.last_urgent, self.incident) = (None, None, None);
        for episode in &mut self.episodes {
            episode.is_known_to_runner = false;
            episode.calls_led = 0;
            episode.known_at = None;
        }
    }

    fn observe(&mut self, minute: u64, due: &[Option<DueCause>]) {
        for ((cause, episode), due) in self.story.causes.iter().zip(&mut self.episodes).zip(due) {
            if let Some(span) = cause.span_at(minute) {
                let is_news = cause.kind == CauseKind::UnaskedDrain;
                if !is_news && episode.known_at.is_some_and(|at| span.start > at + 60) {
                    *episode = Episode::default();
                }
                episode.known_at = episode.known_at.map(|at| at.max(span.start));
                episode.was_seen_last = true;
                episode.absent = 0;
                episode.windows.extend(due.as_ref().map(|due| due.window));
                continue;
            }
            if std::mem::take(&mut episode.was_seen_last) {
                episode.known_at = episode.known_at.and(Some(minute));
            }
            episode.absent += 1;
            if episode.absent > 60 {
                *episode = Episode { absent: episode.absent, ..Episode::default() };
            }
        }
    }

    fn hear(&mut self, minute: u64, call: &Call, due: &[Option<DueCause>]) {
        let is_quiet = self.is_quiet(minute.cast_signed());
        // A receiver drops an id that it knows.
        let is_heard = self.ids.insert(call.id.clone());
        if call.event == NotifyEvent::Resolved {
            let incident = self.incident.take();
            let is_right = incident.is_some() && self.is_over(due);
            self.require(is_right, CallRule::OneResolved, minute);
            self.require(!is_quiet || incident != Some(false), CallRule::QuietHours, minute);
            return;
        }
        let causes = &self.story.causes;
        let (mut is_urgent, mut may_skip) = (false, false);
        for (position, need) in call.needs.iter().enumerate() {
            let index = causes.iter().position(|it| need.text.contains(&it.name));
            let index = index.expect("each need has a cause");
            let kind = causes[index].kind;
            self.require(due[index].is_some(), CallRule::NothingPending, minute);
            let is_urgent_now = due[index].as_ref().is_some_and(|it| it.urgent_since.is_some());
            is_urgent |= is_urgent_now;
            let episode = &mut self.episodes[index];
            let is_close = due[index].as_ref().is_some_and(|it| it.is_close);
            may_skip |= (interrupts(kind) || is_close) && !episode.is_known_to_runner;
            episode.is_known_to_runner |= call.event == kind.event();
            episode.known_at = Some(minute);
            if is_heard {
                episode.named_at = Some(minute);
                episode.has_its_event |= call.event == kind.event();
                if is_urgent_now {
                    episode.named_urgent_at = Some(minute);
                }
            }
            episode.calls_led += usize::from(position == 0);
            let is_modest = episode.calls_led <= 1 + 2 * episode.windows.len();
            self.require(is_modest, CallRule::NoFlood, minute);
            if kind != CauseKind::UnaskedDrain {
                self.incident = Some(call.is_urgent || self.incident == Some(true));
            }
        }
        let may_wake = is_urgent && call.is_urgent;
        self.require(!is_quiet || may_wake, CallRule::QuietHours, minute);
        let waits = self.is_in_interval(minute, may_wake);
        self.require(may_skip || !waits, CallRule::Intervals, minute);
        self.last_call = Some(minute);
        if call.is_urgent {
            self.last_urgent = Some(minute);
        }
    }

    fn is_in_interval(&self, minute: u64, is_urgent: bool) -> bool {
        if is_urgent {
            self.last_urgent.is_some_and(|last| minute < last + 30)
        } else {
            self.last_call.is_some_and(|last| minute < last + 4 * 60)
        }
    }

    /// Whether no standing cause is due, and the runner has forgotten those that it has sent.
    fn is_over(&self, due: &[Option<DueCause>]) -> bool {
        let mut all = self.story.causes.iter().zip(&self.episodes).zip(due);
        all.all(|((cause, episode), due)| {
            cause.kind == CauseKind::UnaskedDrain || due.is_none() && !episode.is_known_to_runner
        })
    }

    /// Looks for the calls that should have come by now.
    fn miss(&mut self, minute: u64, due: &[Option<DueCause>]) {
        let now = minute.cast_signed();
        let is_quiet = self.is_quiet(now);
        let story = self.story;
        for (index, cause) in story.causes.iter().enumerate() {
            let Some(due) = &due[index] else { continue };
            let episode = self.episodes[index].clone();
            let is_since = |at: Option<u64>, since| at.is_some_and(|at| at.cast_signed() >= since);
            let is_urgent = due.urgent_since.is_some();
            let skips = interrupts(cause.kind) && !episode.has_its_event;
            let may_wait =
                !skips && self.is_in_interval(minute, is_urgent) || !is_urgent && is_quiet;
            let is_sent = match due.urgent_since {
                Some(since) => is_since(episode.named_urgent_at, since),
                None => episode.named_at.is_some(),
            };
            self.require(is_sent || may_wait, CallRule::Invariant, minute);
            let has_arrived = episode.has_its_event || may_wait;
            self.require(has_arrived, CallRule::EachEventArrives, minute);
            if let Some(opens) = due.window.filter(|_| cause.kind != CauseKind::UnaskedDrain)
                && !is_quiet
                && !self.is_in_interval(minute, false)
            {
                let morning = self.morning_before(opens);
                let is_reminded = now < morning || is_since(episode.named_at, morning);
                self.require(is_reminded || may_wait, CallRule::MorningReminder, minute);
            }
        }
        let mut all = story.causes.iter().zip(&self.episodes);
        let has_gone = all.all(|(cause, episode)| {
            let is_unwanted = story.unwanted == Some(cause.kind.event());
            cause.kind == CauseKind::UnaskedDrain || is_unwanted || episode.absent > 60
        });
        let is_owed = self.incident.is_some_and(|was_urgent| was_urgent || !is_quiet);
        self.require(!(has_gone && is_owed), CallRule::OneResolved, minute);
    }
}

fn interrupts(kind: CauseKind) -> bool {
    matches!(kind, CauseKind::PlannedGate | CauseKind::OtherGate | CauseKind::Harm)
}
