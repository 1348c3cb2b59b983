//! Typed reads and minimal writes over one connection, bound to the cluster ID.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use http::Request;
use windlass_engine::{ActivityError, SystemClock, Timestamp};

use crate::connect::error::ConnectError;
use crate::connect::identity::{ClusterIdentity, identify};
use crate::connect::refusal::{RETRY_AFTER, is_transient_refusal};
use crate::error::ApiCall;
use crate::external::ExternalTransport;
use crate::ids::{ClusterId, PoolName};
use crate::lease::LeaseGuard;
use crate::openstack::{CloudAccess, Clouds};
use crate::plain_http::PlainHttp;
use crate::progress::CallEvent;
use crate::settings::Settings;
use crate::snapshot::Snapshot;
use crate::transport::ApiTransport;
use crate::watches::{Snapshots, WatchCache};

/// The cluster that activities work on, independent of the context name.
pub struct Cluster {
    pub(crate) transport: Arc<ApiTransport>,
    pub(crate) external: ExternalTransport,
    id: ClusterId,
    is_openshift: bool,
    cache: OnceLock<WatchCache>,
    files: OnceLock<PathBuf>,
    left_paused: OnceLock<Vec<PoolName>>,
    plain_http: PlainHttp,
    pub(crate) clouds: Clouds,
    /// The other management clusters that are connected, by kubeconfig context.
    pub(crate) peers: tokio::sync::Mutex<BTreeMap<String, PeerConnection>>,
}

pub(crate) struct PeerConnection {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) lease: Option<LeaseGuard>,
}

impl Cluster {
    /// The id that a run without a cluster records.
    pub const NONE: &str = "none";

    /// Wraps an existing client, such as an in-memory simulator's, and reads the cluster ID.
    pub async fn from_client(
        client: kube::Client,
        settings: Settings,
    ) -> Result<Self, ConnectError> {
        let external = settings.external.serving_http_from(client.clone());
        let mut transport = ApiTransport::new(None, client, settings.clock);
        transport.silence_limit = settings.silence_limit;
        Self::over(transport, external, settings.cloud).await
    }

    /// A placeholder for commands that only need activity metadata. Every call fails.
    pub fn absent() -> Self {
        let mut absent = Self::none(Settings::simulated(Arc::new(SystemClock)));
        let client = absent.transport.client();
        absent.external = absent.external.serving_http_from(client);
        absent
    }

    /// For a run that works on this machine alone. Every call of the API fails.
    pub fn none(settings: Settings) -> Self {
        let unreachable = tower::service_fn(|_: Request<kube::client::Body>| async {
            Err::<http::Response<kube::client::Body>, _>(std::io::Error::other(
                "this command has no connection to a cluster",
            ))
        });
        let client = kube::Client::new(unreachable, "default");
        let transport = ApiTransport::new(None, client, settings.clock);
        let identity = ClusterIdentity { id: ClusterId::new(Self::NONE), is_openshift: false };
        Self::new(transport, settings.external, identity, None)
    }

    /// Whether this stands for [no cluster](Self::none).
    pub fn is_none(&self) -> bool {
        self.id.as_str() == Self::NONE
    }

