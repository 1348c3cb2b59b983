//! User options for an ovn-central membership change, and the state pinned by the plan.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_activities::ovn_central::check::CentralReport;
use windlass_activities::ovn_central::{Database, Installation, list};
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::windows::Calendar;
use windlass_cluster::hosts::HostAccess;

use crate::activities::Purpose;
use crate::options::Options;
use crate::run::Extras;

/// The options of a change. An absent option keeps the behavior from before it existed, so old runs
/// replay.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CentralSettings {
    /// How node disks are accessed. Defaults to a short-lived pod with ovn-central's image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<HostAccess>,
    /// Whether to move aside database files on the joining node. Otherwise they stop the run before
    /// any change.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub move_stale: bool,
    /// When members may be changed; at any time if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    /// The state that was planned and approved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub planned: Option<Pins>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    #[serde(skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
}

impl From<CentralSettings> for Options {
    fn from(settings: CentralSettings) -> Self {
        let mut options = Self::new(settings.windows, settings.accepted_checks, settings.extras);
        match settings.access {
            None => options.roles.push(Purpose::Hosts),
            Some(HostAccess::Ssh { user }) => options.local.ssh(&user),
            Some(HostAccess::Daemon | HostAccess::Pod { .. }) => {}
        }
        options
    }
}

impl CentralSettings {
    /// Whether no option is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// State that must match the plan. Excludes leaders and Raft terms, which may change at any time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pins {
    /// The image of ovn-central.
    pub image: String,
    /// `NODE_IPS`.
    pub node_ips: Vec<IpAddr>,
    /// Each database: its cluster's id and its voters, in order of their addresses.
    pub databases: Vec<(Database, Option<Uuid>, Vec<IpAddr>)>,
    /// Id prefixes of the leaving servers.
    pub leaving: Vec<String>,
    /// The joining address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joining: Option<IpAddr>,
    /// Namespace, directory and selector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installation: Option<Installation>,
}

impl Pins {
    /// Pins the state in a report.
    pub fn of(report: &CentralReport) -> Self {
        let central = &report.central;
        let databases = central.databases.iter().map(|raft| {
            let mut voters: Vec<IpAddr> = raft.voters().map(|server| server.address).collect();
            voters.sort_unstable();
            (raft.database, raft.cluster, voters)
        });
        Self {
            image: central.image.clone(),
            node_ips: central.node_ips.clone(),
            databases: databases.collect(),
            leaving: report
                .all_leaving()
                .flat_map(|leaving| &leaving.servers)
                .map(|server| server.short.clone())
                .collect(),
            joining: report.joining,
            installation: report.installation.clone(),
        }
    }

    /// The differences from `now`, one line each.
    pub fn moved(&self, now: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut differs = |what: &str, before: String, now: String| {
            if before != now {
                lines.push(format!("{what}: planned {before}, now {now}"));
            }
        };
        let joining = |pins: &Self| {
            pins.joining.map_or_else(|| "none".to_owned(), |address| address.to_string())
        };
        differs("the image", self.image.clone(), now.image.clone());
        differs("NODE_IPS", list(&self.node_ips), list(&now.node_ips));
        differs("the servers that leave", self.leaving.join(", "), now.leaving.join(", "));
        differs("the address that joins", joining(self), joining(now));
        if let (Some(planned), Some(found)) = (&self.installation, &now.installation) {
            differs("the installation", planned.to_string(), found.to_string());
        }
        for database in Database::BOTH {
            differs(
                &format!("the {database} database"),
                self.describe(database),
                now.describe(database),
            );
        }
        lines
    }

    fn describe(&self, database: Database) -> String {
        let found = self.databases.iter().find(|(known, ..)| *known == database);
        let Some((_, cluster, voters)) = found else {
            return "absent".to_owned();
        };
        let cluster =
            cluster.map_or_else(|| "no cluster".to_owned(), |cluster| format!("cluster {cluster}"));
        format!("{cluster} of {}", list(voters))
    }
}
