//! How far a change of ovn-central's members got, and what completes it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_activities::meaning::{Harm, WorkMark};
use windlass_activities::ovn_central::central::{AwaitCentralRollout, SetCentralMembers};
use windlass_activities::ovn_central::check::{CentralReport, CheckCentral};
use windlass_activities::ovn_central::clients::{
    ClientKind, ListClients, OvnClient, SetDatabaseAddresses,
};
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::label::LabelNode;
use windlass_activities::ovn_central::members::AwaitMembers;
use windlass_activities::ovn_central::{
    Central, Database, MemberPlacement, Raft, list, scale_command,
};
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::quote;
use windlass_engine::view::{RunView, StepState, StepView};
use windlass_workflows::ovn_central::{CentralSettings, OvnCentralAdd};

use super::steps;
use crate::run::cards::marked;

pub struct CentralChange<'a> {
    view: &'a RunView,
    wanted: CheckCentral,
    settings: CentralSettings,
    pub before: CentralReport,
}

/// Each ends with one patch of `NODE_IPS`, which the clients then follow.
#[derive(Clone, Copy)]
enum Half<'a> {
    Remove(&'a NodeName),
    Add(&'a NodeName),
}

impl<'a> CentralChange<'a> {
    pub fn of(view: &'a RunView) -> Option<Self> {
        // The inputs of all three workflows have its fields.
        let input: OvnCentralAdd = view.state.input.to().ok()?;
        Some(Self {
            view,
            wanted: steps::of::<CheckCentral>(view).find_map(steps::input)?,
            settings: input.settings,
            before: steps::first_output::<CheckCentral>(view)?,
        })
    }

    /// The change is on record before its first write. A run that found a fault may have taken it
    /// over from an earlier one.
    pub(super) fn is_harmless(&self) -> bool {
        let mut writes = marked(self.view, WorkMark::Begins(Harm::OvnQuorum));
        let is_touched = writes.any(|step| !steps::is_refused(step));
        !is_touched && self.is_whole(&self.before.central, &[])
    }

    /// Whether the last step that a stop holds `has_begun`. With `--add-first`, that is still the kick.
    pub(super) fn is_decided(&self, has_begun: impl Fn(&StepView) -> bool) -> bool {
        let mut patches = steps::of::<SetCentralMembers>(self.view);
        steps::of::<KickServer>(self.view).any(&has_begun)
            || !self.wanted.add_first && patches.any(&has_begun)
    }

    /// Whether both databases are healthy, everything lists the same members, and none is missing
    /// that the change would have kept or replaced.
    pub fn is_whole(&self, central: &Central, clients: &[OvnClient]) -> bool {
        let set = |addresses: &[IpAddr]| addresses.iter().copied().collect::<BTreeSet<_>>();
        let members = set(&central.node_ips);
        let agrees = |raft: &Raft| {
            let voters: Vec<IpAddr> = raft.voters().map(|server| server.address).collect();
            raft.is_healthy() && voters.len() == members.len() && set(&voters) == members
        };
        let mut databases = Database::BOTH.into_iter();
        let mut labelled = central.nodes.iter().filter(|node| node.labelled);
        members.len() >= self.fewest_members()
            && usize::try_from(central.replicas) == Ok(members.len())
            && databases.all(|database| central.raft(database).is_some_and(agrees))
            && clients.iter().all(|it| set(&it.addresses) == members)
            && (!self.is_placed_by_label() || labelled.all(|it| members.contains(&it.address)))
    }

    fn fewest_members(&self) -> usize {
        let before = &self.before;
        let stays = |address: &&IpAddr| before.all_leaving().all(|it| it.address != **address);
        let staying = before.central.node_ips.iter().filter(stays).count();
        if before.leaving.is_some() && before.joining.is_some() { staying + 1 } else { staying }
    }

    /// Labels other than Kube-OVN's may be on any node.
    fn is_placed_by_label(&self) -> bool {
        let installation = self.before.installation.as_ref();
        installation.is_none_or(|it| matches!(it.placement, MemberPlacement::Label(_)))
    }

    /// The command line that completes it. `None` if the history does not tell.
    pub(crate) fn command(&self) -> Option<String> {
        let last = steps::of::<SetCentralMembers>(self.view).last();
        if last.is_some_and(|step| !steps::is_done(step) && !steps::is_refused(step)) {
            return None;
        }
        let patches: Vec<SetCentralMembers> = steps::done(self.view).collect();
        let halves = self.halves();
        let (made, left) = halves.split_at_checked(patches.len())?;
        let mut commands = Vec::new();
        if let Some(patch) = patches.last() {
            if let Some(&Half::Add(new)) = made.last()
                && self.has_failed_to_join(&patch.node_ips)
            {
                return self.start_without_failed(new, made);
            }
            commands = self.tell_clients(&patch.node_ips)?;
        }
        for half in left {
            if let Half::Add(new) = half {
                commands.extend(self.unlabel(new));
            }
        }
        commands.extend(self.start(left));
        if commands.is_empty() {
            return None;
        }
        Some(commands.join(" && "))
    }

    fn halves(&self) -> Vec<Half<'_>> {
        let mut halves = Vec::new();
        halves.extend(self.wanted.remove.as_ref().map(Half::Remove));
        halves.extend(self.wanted.add.as_ref().map(Half::Add));
        if self.wanted.add_first {
            halves.reverse();
        }
        halves
    }

    fn has_failed_to_join(&self, members: &[IpAddr]) -> bool {
        let mut told = steps::of::<SetDatabaseAddresses>(self.view)
            .filter_map(steps::input::<SetDatabaseAddresses>);
        let mut steps = self.view.steps.iter();
        let wait =
            steps.rfind(|it| steps::is::<AwaitCentralRollout>(it) || steps::is::<AwaitMembers>(it));
        wait.is_some_and(|step| step.state == StepState::Failed)
            && !told.any(|it| it.addresses == members)
    }

    /// If a member has left for it, the node has to try again. Otherwise nothing is lost without it.
    fn start_without_failed(&self, new: &NodeName, made: &[Half<'_>]) -> Option<String> {
        if made.len() > 1 {
            self.start(&[Half::Remove(new), Half::Add(new)])
        } else {
            self.start(&[Half::Remove(new)])
        }
    }

    /// No workflow starts while a client has other addresses than `NODE_IPS`.
    fn tell_clients(&self, members: &[IpAddr]) -> Option<Vec<String>> {
        let mut clients = steps::first_output::<ListClients>(self.view)?;
        for told in steps::done::<SetDatabaseAddresses>(self.view) {
            if told.addresses == members {
                let OvnClient { name, container, .. } = &told.client;
                clients.retain(|it| it.name != *name || it.container != *container);
            }
        }
        let mut commands = Vec::new();
        for client in clients {
            let kind = match client.kind {
                ClientKind::Deployment => "deployment",
                ClientKind::DaemonSet => "daemonset",
            };
            let workload = format!("-n {} {kind}/{}", client.namespace, quote(&client.name));
            commands.push(format!(
                "kubectl set env {workload} -c {} OVN_DB_IPS={}",
                quote(&client.container),
                list(members)
            ));
            if client.per_member {
                commands.push(scale_command(&workload, members.len()));
            }
        }
        Some(commands)
    }

    /// A node that already has the label is refused.
    fn unlabel(&self, new: &NodeName) -> Option<String> {
        let mut labels = steps::of::<LabelNode>(self.view).filter_map(steps::input::<LabelNode>);
        let label = labels.find(|it| it.central && it.node == *new)?.label;
        let removal = quote(format!("{}-", label.key));
        Some(format!("kubectl label node {} {removal}", quote(new)))
    }

    fn start(&self, halves: &[Half<'_>]) -> Option<String> {
        let replace = |old, new| format!("replace --node {} --with {}", quote(old), quote(new));
        let mut words = vec![match *halves {
            [Half::Remove(old)] => format!("remove --node {}", quote(old)),
            [Half::Add(new)] => format!("add --node {}", quote(new)),
            [Half::Remove(old), Half::Add(new)] => replace(old, new),
            [Half::Add(new), Half::Remove(old)] => replace(old, new) + " --add-first",
            _ => return None,
        }];
        // A node that replaces itself may still have the files of its old membership.
        let may_be_stale = self.settings.move_stale || self.wanted.remove == self.wanted.add;
        if may_be_stale && halves.iter().any(|half| matches!(half, Half::Add(_))) {
            words.push("--move-stale".to_owned());
        }
        if let Some(HostAccess::Ssh { user }) = &self.settings.access {
            words.push(format!("--host-access ssh:{}", quote(user)));
        }
        for accepted in &self.settings.accepted_checks {
            words.push(format!("--accept-check {}", quote(&accepted.check)));
        }
        Some(format!("windlass start ovn-central-{}", words.join(" ")))
    }
}

/// Whether the run has kicked a member that `NODE_IPS` still lists. From the next patch on, that
/// field shows what people have done.
pub(crate) fn is_kicked_but_listed(view: &RunView) -> bool {
    let Some(before) = steps::first_output::<CheckCentral>(view) else {
        return false;
    };
    let newest_first = view.steps.iter().rev();
    newest_first
        .take_while(|step| !steps::is::<SetCentralMembers>(step))
        .filter(|step| steps::is::<KickServer>(step) && step.state == StepState::Done)
        .filter_map(steps::input::<KickServer>)
        .any(|kick| before.central.node_ips.contains(&kick.address))
}
