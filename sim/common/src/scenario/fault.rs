//! Scripted cluster faults and their timing.

use serde::{Deserialize, Serialize};

use super::parameters::FaultParameters;
use super::workloads::{AffectedPods, ContainerProbe, PodFailure};
use crate::releases::Pruned;
use crate::world::graph::Applies;

/// When a fault begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct When {
    /// Count the minutes from this accepted update (1 is the first) instead of from the start of
    /// the simulation.
    pub update: Option<u32>,
    /// Count from the network plugin switch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub switched: bool,
    /// Count from when the first node outside the control plane is chosen for an update.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rollout: bool,
    /// Count from a client's first change to the cluster. Pods, commands in them, and the
    /// namespace `windlass` do not count.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub changed: bool,
    /// The delay, in minutes.
    pub after_minutes: f64,
}

/// A cluster fault. Nodes are given by name, as `POOL/INDEX`, or as `pod/NAMESPACE/NAME`: the node
/// of the first pod whose name starts with NAME when the fault begins.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum WorldFault {
    /// A disruption budget blocks eviction of a pod on the node until the budget is removed.
    DrainBlocked {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until the budget is removed automatically.
        minutes: Option<f64>,
    },
    /// The node's next reboot takes this long, or never completes.
    NodeStuck {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes after which the node comes back.
        minutes: Option<f64>,
    },
    /// A user cordons the node.
    NodeCordoned {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until the user uncordons it.
        minutes: Option<f64>,
    },
    /// The node freezes, and its kubelet stops reporting. It comes back without a reboot.
    NodeSilent {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until it reports again.
        minutes: Option<f64>,
    },
    /// The node loses power: its processes die immediately and its kubelet stops reporting.
    NodeOff {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until it has booted again.
        minutes: Option<f64>,
    },
    /// The node's kubelet stops, and its containers still run.
    KubeletDown {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until it runs again.
        minutes: Option<f64>,
    },
    /// A person ends the node's outage: switches its machine on, or restarts its kubelet.
    NodeOn {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// Someone edits a file that the node's idle machine-config daemon manages, which degrades it.
    FileChanged {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until the file is restored.
        minutes: Option<f64>,
    },
    /// A service on the node fails whenever its daemon restarts it, for a change without a reboot.
    ServiceFails {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until it starts again.
        minutes: Option<f64>,
    },
    /// The machine-config daemons of a pool ignore a new `desiredConfig` or `desiredImage`.
    DaemonsDeaf {
        #[serde(default)]
        when: When,
        pool: String,
        /// Minutes until they obey.
        minutes: Option<f64>,
    },
    /// No build of an OS image starts, so a MachineOSConfig still names its old image.
    BuildsDelayed {
        #[serde(default)]
        when: When,
        /// Minutes until builds start again.
        minutes: Option<f64>,
    },
    /// Builds of OS images fail if they end during the fault. A failed build is not repeated by
    /// itself.
    BuildsFail {
        #[serde(default)]
        when: When,
        /// Minutes until builds succeed again.
        minutes: Option<f64>,
    },
    /// A cluster operator reports Degraded, and its update stalls.
    OperatorDegraded {
        #[serde(default)]
        when: When,
        operator: String,
        /// The condition's reason.
        reason: String,
        /// The condition's message.
        message: String,
        /// Minutes after which it recovers.
        minutes: Option<f64>,
    },
    /// A cluster operator's next update takes longer.
    OperatorSlow {
        #[serde(default)]
        when: When,
        operator: String,
        /// The extra minutes.
        minutes: f64,
    },
    /// The version operator cannot load the release.
    UpdateRefused {
        #[serde(default)]
        when: When,
        reason: PayloadFailure,
        /// The affected release; all if absent.
        version: Option<String>,
        /// Minutes from the first attempt until it loads.
        minutes: Option<f64>,
    },
    /// A node's configuration daemon reports an error, which degrades its pool.
    PoolDegraded {
        #[serde(default)]
        when: When,
        pool: String,
        /// The daemon's error.
        reason: String,
        /// Minutes after which it recovers.
        minutes: Option<f64>,
    },
    /// The update service withdraws an update.
    EdgeWithdrawn {
        #[serde(default)]
        when: When,
        from: String,
        to: String,
    },
    /// A user adds a MachineConfig, so the pool renders again.
    MachineConfigAdded {
        #[serde(default)]
        when: When,
        pool: String,
    },
    /// A user changes the cluster's pull secret. Nodes take it without a drain or reboot.
    PullSecretChanged {
        #[serde(default)]
        when: When,
    },
    /// A new patch release appears. It is offered wherever the previous one is.
    ReleasePublished {
        #[serde(default)]
        when: When,
        version: String,
    },
    /// A user pauses a pool.
    PoolPaused {
        #[serde(default)]
        when: When,
        pool: String,
        /// Minutes until the user unpauses it.
        minutes: Option<f64>,
    },
    /// The kube-apiserver-to-kubelet signer now expires in this many days.
    SignerEnds {
        #[serde(default)]
        when: When,
        /// Days until expiry.
        days: i64,
    },
    /// Slow etcd disks prolong every operator update that starts during the fault.
    EtcdSlow {
        #[serde(default)]
        when: When,
        /// How many times longer things take.
        factor: f64,
        /// Minutes after which the disks are fast again.
        minutes: Option<f64>,
    },
    /// A node's kubelet reports resource pressure.
    NodePressure {
        #[serde(default)]
        when: When,
        node: String,
        #[serde(default)]
        of: Pressure,
        /// Minutes until it clears; a reboot also clears it.
        minutes: Option<f64>,
    },
    /// A kubelet's request for a serving certificate waits for approval.
    SigningRequestPending {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until it is approved.
        minutes: Option<f64>,
    },
    /// The node boots twice when it is rebooted next.
    NodeRebootsTwice {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// A pod on the node has a stuck finalizer, so it stays Terminating after eviction.
    PodStuck {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until the finalizer is removed.
        minutes: Option<f64>,
    },
    /// A user deletes the node's machine.
    MachineDeleted {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// The same, and the new node has the old name, as on bare metal.
    NodeReplaced {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// The autoscaler adds a machine to the node's machine set.
    ScaledUp {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// The machine set of this node of a custom pool adds a node that boots into that pool's
    /// configuration, but has only the label of `worker`.
    BootsIntoPool {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// The autoscaler removes the node.
    ScaledDown {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// Virtual machines start on the node. A drain migrates them two at a time.
    VmsStarted {
        #[serde(default)]
        when: When,
        node: String,
        count: u8,
        /// How long each of their migrations takes; at most three minutes if absent.
        migration_minutes: Option<f64>,
    },
    /// A Deployment or StatefulSet without a PDB is created. Workloads are given as `NAMESPACE/NAME`.
    WorkloadAdded {
        #[serde(default)]
        when: When,
        workload: String,
        replicas: usize,
        #[serde(default)]
        stateful: bool,
        #[serde(default)]
        probe: ContainerProbe,
    },
    /// A workload gets a new revision.
    WorkloadRedeployed {
        #[serde(default)]
        when: When,
        workload: String,
        /// How the pods of that revision fail.
        broken: Option<PodFailure>,
        /// Minutes until a sound revision follows.
        minutes: Option<f64>,
    },
    WorkloadScaled {
        #[serde(default)]
        when: When,
        workload: String,
        replicas: usize,
    },
    /// Pods fail. Each half of `workload` may end with `*`, and it may also name DaemonSets.
    PodsFail {
        #[serde(default)]
        when: When,
        workload: String,
        how: PodFailure,
        #[serde(default)]
        on: AffectedPods,
        /// The most pods that it ever strikes.
        pods: Option<usize>,
        /// The age at which each pod recovers, as after a slow start.
        pod_minutes: Option<f64>,
        /// Minutes until all pods recover.
        minutes: Option<f64>,
    },
    /// Workers lose their power some time after the maintenance has rebooted them.
    NodesDie {
        #[serde(default)]
        when: When,
        /// Minutes from a node's boot to its death.
        after_minutes: f64,
        /// How many nodes survive their reboot before the first one dies.
        #[serde(default)]
        skip: usize,
        /// How many die; all if absent.
        count: Option<usize>,
        /// Minutes until each has booted again.
        off_minutes: Option<f64>,
    },
    /// A CI pod and a pod without an owner start on the node.
    PodsStarted {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until they are deleted.
        minutes: Option<f64>,
    },
    /// Ordinary life begins: harmless faults, drawn from the cluster's seed.
    Busy {
        #[serde(default)]
        when: When,
    },
    /// Another actor uncordons the node once, when it starts draining.
    NodeUncordoned {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// The update service changes a conditional update's risk, or makes a plain update conditional.
    RiskChanged {
        #[serde(default)]
        when: When,
        /// The source version; `4.16` matches all its patch releases.
        from: String,
        /// The target version; `4.17` matches all its patch releases.
        to: String,
        /// The risk's name.
        risk: String,
        applies: Applies,
    },
    /// The node's ovn-central pod is partitioned; commands in the pod still run.
    RaftCut {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes after which the network is back.
        minutes: Option<f64>,
    },
    /// The node's ovn-central servers stop responding to commands but keep running.
    RaftHangs {
        #[serde(default)]
        when: When,
        node: String,
        /// Minutes until they respond again.
        minutes: Option<f64>,
    },
    /// Both of the node's ovn-central servers crash.
    RaftCrashes {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// Another actor removes a node from both databases and rejoins it: same address, new server
    /// ids.
    RaftRejoins {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// Another actor reverts a network migration once nodes are being prepared for it.
    MigrationTakenBack {
        #[serde(default)]
        when: When,
    },
    /// The API server is down, regardless of the control plane's state.
    ApiAway {
        #[serde(default)]
        when: When,
        minutes: f64,
    },
    /// The node's pods have no network after it boots into another plugin; another reboot fixes it.
    PodsStranded {
        #[serde(default)]
        when: When,
        node: String,
    },
    /// An alert fires, whatever the cluster's state.
    AlertFires {
        #[serde(default)]
        when: When,
        name: String,
        severity: String,
        /// Empty for none.
        #[serde(default)]
        namespace: String,
        /// How long it is pending first.
        #[serde(default)]
        pending_minutes: f64,
        /// Minutes until it is resolved.
        minutes: Option<f64>,
    },
    /// Thanos Querier or Alertmanager fails.
    MonitoringFails {
        #[serde(default)]
        when: When,
        how: MonitoringFailure,
        /// Minutes until it recovers.
        minutes: Option<f64>,
    },
    /// An etcd backup on a control-plane host fails.
    BackupFails {
        #[serde(default)]
        when: When,
        how: BackupFailure,
        /// The affected host; all if absent.
        node: Option<String>,
        /// How often it happens; always if absent.
        times: Option<u32>,
        /// Minutes after which it no longer happens.
        minutes: Option<f64>,
    },
    /// Nodes cannot pull pinned images.
    PullFails {
        #[serde(default)]
        when: When,
        /// Whether their pools become degraded, which no release up to 4.22 does.
        #[serde(default)]
        degrades_pool: bool,
        /// Minutes until the images can be pulled.
        minutes: Option<f64>,
    },
    /// A part of a release is removed from a disconnected cluster's mirror.
    MirrorPruned {
        #[serde(default)]
        when: When,
        /// The last release of the EUS path if absent.
        version: Option<String>,
        what: Pruned,
        /// Minutes until the release is mirrored again.
        minutes: Option<f64>,
    },
    /// The pods of Jobs fail if they start during the fault.
    JobsFail {
        #[serde(default)]
        when: When,
        /// Whether they run indefinitely instead.
        #[serde(default)]
        hang: bool,
        /// Minutes until new pods work again.
        minutes: Option<f64>,
    },
    /// The clock jumps forward, as after a suspend.
    ClockJump {
        #[serde(default)]
        when: When,
        hours: f64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MonitoringFailure {
    /// Prometheus answers without any alert. Afterwards, alerts are pending again.
    NoAlerts,
    /// Both Routes answer 503.
    Unreachable,
    /// Both Routes answer 403.
    Forbidden,
    /// Alertmanager's Route answers 503; its silences survive.
    AlertmanagerDown,
    /// Alertmanager forgets its silences once, and is back at once.
    AlertmanagerRestarts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupFailure {
    /// The snapshot does not match its checksum, and the script succeeds.
    Corrupt,
    /// The archive lacks etcd's static pod, and the script succeeds.
    PodMissing,
    DiskFull,
    /// etcd refuses the snapshot.
    ScriptFails,
    /// `dd` is killed halfway.
    ReadBreaksOff,
    /// `dd` succeeds, but one bit of its output is wrong.
    ReadDamaged,
}

/// The resource under pressure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pressure {
    #[default]
    Disk,
    Memory,
    Pid,
}

/// Why a release cannot be loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadFailure {
    /// The image cannot be pulled.
    RetrievePayload,
    /// The image's version does not match its name.
    VerifyPayloadVersion,
    /// The image's manifests cannot be read.
    LoadPayload,
    /// The pull hangs, and each attempt ends only at its timeout.
    PullHangs,
    /// The pull takes minutes, and succeeds even if the request is withdrawn meanwhile.
    PullSlow,
    /// The signature store has no signature for it.
    SignatureMissing,
    /// The signature store cannot be reached.
    SignatureStoreDown,
}

impl WorldFault {
    pub fn when(&self) -> When {
        self.parameters().when
    }

    /// How often it strikes; `None` if there is no limit.
    pub(super) fn times(&self) -> Option<u32> {
        if let Self::BackupFails { times, .. } = self {
            return *times;
        }
        matches!(self, Self::BootsIntoPool { .. }).then_some(1)
    }

    /// Its duration; `None` if it doesn't end by itself.
    pub fn minutes(&self) -> Option<f64> {
        match self {
            Self::DrainBlocked { minutes, .. }
            | Self::NodeStuck { minutes, .. }
            | Self::NodeCordoned { minutes, .. }
            | Self::NodeSilent { minutes, .. }
            | Self::NodeOff { minutes, .. }
            | Self::KubeletDown { minutes, .. }
            | Self::FileChanged { minutes, .. }
            | Self::ServiceFails { minutes, .. }
            | Self::DaemonsDeaf { minutes, .. }
            | Self::BuildsDelayed { minutes, .. }
            | Self::BuildsFail { minutes, .. }
            | Self::NodePressure { minutes, .. }
            | Self::SigningRequestPending { minutes, .. }
            | Self::PodStuck { minutes, .. }
            | Self::PodsStarted { minutes, .. }
            | Self::RaftCut { minutes, .. }
            | Self::RaftHangs { minutes, .. }
            | Self::OperatorDegraded { minutes, .. }
            | Self::UpdateRefused { minutes, .. }
            | Self::PoolDegraded { minutes, .. }
            | Self::PoolPaused { minutes, .. }
            | Self::AlertFires { minutes, .. }
            | Self::MonitoringFails { minutes, .. }
            | Self::BackupFails { minutes, .. }
            | Self::PullFails { minutes, .. }
            | Self::MirrorPruned { minutes, .. }
            | Self::JobsFail { minutes, .. }
            | Self::WorkloadRedeployed { minutes, .. }
            | Self::PodsFail { minutes, .. }
            | Self::EtcdSlow { minutes, .. } => *minutes,
            Self::ApiAway { minutes, .. } => Some(*minutes),
            Self::NodeRebootsTwice { .. }
            | Self::NodeOn { .. }
            | Self::MachineDeleted { .. }
            | Self::NodeReplaced { .. }
            | Self::ScaledUp { .. }
            | Self::BootsIntoPool { .. }
            | Self::ScaledDown { .. }
            | Self::VmsStarted { .. }
            | Self::WorkloadAdded { .. }
            | Self::WorkloadScaled { .. }
            | Self::NodesDie { .. }
            | Self::Busy { .. }
            | Self::NodeUncordoned { .. }
            | Self::RaftCrashes { .. }
            | Self::RaftRejoins { .. }
            | Self::PodsStranded { .. }
            | Self::OperatorSlow { .. }
            | Self::MachineConfigAdded { .. }
            | Self::EdgeWithdrawn { .. }
            | Self::PullSecretChanged { .. }
            | Self::ReleasePublished { .. }
            | Self::RiskChanged { .. }
            | Self::SignerEnds { .. }
            | Self::ClockJump { .. }
            | Self::MigrationTakenBack { .. } => None,
        }
    }

    /// Its start, duration and targets.
    pub fn parameters(&self) -> FaultParameters<'_> {
        let minutes = self.minutes();
        match self {
            Self::DrainBlocked { when, node, .. }
            | Self::NodeStuck { when, node, .. }
            | Self::NodeCordoned { when, node, .. }
            | Self::NodeSilent { when, node, .. }
            | Self::NodeOff { when, node, .. }
            | Self::KubeletDown { when, node, .. }
            | Self::FileChanged { when, node, .. }
            | Self::ServiceFails { when, node, .. }
            | Self::NodeOn { when, node }
            | Self::NodePressure { when, node, .. }
            | Self::SigningRequestPending { when, node, .. }
            | Self::PodStuck { when, node, .. }
            | Self::VmsStarted { when, node, .. }
            | Self::PodsStarted { when, node, .. }
            | Self::RaftCut { when, node, .. }
            | Self::RaftHangs { when, node, .. }
            | Self::NodeRebootsTwice { when, node }
            | Self::MachineDeleted { when, node }
            | Self::NodeReplaced { when, node }
            | Self::ScaledUp { when, node }
            | Self::BootsIntoPool { when, node }
            | Self::ScaledDown { when, node }
            | Self::NodeUncordoned { when, node }
            | Self::RaftCrashes { when, node }
            | Self::RaftRejoins { when, node }
            | Self::PodsStranded { when, node } => FaultParameters::of(*when, minutes).node(node),
            Self::OperatorDegraded { when, operator, .. }
            | Self::OperatorSlow { when, operator, .. } => {
                FaultParameters::of(*when, minutes).operator(operator)
            }
            Self::UpdateRefused { when, version, .. }
            | Self::MirrorPruned { when, version, .. } => {
                FaultParameters::of(*when, minutes).releases(version.as_deref(), None)
            }
            Self::PoolDegraded { when, pool, .. }
            | Self::PoolPaused { when, pool, .. }
            | Self::DaemonsDeaf { when, pool, .. }
            | Self::MachineConfigAdded { when, pool } => {
                FaultParameters::of(*when, minutes).pool(pool)
            }
            Self::EdgeWithdrawn { when, from, to } | Self::RiskChanged { when, from, to, .. } => {
                FaultParameters::of(*when, minutes).releases(Some(from), Some(to))
            }
            Self::BackupFails { when, node, .. } => {
                FaultParameters { node: node.as_deref(), ..FaultParameters::of(*when, minutes) }
            }
            Self::WorkloadAdded { when, workload, .. }
            | Self::WorkloadRedeployed { when, workload, .. }
            | Self::WorkloadScaled { when, workload, .. }
            | Self::PodsFail { when, workload, .. } => {
                FaultParameters { workload: Some(workload), ..FaultParameters::of(*when, minutes) }
            }
            Self::EtcdSlow { when, .. }
            | Self::NodesDie { when, .. }
            | Self::AlertFires { when, .. }
            | Self::MonitoringFails { when, .. }
            | Self::PullFails { when, .. }
            | Self::JobsFail { when, .. }
            | Self::BuildsDelayed { when, .. }
            | Self::BuildsFail { when, .. }
            | Self::ApiAway { when, .. }
            | Self::SignerEnds { when, .. }
            | Self::PullSecretChanged { when }
            | Self::Busy { when }
            | Self::ReleasePublished { when, .. }
            | Self::ClockJump { when, .. }
            | Self::MigrationTakenBack { when } => FaultParameters::of(*when, minutes),
        }
    }

    /// The target node, for rewriting.
    pub(crate) fn node_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::DrainBlocked { node, .. }
            | Self::NodeStuck { node, .. }
            | Self::NodeCordoned { node, .. }
            | Self::NodeSilent { node, .. }
            | Self::NodeOff { node, .. }
            | Self::KubeletDown { node, .. }
            | Self::FileChanged { node, .. }
            | Self::ServiceFails { node, .. }
            | Self::NodeOn { node, .. }
            | Self::NodePressure { node, .. }
            | Self::SigningRequestPending { node, .. }
            | Self::PodStuck { node, .. }
            | Self::NodeRebootsTwice { node, .. }
            | Self::MachineDeleted { node, .. }
            | Self::NodeReplaced { node, .. }
            | Self::ScaledUp { node, .. }
            | Self::BootsIntoPool { node, .. }
            | Self::ScaledDown { node, .. }
            | Self::VmsStarted { node, .. }
            | Self::PodsStarted { node, .. }
            | Self::NodeUncordoned { node, .. }
            | Self::RaftCut { node, .. }
            | Self::RaftHangs { node, .. }
            | Self::RaftCrashes { node, .. }
            | Self::RaftRejoins { node, .. }
            | Self::PodsStranded { node, .. } => Some(node),
            Self::BackupFails { node, .. } => node.as_mut(),
            Self::OperatorDegraded { .. }
            | Self::AlertFires { .. }
            | Self::MonitoringFails { .. }
            | Self::PullFails { .. }
            | Self::MirrorPruned { .. }
            | Self::JobsFail { .. }
            | Self::DaemonsDeaf { .. }
            | Self::BuildsDelayed { .. }
            | Self::BuildsFail { .. }
            | Self::OperatorSlow { .. }
            | Self::UpdateRefused { .. }
            | Self::PoolDegraded { .. }
            | Self::PoolPaused { .. }
            | Self::MachineConfigAdded { .. }
            | Self::EdgeWithdrawn { .. }
            | Self::PullSecretChanged { .. }
            | Self::ReleasePublished { .. }
            | Self::RiskChanged { .. }
            | Self::EtcdSlow { .. }
            | Self::SignerEnds { .. }
            | Self::MigrationTakenBack { .. }
            | Self::ApiAway { .. }
            | Self::WorkloadAdded { .. }
            | Self::WorkloadRedeployed { .. }
            | Self::WorkloadScaled { .. }
            | Self::PodsFail { .. }
            | Self::NodesDie { .. }
            | Self::Busy { .. }
            | Self::ClockJump { .. } => None,
        }
    }
}
