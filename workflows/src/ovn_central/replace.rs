//! `ovn-central-replace`: one member leaves and another node joins, in the vendor's order or the
//! other way round.

use serde::{Deserialize, Serialize};
use windlass_activities::ovn_central::check::CheckCentral;
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::central::Central;
use super::{CentralChanged, CentralSettings};
use crate::declaration::{Declaration, DrivenField, InputForm, RoleScope};
use crate::run::Run;

/// Moves one member of the Raft clusters of both OVN databases to another node. No node reboots.
pub async fn ovn_central_replace(
    run: Run,
    input: OvnCentralReplace,
) -> WorkflowResult<CentralChanged> {
    let mut central = Central::preflight(&run, &input.settings, input.change()?).await?;
    central.approve_new_node_selector_if_needed().await?;
    let old = central.leaving()?;
    let new = central.joining(&input.with)?;
    let is_stale = central.check_joining_node(&new).await?;
    central.approve_removal(&old).await?;

    central.await_window_and_repeat_preflight().await?;
    central.back_up_databases().await?;
    central.record_unfinished()?; // `leftovers` lists it until the end
    if is_stale {
        central.move_files_aside(&new).await?;
    }

    // Each change restarts the database pods. A removed server can never return under its id.
    // Adding first is not the vendor's order, but never leaves fewer than three members.
    if input.add_first {
        central.add_member(&new).await?;
        central.remove_member(&old).await?;
    } else {
        central.remove_member(&old).await?;
        central.add_member(&new).await?;
    }
    central.verify().await
}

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
    #[serde(rename = "terms", default, skip_serializing_if = "CentralSettings::is_default")]
    pub settings: CentralSettings,
}

pub(crate) const OVN_CENTRAL_REPLACE: Declaration = Declaration {
    name: "ovn-central-replace",
    revision: 1,
    summary: "replace a node of Kube-OVN's ovn-central",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    input: InputForm::Own,
    options: |input| Ok(input.to::<OvnCentralReplace>()?.settings.into()),
    goal: None,
    drives: Some(DrivenField::CentralMembers),
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, ovn_central_replace),
};

impl OvnCentralReplace {
    fn change(&self) -> WorkflowResult<CheckCentral> {
        if self.node == self.with && self.add_first {
            return Err(WorkflowError::Failed(format!(
                "{} can't join before it leaves; plan again without --add-first",
                self.node
            )));
        }
        Ok(CheckCentral {
            remove: Some(self.node.clone()),
            add: Some(self.with.clone()),
            add_first: self.add_first,
        })
    }
}
