//! The open runs of other machines, as their replicas show them.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, LeaseRecord};
use windlass_cluster::shell::quote;
use windlass_cluster::views::Lease;
use windlass_engine::journal::JournalId;
use windlass_engine::{Clock, Event, OpenRun, Record, RunId};

use crate::connect::access::ClusterAccess;
use crate::drive::ownership;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::plan::{BlockingRun, Planner, WorkflowInput};
use crate::replica::{IN_CLUSTER, ReplicaOptions, ReplicaSource};
use crate::run::recorded::EndCause;
use crate::runner::{Runner, RunnerFuture};

/// The commands that look don't otherwise need a cluster, and must answer without one.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

/// An open run that this journal could adopt.
pub struct RunElsewhere {
    pub state: OpenRun,
    /// Who started it.
    pub starter: Option<String>,
    /// The machine that drove it last.
    pub host: Option<String>,
    /// The id of the journal whose replica has it.
    pub journal: String,
    /// Where that replica is, as `adopt --from` takes it.
    pub place: String,
    /// The worker of another journal that keeps renewing the cluster's lease.
    pub driver: Option<String>,
    /// Whether a runbook has taken it over from that journal.
    pub has_runbook: bool,
    pub(super) history: Vec<Record>,
}

impl RunElsewhere {
    pub fn machine(&self) -> &str {
        self.host.as_deref().unwrap_or("another machine")
    }

    /// Whether a run with this input could start beside it, if both were in one journal.
    pub fn allows(&self, input: &WorkflowInput) -> bool {
        BlockingRun::of(&self.state, None).allows(input)
    }
}

