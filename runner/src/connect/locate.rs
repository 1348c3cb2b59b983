//! Finding the cluster of a run.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::{Clock, OpenRun, RunId, SystemClock};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::labels;

use crate::connect::access::ClusterAccess;
use crate::connect::contexts::{KnownContext, context_of, watch_context};
use crate::documents::Documents;
use crate::failure::{Failure, FailureCause};
use crate::runner::{Runner, RunnerFuture};

/// A connection, and how it was made.
pub(crate) struct ReachedCluster {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) access: ClusterAccess,
}

impl Runner {
    /// A cluster's name for people: its kubeconfig context, or else its id.
    pub fn cluster_label(&self, cluster: Option<&str>) -> String {
        let Some(cluster) = cluster.filter(|id| *id != Cluster::NONE) else {
            return "no cluster".to_owned();
        };
        let known = self.known_context(cluster);
        known.map_or_else(|| cluster.to_owned(), |known| known.label())
    }

    /// A fleet runs on the clock of its first cluster.
    pub fn clock_of_run(&self, run: &OpenRun) -> Arc<dyn Clock> {
        let first = fleet_input(run).and_then(|input| Some(input.members().next()?.1.id.clone()));
        self.clock_of(first.as_deref().or(run.cluster.as_deref()))
    }

    /// What a run works on, for people: its cluster, or the name of a fleet.
    pub fn run_label(&self, run: &OpenRun) -> String {
        match labels::name(run) {
            Some(name) => name,
            None => self.cluster_label(run.cluster.as_deref()),
        }
    }

    /// A run as it started, with its cluster's name; `None` if that can't be read.
    pub fn first_state(&self, run: RunId) -> Option<OpenRun> {
        let mut state = labels::begin(self.view().ok()?.records_of(run).map_while(Result::ok))?;
        self.add_names([&mut state]);
        Some(state)
    }

    /// `cluster east, run 8a91c0de`, or only the run if its cluster has no known name.
    pub fn run_title(&self, run: RunId) -> String {
        let title = self.first_state(run).as_ref().and_then(labels::title);
        title.map_or_else(|| format!("run {run:#}"), |title| format!("{title}, run {run:#}"))
    }

    /// The clock of a cluster's runs. A simulated cluster has its own.
    pub fn clock_of(&self, cluster: Option<&str>) -> Arc<dyn Clock> {
        let cluster = cluster.unwrap_or_default();
        let mut clocks = self.clocks.lock();
        let find = || -> Arc<dyn Clock> {
            match self.candidates(cluster).into_iter().next() {
                Some(access) => access.settings.clock,
                None => Arc::new(SystemClock),
            }
        };
        clocks.entry(cluster.to_owned()).or_insert_with(find).clone()
    }

    pub(crate) fn set_clock(&self, cluster: &str, clock: &Arc<dyn Clock>) {
        let mut clocks = self.clocks.lock();
        clocks.insert(cluster.to_owned(), clock.clone());
    }

    /// What was last used on this machine, or else on any that shares the journal.
    pub(crate) fn known_context(&self, cluster: &str) -> Option<KnownContext> {
        let dir = self.unchecked_dir().ok()?;
        KnownContext::read(dir, cluster)
            .or_else(|| self.shared_context(cluster))
            .or_else(|| KnownContext::read(dir, &watch_context(cluster)))
    }

