//! `sdn-to-ovn` and `ovn-to-sdn`: switch a cluster's network plugin, offline or live. Source: the
//! vendor's procedures; docs/dev/internals.md explains the deviations.
//!
//! Seam: `kuryr` uses `Migration` with its input and result, `catch_up` and `ACTIVITIES`.

mod adopt;
pub(crate) mod input;
mod live;
mod ovn_to_sdn;
mod sdn_to_ovn;
mod steps;

use serde::{Deserialize, Serialize};
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::reboot::RebootMethod;

use crate::activities::{Activities, Purpose, cards};
use crate::options::Options;

pub(crate) use adopt::catch_up;
pub use input::NetworkMigration;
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
        network::egress::{AwaitEgress, FindCurrentEgress, FindOldEgress},
        network::operator::{AwaitNetworkOperator, EndMigration, PrepareMigration},
        network::withdraw::{WithdrawMigration},
        network::policies::{BackUpHostPolicies, DeleteHostPolicy},
        network::prepared::{CheckPrepared},
        network::reboot::{AwaitReboots, CheckLogins, CheckServers, FindRebooted, ReadBoots,
            ReadServers, RebootServer},
        network::recheck::{FindMigrationObstacles},
        network::remove::{AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace},
        network::stranded::{AwaitPods},
        network::switch::{AwaitMultus, SwitchPlugin},
        network::tunnels::{CheckTunnels},
        openshift::accounts::{ReadNodes, ReportUnasked, WatchNodes},
        openshift::estimate::{ReadEstimates},
        openshift::pool::{AwaitPool, ListPools},
        openshift::recheck::{FindEndObstacles},
        openshift::verify::{CheckHealth},
        windows::{FindWindow, MissedWindow},
    }),
    Activities::Conditional(cards! {
        drain::{FindBlockedDrains},
        openshift::max_unavailable::{SetMaxUnavailable},
        openshift::pool::{PausePool},
        openshift::return_pool::{ReturnPool},
        openshift::round::{AwaitRound, FindRollout, OpenRound},
    }),
    Activities::Optional(Purpose::Hosts, cards! { network::reboot::{ArmReboot} }),
    // A retry of the preparation runs it too. Before the switch, the main role covers its reads.
    Activities::Optional(Purpose::AdoptProcedure, cards! { network::infer::{InferStep} }),
];

/// The key that records an unfinished migration as pending.
pub(crate) const UNFINISHED_KEY: &str = "network-migration";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkMigrated {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
    /// Observations during the run, one line each.
    pub evidence: Vec<String>,
}

impl From<NetworkMigration> for Options {
    fn from(input: NetworkMigration) -> Self {
        let mut options =
            Self::new(input.windows.clone(), input.accepted_checks.clone(), input.extras.clone());
        match &input.reboot_by {
            RebootMethod::Daemon if input.live => {}
            RebootMethod::Daemon => options.roles.push(Purpose::Hosts),
            RebootMethod::Ssh { user } => options.local.ssh(user),
            RebootMethod::OpenStack { cloud } => options.local.cloud(cloud),
        }
        options.back_up(input.etcd_backup.as_ref());
        options.settings.estimates.clone_from(&input.estimates);
        options.settings.max_unavailable.clone_from(&input.max_unavailable);
        options.settings.windows.clone_from(&input.windows);
        options.settings.rounds = input.chooses_nodes();
        options.settings.chooses_nodes = input.chooses_nodes();
        options.migration = Some(input);
        options
    }
}
