//! Cluster add-ons.

use serde::{Deserialize, Serialize};

use super::vsphere::VsphereShape;
use super::{
    ClusterShape, Extra, OlmOperator, OlmShape, OlmTrouble, OperatorShape, Platform, ShapeError,
};

/// Common additions to the platform.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AddOns {
    /// Windows workers, which are in no machine config pool.
    pub windows_nodes: usize,
    #[serde(skip_serializing_if = "RhelShape::is_empty")]
    pub rhel: RhelShape,
    /// Pools whose operating system image is built on the cluster.
    pub image_mode: Vec<String>,
    /// Pools with a MachineConfig that overrides `osImageURL`.
    pub own_system_image: Vec<String>,
    /// Number of live-migratable VMs, one per worker.
    pub virtual_machines: usize,
    /// `PostgreSQL` clusters of three instances under `CloudNativePG`.
    pub databases: usize,
    /// Number of budgets that the disruption controller can't sync, one per worker.
    pub unsynced_budgets: usize,
    /// Operators that a running OLM manages.
    #[serde(skip_serializing_if = "OlmShape::is_empty")]
    pub olm: OlmShape,
    /// The vCenter whose virtual machines the nodes are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vsphere: Option<VsphereShape>,
    /// A mirror that oc-mirror has filled, with its rules and signatures. Needs `disconnected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorRegistryShape>,
}

/// By default the mirror holds the EUS path and the newest patch release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MirrorRegistryShape {
    /// It holds only the installed release, and the client's machine reaches the vendor.
    pub stale: bool,
    /// The cluster has an update service, which offers what the mirror holds.
    pub update_service: bool,
    /// It has no `.sig` tags, as oc-mirror leaves it by default up to 4.20.
    pub without_sigstore: bool,
}

/// Workers that run RHEL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RhelShape {
    /// Their names, or places such as `worker/0`. Those that the cluster lacks are ignored.
    pub nodes: Vec<String>,
    /// Whether a kubelet does not start with the configuration of a newer minor release.
    pub stalls: bool,
}

impl RhelShape {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// With its drain and its new image, such a node takes the 18 minutes that plans assume.
const BARE_METAL_BOOT_MINUTES: f64 = 14.0;

/// The operator version installed with NodeHealthChecks.
const NODE_HEALTH_CHECK: &str = "0.9.0";

impl AddOns {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl ClusterShape {
    /// The names that [`ClusterShape::with_add_ons`] accepts.
    pub const ADD_ONS: [&'static str; 22] = [
        "windows",
        "rhel",
        "rhel-not-ready",
        "image-mode",
        "virtual-machines",
        "databases",
        "node-health-checks",
        "aro",
        "aro-health-check",
        "vsphere",
        "bare-metal",
        "multi-arch",
        "disconnected",
        "stale-mirror",
        "update-service",
        "hosted",
        "second-management",
        "operators",
        "virtualization",
        "odf",
        "sr-iov",
        "multicluster-engine",
    ];

    /// Enables a comma-separated list of add-ons.
    pub fn with_add_ons(mut self, text: &str) -> Result<Self, ShapeError> {
        for name in text.split(',').map(str::trim) {
            match name {
                "windows" => self.add_ons.windows_nodes = 2,
                "rhel" => self = self.with_rhel(),
                "rhel-not-ready" => {
                    self = self.with_rhel();
                    self.add_ons.rhel.stalls = true;
                }
                "image-mode" => self.add_ons.image_mode = vec!["worker".to_owned()],
                "virtual-machines" => self.add_ons.virtual_machines = 2,
                "databases" => self.add_ons.databases = 1,
                "node-health-checks" => self = self.with_node_health_checks(NODE_HEALTH_CHECK),
                "aro" => self = self.with(Extra::Aro),
                "aro-health-check" => self = self.with(Extra::Aro).with(Extra::AroHealthCheck),
                "vsphere" => self.use_vsphere(),
                "bare-metal" => {
                    self.platform = Platform::BareMetal;
                    self.timing.reboot_minutes = BARE_METAL_BOOT_MINUTES;
                }
                "multi-arch" => self = self.with(Extra::MultiArch),
                "disconnected" => _ = self.disconnect(),
                "stale-mirror" => self.disconnect().stale = true,
                "update-service" => self.disconnect().update_service = true,
                "hosted" => _ = self.hosted.get_or_insert_default(),
                "second-management" => self.hosted.get_or_insert_default().second_management = true,
                "operators" => self = self.with_operators(OlmOperator::INVENTED),
                "virtualization" => self = self.with_operators([OlmOperator::Virtualization]),
                "odf" => self = self.with_operators([OlmOperator::Odf]),
                "sr-iov" => self = self.with_operators([OlmOperator::Sriov]),
                "multicluster-engine" => {
                    self = self.with_operators([OlmOperator::MulticlusterEngine]);
                }
                _ => return Err(ShapeError::AddOn(name.to_owned())),
            }
        }
        Ok(self)
    }

