//! Pulls the images of the next releases ahead of their window, with PinnedImageSets. Creating and
//! deleting a set reloads CRI-O; it renders no configuration, so no node drains or reboots.
//!
//! upstream: pinned-images-no-reboot

mod images;
mod wait;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, PinnedImageSet, View};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_engine::{ActivityContext, ActivityError};

pub use wait::AwaitImages;

use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::helper_pod::delete_release_pods;
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{LIST_POOLS, MACHINE_CONFIG, Permission, on};
use windlass_common::release::Release;
use windlass_common::windows::FindWindow;
use windlass_openshift::preflight::table::options::PREPULL;
use windlass_openshift::preflight::{CheckVerdict, PlanFindings};

/// Our sets, and the roles by which pools select them.
const SETS: [(&str, &str); 2] = [("windlass-master", "master"), ("windlass-worker", "worker")];
const ROLE: &str = "machineconfiguration.openshift.io/role";

/// For reading the lists of all releases.
const READ_LIMIT: Duration = minutes(10);
const PAUSE: Duration = Duration::from_secs(5);
/// How long the pools get to let go of the sets.
pub const UNPIN_TIME: Duration = minutes(2);

const LIST_SETS: Permission = on("list", MACHINE_CONFIG, "pinnedimagesets");
const DELETE_SETS: [Permission; 2] = [
    on("delete", MACHINE_CONFIG, "pinnedimagesets").named(SETS[0].0),
    on("delete", MACHINE_CONFIG, "pinnedimagesets").named(SETS[1].0),
];

/// How a person removes what [`PinImages`] creates.
pub const UNPIN_BY_HAND: &str = "oc delete pinnedimageset windlass-master windlass-worker; oc -n \
     windlass delete pod -l windlass.dev/release-images";

pub fn is_ours(set: &str) -> bool {
    SETS.iter().any(|(name, _)| *name == set)
}

fn has_our_set(pool: &MachineConfigPool) -> bool {
    pool.spec.pinned_image_sets.iter().any(|set| is_ours(&set.name))
}

async fn delete<K: View>(cluster: &Cluster, object: &K) -> Result<(), CallError> {
    let namespace = object.meta().namespace.as_deref();
    match cluster.delete::<K>(namespace, object.name(), object.uid_text()).await {
        Err(error) if error.is_not_found() => Ok(()),
        outcome => outcome,
    }
}

/// Finds out whether the cluster has PinnedImageSets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindPinning {}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pinning {
    pub is_served: bool,
    pub findings: PlanFindings,
}

impl ClusterActivity for FindPinning {
    card!("find-pinning", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|found: &mut Pinning| &mut found.findings);
    type Output = Pinning;

    fn summary(&self) -> String {
        "check whether the cluster has PinnedImageSets".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_SETS]
    }

    /// upstream: pinned-images-set
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Pinning, ActivityError> {
        let is_served = match cx.world().list::<PinnedImageSet>(&Query::default()).await {
            Err(error) if error.is_not_found() => false,
            // The check of the role names what is missing.
            Err(error) if error.is_forbidden() => true,
            listed => listed.map(|_| true)?,
        };
        let text = "--prepull: this cluster has no PinnedImageSets, which came with 4.20; no \
             images are pulled ahead of a hop that starts without them";
        let warning = PREPULL.line(CheckVerdict::Warn, text.to_owned());
        Ok(Pinning {
            is_served,
            findings: PlanFindings::of(Vec::from_iter((!is_served).then_some(warning))),
        })
    }
}

/// Creates the sets. Returns false if the window is too near for that.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PinImages {
    /// In the order of their hops.
    pub releases: Vec<Release>,
    /// The hop's window; `None` without windows.
    pub window: Option<FindWindow>,
}

impl ClusterActivity for PinImages {
    card!("pin-images", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["window.step"];
    type Output = bool;

    fn summary(&self) -> String {
        let titles: Vec<String> = self.releases.iter().map(Release::title).collect();
        format!("pull the images of {} onto the nodes", titles.join(" and "))
    }

    fn requests(&self) -> Vec<String> {
        let path = PinnedImageSet::RESOURCE.path(None);
        let sets = SETS
            .map(|(name, _)| format!("POST {path} {name}, with the images that its nodes need"));
        [images::requests().as_slice(), &sets].concat()
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    fn permissions() -> Vec<Permission> {
        let create = on("create", MACHINE_CONFIG, "pinnedimagesets");
        [images::READ_LISTS, &DELETE_SETS, &[LIST_SETS, create]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        // Ahead of a window it takes none of its time.
        if self.window.is_some() { Spread::ZERO } else { Spread::POD_ROLLOUT }
    }

    fn limits(&self) -> ActivityOptions {
        slow(READ_LIMIT + minutes(2))
    }

    /// upstream: pinned-images-set
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        if let Some(window) = self.window
            && window.run(cx.clone()).await?.begin_at < cx.now().plus(READ_LIMIT * 2)
        {
            return Ok(false);
        }
        let cluster = cx.world();
        let needed = images::needed(&cx, &self.releases).await?;
        let existing: Vec<PinnedImageSet> = cluster.list(&Query::default()).await?;
        for ((name, role), images) in SETS.into_iter().zip(needed) {
            if let Some(set) = existing.iter().find(|set| set.name() == name) {
                if set.spec.pinned_images.iter().map(|it| &it.name).eq(&images) {
                    continue;
                }
                delete(cluster, set).await?;
            }
            // A set must not be empty.
            if images.is_empty() {
                continue;
            }
            let images: Vec<_> = images.iter().map(|image| json!({"name": image})).collect();
            let set = json!({
                "apiVersion": PinnedImageSet::RESOURCE.api_version,
                "kind": "PinnedImageSet",
                "metadata": {"name": name, "labels": {ROLE: role}},
                "spec": {"pinnedImages": images},
            });
            cluster.create::<PinnedImageSet>(None, &set).await?;
        }
        Ok(true)
    }
}

/// Deletes the sets. Their images stay on the nodes until the kubelet needs the room.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnpinImages {}

impl ClusterActivity for UnpinImages {
    card!("unpin-images", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "unpin the images, which stay on the nodes".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let path = PinnedImageSet::RESOURCE.path(None);
        SETS.map(|(name, _)| format!("DELETE {path}/{name} with its uid")).to_vec()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        [images::DELETE_PODS, &DELETE_SETS, &[LIST_SETS, LIST_POOLS]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(UNPIN_TIME * 2)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let sets: Vec<PinnedImageSet> = cluster.list_if_served(&Query::default()).await?;
        for set in sets.iter().filter(|set| is_ours(set.name())) {
            delete(cluster, set).await?;
        }
        delete_release_pods(cluster).await?;
        // A pool that takes longer is a matter for the next health check.
        poll::until(&cx, PAUSE, Limit::After(UNPIN_TIME), || async {
            let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
            let is_held = |pool| has_our_set(pool) || wait::degraded_by_pull(pool).is_some();
            if !pools.iter().any(is_held) {
                return Ok(Look::Done(()));
            }
            Ok(Look::Silent { at_limit: Ok(()) })
        })
        .await
    }
}
