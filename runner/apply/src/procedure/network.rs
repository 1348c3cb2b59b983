//! Arguments for network plugin migrations.

use std::str::FromStr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use windlass_activities::network::check::NETWORK_CHECKS;
use windlass_activities::network::reboot::RebootMethod;
use windlass_activities::network::settings::{ClusterRange, Features, OvnSettings};
use windlass_activities::parse;
use windlass_runner::Failure;
use windlass_workflows::kuryr::KuryrMigration;
use windlass_workflows::network::NetworkMigration;

use super::accept::AcceptArgs;
use super::backup::BackupArgs;
use super::central::is_login;
use super::extras::ExtrasArgs;
use super::pace::PaceArgs;
use crate::procedure::calendar::CalendarArgs;

/// The vendor's variable for how long operators may take to become healthy.
const TIMEOUT: &str = "OVN_SDN_MIGRATION_TIMEOUT";

/// The cloud name variable of the OpenStack tools, and the default name.
const CLOUD: &str = "OS_CLOUD";
const DEFAULT_CLOUD: &str = "openstack";

/// Longer than any host takes to boot; each interval adds to the outage.
const LONGEST_INTERVAL_SECONDS: u32 = 3600;

/// The arguments of a migration that can be made live, too.
#[derive(clap::Args, Clone, Debug)]
pub struct OrLive<A: clap::Args> {
    /// Use the limited live migration: no outage, but every node drains twice
    #[arg(long, conflicts_with_all = ["cluster_network", "reboot_by", "reboot_interval"])]
    pub live: bool,
    #[command(flatten)]
    pub args: A,
}

impl<A: clap::Args> OrLive<A> {
    pub(super) fn map<B: clap::Args>(&self, convert: fn(&A) -> B) -> OrLive<B> {
        OrLive { live: self.live, args: convert(&self.args) }
    }

    pub(super) fn migration(
        &self,
        read: fn(&A) -> Result<NetworkMigration, Failure>,
    ) -> Result<NetworkMigration, Failure> {
        Ok(NetworkMigration { live: self.live, ..read(&self.args)? })
    }
}

#[derive(clap::Args, Clone, Debug)]
pub struct ToOvnArgs {
    /// MTU of the pods in bytes, 100 less than the smallest MTU of the nodes [default: chosen by
    /// the plugin]
    #[arg(long, value_name = "BYTES")]
    mtu: Option<u32>,
    /// UDP port of the Geneve tunnels [default: 6081]
    #[arg(long, value_name = "PORT")]
    geneve_port: Option<u16>,
    /// IPv4 addresses for the plugin's own use [default: 100.64.0.0/16]
    #[arg(long, value_name = "CIDR")]
    v4_internal_subnet: Option<String>,
    /// IPv6 addresses for the plugin's own use [default: fd98::/64]
    #[arg(long, value_name = "CIDR")]
    v6_internal_subnet: Option<String>,
    /// Settings not to carry over: egress-ip, egress-firewall, multicast
    #[arg(long, value_name = "FEATURE,…", value_delimiter = ',')]
    leave_behind: Vec<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(clap::Args, Clone, Debug)]
pub struct ToSdnArgs {
    /// MTU of the pods in bytes, 50 less than the smallest MTU of the nodes [default: chosen by the
    /// plugin]
    #[arg(long, value_name = "BYTES")]
    mtu: Option<u32>,
    /// UDP port of the VXLAN tunnels [default: 4789]
    #[arg(long, value_name = "PORT")]
    vxlan_port: Option<u16>,
    /// Settings not to carry over: egress-ip, egress-firewall, multicast
    #[arg(long, value_name = "FEATURE,…", value_delimiter = ',')]
    leave_behind: Vec<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(clap::Args, Clone, Debug)]
pub struct FromKuryrArgs {
    #[command(flatten)]
    os_cloud: CloudArg,
    #[command(flatten)]
    pub to_ovn: ToOvnArgs,
}

