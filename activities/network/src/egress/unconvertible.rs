//! Egress objects on which the network operator's conversion fails. It then only logs the error: it
//! converts nothing else, writes no status and is not degraded.

use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use windlass_cluster::views::{
    EgressIp, EgressRule, EgressRules, Namespace, NetworkOperator, Node, View,
};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::ovn::{NAME, OvnEgress};
use super::sdn::{MULTICAST, SdnEgress};
use super::{EgressObjects, MAX_LISTED};
use crate::settings::Features;
use crate::{CLUSTER, NetworkPlugin};

/// The error code of a step that has found one, and has written nothing.
pub const UNCONVERTIBLE: &str = "unconvertible-egress";

/// The operator does not watch these objects, and backs off for up to 1,000 seconds.
pub(crate) const RESTART_OPERATOR: &str = "the operator may need 17 minutes to notice \
     a fix, unless you restart it: `oc -n openshift-network-operator delete pod -l \
     name=network-operator`";

/// The limit in the schema of EgressNetworkPolicy.
const MAX_SDN_RULES: usize = 1000;

/// Each look lists all namespaces, and a wait may last for days.
const LOOK_EVERY: Duration = Duration::from_secs(120);

#[derive(Clone, Copy)]
enum Feature {
    EgressIp,
    EgressFirewall,
    Multicast,
}

pub(crate) struct Unconvertible {
    feature: Feature,
    /// The object, and what is wrong with it.
    what: String,
}

/// Decides how a feature can be left behind.
#[derive(Clone, Copy)]
pub(crate) enum Moment {
    BeforeRequest,
    AfterRequest,
    /// It can't: the operator writes `spec.migration` itself.
    Live,
}

impl Unconvertible {
    /// Those among the old plugin's objects.
    pub(crate) async fn among(
        cluster: &Cluster,
        objects: &EgressObjects,
    ) -> Result<Vec<Self>, CallError> {
        Ok(match objects {
            EgressObjects::None => Vec::new(),
            EgressObjects::Ovn(ovn) => to_sdn(ovn),
            EgressObjects::Sdn(sdn) => {
                let namespaces: Vec<Namespace> = cluster.list_metadata(&Query::default()).await?;
                let nodes: Vec<Node> = cluster.list_metadata(&Query::default()).await?;
                to_ovn(sdn, &namespaces, &nodes)
            }
        })
    }

    /// The cause and the ways on; `None` if the feature is left behind.
    pub(crate) fn describe(&self, features: Features, moment: Moment) -> Option<String> {
        let (is_kept, option, field) = match self.feature {
            Feature::EgressIp => (features.keeps_egress_ips(), "egress-ip", "egressIP"),
            Feature::EgressFirewall => {
                (features.keeps_egress_firewalls(), "egress-firewall", "egressFirewall")
            }
            Feature::Multicast => (features.keeps_multicast(), "multicast", "multicast"),
        };
        if !is_kept {
            return None;
        }
        let otherwise = match moment {
            Moment::BeforeRequest => {
                format!(", or start an offline migration with `--leave-behind {option}`")
            }
            Moment::AfterRequest => {
                let patch =
                    serde_json::json!({"spec": {"migration": {"features": {field: false}}}});
                format!(
                    ", or leave that feature behind in all namespaces: `oc patch network.operator \
                     cluster --type=merge -p '{patch}'`"
                )
            }
            Moment::Live => String::new(),
        };
        Some(format!(
            "{}: the network operator can't convert that, and stalls; change or delete it{otherwise}",
            self.what
        ))
    }
}

/// What stalls the migration that is requested, if anything.
pub(crate) async fn cause_of_stall(cluster: &Cluster) -> Result<Option<String>, ActivityError> {
    let operator: NetworkOperator = cluster.must_get(None, CLUSTER).await?;
    let migration = &operator.spec.migration;
    let Some(to) = NetworkPlugin::named(&migration.network_type) else {
        return Ok(None);
    };
    let moment = if migration.mode == "Live" { Moment::Live } else { Moment::AfterRequest };
    find(cluster, &operator, to, Features::requested(&operator), moment).await
}

/// [`cause_of_stall`] for a wait that polls.
pub(crate) struct StallWatch {
    due: Timestamp,
    cause: Option<String>,
}

impl StallWatch {
    pub(crate) fn after(due: Timestamp) -> Self {
        Self { due, cause: None }
    }

