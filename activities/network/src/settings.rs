//! The settings that a user may choose for the new network. [`check`](crate::check) validates them.

use std::fmt;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::NetworkOperator;

/// The default port of OVN-Kubernetes' tunnels.
pub(crate) const GENEVE_PORT: u16 = 6081;

/// Settings of the new plugin. Unset fields use the plugin's defaults.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OvnSettings {
    /// The pod MTU: at least 100 bytes below the smallest node MTU, or 50 for OpenShift SDN.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// The UDP port of its tunnels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub geneve_port: Option<u16>,
    /// The UDP port of OpenShift SDN's tunnels, for a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vxlan_port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v4_internal_subnet: Option<Ipv4Net>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub v6_internal_subnet: Option<Ipv6Net>,
}

/// Which features to migrate. The network operator migrates unset ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Features {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub egress_ip: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub egress_firewall: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub multicast: Option<bool>,
}

/// A pod address range.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRange {
    /// `10.128.0.0/14`.
    pub cidr: IpNet,
    /// The prefix length of each node's subnet.
    pub host_prefix: u8,
}

impl fmt::Display for ClusterRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with /{} per node", self.cidr, self.host_prefix)
    }
}

impl OvnSettings {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The plugin's section of `spec.defaultNetwork`, with only the fields that are set.
    pub(crate) fn to_config(&self) -> Value {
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
    /// Those of the migration that the cluster has.
    pub(crate) fn requested(operator: &NetworkOperator) -> Self {
        let features = &operator.spec.migration.features;
        Self {
            egress_ip: features.egress_ip,
            egress_firewall: features.egress_firewall,
            multicast: features.multicast,
        }
    }

    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn keeps_egress_ips(self) -> bool {
        self.egress_ip != Some(false)
    }

    pub(crate) fn keeps_egress_firewalls(self) -> bool {
        self.egress_firewall != Some(false)
    }

    pub(crate) fn keeps_multicast(self) -> bool {
        self.multicast != Some(false)
    }

    /// The value for `spec.migration.features`.
    pub(crate) fn to_config(self) -> Value {
        let mut config = json!({});
        let named = [
            ("egressIP", self.egress_ip),
            ("egressFirewall", self.egress_firewall),
            ("multicast", self.multicast),
        ];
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
    fn only_explicit_settings_are_sent() {
        let settings: OvnSettings =
            serde_json::from_value(json!({"mtu": 1200, "v4_internal_subnet": "100.68.0.0/16"}))
                .unwrap();
        assert_eq!(settings.to_config(), json!({"mtu": 1200, "v4InternalSubnet": "100.68.0.0/16"}));
        assert_eq!(OvnSettings::default().to_config(), json!({}));
        let features = Features { egress_ip: Some(false), ..Features::default() };
        assert_eq!(features.to_config(), json!({"egressIP": false}));
        // A typo from the vendor's own page, and an invalid number.
        assert!(
            serde_json::from_value::<OvnSettings>(json!({"v4_internal_subnet": "10064.0.0/16"}))
                .is_err()
        );
        assert!(
            serde_json::from_value::<ClusterRange>(
                json!({"cidr": "10.128.0.0/14", "hostPrefix": "23"})
            )
            .is_err()
        );
    }
}
