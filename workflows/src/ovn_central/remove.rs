//! `ovn-central-remove`: a member leaves both databases, and everything that knows its address forgets it.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_activities::ovn::central::RemoveCentralPod;
use windlass_activities::ovn::check::{CentralReport, CheckCentral, Leaving};
use windlass_activities::ovn::directory::MoveDirectoryAside;
use windlass_activities::ovn::kick::KickServer;
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::{CentralChanged, CentralTerms, DISK_LIMIT, MembershipChange, kick_gate, preflight, question};
use crate::declaration::{Declaration, RoleScope};
use crate::retry_or_ask::retry_or_ask;

/// What is to be done.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnCentralRemove {
    /// The node that leaves; a member whose node is gone, by its address.
    pub node: NodeName,
    /// What else was settled.
    #[serde(default, skip_serializing_if = "CentralTerms::is_default")]
    pub terms: CentralTerms,
}

pub(crate) const OVN_CENTRAL_REMOVE: Declaration = Declaration {
    name: "ovn-central-remove",
    revision: 1,
    summary: "remove a node from Kube-OVN's ovn-central, in both databases",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    register: |declaration, registry| declaration.bind(registry, ovn_central_remove),
};

/// Takes a member out.
pub async fn ovn_central_remove(ctx: WorkflowContext, input: OvnCentralRemove) -> WorkflowResult<CentralChanged> {
    let check = CheckCentral { remove: Some(input.node), add: None, add_first: false };
    let report = preflight(&ctx, &input.terms, check.clone()).await?;
    let mut change = MembershipChange::begin(&ctx, &input.terms, &report).await?;
    let outcome = remove(&mut change, &report, check).await;
    change.end(outcome).await
}

async fn remove(
    change: &mut MembershipChange<'_>,
    report: &CentralReport,
    check: CheckCentral,
) -> WorkflowResult<CentralChanged> {
    let leaving = leaving(report.leaving.as_ref())?;
    change.approve_removal(leaving).await?;
    change.ready(check, &format!("remove {} from ovn-central", leaving.node), report.nodes).await?;
    change.remove_member(leaving).await?;
    change.finish(report.central.node_ips.clone()).await
}

/// The member that a look found for a node that shall leave.
pub(super) fn leaving(found: Option<&Leaving>) -> WorkflowResult<&Leaving> {
    found.ok_or_else(|| WorkflowError::Failed("the node to remove is not a member".to_owned()))
}

impl MembershipChange<'_> {
    /// A person agrees before a member is taken out, with what is known of it.
    pub(super) async fn approve_removal(&self, leaving: &Leaving) -> WorkflowResult<()> {
        let gate = Gate::new(kick_gate(&leaving.node), question(leaving, self.node_ips.len()));
        self.ctx.gate(gate).await.map(drop)
    }

    /// Out of both databases, then out of the Deployment, then out of the clients' addresses, then off its disk.
    pub(super) async fn remove_member(&mut self, leaving: &Leaving) -> WorkflowResult<()> {
        let (node, address) = (&leaving.node, leaving.address);
        let before = self.node_ips.clone();
        let rest: Vec<IpAddr> = before.iter().copied().filter(|member| *member != address).collect();
        // A member whose node is gone may have lost its place in NODE_IPS by hand.
        let voters: Vec<IpAddr> = rest.iter().copied().chain([address]).collect();
        self.prepare_switch(&rest).await?;
        for server in &leaving.servers {
            let database = server.database;
            self.ctx.status(format!("removing {node} from the {database} database"));
            let kick = KickServer {
                database,
                cluster: server.cluster,
                address,
                id: server.id,
                short: server.short.clone(),
                voters: voters.clone(),
                namespace: self.namespace(),
                placement: self.placement.clone(),
            };
            retry_or_ask(self.ctx, &format!("kick-{database}-{node}"), |_| self.ctx.run(kick.clone())).await?;
            // The next database only once this one is sure: never two changes at a time.
            self.await_members(&format!("without-{node}"), &[database], &rest).await?;
        }
        self.ctx.status(format!("removing {node} from the deployment"));
        if !leaving.gone {
            self.label(node, false).await?;
        }
        // Its pod goes first, by name: a ReplicaSet that is made smaller would choose one for itself, perhaps a healthy one.
        let remove = RemoveCentralPod { node: node.clone(), address, namespace: self.namespace() };
        retry_or_ask(self.ctx, &format!("pod-{node}"), |_| self.ctx.run(remove.clone())).await?;
        self.set_members(&format!("without-{node}"), rest).await?;
        self.update_clients(&format!("without-{node}")).await?;
        if leaving.gone && matches!(self.access, HostAccess::Pod { .. }) {
            let directory = self.directory().unwrap_or_default();
            // No pod reaches a machine that is no node; what joins is looked at before, whatever it was.
            self.evidence.push(format!("{address} is no longer a node: the files in {directory} on its disk were left there"));
            return Ok(());
        }
        self.move_directory_aside(node, address).await
    }

    /// The files of a server that was taken out are of no use to the cluster, and in the way of the node's return.
    pub(super) async fn move_directory_aside(&mut self, node: &NodeName, address: IpAddr) -> WorkflowResult<()> {
        self.ctx.status(format!("moving the databases on {node} aside"));
        self.reach_disks()?;
        let (access, marker) = (self.access.clone(), self.ctx.run_id().to_string());
        let aside = MoveDirectoryAside {
            node: node.clone(),
            address,
            access,
            marker,
            namespace: self.namespace(),
            directory: self.directory(),
        };
        let moved =
            retry_or_ask(self.ctx, &format!("directory-{node}"), |_| self.ctx.run(aside.clone()).timeout(DISK_LIMIT)).await?;
        self.evidence.extend(moved.to.map(|to| format!("the databases of {node} were moved to {to} on its disk")));
        Ok(())
    }
}