    pub(crate) async fn cause(
        &mut self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<Option<&str>, ActivityError> {
        if cx.now() >= self.due {
            self.cause = cause_of_stall(cx.world()).await?;
            self.due = cx.now().plus(LOOK_EVERY);
        }
        Ok(self.cause.as_deref())
    }
}

/// Fails if something stalls the migration that is requested.
pub(crate) async fn refuse_stalled(cluster: &Cluster) -> Result<(), ActivityError> {
    match cause_of_stall(cluster).await? {
        Some(cause) => Err(ActivityError::permanent(
            UNCONVERTIBLE,
            format!(
                "{cause}; {RESTART_OPERATOR}; go on only when its log shows `Operconfig Controller \
                 complete`, or the other objects may be deleted unconverted"
            ),
        )),
        None => Ok(()),
    }
}

/// Fails if something would stall this migration. Most releases convert as soon as it is requested.
pub(crate) async fn refuse_request(
    cluster: &Cluster,
    to: NetworkPlugin,
    features: Features,
) -> Result<(), ActivityError> {
    let operator: NetworkOperator = cluster.must_get(None, CLUSTER).await?;
    match find(cluster, &operator, to, features, Moment::BeforeRequest).await? {
        Some(cause) => Err(ActivityError::permanent(
            UNCONVERTIBLE,
            format!("the migration was not requested: {cause}"),
        )),
        None => Ok(()),
    }
}

async fn find(
    cluster: &Cluster,
    operator: &NetworkOperator,
    to: NetworkPlugin,
    features: Features,
    moment: Moment,
) -> Result<Option<String>, ActivityError> {
    let from = if to == NetworkPlugin::OpenShiftSdn {
        NetworkPlugin::OvnKubernetes
    } else if operator.spec.default_network.sdn.is_some() {
        NetworkPlugin::OpenShiftSdn
    } else {
        // Kuryr has no such objects, and the roles for it can't list any.
        return Ok(None);
    };
    let objects = match EgressObjects::read(cluster, from).await {
        // Kuryr again, with stray settings of OpenShift SDN.
        Err(error) if error.is_forbidden() && operator.spec.default_network.kuryr.is_some() => {
            return Ok(None);
        }
        read => read?,
    };
    let all = Unconvertible::among(cluster, &objects).await?;
    let lines: Vec<String> = all.iter().filter_map(|one| one.describe(features, moment)).collect();
    Ok((!lines.is_empty()).then(|| list::entries(&lines, MAX_LISTED).join("; ")))
}

fn to_sdn(ovn: &OvnEgress) -> Vec<Unconvertible> {
    let mut found = Vec::new();
    for firewall in &ovn.firewalls {
        if let Some(why) = firewall_trouble(&firewall.spec) {
            found.push(Unconvertible {
                feature: Feature::EgressFirewall,
                what: format!(
                    "egressfirewall {}/{} has {why}",
                    firewall.namespace_name(),
                    firewall.name()
                ),
            });
        }
    }
    for ip in &ovn.ips {
        if let Some(why) = ip_trouble(ip, &ovn.namespaces) {
            found.push(Unconvertible {
                feature: Feature::EgressIp,
                what: format!("egressip {} {why}", ip.name()),
            });
        }
    }
    found
}

/// The operator copies the rules as they are, so the schema of EgressNetworkPolicy decides.
fn firewall_trouble(rules: &EgressRules) -> Option<String> {
    let mut found = Vec::new();
    if rules.egress.len() > MAX_SDN_RULES {
        found.push(format!("more than {MAX_SDN_RULES} rules"));
    }
    for (index, rule) in rules.egress.iter().enumerate() {
        found.extend(rule_trouble(rule).map(|why| format!("{why} in spec.egress[{index}]")));
    }
    (!found.is_empty()).then(|| super::named(&found))
}

fn rule_trouble(rule: &EgressRule) -> Option<&'static str> {
    let to = &rule.to;
    if rule.ports.is_some() {
        Some("ports")
    } else if to.node_selector.is_some() {
        Some("a nodeSelector")
    } else if to.dns_name.contains('*') {
        Some("a wildcard dnsName")
    } else if to.dns_name.is_empty() && to.cidr_selector.parse::<Ipv4Net>().is_err() {
        Some("a cidrSelector that is not an IPv4 range")
    } else {
        None
    }
}

