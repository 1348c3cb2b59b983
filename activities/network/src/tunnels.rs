//! Checks that the nodes' security groups allow the new plugin's tunnels.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::{FutureExt as _, StreamExt as _};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use windlass_cluster::openstack::{Cloud, GroupRule, Port, SecurityGroup};
use windlass_cluster::shell::quote;
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, on};
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::PlanFindings;

use crate::check::{NETWORK_CHECKS, TUNNELS};
use crate::reboot::Boot;
use crate::settings::GENEVE_PORT;

/// Cloud services handle a few dozen requests per second.
const CONCURRENCY: usize = 8;

/// Maximum nodes listed per line.
const MAX_LISTED: usize = 5;

/// Checks that UDP on the tunnel port is allowed between all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckTunnels {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// Overrides the default port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TunnelsObservation {
    /// Problems to fix first, one line each.
    pub blockers: Vec<String>,
}

impl TunnelsObservation {
    pub fn findings(&self) -> PlanFindings {
        NETWORK_CHECKS.blocked(TUNNELS, &self.blockers)
    }

    fn take_findings(&mut self) -> PlanFindings {
        NETWORK_CHECKS.blocked(TUNNELS, &std::mem::take(&mut self.blockers))
    }
}

/// A node as the cloud's firewall sees it.
#[derive(Clone, Default)]
struct TunnelEndpoint {
    name: String,
    address: Option<IpAddr>,
    /// The security groups of its ports; `None` if traffic is unfiltered.
    groups: Option<Vec<String>>,
}

impl ClusterActivity for CheckTunnels {
    card!("check-tunnels", Observe);
    const PLANNING: Planning<Self> = Planning::Check(TunnelsObservation::take_findings);
    type Output = TunnelsObservation;

    fn summary(&self) -> String {
        format!("check that cloud {} allows UDP {} between all nodes", self.cloud, self.port())
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<TunnelsObservation, ActivityError> {
        let mut nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        nodes.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
        let cloud = cx.world().cloud(&self.cloud).await?;
        let reads: Vec<_> =
            nodes.iter().map(|node| TunnelEndpoint::read(&cloud, Boot::of(node)).boxed()).collect();
        let places: Vec<Result<TunnelEndpoint, ActivityError>> =
            futures::stream::iter(reads).buffered(CONCURRENCY).collect().await;
        let places = places.into_iter().collect::<Result<Vec<TunnelEndpoint>, _>>()?;
        let mut groups = BTreeMap::new();
        for id in places.iter().flat_map(|place| place.groups.iter().flatten()) {
            if !groups.contains_key(id) {
                let group: Option<SecurityGroup> = cloud.get(id).await?;
                groups.insert(id.clone(), group.unwrap_or_default().rules);
            }
        }
        Ok(TunnelsObservation { blockers: self.judge(&places, &groups) })
    }
}

impl TunnelEndpoint {
    async fn read(cloud: &Cloud<'_>, boot: Boot) -> Result<Self, ActivityError> {
        let place = Self {
            name: boot.node.to_string(),
            address: boot.addresses.first().copied(),
            groups: None,
        };
        // A node outside this cloud is not subject to its firewall.
        let Some(server) = boot.server else {
            return Ok(place);
        };
        let ports: Vec<Port> = cloud.list(&[("device_id", server.as_str())]).await?;
        let is_open =
            ports.is_empty() || ports.iter().any(|port| port.port_security_enabled == Some(false));
        let groups = ports.into_iter().flat_map(|port| port.security_groups).collect();
        Ok(Self { groups: (!is_open).then_some(groups), ..place })
    }
}

impl CheckTunnels {
    fn port(&self) -> u16 {
        self.port.unwrap_or(GENEVE_PORT)
    }

