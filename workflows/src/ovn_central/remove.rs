//! `ovn-central-remove`: removes a member from both databases and everywhere its address is
//! configured.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_activities::ovn_central::Database;
use windlass_activities::ovn_central::central::RemoveCentralPod;
use windlass_activities::ovn_central::check::{CheckCentral, Leaving};
use windlass_activities::ovn_central::kick::KickServer;
use windlass_cluster::NodeName;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::central::Central;
use super::{CentralChanged, CentralSettings};
use crate::declaration::{Declaration, DrivenField, InputForm, RoleScope};
use crate::patch::Patch;
use crate::recorded::TWO_MEMBERS_LEFT;
use crate::run::{Clearance, Run};

/// Removes a member.
pub async fn ovn_central_remove(
    run: Run,
    input: OvnCentralRemove,
) -> WorkflowResult<CentralChanged> {
    let change = CheckCentral { remove: Some(input.node), add: None, add_first: false };
    let mut central = Central::preflight(&run, &input.settings, change).await?;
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
        let _finishing = self.run.finishing();
        let name = format!("without-{}", old.node);
        let mut rest = self.node_ips.clone();
        rest.retain(|member| self.stays(*member));
        let shrinks = rest.len() < self.node_ips.len();
        let is_untouched = self.changes_made == 0 && self.placement.switch_to().is_none();
        // The first write takes the decision: a kick, unless no database lists the member.
        let mut change = Some(self.await_time_for_change(is_untouched).await?);
        self.kick_from_databases(&name, &rest, &mut change).await?;
        for member in self.found.all_leaving() {
            self.unlabel_and_delete_pod(member, &mut change).await?;
        }
        drop(change);
        let run = self.run;
        run.through_pause(async {
            self.set_members(&name, &rest).await?;
            self.await_rollout(&name, rest).await?;
            self.move_monitor(&name, shrinks).await?;
            self.update_clients(&name).await?;
            self.changes_made += 1;
            self.move_files_of_former_member(old).await
        })
        .await
    }

    pub(super) fn stays(&self, member: IpAddr) -> bool {
        self.found.all_leaving().all(|it| it.address != member)
    }

    async fn kick_from_databases(
        &self,
        name: &str,
        rest: &[IpAddr],
        change: &mut Option<Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        self.label_before_switch(rest).await?;
        for database in Database::BOTH {
            let servers: Vec<_> = self
                .found
                .all_leaving()
                .filter_map(|old| {
                    Some((old, old.servers.iter().find(|it| it.database == database)?))
                })
                .collect();
            for (done, (old, server)) in servers.iter().enumerate() {
                let node = &old.node;
                run.status(format!("removing {node} from the {database} database"));
                // A member whose node is gone may have been removed from NODE_IPS manually.
                let listed = servers.iter().skip(done).map(|(old, _)| old.address);
                let all = self.found.all_leaving().map(|it| it.address);
                let kick = run.step(KickServer {
                    database,
                    cluster: server.cluster,
                    address: old.address,
                    id: server.id,
                    short: server.short.clone(),
                    voters: rest.iter().copied().chain(listed).collect(),
                    along: all.filter(|other| *other != old.address).collect(),
                    namespace: self.found.namespace(),
                    placement: self.placement.clone(),
                });
                let kick = kick.or_ask(format!("kick-{database}-{node}"));
                let first = change.take();
                let kick = kick.starts_if(first.as_ref()).into_future();
                run.through_pause_if(first.is_none(), kick).await?;
            }
            // Confirm this database before the next: never two changes at a time.
            let databases = [database];
            let confirmed = self.await_members(name, &databases, rest);
            run.through_pause_if(change.is_none(), confirmed).await?;
        }
        Ok(())
    }

    /// Deletes its pod by name: a scaled-down ReplicaSet might pick a healthy one.
    async fn unlabel_and_delete_pod(
        &self,
        old: &Leaving,
        change: &mut Option<Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        let node = &old.node;
        run.status(format!("removing {node} from the deployment"));
        if !old.gone {
            run.through_pause_if(change.is_none(), self.label_first(node, false, change)).await?;
        }
        let delete = run.step(RemoveCentralPod {
            node: node.clone(),
            address: old.address,
            namespace: self.found.namespace(),
        });
        let delete = delete.or_ask(format!("pod-{node}"));
        let first = change.take();
        let delete = delete.starts_if(first.as_ref()).into_future();
        run.through_pause_if(first.is_none(), delete).await?;
        Ok(())
    }

    pub(super) async fn approve_removal(&self, old: &Leaving) -> WorkflowResult<()> {
        let gate = format!("kick-{}", old.node);
        let mut rest = self.node_ips.iter().filter(|it| self.stays(**it)).count();
        // Earlier runs took for granted that `NODE_IPS` has the one member that leaves.
        let assumed = self.node_ips.len().saturating_sub(1);
        if rest != assumed && !self.run.patched(Patch::CountStayingMembers) {
            rest = assumed;
        }
        if self.wanted.add_first && self.run.patched(Patch::CountJoiningMember) {
            rest += 1;
        }
        let question = question(old, &self.found.along, rest);
        let news = Vec::from_iter(self.try_login(old).await?);
        // Approving `kick-NODE` removes that member from both databases.
        self.run.ask_with_news(&gate, question, &news).await?;
        Ok(())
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
    #[serde(rename = "terms", default, skip_serializing_if = "CentralSettings::is_default")]
    pub settings: CentralSettings,
}

pub(crate) const OVN_CENTRAL_REMOVE: Declaration = Declaration {
    name: "ovn-central-remove",
    revision: 1,
    summary: "remove a node from Kube-OVN's ovn-central, in both databases",
    activities: &[super::ACTIVITIES],
    scope: RoleScope::KubeOvn,
    input: InputForm::Own,
    options: |input| Ok(input.to::<OvnCentralRemove>()?.settings.into()),
    goal: None,
    drives: Some(DrivenField::CentralMembers),
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, ovn_central_remove),
};

fn question(leaving: &Leaving, along: &[Leaving], rest: usize) -> String {
    let each = leaving.servers.iter().map(|server| {
        let part = if server.leads { ", its leader" } else { "" };
        format!(
            "{} of the {} database{part}",
            server.id.map_or_else(|| server.short.clone(), |id| id.to_string()),
            server.database
        )
    });
    let each: Vec<String> = each.collect();
    let servers = if each.is_empty() {
        "Neither database lists it any more.".to_owned()
    } else {
        format!("It is server {}.", each.join(" and "))
    };
    let all = std::iter::once(leaving).chain(along);
    let all: Vec<String> = all.map(Leaving::describe).collect();
    let outage = if rest == 2 {
        format!(
            " {TWO_MEMBERS_LEFT}: while either of them restarts, the databases are read-only; \
             existing traffic continues."
        )
    } else {
        String::new()
    };
    format!(
        "Remove {} from ovn-central?\n{servers} A server that was removed can't come back \
         under its old id.{outage}\nRejecting ends the run; nothing was changed yet.",
        all.join(", and with it "),
    )
}
