//! A plugin-independent model of egress IPs, egress firewalls and multicast, to verify their
//! migration. The network operator migrates them but does not report losses.

mod carried;
mod ovn;
mod sdn;
mod unconvertible;

use std::collections::{BTreeMap, BTreeSet};

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

pub use carried::{AwaitEgress, EgressObservation, FindCurrentEgress, FindOldEgress};
pub use unconvertible::UNCONVERTIBLE;

use windlass_cluster::text::hex;
use windlass_cluster::views::{EgressRule, EgressRules};
use windlass_cluster::{CallError, Cluster};
use windlass_common::text::list;
use windlass_common::text::plural::count;

use crate::NetworkPlugin;
use crate::settings::Features;
use ovn::OvnEgress;
use sdn::SdnEgress;

pub(crate) use ovn::{ranges_unknown, stalls_live_rollback};
pub(crate) use sdn::egress_routers;
pub(crate) use unconvertible::{
    Moment, RESTART_OPERATOR, StallWatch, Unconvertible, cause_of_stall, refuse_request,
    refuse_stalled,
};

/// A firewall may have thousands of rules, and a journal record is limited to 4 MiB. Rules beyond
/// this are kept as a digest.
const MAX_RULES: usize = 50;

/// Maximum namespaces or nodes listed per line.
const MAX_LISTED: usize = 6;

/// Lets a node of OpenShift SDN host egress IPs.
const ASSIGN_RANGE: &str =
    r#"`oc patch hostsubnet NODE --type=merge -p '{"egressCIDRs":["CIDR"]}'`"#;

/// Egress config by namespace.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Egress {
    /// Egress source addresses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ips: BTreeMap<String, Vec<String>>,
    /// Each firewall as formatted rules. There should be one per namespace.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub firewalls: BTreeMap<String, Vec<Vec<String>>>,
    /// Namespaces that allow multicast.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub multicast: BTreeSet<String>,
}

/// A plugin's egress objects.
#[derive(Default)]
pub(crate) enum EgressObjects {
    /// Kuryr has no equivalent.
    #[default]
    None,
    Sdn(SdnEgress),
    Ovn(OvnEgress),
}

impl EgressObjects {
    pub(crate) async fn read(cluster: &Cluster, plugin: NetworkPlugin) -> Result<Self, CallError> {
        Ok(match plugin {
            NetworkPlugin::OpenShiftSdn => Self::Sdn(SdnEgress::read(cluster).await?),
            NetworkPlugin::OvnKubernetes => Self::Ovn(OvnEgress::read(cluster).await?),
            NetworkPlugin::Kuryr => Self::None,
        })
    }

    /// The objects of the applied plugin, and those of the target of `migration` if that is another
    /// one. They are read in the direction in which the operator moves things, so that nothing is
    /// missed in between.
    pub(crate) async fn read_both(
        cluster: &Cluster,
        applied: NetworkPlugin,
        migration: &str,
    ) -> Result<(Self, Self), CallError> {
        let own = Self::read(cluster, applied).await?;
        match NetworkPlugin::named(migration) {
            Some(to) if to != applied && applied != NetworkPlugin::Kuryr => {
                Ok((own, Self::read(cluster, to).await?))
            }
            Some(_) | None => Ok((own, Self::None)),
        }
    }

    /// Why a migration must not be reverted: the operator would delete the `moved` objects and move
    /// nothing back. Based on the objects, not the release, because the timing changed within 4.16.
    /// A rollback removes nothing early.
    pub(crate) fn egress_ips_lost(&self, moved: &Self) -> Option<String> {
        let (Self::Sdn(sdn), Self::Ovn(ovn)) = (self, moved) else {
            return None;
        };
        let is_kept = |ip: &String| {
            sdn.can_host(ip)
                && sdn.namespaces.iter().any(|namespace| namespace.egress_ips.contains(ip))
        };
        let lost: Vec<&String> = ovn
            .ips
            .iter()
            .flat_map(|object| &object.spec.egress_ips)
            .filter(|ip| !is_kept(ip))
            .collect();
        (!lost.is_empty()).then(|| {
            format!(
                "a migration to OVNKubernetes was already requested, and reverting it would \
                 delete the egress IPs that were moved to EgressIP objects ({}); continue it \
                 instead: `windlass adopt-procedure sdn-to-ovn`",
                named(&lost)
            )
        })
    }

