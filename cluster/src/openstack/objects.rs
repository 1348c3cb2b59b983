//! Cloud resources, with only the fields we use.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// One of the cloud's services.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CloudService {
    /// Nova.
    Compute,
    /// Neutron.
    Network,
    /// Octavia.
    LoadBalancer,
}

impl CloudService {
    pub const ALL: [Self; 3] = [Self::Compute, Self::Network, Self::LoadBalancer];

    /// The service type in the catalog.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Compute => "compute",
            Self::Network => "network",
            Self::LoadBalancer => "load-balancer",
        }
    }

    /// Appended to a catalog URL that does not already end with a version.
    pub(super) fn version(self) -> &'static str {
        match self {
            Self::Compute => "/v2.1",
            Self::Network => "/v2.0",
            Self::LoadBalancer => "/v2",
        }
    }
}

/// A kind of cloud resource.
pub trait Resource: DeserializeOwned + Send {
    const SERVICE: CloudService;
    /// The collection path below the version, also used in permissions and messages: `networks`.
    const PATH: &'static str;
    /// The path of the detailed list, if different.
    const LIST: &'static str = Self::PATH;
    /// The response key for a list: `networks`.
    const MANY: &'static str;
    /// The response key for one object: `network`.
    const ONE: &'static str;

    fn id(&self) -> &str;
    /// Names are not unique.
    fn name(&self) -> &str;
    fn tags(&self) -> &[String];
}

macro_rules! resource {
    ($kind:ident, $service:ident, $path:literal, $many:literal, $one:literal $(, $list:literal)?) => {
        impl Resource for $kind {
            const SERVICE: CloudService = CloudService::$service;
            const PATH: &'static str = $path;
            $(const LIST: &'static str = $list;)?
            const MANY: &'static str = $many;
            const ONE: &'static str = $one;

            fn id(&self) -> &str {
                &self.id
            }

            fn name(&self) -> &str {
                &self.name
            }

            fn tags(&self) -> &[String] {
                &self.tags
            }
        }
    };
}

macro_rules! object {
    ($(#[$doc:meta])* $kind:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $kind {
            pub id: String,
            #[serde(deserialize_with = "crate::views::nullable")]
            pub name: String,
            #[serde(deserialize_with = "crate::views::nullable")]
            pub tags: Vec<String>,
            $($(#[$field_doc])* #[serde(deserialize_with = "crate::views::nullable")] pub $field: $type,)*
        }
    };
}

object! {
    Network {
        /// The ids of its subnets.
        subnets: Vec<String>,
    }
}
resource!(Network, Network, "networks", "networks", "network");

object! {
    Subnet {
        network_id: String,
        /// The pool that its addresses came from, if any.
        subnetpool_id: String,
    }
}
resource!(Subnet, Network, "subnets", "subnets", "subnet");

object! {
    Port {
        network_id: String,
        /// Its purpose: `compute:nova`, `network:router_interface`, `trunk:subport`.
        device_owner: String,
        /// The id of the server, router or trunk that it belongs to.
        device_id: String,
        /// Security group IDs.
        security_groups: Vec<String>,
        /// Whether security groups apply; not every cloud reports it.
        port_security_enabled: Option<bool>,
    }
}
resource!(Port, Network, "ports", "ports", "port");

object! {
    Router {
        description: String,
    }
}
resource!(Router, Network, "routers", "routers", "router");

object! {
    /// A port of a server that carries other ports.
    Trunk {
        sub_ports: Vec<SubPort>,
    }
}
resource!(Trunk, Network, "trunks", "trunks", "trunk");

/// A port that a trunk carries.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SubPort {
    pub port_id: String,
}

object! {
    SecurityGroup {
        description: String,
        #[serde(rename = "security_group_rules")]
        rules: Vec<GroupRule>,
    }
}
resource!(SecurityGroup, Network, "security-groups", "security_groups", "security_group");

/// A security group rule. Unset fields match anything.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupRule {
    pub id: String,
    /// `ingress`, `egress`.
    pub direction: String,
    /// `IPv4`, `IPv6`.
    #[serde(deserialize_with = "crate::views::nullable")]
    pub ethertype: String,
    /// `tcp`, `udp`, or its number.
    pub protocol: Option<String>,
    pub port_range_min: Option<u16>,
    pub port_range_max: Option<u16>,
    /// The peer's group.
    pub remote_group_id: Option<String>,
    /// The peer's range.
    pub remote_ip_prefix: Option<String>,
}

object! {
    /// A pool that subnets get their addresses from.
    SubnetPool {
        /// The ranges it allocates from.
        prefixes: Vec<String>,
    }
}
resource!(SubnetPool, Network, "subnetpools", "subnetpools", "subnetpool");

object! {
    Balancer {
        /// Holds Kuryr's tag if the service does not support tags.
        description: String,
        /// `ACTIVE`, `PENDING_DELETE`, `ERROR`.
        provisioning_status: String,
        vip_subnet_id: String,
        vip_port_id: String,
    }
}
resource!(Balancer, LoadBalancer, "lbaas/loadbalancers", "loadbalancers", "loadbalancer");

object! {
    /// An external address that is forwarded to a port.
    FloatingIp {
        /// `198.51.100.7`.
        floating_ip_address: String,
        /// Empty while it is not attached.
        port_id: String,
        /// Free text; `kuryr_lb` if Kuryr allocated it.
        description: String,
    }
}
resource!(FloatingIp, Network, "floatingips", "floatingips", "floatingip");

object! {
    /// A virtual machine.
    Server {
        /// `ACTIVE`, `REBOOT`, `SHUTOFF`, `ERROR`.
        status: String,
        /// The operation in progress.
        #[serde(rename = "OS-EXT-STS:task_state")]
        task_state: String,
        metadata: std::collections::BTreeMap<String, String>,
    }
}
resource!(Server, Compute, "servers", "servers", "server", "servers/detail");

impl Port {
    /// Whether it is a router's interface, or the SNAT port that a distributed router adds and
    /// removes with one.
    pub fn is_router_interface(&self) -> bool {
        let owner = self.device_owner.as_str();
        owner.starts_with("network:router_interface")
            || matches!(
                owner,
                "network:ha_router_replicated_interface" | "network:router_centralized_snat"
            )
    }

    /// Whether it is created and deleted with its network.
    pub fn is_networks_own(&self) -> bool {
        matches!(self.device_owner.as_str(), "network:dhcp" | "network:distributed")
    }
}

impl Balancer {
    /// Whether it carries a tag, in its tags or as a word of its description.
    pub fn carries(&self, tag: &str) -> bool {
        self.tags().iter().any(|own| own == tag)
            || self.description.split([' ', ',', ';']).any(|word| word == tag)
    }
}
