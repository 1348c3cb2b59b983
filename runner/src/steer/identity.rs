//! Records who the person behind a decision is on the cluster. See
//! [`windlass_history::report::identity`] for how a history pairs the two.

use std::pin::Pin;
use std::time::Duration;

use windlass_activities::openshift::recheck::RECHECK_SIGNAL;
use windlass_cluster::{Cluster, Connection};
use windlass_engine::RunId;
use windlass_engine::control::{Action, Request};
use windlass_history::report::identity::{IDENTITY_SIGNAL, Identity};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::labels::REASON_SIGNAL;
use windlass_history::run::plan_signal::PLAN_SIGNAL;
use windlass_history::run::recorded::{is_ended_login, starter_name};

use crate::connect::access::{ClusterAccess, ClusterEndpoint};
use crate::connect::look::{unanswered, within};
use crate::failure::Failure;
use crate::host::identity::current_user;
use crate::runner::Runner;

/// The decision is on record by now, but its command has not returned yet.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Whether a person's request is one that an auditor asks about. A start has its own code, since its
/// identity must follow the last of its requests.
pub fn needs_identity(action: &Action) -> bool {
    match action {
        Action::Start { .. } | Action::Note { .. } => false,
        Action::Signal { signal, .. } => {
            ![IDENTITY_SIGNAL, PLAN_SIGNAL, REASON_SIGNAL, RECHECK_SIGNAL]
                .contains(&signal.as_str())
        }
        Action::Approve { .. }
        | Action::Reject { .. }
        | Action::Cancel
        | Action::Pause
        | Action::Unpause
        | Action::Unpark
        | Action::Retry { .. }
        | Action::Skip { .. }
        | Action::MarkDone { .. }
        | Action::SetTimeout { .. } => true,
    }
}

impl Runner {
    /// Says that one person gives its commands, and has this kubeconfig. Not for a server: its logins
    /// are not those of the people who decide.
    #[must_use]
    pub fn for_person_with(mut self, kubeconfig: Connection) -> Self {
        self.own_kubeconfig = Some(kubeconfig);
        self
    }

    /// Records the identity behind the latest `events` of `by`, if that is this command's person.
    /// The decision counts without it, and the history then calls its name unverified.
    pub fn record_identity<'a>(
        &'a self,
        run: RunId,
        by: &'a str,
        events: usize,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(self.ask_and_record(run, by, events))
    }

    async fn ask_and_record(&self, run: RunId, by: &str, events: usize) {
        if !self.is_own_name(by) {
            return;
        }
        let Some(state) = self.first_state(run) else {
            return;
        };
        // A fleet has no cluster of its own.
        let first = fleet_input(&state).and_then(|it| Some(it.members().next()?.1.id.clone()));
        let cluster = first.or_else(|| state.cluster.clone());
        // A login plugin would wait for a sign-in.
        let obstacle = self.undriven().await.remove(&run).flatten();
        let cluster = cluster.filter(|_| !obstacle.is_some_and(|why| is_ended_login(&why)));
        let username = match cluster {
            Some(id) => self.username_on(&id).await,
            None => None,
        };
        if let Some(request) = self.identity_request(run, by, username, events) {
            let clock = self.clock_of_run(&state);
            // A run that the decision has ended at once takes no further event.
            if let Err(failure) = self.record_request(request, &clock).await {
                tracing::debug!(%run, %failure, "the identity behind a decision is not recorded");
            }
        }
    }

    /// The request that records an identity, for the holder of the journal's lock. `None` if nobody
    /// vouches for `by`.
    pub(crate) fn identity_request(
        &self,
        run: RunId,
        by: &str,
        username: Option<String>,
        events: usize,
    ) -> Option<Request> {
        let identity = Identity {
            username,
            by_server: matches!(self.token_owner(), Ok(Some(person)) if person.name == by),
            events,
        };
        Some(Request {
            run,
            by: by.to_owned(),
            reason: None,
            what: identity.signal().filter(|_| self.is_own_name(by))?,
        })
    }

    /// The name that a cluster has for the person's own login. The kubeconfig that the journal has
    /// on record is not asked, since it may be that of the colleague who started the run.
    pub(crate) async fn username_on(&self, id: &str) -> Option<String> {
        let own = self.own_kubeconfig.as_ref().filter(|_| id != Cluster::NONE)?;
        let mut ways = self.candidates(id);
        ways.retain(|way| connection(way).is_some_and(|it| it.kubeconfig == own.kubeconfig));
        ways.sort_by_key(|way| connection(way) != Some(own));
        let ask = async {
            let cluster = self.look_by(id, ways).await?;
            let name = cluster.username().await;
            name.map_err(|error| unanswered(&error))
        };
        let unknown = |failure: &Failure| tracing::debug!(%failure, "the login has no known name");
        within(ANSWER_LIMIT, ask).await.inspect_err(unknown).ok()
    }

    fn is_own_name(&self, by: &str) -> bool {
        let by = starter_name(by);
        self.own_kubeconfig.is_some() && (by == current_user() || by == self.user_name())
    }
}

/// Through a hub, the cluster sees a service account, and not the person.
fn connection(access: &ClusterAccess) -> Option<&Connection> {
    match &access.endpoint {
        ClusterEndpoint::Kubeconfig(connection) => Some(connection),
        ClusterEndpoint::Hub(..) | ClusterEndpoint::Client(_) | ClusterEndpoint::None => None,
    }
}
