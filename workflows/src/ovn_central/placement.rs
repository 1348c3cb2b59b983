//! Keeps the nodes eligible for ovn-central and its monitor in sync with the members.

use std::net::IpAddr;

use windlass_activities::ovn::label::LabelNode;
use windlass_activities::ovn::monitor::MoveMonitor;
use windlass_activities::ovn::{Installation, MemberPlacement};
use windlass_cluster::NodeName;
use windlass_engine::{Gate, WorkflowResult};

use super::MembershipChange;
use crate::retry_or_ask::retry_or_ask;

impl MembershipChange<'_> {
    /// Asks for approval if the Deployment's selector has to be replaced.
    pub(super) async fn approve_switch(&self) -> WorkflowResult<()> {
        let notice = self
            .report
            .installation
            .as_ref()
            .and_then(Installation::switch_notice);
        let Some((notice, advice)) = notice.zip(self.report.upgrade_advice()) else {
            return Ok(());
        };
        let question = format!(
            "Switch ovn-central to Kube-OVN's own node label?\n{notice}.\nAfterwards {advice}.\n\
             Rejecting ends the run; nothing was changed yet."
        );
        self.ctx
            .gate(Gate::new("switch-node-label", question))
            .await
            .map(drop)
    }

    /// Labels these members ahead of a switch. This restarts nothing.
    pub(super) async fn prepare_switch(&self, members: &[IpAddr]) -> WorkflowResult<()> {
        if self.placement.switch_to().is_some() {
            for node in self
                .report
                .central
                .nodes
                .iter()
                .filter(|node| members.contains(&node.address))
            {
                self.label(&node.name, true).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn label(&self, node: &NodeName, central: bool) -> WorkflowResult<()> {
        let Some(label) = self.placement.label().cloned() else {
            return Ok(());
        };
        let step = LabelNode {
            node: node.clone(),
            central,
            label,
        };
        let verb = if central { "label" } else { "unlabel" };
        retry_or_ask(self.ctx, &format!("{verb}-{node}"), |_| {
            self.ctx.run(step.clone())
        })
        .await
        .map(drop)
    }

    /// After a rollout the monitor follows the members, and a switch is complete.
    pub(super) async fn finish_placement(
        &mut self,
        name: &str,
        has_left: bool,
    ) -> WorkflowResult<()> {
        let switch_to = self.placement.switch_to().cloned();
        // Runs that recorded no installation have no such step.
        if self.report.installation.is_some() && (has_left || switch_to.is_some()) {
            let step = MoveMonitor {
                namespace: self.namespace(),
                switch_to: switch_to.clone(),
            };
            retry_or_ask(self.ctx, &format!("monitor-{name}"), |_| {
                self.ctx.run(step.clone())
            })
            .await?;
        }
        if let Some(label) = switch_to {
            self.placement = MemberPlacement::Label(label);
        }
        Ok(())
    }
}
