//! `sdn-to-ovn` and `ovn-to-sdn`: switch a cluster's network plugin, offline or live. Source: the
//! vendor's procedures; docs/sdn-to-ovn.md explains the deviations.

mod adopt;
mod live;
mod ovn_to_sdn;
mod sdn_to_ovn;
mod steps;

use serde::{Deserialize, Serialize};
use windlass_activities::backup::BackupSettings;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::network::settings::{ClusterRange, Features, OvnSettings};
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::windows::Calendar;

use crate::declaration::{Activities, Purpose, cards};
use crate::run::Extras;

pub(crate) use adopt::catch_up;
pub(crate) use ovn_to_sdn::OVN_TO_SDN;
pub use ovn_to_sdn::ovn_to_sdn;
pub(crate) use sdn_to_ovn::SDN_TO_OVN;
pub use sdn_to_ovn::sdn_to_ovn;
pub(crate) use steps::Migration;

/// Activities used by every migration and its plan.
pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards! {
        network::backup::{BackUpNetwork},
        network::check::{CheckMigration},
        network::egress::{AwaitEgress, FindOldEgress},
        network::operator::{AwaitNetworkOperator, EndMigration, PrepareMigration},
        network::withdraw::{WithdrawMigration},
        network::policies::{BackUpHostPolicies, DeleteHostPolicy},
        network::prepared::{CheckPrepared},
        network::reboot::{AwaitReboots, CheckLogins, CheckServers, ReadBoots, ReadServers,
            RebootServer},
        network::remove::{AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace},
        network::stranded::{AwaitPods},
        network::switch::{AwaitMultus, SwitchPlugin},
        network::tunnels::{CheckTunnels},
        update::accounts::{ReadNodes, ReportUnasked, WatchNodes},
        update::estimate::{ReadEstimates},
        update::pool::{AwaitPool, ListPools},
        update::verify::{CheckHealth},
        windows::{FindWindow, MissedWindow},
    }),
    Activities::Optional(Purpose::Hosts, cards! { network::reboot::{ArmReboot} }),
    // A retry of the preparation runs it too. Before the switch, the main role covers its reads.
    Activities::Optional(
        Purpose::AdoptProcedure,
        cards! { network::infer::{InferStep} },
    ),
];

/// The key that records an unfinished migration as pending.
pub(crate) const UNFINISHED_KEY: &str = "network-migration";

/// The input for either direction.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkMigration {
    /// The features to migrate.
    #[serde(skip_serializing_if = "Features::is_default")]
    pub features: Features,
    /// Settings of the new plugin.
    #[serde(skip_serializing_if = "OvnSettings::is_default")]
    pub settings: OvnSettings,
    /// New pod address ranges, if they should change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cluster_network: Vec<ClusterRange>,
    /// When node preparation and the switch may start; any time if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    /// Seconds to wait for healthy operators before any change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_seconds: Option<u64>,
    /// The reboot method.
    #[serde(skip_serializing_if = "RebootMethod::is_daemon")]
    pub reboot_by: RebootMethod,
    /// Seconds between host reboots; all at once if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_interval_seconds: Option<u32>,
    /// Whether it is the limited live migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
    /// Whether to continue a manually started migration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adopt: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    /// Where etcd is saved first; a person confirms a backup if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_backup: Option<BackupSettings>,
    #[serde(skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkMigrated {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
    /// Observations during the run, one line each.
    pub evidence: Vec<String>,
}
