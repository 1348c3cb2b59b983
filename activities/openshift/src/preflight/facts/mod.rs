//! The input to the checks, read once.

mod admission;
mod listing;
mod optional;
mod optional_read;
mod retry;

pub use listing::{Listing, Lists};
pub use optional_read::OptionalRead;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::lease::Holder;
use windlass_cluster::views::{
    AdmissionPolicy, Budget, ClusterNetwork, ClusterOperator, ClusterVersion, ConfigMap,
    EtcdOperator, HistoryState, Infrastructure, InstalledOperator, Lease, MachineConfigPool,
    MachineHealthCheck, Namespace, Node, Pod, TlsSecret, View as _, Webhook,
};
use windlass_cluster::{CallError, Cluster, Query, membership};
use windlass_common::rbac::Permission;
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::input::Preflight;
use crate::credentials::state::CredentialsState;
use crate::registry::RegistrySettings;
use crate::rendering::FailedSettings;
use retry::patiently;

/// A point-in-time view of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Whether an open run reads them. It leaves out what no repeated check blocks on.
    pub is_recheck: bool,
    /// The cluster's time.
    pub now: Timestamp,
    /// The difference between the cluster's clock and ours.
    pub clock_skew: Duration,
    pub version: ClusterVersion,
    pub operators: Vec<ClusterOperator>,
    pub pools: Vec<MachineConfigPool>,
    pub nodes: Vec<Node>,
    /// The disruption budgets of all namespaces.
    pub budgets: Vec<Budget>,
    /// The pods of all namespaces, with only the fields of [`Cluster::list_pods_for_drains`].
    pub pods: Vec<Pod>,
    /// The machine health checks, without the platform's own.
    pub health_checks: Vec<MachineHealthCheck>,
    /// The signers whose expiry affects kubelets and the API server.
    pub signers: Vec<TlsSecret>,
    /// Required acknowledgements, by key.
    pub gates: BTreeMap<String, String>,
    /// The acknowledgements that were given, by key.
    pub acks: BTreeMap<String, String>,
    /// Why a read failed, for the fields that are no [`OptionalRead`].
    pub unread: BTreeMap<Fact, String>,
    /// The kinds that rows list. A check gets them with [`Self::all`].
    pub lists: Lists,
    pub platform: OptionalRead<Infrastructure>,
    pub network: OptionalRead<ClusterNetwork>,
    /// The etcd operator's status.
    pub etcd: OptionalRead<EtcdOperator>,
    /// The voting members of etcd, by id.
    pub etcd_endpoints: OptionalRead<ConfigMap>,
    /// The windlass lease.
    pub lock: OptionalRead<Lease>,
    /// Our identity, if known, so our journal's old lease is not seen as foreign.
    pub us: Option<Holder>,
    /// Missing rendered configs that nodes or pools reference.
    pub unrendered: OptionalRead<BTreeSet<String>>,
    pub failed_settings: OptionalRead<Vec<FailedSettings>>,
    pub registries: OptionalRead<RegistrySettings>,
    /// The MachineConfigs that have the controller's mark, but none of its names.
    pub copied_configs: Vec<String>,
    /// Describes each pool whose target is not of the cluster's release.
    pub outdated_targets: Vec<String>,
    /// Operators installed by OLM, metadata only.
    pub installed: OptionalRead<Vec<InstalledOperator>>,
    /// The pools that do not boot their release's image.
    pub own_images: OptionalRead<Vec<OwnImage>>,
    /// Admission webhooks, each with its configuration's name and owner.
    pub webhooks: OptionalRead<Vec<(String, Webhook)>>,
    /// Read only if a webhook that fails closed selects by them.
    pub namespaces: OptionalRead<Vec<Namespace>>,
    /// Read only for `--enforce-pause`.
    pub policies: OptionalRead<Vec<AdmissionPolicy>>,
    /// Critical components to check for single replicas.
    pub replicas: OptionalRead<Vec<ComponentReplicas>>,
    /// The permissions that the run needs and the login lacks.
    pub denied: OptionalRead<Vec<Permission>>,
    pub has_mirror_rules: OptionalRead<bool>,
    /// How operators get their cloud credentials.
    pub credentials: OptionalRead<CredentialsState>,
    /// The Prometheus result; absent if none is configured.
    pub alerts: OptionalRead<Result<Vec<String>, String>>,
    /// The verdict on the cluster's own monitoring, if the run reads that.
    pub own_alerts: Option<super::Check>,
}

