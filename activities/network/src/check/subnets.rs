//! Address ranges. In an offline migration the operator validates the new plugin's only after the
//! switch.

use ipnet::IpNet;
use serde_json::json;

use super::{ByMode, CheckMigration, NetworkFacts, Objections, patch_command};
use crate::settings::ClusterRange;
use crate::{NetworkPlugin, machines};

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    let spec = &facts.network.spec;
    let pods = spec.cluster_network.iter().map(|range| &range.cidr);
    if pods.chain(&spec.service_network).any(|it| is_masked(it)) {
        let warning = "not checked, because the addresses are masked: whether the cluster's ranges \
             overlap or are too small; run the preflight on the cluster itself";
        found.both.warnings.push(warning.to_owned());
    } else if let Err(unreadable) = judge(asked, facts, &mut found.both) {
        found.both.blockers.push(unreadable);
    }
}

const OTHER_RANGES: &str = "an offline migration takes other ranges with --cluster-network";

/// As in a must-gather that was cleaned. upstream: masked-addresses
fn is_masked(range: &str) -> bool {
    range.starts_with("x-ipv") || range.starts_with("xxx")
}

fn judge(
    asked: &CheckMigration,
    facts: &NetworkFacts,
    found: &mut Objections,
) -> Result<(), String> {
    let spec = &facts.network.spec;
    let services: Vec<IpNet> =
        spec.service_network.iter().map(|range| parse(range)).collect::<Result<_, _>>()?;
    let pods = pod_ranges(asked, facts)?;
    let mut used = UsedRanges(services.iter().map(|range| ("service network", *range)).collect());
    used.0.extend(
        machines::ranges(facts.installed.as_ref(), &facts.nodes)
            .into_iter()
            .map(|range| ("machine network", range)),
    );
    for range in &pods {
        let clash = used.claim("cluster network", range.cidr);
        found.blockers.extend(clash.map(|it| format!("{it}; {OTHER_RANGES}")));
    }
    for family in [Family::V4, Family::V6] {
        let pods: Vec<ClusterRange> =
            pods.iter().copied().filter(|range| family.has(&range.cidr)).collect();
        if pods.is_empty() == services.iter().any(|range| family.has(range)) {
            found.blockers.push(format!(
                "only one of the cluster network and the service network has IP{}; give \
                 --cluster-network the services' IP families",
                family.name()
            ));
        }
        let room = room_for_nodes(&pods)?;
        if room > 0 && room < facts.nodes.len() as u128 {
            let ranges = pods.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            found.blockers.push(format!(
                "the cluster network {ranges} has room for {room} nodes, but the cluster has {}; \
                 {OTHER_RANGES}",
                facts.nodes.len()
            ));
        }
        if asked.to == NetworkPlugin::OvnKubernetes {
            for subnet in internal_subnets(family, asked, facts)? {
                subnet.judge(room, &mut used, found)?;
            }
        } else if family == Family::V6 && room > 0 {
            found.blockers.push(
                "OpenShift SDN supports neither IPv6 nor dual stack; convert the cluster to IPv4 \
                 only first"
                    .to_owned(),
            );
        }
    }
    Ok(())
}

/// The requested cluster network, or else the current one.
fn pod_ranges(asked: &CheckMigration, facts: &NetworkFacts) -> Result<Vec<ClusterRange>, String> {
    if !asked.cluster_network.is_empty() {
        return Ok(asked.cluster_network.clone());
    }
    let current = facts.network.spec.cluster_network.iter().map(|range| {
        Ok(ClusterRange { cidr: parse(&range.cidr)?, host_prefix: range.host_prefix })
    });
    current.collect()
}

fn parse(text: &str) -> Result<IpNet, String> {
    text.parse().map_err(|_| format!("{text:?} of the cluster's network is not a valid CIDR"))
}

fn power_of_two(exponent: u8) -> u128 {
    1_u128.checked_shl(u32::from(exponent)).unwrap_or(u128::MAX)
}

