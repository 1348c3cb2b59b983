//! Five random days of one run, counted in minutes: its calendar, the causes that come and go, and
//! what happens to its runner.

use std::ops::Range;

use chrono::{DateTime, Utc};
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::run::needs::NotifyEvent;
use windlass_workflows::UNASKED_SIGNAL;

use super::stage::{RunStage, daily, finding, minutes};
use crate::notify::calls::RunNeeds;

pub(super) const LENGTH: u64 = 5 * 24 * 60;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CauseKind {
    Finding,
    FirmFinding,
    PlannedGate,
    /// A gate that asks about a failure.
    OtherGate,
    Harm,
    UnaskedDrain,
}

#[derive(Debug)]
pub(super) struct StoryCause {
    /// The text of its need contains it.
    pub(super) name: String,
    pub(super) kind: CauseKind,
    pub(super) spans: Vec<Range<u64>>,
}

#[derive(Debug)]
pub(super) struct CallStory {
    pub(super) start: Timestamp,
    pub(super) calendar: Option<Calendar>,
    /// How much of a window the next step needs.
    pub(super) step_minutes: u64,
    /// The event that the target's filter leaves out.
    pub(super) unwanted: Option<NotifyEvent>,
    pub(super) causes: Vec<StoryCause>,
    /// The runner is dead in these spans. The next one has its state.
    pub(super) crashes: Vec<Range<u64>>,
    /// At this minute, a runner without that state takes over.
    pub(super) takeover: Option<u64>,
}

struct Dice(blake3::OutputReader);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        u64::from_le_bytes(bytes) % limit
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::try_from(self.below(all.len() as u64)).unwrap()]
    }

    fn span(&mut self) -> Range<u64> {
        let start = 1 + self.below(LENGTH - 1000);
        let longest = self.pick(&[30, 300, 3000]);
        start..start + 1 + self.below(longest)
    }

    fn spans(&mut self) -> Vec<Range<u64>> {
        let mut spans = vec![self.span()];
        let is_periodic = self.below(2) == 0;
        let (mut length, mut gap) = (1 + self.below(50), 1 + self.below(90));
        for _ in 0..self.pick(&[0, 2, 40]) {
            if !is_periodic {
                (length, gap) = (1 + self.below(120), 1 + self.below(120));
            }
            let start = spans[spans.len() - 1].end + gap;
            spans.push(start..start + length);
        }
        spans
    }
}

impl CauseKind {
    pub(super) fn event(self) -> NotifyEvent {
        match self {
            Self::Finding | Self::PlannedGate | Self::OtherGate | Self::Harm => NotifyEvent::Gate,
            Self::FirmFinding => NotifyEvent::Blocked,
            Self::UnaskedDrain => NotifyEvent::Interference,
        }
    }
}

impl StoryCause {
    pub(super) fn span_at(&self, minute: u64) -> Option<&Range<u64>> {
        self.spans.iter().find(|span| span.contains(&minute))
    }
}

