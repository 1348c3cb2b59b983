//! Creates cloud objects for one tenant of the shared project.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::openstack::objects::{self, Common, Device};
use crate::openstack::{CloudKind, CloudOwner, CloudState};

/// One tenant of the shared project.
pub(crate) struct Tenant<'a> {
    pub(crate) state: &'a mut CloudState,
    /// The cluster's infrastructure name, used as a name prefix.
    pub(crate) infra: String,
    pub(crate) owner: CloudOwner,
    pub(crate) tags: Vec<String>,
    pub(crate) at: DateTime<Utc>,
}

/// A router. Neutron shows only administrators whether it is distributed.
#[derive(Clone)]
pub(crate) struct Router {
    pub(crate) id: String,
    distributed: bool,
}

impl Tenant<'_> {
    /// The same tenant, creating objects for another owner.
    pub(crate) fn of(&mut self, owner: CloudOwner) -> Tenant<'_> {
        Tenant {
            state: self.state,
            infra: self.infra.clone(),
            owner,
            tags: self.tags.clone(),
            at: self.at,
        }
    }

    /// The same tenant, creating untagged objects.
    pub(crate) fn untagged(&mut self) -> Tenant<'_> {
        Tenant { tags: vec![], ..self.of(self.owner.clone()) }
    }

    fn make(
        &mut self,
        kind: CloudKind,
        name: &str,
        description: &str,
        form: impl FnOnce(&Common<'_>) -> Value,
    ) -> String {
        let id = self.state.id();
        let project = self.state.project().to_owned();
        let tags: Vec<&str> = self.tags.iter().map(String::as_str).collect();
        let common =
            Common { id: &id, name, project: &project, description, tags: &tags, at: self.at };
        self.state.put(kind, Some(&self.owner), form(&common))
    }

    /// Creates a network with one subnet; returns both ids.
    pub(crate) fn network(
        &mut self,
        [network, subnet]: [String; 2],
        cidr: &str,
        gateway: &str,
        pool: Option<&str>,
    ) -> (String, String) {
        let network = self.make(CloudKind::Network, &network, "", objects::network);
        let subnet = self.make(CloudKind::Subnet, &subnet, "", |common| {
            objects::subnet(common, &network, cidr, gateway, pool)
        });
        if let Some(object) = self.state.get_mut(CloudKind::Network, &network) {
            object["subnets"] = json!([subnet]);
        }
        (network, subnet)
    }

    pub(crate) fn router(&mut self, name: &str, description: &str, distributed: bool) -> Router {
        Router { id: self.make(CloudKind::Router, name, description, objects::router), distributed }
    }

    /// A router's interface on a subnet. A distributed router also takes the second address, for
    /// SNAT.
    pub(crate) fn interface(
        &mut self,
        router: &Router,
        network: &str,
        subnet: &str,
        [gateway, snat]: [&str; 2],
    ) {
        let owner = if router.distributed {
            "network:router_interface_distributed"
        } else {
            "network:router_interface"
        };
        self.port("", network, subnet, gateway, &Device { id: &router.id, owner }, &[]);
        if router.distributed {
            let device = Device { id: &router.id, owner: objects::SNAT };
            self.make(CloudKind::Port, "", "", |common| {
                objects::port(
                    &Common { project: "", tags: &[], ..*common },
                    network,
                    subnet,
                    snat,
                    &device,
                    &[],
                )
            });
        }
    }

    /// Creates a floating IP for a port; returns its id and address.
    pub(crate) fn floating_ip(&mut self, description: &str, port: &str) -> (String, String) {
        let address = self.state.allocate_address();
        let id = self.make(CloudKind::FloatingIp, "", description, |common| {
            objects::floating_ip(common, &address)
        });
        self.state.associate(&id, Some(port));
        (id, address)
    }

    pub(crate) fn port(
        &mut self,
        name: &str,
        network: &str,
        subnet: &str,
        address: &str,
        device: &Device<'_>,
        groups: &[&str],
    ) -> String {
        self.make(CloudKind::Port, name, "", |common| {
            objects::port(common, network, subnet, address, device, groups)
        })
    }

    pub(crate) fn trunk(&mut self, name: &str, port: &str) -> String {
        self.make(CloudKind::Trunk, name, "", |common| objects::trunk(common, port))
    }

    /// Creates a sub-port on a trunk.
    pub(crate) fn sub_port(
        &mut self,
        name: &str,
        network: &str,
        subnet: &str,
        address: &str,
        trunk: &str,
        groups: &[&str],
    ) -> String {
        let port = self.port(
            name,
            network,
            subnet,
            address,
            &Device { id: "", owner: "trunk:subport" },
            groups,
        );
        if let Some(subs) = self
            .state
            .get_mut(CloudKind::Trunk, trunk)
            .and_then(|trunk| trunk["sub_ports"].as_array_mut())
        {
            let tag =
                subs.iter().filter_map(|sub| sub["segmentation_id"].as_u64()).max().unwrap_or(100)
                    + 1;
            subs.push(
                json!({ "port_id": port, "segmentation_type": "vlan", "segmentation_id": tag }),
            );
        }
        port
    }

    pub(crate) fn security_group(&mut self, name: &str, description: &str) -> String {
        self.make(CloudKind::SecurityGroup, name, description, objects::security_group)
    }

    /// Allows ingress to a security group from an address range on these ports.
    pub(crate) fn let_in(
        &mut self,
        group: &str,
        range: &str,
        protocol: &str,
        [from, to]: [u16; 2],
    ) {
        let rule = json!({
            "id": self.state.id(),
            "direction": "ingress",
            "ethertype": "IPv4",
            "protocol": protocol,
            "port_range_min": from,
            "port_range_max": to,
            "remote_group_id": null,
            "remote_ip_prefix": range,
            "security_group_id": group,
            "description": "",
        });
        let group = self.state.get_mut(CloudKind::SecurityGroup, group);
        if let Some(rules) = group.and_then(|group| group["security_group_rules"].as_array_mut()) {
            rules.push(rule);
        }
    }

    pub(crate) fn subnet_pool(&mut self, name: &str, prefixes: &[&str], length: u8) -> String {
        self.make(CloudKind::SubnetPool, name, "", |common| {
            objects::subnet_pool(common, prefixes, length)
        })
    }

    /// Creates a server, which belongs to `cluster` unless that is empty.
    pub(crate) fn server(&mut self, name: &str, cluster: &str, address: &str) -> String {
        let id = self.state.id();
        let project = self.state.project().to_owned();
        let object = crate::openstack::server(&id, name, cluster, &project, address, self.at);
        self.state.put(CloudKind::Server, Some(&self.owner), object)
    }

    /// Creates a load balancer and its VIP port; returns both ids.
    pub(crate) fn balancer(
        &mut self,
        name: &str,
        network: &str,
        subnet: &str,
        address: &str,
    ) -> (String, String) {
        let id = self.state.id();
        let project = self.state.project().to_owned();
        let device = Device { id: &format!("lb-{id}"), owner: "Octavia" };
        let port = self.port(&format!("octavia-lb-{id}"), network, subnet, address, &device, &[]);
        let tags: Vec<&str> = self.tags.iter().map(String::as_str).collect();
        let vip = [network, subnet, port.as_str(), address];
        let object = crate::openstack::balancer(&id, name, &project, vip, &tags, self.at);
        (self.state.put(CloudKind::LoadBalancer, Some(&self.owner), object), port)
    }
}