/// How many nodes could get a subnet from these ranges.
fn room_for_nodes(pods: &[ClusterRange]) -> Result<u128, String> {
    pods.iter().try_fold(0_u128, |room, ClusterRange { cidr, host_prefix }| {
        if !(cidr.prefix_len()..=cidr.max_prefix_len() - 2).contains(host_prefix) {
            return Err(format!(
                "a host prefix of /{host_prefix} does not fit into the cluster network {cidr}"
            ));
        }
        Ok(room.saturating_add(power_of_two(host_prefix - cidr.prefix_len())))
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    V4,
    V6,
}

impl Family {
    fn has(self, range: &IpNet) -> bool {
        range.addr().is_ipv4() == (self == Self::V4)
    }

    fn name(self) -> &'static str {
        if self == Self::V4 { "v4" } else { "v6" }
    }
}

struct UsedRanges(Vec<(&'static str, IpNet)>);

impl UsedRanges {
    /// Adds a range, and returns the first earlier one it overlaps.
    fn claim(&mut self, name: &'static str, range: IpNet) -> Option<String> {
        let clash = self.0.iter().find(|(_, other)| {
            range.contains(&other.network()) || other.contains(&range.network())
        });
        let clash =
            clash.map(|(whose, other)| format!("the {name} {range} overlaps the {whose} {other}"));
        self.0.push((name, range));
        clash
    }
}

/// A range that OVN-Kubernetes uses for itself.
struct InternalSubnet {
    name: &'static str,
    configured: Option<String>,
    default: &'static str,
    /// Whether each node needs an address in it.
    per_node: bool,
    /// Whether this release uses it already.
    in_use: bool,
    remedy: String,
}

fn internal_subnets(
    family: Family,
    asked: &CheckMigration,
    facts: &NetworkFacts,
) -> Result<[InternalSubnet; 3], String> {
    let ovn = facts.ovn();
    let settings = &asked.settings;
    let (option, legacy, own, gateway) = match family {
        Family::V4 => (
            settings.v4_internal_subnet.map(IpNet::V4),
            ovn.v4_internal_subnet,
            ovn.ipv4,
            ovn.gateway_config.ipv4,
        ),
        Family::V6 => (
            settings.v6_internal_subnet.map(IpNet::V6),
            ovn.v6_internal_subnet,
            ovn.ipv6,
            ovn.gateway_config.ipv6,
        ),
    };
    let [join, transit, masquerade] = default_subnets(family);
    let set = |text: String| Some(text).filter(|text| !text.is_empty());
    let v = family.name();
    let ip = &format!("ip{}", family.name());
    let configurable = facts.is_at_least(14);
    let move_it = |fields| advice_to_move(&fields, configurable);
    let legacy = option.map(|subnet| subnet.trunc().to_string()).or(legacy.and_then(set));
    let (configured, remedy) = match (set(own.internal_join_subnet), legacy) {
        (Some(join), Some(legacy)) if join != legacy => {
            return Err(format!(
                "{v}InternalSubnet {legacy} differs from {ip}.internalJoinSubnet {join}, which \
                 the operator refuses; use --{v}-internal-subnet {join}"
            ));
        }
        (Some(join), _) => (Some(join), move_it(json!({ip: {"internalJoinSubnet": "CIDR"}}))),
        (None, legacy) => (legacy, format!("choose another with --{v}-internal-subnet")),
    };
    let join = InternalSubnet {
        name: "internal subnet",
        configured,
        default: join,
        per_node: true,
        in_use: true,
        remedy,
    };
    let transit = InternalSubnet {
        name: "transit subnet",
        configured: set(own.internal_transit_switch_subnet),
        default: transit,
        per_node: true,
        in_use: configurable,
        remedy: move_it(json!({ip: {"internalTransitSwitchSubnet": "CIDR"}})),
    };
    let masquerade = InternalSubnet {
        name: "masquerade subnet",
        configured: set(gateway.internal_masquerade_subnet),
        default: masquerade,
        per_node: false,
        in_use: true,
        remedy: move_it(json!({"gatewayConfig": {ip: {"internalMasqueradeSubnet": "CIDR"}}})),
    };
    // An overlap is reported for the later subnet, and the last one is configurable.
    Ok([masquerade, transit, join])
}

/// The default join, transit and masquerade subnets.
fn default_subnets(family: Family) -> [&'static str; 3] {
    match family {
        Family::V4 => ["100.64.0.0/16", "100.88.0.0/16", "169.254.169.0/29"],
        Family::V6 => ["fd98::/64", "fd97::/64", "fd69::/125"],
    }
}

fn advice_to_move(fields: &serde_json::Value, configurable: bool) -> String {
    let when = if configurable { "" } else { "update to 4.14 before you migrate, then " };
    format!("{when}move it: {}", patch_command(fields))
}

impl InternalSubnet {
    /// `room` is the number of nodes that the cluster network of its IP family allows.
    fn judge(
        &self,
        room: u128,
        used: &mut UsedRanges,
        found: &mut Objections,
    ) -> Result<(), String> {
        let Self { name, remedy, .. } = self;
        let range = parse(self.configured.as_deref().unwrap_or(self.default))?;
        if room == 0 {
            let refused = format!(
                "the {name} {range} is of an IP family that the cluster network does not have; \
                 drop that setting"
            );
            found.blockers.extend(self.configured.is_some().then_some(refused));
            return Ok(());
        }
        match used.claim(name, range) {
            Some(overlap) if self.in_use => found.blockers.push(format!("{overlap}; {remedy}")),
            Some(overlap) => found.warnings.push(format!("from 4.14 on, {overlap}; {remedy}")),
            None => {}
        }
        // Three addresses are reserved, and for IPv4 the operator wants one to spare.
        let needed = room.saturating_add(3 + u128::from(range.addr().is_ipv4()));
        if self.per_node
            && self.configured.is_some()
            && power_of_two(range.max_prefix_len() - range.prefix_len()) < needed
        {
            found.blockers.push(format!(
                "the {name} {range} has too few addresses: the operator requires {needed}, \
                 because the cluster network has room for {room} nodes; {remedy}"
            ));
        }
        Ok(())
    }
}
