//! What `--context` selects: the runs of one cluster.

use std::collections::BTreeSet;

use windlass_cluster::Connection;
use windlass_engine::OpenRun;
use windlass_workflows::FLEET;

use super::view::JournalView;
use crate::access::ClusterAccess;
use crate::contexts::KnownContext;
use crate::failure::Failure;
use crate::runner::{Runner, RunnerFuture};

/// The cluster that a view is limited to.
pub(super) struct ContextScope {
    pub(super) context: String,
    cluster: String,
    runner: Runner,
}

impl ContextScope {
    pub(super) fn covers(&self, run: &OpenRun) -> bool {
        run.cluster.as_ref() == Some(&self.cluster)
    }

    /// The error for a run that was named, and is not covered.
    pub(super) fn refusal(&self, run: &OpenRun) -> Failure {
        let what = if run.workflow == FLEET {
            "is a fleet".to_owned()
        } else {
            format!("belongs to cluster {}", self.runner.run_label(run))
        };
        Failure::usage(
            format!(
                "run {:#} {what}, but --context selects the runs of {}",
                run.run, self.context
            ),
            "leave out --context, or name a run of that cluster",
        )
    }
}

impl Runner {
    /// The runs that a command may select: all, or those of the context that `access` names. The
    /// cluster is asked for its id only if the journal does not know the context.
    pub fn selection<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, JournalView> {
        Box::pin(async move {
            let journal = self.view()?;
            let Some((connection, context)) = access.connection().zip(access.named_context())
            else {
                return Ok(journal);
            };
            let cluster = match self.known_cluster(&journal, connection, context) {
                Some(cluster) => cluster,
                None => self.connect(access).await?.id().to_string(),
            };
            Ok(journal.limited_to(ContextScope {
                context: context.to_owned(),
                cluster,
                runner: self.clone(),
            }))
        })
    }

    /// The only cluster that was reached by this name. A name that the kubeconfig has must still
    /// lead to the same server: most installers call their context `admin`.
    fn known_cluster(
        &self,
        journal: &JournalView,
        connection: &Connection,
        context: &str,
    ) -> Option<String> {
        let server = KnownContext::server_of(connection);
        let is_meant = |known: &KnownContext| match (&server, &known.hub) {
            (Some(server), None) => known.context == context && known.server == *server,
            (Some(_), Some(_)) => false,
            (None, None) => known.context == context,
            (None, Some(login)) => login.name == context,
        };
        let runs = journal.runs().runs.into_iter();
        let mut clusters: BTreeSet<String> = runs.filter_map(|run| run.cluster).collect();
        clusters.retain(|cluster| self.known_context(cluster).as_ref().is_some_and(is_meant));
        clusters.pop_first().filter(|_| clusters.is_empty())
    }
}
