//! The members of ovn-central, while one leaves or joins.

use std::net::IpAddr;

use windlass_activities::ovn_central::Database;
use windlass_activities::ovn_central::central::SetCentralMembers;
use windlass_activities::ovn_central::check::CheckCentral;
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::members::AwaitMembers;
use windlass_engine::view::{RunView, StepView};

use super::{Part, PartProgress, PartState, is_completed};
use crate::run::model::RunModel;
use crate::run::unfinished::steps;

/// Empty for a run of another subject.
pub(super) fn parts(run: &RunModel) -> Vec<PartProgress> {
    let view = &run.view;
    let Some(before) = steps::first_output::<CheckCentral>(view) else {
        return Vec::new();
    };
    let member = |part: Part, state: PartState, address: IpAddr| {
        let state = if is_completed(run) { PartState::Updated } else { state };
        PartProgress { value: Some(address.to_string()), ..PartProgress::new(part, state) }
    };
    let mut parts = Vec::new();
    for &address in &before.central.node_ips {
        if before.all_leaving().all(|it| it.address != address) {
            let node = before.central.nodes.iter().find(|it| it.address == address);
            let name = node.map_or_else(|| address.to_string(), |it| it.name.to_string());
            parts.push(member(Part::Member(name), PartState::Updated, address));
        }
    }
    for old in before.all_leaving() {
        let part = Part::Leaving(old.node.to_string());
        parts.push(member(part, leaving(view, old.address), old.address));
    }
    let wanted = steps::of::<CheckCentral>(view).find_map(steps::input::<CheckCentral>);
    if let Some((node, address)) = wanted.and_then(|it| it.add).zip(before.joining) {
        let part = Part::Joining(node.to_string());
        parts.push(member(part, joining(view, address), address));
    }
    parts
}

fn leaving(view: &RunView, address: IpAddr) -> PartState {
    let kicks = steps::of::<KickServer>(view).filter(|it| !steps::is_refused(it));
    let mut kicks = kicks.filter_map(steps::input::<KickServer>);
    if steps::done::<SetCentralMembers>(view).any(|it| !it.node_ips.contains(&address)) {
        PartState::Updated
    } else if kicks.any(|it| it.address == address) {
        PartState::Updating
    } else {
        PartState::Pending
    }
}

/// It has joined once both databases have it.
fn joining(view: &RunView, address: IpAddr) -> PartState {
    let adds = |step: &StepView| {
        let is_new =
            |it: SetCentralMembers| it.node_ips.contains(&address) && !it.was.contains(&address);
        steps::is::<SetCentralMembers>(step) && steps::input(step).is_some_and(is_new)
    };
    let Some(first) = view.steps.iter().position(adds) else {
        return PartState::Pending;
    };
    let has_it = |database: Database| {
        let later = view.steps[first..].iter();
        let waits = later.filter(|it| steps::is::<AwaitMembers>(it) && steps::is_done(it));
        let mut waits = waits.filter_map(steps::input::<AwaitMembers>);
        waits.any(|it| it.database == database && it.members.contains(&address))
    };
    if Database::BOTH.into_iter().all(has_it) { PartState::Updated } else { PartState::Updating }
}