fn ip_trouble(ip: &EgressIp, namespaces: &[Namespace]) -> Option<String> {
    let Some(name) = ip.spec.namespace_selector.match_labels.get(NAME) else {
        return Some(format!("does not select its namespace by {NAME}"));
    };
    let namespace = namespaces.iter().find(|it| it.name() == name);
    if namespace.is_none_or(|it| it.metadata.deletion_timestamp.is_some()) {
        return Some(format!("selects the namespace {name}, which is gone or being deleted"));
    }
    let mut addresses = ip.spec.egress_ips.iter();
    let other = addresses.find(|it| it.parse::<Ipv4Addr>().is_err())?;
    Some(format!("has {other}, which is not an IPv4 address"))
}

/// Every rule of OpenShift SDN is valid for OVN-Kubernetes. Only records without their subject fail.
fn to_ovn(sdn: &SdnEgress, namespaces: &[Namespace], nodes: &[Node]) -> Vec<Unconvertible> {
    let mut found = Vec::new();
    for record in &sdn.namespaces {
        let name = record.name();
        if record.annotation(MULTICAST) == Some("true")
            && namespaces.iter().all(|it| it.name() != name)
        {
            found.push(Unconvertible {
                feature: Feature::Multicast,
                what: format!("netnamespace {name} has multicast, but no namespace"),
            });
        }
    }
    for host in &sdn.hosts {
        let has_egress = !host.egress_ips.is_empty() || !host.egress_cidrs.is_empty();
        if has_egress && nodes.iter().all(|it| it.name() != host.name()) {
            found.push(Unconvertible {
                feature: Feature::EgressIp,
                what: format!("hostsubnet {} has egress addresses, but no node", host.name()),
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn of<T: DeserializeOwned>(value: Value) -> T {
        serde_json::from_value(value).unwrap()
    }

    /// upstream: egress-conversion-fails
    #[test]
    fn rules_that_sdn_refuses_are_named() {
        let plain = json!({"to": {"cidrSelector": "0.0.0.0/0"}});
        let name = json!({"dnsName": "example.com"});
        for (rule, why) in [
            (json!({"to": name}), None),
            (json!({"to": name, "ports": [{"port": 25}]}), Some("ports")),
            (json!({"to": name, "ports": []}), Some("ports")),
            (json!({"to": {"nodeSelector": {}}}), Some("a nodeSelector")),
            (json!({"to": {"dnsName": "*.example.com"}}), Some("a wildcard dnsName")),
            (
                json!({"to": {"cidrSelector": "::/0"}}),
                Some("a cidrSelector that is not an IPv4 range"),
            ),
        ] {
            let found = firewall_trouble(&of(json!({"egress": [plain, rule]})));
            assert_eq!(found, why.map(|why| format!("{why} in spec.egress[1]")));
        }
        for (count, why) in [(1000, None), (1001, Some("more than 1000 rules"))] {
            let found = firewall_trouble(&of(json!({"egress": vec![&plain; count]})));
            assert_eq!(found.as_deref(), why);
        }
    }

    #[test]
    fn an_egress_ip_needs_a_namespace_by_name_and_ipv4() {
        let namespaces: Vec<Namespace> = of(json!([
            {"metadata": {"name": "mail"}},
            {"metadata": {"name": "fax", "deletionTimestamp": "2026-03-01T10:00:00Z"}},
        ]));
        for (label, value, address, why) in [
            (NAME, "mail", "10.0.0.7", "fine"),
            ("team", "mail", "10.0.0.7", "does not select"),
            (NAME, "telex", "10.0.0.7", "selects the namespace telex"),
            (NAME, "fax", "10.0.0.7", "selects the namespace fax"),
            (NAME, "mail", "fd00::7", "has fd00::7"),
        ] {
            let selector = json!({"matchLabels": {label: value}});
            let ip = json!({"spec": {"egressIPs": [address], "namespaceSelector": selector}});
            let found = ip_trouble(&of(ip), &namespaces);
            assert!(found.as_deref().unwrap_or("fine").starts_with(why), "{found:?}");
        }
    }

    #[test]
    fn records_of_sdn_need_their_namespace_or_node() {
        let used = json!({"name": "a", "annotations": {MULTICAST: "true"}});
        let both = json!([
            {"metadata": used, "egressCIDRs": ["10.0.0.0/24"]},
            {"metadata": {"name": "unused"}},
        ]);
        let sdn = SdnEgress { namespaces: of(both.clone()), hosts: of(both), policies: Vec::new() };
        assert_eq!(to_ovn(&sdn, &[], &[]).len(), 2);
        let subject = json!({"metadata": {"name": "a"}});
        assert!(to_ovn(&sdn, &[of(subject.clone())], &[of(subject)]).is_empty());
    }
}