/// What a check can read. Without a comment, it is the field of [`Facts`] with the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fact {
    /// `gates` and `acks`.
    Acknowledgements,
    Alerts,
    Budgets,
    ClockSkew,
    Credentials,
    /// `etcd` and `etcd_endpoints`.
    Etcd,
    FailedSettings,
    /// The `managedFields` of any object.
    FieldOwners,
    HealthChecks,
    Installed,
    Lock,
    /// The images in the mirror registries.
    Mirror,
    Network,
    Nodes,
    /// The updates that `version` lists.
    OfferedUpdates,
    Operators,
    /// The run's own options.
    Options,
    OwnImages,
    /// `denied`.
    Permissions,
    Platform,
    Pods,
    Policies,
    Pools,
    Registries,
    /// `unrendered`, `copied_configs` and `outdated_targets`.
    RenderedConfigs,
    Replicas,
    /// The signatures of releases that the cluster stores.
    Signatures,
    Signers,
    Version,
    Webhooks,
}

/// A component and its desired replica count.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ComponentReplicas {
    pub namespace: String,
    pub name: String,
    pub wished: i32,
}

/// The image that a pool boots instead of its release's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OwnImage {
    pub pool: String,
    pub image: String,
    /// The MachineConfig that names it.
    pub config: Option<String>,
}

/// Signers whose expiry breaks traffic between nodes and the API server.
const SIGNERS: [(&str, &str); 3] = [
    ("openshift-kube-apiserver-operator", "kube-apiserver-to-kubelet-signer"),
    ("openshift-kube-apiserver-operator", "loadbalancer-serving-signer"),
    ("openshift-kube-controller-manager-operator", "csr-signer-signer"),
];

impl Facts {
    /// Reads the facts and reports progress.
    pub async fn read(
        cx: &ActivityContext<Cluster>,
        plan: &Preflight,
        required: BTreeSet<Permission>,
        listings: Vec<Listing>,
        is_recheck: bool,
    ) -> Result<Self, ActivityError> {
        let cluster = cx.world();
        let report_progress = |what: &str| {
            // A recheck's progress says what it waits for.
            if !is_recheck {
                cx.progress(format!("reading {what}"));
            }
        };
        let all = Query::default();
        report_progress("the version and the operators");
        let mut facts = Self {
            version: patiently!(cx, cluster.must_get(None, "version"))?,
            operators: patiently!(cx, cluster.list(&all))?,
            is_recheck,
            ..Self::default()
        };
        report_progress("pools and nodes");
        facts.pools = patiently!(cx, cluster.list_if_served(&all))?;
        facts.nodes = patiently!(cx, cluster.list(&all))?;
        facts.observe_surroundings(cx, plan, listings, report_progress).await?;
        facts.read_details(cx, plan, required, report_progress).await?;
        (facts.now, facts.clock_skew) = (cluster.time(), cluster.clock_skew());
        Ok(facts)
    }

    /// Reads what matters to any run that has the nodes drained and rebooted.
    pub(super) async fn read_for_reboots(
        cx: &ActivityContext<Cluster>,
        listings: Vec<Listing>,
        is_recheck: bool,
    ) -> Result<Self, ActivityError> {
        let cluster = cx.world();
        let all = Query::default();
        let mut facts = Self {
            version: patiently!(cx, cluster.must_get(None, "version"))?,
            pools: patiently!(cx, cluster.list(&all))?,
            nodes: patiently!(cx, cluster.list(&all))?,
            is_recheck,
            ..Self::default()
        };
        facts.read_workloads(cx, cluster).await?;
        facts.read_lists(cx, cluster, listings).await?;
        facts.read_machines(cx).await?;
        (facts.now, facts.clock_skew) = (cluster.time(), cluster.clock_skew());
        Ok(facts)
    }

