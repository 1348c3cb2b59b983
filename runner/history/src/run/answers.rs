//! What a gate's decision does not say: who took an approval back, and who approved it first.

use std::collections::BTreeMap;

use windlass_engine::control::WithdrawnApproval;
use windlass_engine::{Event, Record, Timestamp};
use windlass_workflows::fleet::split_member_gate;

use crate::run::first_approval::FirstApproval;

/// Both maps are by gate.
#[derive(Clone, Default)]
pub struct GateAnswers {
    withdrawals: BTreeMap<String, GateWithdrawal>,
    first_approvers: BTreeMap<String, Vec<String>>,
}

#[derive(Clone)]
pub struct GateWithdrawal {
    /// As in `by ben: not tonight`.
    pub text: String,
    pub at: Timestamp,
}

impl GateAnswers {
    /// `first` are the approvals that waited for a second one before this record.
    pub(crate) fn apply(&mut self, record: &Record, first: &[FirstApproval]) {
        if let Event::GateApproved { gate, by, .. } = &record.event {
            self.withdrawals.remove(gate);
            let others = first.iter().filter(|it| it.subject.is_of_gate(gate) && it.by != *by);
            let names = others.map(|it| it.by.clone()).collect();
            self.first_approvers.insert(gate.clone(), names);
        } else if let Event::SignalReceived { by, .. } = &record.event
            && let Some(withdrawn) = WithdrawnApproval::in_event(&record.event)
        {
            let why = withdrawn.reason.map_or_default(|why| format!(": {why}"));
            let withdrawal = GateWithdrawal { text: format!("by {by}{why}"), at: record.at };
            self.withdrawals.insert(withdrawn.gate, withdrawal);
        }
    }

    /// Takes over what a fleet has recorded for this run's cluster, unless the run has newer word.
    pub(crate) fn inherit(&mut self, fleet: &Self, cluster: &str) {
        for (name, withdrawal) in fleet.withdrawals() {
            if let Some((gate, of)) = split_member_gate(name)
                && of == cluster
                && !self.first_approvers.contains_key(gate)
            {
                let own = self.withdrawals.entry(gate.to_owned());
                own.or_insert_with(|| withdrawal.clone());
            }
        }
    }

    pub(crate) fn withdrawals(&self) -> impl Iterator<Item = (&String, &GateWithdrawal)> {
        self.withdrawals.iter()
    }

    /// The last withdrawal at a gate, until that gate is approved again.
    pub fn withdrawal(&self, gate: &str) -> Option<&GateWithdrawal> {
        self.withdrawals.get(gate)
    }

    /// All who have approved a gate whose decision names `last`, as in `ben and cy`.
    pub fn approvers(&self, gate: &str, last: &str) -> String {
        let first = self.first_approvers.get(gate).into_iter().flatten();
        let names: Vec<&str> = first.map(String::as_str).chain([last]).collect();
        names.join(" and ")
    }
}
