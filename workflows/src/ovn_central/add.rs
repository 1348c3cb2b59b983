//! `ovn-central-add`: joins a node to both databases and adds its address wherever it is needed.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_activities::ovn::check::{CentralReport, CheckCentral};
use windlass_activities::ovn::directory::LookAtDirectory;
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::{CentralChanged, CentralTerms, DISK_LIMIT, MembershipChange, preflight};
use crate::declaration::{Declaration, RoleScope};
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnCentralAdd {
    /// The node that joins.
    pub node: NodeName,
    #[serde(default, skip_serializing_if = "CentralTerms::is_default")]
    pub terms: CentralTerms,
}

pub(crate) const OVN_CENTRAL_ADD: Declaration = Declaration {
    name: "ovn-central-add",
    revision: 1,
    summary: "add a node to Kube-OVN's ovn-central, in both databases",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    options: |input| Ok(input.to::<OvnCentralAdd>()?.terms.into()),
    register: |declaration, registry| declaration.bind(registry, ovn_central_add),
};

/// Adds a member.
pub async fn ovn_central_add(
    ctx: WorkflowContext,
    input: OvnCentralAdd,
) -> WorkflowResult<CentralChanged> {
    let check = CheckCentral {
        remove: None,
        add: Some(input.node.clone()),
        add_first: false,
    };
    let report = preflight(&ctx, &input.terms, check.clone()).await?;
    let mut change = MembershipChange::begin(&ctx, &input.terms, &report).await?;
    let outcome = add(&mut change, &input.node, &report, check).await;
    change.end(outcome).await
}

async fn add(
    change: &mut MembershipChange<'_>,
    node: &NodeName,
    report: &CentralReport,
    check: CheckCentral,
) -> WorkflowResult<CentralChanged> {
    let address = joining(report.joining)?;
    let stale = change.clear(node, address).await?;
    change
        .ready(check, &format!("add {node} to ovn-central"), report.nodes)
        .await?;
    change.move_stale_aside(stale, node, address).await?;
    change.add_member(node, address).await?;
    change.finish(report.central.node_ips.clone()).await
}

/// The joining node's address, as found by the check.
pub(super) fn joining(found: Option<IpAddr>) -> WorkflowResult<IpAddr> {
    found.ok_or_else(|| WorkflowError::Failed("the node to add has no address".to_owned()))
}

impl MembershipChange<'_> {
    /// Checks the joining node's disk for stale database files, before any change. Returns whether
    /// there are files to move once the window opens.
    pub(super) async fn clear(&mut self, node: &NodeName, address: IpAddr) -> WorkflowResult<bool> {
        self.ctx
            .status(format!("checking the disk of {node} for old databases"));
        self.reach_disks()?;
        let check = LookAtDirectory {
            node: node.clone(),
            address,
            access: self.access.clone(),
            namespace: self.namespace(),
            directory: self.directory(),
        };
        let found = retry_or_ask(self.ctx, &format!("look-{node}"), |_| {
            self.ctx.run(check.clone()).timeout(DISK_LIMIT)
        })
        .await?;
        if found.stale.is_empty() {
            return Ok(false);
        }
        if self.terms.move_stale {
            if self.terms.windows.is_some() && self.ctx.patched("window-before-first-change") {
                return Ok(true);
            }
            return self
                .move_directory_aside(node, address)
                .await
                .map(|()| false);
        }
        let directory = self.directory().unwrap_or_default();
        let owner = if found.belongs_to.is_empty() {
            String::new()
        } else {
            format!(" (of {})", found.belongs_to.join(", "))
        };
        Err(WorkflowError::Failed(format!(
            "{node} has databases of an earlier membership in {directory}: {}{owner}. A member \
             that starts with them can't join. Plan again with --move-stale to have them moved \
             aside, or move them by hand. Nothing was changed",
            found.stale.join(", "),
        )))
    }

    /// Moves the files that were found before the window.
    pub(super) async fn move_stale_aside(
        &mut self,
        stale: bool,
        node: &NodeName,
        address: IpAddr,
    ) -> WorkflowResult<()> {
        if stale {
            self.move_directory_aside(node, address).await
        } else {
            Ok(())
        }
    }

    /// Adds the node to the Deployment, whose pod joins both databases, then to the clients'
    /// addresses.
    pub(super) async fn add_member(
        &mut self,
        node: &NodeName,
        address: IpAddr,
    ) -> WorkflowResult<()> {
        self.ctx.status(format!("adding {node} to ovn-central"));
        let before = self.node_ips.clone();
        self.prepare_switch(&before).await?;
        self.label(node, true).await?;
        // Append the new address: a pod whose address is first bootstraps its own cluster if it
        // finds no leader.
        let members = before.iter().copied().chain([address]).collect();
        self.set_members(&format!("with-{node}"), members).await?;
        self.update_clients(&format!("with-{node}")).await
    }
}