    /// The missing parts of `expected`, including egress IPs that no node may host.
    fn astray(&self, expected: &Egress) -> Vec<String> {
        let now = self.egress().unwrap_or_default();
        let mut lines = expected.astray(&now);
        let Self::Sdn(sdn) = self else { return lines };
        for (namespace, ips) in
            now.ips.iter().filter(|(namespace, _)| expected.ips.contains_key(*namespace))
        {
            let unhosted = ips.iter().filter(|ip| !sdn.can_host(ip));
            lines.extend(unhosted.map(|ip| {
                format!(
                    "{namespace} has the egress IP {ip}, but no node may host it: {ASSIGN_RANGE}"
                )
            }));
        }
        lines
    }

    /// Most releases take egress IPs off the nodes when an offline migration is requested, not at
    /// the switch (OCPBUGS-43803).
    pub(crate) fn early_removal(&self, features: Features) -> Option<String> {
        let Self::Sdn(sdn) = self else { return None };
        let namespaces: Vec<String> = sdn.egress().carried(features).ips.into_keys().collect();
        (!namespaces.is_empty() && sdn.hosts.iter().any(|host| !host.egress_ips.is_empty())).then(
            || {
                format!(
                    "{} may have no egress IPs from the preparation of the nodes until all have \
                     rebooted: in most releases the network operator removes them that early",
                    named(&namespaces)
                )
            },
        )
    }

    /// A plugin's egress kinds: version, plural, name.
    pub(crate) fn kinds(
        plugin: NetworkPlugin,
    ) -> &'static [(&'static str, &'static str, &'static str)] {
        match plugin {
            NetworkPlugin::OpenShiftSdn => &sdn::KINDS,
            NetworkPlugin::OvnKubernetes => &ovn::KINDS,
            NetworkPlugin::Kuryr => &[],
        }
    }

    /// The plugin's egress config; `None` if it has no equivalent.
    pub(crate) fn egress(&self) -> Option<Egress> {
        match self {
            Self::None => None,
            Self::Sdn(sdn) => Some(sdn.egress()),
            Self::Ovn(ovn) => Some(ovn.egress()),
        }
    }

    /// Config of which the operator would convert only a part.
    pub(crate) fn blockers(&self, features: Features) -> Vec<String> {
        match self {
            Self::None | Self::Ovn(_) => Vec::new(),
            Self::Sdn(sdn) => sdn.blockers(features),
        }
    }

    /// Config that behaves differently on the other plugin, or is not migrated.
    pub(crate) fn warnings(&self, features: Features) -> Vec<String> {
        let mut found = match self {
            Self::None => Vec::new(),
            Self::Sdn(sdn) => sdn.warnings(features),
            Self::Ovn(ovn) => ovn.warnings(features),
        };
        found.extend(self.egress().iter().flat_map(|egress| egress.left_behind(features)));
        found
    }
}

impl Egress {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds config that now exists only in the other plugin's objects.
    #[must_use]
    pub(crate) fn with_moved(self, mut moved: Self) -> Self {
        moved.ips.extend(self.ips);
        moved.firewalls.extend(self.firewalls);
        moved.multicast.extend(self.multicast);
        moved
    }

    pub fn has_ips(&self) -> bool {
        !self.ips.is_empty()
    }

    /// Adds what the operator may have taken off the old plugin's objects since the request. That is
    /// known from `before`, since the new plugin's objects would hide a loss.
    #[must_use]
    pub fn after_request(self, mut before: Self) -> Self {
        before.firewalls.clear();
        self.with_moved(before)
    }

    /// The part to be migrated.
    #[must_use]
    pub(crate) fn carried(mut self, features: Features) -> Self {
        if !features.keeps_egress_ips() {
            self.ips.clear();
        }
        if !features.keeps_egress_firewalls() {
            self.firewalls.clear();
        }
        if !features.keeps_multicast() {
            self.multicast.clear();
        }
        self
    }

    fn left_behind(&self, features: Features) -> Vec<String> {
        let ips =
            (features.keeps_egress_ips(), "with egress IPs", self.ips.keys().collect::<Vec<_>>());
        let firewalls = (
            features.keeps_egress_firewalls(),
            "with an egress firewall",
            self.firewalls.keys().collect(),
        );
        let multicast =
            (features.keeps_multicast(), "with multicast", self.multicast.iter().collect());
        let left = [ips, firewalls, multicast]
            .into_iter()
            .filter(|(kept, _, namespaces)| !kept && !namespaces.is_empty());
        left.map(|(_, what, namespaces)| {
            format!(
                "{} {what} will be without: {}",
                count(namespaces.len(), "namespace"),
                named(&namespaces)
            )
        })
        .collect()
    }

