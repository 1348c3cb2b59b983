//! The entry point. Each operation is in the file of its name.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Once};
use std::time::Instant;

use parking_lot::Mutex;
use windlass_activities::openshift::recheck::RecheckTurns;
use windlass_cluster::Connection;
use windlass_cluster::lease::HeldLeases;
use windlass_engine::journal::{FileSystem, JournalError, JournalReader, Media, private};
use windlass_engine::{Clock, RunId, SystemClock, Timestamp};
use windlass_etcd::EtcdStore;
use windlass_history::report::hints::{ClusterOptions, JournalOptions};

use crate::approval::PresentedToken;
use crate::connect::access::ClusterAccess;
use crate::connect::contexts::KnownContext;
use crate::connect::recent::RecentConnections;
use crate::documents::Documents;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::host::simulated::SimulatedHost;
use crate::journal::{
    EtcdLocation, FollowedRuns, JournalLocation, JournalMemory, JournalView, LazyEtcd, ScratchFiles,
};
use crate::replica::ReplicaOptions;
use crate::shared::SharedContexts;

/// Boxed, so that callers neither compile these large futures again nor keep them on the stack.
pub type RunnerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

pub(crate) type ClusterLocator =
    Arc<dyn Fn(&str, Option<&KnownContext>) -> Vec<ClusterAccess> + Send + Sync>;

