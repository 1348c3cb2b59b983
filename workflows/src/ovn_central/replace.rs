//! `ovn-central-replace`: one member leaves and another node joins, in the vendor's order or the
//! other way round.

use serde::{Deserialize, Serialize};
use windlass_activities::ovn::check::{CentralReport, CheckCentral};
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::add::joining;
use super::remove::leaving;
use super::{CentralChanged, CentralTerms, MembershipChange, preflight};
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnCentralReplace {
    /// The node that leaves.
    pub node: NodeName,
    /// The joining node. If it is the leaving node, it rejoins with empty databases.
    pub with: NodeName,
    /// Whether the new member joins first. This departs from the vendor's order, and never drops
    /// below three members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub add_first: bool,
    #[serde(default, skip_serializing_if = "CentralTerms::is_default")]
    pub terms: CentralTerms,
}

pub(crate) const OVN_CENTRAL_REPLACE: Declaration = Declaration {
    name: "ovn-central-replace",
    revision: 1,
    summary: "replace a node of Kube-OVN's ovn-central",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    options: |input| Ok(input.to::<OvnCentralReplace>()?.terms.into()),
    register: |declaration, registry| declaration.bind(registry, ovn_central_replace),
};

/// Replaces a member.
pub async fn ovn_central_replace(
    ctx: WorkflowContext,
    input: OvnCentralReplace,
) -> WorkflowResult<CentralChanged> {
    if input.is_same() && input.add_first {
        return Err(WorkflowError::Failed(format!(
            "{} can't join before it leaves; plan again without --add-first",
            input.node
        )));
    }
    let check = CheckCentral {
        remove: Some(input.node.clone()),
        add: Some(input.with.clone()),
        add_first: input.add_first,
    };
    let report = preflight(&ctx, &input.terms, check.clone()).await?;
    let mut change = MembershipChange::begin(&ctx, &input.terms, &report).await?;
    let outcome = replace(&mut change, &input, &report, check).await;
    change.end(outcome).await
}

async fn replace(
    change: &mut MembershipChange<'_>,
    input: &OvnCentralReplace,
    report: &CentralReport,
    check: CheckCentral,
) -> WorkflowResult<CentralChanged> {
    let old = leaving(report.leaving.as_ref())?;
    let address = joining(report.joining)?;
    let stale = !input.is_same() && change.clear(&input.with, address).await?;
    change.approve_removal(old).await?;
    change
        .ready(
            check,
            &format!("replace {} with {} in ovn-central", input.node, input.with),
            report.nodes,
        )
        .await?;
    change.move_stale_aside(stale, &input.with, address).await?;
    if input.add_first {
        change.add_member(&input.with, address).await?;
        change.remove_member(old).await?;
    } else {
        change.remove_member(old).await?;
        change.add_member(&input.with, address).await?;
    }
    change.finish(report.central.node_ips.clone()).await
}

impl OvnCentralReplace {
    /// Whether the node that leaves is the one that joins.
    fn is_same(&self) -> bool {
        self.node == self.with
    }
}
