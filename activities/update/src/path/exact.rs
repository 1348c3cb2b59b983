//! Holds a path to the releases that a person has named.

use semver::Version;
use windlass_cluster::views::ClusterVersion;
use windlass_common::release::{Minor, Release};
use windlass_engine::ActivityError;
use windlass_openshift::graph::risks;

use super::{Hop, ResolvePath};

/// The releases of the hops that are left, and notes on the others. So the same command continues
/// an update.
pub(super) fn still_ahead(
    exact: &[Version],
    from: &Version,
    target: Minor,
) -> Result<(Vec<Version>, Vec<String>), ActivityError> {
    let here = Minor::of(from);
    let mut notes = Vec::new();
    if let Some(named) = exact.iter().find(|it| Minor::of(it) == here && *it != from) {
        let refuse = |advice: String| {
            let message = format!("the control plane is at {from}, not at {named}; {advice}");
            Err(ActivityError::permanent("wrong-target", message))
        };
        if named > from {
            return refuse(format!("`cluster-update --to {named}` goes there"));
        } else if here == target {
            return refuse(format!("it can't go back, so use --to {from}"));
        }
        notes.push(format!("the control plane is at {from} already, past {named}"));
    }
    let ahead = exact.iter().filter(|it| Minor::of(it) > here);
    Ok((ahead.cloned().collect(), notes))
}

/// The release that is named for the `first` hop. The cluster's list can't tell of a later one.
pub(super) fn in_own_list(
    path: &ResolvePath,
    version: &ClusterVersion,
    first: Minor,
    why: &str,
) -> Result<Option<Release>, ActivityError> {
    if let Some(later) = path.exact.iter().find(|it| Minor::of(it) != first) {
        let message = format!(
            "{why}, and the cluster's own list can't tell whether {later} can be reached; save the \
             graph where the service can be reached, and pass it with --graph FILE"
        );
        return Err(ActivityError::permanent("no-graph", message));
    }
    let Some(named) = path.exact.first() else {
        return Ok(None);
    };
    let name = named.to_string();
    let mut others = Vec::new();
    for offer in version.acceptable(&path.accept_risks) {
        if offer.version == name {
            return Ok(Some(Release { version: named.clone(), image: offer.image.clone() }));
        } else if offer.version.parse::<Version>().is_ok_and(|it| Minor::of(&it) == first) {
            others.push(offer.version.as_str());
        }
    }
    let mut conditional = version.status.conditional_updates.iter();
    let advice = match conditional.find(|it| it.release.version == name) {
        Some(update) => risks::advice(update.risks.iter()),
        None if others.is_empty() => "wait until it does, or choose another channel".to_owned(),
        None => format!("choose one of: {}", others.join(", ")),
    };
    let message = format!("the cluster does not recommend {named}; {advice}");
    Err(ActivityError::permanent("no-path", message))
}

/// An image that is given by digest may be of another release.
pub(super) fn refuse_others(exact: &[Version], hops: &[Hop]) -> Result<(), ActivityError> {
    let releases = hops.iter().filter_map(|hop| hop.release.as_ref());
    let found: Vec<String> = releases.map(|it| it.version.to_string()).collect();
    let Some(named) = exact.iter().find(|it| !found.contains(&it.to_string())) else {
        return Ok(());
    };
    let message = format!(
        "the update would install {}, and not {named}; name the same releases in all options",
        found.join(" and ")
    );
    Err(ActivityError::permanent("wrong-hops", message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::{offer, release};

    use super::*;

    #[test]
    fn the_same_releases_continue_an_update_but_never_stand_for_another_target() {
        let exact = [Version::new(4, 17, 9), Version::new(4, 18, 3)];
        for (from, hops_and_notes) in [
            ("4.16.20", Some((2, 0))),
            ("4.17.8", None),
            ("4.17.9", Some((1, 0))),
            ("4.17.11", Some((1, 1))),
            ("4.18.1", None),
            ("4.18.3", Some((0, 0))),
            ("4.18.5", None),
        ] {
            let found = still_ahead(&exact, &from.parse().unwrap(), Minor::new(4, 18));
            let found = found.ok().map(|(ahead, notes)| (ahead.len(), notes.len()));
            assert_eq!(found, hops_and_notes, "{from}");
        }
    }

    #[test]
    fn without_a_graph_only_the_first_hop_can_be_named() {
        let mut version = ClusterVersion::default();
        version.status.available_updates = Some(vec![offer("4.17.12", &[]), offer("4.17.9", &[])]);
        let find = |named: &str| {
            let path = json!({"channel": "eus-4.18", "target": "4.18", "exact": [named]});
            in_own_list(
                &serde_json::from_value(path).unwrap(),
                &version,
                Minor::new(4, 17),
                "no route",
            )
        };
        assert_eq!(find("4.17.9").unwrap(), Some(release("4.17.9")));
        assert!(find("4.17.8").unwrap_err().message.ends_with("4.17.12, 4.17.9"));
        assert_eq!(find("4.18.3").unwrap_err().code, "no-graph");
    }
}
