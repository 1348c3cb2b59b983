//! `ovn-central-remove`: removes a member from both databases and everywhere its address is
//! configured.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_activities::ovn::central::RemoveCentralPod;
use windlass_activities::ovn::check::{CheckCentral, Leaving};
use windlass_activities::ovn::kick::KickServer;
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::central::Central;
use super::{CentralChanged, CentralTerms};
use crate::declaration::{Declaration, RoleScope};
use crate::run::Run;

/// Removes a member.
pub async fn ovn_central_remove(
    run: Run,
    input: OvnCentralRemove,
) -> WorkflowResult<CentralChanged> {
    let change = CheckCentral {
        remove: Some(input.node),
        add: None,
        add_first: false,
    };
    let mut central = Central::preflight(&run, &input.terms, change).await?;
    central.approve_new_node_selector_if_needed().await?;
    let old = central.leaving()?;
    central.approve_removal(&old).await?;

    central.await_window_and_repeat_preflight().await?;
    central.back_up_databases().await?;
    central.record_unfinished()?;
    central.remove_member(&old).await?;
    central.verify().await
}

impl Central<'_> {
    pub(super) async fn remove_member(&mut self, old: &Leaving) -> WorkflowResult<()> {
        let name = format!("without-{}", old.node);
        let mut rest = self.node_ips.clone();
        rest.retain(|member| *member != old.address);
        let shrinks = rest.len() < self.node_ips.len();
        self.kick_from_databases(&name, old, &rest).await?;
        self.unlabel_and_delete_pod(old).await?;
        self.set_members(&name, &rest).await?;
        self.await_rollout(&name, rest).await?;
        self.move_monitor(&name, shrinks).await?;
        self.update_clients(&name).await?;
        self.changes_made += 1;
        self.move_files_of_former_member(old).await
    }

    async fn kick_from_databases(
        &self,
        name: &str,
        old: &Leaving,
        rest: &[IpAddr],
    ) -> WorkflowResult<()> {
        let run = self.run;
        let node = &old.node;
        let is_untouched = self.changes_made == 0 && self.placement.switch_to().is_none();
        let mut change = Some(self.await_time_for_change(is_untouched).await?);
        self.label_before_switch(rest).await?;
        for server in &old.servers {
            let database = server.database;
            run.status(format!("removing {node} from the {database} database"));
            let kick = run.step(KickServer {
                database,
                cluster: server.cluster,
                address: old.address,
                id: server.id,
                short: server.short.clone(),
                // A member whose node is gone may have been removed from NODE_IPS manually.
                voters: [rest, &[old.address]].concat(),
                namespace: self.found.namespace(),
                placement: self.placement.clone(),
            });
            let kick = kick.or_ask(format!("kick-{database}-{node}"));
            kick.starts_if(change.take().as_ref()).await?;
            // Confirm this database before the next: never two changes at a time.
            self.await_members(name, &[database], rest).await?;
        }
        Ok(())
    }

    /// Deletes its pod by name: a scaled-down ReplicaSet might pick a healthy one.
    async fn unlabel_and_delete_pod(&self, old: &Leaving) -> WorkflowResult<()> {
        let run = self.run;
        let node = &old.node;
        run.status(format!("removing {node} from the deployment"));
        if !old.gone {
            self.label(node, false).await?;
        }
        let delete = run.step(RemoveCentralPod {
            node: node.clone(),
            address: old.address,
            namespace: self.found.namespace(),
        });
        delete.or_ask(format!("pod-{node}")).await.map(drop)
    }

    pub(super) async fn approve_removal(&self, old: &Leaving) -> WorkflowResult<()> {
        let gate = format!("kick-{}", old.node);
        let members = self.node_ips.len();
        self.run.ask(gate, question(old, members)).await.map(drop)
    }

    pub(super) fn leaving(&self) -> WorkflowResult<Leaving> {
        let no_member = || WorkflowError::Failed("the node to remove is not a member".to_owned());
        self.found.leaving.clone().ok_or_else(no_member)
    }
}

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

fn question(leaving: &Leaving, members: usize) -> String {
    let each = leaving.servers.iter().map(|server| {
        let part = if server.leads { ", its leader" } else { "" };
        format!(
            "{} of the {} database{part}",
            server
                .id
                .map_or_else(|| server.short.clone(), |id| id.to_string()),
            server.database
        )
    });
    let each: Vec<String> = each.collect();
    let rest = members.saturating_sub(1);
    let outage = if rest == 2 {
        " Only two members are left: while either of them restarts, the databases are read-only; \
         existing traffic continues."
    } else {
        ""
    };
    format!(
        "Remove {} from ovn-central?\nIt is server {}. A server that was removed can't come back \
         under its old id.{outage}\nRejecting ends the run; nothing was changed yet.",
        leaving.describe(),
        each.join(" and "),
    )
}
