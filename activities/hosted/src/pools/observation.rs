//! One reading of a node pool with its machines.

use windlass_cluster::views::hosted::{
    CapiMachine, CapiMachineDeployment, CapiMachineSet, HostAgent, HostedCluster, MachineGroupSpec,
    NodePool,
};
use windlass_cluster::views::{Condition, Conditions as _, LabelSelector, Status, View as _};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::{ActivityError, Timestamp};
use windlass_openshift::tenants::HYPERSHIFT;

use crate::rbac::{CAPI, CONTROL_PLANE, HOSTED};
use crate::remediation::CAPI_PAUSED;
use crate::state::{condition_text, is_paused, unpause_command};
use crate::target::HostedRef;

pub(crate) const GET_POOL: Permission = within(HOSTED, "get", HYPERSHIFT, "nodepools");
pub(crate) const PATCH_POOL: Permission = within(HOSTED, "patch", HYPERSHIFT, "nodepools");
pub(crate) const LIST_MACHINES: Permission = within(CONTROL_PLANE, "list", CAPI, "machines");
/// Agents live in a namespace of their own.
pub(crate) const LIST_AGENTS: Permission = on("list", "agent-install.openshift.io", "agents");

pub(crate) const GET_MACHINE_DEPLOYMENT: Permission =
    within(CONTROL_PLANE, "get", CAPI, "machinedeployments");
pub(crate) const GET_MACHINE_SET: Permission = within(CONTROL_PLANE, "get", CAPI, "machinesets");

pub(crate) const READ_POOL: &[Permission] =
    &[GET_POOL, LIST_MACHINES, GET_MACHINE_DEPLOYMENT, GET_MACHINE_SET];

/// The `pausedUntil` of a hold. Unlike an annotation, it can't outlive the pause. Go's durations end
/// at 292 years.
pub const HELD_UNTIL: &str = "2199-01-02T03:04:05Z";
/// The control plane's release image when the hold began. A run that changes the nodes' configuration
/// adds `#` and the fingerprint of the old one, so that no build takes the pool for unchanged.
pub(crate) const PAUSED_AT: &str = "windlass.dev/paused-at-release";
/// Stands for the image in [`PAUSED_AT`] if a stop has halted the pool, which rolls on once unpaused.
pub(super) const MID_ROLLOUT: &str = "mid-rollout";
/// Older releases of OADP's HyperShift plugin mark what they pause.
pub(crate) const PLUGIN_PAUSED_BY: &str = "oadp.openshift.io/paused-by";

pub(crate) struct NodePoolObservation {
    pub(crate) cluster: HostedRef,
    pub(crate) pool: NodePool,
    /// The spec of its MachineDeployment or MachineSet.
    pub(crate) group: Option<MachineGroupSpec>,
    /// Whether Cluster API has seen that spec.
    pub(crate) is_observed: bool,
    /// Whether the operator has passed a pause on to it.
    pub(crate) is_paused: Option<bool>,
    /// Why Cluster API can't create its machines.
    pub(crate) refusal: Option<Condition>,
    pub(crate) machines: Vec<CapiMachine>,
}

pub(crate) async fn read_pool(
    cluster: &HostedRef,
    management: &Cluster,
    name: &str,
) -> Result<NodePool, ActivityError> {
    let namespace = &cluster.name.namespace;
    let pool: Option<NodePool> = management.get(Some(namespace), name).await?;
    pool.filter(|pool| pool.spec.cluster_name == cluster.name.name).ok_or_else(|| {
        let message = format!(
            "hosted cluster {cluster} has no node pool {name}; `{} get nodepools` lists them",
            cluster.oc_in(namespace)
        );
        ActivityError::permanent("no-pool", message)
    })
}

/// The machines of a hosted cluster or of one of its pools, by name.
pub(crate) async fn read_machines(
    cluster: &HostedRef,
    management: &Cluster,
    pool: Option<&str>,
) -> Result<Vec<CapiMachine>, CallError> {
    let all = cluster.in_control_plane(None);
    let mut machines: Vec<CapiMachine> = management.list_if_served(&all).await?;
    machines.retain(|machine| pool.is_none() || machine.pool() == pool);
    machines.sort_by(|a, b| a.name().cmp(b.name()));
    Ok(machines)
}

