//! All workflows, and the registry that follows from their declarations.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::{Arc, LazyLock};

use windlass_activities::card::Card;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::fleet::NoFleet;
use windlass_activities::hosted::recheck::FindHostedObstacles;
use windlass_activities::mirror::FindRuleObstacles;
use windlass_activities::network::recheck::FindMigrationObstacles;
use windlass_activities::openshift::recheck::{RecheckTurns, is_recheck};
use windlass_activities::ovn_central::recheck::FindCentralObstacles;
use windlass_activities::preflight::{Preflight, RunActivities};
use windlass_activities::update::recheck::FindUpdateObstacles;
use windlass_activities::vsphere::FindHardwareObstacles;
use windlass_activities::windows::ClocksAgree;
use windlass_cluster::Cluster;
use windlass_engine::{Json, Registry};

use crate::activities::Activities;
use crate::declaration::Declaration;
use crate::fleet::{FLEET, FleetInput};
use crate::local::LocalUse;
use crate::options::Options;
use crate::{fleet, hosted, kuryr, mirror, network, ovn_central, update, vsphere, watch};

/// The workflows that users can start, sorted by name.
pub static CATALOGUE: &[&Declaration] = &[
    &update::CLUSTER_UPDATE,
    &update::EUS_UPDATE,
    &hosted::backup::HOSTED_BACKUP,
    &hosted::config::HOSTED_CONFIG,
    &hosted::etcd_replace::HOSTED_ETCD_REPLACE,
    &hosted::etcd_restore::HOSTED_ETCD_RESTORE,
    &hosted::relocate::HOSTED_MOVE,
    &hosted::pool_replace::HOSTED_POOL_REPLACE,
    &hosted::restart::HOSTED_RESTART,
    &hosted::restore::HOSTED_RESTORE,
    &hosted::update::HOSTED_UPDATE,
    &kuryr::KURYR_TO_OVN,
    &ovn_central::OVN_CENTRAL_ADD,
    &ovn_central::OVN_CENTRAL_REMOVE,
    &ovn_central::OVN_CENTRAL_REPLACE,
    &network::OVN_TO_SDN,
    &mirror::RELEASE_MIRROR,
    &network::SDN_TO_OVN,
    &vsphere::VSPHERE_HARDWARE,
];

/// These have no plan. A watch has its own command, and the drill is for recorded runs and tests.
static UNLISTED: &[&Declaration] = &[&update::CANARY_DRILL, &watch::WATCH];

/// The workflow of this name in the [`CATALOGUE`].
pub fn declaration_of(workflow: &str) -> Option<&'static Declaration> {
    CATALOGUE.iter().copied().find(|known| known.name == workflow)
}

/// Whether a cluster shows by itself that the workflow has nothing to do there.
pub fn has_goal(workflow: &str) -> bool {
    declaration_of(workflow).is_some_and(|known| known.goal.is_some())
}

/// Whether the workflow repeats its preflight.
pub fn has_rechecks(workflow: &str) -> bool {
    declaration_of(workflow).is_some_and(|known| known.cards().any(|card| is_recheck(card.name())))
}

/// The options in a run's input; `None` if this build does not know the workflow, or can't read it.
pub fn options_of(workflow: &str, input: &Json) -> Option<Options> {
    let declaration = declarations().find(|known| known.name == workflow)?;
    (declaration.options)(input).ok()
}

/// What a run's input does on the local machine. Runs and contacts nothing.
pub fn local_use_of(workflow: &str, input: &Json) -> LocalUse {
    if let Some(options) = options_of(workflow, input) {
        return options.local;
    }
    let mut found = LocalUse::default();
    match input.to::<FleetInput>() {
        Ok(fleet) if workflow == FLEET => {
            for (_, member) in fleet.members() {
                found.extend(local_use_of(&fleet.workflow, &member.input));
            }
        }
        // Another version may drive it later.
        Ok(_) | Err(_) => found.add(format!(
            "whatever this input of {workflow} names, which this version can't read: {input}"
        )),
    }
    found
}

/// Enough writes to use up the rate limit on a slow link. Another request then waits four seconds.
const WRITES_AT_ONCE: NonZeroU16 = NonZeroU16::new(20).expect("it is not zero");

