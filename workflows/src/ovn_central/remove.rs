//! `ovn-central-remove`: removes a member from both databases and everywhere its address is
//! configured.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_activities::ovn::central::RemoveCentralPod;
use windlass_activities::ovn::check::{CentralReport, CheckCentral, Leaving};
use windlass_activities::ovn::directory::MoveDirectoryAside;
use windlass_activities::ovn::kick::KickServer;
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::{
    CentralChanged, CentralTerms, DISK_LIMIT, MembershipChange, kick_gate, preflight, question,
};
use crate::declaration::{Declaration, RoleScope};
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnCentralRemove {
    /// The leaving node, or the member's address if its node is gone.
    pub node: NodeName,
    #[serde(default, skip_serializing_if = "CentralTerms::is_default")]
    pub terms: CentralTerms,
}

pub(crate) const OVN_CENTRAL_REMOVE: Declaration = Declaration {
    name: "ovn-central-remove",
    revision: 1,
    summary: "remove a node from Kube-OVN's ovn-central, in both databases",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    options: |input| Ok(input.to::<OvnCentralRemove>()?.terms.into()),
    register: |declaration, registry| declaration.bind(registry, ovn_central_remove),
};

/// Removes a member.
pub async fn ovn_central_remove(
    ctx: WorkflowContext,
    input: OvnCentralRemove,
) -> WorkflowResult<CentralChanged> {
    let check = CheckCentral {
        remove: Some(input.node),
        add: None,
        add_first: false,
    };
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
    change
        .ready(
            check,
            &format!("remove {} from ovn-central", leaving.node),
            report.nodes,
        )
        .await?;
    change.remove_member(leaving).await?;
    change.finish(report.central.node_ips.clone()).await
}

/// The leaving node's member, as found by the check.
pub(super) fn leaving(found: Option<&Leaving>) -> WorkflowResult<&Leaving> {
    found.ok_or_else(|| WorkflowError::Failed("the node to remove is not a member".to_owned()))
}

impl MembershipChange<'_> {
    /// Requests approval to remove a member, showing its known state.
    pub(super) async fn approve_removal(&self, leaving: &Leaving) -> WorkflowResult<()> {
        let gate = Gate::new(
            kick_gate(&leaving.node),
            question(leaving, self.node_ips.len()),
        );
        self.ctx.gate(gate).await.map(drop)
    }

    /// Removes a member from both databases, the Deployment, the clients' addresses and its disk,
    /// in that order.
    pub(super) async fn remove_member(&mut self, leaving: &Leaving) -> WorkflowResult<()> {
        let node = &leaving.node;
        let address = leaving.address;
        let before = self.node_ips.clone();
        let rest: Vec<IpAddr> = before
            .iter()
            .copied()
            .filter(|member| *member != address)
            .collect();
        // A member whose node is gone may have been removed from NODE_IPS manually.
        let voters: Vec<IpAddr> = rest.iter().copied().chain([address]).collect();
        self.prepare_switch(&rest).await?;
        for server in &leaving.servers {
            let database = server.database;
            self.ctx
                .status(format!("removing {node} from the {database} database"));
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
            retry_or_ask(self.ctx, &format!("kick-{database}-{node}"), |_| {
                self.ctx.run(kick.clone())
            })
            .await?;
            // Confirm this database before the next: never two changes at a time.
            self.await_members(&format!("without-{node}"), &[database], &rest)
                .await?;
        }
        self.ctx
            .status(format!("removing {node} from the deployment"));
        if !leaving.gone {
            self.label(node, false).await?;
        }
        // Delete its pod first, by name: a scaled-down ReplicaSet might pick a healthy one.
        let remove = RemoveCentralPod {
            node: node.clone(),
            address,
            namespace: self.namespace(),
        };
        retry_or_ask(self.ctx, &format!("pod-{node}"), |_| {
            self.ctx.run(remove.clone())
        })
        .await?;
        self.set_members(&format!("without-{node}"), rest).await?;
        self.update_clients(&format!("without-{node}")).await?;
        if leaving.gone && matches!(self.access, HostAccess::Pod { .. }) {
            let directory = self.directory().unwrap_or_default();
            // Pods can't reach a machine that is not a node. Any joining node's disk is checked
            // first anyway.
            self.evidence.push(format!(
                "{address} is no longer a node: the files in {directory} on its disk were left \
                 there"
            ));
            return Ok(());
        }
        self.move_directory_aside(node, address).await
    }

    /// A removed server's files are useless to the cluster and would block the node from rejoining.
    pub(super) async fn move_directory_aside(
        &mut self,
        node: &NodeName,
        address: IpAddr,
    ) -> WorkflowResult<()> {
        self.ctx
            .status(format!("moving the databases on {node} aside"));
        self.reach_disks()?;
        let access = self.access.clone();
        let marker = self.ctx.run_id().to_string();
        let aside = MoveDirectoryAside {
            node: node.clone(),
            address,
            access,
            marker,
            namespace: self.namespace(),
            directory: self.directory(),
        };
        let moved = retry_or_ask(self.ctx, &format!("directory-{node}"), |_| {
            self.ctx.run(aside.clone()).timeout(DISK_LIMIT)
        })
        .await?;
        self.evidence.extend(
            moved
                .to
                .map(|to| format!("the databases of {node} were moved to {to} on its disk")),
        );
        Ok(())
    }
}