/// The hosts that a hosted cluster's pools choose from; none on other platforms.
pub(crate) async fn read_agents(
    management: &Cluster,
    hosted: &HostedCluster,
) -> Result<Vec<HostAgent>, CallError> {
    let Some(platform) = &hosted.spec.platform.agent else {
        return Ok(Vec::new());
    };
    let query = Query { namespace: Some(platform.agent_namespace.clone()), ..Query::default() };
    management.list_if_served(&query).await
}

pub(crate) fn free_agents(agents: &[HostAgent], selector: &LabelSelector) -> usize {
    let fits = |one: &&HostAgent| one.is_free() && selector.selects(one.metadata.labels.as_ref());
    agents.iter().filter(fits).count()
}

pub(crate) fn selector_text(selector: &LabelSelector) -> String {
    let labels = selector.match_labels.iter();
    let expressions = selector.match_expressions.iter();
    let terms: Vec<String> = labels
        .map(|(key, value)| format!("{key}={value}"))
        .chain(
            expressions
                .map(|one| format!("{} {} ({})", one.key, one.operator, one.values.join(","))),
        )
        .collect();
    if terms.is_empty() {
        "the empty selector".to_owned()
    } else {
        format!("the selector {}", terms.join(","))
    }
}

pub(crate) fn about_pool(cluster: &HostedRef, name: &str, what: impl Into<String>) -> Reason {
    let oc = cluster.oc_in(&cluster.name.namespace);
    Reason::waiting(format!("node pool {name}"), what)
        .look(format!("{oc} describe nodepool {name}"))
}

pub(crate) fn stays_paused(pool: &NodePool) -> bool {
    let until = pool.spec.paused_until.as_deref();
    matches!(until, Some("true" | "True" | HELD_UNTIL))
}

/// Whether an update has paused the pool. OADP's plugin may have written its own pause over that.
pub(crate) fn is_held(pool: &NodePool) -> bool {
    let is_covered = stays_paused(pool) && pool.annotation(PLUGIN_PAUSED_BY).is_some();
    (is_covered || pool.spec.paused_until.as_deref() == Some(HELD_UNTIL))
        && pool.annotation(PAUSED_AT).is_some()
}

/// Whether someone other than a run or OADP's plugin has paused the pool indefinitely.
pub(crate) fn is_paused_by_hand(pool: &NodePool) -> bool {
    let until = pool.spec.paused_until.as_deref();
    matches!(until, Some("true" | "True")) && pool.annotation(PLUGIN_PAUSED_BY).is_none()
}

/// Whether a stop has halted the pool in its rollout.
pub(crate) fn is_halted(pool: &NodePool) -> bool {
    is_held(pool) && pool.annotation(PAUSED_AT).is_some_and(|it| it.starts_with(MID_ROLLOUT))
}

pub(crate) fn is_held_for_config(pool: &NodePool) -> bool {
    is_held(pool) && pool.annotation(PAUSED_AT).is_some_and(|it| it.contains('#'))
}

/// The hash of the release and the configuration that all its nodes have. Unlike `UpdatingConfig`, it
/// covers the proxy and the image settings.
pub(crate) fn rolled_out(pool: &NodePool) -> &str {
    let hash = pool.annotation("hypershift.openshift.io/nodePoolCurrentConfigVersion");
    hash.unwrap_or_default()
}

