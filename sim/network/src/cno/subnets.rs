//! Address ranges: those of pods and services, and those that OVN-Kubernetes uses internally.

use ipnet::IpNet;
use serde_json::Value;
use windlass_sim_common::world::json::text;

/// The first minor release with settings for the join, transit and masquerade subnets.
const SUBNET_SETTINGS_SINCE: u64 = 14;
const TOO_SMALL: &str =
    "large enough for the maximum number of nodes which can be supported by ClusterNetwork";
const WRONG_FAMILY: &str = "and ClusterNetwork must have matching IP families";
const JOIN: &str = "Join";
const MASQUERADE: &str = "Masquerade";

/// The internal subnets: IP family, purpose and default.
const INTERNAL: [(&str, &str, &str); 6] = [
    ("v4", JOIN, "100.64.0.0/16"),
    ("v6", JOIN, "fd98::/64"),
    ("v4", "TransitSwitch", "100.88.0.0/16"),
    ("v6", "TransitSwitch", "fd97::/64"),
    ("v4", MASQUERADE, "169.254.169.0/29"),
    ("v6", MASQUERADE, "fd69::/125"),
];

fn pod_entries(spec: &Value) -> impl Iterator<Item = (&str, u64)> {
    let entries = spec["clusterNetwork"].as_array().into_iter().flatten();
    entries.map(|entry| (text(entry, "/cidr"), entry["hostPrefix"].as_u64().unwrap_or(0)))
}

pub(super) fn pod_ranges(spec: &Value) -> impl Iterator<Item = &str> {
    pod_entries(spec).map(|(range, _)| range)
}

pub(super) fn service_ranges(spec: &Value) -> impl Iterator<Item = &str> {
    spec["serviceNetwork"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

pub(super) fn is_v6(range: &str) -> bool {
    range.contains(':')
}

fn overlap(a: &str, b: &str) -> bool {
    matches!((a.parse::<IpNet>(), b.parse::<IpNet>()), (Ok(a), Ok(b)) if a.contains(&b) || b.contains(&a))
}

/// Adds a range to those in use, unless it overlaps one.
fn reserve<'a>(used: &mut Vec<&'a str>, range: &'a str) -> Result<(), String> {
    if let Some(other) = used.iter().find(|other| overlap(other, range)) {
        return Err(format!("CIDRs {other} and {range} overlap"));
    }
    used.push(range);
    Ok(())
}

/// Validates the ranges in the spec of `network.config`.
pub(super) fn validate_cluster(spec: &Value) -> Result<(), String> {
    let mut used = vec![];
    for range in service_ranges(spec) {
        range
            .parse::<IpNet>()
            .map_err(|error| format!("could not parse spec.serviceNetwork {range}: {error}"))?;
        reserve(&mut used, range)?;
    }
    for (range, host_prefix) in pod_entries(spec) {
        let Ok(net) = range.parse::<IpNet>() else {
            return Err(format!("could not parse spec.clusterNetwork {range}"));
        };
        let longest = net.max_prefix_len() - 2;
        let is_unused = host_prefix == 0 && spec["networkType"] == "Kuryr";
        if host_prefix < net.prefix_len().into() && !is_unused {
            return Err(format!("hostPrefix {host_prefix} is larger than its cidr {range}"));
        }
        if host_prefix > longest.into() {
            return Err(format!(
                "hostPrefix {host_prefix} is too small, must be a /{longest} or larger"
            ));
        }
        reserve(&mut used, range)?;
    }
    let services =
        [false, true].map(|v6| service_ranges(spec).filter(|range| is_v6(range) == v6).count());
    let pods = [false, true].map(|v6| pod_ranges(spec).any(|range| is_v6(range) == v6));
    let why = if services == [0, 0] {
        "spec.serviceNetwork must have at least 1 entry"
    } else if services.iter().any(|count| *count > 1) {
        "spec.serviceNetwork must contain at most one IPv4 and one IPv6 network"
    } else if services.map(|count| count > 0) != pods {
        "spec.clusterNetwork and spec.serviceNetwork must either both be IPv4-only, both be \
         IPv6-only, or both be dual-stack"
    } else {
        return Ok(());
    };
    Err(why.to_owned())
}

/// The older setting for the join subnet.
fn legacy_join<'a>(settings: &'a Value, family: &str) -> Option<&'a str> {
    settings[format!("{family}InternalSubnet")].as_str().filter(|range| !range.is_empty())
}

fn configured<'a>(settings: &'a Value, family: &str, purpose: &str) -> Option<&'a str> {
    let parent = if purpose == MASQUERADE { &settings["gatewayConfig"] } else { settings };
    let range = parent[format!("ip{family}")][format!("internal{purpose}Subnet")]
        .as_str()
        .filter(|range| !range.is_empty());
    range.or_else(|| legacy_join(settings, family).filter(|_| purpose == JOIN))
}

