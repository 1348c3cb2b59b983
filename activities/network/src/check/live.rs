//! Availability and limits of the limited live migration. Other checks add their own conditions for
//! it.

use semver::Version;
use windlass_cluster::views::{Conditions as _, View as _};

use super::facts::{items, text};
use super::{ByMode, CheckMigration, NetworkFacts};
use crate::NetworkPlugin;
use crate::egress::named;

/// Earlier releases of 4.15 allow it only on clusters that the vendor manages.
const FIRST_RELEASE: Version = Version::new(4, 15, 31);

const TOO_OLD: &str = "the live migration needs ";

/// Whether a blocker of the live method says only that the cluster's release is too old for it.
pub fn needs_newer_release(blocker: &str) -> bool {
    blocker.starts_with(&format!("{TOO_OLD}{FIRST_RELEASE}"))
}

/// Enabled by default.
const FEATURE_GATE: &str = "NetworkLiveMigration";

pub(super) fn is_annotated(facts: &NetworkFacts) -> bool {
    facts.is_at_least(15) && crate::live::is_annotated(&facts.network)
}

fn is_in_progress(facts: &NetworkFacts) -> bool {
    facts.network.holds("NetworkTypeMigrationInProgress").is_some()
}

/// The target of a live migration that is requested and not finished.
pub(super) fn requested(facts: &NetworkFacts) -> Option<&str> {
    let migration = &facts.operator.spec.migration;
    let network = &facts.network;
    if migration.mode == "Live" {
        return Some(&migration.network_type);
    }
    let unfinished =
        network.spec.network_type != network.status.network_type || is_in_progress(facts);
    (is_annotated(facts) && unfinished && facts.offline_migration().is_none())
        .then_some(&network.spec.network_type)
}

/// Whether the operator has started or finished a live migration to this plugin.
pub(super) fn is_accepted(facts: &NetworkFacts, to: NetworkPlugin) -> bool {
    let migration = &facts.operator.spec.migration;
    let network = &facts.network;
    if migration.network_type.is_empty() {
        return network.spec.network_type == to.name()
            && (network.status.network_type == to.name() || is_in_progress(facts));
    }
    migration.mode == "Live" && migration.network_type == to.name()
}

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    if let Some(release) = facts.release.as_ref().filter(|release| **release < FIRST_RELEASE) {
        found.live.blockers.push(format!(
            "{TOO_OLD}{FIRST_RELEASE} or later, and the cluster runs {release}; \
             update it first, or migrate offline"
        ));
    } else if is_gated(facts) {
        found.live.blockers.push(format!(
            "the feature gate {FEATURE_GATE} is disabled; enable it, or migrate offline"
        ));
    }
    let unsupported = [
        (
            asked.from == NetworkPlugin::Kuryr,
            "there is no live migration from Kuryr; migrate offline",
        ),
        (
            facts.infrastructure.status.control_plane_topology == "External",
            "the operator refuses a live migration with a hosted control plane",
        ),
        (
            !asked.cluster_network.is_empty(),
            "both plugins share the pods' addresses in a live migration; drop --cluster-network, \
             or migrate offline",
        ),
        (
            !asked.features.is_default(),
            "the operator writes spec.migration itself in a live migration; drop --leave-behind, \
             or migrate offline",
        ),
        (
            facts.ovn().encrypts(),
            "IPsec is configured, which nodes on OpenShift SDN can't use; disable it before a \
             live migration, when nodes may reboot",
        ),
    ];
    found
        .live
        .blockers
        .extend(unsupported.into_iter().filter(|(holds, _)| *holds).map(|(_, why)| why.to_owned()));
    for pool in facts.pools.iter().filter(|pool| pool.status.machine_count == 0) {
        let (state, remedy) = if pool.spec.paused {
            ("paused", "unpause")
        } else if pool.holds("Degraded").is_some() {
            ("degraded", "repair or delete")
        } else {
            continue;
        };
        found.live.blockers.push(format!(
            "pool {} is {state}: a live migration waits even for a pool without nodes; {remedy} it \
             first",
            pool.name()
        ));
    }
    warn_of_disabled_features(asked, facts, found);
}

fn warn_of_disabled_features(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    let egress = asked.carried(facts).unwrap_or_default();
    let disabled = [
        ("egress IPs are", egress.ips.keys().collect::<Vec<_>>()),
        ("multicast is", egress.multicast.iter().collect()),
    ];
    for (what, namespaces) in disabled.iter().filter(|(_, namespaces)| !namespaces.is_empty()) {
        found.live.warnings.push(format!(
            "{what} disabled until the live migration ends, in {}",
            named(namespaces)
        ));
    }
}

fn is_gated(facts: &NetworkFacts) -> bool {
    let by_release =
        facts.feature_gates.iter().flat_map(|gates| items(&gates["status"]["featureGates"]));
    let current = by_release.filter(|gates| text(&gates["version"]).parse().ok() == facts.release);
    current.flat_map(|gates| items(&gates["disabled"])).any(|gate| gate["name"] == FEATURE_GATE)
}
