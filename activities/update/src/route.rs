//! The order of the runs that lead to a release which one run can't reach.
//!
//! An EUS update reboots each worker once for all its hops, so the route takes one wherever it can.
//! A network plugin that the target lacks is replaced in the last release that has it, since older
//! ones can replace OpenShift SDN only with an outage.

use windlass_common::release::Minor;
use windlass_openshift::preflight::{OLDEST, first_release_without};

/// A target that is further away is a slip of the hand.
const MOST_HOPS: u64 = 16;

/// One run of a route.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Leg {
    /// An EUS update. If both releases are the same, only paused pools are left.
    Eus { from: Minor, to: Minor },
    /// An update to the next minor release.
    Minor { from: Minor, to: Minor },
    /// The migration to OVN-Kubernetes.
    Migration,
}

/// The runs from `here` to `target`, for a cluster with this network plugin; none if it is not ahead.
/// `has_nodes_behind` says that the cluster is in the middle of an EUS update.
pub fn runs(mut here: Minor, target: Minor, plugin: &str, has_nodes_behind: bool) -> Vec<Leg> {
    let is_ahead = here.hops_to(target).is_some_and(|hops| hops <= MOST_HOPS);
    if here < OLDEST || !is_ahead {
        return Vec::new();
    }
    let mut gone = first_release_without(plugin).filter(|gone| here < *gone && *gone <= target);
    let mut legs = Vec::new();
    if has_nodes_behind {
        let to = if here.is_eus() { here } else { here.next_eus() };
        legs.push(Leg::Eus { from: here, to });
        here = to;
    }
    while here < target {
        if gone.take_if(|gone| *gone == here.next()).is_some() {
            legs.push(Leg::Migration);
        }
        let (from, eus) = (here, here.next_eus());
        if eus != from.next() && eus <= target && gone.is_none_or(|gone| eus < gone) {
            here = eus;
            legs.push(Leg::Eus { from, to: eus });
        } else {
            // The target keeps its name, since 4.23 and 5.0 are different releases.
            here = if from.next() == target { target } else { from.next() };
            legs.push(Leg::Minor { from, to: here });
        }
    }
    legs
}

#[cfg(test)]
mod tests {
    use super::*;

    const SDN: &str = "OpenShiftSDN";
    const OVN: &str = "OVNKubernetes";

    #[test]
    fn a_route_has_few_reboots_and_migrates_as_late_as_it_can() {
        #[rustfmt::skip]
        let rows = [
            ("4.14", "4.18", SDN, false, "eus 4.16, migrate, eus 4.18"),
            ("4.14", "4.18", OVN, false, "eus 4.16, eus 4.18"),
            ("4.14", "4.17", SDN, false, "eus 4.16, migrate, minor 4.17"),
            ("4.14", "4.16", SDN, false, "eus 4.16"),
            ("4.15", "4.18", SDN, false, "minor 4.16, migrate, eus 4.18"),
            ("4.15", "4.18", SDN, true, "eus 4.16, migrate, eus 4.18"),
            ("4.16", "4.18", SDN, false, "migrate, eus 4.18"),
            ("4.16", "4.18", SDN, true, "eus 4.16, migrate, eus 4.18"),
            ("4.12", "4.16", "Kuryr", false, "eus 4.14, migrate, eus 4.16"),
            ("4.20", "5.2", OVN, false, "eus 4.22, eus 5.2"),
            ("4.20", "4.23", OVN, false, "eus 4.22, minor 4.23"),
            ("4.18", "4.16", OVN, false, ""),
            ("4.14", "4.180", OVN, false, ""),
            ("4.10", "4.14", SDN, false, ""),
        ];
        for (here, target, plugin, is_behind, expect) in rows {
            let [from, to]: [Minor; 2] = [here, target].map(|it| it.parse().unwrap());
            let words = runs(from, to, plugin, is_behind).into_iter().map(|leg| match leg {
                Leg::Eus { to, .. } => format!("eus {to}"),
                Leg::Minor { to, .. } => format!("minor {to}"),
                Leg::Migration => "migrate".to_owned(),
            });
            let words = words.collect::<Vec<_>>().join(", ");
            assert_eq!(words, expect, "{here} to {target} with {plugin}");
        }
    }
}