    /// Saves [`known_context`](Self::known_context) a request to etcd for each of these clusters.
    pub(crate) fn read_contexts_ahead<'a>(&self, clusters: impl Iterator<Item = &'a str>) {
        let store = || self.etcd().ok()?;
        let keys = clusters.map(|id| context_of(id).key().to_owned()).collect();
        self.shared_contexts.read_ahead(keys, store);
    }

    fn shared_context(&self, cluster: &str) -> Option<KnownContext> {
        let store = || self.etcd().ok()?;
        self.shared_contexts.get(&context_of(cluster), store)
    }

    /// Records how a cluster is reached, for every machine that uses the journal.
    pub(crate) fn remember_context(&self, known: &KnownContext) -> Result<(), Failure> {
        known.save(self.unchecked_dir()?)?;
        let Some(store) = self.etcd_or_create()? else {
            return Ok(());
        };
        let document = context_of(&known.cluster);
        Documents::Etcd(store).write(&document, known)?;
        self.shared_contexts.set(document.key(), Some(known.clone()));
        Ok(())
    }

    /// The ways that may lead to a cluster, best first.
    pub(crate) fn candidates(&self, cluster: &str) -> Vec<ClusterAccess> {
        let locate = |locator: &crate::runner::ClusterLocator| {
            locator(cluster, self.known_context(cluster).as_ref())
        };
        let mut found = self.locator.as_ref().map_or_default(locate);
        if cluster == Cluster::NONE {
            found = Vec::from_iter(found.pop().map(ClusterAccess::without_cluster));
        }
        found
    }

    /// Lets later workers find the cluster without being told. Other machines keep the context that
    /// they know, unless `replaces` is set: this one may be a person's own.
    pub(crate) fn remember(
        &self,
        cluster: &Cluster,
        access: &ClusterAccess,
        replaces: bool,
    ) -> Result<(), Failure> {
        let id = cluster.id().as_str();
        let known = KnownContext::of(id, &access.endpoint);
        let Some(known) = known.filter(|known| known.hub.is_none()) else {
            return Ok(());
        };
        let shared = match self.etcd_or_create()? {
            // One that is not valid is replaced.
            Some(store) if !replaces => {
                let found = Documents::Etcd(store).find(&context_of(id))?;
                found.value.unwrap_or_default()
            }
            Some(_) | None => None,
        };
        let is_other = |shared: KnownContext| {
            let login = |it: &KnownContext| (it.kubeconfig.clone(), it.context.clone());
            shared.hub.is_some() || login(&shared) != login(&known)
        };
        if shared.is_some_and(is_other) {
            return known.save(self.unchecked_dir()?);
        }
        self.remember_context(&known)
    }

    /// Connects to the first candidate that is the wanted cluster. Failing that, the result is the
    /// first failure, or else a connection to another cluster.
    pub(crate) async fn reach(
        &self,
        wanted: Option<&str>,
        candidates: Vec<ClusterAccess>,
    ) -> Result<ReachedCluster, Failure> {
        self.reach_with(wanted, candidates, Self::connect).await
    }

    /// Connects to a cluster that the journal knows, and to no other.
    pub fn reach_known<'a>(
        &'a self,
        id: &'a str,
    ) -> RunnerFuture<'a, (Arc<Cluster>, ClusterAccess)> {
        Box::pin(async move {
            let quiet = self.reporting_to(|_| {});
            let ReachedCluster { cluster, access } =
                quiet.reach(Some(id), self.candidates(id)).await?;
            cluster.check_identity(id).map_err(|_| no_context(id))?;
            Ok((cluster, access))
        })
    }

    pub(super) async fn reach_with(
        &self,
        wanted: Option<&str>,
        candidates: Vec<ClusterAccess>,
        connect: for<'a> fn(&'a Self, &'a ClusterAccess) -> RunnerFuture<'a, Arc<Cluster>>,
    ) -> Result<ReachedCluster, Failure> {
        let mut failed = None;
        let mut other = None;
        for mut access in candidates {
            if wanted == Some(Cluster::NONE) {
                access = access.without_cluster();
            }
            match connect(self, &access).await {
                Ok(cluster) if wanted.is_none_or(|wanted| wanted == cluster.id().as_str()) => {
                    return Ok(ReachedCluster { cluster, access });
                }
                Ok(cluster) => other = other.or(Some(ReachedCluster { cluster, access })),
                Err(failure) => failed = failed.or(Some(failure)),
            }
        }
        match (failed, other) {
            (None, Some(other)) => Ok(other),
            (failed, _) => Err(failed.unwrap_or_else(|| no_context(wanted.unwrap_or_default()))),
        }
    }
}

pub(crate) fn no_context(cluster: &str) -> Failure {
    Failure::usage(
        format!("no known kubeconfig context leads to cluster {cluster}"),
        "name one with `windlass resume RUN --context NAME`",
    )
    .because(FailureCause::NoContext { cluster: cluster.to_owned() })
}

/// Why a run is left alone.
pub(crate) fn unlocated(run: RunId, cluster: &str) -> Failure {
    Failure::usage(
        format!("run {run:#} skipped: {}", no_context(cluster).message),
        format!("windlass resume {run:#} --context NAME"),
    )
}