#[derive(clap::Args, Clone, Debug)]
pub struct CommonArgs {
    /// New address ranges for the pods, each with the prefix length per node, e.g. 10.132.0.0/14:23
    #[arg(long, value_name = "CIDR:PREFIX,…", value_delimiter = ',')]
    cluster_network: Vec<String>,
    /// How long to wait for a healthy cluster before anything is changed, in seconds or as in 30m;
    /// 0 means 20m
    #[arg(long, value_name = "SECONDS", env = TIMEOUT)]
    health_timeout: Option<String>,
    /// How to reboot the hosts: `daemon` for a command in the machine-config daemon's pods, ssh or
    /// ssh:USER, openstack or openstack:CLOUD for a soft reboot by Nova
    #[arg(long, value_name = "daemon|ssh[:USER]|openstack[:CLOUD]", default_value = "daemon")]
    reboot_by: String,
    /// Reboot one host after the other, this far apart, as in 3m; it makes the outage longer
    /// [default: all at once]
    #[arg(long, value_name = "DURATION")]
    reboot_interval: Option<String>,
    #[command(flatten)]
    calendar: CalendarArgs,
    #[command(flatten)]
    pace: PaceArgs,
    #[command(flatten)]
    accept: AcceptArgs,
    #[command(flatten)]
    pub backup: BackupArgs,
    #[command(flatten)]
    extras: ExtrasArgs,
    /// Whether it was started by hand.
    #[arg(skip)]
    adopt: bool,
    /// The cloud under the cluster, where another argument names it.
    #[arg(skip)]
    os_cloud: Option<String>,
}

/// The arguments of a migration that was started by hand: the cluster has the settings of the new
/// plugin already.
#[derive(clap::Args, Clone, Debug)]
pub struct ManualArgs {
    #[command(flatten)]
    pub common: CommonArgs,
}

/// The arguments of a migration from Kuryr that was started by hand.
#[derive(clap::Args, Clone, Debug)]
pub struct ManualKuryrArgs {
    #[command(flatten)]
    os_cloud: CloudArg,
    #[command(flatten)]
    started: ManualArgs,
}

impl ManualKuryrArgs {
    pub(super) fn kuryr(&self) -> FromKuryrArgs {
        FromKuryrArgs { os_cloud: self.os_cloud.clone(), to_ovn: self.started.to_ovn() }
    }
}

/// Which cloud the cluster stands on.
#[derive(clap::Args, Clone, Debug)]
struct CloudArg {
    /// The OpenStack cloud that the cluster runs on, by its name in clouds.yaml
    #[arg(long, value_name = "NAME", env = CLOUD, default_value = DEFAULT_CLOUD)]
    os_cloud: String,
}

impl ManualArgs {
    pub(super) fn to_ovn(&self) -> ToOvnArgs {
        ToOvnArgs {
            mtu: None,
            geneve_port: None,
            v4_internal_subnet: None,
            v6_internal_subnet: None,
            leave_behind: Vec::new(),
            common: self.adopting(),
        }
    }

    pub(super) fn to_sdn(&self) -> ToSdnArgs {
        ToSdnArgs { mtu: None, vxlan_port: None, leave_behind: Vec::new(), common: self.adopting() }
    }

    fn adopting(&self) -> CommonArgs {
        CommonArgs { adopt: true, ..self.common.clone() }
    }
}

impl ToOvnArgs {
    pub(super) fn migration(&self) -> Result<NetworkMigration, Failure> {
        let settings = OvnSettings {
            vxlan_port: None,
            mtu: self.mtu,
            geneve_port: self.geneve_port,
            v4_internal_subnet: read::<Ipv4Net>(
                self.v4_internal_subnet.as_deref(),
                "--v4-internal-subnet 100.68.0.0/16",
            )?,
            v6_internal_subnet: read::<Ipv6Net>(
                self.v6_internal_subnet.as_deref(),
                "--v6-internal-subnet fd99::/64",
            )?,
        };
        let features = features(&self.leave_behind)?;
        let mut migration = self.common.migration(settings, features)?;
        // An adoption may have an outage to end, in which no one can read alerts.
        if !migration.adopt {
            migration.extras.alerts.get_or_insert_default();
        }
        Ok(migration)
    }
}