/// Whether a subnet has an address for every possible node, plus three reserved ones.
fn fits_all_nodes(spec: &Value, subnet: IpNet) -> bool {
    let size = |bits: u64| 1_u128 << bits.min(127);
    let nodes = pod_entries(spec).filter_map(|(range, host_prefix)| {
        let net = range
            .parse::<IpNet>()
            .ok()
            .filter(|net| net.max_prefix_len() == subnet.max_prefix_len())?;
        Some(size(host_prefix.saturating_sub(net.prefix_len().into())))
    });
    let needed = nodes.fold(3, u128::saturating_add);
    let addresses = size((subnet.max_prefix_len() - subnet.prefix_len()).into());
    if subnet.addr().is_ipv6() { needed <= addresses } else { needed < addresses }
}

fn has_family(spec: &Value, family: &str) -> bool {
    pod_ranges(spec).any(|range| is_v6(range) == (family == "v6"))
}

/// Validates the internal subnets that are set. The defaults are not compared with anything.
pub(super) fn validate_internal(spec: &Value, settings: &Value, minor: u64) -> Vec<String> {
    if minor < SUBNET_SETTINGS_SINCE {
        return validate_legacy(spec, settings);
    }
    let mut errors = vec![];
    let mut used = pod_ranges(spec).chain(service_ranges(spec)).collect();
    for (family, purpose, _) in INTERNAL {
        let Some(range) = configured(settings, family, purpose) else {
            continue;
        };
        let name = format!("{family}Internal{purpose}Subnet");
        if purpose == JOIN && legacy_join(settings, family).is_some_and(|legacy| legacy != range) {
            errors.push(format!(
                "{family}InternalSubnet will be deprecated soon, until then it must be same as \
                 {name} {range}"
            ));
        }
        if !has_family(spec, family) {
            errors.push(format!(
                "{} {range} {WRONG_FAMILY}",
                if purpose == JOIN { "JoinSubnet" } else { &name }
            ));
        }
        let in_use =
            |why| format!("Whole or subset of {name} CIDR {range} is already in use: {why}");
        errors.extend(match range.parse() {
            Err(_) => Some(format!("{name} is invalid: invalid CIDR address: {range}")),
            Ok(net) if purpose != MASQUERADE && !fits_all_nodes(spec, net) => {
                Some(format!("{name} {range} is not {TOO_SMALL}"))
            }
            Ok(_) => reserve(&mut used, range).err().map(in_use),
        });
    }
    errors
}

fn validate_legacy(spec: &Value, settings: &Value) -> Vec<String> {
    let mut errors = vec![];
    for family in ["v4", "v6"] {
        let Some(range) = legacy_join(settings, family) else {
            continue;
        };
        let name = format!("{family}InternalSubnet");
        if !has_family(spec, family) {
            errors.push(format!("{name} {WRONG_FAMILY}"));
        }
        errors.extend(match range.parse() {
            Err(_) => Some(format!("{name} is invalid: invalid CIDR address: {range}")),
            // The operator's own spelling.
            Ok(net) => (!fits_all_nodes(spec, net)).then(|| format!("{name} is not {TOO_SMALL}")),
        });
        let used = pod_ranges(spec)
            .map(|other| ("Cluster", other))
            .chain(service_ranges(spec).map(|other| ("Service", other)));
        let overlapping = used.filter(|(_, other)| overlap(range, other));
        errors.extend(
            overlapping.map(|(kind, other)| format!("{name} overlaps with {kind}Network {other}")),
        );
    }
    errors
}

/// Before a live migration, all ranges are compared, the defaults included.
pub(super) fn validate_disjoint(spec: &Value, settings: &Value) -> Result<(), String> {
    let mut all: Vec<_> =
        pod_ranges(spec).map(|range| ("clusterNetwork".to_owned(), range)).collect();
    all.extend(service_ranges(spec).map(|range| ("serviceNetwork".to_owned(), range)));
    all.extend(INTERNAL.map(|(family, purpose, default)| {
        let name = format!("{family}Internal{}Subnet", if purpose == JOIN { "" } else { purpose });
        (name, configured(settings, family, purpose).unwrap_or(default))
    }));
    for (position, (name, range)) in all.iter().enumerate() {
        range
            .parse::<IpNet>()
            .map_err(|error| format!("could not parse {name}:{range}: {error}"))?;
        if let Some((other_name, other)) =
            all.iter().skip(position + 1).find(|(_, other)| overlap(range, other))
        {
            return Err(format!(
                "network {name}({range}) overlaps with network {other_name}({other})"
            ));
        }
    }
    Ok(())
}