/// Operates on the runs of one journal. It holds no lock and is cheap to clone.
#[derive(Clone)]
pub struct Runner {
    location: Option<JournalLocation>,
    /// What its worker writes a journal in a directory to.
    pub(crate) media: Arc<dyn Media>,
    pub(crate) etcd: Arc<LazyEtcd>,
    /// Why this process's worker must end, once it has learned of a restore.
    pub(crate) restore: Arc<tokio::sync::watch::Sender<Option<Failure>>>,
    on_event: Arc<dyn Fn(RunnerEvent<'_>) + Send + Sync>,
    permissions_checked: Arc<Once>,
    pub(crate) locator: Option<ClusterLocator>,
    pub(crate) simulated: Option<Arc<dyn SimulatedHost>>,
    pub(crate) recent: Arc<RecentConnections>,
    pub(crate) shared_contexts: Arc<SharedContexts>,
    pub(crate) journal_options: Arc<JournalOptions>,
    /// By cluster id, with the time of the lookup.
    pub(crate) cluster_options: Arc<Mutex<BTreeMap<String, (Instant, ClusterOptions)>>>,
    pub(crate) leases: HeldLeases,
    pub(crate) recheck_turns: RecheckTurns,
    pub(crate) planned_replica: Option<ReplicaOptions>,
    pub(crate) token: Option<Arc<PresentedToken>>,
    /// See [`Self::for_person_with`].
    pub(crate) own_kubeconfig: Option<Connection>,
    /// By cluster id.
    pub(crate) clocks: Arc<Mutex<BTreeMap<String, Arc<dyn Clock>>>>,
    /// Whether the journal only has other machines' histories, which are no copies of its own.
    pub(crate) is_visit: bool,
    pub(crate) followed: Option<Arc<Mutex<FollowedRuns>>>,
    /// See [`Self::reading_once`].
    pub(crate) memory: Option<Arc<JournalMemory>>,
    /// The runs to which this process has added a request without a runner.
    pub(crate) unreplicated: Arc<Mutex<BTreeSet<RunId>>>,
    /// Whether this command has compared the journal with its replica in a directory.
    pub(crate) is_directory_compared: Arc<AtomicBool>,
    /// The clusters whose replica this process has found full. `None` is a directory.
    pub(crate) full_replicas: Arc<Mutex<BTreeSet<Option<String>>>>,
}

impl Runner {
    /// Touches neither disk nor network. Without a journal directory it can only connect and plan.
    pub fn new(
        journal_dir: Option<PathBuf>,
        on_event: impl Fn(RunnerEvent<'_>) + Send + Sync + 'static,
    ) -> Self {
        Self::at(journal_dir.map(JournalLocation::Folder), on_event)
    }

    /// Like [`new`](Self::new), for a journal of either kind. It connects to etcd at the first use.
    pub fn at(
        location: Option<JournalLocation>,
        on_event: impl Fn(RunnerEvent<'_>) + Send + Sync + 'static,
    ) -> Self {
        Self {
            location,
            media: Arc::new(FileSystem),
            etcd: Arc::default(),
            restore: Arc::default(),
            on_event: Arc::new(on_event),
            permissions_checked: Arc::new(Once::new()),
            locator: None,
            simulated: None,
            recent: Arc::default(),
            shared_contexts: Arc::default(),
            journal_options: Arc::default(),
            cluster_options: Arc::default(),
            leases: HeldLeases::default(),
            recheck_turns: RecheckTurns::default(),
            planned_replica: None,
            token: None,
            own_kubeconfig: None,
            clocks: Arc::default(),
            unreplicated: Arc::default(),
            is_directory_compared: Arc::default(),
            full_replicas: Arc::default(),
            followed: None,
            memory: None,
            is_visit: false,
        }
    }

    /// Its worker does not wait for the disk. Only for a directory that was made for one rehearsal.
    #[must_use]
    pub fn with_scratch_journal(self) -> Self {
        Self { media: Arc::new(ScratchFiles), ..self }
    }

    /// The same settings, for a journal that ends with this process.
    pub(crate) fn on_scratch_journal(&self, dir: PathBuf) -> Self {
        Self {
            location: Some(JournalLocation::Folder(dir)),
            token: None,
            own_kubeconfig: None,
            followed: None,
            memory: None,
            ..self.clone().with_scratch_journal()
        }
    }

    /// Lets it drive clusters other than the one that an operation is given. `locator` gets a
    /// cluster's id and the context last used for it, and returns the ways to try, best first.
    #[must_use]
    pub fn locating(
        self,
        locator: impl Fn(&str, Option<&KnownContext>) -> Vec<ClusterAccess> + Send + Sync + 'static,
    ) -> Self {
        Self { locator: Some(Arc::new(locator)), ..self }
    }

    pub(crate) fn reporting_to(
        &self,
        on_event: impl Fn(RunnerEvent<'_>) + Send + Sync + 'static,
    ) -> Self {
        Self { on_event: Arc::new(on_event), ..self.clone() }
    }

    pub fn journal_location(&self) -> Result<&JournalLocation, Failure> {
        self.location.as_ref().ok_or_else(|| {
            Failure::usage(
                "there is no home directory to keep the journal in",
                "name a directory with --journal DIR",
            )
        })
    }

    /// Whether the journal is in etcd.
    pub fn is_shared(&self) -> bool {
        matches!(self.location, Some(JournalLocation::Etcd(_)))
    }

    /// The journal in etcd, which must exist; `None` for a directory.
    pub fn etcd(&self) -> Result<Option<EtcdStore>, Failure> {
        let Some(JournalLocation::Etcd(location)) = &self.location else {
            return Ok(None);
        };
        let missing = || {
            Failure::not_found(
                format!("there is no journal at {}", location.address),
                "check the prefix in the address; `windlass start` or `windlass serve` creates one",
            )
        };
        self.existing_etcd(location)?.ok_or_else(missing).map(Some)
    }

    fn existing_etcd(&self, location: &EtcdLocation) -> Result<Option<EtcdStore>, Failure> {
        self.etcd.existing(location, &|store, id| self.recall(store, id))
    }

    /// Like [`etcd`](Self::etcd), but creates a missing journal.
    pub fn etcd_or_create(&self) -> Result<Option<EtcdStore>, Failure> {
        match &self.location {
            Some(JournalLocation::Etcd(location)) => {
                self.etcd.created(location, &|store, id| self.recall(store, id)).map(Some)
            }
            Some(JournalLocation::Folder(_)) | None => Ok(None),
        }
    }

    /// Refuses `what` for a journal in etcd.
    pub fn require_folder(&self, what: &str, next: &str) -> Result<(), Failure> {
        match &self.location {
            Some(location @ JournalLocation::Etcd(_)) => Err(Failure::usage(
                format!("{what} is for a journal in a directory, not for {location}"),
                next,
            )),
            Some(JournalLocation::Folder(_)) | None => Ok(()),
        }
    }

    /// The journal's directory. For a journal in etcd it holds only this machine's own files, and
    /// is created. The first call reports a directory that other users have access to.
    pub fn journal_dir(&self) -> Result<&Path, Failure> {
        let dir = self.unchecked_dir()?;
        if self.is_shared() {
            private::check(dir)?;
            let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
            created.map_err(|error| Failure::io("creating", dir, &error))?;
            return Ok(dir);
        }
        // Reading a colleague's journal is allowed; writing to it is refused when it is opened.
        self.permissions_checked.call_once(|| match private::check(dir) {
            Ok(true) => self.report(RunnerEvent::JournalReadableByOthers { dir }),
            Err(JournalError::Io { path, source, .. }) if dir.join("log").exists() => {
                self.report(RunnerEvent::JournalNotPrivate { path: &path, error: &source });
            }
            Ok(false) | Err(_) => {}
        });
        Ok(dir)
    }

    /// The values beside the journal's log. A journal in etcd must exist.
    pub(crate) fn documents(&self) -> Result<Documents, Failure> {
        match self.etcd()? {
            Some(store) => Ok(Documents::Etcd(store)),
            None => self.local_documents(),
        }
    }

    /// Those of this machine, which are files even if the journal is in etcd.
    pub(crate) fn local_documents(&self) -> Result<Documents, Failure> {
        Ok(Documents::in_directory(self.unchecked_dir()?))
    }

    /// Opens the journal for reading, without its lock.
    pub fn view(&self) -> Result<JournalView, Failure> {
        let view = match self.etcd()? {
            Some(store) => JournalView::in_etcd(store, self.unchecked_dir()?),
            None => JournalView::open(self.journal_dir()?)?,
        };
        Ok(view.named_by(self))
    }

    /// `None` if there is no journal yet.
    pub fn view_if_present(&self) -> Result<Option<JournalView>, Failure> {
        let is_missing = match self.journal_location()? {
            JournalLocation::Etcd(location) => self.existing_etcd(location)?.is_none(),
            JournalLocation::Folder(_) => matches!(
                JournalReader::open(self.journal_dir()?),
                Err(JournalError::Missing { .. })
            ),
        };
        (!is_missing).then(|| self.view()).transpose()
    }

    pub(crate) fn unchecked_dir(&self) -> Result<&Path, Failure> {
        match self.journal_location()? {
            JournalLocation::Folder(dir) => Ok(dir),
            JournalLocation::Etcd(etcd) => etcd.local_dir.as_deref().ok_or_else(|| {
                Failure::usage(
                    "there is no home directory for this machine's signing key and token",
                    "set XDG_STATE_HOME to a directory",
                )
            }),
        }
    }

    pub(crate) fn report(&self, event: RunnerEvent<'_>) {
        (self.on_event)(event);
    }

    #[must_use]
    pub fn on_simulated_host(mut self, host: Arc<dyn SimulatedHost>) -> Self {
        self.simulated = Some(host);
        self
    }

    /// The clock for what belongs to no cluster.
    pub(crate) fn own_clock(&self) -> Arc<dyn Clock> {
        match &self.simulated {
            Some(host) => host.clock(),
            None => Arc::new(SystemClock),
        }
    }

    pub(crate) fn new_run_id(&self, now: Timestamp) -> RunId {
        match &self.simulated {
            Some(host) => RunId::new(now, host.entropy()),
            None => RunId::generate(now),
        }
    }
}