impl FromKuryrArgs {
    pub(super) fn migration(&self) -> Result<KuryrMigration, Failure> {
        let cloud = self.os_cloud.os_cloud.clone();
        if cloud.is_empty() {
            return Err(Failure::usage(
                "the name of the cloud is empty",
                "name it as in: --os-cloud openstack",
            ));
        }
        if !self.to_ovn.leave_behind.is_empty() {
            let next = "leave out --leave-behind";
            return Err(Failure::usage(
                "--leave-behind does not apply to kuryr-to-ovn, which carries no settings over",
                next,
            ));
        }
        let mut to_ovn = self.to_ovn.clone();
        to_ovn.common.os_cloud = Some(cloud.clone());
        Ok(KuryrMigration { cloud, migration: to_ovn.migration()? })
    }
}

impl ToSdnArgs {
    pub(super) fn migration(&self) -> Result<NetworkMigration, Failure> {
        let settings =
            OvnSettings { mtu: self.mtu, vxlan_port: self.vxlan_port, ..OvnSettings::default() };
        self.common.migration(settings, features(&self.leave_behind)?)
    }
}

fn features(left_behind: &[String]) -> Result<Features, Failure> {
    let mut features = Features::default();
    for name in left_behind {
        let feature = match name.trim().to_lowercase().as_str() {
            "egress-ip" => &mut features.egress_ip,
            "egress-firewall" => &mut features.egress_firewall,
            "multicast" => &mut features.multicast,
            _ => {
                let next = "name one of: egress-ip, egress-firewall, multicast";
                return Err(Failure::usage(
                    format!("{name:?} is not a feature that a migration carries over"),
                    next,
                ));
            }
        };
        *feature = Some(false);
    }
    Ok(features)
}

impl CommonArgs {
    fn migration(
        &self,
        settings: OvnSettings,
        features: Features,
    ) -> Result<NetworkMigration, Failure> {
        let cluster_network =
            self.cluster_network.iter().map(|text| range(text)).collect::<Result<_, _>>()?;
        let windows = self.calendar.calendar()?;
        let health_seconds = self.health_seconds()?;
        let reboot_by = self.reboot_by()?;
        Ok(NetworkMigration {
            features,
            settings,
            cluster_network,
            windows,
            estimates: self.pace.estimates(None)?,
            max_unavailable: self.pace.sizes()?,
            health_seconds,
            reboot_by,
            reboot_interval_seconds: self.reboot_interval_seconds()?,
            live: false,
            adopt: self.adopt,
            accepted_checks: self.accept.checks(|id| NETWORK_CHECKS.acceptable(id))?,
            etcd_backup: self.backup.settings()?,
            extras: self.extras.extras()?,
        })
    }

    fn reboot_interval_seconds(&self) -> Result<Option<u32>, Failure> {
        let Some(text) = &self.reboot_interval else {
            return Ok(None);
        };
        if self.needs_openstack() {
            let message = "--reboot-interval needs hosts that can be given a time to reboot at, \
                 and OpenStack takes none";
            return Err(Failure::usage(message, "use --reboot-by daemon or --reboot-by ssh"));
        }
        let next = "write it as in: --reboot-interval 3m";
        let interval = parse::duration(text).map_err(|error| Failure::usage(error, next))?;
        let seconds = u32::try_from(interval.as_secs())
            .ok()
            .filter(|seconds| *seconds <= LONGEST_INTERVAL_SECONDS);
        seconds.map(Some).ok_or_else(|| {
            Failure::usage(format!("--reboot-interval {text} is longer than an hour"), next)
        })
    }

