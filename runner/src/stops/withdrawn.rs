//! The approvals that people have taken back. A new run does not inherit that, so its plan says so.

use std::collections::BTreeMap;

use windlass_engine::{Event, Record, RunEnd};
use windlass_history::run::kind::is_watch;
use windlass_history::run::recorded::{Decision, DecisionKind};
use windlass_workflows::DESPITE_GATE;

use super::goal_of;
use crate::failure::Failure;
use crate::runner::Runner;

/// A sentence for each withdrawal after which no one has approved that gate again.
pub(crate) fn withdrawals_in(history: &[Record]) -> Vec<String> {
    let mut withdrawn = BTreeMap::new();
    for Record { event, .. } in history {
        if let Event::GateApproved { gate, .. } = event {
            withdrawn.remove(gate);
        } else if let Some(decision) = Decision::of(event)
            && let DecisionKind::Withdraw(gate) = &decision.kind
            // A new run asks about each finding anyway.
            && !gate.starts_with(DESPITE_GATE)
        {
            let what = format!("the approval of gate {gate} was withdrawn");
            withdrawn.insert(gate.clone(), decision.describe(&what));
        }
    }
    withdrawn.into_values().collect()
}

impl Runner {
    /// The withdrawals of the journal's last run with this goal on a cluster, if that has ended
    /// before its work was done.
    pub(crate) fn earlier_withdrawals(
        &self,
        cluster: &str,
        goal: &str,
    ) -> Result<Vec<String>, Failure> {
        let Some(journal) = self.view_if_present()? else {
            return Ok(Vec::new());
        };
        let mut runs = journal.runs_on(cluster).runs;
        runs.retain(|run| !is_watch(run) && goal_of(&run.workflow, &run.input) == goal);
        let Some(last) = runs.into_iter().max_by_key(|run| run.started_at) else {
            return Ok(Vec::new());
        };
        if matches!(last.ended, None | Some(RunEnd::Completed(_))) {
            return Ok(Vec::new());
        }
        let run = last.run;
        let lines = withdrawals_in(&self.history(run)?).into_iter();
        Ok(lines.map(|line| format!("in run {run:#}, {line}")).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::control::WITHDRAWAL_SIGNAL;
    use windlass_engine::{RunId, Timestamp};

    use super::*;

    #[test]
    fn a_withdrawal_stands_until_its_gate_is_approved_again() {
        let withdraw = |gate: &str| {
            let payload = json!({"gate": gate, "seq": 1, "reason": "sale"});
            json!({"SignalReceived": {"signal": WITHDRAWAL_SIGNAL, "payload": payload, "by": "ben"}})
        };
        let approve = |gate: &str| json!({"GateApproved": {"gate": gate, "by": "ana"}});
        let record = |event: Value| Record {
            global: 1,
            run: RunId::of_key("test", "run"),
            seq: 1,
            at: Timestamp::default(),
            event: serde_json::from_str(&event.to_string()).unwrap(),
        };
        let history = [approve("a"), withdraw("a"), withdraw("b"), approve("b")].map(record);
        assert_eq!(withdrawals_in(&history), ["the approval of gate a was withdrawn by ben: sale"]);
    }
}
