//! The settings that a user may choose for the new network. [`check`](super::check) validates them.

use std::fmt;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The default port of OVN-Kubernetes' tunnels.
pub(super) const GENEVE_PORT: u16 = 6081;

/// Settings of the new plugin; what is absent is as the plugin has it by itself.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OvnSettings {
    /// The largest packet of a pod, in bytes: at least 100 less than the smallest of any node, or 50 for OpenShift SDN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// The UDP port of its tunnels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub geneve_port: Option<u16>,
    /// The UDP port of OpenShift SDN's tunnels, on the way back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vxlan_port: Option<u16>,
    /// Its own IPv4 addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v4_internal_subnet: Option<Ipv4Net>,
    /// Its own IPv6 addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v6_internal_subnet: Option<Ipv6Net>,
}

/// Which features' settings are carried over; the network operator carries all over that are not named.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Features {
    /// Egress addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub egress_ip: Option<bool>,
    /// Egress firewalls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub egress_firewall: Option<bool>,
    /// Multicast.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub multicast: Option<bool>,
}

/// Where pods get their addresses from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRange {
    /// `10.128.0.0/14`.
    pub cidr: IpNet,
    /// The length of each node's share.
    pub host_prefix: u8,
}

impl fmt::Display for ClusterRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with /{} per node", self.cidr, self.host_prefix)
    }
}

impl OvnSettings {
    /// Whether nothing was settled.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// As the new plugin's part of `spec.defaultNetwork` has it, what was settled only.
    pub(super) fn to_config(&self) -> Value {
        let mut config = json!({});
        if let Some(mtu) = self.mtu {
            config["mtu"] = json!(mtu);
        }
        if let Some(port) = self.geneve_port {
            config["genevePort"] = json!(port);
        }
        if let Some(port) = self.vxlan_port {
            config["vxlanPort"] = json!(port);
        }
        if let Some(subnet) = self.v4_internal_subnet {
            config["v4InternalSubnet"] = json!(subnet.trunc().to_string());
        }
        if let Some(subnet) = self.v6_internal_subnet {
            config["v6InternalSubnet"] = json!(subnet.trunc().to_string());
        }
        config
    }
}

impl Features {
    /// Whether nothing was settled.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn keeps_egress_ips(self) -> bool {
        self.egress_ip != Some(false)
    }

    pub(super) fn keeps_egress_firewalls(self) -> bool {
        self.egress_firewall != Some(false)
    }

    pub(super) fn keeps_multicast(self) -> bool {
        self.multicast != Some(false)
    }

    /// As `spec.migration.features` has it.
    pub(super) fn to_config(self) -> Value {
        let mut config = json!({});
        let named = [("egressIP", self.egress_ip), ("egressFirewall", self.egress_firewall), ("multicast", self.multicast)];
        for (name, kept) in named {
            if let Some(kept) = kept {
                config[name] = json!(kept);
            }
        }
        config
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_settled_is_sent() {
        let settings: OvnSettings = serde_json::from_value(json!({"mtu": 1200, "v4_internal_subnet": "100.68.0.0/16"})).unwrap();
        assert_eq!(settings.to_config(), json!({"mtu": 1200, "v4InternalSubnet": "100.68.0.0/16"}));
        assert_eq!(OvnSettings::default().to_config(), json!({}));
        let features = Features { egress_ip: Some(false), ..Features::default() };
        assert_eq!(features.to_config(), json!({"egressIP": false}));
        // A typing error of the vendor's own page, and a number that is none.
        assert!(serde_json::from_value::<OvnSettings>(json!({"v4_internal_subnet": "10064.0.0/16"})).is_err());
        assert!(serde_json::from_value::<ClusterRange>(json!({"cidr": "10.128.0.0/14", "hostPrefix": "23"})).is_err());
    }
}