impl Runner {
    /// Reads the replicas in a cluster. A journal in etcd adopts nothing, so it finds none.
    pub fn runs_elsewhere<'a>(
        &'a self,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Vec<RunElsewhere>> {
        Box::pin(async move {
            if self.is_shared() {
                return Ok(Vec::new());
            }
            let lookup = async {
                let cluster = self.connect(access).await?;
                let source = ReplicaSource::Cluster(cluster.clone());
                self.runs_elsewhere_on(&cluster, &source, &access.settings.clock)
                    .await
            };
            within_limit(lookup).await
        })
    }

    /// See [`Starter::runs_elsewhere`](crate::Starter::runs_elsewhere).
    pub(crate) async fn runs_in_replicas(
        &self,
        Planner { cluster, clock, .. }: &Planner,
        replica: &ReplicaOptions,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        if self.is_shared() || cluster.is_none() {
            return Ok(Vec::new());
        }
        let found = self.runs_in_replica_directory(cluster, replica, clock);
        let found = found.await?;
        let is_other = replica.target.as_deref().is_some_and(|it| it != IN_CLUSTER);
        if is_other || !found.is_empty() {
            return Ok(found);
        }
        let source = ReplicaSource::Cluster(cluster.clone());
        match self.runs_elsewhere_on(cluster, &source, clock).await {
            // The start itself reports a role that allows no replica.
            Err(failure) if failure.cause == FailureCause::PermissionMissing => Ok(Vec::new()),
            found => found,
        }
    }

    /// A fleet asks no one, so it starts no run beside another machine's. As for any start, a
    /// replica that can't be read is no obstacle.
    pub(crate) async fn refuse_run_elsewhere(
        &self,
        planner: &Planner,
        input: &WorkflowInput,
    ) -> Result<(), Failure> {
        let replica = ReplicaOptions::default();
        let found = self.runs_in_replicas(planner, &replica).await;
        let found = found.unwrap_or_else(|failure| {
            tracing::warn!(
                "can't look for the runs of other machines: {}",
                failure.message
            );
            Vec::new()
        });
        let Some(other) = found.iter().find(|other| !other.allows(input)) else {
            return Ok(());
        };
        Err(Failure::new(
            FailureClass::NeedsPerson,
            format!(
                "run {:#} of another journal is open on this cluster, last driven on {}",
                other.state.run,
                other.machine()
            ),
            format!(
                "go on with that journal; if its machine is lost, use this cluster's --context \
                 with `windlass adopt --from {} --reason '…'`",
                quote(&other.place)
            ),
        ))
    }

    /// The runs on a cluster in the directory that this journal replicates to, if there is one.
    async fn runs_in_replica_directory(
        &self,
        cluster: &Cluster,
        replica: &ReplicaOptions,
        clock: &Arc<dyn Clock>,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        let Some(directory) = replica.directory(self.unchecked_dir()?)? else {
            return Ok(Vec::new());
        };
        let source = ReplicaSource::Directory(directory);
        within_limit(self.runs_elsewhere_on(cluster, &source, clock)).await
    }

    async fn runs_elsewhere_on(
        &self,
        cluster: &Cluster,
        source: &ReplicaSource,
        clock: &Arc<dyn Clock>,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        let own = JournalId::read(self.unchecked_dir()?)?.map(|id| id.to_string());
        let mut found = source.open_runs_if_present().await?;
        found.retain(|found| Some(&found.journal) != own.as_ref());
        let mut in_runbooks = Vec::new();
        let mut outdated = Vec::new();
        for found in &found {
            let adopter = lease::read_adopter(cluster, found.run).await;
            let adopter = adopter.map_err(|error| {
                let message = format!("the cluster's lease can't be read: {error}");
                Failure::new(FailureClass::Unavailable, message, "retry")
            })?;
            // A run that was adopted may have ended here without a replica.
            let is_adopters = adopter
                .as_ref()
                .is_some_and(|it| it.journal == found.journal);
            if self.first_state(found.run).is_some()
                && !(is_adopters && self.has_given_up(found.run))
            {
                outdated.push(found.run);
            }
            if adopter.is_some_and(|it| it.is_runbook()) {
                in_runbooks.push(found.run);
            }
        }
        found.retain(|found| !outdated.contains(&found.run));
        if found.is_empty() {
            return Ok(Vec::new());
        }
        let driver = self.other_driver(cluster, clock).await?;
        let elsewhere = found.into_iter().filter_map(|found| {
            let host = found.records.iter().rev().find_map(|record| {
                let Event::RunResumed { host, .. } = &record.event else {
                    return None;
                };
                Some(host.clone())
            });
            let starter = found.records.iter().find_map(|record| {
                let Event::RunStarted { by, .. } = &record.event else {
                    return None;
                };
                Some(by.clone())
            });
            let is_here = |run: &OpenRun| run.cluster.as_deref() == Some(cluster.id().as_str());
            let is_in_cluster = matches!(source, ReplicaSource::Cluster(_));
            Some(RunElsewhere {
                starter,
                state: OpenRun::fold(&found.records).filter(|run| is_in_cluster || is_here(run))?,
                place: source.name(),
                host,
                journal: found.journal,
                driver: driver.clone(),
                has_runbook: in_runbooks.contains(&found.run),
                history: found.records,
            })
        });
        Ok(elsewhere.collect())
    }

    /// Whether this journal has abandoned its copy of a run, which may go on elsewhere.
    pub fn has_given_up(&self, run: RunId) -> bool {
        let read = self.view().and_then(|journal| journal.run(run));
        read.is_ok_and(|it| EndCause::of(&it.view.state) == Some(EndCause::Abandoned))
    }

    /// Trusts the time of the last renewal, which is enough for advice. A takeover watches the lease.
    pub(crate) async fn other_driver(
        &self,
        cluster: &Cluster,
        clock: &Arc<dyn Clock>,
    ) -> Result<Option<String>, Failure> {
        let read = cluster
            .get::<Lease>(Some(lease::NAMESPACE), lease::NAME)
            .await;
        let read = read.map_err(|error| {
            let message = format!("the cluster's lease can't be read: {error}");
            let failure = Failure::new(FailureClass::Unavailable, message, "retry");
            if error.is_forbidden() {
                failure.because(FailureCause::PermissionMissing)
            } else {
                failure
            }
        })?;
        let us = ownership::existing_holder(self)?;
        let now = clock.now();
        let is_live = |lease: &LeaseRecord| {
            let is_fresh = |at| now.since(at) < lease.term + cluster.clock_skew();
            let is_ours = us.as_ref().is_some_and(|us| lease.is_of(us));
            !lease.is_free() && !is_ours && lease.owner.renewed.is_some_and(is_fresh)
        };
        let live = read.as_ref().map(LeaseRecord::of).filter(is_live);
        Ok(live.map(|lease| lease.owner.describe(now)))
    }
}

pub(crate) async fn within_limit<T>(
    lookup: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let found = tokio::time::timeout(LOOKUP_LIMIT, lookup).await;
    found.unwrap_or_else(|_| {
        Err(Failure::new(
            FailureClass::Unavailable,
            format!("no answer within {} s", LOOKUP_LIMIT.as_secs()),
            "retry",
        ))
    })
}
