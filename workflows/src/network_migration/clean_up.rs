//! Removes the old plugin's resources once the cluster is healthy on the new one.

use std::time::Duration;

use windlass_activities::network::operator::EndMigration;
use windlass_activities::network::remove::{
    AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace, NamespaceDeleted,
};
use windlass_engine::WorkflowResult;

use super::{MigrationRun, UNFINISHED_KEY};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

/// A plugin's namespace has a few hundred objects.
const NAMESPACE_LIMIT: Duration = Duration::from_secs(30 * 60);

impl MigrationRun<'_> {
    /// Removes the old plugin's resources once the cluster is healthy on the new one.
    pub(super) async fn clean_up(&mut self, old_namespace: Option<String>) -> WorkflowResult<()> {
        self.end_migration().await?;
        self.delete_namespace(old_namespace).await?;
        self.healthy("at-the-end").await
    }

    /// Ends the migration in the network operator and removes the old plugin's settings.
    pub(crate) async fn end_migration(&self) -> WorkflowResult<()> {
        let ctx = self.ctx;
        ctx.status(format!("removing what is left of {}", self.from));
        let end = EndMigration { applied: self.to };
        retry_or_ask(ctx, "end", |_| ctx.run(end.clone())).await?;
        self.applied(self.to, None, "ended").await?;
        ctx.mark_reverted(UNFINISHED_KEY);
        self.clear_settings().await
    }

    pub(super) async fn clear_settings(&self) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let clear = ClearPluginSettings { plugin: self.from };
        retry_or_ask(ctx, "settings", |_| ctx.run(clear.clone()))
            .await
            .map(drop)
    }

    /// Deletes the old plugin's namespace, as observed at the start.
    pub(crate) async fn delete_namespace(&self, seen: Option<String>) -> WorkflowResult<()> {
        let (ctx, Some(uid)) = (self.ctx, seen) else {
            return Ok(());
        };
        let name = self.from.namespace().to_owned();
        let delete = DeleteNamespace {
            name: name.clone(),
            uid: uid.clone(),
        };
        if retry_or_ask(ctx, "namespace", |_| ctx.run(delete.clone())).await?
            == NamespaceDeleted::Deleted
        {
            let wait = AwaitNamespaceGone { name, uid };
            retry_or_ask(ctx, "namespace-gone", |_| {
                ctx.run(wait.clone())
                    .timeout(NAMESPACE_LIMIT)
                    .retry(WAIT_RETRIES)
            })
            .await?;
        }
        Ok(())
    }
}
