//! Tells a cluster's runs when the runner's login ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use windlass_activities::meaning::StepRole;
use windlass_cluster::Cluster;
use windlass_engine::control::{Action, Request};
use windlass_engine::{Event, Json, PendingWrite, Permission, RunId, Timestamp, WorkerHandle};
use windlass_history::run::cards::has_role;
use windlass_workflows::login::{LOGIN_SIGNAL, LoginEnd, TOO_NEAR};

/// A later end is no news yet. This covers a long weekend.
const NEAR: Duration = Duration::from_hours(96);

/// How often the kubeconfig is read while the end is near.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

const AUTHOR: &str = "windlass";

/// Clones share everything.
#[derive(Clone)]
pub(crate) struct LoginKeeper {
    cluster: Arc<Cluster>,
    /// The end that each open run's history has.
    told: watch::Sender<BTreeMap<RunId, Option<Timestamp>>>,
}

impl LoginKeeper {
    pub(crate) fn new(cluster: &Arc<Cluster>) -> Self {
        Self { cluster: cluster.clone(), told: watch::Sender::default() }
    }

    /// For a run that the worker has read.
    pub(crate) fn add(&self, run: RunId, told: Option<LoginEnd>) {
        let ends = told.and_then(|told| told.ends);
        self.told.send_modify(|all| _ = all.insert(run, ends));
    }

    /// For an event that is durable.
    pub(crate) fn note(&self, run: RunId, event: &Event) {
        if event.ends_run() {
            self.told.send_modify(|all| _ = all.remove(&run));
        } else if let told @ Some(_) = LoginEnd::of(event) {
            self.add(run, told);
        }
    }

    /// Runs until its task is ended.
    pub(crate) async fn keep(self, worker: WorkerHandle) {
        let mut told = self.told.subscribe();
        loop {
            told.mark_unchanged();
            match self.cluster.login_end_within(NEAR).await {
                Ok(ends) => self.tell(&worker, LoginEnd { ends }).await,
                Err(error) => tracing::debug!(%error, "the login's end could not be read"),
            }
            // It holds the sender itself, so only the time can run out.
            let _ = tokio::time::timeout(self.cluster.scaled(POLL_INTERVAL), told.changed()).await;
        }
    }

    async fn tell(&self, worker: &WorkerHandle, login: LoginEnd) {
        let mut behind = self.told.borrow().clone();
        behind.retain(|_, told| *told != login.ends);
        for run in behind.into_keys() {
            let request = Request {
                run,
                by: AUTHOR.to_owned(),
                reason: None,
                what: Action::Signal {
                    signal: LOGIN_SIGNAL.to_owned(),
                    payload: Json::of(&login).expect("it is a time or nothing"),
                },
            };
            if !matches!(worker.send(request).await, Ok(Ok(()))) {
                tracing::debug!(%run, "the login's end is not recorded now");
            }
        }
    }

    /// A round that was decided under an earlier runner's login must not open just before this one
    /// ends. An end that can't be read holds nothing back.
    pub(crate) async fn permission(&self, write: &PendingWrite) -> Permission {
        if has_role(&write.activity, StepRole::OpensRound)
            && let Ok(Some(_)) = self.cluster.login_end_within(TOO_NEAR).await
        {
            return Permission::Postponed("the login is about to end; log in again".to_owned());
        }
        Permission::Granted
    }
}
