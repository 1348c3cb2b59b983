//! Approving a gate of a fleet's cluster that has no run yet. The fleet keeps such an approval, as
//! `fleet/ahead.rs` explains.

use windlass_cluster::shell::quote;
use windlass_engine::{OpenRun, Record};
use windlass_history::run::planned_gate::PlannedGate;
use windlass_workflows::fleet::{
    FleetHistory, FleetMember, FleetProgress, MemberProgress, MemberState, member_gate,
    split_member_gate,
};

use crate::failure::{Failure, FailureClass};

/// The gates that a fleet's plan showed for its pending clusters, by their names in the fleet.
pub struct MemberGates<'a> {
    pub fleet: &'a OpenRun,
    pub progress: &'a FleetProgress,
}

impl<'a> MemberGates<'a> {
    /// Those that can be approved ahead.
    pub fn undecided(&self) -> Vec<PlannedGate> {
        let mut gates = Vec::new();
        for (planned, member) in self.members() {
            if self.refuse(planned, member).is_ok() {
                let names = planned.forecast.iter().flat_map(|it| &it.gates).flatten();
                gates.extend(names.map(|gate| self.planned_gate(planned, gate)));
            }
        }
        gates.retain(|gate| !self.fleet.approved.contains(&gate.name));
        gates
    }

    /// The gate, or why it can't be approved ahead.
    pub fn approvable(&self, name: &str) -> Result<PlannedGate, Failure> {
        let status = self.see_status();
        let (gate, cluster) = split_member_gate(name).unwrap_or((name, ""));
        let Some((planned, member)) = self.members().find(|(it, _)| it.name == cluster) else {
            let message = format!("the fleet has no cluster {cluster} with work to do");
            return Err(Failure::not_found(message, status));
        };
        self.refuse(planned, member)?;
        let label = planned.label();
        // An earlier release recorded no gates. The run then gets those that its plan has.
        if let Some(gates) = planned.forecast.as_ref().and_then(|it| it.gates.as_ref())
            && !gates.iter().any(|it| it == gate)
        {
            let next = match gates.as_slice() {
                [] => status,
                gates => format!("its gates are: {}", gates.join(", ")),
            };
            let message = format!("the plan of cluster {label} has no gate {gate}");
            return Err(Failure::not_found(message, next));
        }
        if self.fleet.approved.contains(name) || planned.approvals.iter().any(|it| it == gate) {
            let message = format!("gate {gate} of cluster {label} is approved already");
            return Err(Failure::usage(message, status));
        }
        Ok(self.planned_gate(planned, gate))
    }

    /// Whether the fleet has yet to pass on an approval with this name. True for its own gates.
    pub fn keeps(&self, name: &str) -> bool {
        let Some((_, cluster)) = split_member_gate(name) else {
            return true;
        };
        let mut members = self.members();
        members.any(|(planned, member)| {
            planned.name == cluster && self.refuse(planned, member).is_ok()
        })
    }

    fn members(&self) -> impl Iterator<Item = (&'a FleetMember, &'a MemberProgress)> + use<'a> {
        let progress = self.progress;
        let planned = progress.input.members().map(|(_, member)| member);
        planned.zip(&progress.members)
    }

    fn refuse(&self, planned: &FleetMember, member: &MemberProgress) -> Result<(), Failure> {
        let label = planned.label();
        let why = match member.state {
            _ if self.fleet.ended.is_some() || self.fleet.cancelling => {
                "its fleet has ended or is being cancelled"
            }
            MemberState::Starting => {
                let message = format!("the run of cluster {label} is just being started");
                return Err(Failure::new(FailureClass::Busy, message, "retry"));
            }
            MemberState::Running { .. } => {
                let message = format!("cluster {label} has a run now");
                let next = format!("windlass approve {} GATE --ahead", quote(label));
                return Err(Failure::usage(message, next));
            }
            MemberState::Pending | MemberState::Blocked if waits_for_turn(member) => {
                return Ok(());
            }
            MemberState::Pending | MemberState::Blocked | MemberState::Changed(_) => {
                "its plan has changed, so its run must start first"
            }
            MemberState::Soaking { .. } | MemberState::WaveSoak { .. } | MemberState::Done => {
                "its work is done"
            }
            MemberState::Failed { .. } => "it has failed",
            MemberState::Skipped { .. } => "it is skipped",
        };
        let message = format!("no gate of cluster {label} can be approved ahead: {why}");
        Err(Failure::usage(message, self.see_status()))
    }

    fn planned_gate(&self, member: &FleetMember, gate: &str) -> PlannedGate {
        PlannedGate {
            name: member_gate(gate, &member.name),
            expected_at: None,
            allows: vec![PlannedGate::work_of(&self.progress.input, member)],
        }
    }

    fn see_status(&self) -> String {
        format!("`windlass status {:#}` shows its clusters", self.fleet.run)
    }
}

/// Whether the cluster has no run yet, and the fleet's plan still shows its gates.
pub fn waits_for_turn(member: &MemberProgress) -> bool {
    use MemberState::{Blocked, Pending, Starting};
    matches!(member.state, Pending | Blocked | Starting) && !member.has_changed_plan()
}

/// Why a fleet with this history can't take back an approval that it has kept for a cluster.
///
/// The engine refuses a withdrawal if the history has grown since. So no start can read the approval
/// between this answer and the withdrawal.
pub(super) fn why_passed_on(history: &[Record], name: &str) -> Option<String> {
    let (_, cluster) = split_member_gate(name)?;
    let mut fleet = FleetHistory::begin(history.first()?)?;
    for record in history {
        fleet.apply(record);
    }
    let member = &fleet.progress.members[fleet.progress.position(cluster)?];
    let run = member.open_run()?;
    Some(if member.state == MemberState::Starting {
        "the cluster's run is just being started, so try again in a moment".to_owned()
    } else {
        format!("the cluster's run has it now, so withdraw it from run {run:#}")
    })
}
