//! The view of the journal from which a command selects its runs.

use std::collections::BTreeSet;

use windlass_cluster::Connection;

use super::scope::ContextScope;
use super::view::JournalView;
use crate::connect::access::ClusterAccess;
use crate::connect::contexts::KnownContext;
use crate::runner::{Runner, RunnerFuture};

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
                None => self.look_through(access).await?.id().to_string(),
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