    pub(crate) fn new(
        transport: ApiTransport,
        external: ExternalTransport,
        identity: ClusterIdentity,
        cloud: Option<CloudAccess>,
    ) -> Self {
        Self {
            transport: Arc::new(transport),
            external,
            id: identity.id,
            is_openshift: identity.is_openshift,
            cache: OnceLock::new(),
            files: OnceLock::new(),
            left_paused: OnceLock::new(),
            plain_http: PlainHttp::default(),
            clouds: Clouds::new(cloud),
            peers: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) async fn over(
        transport: ApiTransport,
        external: ExternalTransport,
        cloud: Option<CloudAccess>,
    ) -> Result<Self, ConnectError> {
        let may_wait = transport.silence_limit.is_none();
        let id = loop {
            match identify(&transport, None).await {
                Err(error) if may_wait && is_transient_refusal(&error.failure) => {
                    transport.clock.sleep(RETRY_AFTER).await;
                }
                outcome => {
                    break outcome
                        .map_err(|error| ConnectError::from_call(error, &transport.address))?;
                }
            }
        };
        let identity =
            id.ok_or_else(|| ConnectError::Nameless { server: transport.address.clone() })?;
        Ok(Self::new(transport, external, identity, cloud))
    }

    /// Sets the hosts that may receive credentials unencrypted.
    #[must_use]
    pub fn allowing(self, plain_http: PlainHttp) -> Self {
        Self { plain_http, ..self }
    }

    /// From now on it sends only reads: no write, no dry run and no access review.
    pub fn forbid_writes(&self) {
        self.transport.forbid_writes();
    }

    /// Whether its caller would rather do without the cluster than wait for it.
    pub fn has_silence_limit(&self) -> bool {
        self.transport.silence_limit.is_some()
    }

    /// The hosts that may get credentials unencrypted.
    pub fn plain_http(&self) -> &PlainHttp {
        &self.plain_http
    }

    pub fn id(&self) -> &ClusterId {
        &self.id
    }

    /// Sets the local directory for copies from the cluster, such as database backups. The first
    /// call wins.
    pub fn keep_files_in(&self, dir: PathBuf) {
        self.files.get_or_init(|| dir);
    }

    /// Records the pools that earlier runs in this journal left paused. The first call wins.
    pub fn remember_left_paused(&self, pools: Vec<PoolName>) {
        self.left_paused.get_or_init(|| pools);
    }

    /// Pools that earlier runs in this journal left paused, for the follow-up run.
    pub fn left_paused(&self) -> &[PoolName] {
        self.left_paused.get().map_or_default(Vec::as_slice)
    }

    /// The local directory for copies from the cluster.
    pub fn files(&self) -> Result<&Path, ActivityError> {
        let nowhere = || {
            ActivityError::permanent(
                "no-place",
                "there is no folder for backups; choose a journal with --journal",
            )
        };
        self.files.get().map(PathBuf::as_path).ok_or_else(nowhere)
    }

    /// Fails unless this is an OpenShift cluster.
    pub fn check_openshift(&self) -> Result<(), ConnectError> {
        if self.is_openshift {
            Ok(())
        } else {
            Err(ConnectError::NotOpenShift { server: self.transport.address.clone() })
        }
    }

    /// Fails if the run was started for a different cluster.
    pub fn check_identity(&self, expected: &str) -> Result<(), ConnectError> {
        if self.id.as_str() == expected {
            return Ok(());
        }
        Err(ConnectError::OtherCluster {
            expected: expected.to_owned(),
            found: self.id.as_str().to_owned(),
        })
    }

    /// Reports the progress of each call to a listener, instead of the previous one.
    pub fn on_call(&self, listener: impl Fn(&ApiCall, CallEvent<'_>) + Send + Sync + 'static) {
        self.transport.listener.replace(Box::new(listener));
    }

    /// The API server's time, by the `Date` of its responses. Every time that we write is this one.
    pub fn time(&self) -> Timestamp {
        self.transport.time.at(self.transport.clock.now())
    }

    /// Its seconds per real second; above 1 only for a simulated cluster.
    pub fn clock_speed(&self) -> f64 {
        self.transport.clock.speed()
    }

    /// The difference between the cluster's clock and ours.
    pub fn clock_skew(&self) -> std::time::Duration {
        self.transport.time.skew()
    }

    /// Subscribes to the shared watches, and starts them if they are not running.
    pub fn snapshots(&self) -> Snapshots {
        self.watches().subscribe(true)
    }

    /// The same for a caller that only looks for a reason to read, and may do so for weeks.
    pub fn snapshots_in_background(&self) -> Snapshots {
        self.watches().subscribe(false)
    }

    /// Says whether only the lease needs this cluster for a long time. Unused watches then stop at
    /// once, and no connection stays open between two renewals.
    pub fn set_resting(&self, is_resting: bool) {
        self.transport.set_resting(is_resting);
        if let Some(cache) = self.cache.get() {
            cache.reconsider();
        }
    }

    /// Reads everything that is watched again: connections may have died without a sign.
    pub fn relist(&self) {
        self.watches().relist(&self.transport);
    }

    fn watches(&self) -> &WatchCache {
        let start = || WatchCache::start(self.transport.clone(), self.id.clone());
        self.cache.get_or_init(start)
    }

    /// Whether a snapshot has caught up with our own reads and writes.
    pub fn is_current(&self, snapshot: &Snapshot) -> bool {
        self.transport.read_your_writes.is_reached(snapshot)
    }

    /// Marks the login as expired and reloads the kubeconfig.
    pub(crate) async fn renew_login(&self) {
        self.transport.note_login(true);
        crate::connect::identity::renew(&self.transport, &self.id).await;
    }
}
