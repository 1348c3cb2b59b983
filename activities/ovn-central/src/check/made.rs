//! Advice for a change of members that people have made already, or a run whose journal is lost.

use windlass_cluster::NodeName;
use windlass_cluster::shell::quote;
use windlass_cluster::views::View as _;

use super::lists::set;
use super::repair::{is_sound, listed};
use super::{CentralReport, CheckCentral};
use crate::clients::OvnClient;
use crate::list;
use crate::observe::{CentralObservation, address_of};

/// How much of the change a healthy ovn-central shows.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum ChangeMade {
    /// The old node is no member, though its name may be a mistake. Has the node that is to join.
    Removal(Option<NodeName>),
    /// The new node is a member, and the old one is not.
    Whole,
}

pub(super) fn find(check: &CheckCentral, look: &CentralObservation) -> Option<ChangeMade> {
    let central = &look.central;
    let members = listed(central);
    let is_member = |name: &NodeName| {
        let address = match look.nodes.iter().find(|it| it.name() == name.as_str()) {
            Some(node) => address_of(node, &central.node_ips)?,
            None => name.as_str().parse().ok()?,
        };
        Some(members.contains(&address))
    };
    if !members.iter().all(|it| is_sound(central, *it)) {
        return None;
    }
    match (check.remove.as_ref().map(is_member), check.add.as_ref().map(is_member)) {
        (None | Some(Some(false)), Some(Some(true))) => Some(ChangeMade::Whole),
        (Some(Some(false)), None | Some(Some(false))) => {
            Some(ChangeMade::Removal(check.add.clone()))
        }
        _ => None,
    }
}

/// Names what is left. Advice to remove a healthy new member is dropped.
pub(super) fn advise(report: &mut CentralReport, made: ChangeMade, clients: &[OvnClient]) {
    let members = &report.central.node_ips;
    if made == ChangeMade::Whole {
        report.check_ids.clear();
        report.warnings.clear();
        report.blockers =
            vec![format!("the members are already right, and healthy: {}", list(members))];
    }
    for client in clients.iter().filter(|it| set(&it.addresses) != set(members)) {
        let mut line = format!("OVN_DB_IPS and NODE_IPS differ: {}", client.correction(members));
        if client.on_delete {
            line.push_str(", then delete its pods one at a time");
        }
        report.blockers.push(line);
    }
    if let ChangeMade::Removal(Some(node)) = made {
        report.blockers.push(format!(
            "if the old member has left already, go on with `windlass start ovn-central-add --node {}`",
            quote(&node)
        ));
    }
}
