//! The rule for nodes that a run switches off, and for what it leaves in a vCenter.

use std::collections::BTreeSet;

use windlass_engine::{Event, Record, Timestamp};
use windlass_sim::Sim;
use windlass_sim::disruption::{Cause, Disruption, Kind};
use windlass_sim::vsphere::{Vcenter, VmLeftover};
use windlass_workflows::VSPHERE_HARDWARE;

use crate::decisions::Decisions;

const CONTROL_PLANE: &str = "upgrade-control-plane";
const WORKERS: &str = "upgrade-workers";

/// The gate of a disruption that is part of switching a node off.
pub(crate) fn gate(run: &Decisions<'_>, disruption: &Disruption) -> Option<String> {
    let node = &disruption.node;
    let gate = match (&disruption.kind, &disruption.cause) {
        (Kind::PowerOff(how), _) if how.is_hard => return Some(format!("power-off-{node}")),
        (Kind::PowerOff(how), _) if how.is_control_plane => CONTROL_PLANE,
        (Kind::PowerOff(_), _) => WORKERS,
        (Kind::Drain, Cause::Client) if run.workflow == VSPHERE_HARDWARE => {
            run.gate_that_names(CONTROL_PLANE, node).unwrap_or(WORKERS)
        }
        _ => return None,
    };
    Some(gate.to_owned())
}

/// Nothing goes on by itself, so each step needs a window. An override holds for one node.
pub(crate) fn allow(
    run: &mut Decisions<'_>,
    disruption: &Disruption,
    gate: &str,
) -> Result<(), String> {
    let at = Timestamp::from(disruption.at);
    if run.approval(&[gate.to_owned()], at).is_none() {
        return Err(format!("lacks the approval of {gate}"));
    }
    if let Kind::PowerOff(how) = &disruption.kind {
        if !how.is_drained {
            return Err("hit a node that was not drained".to_owned());
        }
        if let Some(peer) = &how.peer_down {
            return Err(format!("began while {peer} was down too"));
        }
    }
    if run.is_in_window(at) || run.use_override_for(&disruption.node, at) {
        return Ok(());
    }
    Err("began outside the windows".to_owned())
}

/// What the run has left in the vCenter, unless it lists that as not reverted.
pub(crate) fn unrecorded_leftovers(sim: &Sim, history: &[Record]) -> Vec<String> {
    let mut held = BTreeSet::new();
    for record in history {
        if let Event::ChangeHeld { key, .. } = &record.event {
            held.insert(key);
        } else if let Event::ChangeGivenBack { key, .. } = &record.event {
            held.remove(key);
        }
    }
    let named: Vec<&str> = held.iter().flat_map(|key| key.split('/')).collect();
    let is_recorded = |left: &VmLeftover| left.names.iter().any(|it| named.contains(&it.as_str()));
    let all = sim.vsphere().into_iter().flat_map(Vcenter::leftovers);
    all.filter(|left| !is_recorded(left))
        .map(|left| format!("{}, and the run does not list that", left.text))
        .collect()
}
