//! One run on a fleet's board.

use windlass_engine::{Event, Json, OpenCommand, OpenRun, Record, RunEnd, RunId};
use windlass_history::run::recorded::{fleet_of, is_about_findings};

/// A run's state, and the parts of it that the fleet looks at all the time.
pub(super) struct BoardRun {
    pub(super) fleet: Option<RunId>,
    pub(super) cluster: Option<String>,
    pub(super) next_seq: u64,
    pub(super) ended: Option<RunEnd>,
    /// Whether it has temporary changes that are not reverted.
    pub(super) holds_changes: bool,
    /// What it needs from a person, with the command.
    pub(super) need: Option<String>,
    state: KeptState,
}

enum KeptState {
    Whole(Box<OpenRun>),
    /// While it waits. The maps of a state are mostly empty room, so its text is far smaller.
    Packed {
        input: Json,
        rest: Json,
    },
}

impl BoardRun {
    /// `None` unless the record starts a run.
    pub(super) fn begin(record: &Record) -> Option<Self> {
        let Event::RunStarted { by, .. } = &record.event else {
            return None;
        };
        Some(Self::new(OpenRun::begin(record)?, fleet_of(by)))
    }

    fn new(state: OpenRun, fleet: Option<RunId>) -> Self {
        Self {
            fleet,
            cluster: state.cluster.clone(),
            next_seq: state.next_seq,
            ended: state.ended.clone(),
            holds_changes: !state.held.is_empty(),
            need: need_of(&state),
            state: KeptState::of(state),
        }
    }

    /// After its next record.
    pub(super) fn after(self, record: &Record) -> Self {
        let mut state = match self.state {
            KeptState::Whole(state) => *state,
            KeptState::Packed { .. } => self.state(),
        };
        state.apply(record);
        if state.ended.is_some() {
            state.input = Json::null();
        }
        Self::new(state, self.fleet)
    }

    /// Without its input, once it has ended.
    pub(super) fn state(&self) -> OpenRun {
        match &self.state {
            KeptState::Whole(state) => OpenRun::clone(state),
            KeptState::Packed { input, rest } => {
                let mut state: OpenRun = rest.to().expect("it was written from a state");
                state.input = input.clone();
                state
            }
        }
    }
}

impl KeptState {
    fn of(mut state: OpenRun) -> Self {
        let is_step = |command: &OpenCommand| matches!(command, OpenCommand::Activity(_));
        if state.open.is_empty() || state.open.values().any(is_step) {
            return Self::Whole(Box::new(state));
        }
        let input = std::mem::replace(&mut state.input, Json::null());
        let rest = Json::of(&state).expect("a state's keys are texts and numbers");
        Self::Packed { input, rest }
    }
}

fn need_of(state: &OpenRun) -> Option<String> {
    let run = state.run;
    if state.is_suspended() {
        let how = if state.parked.is_some() { "parked" } else { "paused" };
        return Some(format!("it is {how}: windlass explain {run:#}"));
    }
    let gate = state.open_gates().next()?;
    if is_about_findings(gate) {
        return Some(format!("the preflight blocks it: windlass explain {run:#}"));
    }
    Some(format!("it waits for approval at gate {gate}: windlass approve {run:#}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_engine::Timestamp;

    use super::*;

    fn history() -> Vec<Record> {
        let events = json!([
            {"RunStarted": {"workflow": "cluster-update", "revision": 1, "build": "", "by": "ana",
                "input": {"to": "4.18.3"}, "cluster": "c1"}},
            {"GateApproved": {"gate": "workers", "by": "ana", "in_advance": true}},
            {"SignalReceived": {"signal": "plan", "by": "ana",
                "payload": {"engine/labels": {"name": "east"}}}},
            {"ChangeHeld": {"command": 1, "key": "pool", "text": "paused", "prior": false}},
            {"TimerStarted": {"command": 2, "due_at": 9, "site": ""}},
            {"GateOpened": {"command": 3, "gate": "go", "text": "Go?", "site": ""}},
            {"RunPaused": {"by": "ben", "reason": "a freeze"}},
            {"RunParked": {"why": {"Unsupported": {"message": "too old"}}}},
            {"RunUnparked": {"by": "ben"}},
            {"RunUnpaused": {"by": "ben"}},
            {"GateApproved": {"gate": "go", "by": "ben"}},
            {"RunFailed": {"error": "no"}},
        ]);
        let events: Vec<Event> = Json::of(&events).unwrap().to().unwrap();
        let record = |(seq, event)| Record {
            global: seq,
            run: RunId::from_bytes([7; 16]),
            seq,
            at: Timestamp::from_micros(5),
            event,
        };
        (1..).zip(events).map(record).collect()
    }

    #[test]
    fn a_waiting_run_is_packed_and_loses_nothing() {
        let history = history();
        let (last, open) = history.split_last().unwrap();
        let mut whole = OpenRun::begin(&open[0]).unwrap();
        let mut run = BoardRun::begin(&open[0]).unwrap();
        let mut needs = Vec::new();
        for record in &open[1..] {
            whole.apply(record);
            run = run.after(record);
            assert_eq!(format!("{:?}", run.state()), format!("{whole:?}"));
            let is_packed = matches!(run.state, KeptState::Packed { .. });
            assert_eq!(is_packed, record.seq >= 5);
            assert_eq!(run.holds_changes, record.seq >= 4);
            let need = run.need.as_deref().and_then(|need| need.split(':').next());
            needs.extend(need.map(str::to_owned));
        }
        let gate = "it waits for approval at gate go";
        let paused = "it is paused";
        assert_eq!(needs, [gate, paused, "it is parked", paused, gate]);
        let run = run.after(last);
        assert_eq!(run.ended, Some(RunEnd::Failed("no".to_owned())));
        assert_eq!(run.state().input, Json::null());
    }
}