impl CallStory {
    pub(super) fn draw(seed: u64) -> Self {
        use CauseKind as C;
        let mut hasher = blake3::Hasher::new();
        let mut dice = Dice(hasher.update(&seed.to_le_bytes()).finalize_xof());
        // The clocks change in Berlin on the first date's third day, and in New York on the second's.
        let day = dice.pick(&["03-27", "10-30", "06-01"]);
        let start: DateTime<Utc> = format!("2026-{day}T00:00:00Z").parse().unwrap();
        let zone = dice.pick(&["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu"]);
        let hours = ["22:00-02:00", "04:00-07:00", "08:30-12:00", "19:00-23:30"];
        let calendar = daily(&format!("{} {zone}", dice.pick(&hours)));
        let mut causes = Vec::new();
        let kinds = [C::Finding, C::Finding, C::FirmFinding, C::PlannedGate];
        for kind in kinds.into_iter().chain([C::OtherGate, C::Harm, C::UnaskedDrain]) {
            let spans = match kind {
                C::Finding | C::FirmFinding => dice.spans(),
                C::PlannedGate | C::OtherGate | C::Harm => vec![dice.span()],
                C::UnaskedDrain => vec![Range { end: LENGTH, ..dice.span() }],
            };
            if dice.below(3) > 0 {
                let name = format!("cause-{}", causes.len());
                causes.push(StoryCause { name, kind, spans });
            }
        }
        let crash = |dice: &mut Dice| {
            let start = dice.below(LENGTH);
            start..start + 1 + dice.below(90)
        };
        Self {
            start: start.into(),
            calendar: (seed % 8 != 7).then_some(calendar),
            step_minutes: dice.pick(&[15, 170]),
            unwanted: dice.pick(&[None, None, Some(NotifyEvent::Gate), Some(NotifyEvent::Blocked)]),
            causes,
            crashes: (0..dice.below(6)).map(|_| crash(&mut dice)).collect(),
            takeover: (dice.below(2) == 0).then(|| dice.below(LENGTH)),
        }
    }

    /// A story in which every rule has something to decide.
    pub(super) fn eventful() -> Self {
        let flapping = (600..3000).step_by(40).map(|start| start..start + 25);
        let once = |start, end| vec![Range { start, end }];
        let causes = [
            (CauseKind::FirmFinding, once(200, 2000)),
            (CauseKind::Finding, flapping.collect()),
            (CauseKind::Finding, once(1260, 1400)),
            (CauseKind::OtherGate, once(3500, 5500)),
        ];
        let cause = |(index, (kind, spans)): (usize, _)| StoryCause {
            name: format!("cause-{index}"),
            kind,
            spans,
        };
        Self {
            start: Timestamp::default().plus(minutes(20_000 * 24 * 60)),
            calendar: Some(daily("22:00-02:00 UTC")),
            step_minutes: 15,
            unwanted: None,
            causes: causes.into_iter().enumerate().map(cause).collect(),
            crashes: Vec::new(),
            takeover: None,
        }
    }

    pub(super) fn at(&self, minute: u64) -> Timestamp {
        self.start.plus(minutes(minute))
    }

    pub(super) fn is_dead(&self, minute: u64) -> bool {
        self.crashes.iter().any(|span| span.contains(&minute))
    }

    /// What the run's model says in each minute.
    pub(super) fn needs(&self) -> Vec<RunNeeds> {
        let mut stage = RunStage::new(self.calendar.clone(), self.start);
        let need = minutes(self.step_minutes);
        stage.find_window(need);
        let mut all = Vec::new();
        for minute in 0..LENGTH {
            stage.now = self.at(minute);
            let mut findings = Vec::new();
            for cause @ StoryCause { name, kind, spans } in &self.causes {
                let since = cause.span_at(minute).map(|span| self.at(span.start));
                let (begins, ends) = (spans[0].start == minute, spans[0].end == minute);
                let mut found = |check, is_firm| {
                    findings.extend(since.map(|since| finding(check, name, is_firm, since)));
                };
                match kind {
                    CauseKind::Finding => found("budgets", false),
                    CauseKind::FirmFinding => found("budgets", true),
                    CauseKind::Harm => found("workloads", false),
                    CauseKind::PlannedGate if begins => _ = stage.open_planned_gate(name, need),
                    CauseKind::OtherGate if begins => _ = stage.open_gate(name),
                    CauseKind::PlannedGate | CauseKind::OtherGate if ends => stage.approve(name),
                    CauseKind::UnaskedDrain if begins => stage.interfere(UNASKED_SIGNAL, name),
                    CauseKind::PlannedGate | CauseKind::OtherGate | CauseKind::UnaskedDrain => {}
                }
            }
            stage.report(&findings, &[]);
            let mut needs = RunNeeds::of(&stage.run, stage.now);
            if self.calendar.is_none() {
                // Otherwise the test would depend on the machine's zone.
                needs.zone = None;
            }
            all.push(needs);
        }
        all
    }
}