    /// A summary: `3 egress IPs, 1 egress firewall, multicast in 2 namespaces`.
    pub fn describe(&self) -> String {
        let of = |number: usize, what: &str| (number > 0).then(|| count(number, what));
        let multicast = of(self.multicast.len(), "namespace")
            .map(|namespaces| format!("multicast in {namespaces}"));
        let ips = of(self.ips.values().map(Vec::len).sum(), "egress IP");
        let firewalls = of(self.firewalls.len(), "egress firewall");
        [ips, firewalls, multicast].into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    /// Items missing, duplicated or changed in `now`: one line each, with enough detail to recreate
    /// them.
    pub(crate) fn astray(&self, now: &Self) -> Vec<String> {
        let of = |namespace: &String| now.ips.get(namespace).map_or_default(Vec::as_slice);
        let ips = self
            .ips
            .iter()
            .filter_map(|(namespace, was)| ip_mismatches(namespace, was, of(namespace)));
        let of = |namespace: &String| now.firewalls.get(namespace).map_or_default(Vec::as_slice);
        let firewalls = self
            .firewalls
            .iter()
            .filter_map(|(namespace, was)| firewall_mismatch(namespace, was, of(namespace)));
        let multicast = self
            .multicast
            .difference(&now.multicast)
            .map(|namespace| format!("{namespace} no longer has multicast"));
        ips.chain(firewalls).chain(multicast).collect()
    }
}

fn ip_mismatches(namespace: &str, was: &[String], now: &[String]) -> Option<String> {
    let mut before = was.to_vec();
    let mut after = now.to_vec();
    before.sort();
    after.sort();
    if before == after {
        return None;
    }
    let had = before.join(", ");
    if after.is_empty() {
        return Some(format!("{namespace} no longer has an egress IP; it had {had}"));
    }
    let all = after.join(", ");
    after.dedup();
    let twice = if before == after { " twice" } else { "" };
    Some(format!("{namespace} has the egress IPs {all}{twice}; it had {had}"))
}

fn firewall_mismatch(namespace: &str, was: &[Vec<String>], now: &[Vec<String>]) -> Option<String> {
    let describe = |firewalls: &[Vec<String>]| {
        firewalls.iter().map(|rules| rules.join(", ")).collect::<Vec<_>>().join("; and ")
    };
    let had = describe(was);
    match now {
        now if now == was => None,
        [] => Some(format!("{namespace} no longer has an egress firewall; it had: {had}")),
        [_] => Some(format!(
            "{namespace} has another egress firewall: {}; it had: {had}",
            describe(now)
        )),
        _ => Some(format!(
            "{namespace} has {} egress firewalls: {}; it had: {had}",
            now.len(),
            describe(now)
        )),
    }
}

/// Formats a firewall's rules, in order.
fn describe(rules: &EgressRules) -> Vec<String> {
    let mut lines: Vec<String> = rules.egress.iter().map(describe_rule).collect();
    let more = lines.split_off(lines.len().min(MAX_RULES));
    if !more.is_empty() {
        let digest = hex(&digest(&SHA256, more.join("\n").as_bytes()));
        lines.push(format!("and {} more (sha256 {})", more.len(), &digest[..16]));
    }
    lines
}

fn describe_rule(rule: &EgressRule) -> String {
    let to = &rule.to;
    let nodes = to.node_selector.iter().map(|selector| {
        let labels = selector.match_labels.iter().map(|(key, value)| format!("{key}={value}"));
        let others = selector
            .match_expressions
            .iter()
            .map(|one| format!("{} {} {}", one.key, one.operator, one.values.join("|")));
        format!("nodes {}", labels.chain(others).collect::<Vec<_>>().join(" "))
    });
    let names =
        [&to.cidr_selector, &to.dns_name].into_iter().filter(|name| !name.is_empty()).cloned();
    let to: Vec<String> = names.chain(nodes).collect();
    let ports: Vec<String> = rule
        .ports
        .iter()
        .flatten()
        .map(|port| format!(" {} {}", port.protocol, port.port))
        .collect();
    format!("{} {}{}", rule.kind, to.join(" "), ports.concat())
}

/// Lists the first few names.
pub(crate) fn named<T: std::fmt::Display>(names: &[T]) -> String {
    list::and_more(names, MAX_LISTED)
}

#[cfg(test)]
pub(crate) mod tests;
