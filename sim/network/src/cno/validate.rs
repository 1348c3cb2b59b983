//! The operator's validation of `network.operator`.

use serde_json::Value;
use windlass_sim_common::world::json::text;
use windlass_sim_common::world::shape::NetworkPlugin;

use super::spec::Spec;
use super::{live, subnets};

/// Errors in the settings of the default plugin. Those of a migration's target are not read before
/// the switch.
pub(super) fn settings(spec: &Spec, minor: u64) -> Vec<String> {
    let Some(plugin) = spec.plugin() else {
        return vec![];
    };
    let settings = spec.settings(plugin);
    let bounded = |key: &str, name: &str, least: i64, max: i64| {
        settings[key]
            .as_i64()
            .filter(|value| !(least..=max).contains(value))
            .map(|value| format!("invalid {name} {value}"))
    };
    let mut errors = vec![];
    match plugin {
        NetworkPlugin::Ovn => {
            let least = if subnets::pod_ranges(&spec.0).any(subnets::is_v6) { 1280 } else { 576 };
            errors.extend(bounded("mtu", "MTU", least, 65536));
            errors.extend(bounded("genevePort", "GenevePort", 1, 65535));
            errors.extend(subnets::validate_internal(&spec.0, settings, minor));
        }
        NetworkPlugin::Sdn => {
            if subnets::service_ranges(&spec.0).count() != 1 {
                errors.push("ServiceNetwork must have exactly 1 entry".to_owned());
            }
            let mode = text(settings, "/mode");
            if !matches!(mode, "" | "NetworkPolicy" | "Multitenant" | "Subnet") {
                errors.push(format!("invalid openshift-sdn mode {mode:?}"));
            }
            errors.extend(bounded("vxlanPort", "VXLANPort", 1, 65535));
            errors.extend(bounded("mtu", "MTU", 576, 65536));
        }
        NetworkPlugin::Kuryr => {
            let target = spec.target();
            if minor >= 13 && !spec.0["migration"].is_null() && target != NetworkPlugin::Ovn.name()
            {
                errors.push(format!(
                    "when migrating from Kuryr only OVNKubernetes is supported as a target. \
                     Currently set {target}"
                ));
            }
        }
    }
    errors
}

/// Why a change is unsafe. Only a migration that was applied earlier lets the plugin change.
pub(super) fn change(previous: &Spec, next: &Spec, status: &Value, minor: u64) -> Vec<String> {
    let migrating = !previous.0["migration"].is_null();
    let differs = |key: &str| previous.0[key] != next.0[key];
    let both_migrate = if minor < live::SINCE {
        migrating && !next.0["migration"].is_null()
    } else {
        !previous.target().is_empty() && !next.target().is_empty()
    };
    let redirected = previous.target() != next.target() || previous.is_live() != next.is_live();
    let switched = previous.network_type() != next.network_type();
    let rules = [
        (migrating && differs("serviceNetwork"), "cannot change ServiceNetwork during migration"),
        (!migrating && differs("serviceNetwork"), "unsupported change to ServiceNetwork"),
        (!migrating && differs("clusterNetwork"), "cannot change ClusterNetwork"),
        (
            both_migrate && redirected,
            "cannot change migration network type after migration has started",
        ),
        (switched && !migrating, "cannot change default network type when not doing migration"),
        (
            switched && migrating && previous.target() != next.network_type(),
            "can only change default network type to the target migration network type",
        ),
    ];
    let mut errors: Vec<String> =
        rules.iter().filter(|(broken, _)| *broken).map(|(_, why)| (*why).to_owned()).collect();
    let Some(plugin) = next.plugin().filter(|_| !switched && previous.target().is_empty()) else {
        return errors;
    };
    let (name, mtu, fixed): (_, _, &[&str]) = match plugin {
        NetworkPlugin::Ovn => ("ovn-kubernetes", "MTU", &["genevePort"]),
        NetworkPlugin::Sdn => ("openshift-sdn", "mtu", &["mode", "vxlanPort"]),
        NetworkPlugin::Kuryr => return errors,
    };
    let old = previous.settings(plugin);
    let new = next.settings(plugin);
    let changed = |key: &str| !old[key].is_null() && old[key] != new[key];
    errors.extend(
        fixed.iter().filter(|key| changed(key)).map(|key| format!("cannot change {name} {key}")),
    );
    let migrates_mtu = [previous, next].iter().any(|spec| !spec.0["migration"]["mtu"].is_null());
    if changed("mtu") && new["mtu"] != status["clusterNetworkMTU"] && !migrates_mtu {
        errors.push(format!("cannot change {name} {mtu} without migration"));
    }
    errors
}