/// Registers every workflow and the activities they use, which work on `cluster`. A fleet only
/// replays in this registry; see [`fleet::register`].
pub fn register(registry: Registry, cluster: &Arc<Cluster>) -> Registry {
    register_with_turns(registry, cluster, &RecheckTurns::default())
}

/// The same for one of several clusters, whose rechecks take turns.
pub fn register_with_turns(
    mut registry: Registry,
    cluster: &Arc<Cluster>,
    turns: &RecheckTurns,
) -> Registry {
    for card in cards().values() {
        let name = card.name();
        let activities = || CHECKED_ACTIVITIES[name].clone();
        registry = if is_preflight(card) {
            Preflight::register(registry, cluster, activities())
        } else if name == FindUpdateObstacles::NAME.as_str() {
            FindUpdateObstacles::register(registry, cluster, activities(), turns.clone())
        } else if name == FindMigrationObstacles::NAME.as_str() {
            FindMigrationObstacles::register(registry, cluster, activities(), turns.clone())
        } else if name == FindHardwareObstacles::NAME.as_str() {
            FindHardwareObstacles::register(registry, cluster, activities(), turns.clone())
        } else if name == FindRuleObstacles::NAME.as_str() {
            FindRuleObstacles::register(registry, cluster, activities(), turns.clone())
        } else if name == FindHostedObstacles::NAME.as_str() {
            FindHostedObstacles::register(registry, cluster, activities(), turns.clone())
        } else if name == FindCentralObstacles::NAME.as_str() {
            FindCentralObstacles::register(registry, cluster, activities(), turns.clone())
        } else {
            card.register(registry, cluster)
        };
    }
    registry = registry.permit(ClocksAgree(cluster.clone()));
    registry = registry.writes_at_once(WRITES_AT_ONCE);
    registry = fleet::register(registry, Arc::new(NoFleet));
    declarations()
        .fold(registry.scrubbing(), |registry, workflow| (workflow.register)(workflow, registry))
}

/// Every declared activity, by name.
pub fn cards() -> &'static BTreeMap<&'static str, Card> {
    &CARDS
}

static CARDS: LazyLock<BTreeMap<&'static str, Card>> = LazyLock::new(|| {
    declarations().flat_map(Declaration::cards).map(|card| (card.name(), card)).collect()
});

/// By the name of the activity that checks their permissions.
static CHECKED_ACTIVITIES: LazyLock<BTreeMap<&'static str, Arc<RunActivities>>> =
    LazyLock::new(|| {
        cards()
            .values()
            .filter(|card| is_preflight(card) || is_recheck(card.name()))
            .map(|card| (card.name(), Arc::new(activities_checked_by(card.name()))))
            .collect()
    });

pub(crate) fn declarations() -> impl Iterator<Item = &'static Declaration> {
    CATALOGUE.iter().chain(UNLISTED).copied()
}

fn is_preflight(card: &Card) -> bool {
    card.name() == Preflight::NAME.as_str()
}

/// A check's input does not name its workflow, so it checks for all workflows that run it.
fn activities_checked_by(check: &str) -> RunActivities {
    let workflows =
        declarations().filter(|workflow| workflow.cards().any(|card| card.name() == check));
    let required = workflows
        .flat_map(Declaration::groups)
        .filter(|group| matches!(group, Activities::Always(_)));
    RunActivities {
        required: required.flat_map(Activities::cards).collect(),
        known: cards().values().copied().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: the preflight blocks a login for lacking a permission that its run may never use.
    #[test]
    fn the_preflight_requires_only_what_every_update_needs() {
        let permissions: Vec<_> = activities_checked_by(Preflight::NAME.as_str())
            .required
            .iter()
            .flat_map(Card::permissions)
            .collect();
        let patches = |resource| {
            permissions.iter().any(|one| one.verb == "patch" && one.resource == resource)
        };
        assert!(
            ["clusterversions", "machineconfigpools", "machinehealthchecks", "nodes"]
                .into_iter()
                .all(patches)
        );
        assert!(!["cloudcredentials", "nodehealthchecks"].into_iter().any(patches));
    }
}
