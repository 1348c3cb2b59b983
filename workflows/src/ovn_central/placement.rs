//! Keeps the nodes eligible for ovn-central and its monitor in sync with the members.

use std::net::IpAddr;

use windlass_activities::ovn_central::label::LabelNode;
use windlass_activities::ovn_central::monitor::MoveMonitor;
use windlass_activities::ovn_central::{Installation, MemberPlacement};
use windlass_cluster::NodeName;
use windlass_engine::WorkflowResult;

use super::central::Central;
use crate::run::Clearance;

impl Central<'_> {
    /// Asks for approval if the Deployment's selector has to be replaced.
    pub(super) async fn approve_new_node_selector_if_needed(&self) -> WorkflowResult<()> {
        let notice = self.found.installation.as_ref().and_then(Installation::switch_notice);
        let Some((notice, advice)) = notice.zip(self.found.upgrade_advice()) else {
            return Ok(());
        };
        let question = format!(
            "Switch ovn-central to Kube-OVN's own node label?\n{notice}.\nAfterwards {advice}.\n\
             Rejecting ends the run; nothing was changed yet."
        );
        // Approving `switch-node-label` changes ovn-central's selector to `kube-ovn/role=master`.
        self.run.ask("switch-node-label", question).await.map(drop)
    }

    /// Labels these members if the selector is going to be replaced. This restarts nothing.
    pub(super) async fn label_before_switch(&self, members: &[IpAddr]) -> WorkflowResult<()> {
        for node in &self.found.central.nodes {
            if self.placement.switch_to().is_some() && members.contains(&node.address) {
                self.label(&node.name, true).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn label(&self, node: &NodeName, central: bool) -> WorkflowResult<()> {
        self.label_first(node, central, &mut None).await
    }

    /// If there is a label to change, that write starts the change and takes its decision.
    pub(super) async fn label_first(
        &self,
        node: &NodeName,
        central: bool,
        change: &mut Option<Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let Some(label) = self.placement.label().cloned() else {
            return Ok(());
        };
        let step = self.run.step(LabelNode { node: node.clone(), central, label });
        let verb = if central { "label" } else { "unlabel" };
        let change = change.take();
        let step = step.or_ask(format!("{verb}-{node}"));
        step.starts_if(change.as_ref()).await?;
        Ok(())
    }

    /// After a rollout the monitor follows the members, and a switch is complete.
    pub(super) async fn move_monitor(&mut self, name: &str, has_left: bool) -> WorkflowResult<()> {
        let switch_to = self.placement.switch_to().cloned();
        // Runs that recorded no installation have no such step.
        if self.found.installation.is_some() && (has_left || switch_to.is_some()) {
            let step = self.run.step(MoveMonitor {
                namespace: self.found.namespace(),
                switch_to: switch_to.clone(),
            });
            step.or_ask(format!("monitor-{name}")).await?;
        }
        if let Some(label) = switch_to {
            self.placement = MemberPlacement::Label(label);
        }
        Ok(())
    }
}