    /// Reads what a hosted cluster has in common with any other.
    pub(super) async fn read_hosted(
        cx: &ActivityContext<Cluster>,
        api: &Cluster,
        listings: Vec<Listing>,
    ) -> Result<Self, ActivityError> {
        let all = Query::default();
        let mut facts = Self {
            version: patiently!(cx, api.get(None, "version"))?.unwrap_or_default(),
            nodes: patiently!(cx, api.list(&all))?,
            ..Self::default()
        };
        facts.read_workloads(cx, api).await?;
        facts.read_lists(cx, api, listings).await?;
        facts.read_installed(cx, api).await?;
        facts.now = api.time();
        Ok(facts)
    }

    /// Reads resources that every cluster has but that may be forbidden.
    async fn observe_surroundings(
        &mut self,
        cx: &ActivityContext<Cluster>,
        plan: &Preflight,
        listings: Vec<Listing>,
        report_progress: impl Fn(&str),
    ) -> Result<(), ActivityError> {
        let cluster = cx.world();
        report_progress("pods, disruption budgets, volumes and webhooks");
        self.read_workloads(cx, cluster).await?;
        self.read_lists(cx, cluster, listings).await?;
        report_progress("the platform, etcd and rendered configurations");
        self.read_machines(cx).await?;
        report_progress("certificates, installed operators and acknowledgements");
        if !self.is_recheck {
            for (namespace, name) in SIGNERS {
                let signer =
                    patiently!(cx, cluster.get_metadata::<TlsSecret>(Some(namespace), name));
                let signer = self.record_read(Fact::Signers, signer)?;
                self.signers.extend(signer);
            }
        } else if self.minor() == Some(plan.target) {
            // The rest blocks only a new minor release.
            return Ok(());
        }
        self.read_installed(cx, cluster).await?;
        let gates = patiently!(cx, crate::admin_ack::read(cluster));
        (self.gates, self.acks) = self.record_read(Fact::Acknowledgements, gates)?;
        Ok(())
    }

    /// A recheck also goes on without a read that has used up its retries.
    fn optional<T>(&self, outcome: Result<T, CallError>) -> Result<OptionalRead<T>, ActivityError> {
        match OptionalRead::of(outcome) {
            Err(error) if self.is_recheck => Ok(OptionalRead::Unreadable(error.message)),
            read => read,
        }
    }

    /// For firm checks, where a recheck takes no failure of the server for an answer.
    fn vital<T>(&self, outcome: Result<T, CallError>) -> Result<OptionalRead<T>, ActivityError> {
        match outcome {
            Err(error) if self.is_recheck && error.is_outage() => {
                let error = ActivityError::from(error);
                Err(ActivityError::transient(&error.code, error.message))
            }
            outcome => OptionalRead::of(outcome),
        }
    }

    /// The value read, or the default. A denial is recorded in `unread`.
    fn record_read<T: Default>(
        &mut self,
        fact: Fact,
        outcome: Result<T, CallError>,
    ) -> Result<T, ActivityError> {
        Ok(match self.optional(outcome)? {
            OptionalRead::Seen(seen) => seen,
            OptionalRead::Absent => T::default(),
            OptionalRead::Unreadable(why) => {
                self.unread.insert(fact, why);
                T::default()
            }
        })
    }

    /// The fully applied minor release.
    pub(super) fn minor(&self) -> Option<Minor> {
        Some(Minor::of(&self.version.completed()?.version.parse().ok()?))
    }

    /// Whether the control plane is in the middle of an update.
    pub(super) fn is_updating(&self) -> bool {
        let history = self.version.status.history.as_slice();
        matches!(history, [head, _, ..] if head.state != HistoryState::Completed)
    }

    /// Whether nodes are drained before they reboot: not where there is only one control-plane
    /// node.
    pub fn are_drained(&self) -> bool {
        self.nodes.len() > 1
            && self
                .platform
                .seen()
                .is_none_or(|platform| platform.status.control_plane_topology != "SingleReplica")
    }

    /// Whether the control plane runs in another cluster.
    pub(super) fn is_hosted(&self) -> bool {
        let platform = self.platform.seen();
        platform.is_some_and(|it| it.status.control_plane_topology == "External")
    }

    /// The nodes of a pool.
    pub fn members(&self, pool: &MachineConfigPool) -> Vec<&Node> {
        let is_member = |node: &&Node| {
            membership(node, self.pools.iter()).is_some_and(|owner| owner.name() == pool.name())
        };
        self.nodes.iter().filter(is_member).collect()
    }
}
