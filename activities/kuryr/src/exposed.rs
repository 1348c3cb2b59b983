//! Services of type `LoadBalancer`. After the switch the cloud controller manager gives each a new
//! load balancer, and most a new address.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::openstack::FloatingIp;
use windlass_cluster::views::{Service, View as _};

/// Requests a load balancer without a floating IP from the cloud controller manager.
const INTERNAL: &str = "service.beta.kubernetes.io/openstack-internal-load-balancer";

/// A service of type `LoadBalancer`, and its external address before and after the migration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ExposedService {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// Its address under Kuryr.
    pub before: Option<String>,
    /// Its address on a load balancer that is not Kuryr's, once it has one.
    pub after: Option<String>,
    /// Where that address comes from.
    pub source: AddressSource,
}

/// Where a service gets its external address from, without Kuryr.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressSource {
    /// A new floating IP.
    Allocated,
    /// The floating IP in `spec.loadBalancerIP`, as soon as it is attached to nothing else.
    Pinned(String),
    /// An address inside the project, with no floating IP.
    Internal,
    /// The controller of this `spec.loadBalancerClass`.
    Class(String),
}

impl AddressSource {
    fn of(service: &Service) -> Self {
        let internal = service.metadata.annotations.as_ref().and_then(|all| all.get(INTERNAL));
        if !service.spec.load_balancer_class.is_empty() {
            Self::Class(service.spec.load_balancer_class.clone())
        } else if internal.is_some_and(|value| value == "true") {
            Self::Internal
        } else if service.spec.load_balancer_ip.is_empty() {
            Self::Allocated
        } else {
            Self::Pinned(service.spec.load_balancer_ip.clone())
        }
    }
}

impl ExposedService {
    /// Whether it uses or requests this address without Kuryr.
    pub(crate) fn needs(&self, address: &str) -> bool {
        self.after.as_deref() == Some(address)
            || matches!(&self.source, AddressSource::Pinned(pinned) if pinned == address)
    }
}

/// Describes the address change, or the expected one while Kuryr's load balancers exist.
impl fmt::Display for ExposedService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "service {} ", self.name)?;
        match (&self.before, &self.after) {
            (Some(before), Some(after)) if before == after => {
                return write!(f, "kept its address {after}");
            }
            (Some(before), Some(after)) => {
                return write!(
                    f,
                    "moved from {before} to {after}: update DNS records and firewalls"
                );
            }
            (None, Some(after)) => return write!(f, "has the address {after}"),
            (Some(before), None) => write!(f, "({before}) ")?,
            (None, None) => f.write_str("(no address) ")?,
        }
        match &self.source {
            AddressSource::Allocated => f.write_str("will get a new address"),
            AddressSource::Pinned(pinned) if self.before.as_ref() == Some(pinned) => f.write_str(
                "keeps its address, but is unreachable from the switch until the clean-up deletes \
                 Kuryr's load balancer",
            ),
            AddressSource::Pinned(pinned) => {
                write!(f, "will get {pinned} if that floating IP is free")
            }
            AddressSource::Internal => {
                f.write_str("will get an internal address, and no floating IP")
            }
            AddressSource::Class(class) => {
                write!(f, "will get an address only from the controller of its class {class}")
            }
        }
    }
}

/// The services of type `LoadBalancer`, by name. `before` has the addresses that they are known to
/// have had under Kuryr.
///
/// A service's status shows Kuryr's address until another controller overwrites it. So an address
/// counts as served only if its floating IP is attached, and not to one of `kuryr_ports`.
pub(crate) fn exposed(
    services: &[Service],
    before: &BTreeMap<String, String>,
    floating_ips: &[FloatingIp],
    kuryr_ports: &BTreeSet<&str>,
) -> Vec<ExposedService> {
    let observe = |service: &Service| {
        let name = format!("{}/{}", service.namespace_name(), service.name());
        let before = before.get(&name).cloned();
        let shown = address(service);
        let is_served =
            match floating_ips.iter().find(|ip| Some(&ip.floating_ip_address) == shown.as_ref()) {
                Some(ip) => !ip.port_id.is_empty() && !kuryr_ports.contains(ip.port_id.as_str()),
                None => shown != before,
            };
        let (before, after) = if is_served { (before, shown) } else { (before.or(shown), None) };
        ExposedService { name, before, after, source: AddressSource::of(service) }
    };
    let mut exposed: Vec<_> = services
        .iter()
        .filter(|service| service.spec.kind == "LoadBalancer")
        .map(observe)
        .collect();
    exposed.sort_by(|a, b| a.name.cmp(&b.name));
    exposed
}

fn address(service: &Service) -> Option<String> {
    let ingress = service.status.load_balancer.as_ref()?.ingress.as_ref()?.first()?;
    ingress.ip.clone().or_else(|| ingress.hostname.clone())
}