    fn judge(
        &self,
        places: &[TunnelEndpoint],
        groups: &BTreeMap<String, Vec<GroupRule>>,
    ) -> Vec<String> {
        let port = self.port();
        let hears = |to: &TunnelEndpoint, from: &TunnelEndpoint| {
            let Some(own) = &to.groups else { return true };
            let rules = own.iter().filter_map(|id| groups.get(id)).flatten();
            rules.into_iter().any(|rule| lets_in(rule, port) && comes_from(rule, from))
        };
        let deaf = |to: &TunnelEndpoint| {
            places
                .iter()
                .find(|from| from.name != to.name && !hears(to, from))
                .map(|from| (to.clone(), from))
        };
        let deaf: Vec<(TunnelEndpoint, &TunnelEndpoint)> = places.iter().filter_map(deaf).collect();
        let Some((first, from)) = deaf.first() else {
            return Vec::new();
        };
        let names: Vec<&str> = deaf.iter().map(|(to, _)| to.name.as_str()).collect();
        let group = first.groups.iter().flatten().next().map_or("GROUP", String::as_str);
        vec![format!(
            "cloud {} blocks UDP {port} to {} from some nodes, such as from {}: OVN-Kubernetes \
             needs it; run `openstack --os-cloud {} security group rule create --protocol udp \
             --dst-port {port} --remote-ip RANGE {group}` with the nodes' CIDR as RANGE",
            self.cloud,
            list::with_ellipsis(&names, MAX_LISTED),
            from.name,
            quote(&self.cloud)
        )]
    }
}

/// Whether a rule allows inbound UDP on a port.
fn lets_in(rule: &GroupRule, port: u16) -> bool {
    let is_udp = matches!(rule.protocol.as_deref(), None | Some("any" | "udp" | "17"));
    let from = rule.port_range_min.unwrap_or(0);
    let to = rule.port_range_max.unwrap_or(u16::MAX);
    rule.direction == "ingress" && is_udp && (from..=to).contains(&port)
}

/// Whether a rule matches traffic from a node.
fn comes_from(rule: &GroupRule, from: &TunnelEndpoint) -> bool {
    match (&rule.remote_group_id, &rule.remote_ip_prefix) {
        (Some(group), _) => from.groups.iter().flatten().any(|own| own == group),
        (None, Some(range)) => match (range.parse::<IpNet>(), from.address) {
            (Ok(range), Some(address)) => range.contains(&address),
            _ => false,
        },
        (None, None) => from.address.is_none_or(|address| {
            rule.ethertype != if address.is_ipv4() { "IPv6" } else { "IPv4" }
        }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Catches: TCP rules are counted; a rule for another group matches the sender.
    #[test]
    fn every_node_must_reach_every_other() {
        let place = |name: &str, last: u8, groups: Option<&[&str]>| TunnelEndpoint {
            name: name.to_owned(),
            address: Some([10, 0, 0, last].into()),
            groups: groups.map(|groups| groups.iter().map(|&id| id.to_owned()).collect()),
        };
        let places = [
            place("a", 1, Some(&["masters"])),
            place("b", 2, Some(&["workers"])),
            place("c", 3, None),
        ];
        let check =
            |masters: serde_json::Value, workers: serde_json::Value, expect: Option<&str>| {
                let rules = |rule: serde_json::Value| {
                    serde_json::from_value::<Vec<GroupRule>>(json!([rule])).unwrap()
                };
                let groups = BTreeMap::from([
                    ("masters".to_owned(), rules(masters)),
                    ("workers".to_owned(), rules(workers)),
                ]);
                let found =
                    CheckTunnels { cloud: "prod".to_owned(), port: None }.judge(&places, &groups);
                assert_eq!(
                    found.first().map(|line| line.split(" from some").next().unwrap_or_default()),
                    expect
                );
            };
        let udp = |more: serde_json::Value| {
            let mut rule = json!({
                "direction": "ingress",
                "ethertype": "IPv4",
                "protocol": "udp",
                "port_range_min": 6081,
                "port_range_max": 6081,
            });
            json_patch::merge(&mut rule, &more);
            rule
        };
        let nodes = json!({"remote_ip_prefix": "10.0.0.0/16"});
        check(udp(nodes.clone()), udp(json!({})), None);
        check(udp(nodes.clone()), json!({"direction": "ingress"}), None);
        let nothing = |names: &str| format!("cloud prod blocks UDP 6081 to {names}");
        check(udp(nodes.clone()), udp(json!({"protocol": "tcp"})), Some(&nothing("b")));
        check(
            udp(json!({"port_range_max": 6080, "port_range_min": 6080})),
            udp(json!({"direction": "egress"})),
            Some(&nothing("a, b")),
        );
        check(udp(json!({"remote_group_id": "workers"})), udp(nodes), Some(&nothing("a")));
    }
}