    fn reboot_by(&self) -> Result<RebootMethod, Failure> {
        let text = self.reboot_by.as_str();
        let (method, argument) = text
            .split_once(':')
            .map_or((text, None), |(method, argument)| (method, Some(argument)));
        match (method, argument) {
            ("daemon", None) => Ok(RebootMethod::Daemon),
            ("ssh", None) => Ok(RebootMethod::Ssh { user: RebootMethod::USER.to_owned() }),
            ("ssh", Some(user)) if is_login(user) => {
                Ok(RebootMethod::Ssh { user: user.to_owned() })
            }
            ("openstack", None) => Ok(RebootMethod::OpenStack {
                cloud: self.os_cloud.clone().unwrap_or_else(usual_cloud),
            }),
            ("openstack", Some(cloud)) if !cloud.is_empty() => {
                Ok(RebootMethod::OpenStack { cloud: cloud.to_owned() })
            }
            _ => {
                let next = "write it as in: --reboot-by daemon, --reboot-by ssh:core, or \
                     --reboot-by openstack:CLOUD";
                Err(Failure::usage(format!("{text:?} is not a known way to reboot a host"), next))
            }
        }
    }

    pub fn needs_openstack(&self) -> bool {
        matches!(self.reboot_by(), Ok(RebootMethod::OpenStack { .. }))
    }

    /// Like the vendor's script, accepts `1200s` and treats `0s` as unset.
    fn health_seconds(&self) -> Result<Option<u64>, Failure> {
        let Some(text) = self.health_timeout.as_deref().filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let bad = |error| {
            let next = "write it as in: --health-timeout 1800, or 30m";
            Failure::usage(format!("{error}, in --health-timeout or {TIMEOUT}"), next)
        };
        let seconds = match text.trim().trim_end_matches('s').parse() {
            Ok(seconds) => seconds,
            Err(_) => parse::duration(text).map_err(bad)?.as_secs(),
        };
        Ok(Some(seconds).filter(|seconds| *seconds > 0))
    }
}

/// The cloud that the OpenStack tools would use.
fn usual_cloud() -> String {
    std::env::var(CLOUD)
        .ok()
        .filter(|name| !name.is_empty())
        .unwrap_or_else(|| DEFAULT_CLOUD.to_owned())
}

fn read<T: FromStr>(text: Option<&str>, example: &str) -> Result<Option<T>, Failure> {
    let bad = |text: &str| {
        Failure::usage(
            format!("{text:?} is not a valid range of addresses"),
            format!("write it as in: {example}"),
        )
    };
    text.map(|text| text.trim().parse().map_err(|_| bad(text))).transpose()
}

fn range(text: &str) -> Result<ClusterRange, Failure> {
    let parsed = text.trim().rsplit_once(':').and_then(|(cidr, prefix)| {
        let cidr = cidr.parse::<IpNet>().ok()?;
        let host_prefix = prefix.parse().ok()?;
        Some(ClusterRange { cidr, host_prefix })
    });
    parsed.ok_or_else(|| {
        let next = "write it as in: --cluster-network 10.132.0.0/14:23";
        Failure::usage(
            format!("{text:?} is not a cluster network with the prefix length of each node"),
            next,
        )
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: FromKuryrArgs,
    }

    /// Catches: the name of the other argument is not used.
    #[test]
    fn a_cloud_that_reboots_hosts_is_the_one_under_the_cluster_unless_it_is_named() {
        let check = |text: &str, expect: Option<RebootMethod>| {
            let line =
                Line::try_parse_from(["windlass", "--os-cloud", "prod", "--reboot-by", text])
                    .unwrap();
            assert_eq!(
                line.args.migration().ok().map(|input| input.migration.reboot_by),
                expect,
                "{text}"
            );
        };
        let cloud = |name: &str| Some(RebootMethod::OpenStack { cloud: name.to_owned() });
        check("openstack", cloud("prod"));
        check("openstack:other", cloud("other"));
        check("ssh:admin", Some(RebootMethod::Ssh { user: "admin".to_owned() }));
        check("ssh", Some(RebootMethod::Ssh { user: "core".to_owned() }));
        check("daemon", Some(RebootMethod::Daemon));
        for wrong in ["openstack:", "ssh:", "ssh:-o", "daemon:x", "nova", ""] {
            check(wrong, None);
        }
    }
}