    /// Makes the first and the third worker run RHEL.
    #[must_use]
    pub fn with_rhel(mut self) -> Self {
        self.add_ons.rhel.nodes = vec!["worker/0".to_owned(), "worker/2".to_owned()];
        self
    }

    /// Takes the cluster off the internet, and gives it a mirror.
    pub fn disconnect(&mut self) -> &mut MirrorRegistryShape {
        self.disconnected = true;
        self.add_ons.mirror.get_or_insert_default()
    }

    /// Whether the cluster has an update service that scans its mirror.
    pub fn has_update_service(&self) -> bool {
        self.add_ons.mirror.as_ref().is_some_and(|mirror| mirror.update_service)
    }

    /// Runs OLM with these operators and what they manage. They replace the default CSV, which no
    /// catalog has.
    #[must_use]
    pub fn with_operators(mut self, operators: impl IntoIterator<Item = OlmOperator>) -> Self {
        self.add_ons.olm.operators.extend(operators);
        self.installed_operators.retain(|one| !one.name.starts_with("elasticsearch-operator."));
        if self.add_ons.olm.has(OlmOperator::Virtualization) {
            self.add_ons.virtual_machines = self.add_ons.virtual_machines.max(2);
        }
        if self.add_ons.olm.has(OlmOperator::MulticlusterEngine) {
            self.hosted.get_or_insert_default();
        }
        self
    }

    /// Adds a trouble and the operators that it needs. A cluster without any gets the invented ones.
    #[must_use]
    pub fn with_olm_trouble(mut self, trouble: OlmTrouble) -> Self {
        if self.add_ons.olm.is_empty() {
            self = self.with_operators(OlmOperator::INVENTED);
        }
        self.add_ons.olm.troubles.insert(trouble);
        self.with_operators(trouble.operators().iter().copied())
    }

    /// Makes the nodes virtual machines of a vCenter.
    pub fn use_vsphere(&mut self) {
        self.platform = Platform::VSphere;
        self.add_ons.vsphere.get_or_insert_default();
    }

    /// Like [`ClusterShape::use_vsphere`].
    #[must_use]
    pub fn with_vsphere(mut self) -> Self {
        self.use_vsphere();
        self
    }

    /// Gives a pool a KubeletConfig that sets `maxPods`.
    #[must_use]
    pub fn with_max_pods(mut self, pool: &str, max_pods: u32) -> Self {
        self.max_pods.insert(pool.to_owned(), max_pods);
        self
    }

    /// Uses NodeHealthChecks for the workers instead of MachineHealthChecks; each disables itself
    /// if the other exists.
    #[must_use]
    pub fn with_node_health_checks(mut self, operator: &str) -> Self {
        self.node_health_checks = true;
        self.health_check_minutes = None;
        self.installed_operators.push(OperatorShape {
            name: format!("node-healthcheck-operator.v{operator}"),
            namespace: "openshift-workload-availability".to_owned(),
            max_openshift: None,
        });
        self
    }
}