/// The held pools of all hosted clusters in this one's namespace.
pub(crate) async fn held_in_namespace(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<NodePool>, CallError> {
    let query = Query { namespace: Some(cluster.name.namespace.clone()), ..Query::default() };
    let mut pools: Vec<NodePool> = management.list(&query).await?;
    pools.retain(is_held);
    Ok(pools)
}

/// How to end a pool's pause.
pub(crate) fn unpause_advice(cluster: &HostedRef, pool: &NodePool) -> String {
    if !is_held(pool) {
        return unpause_command(cluster, "nodepool", pool.name());
    }
    if is_held_for_config(pool) {
        return format!(
            "a change of its configuration waits, and unpausing it rolls its nodes; finish that \
             with windlass start hosted-config --cluster {} --changes FILE --pools {}, or with the \
             same hosted-update if that has left it",
            cluster.name,
            pool.name()
        );
    }
    format!(
        "an update holds it, and unpausing it rolls its nodes; finish that with windlass start \
         hosted-update --cluster {} --to VERSION --pools {}",
        cluster.name,
        pool.name()
    )
}

/// Like [`unpause_advice`], with what a proxy makes of someone else's pause.
pub(crate) fn unpause_warning(
    cluster: &HostedRef,
    hosted: &HostedCluster,
    pool: &NodePool,
) -> String {
    let advice = unpause_advice(cluster, pool);
    if is_held(pool) || !hosted.has_proxied_nodes() {
        return advice;
    }
    format!(
        "behind a proxy, unpausing it rolls its nodes once the control plane has another release: \
         {advice}"
    )
}

pub(crate) fn paused_pool(cluster: &HostedRef, pool: &NodePool, now: Timestamp) -> Option<Reason> {
    is_paused(pool.spec.paused_until.as_deref(), now).then(|| {
        about_pool(cluster, pool.name(), "is paused")
            .graded(Concern::Broken)
            .remedy(unpause_advice(cluster, pool))
    })
}

/// The condition of an in-place update that has stopped at a degraded node.
pub(crate) fn in_place_failure(pool: &NodePool) -> Option<&Condition> {
    let conditions = pool.conditions();
    conditions.iter().find(|condition| condition.reason == "InplaceUpgradeFailed")
}

/// A validation that keeps the operator from acting on the pool's current spec.
pub(crate) fn failed_validation(pool: &NodePool) -> Option<&Condition> {
    // These two, and an architecture that is unusual for the platform, are reported without
    // stopping the operator.
    let is_validation = |kind: &str| {
        kind.starts_with("Valid")
            && !matches!(kind, "ValidGeneratedPayload" | "ValidPlatformConfig")
            || matches!(
                kind,
                "UpdateManagementEnabled" | "ReconciliationActive" | "IgnitionEndpointAvailable"
            )
    };
    pool.conditions().iter().find(|condition| {
        is_validation(&condition.kind)
            && condition.status == Status::False
            && !condition.whole_message().contains("is not supported for platform")
            && condition.observed_generation >= Some(pool.generation())
    })
}

/// What a pool is rolling out. One that is held only reports what it would.
pub(crate) fn pool_changes(cluster: &HostedRef, pool: &NodePool) -> Vec<Reason> {
    const CHANGES: [(&str, &str); 3] = [
        ("UpdatingVersion", "a new version"),
        ("UpdatingConfig", "a changed configuration"),
        ("UpdatingPlatformMachineTemplate", "changed machine settings"),
    ];
    let rolling = CHANGES.iter().filter_map(|(kind, change)| {
        let condition = pool.holds(kind).filter(|_| !is_held(pool))?;
        let what = format!("is rolling out {change}: {}", condition.explanation());
        Some(about_pool(cluster, pool.name(), what).since(condition.since()))
    });
    let failed = in_place_failure(pool).map(|condition| {
        about_pool(cluster, pool.name(), format!("has {}", condition_text(condition)))
            .graded(Concern::Broken)
    });
    failed.into_iter().chain(rolling).collect()
}

impl NodePoolObservation {
    pub(crate) async fn read(
        cluster: &HostedRef,
        management: &Cluster,
        name: &str,
    ) -> Result<Self, ActivityError> {
        let pool = read_pool(cluster, management, name).await?;
        let mut seen = Self::without_machines(cluster, management, pool).await?;
        seen.machines = read_machines(cluster, management, Some(name)).await?;
        Ok(seen)
    }

    /// For pools and machines that were read already.
    pub(crate) async fn of_all(
        cluster: &HostedRef,
        management: &Cluster,
        pools: &[NodePool],
        machines: &[CapiMachine],
    ) -> Result<Vec<Self>, CallError> {
        let mut all = Vec::new();
        for pool in pools {
            let mut seen = Self::without_machines(cluster, management, pool.clone()).await?;
            let own = machines.iter().filter(|it| it.pool() == Some(pool.name()));
            seen.machines = own.cloned().collect();
            all.push(seen);
        }
        Ok(all)
    }

    async fn without_machines(
        cluster: &HostedRef,
        management: &Cluster,
        pool: NodePool,
    ) -> Result<Self, CallError> {
        let name = pool.name();
        let namespace = cluster.name.control_plane_namespace();
        let mut is_observed = true;
        let group = if pool.spec.management.upgrade_type == "InPlace" {
            let set: Option<CapiMachineSet> = management.get(Some(&namespace), name).await?;
            // The in-place upgrader does not wait for Cluster API.
            set.map(|set| (set.annotation(CAPI_PAUSED).is_some(), (set.spec, set.status)))
        } else {
            let found: Option<CapiMachineDeployment> =
                management.get(Some(&namespace), name).await?;
            is_observed =
                found.iter().all(|one| one.status.observed_generation >= one.generation());
            found.map(|one| (one.annotation(CAPI_PAUSED).is_some(), (one.spec, one.status)))
        };
        let (is_paused, group) = group.unzip();
        let (group, status) = group.unzip();
        let mut conditions = status.into_iter().flat_map(|status| status.conditions);
        Ok(Self {
            refusal: conditions
                .find(|one| one.status == Status::False && one.reason.ends_with("Failed")),
            cluster: cluster.clone(),
            machines: Vec::new(),
            pool,
            group,
            is_observed,
            is_paused,
        })
    }

    /// Names the release and the configuration that its machines were told to move to.
    pub(crate) fn target(&self) -> Option<&str> {
        let template = &self.group.as_ref()?.template.spec;
        Some(&template.bootstrap.data_secret_name)
    }

    pub(crate) fn is_in_place(&self) -> bool {
        self.pool.spec.management.upgrade_type == "InPlace"
    }

    /// Whether a machine was made for another target.
    pub(crate) fn is_outdated(&self, machine: &CapiMachine) -> bool {
        self.target().is_some_and(|it| it != machine.spec.bootstrap.data_secret_name)
    }

    /// How many outdated machines are not being deleted yet.
    pub(crate) fn left_to_replace(&self) -> usize {
        let staying = self.machines.iter().filter(|it| it.metadata.deletion_timestamp.is_none());
        staying.filter(|it| self.is_outdated(it)).count()
    }

    /// Whether the target is another one than this hash.
    pub(crate) fn differs_from(&self, hash: &str) -> bool {
        self.target().is_some_and(|it| !it.ends_with(&format!("-{hash}")))
    }

    /// Whether its nodes are on their way to the target. On the way back from half a rollout, only
    /// the machines show that.
    pub(crate) fn is_rolling(&self) -> bool {
        self.differs_from(rolled_out(&self.pool))
            || !self.is_in_place() && self.machines.iter().any(|it| self.is_outdated(it))
    }

    /// Like [`pool_changes`], with the rollouts that no condition reports.
    pub(crate) fn changes(&self) -> Vec<Reason> {
        let mut reasons = pool_changes(&self.cluster, &self.pool);
        if reasons.is_empty() && self.is_rolling() {
            let what = if is_halted(&self.pool) {
                "was halted in the middle of a rollout"
            } else {
                "is rolling out a changed configuration, such as a proxy or image settings"
            };
            reasons.push(about_pool(&self.cluster, self.pool.name(), what));
        }
        reasons
    }

    /// Whether its machines were told to move to a version. From then on nodes are drained.
    pub(crate) fn has_started(&self, version: &str) -> bool {
        let is_target = |group: &MachineGroupSpec| group.template.spec.version == version;
        self.pool.status.version == version || self.group.as_ref().is_some_and(is_target)
    }
}
