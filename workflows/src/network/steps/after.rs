//! After either method: checks the result, then removes what is left of the old plugin.

use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::egress::{AwaitEgress, Egress, FindOldEgress};
use windlass_activities::network::operator::EndMigration;
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::remove::{
    AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace, NamespaceDeleted,
};
use windlass_engine::WorkflowResult;

use super::Migration;
use crate::network::{NetworkMigrated, UNFINISHED_KEY};
use crate::patch::Patch;

/// The network operator resyncs every three minutes. On rollback it waits until OpenShift SDN knows
/// every namespace.
const EGRESS_MINUTES: u32 = 10;

impl Migration<'_> {
    /// For when the nodes get their configuration last.
    pub(crate) async fn verify_nodes_migrated(&self) -> WorkflowResult<()> {
        self.restore_sizes().await?;
        let check = self.run.step(CheckPrepared { to: self.to });
        check.or_ask("prepared").await?;
        self.await_health("after-reboots").await
    }

    /// Opens a gate if anything was not migrated: ending the migration makes the operator delete
    /// the old plugin's objects.
    pub(crate) async fn compare_egress(&self) -> WorkflowResult<()> {
        let expected = self.seen().egress.clone().unwrap_or_default();
        self.expect_egress(&expected).await
    }

    /// The same for a run that began after the switch.
    pub(crate) async fn compare_old_egress(&self) -> WorkflowResult<()> {
        if self.from == NetworkPlugin::Kuryr || !self.run.patched(Patch::EgressComparedAfterSwitch)
        {
            return Ok(());
        }
        let find = self.run.step(FindOldEgress { plugin: self.from });
        let expected = find.or_ask("old-egress").await?;
        self.expect_egress(&expected).await
    }

    async fn expect_egress(&self, expected: &Egress) -> WorkflowResult<()> {
        let Self { run, from, to, .. } = *self;
        if expected.is_empty() {
            return Ok(());
        }
        run.status("checking that egress IPs, egress firewalls and multicast were migrated");
        let compare = |minutes| {
            let wait = run.step(AwaitEgress { plugin: to, expected: expected.clone(), minutes });
            wait.or_ask("egress")
        };
        let mut astray = compare(EGRESS_MINUTES).await?.astray;
        if !astray.is_empty() {
            let copy = self.seen().copy.clone();
            let deletes = if self.input.live { "has deleted" } else { "then deletes" };
            let question = format!(
                "Finish the migration without these? They were not migrated from {from} to \
                 {to}:\n- {}\nRecreate them first, or approve to continue without them: the \
                 network operator {deletes} the old objects of {from}; a copy is in {copy}.",
                astray.join("\n- "),
            );
            // The gate `egress-differs` opens when the egress objects differ after the migration.
            run.ask_with_news("egress-differs", question, &astray).await?;
            astray = compare(0).await?.astray;
        }
        run.add_evidence(match astray.as_slice() {
            [] => format!("migrated: {}", expected.describe()),
            lines => format!("not migrated, and accepted: {}", lines.join("; ")),
        });
        Ok(())
    }

    /// Ends the migration in the network operator, and removes the old plugin's settings.
    pub(crate) async fn end_migration(&self) -> WorkflowResult<()> {
        let Self { run, from, to, .. } = *self;
        run.status(format!("removing what is left of {from}"));
        let end = run.step(EndMigration { applied: to }).outside_freezes();
        let end = end.after_recheck(&self.removal_checks());
        end.or_ask("end").await?;
        self.await_operator(to, None, "ended").await?;
        self.remove_old_settings().await
    }

    pub(crate) async fn remove_old_settings(&self) -> WorkflowResult<()> {
        self.run.mark_reverted(UNFINISHED_KEY);
        let clear = self.run.step(ClearPluginSettings { plugin: self.from });
        clear.or_ask("settings").await.map(drop)
    }

    /// Deletes it by the uid that it had at the start.
    pub(crate) async fn delete_old_namespace(&self, uid: Option<String>) -> WorkflowResult<()> {
        let (run, Some(uid)) = (self.run, uid) else {
            return Ok(());
        };
        let name = self.from.namespace().to_owned();
        let delete = DeleteNamespace { name: name.clone(), uid: uid.clone() };
        let mut delete = run.step(delete);
        // Kuryr's namespace goes in the middle of its clean-up, which is under way.
        if self.from != NetworkPlugin::Kuryr {
            delete = delete.after_recheck(&self.removal_checks());
        }
        if delete.or_ask("namespace").await? == NamespaceDeleted::Deleted {
            let gone = run.step(AwaitNamespaceGone { name, uid });
            gone.or_ask("namespace-gone").await?;
        }
        Ok(())
    }

    /// The final health check. Returns the run's result.
    pub(crate) async fn verify(&self) -> WorkflowResult<NetworkMigrated> {
        if self.run.patched_onward(Patch::DisruptionsRecheck) {
            self.run.await_health_at_end(false, "health-at-the-end").await?;
        } else {
            self.await_health("at-the-end").await?;
        }
        Ok(NetworkMigrated { from: self.from, to: self.to, evidence: self.run.evidence() })
    }
}
