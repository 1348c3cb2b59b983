//! The approvals that people have given to a cluster before its turn.
//!
//! A pending cluster has no run that could record an approval. So the fleet's own run records it,
//! as an approval in advance of a gate named by [`member_gate`](windlass_workflows::fleet::member_gate).
//! Policies, second approvers and withdrawals then work as for any other gate. At the cluster's turn
//! the fleet copies the approval into the new run, in the name of the people who gave it.

use std::collections::BTreeMap;

use windlass_engine::control::{Request, WithdrawnApproval};
use windlass_engine::{Event, Record, RunId, Timestamp};
use windlass_history::report::identity::{Identities, Identity};
use windlass_history::run::first_approval::{ApprovalSubject, FirstApproval};
use windlass_workflows::fleet::{FleetHistory, split_member_gate};

use crate::failure::Failure;
use crate::runner::Runner;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct KeptApproval {
    /// `ana`, or `ben and cy`.
    pub(super) by: String,
    pub(super) reason: Option<String>,
    pub(super) at: Timestamp,
    /// Who vouches for that name.
    pub(super) identity: Option<Identity>,
}

/// The request that passes a [`KeptApproval`] on to a run, and who vouches for its author.
pub(super) type PassedApproval = (Request, Option<Identity>);

/// The requests that tell a run who vouches for these approvals, which it has got in this order.
pub(super) fn identity_requests(approvals: &[PassedApproval]) -> Vec<Request> {
    let mut requests = Vec::new();
    // An identity covers its author's latest events, as far as they have none yet.
    for (index, (approval, identity)) in approvals.iter().enumerate().rev() {
        let own = || approvals[index..].iter().filter(|it| it.0.by == approval.by);
        // It must not spill over to a later approval that nobody has confirmed.
        if let Some(identity) = identity.clone().filter(|_| own().all(|it| it.1.is_some())) {
            let events = own().count();
            requests.extend(Identity { events, ..identity }.signal().map(|what| Request {
                what,
                reason: None,
                ..approval.clone()
            }));
        }
    }
    requests
}

impl Runner {
    /// By gate. It leaves out what a person has since refused in one of the cluster's runs.
    pub(super) fn kept_approvals(
        &self,
        fleet: RunId,
        cluster: &str,
    ) -> Result<BTreeMap<String, KeptApproval>, Failure> {
        let records = self.history(fleet)?;
        let mut kept = kept_in(&records, cluster);
        let Some(mut history) = records.first().and_then(FleetHistory::begin) else {
            return Ok(kept);
        };
        for record in &records {
            history.apply(record);
        }
        let position = history.progress.position(cluster);
        for (_, run) in history.runs().filter(|it| Some(it.0) == position) {
            for (gate, at) in self.refused_gates(run)? {
                kept.retain(|name, approval| *name != gate || at < approval.at);
            }
        }
        Ok(kept)
    }

    /// The gates of a run that a person has rejected or whose approval was withdrawn, and when.
    pub(super) fn refused_gates(&self, run: RunId) -> Result<Vec<(String, Timestamp)>, Failure> {
        let mut refused = Vec::new();
        for record in self.view()?.records_of(run) {
            let Record { event, at, .. } = record?;
            if let Some(withdrawn) = WithdrawnApproval::in_event(&event) {
                refused.push((withdrawn.gate, at));
            } else if let Event::GateRejected { gate, .. } = event {
                refused.push((gate, at));
            }
        }
        Ok(refused)
    }
}

fn kept_in(records: &[Record], cluster: &str) -> BTreeMap<String, KeptApproval> {
    let own = |name: &str| {
        let (gate, of) = split_member_gate(name)?;
        (of == cluster).then(|| gate.to_owned())
    };
    let mut first_approvers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut kept = BTreeMap::new();
    let identities = Identities::of(records);
    for Record { event, at, seq, .. } in records {
        if let Some(first) = FirstApproval::of(event)
            && let ApprovalSubject::Ahead { name } = &first.subject
            && let Some(gate) = own(name)
        {
            first_approvers.entry(gate).or_default().push(first.by);
        } else if let Some(gate) = WithdrawnApproval::in_event(event).and_then(|it| own(&it.gate)) {
            first_approvers.remove(&gate);
            kept.remove(&gate);
        } else if let Event::GateApproved { gate, by, reason, .. } = event
            && let Some(gate) = own(gate)
        {
            let mut names = first_approvers.remove(&gate).unwrap_or_default();
            names.extend((!names.contains(by)).then(|| by.clone()));
            let mut identity = identities.confirmed(*seq).cloned();
            // The login of the last approver says nothing about the others.
            if let Some(identity) = identity.as_mut().filter(|_| names.len() > 1) {
                identity.username = None;
            }
            let approval =
                KeptApproval { identity, by: names.join(" and "), reason: reason.clone(), at: *at };
            kept.insert(gate, approval);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::control::WITHDRAWAL_SIGNAL;
    use windlass_history::run::first_approval::SIGNAL;

    use super::*;

    fn approvers(events: &[&Value]) -> Vec<String> {
        let record = |(seq, event): (u64, &&Value)| Record {
            global: seq,
            run: RunId::from_bytes([1; 16]),
            seq,
            at: Timestamp::default(),
            event: serde_json::from_str(&event.to_string()).unwrap(),
        };
        let records: Vec<Record> = (1..).zip(events).map(record).collect();
        let kept = kept_in(&records, "east").into_values();
        kept.map(|approval| approval.by).collect()
    }

    #[test]
    fn an_approval_names_all_who_gave_it_until_it_is_withdrawn() {
        let signal = |name: &str, payload: Value| json!({"SignalReceived": {"signal": name, "by": "ana", "payload": payload}});
        let approval = |gate: &str| json!({"GateApproved": {"gate": gate, "by": "ben"}});
        let subject = json!({"ahead": {"name": "go@east"}});
        let first = signal(SIGNAL, json!({"by": "ana", "subject": subject}));
        let withdrawal = signal(WITHDRAWAL_SIGNAL, json!({"gate": "go@east", "seq": 0}));
        let second = approval("go@east");
        assert_eq!(approvers(&[&second]), ["ben"]);
        assert_eq!(approvers(&[&first, &second]), ["ana and ben"]);
        assert_eq!(approvers(&[&first, &withdrawal, &second]), ["ben"]);
        assert!(approvers(&[&first]).is_empty());
        assert!(approvers(&[&second, &withdrawal]).is_empty());
        assert!(approvers(&[&approval("go@west"), &approval("go")]).is_empty());
    }
}
