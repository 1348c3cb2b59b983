//! Floating IPs, which outlive their associated ports.

use std::net::Ipv4Addr;

use serde_json::{Value, json};
use windlass_sim_common::world::json::text;

use super::{ROUTER_PORTS, is_on, owner_of};
use crate::openstack::state::{CloudKind, CloudState};

/// Addresses are allocated upwards from here.
const BASE: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 9);

impl CloudState {
    /// An external address that was never used before.
    pub(crate) fn allocate_address(&mut self) -> String {
        self.allocated += 1;
        Ipv4Addr::from(u32::from(BASE) + self.allocated).to_string()
    }

    /// Points a floating IP at a port, or at none.
    pub(crate) fn associate(&mut self, id: &str, port: Option<&str>) {
        let fixed = port
            .and_then(|port| self.get(CloudKind::Port, port))
            .map_or(Value::Null, |port| port["fixed_ips"][0].clone());
        let is_interface = |port: &&Value| {
            ROUTER_PORTS.contains(&owner_of(port)) && is_on(port, text(&fixed, "/subnet_id"))
        };
        let router = self
            .all(CloudKind::Port)
            .find(is_interface)
            .map_or(Value::Null, |port| port["device_id"].clone());
        if let Some(floating) = self.get_mut(CloudKind::FloatingIp, id) {
            floating["port_id"] = json!(port);
            floating["fixed_ip_address"] = fixed["ip_address"].clone();
            floating["router_id"] = router;
            floating["status"] = json!(if port.is_some() { "ACTIVE" } else { "DOWN" });
        }
    }

    pub(in crate::openstack) fn detach_floating_ips(&mut self, port: &str) {
        let attached =
            self.all(CloudKind::FloatingIp).filter(|floating| floating["port_id"] == port);
        let attached: Vec<String> =
            attached.map(|floating| text(floating, "/id").to_owned()).collect();
        for id in attached {
            self.associate(&id, None);
        }
    }

    /// Whether a router forwards a floating IP to a port on a subnet.
    pub(super) fn routes_floating_ip(&self, router: &str, subnet: &str) -> bool {
        let attached =
            self.all(CloudKind::FloatingIp).filter(|floating| floating["router_id"] == router);
        attached
            .filter_map(|floating| self.get(CloudKind::Port, text(floating, "/port_id")))
            .any(|port| is_on(port, subnet))
    }
}
