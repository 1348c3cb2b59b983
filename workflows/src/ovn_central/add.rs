//! `ovn-central-add`: joins a node to both databases and adds its address wherever it is needed.

use serde::{Deserialize, Serialize};
use windlass_activities::ovn_central::check::CheckCentral;
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::central::Central;
use super::disks::Host;
use super::{CentralChanged, CentralSettings};
use crate::declaration::{Declaration, DrivenField, InputForm, RoleScope};
use crate::run::Run;

/// Adds a member.
pub async fn ovn_central_add(run: Run, input: OvnCentralAdd) -> WorkflowResult<CentralChanged> {
    let change = CheckCentral { remove: None, add: Some(input.node.clone()), add_first: false };
    let mut central = Central::preflight(&run, &input.settings, change).await?;
    central.approve_new_node_selector_if_needed().await?;
    let new = central.joining(&input.node)?;
    let is_stale = central.check_joining_node(&new).await?;

    central.await_window_and_repeat_preflight().await?;
    central.back_up_databases().await?;
    central.record_unfinished()?;
    if is_stale {
        central.move_files_aside(&new).await?;
    }
    central.add_member(&new).await?;
    central.verify().await
}

impl Central<'_> {
    /// The node's pod joins both databases by itself.
    pub(super) async fn add_member(&mut self, new: &Host) -> WorkflowResult<()> {
        let _finishing = self.run.finishing();
        let name = format!("with-{}", new.node);
        // Last: a pod whose address is first forms its own cluster if it finds no leader.
        let members = [self.node_ips.as_slice(), &[new.address]].concat();
        // After a removal, the two members that are left need the third at once.
        let change = if self.changes_made == 0 {
            Some(self.await_time_for_change(false).await?)
        } else {
            None
        };
        self.run.status(format!("adding {} to ovn-central", new.node));
        let run = self.run;
        let join = async {
            self.label_before_switch(&self.node_ips).await?;
            self.label(&new.node, true).await?;
            self.set_members(&name, &members).starts_if(change.as_ref()).await
        };
        run.through_pause_if(change.is_none(), join).await?;
        drop(change);
        let joined = run.checks(async {
            self.await_rollout(&name, members).await?;
            self.move_monitor(&name, false).await?;
            self.update_clients(&name).await
        });
        let ((), checked) = run.through_pause(joined).await?;
        self.checked = checked;
        self.changes_made += 1;
        Ok(())
    }

    pub(super) fn joining(&self, node: &NodeName) -> WorkflowResult<Host> {
        let no_address = || WorkflowError::Failed("the node to add has no address".to_owned());
        Ok(Host { node: node.clone(), address: self.found.joining.ok_or_else(no_address)? })
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvnCentralAdd {
    /// The node that joins.
    pub node: NodeName,
    #[serde(rename = "terms", default, skip_serializing_if = "CentralSettings::is_default")]
    pub settings: CentralSettings,
}

pub(crate) const OVN_CENTRAL_ADD: Declaration = Declaration {
    name: "ovn-central-add",
    revision: 1,
    summary: "add a node to Kube-OVN's ovn-central, in both databases",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    input: InputForm::Own,
    options: |input| Ok(input.to::<OvnCentralAdd>()?.settings.into()),
    goal: None,
    drives: Some(DrivenField::CentralMembers),
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, ovn_central_add),
};
