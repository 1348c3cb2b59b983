//! The rule for nodes that a run switches off, and for what it leaves in a vCenter.

use windlass_sim::Sim;
use windlass_sim::disruption::{Cause, Disruption, Kind};
use windlass_sim::vsphere::{Vcenter, VmLeftover};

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
        (Kind::Drain, Cause::Client) if run.start.workflow == "vsphere-hardware" => {
            run.gates.that_names(CONTROL_PLANE, node).unwrap_or(WORKERS)
        }
        _ => return None,
    };
    Some(gate.to_owned())
}

/// No gate allows a node to go off in these states.
pub(crate) fn is_safe(disruption: &Disruption) -> Result<(), String> {
    let Kind::PowerOff(how) = &disruption.kind else {
        return Ok(());
    };
    if !how.is_drained {
        return Err("hit a node that was not drained".to_owned());
    }
    match &how.peer_down {
        Some(peer) => Err(format!("began while {peer} was down too")),
        None => Ok(()),
    }
}

/// What is left in the vCenter, unless the run lists it among these keys.
pub(crate) fn unrecorded_leftovers(sim: &Sim, listed: &[String]) -> Vec<String> {
    let named: Vec<&str> = listed.iter().flat_map(|key| key.split('/')).collect();
    let is_recorded = |left: &VmLeftover| left.names.iter().any(|it| named.contains(&it.as_str()));
    let all = sim.vsphere().into_iter().flat_map(Vcenter::leftovers);
    all.filter(|left| !is_recorded(left))
        .map(|left| format!("{}, and the run does not list that", left.text))
        .collect()
}
