//! The new plugin's tunnels: MTU, port and encryption. Options are merged into what the operator's
//! object already has.

use super::{ByMode, CheckMigration, MTU, NetworkFacts};
use crate::NetworkPlugin;
use crate::machines::HostMtus;
use crate::settings::GENEVE_PORT;

const VXLAN_PORT: u16 = 4789;

/// The operator's limits.
const LEAST_MTU: u32 = 576;
const LEAST_MTU_IPV6: u32 = 1280;
const LARGEST_MTU: u32 = 65536;

/// Common host MTUs: Ethernet, jumbo frames, AWS and GCP; and OpenStack tenant networks.
const USUAL: [u32; 5] = [1500, 9000, 9001, 1460, 8896];
const USUAL_ON_OPENSTACK: [u32; 4] = [1450, 1442, 8950, 8942];

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    let back = asked.to == NetworkPlugin::OpenShiftSdn;
    let now = facts.network.status.mtu;
    let sizes = Sizes {
        hosts: HostMtus::of(&facts.states, overhead(asked.to, facts)),
        now,
        on_the_wire: now.saturating_add(overhead(asked.from, facts)),
        overhead: overhead(asked.to, facts),
        back,
    };
    match asked.settings.mtu.or(if back { facts.sdn().mtu } else { facts.ovn().mtu }) {
        Some(mtu) => sizes.given(mtu, facts, found),
        None => sizes.left_to_operator(facts, found),
    }
    let is_stale = |probed: &u32| {
        *probed < sizes.on_the_wire || sizes.hosts.smallest().is_some_and(|least| *probed > least)
    };
    if let Some(probed) = facts.probed_mtu.filter(is_stale) {
        found.live.warnings.push(format!(
            "the operator takes {probed} for the hosts' MTU during a live migration, which does \
             not match this cluster; correct it: `oc -n openshift-network-operator edit \
             configmap mtu`"
        ));
    }
    ports(asked, facts, found);
    if back && facts.ovn().encrypts() {
        found.offline.warnings.push(
            "OpenShift SDN has no IPsec: traffic between pods will no longer be encrypted"
                .to_owned(),
        );
    }
}

/// The bytes that a plugin adds to each packet.
fn overhead(plugin: NetworkPlugin, facts: &NetworkFacts) -> u32 {
    match plugin {
        NetworkPlugin::OvnKubernetes if facts.ovn().encrypts() => 146,
        NetworkPlugin::OvnKubernetes => 100,
        NetworkPlugin::OpenShiftSdn => 50,
        // Kuryr's networks are the cloud's own, like the hosts'.
        NetworkPlugin::Kuryr => 0,
    }
}

struct Sizes {
    hosts: HostMtus,
    /// The pods' MTU; 0 if the cluster does not report it.
    now: u32,
    /// The largest packet between hosts today: a lower bound for their MTU.
    on_the_wire: u32,
    /// The new plugin's overhead.
    overhead: u32,
    back: bool,
}

impl Sizes {
    /// The new MTU that keeps packets between hosts at today's size.
    fn equivalent(&self) -> u32 {
        self.on_the_wire.saturating_sub(self.overhead)
    }

    fn given(&self, mtu: u32, facts: &NetworkFacts, found: &mut ByMode) {
        let has_ipv6 = facts.network.spec.service_network.iter().any(|range| range.contains(':'));
        let least = if has_ipv6 { LEAST_MTU_IPV6 } else { LEAST_MTU };
        if !(least..=LARGEST_MTU).contains(&mtu) {
            return found.both.blockers.push(format!(
                "the operator refuses an MTU of {mtu}; choose one from {least} to {LARGEST_MTU} \
                 with --mtu"
            ));
        }
        found.both.block_acceptably(MTU, self.hosts.troubles(mtu));
        if self.now == 0 {
            return;
        }
        let needed = mtu + self.overhead;
        let equivalent = self.equivalent();
        let known = self.on_the_wire.max(facts.probed_mtu.unwrap_or_default());
        if self.hosts.smallest().is_none() && needed > known {
            found.both.warnings.push(format!(
                "an MTU of {mtu} needs {needed} between all hosts, and the cluster shows only \
                 that they have {known}; check the hosts, or use --mtu {equivalent}"
            ));
        }
        // The operator limits route MTUs only for the old plugin's pods; on rollback, for the new
        // plugin's.
        let shared = if self.back { self.now } else { equivalent };
        if mtu < shared || (mtu > shared && !self.back) {
            found.live.blockers.push(format!(
                "both plugins must use an MTU of {shared} during a live migration, not {mtu}; use \
                 --mtu {equivalent}, or migrate offline"
            ));
        }
    }

