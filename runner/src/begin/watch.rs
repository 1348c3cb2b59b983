//! Watching a cluster. A watch is a run with a connection of its own, which can only read. It has
//! neither lease nor replica, and keeps its login apart from that of the cluster's other runs.

use std::sync::Arc;

use windlass_activities::update::watch::{FindUpdate, last_look};
use windlass_cluster::Cluster;
use windlass_engine::control::{Action, Request};
use windlass_engine::{Json, OpenRun, RunId, Timestamp};
use windlass_history::run::kind::is_watch;
use windlass_workflows::WATCH;
use windlass_workflows::watch::UpdateWatch;

use crate::begin::start::Started;
use crate::connect::access::ClusterAccess;
use crate::connect::cluster::COPIES;
use crate::connect::contexts::{KnownContext, watch_context};
use crate::connect::locate::{ReachedCluster, no_context};
use crate::drive::claim::ClusterClaim;
use crate::drive::session::Session;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::BUILD;
use crate::inspect::labels::RunLabels;
use crate::inspect::workers::offline_registry;
use crate::journal::{StartLock, refuse_unfinished_import};
use crate::plan::Survey;
use crate::replica::{ClusterReplication, ReplicaOptions};
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::user_request;

impl Runner {
    /// Continues the cluster's open watch, or begins one. If the journal has a runner, that gets it.
    pub fn watch<'a>(
        &'a self,
        access: &'a ClusterAccess,
        reason: Option<&'a str>,
    ) -> RunnerFuture<'a, (RunId, Started)> {
        Box::pin(async move {
            self.check_journal_for_watch()?;
            let cluster = self.connect(access).await?;
            cluster.forbid_writes();
            cluster.check_openshift()?;
            let clock = &access.settings.clock;
            let requests = self.watch_requests(&cluster, access, reason).await?;
            let mut session = match self.worker().await {
                Some(_) => None,
                None => Some(Session::open(self, clock, None, &for_other_runs())?),
            };
            let _turn = StartLock::take(self.journal_dir()?).await?;
            self.remember_watch(&cluster, access)?;
            let open = self.open_watches(&cluster)?;
            let mut run = requests[0].run;
            if let Some(known) = open.iter().find(|known| !known.cancelling) {
                refuse_suspended(known)?;
                run = known.run;
            } else {
                for request in requests {
                    if let Some(session) = &mut session {
                        session.record(&request)?;
                    } else {
                        self.send(request, clock).await?;
                    }
                }
            }
            let Some(mut session) = session else {
                let state = self.view()?.run(run)?.view.state;
                self.offer(&state).await?;
                return Ok((run, Started::HandedOver));
            };
            // One that was cancelled without a runner ends now.
            let cancelled = open.iter().filter(|known| known.cancelling);
            session.runs = cancelled.map(|known| known.run).chain([run]).collect();
            Ok((run, Started::Here(Box::new(session))))
        })
    }

    /// In etcd a runner claims a whole cluster, so a watch would keep the others from its runs.
    pub fn check_journal_for_watch(&self) -> Result<(), Failure> {
        self.require_folder("a watch", "give it a journal of its own: --journal DIR")?;
        self.check_journal_dir()?;
        refuse_unfinished_import(self.journal_dir()?, None)
    }

    /// When a watch last saw its cluster, to the minute. It is known also after a kill.
    pub fn last_look(&self, run: &OpenRun) -> Option<Timestamp> {
        last_look(&self.unchecked_dir().ok()?.join(COPIES), run.run)
    }

    pub(crate) fn remember_watch(
        &self,
        cluster: &Cluster,
        access: &ClusterAccess,
    ) -> Result<(), Failure> {
        match KnownContext::of(&watch_context(cluster.id().as_str()), &access.endpoint) {
            Some(known) => known.save(self.unchecked_dir()?),
            None => Ok(()),
        }
    }

    fn open_watches(&self, cluster: &Cluster) -> Result<Vec<OpenRun>, Failure> {
        let mut read = self.view()?.runs_on(cluster.id().as_str());
        read.runs.retain(|run| is_watch(run) && run.ended.is_none());
        read.damage.map_or(Ok(read.runs), |error| Err(error.into()))
    }

    /// What would begin a watch now. Fails if the login can't read the cluster.
    async fn watch_requests(
        &self,
        cluster: &Arc<Cluster>,
        access: &ClusterAccess,
        reason: Option<&str>,
    ) -> Result<[Request; 2], Failure> {
        let clock = &access.settings.clock;
        let first = Survey { cluster, clock }.read(FindUpdate {}).await;
        let first = first.map_err(|failure| Failure {
            next: "`windlass rbac watch` prints the role that a watch needs".to_owned(),
            ..failure
        })?;
        let id = cluster.id().as_str();
        let name = match self.cluster_name(id, &access.endpoint)? {
            Some(name) => Some(name),
            None => windlass_cluster::cluster_name(cluster).await,
        };
        let labels = RunLabels::of_watch(name.as_deref(), first.settled_at.as_deref(), reason)
            .reached_by(KnownContext::of(id, &access.endpoint).as_ref());
        let start = Action::Start {
            workflow: WATCH.to_owned(),
            revision: offline_registry().revision(WATCH).unwrap_or(1),
            build: BUILD.to_owned(),
            input: Json::of(&UpdateWatch { first }).expect("a sighting can be written as JSON"),
            cluster: Some(id.to_owned()),
            approvals: Vec::new(),
            plan: None,
        };
        let run = self.new_run_id(clock.now());
        Ok([start, labels.signal()].map(|what| user_request(run, None, what)))
    }

    /// Connects for a watch. One that is cancelled needs no cluster to end.
    pub(crate) async fn claim_watch(&self, run: &OpenRun) -> Result<ClusterClaim, Failure> {
        let id = run.cluster.as_deref().unwrap_or_default();
        let (cluster, clock) = if run.cancelling {
            (Arc::new(Cluster::absent()), self.clock_of(Some(id)))
        } else {
            let known = self.known_context(&watch_context(id));
            let candidates = match &self.locator {
                Some(locate) => locate(id, known.as_ref()),
                None => Vec::new(),
            };
            let ReachedCluster { cluster, access } = self.reach(Some(id), candidates).await?;
            cluster.check_identity(id).map_err(|_| no_context(id))?;
            (cluster, access.settings.clock)
        };
        cluster.forbid_writes();
        Ok(ClusterClaim {
            cluster,
            clock,
            unit: None,
            ownership: None,
            keeper: None,
            replication: ClusterReplication::default(),
        })
    }
}

/// A run that `start` hands to this process gets the replica that it would have had without it.
fn for_other_runs() -> ReplicaOptions {
    ReplicaOptions { defaults_to_cluster: true, ..ReplicaOptions::default() }
}

fn refuse_suspended(watch: &OpenRun) -> Result<(), Failure> {
    let run = watch.run;
    let (state, verb) = match (&watch.paused, &watch.parked) {
        (Some(_), _) => ("paused", "unpause"),
        (None, Some(_)) => ("parked", "explain"),
        (None, None) => return Ok(()),
    };
    Err(Failure::new(
        FailureClass::NeedsPerson,
        format!("run {run:#}, which watches this cluster, is {state}"),
        format!("windlass {verb} {run:#}"),
    ))
}