    /// The operator derives the MTU from one host and ignores the old plugin's.
    fn left_to_operator(&self, facts: &NetworkFacts, found: &mut ByMode) {
        let now = self.now;
        let equivalent = self.equivalent();
        let is_usual = USUAL.contains(&self.on_the_wire)
            || (facts.platform() == "OpenStack" && USUAL_ON_OPENSTACK.contains(&self.on_the_wire));
        let remedy = format!("--mtu {equivalent} keeps packets between hosts at today's size");
        match self.hosts.smallest().or(facts.probed_mtu) {
            Some(hosts) if now > 0 && hosts > self.on_the_wire => {
                let line = format!(
                    "pods have a custom MTU of {now} on hosts with {hosts}, and the operator \
                     would set {}; {remedy}",
                    hosts.saturating_sub(self.overhead)
                );
                // A rollback may have to end an outage.
                if self.back {
                    found.both.warnings.push(line);
                } else {
                    found.both.block_acceptably(MTU, [line]);
                }
            }
            None if now > 0 && !is_usual => found.both.warnings.push(format!(
                "the pods' MTU of {now} looks like a custom MTU, which the operator would replace \
                 with the hosts' less {}; {remedy}",
                self.overhead
            )),
            Some(_) | None => found.both.warnings.extend(self.hosts.unequal()),
        }
    }
}

fn ports(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    let back = asked.to == NetworkPlugin::OpenShiftSdn;
    let settings = &asked.settings;
    let for_ovn = settings.geneve_port.is_some()
        || settings.v4_internal_subnet.is_some()
        || settings.v6_internal_subnet.is_some();
    if back && for_ovn {
        found.both.blockers.push(
            "OpenShift SDN has no Geneve port and no internal subnets; drop these settings"
                .to_owned(),
        );
    } else if !back && settings.vxlan_port.is_some() {
        found.both.blockers.push("OVN-Kubernetes has no VXLAN port; drop that setting".to_owned());
    }
    let geneve =
        ("Geneve", settings.geneve_port.or(facts.ovn().geneve_port).unwrap_or(GENEVE_PORT));
    let vxlan = ("VXLAN", settings.vxlan_port.or(facts.sdn().vxlan_port).unwrap_or(VXLAN_PORT));
    let ((new, port), (old, taken), option) =
        if back { (vxlan, geneve, "--vxlan-port") } else { (geneve, vxlan, "--geneve-port") };
    if port == 0 {
        found
            .both
            .blockers
            .push(format!("the operator refuses the {new} port 0; choose another with {option}"));
    } else if port == taken {
        found.both.blockers.push(format!(
            "the {new} port {port} is the {old} port of the current network; choose another with \
             {option}"
        ));
    }
    // Clouds have firewalls between the nodes. Those under Kuryr are checked in the cloud, and the
    // installer opens the usual VXLAN port.
    let platform = facts.platform();
    let is_open = matches!(platform, "" | "None" | "BareMetal" | "VSphere" | "Nutanix")
        || (back && port == VXLAN_PORT);
    if !is_open && asked.from != NetworkPlugin::Kuryr {
        found.both.warnings.push(format!(
            "the firewalls of {platform} must allow UDP {port} between all nodes, which can't be \
             checked from here: check the security groups"
        ));
    }
}
