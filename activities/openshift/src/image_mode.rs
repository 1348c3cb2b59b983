//! Image mode: nodes that run an operating system image built on the cluster.
//!
//! Such an image belongs to a pool by the pool's name. A node reboots into another image although
//! its rendered configuration stays the same: when its pool gets a new image, and when it moves to
//! a pool with another image or none. Source: the machine-config operator's `getConfigAndBuild` and
//! `CheckNodeCandidacyForUpdate`.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::views::{
    Conditions as _, MachineConfigPool, MachineOsBuild, MachineOsConfig, Node, View as _,
};
use windlass_cluster::{CallError, Cluster, PoolName, Query, membership};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::poll;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

/// A build that takes longer has probably failed.
const LONGEST_BUILD: Duration = Duration::from_secs(60 * 60);

/// Waits while the pool's image is built, but no longer than `until`.
pub(crate) async fn await_image(
    cx: &ActivityContext<Cluster>,
    pool: &PoolName,
    until: Option<Timestamp>,
) -> Result<(), ActivityError> {
    let began = cx.now();
    let observe = || async move {
        let images = ImageMode::read_with_builds(cx.world()).await?;
        let build = images.build(pool, cx.now().since(began));
        let build = build.filter(|_| until.is_none_or(|until| cx.now() < until));
        Ok::<_, ActivityError>(Verdict::from_reasons(Vec::from_iter(build), String::new))
    };
    poll::until_met(cx, 1, &|| Box::pin(observe()))
        .await
        .map(drop)
}

/// The images that are built on a cluster, by pool.
#[derive(Debug, Default)]
pub struct ImageMode {
    configs: Vec<MachineOsConfig>,
    /// Empty unless they were asked for, and a config does not report on its own build.
    builds: Vec<MachineOsBuild>,
}

impl ImageMode {
    /// Most clusters have no images.
    pub async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        Ok(Self::of(cluster.list_if_served(&Query::default()).await?))
    }

    /// For [`Self::is_building`]. Before 4.21, only a build says whether it has ended.
    pub(crate) async fn read_with_builds(cluster: &Cluster) -> Result<Self, CallError> {
        let mut images = Self::read(cluster).await?;
        if images
            .configs
            .iter()
            .any(|it| it.unreported_build().is_some())
        {
            images.builds = cluster.list_if_served(&Query::default()).await?;
        }
        Ok(images)
    }

    fn of(configs: Vec<MachineOsConfig>) -> Self {
        Self {
            configs,
            builds: Vec::new(),
        }
    }

    fn has_unfinished_build(&self, config: &MachineOsConfig) -> bool {
        let is_newest = |build: &&MachineOsBuild| Some(build.name()) == config.unreported_build();
        let newest = self.builds.iter().find(is_newest);
        config.is_building() || newest.is_some_and(|it| it.holds("Succeeded").is_none())
    }

    fn of_pool(&self, pool: &str) -> Option<&MachineOsConfig> {
        self.configs
            .iter()
            .find(|config| config.spec.machine_config_pool.name == pool)
    }

    /// The pools outside the control plane whose nodes have such an image, or are to get one.
    pub fn pools<'a>(
        &self,
        pools: &'a [MachineConfigPool],
        nodes: &[Node],
    ) -> Vec<&'a MachineConfigPool> {
        let with_image = nodes.iter().filter_map(|node| {
            let pool = membership(node, pools.iter())?;
            let has_image = node.desired_image().is_some() || self.of_pool(pool.name()).is_some();
            (has_image && !pool.is_required_for_upgrade()).then_some((pool.name(), pool))
        });
        with_image
            .collect::<BTreeMap<_, _>>()
            .into_values()
            .collect()
    }

    /// Whether the pool's controller waits for an image. It then chooses no node.
    pub(crate) fn is_building(&self, pool: &PoolName) -> bool {
        self.build(pool, Duration::ZERO).is_some()
    }

    /// The pool's build, for a wait that has lasted this long.
    fn build(&self, pool: &PoolName, waited: Duration) -> Option<Reason> {
        let config = self
            .of_pool(pool.as_str())
            .filter(|it| self.has_unfinished_build(it))?;
        let what = format!("waits for the image of MachineOSConfig {}", config.name());
        let reason = Reason::waiting(SubjectKind::Pool.named(pool), what)
            .look("oc get machineosbuilds".to_owned());
        if waited < LONGEST_BUILD {
            return Some(reason);
        }
        let remedy = "the build may have failed; fix its cause, and have the image built again";
        Some(reason.remedy(remedy).graded(Concern::Broken))
    }

    /// Why nodes that move from one pool to another would reboot, if they would.
    pub fn reboots_on_move<'a>(
        &self,
        pools: [&str; 2],
        mut nodes: impl Iterator<Item = &'a Node>,
    ) -> Option<String> {
        const WHY: &str = "a node that changes pools is drained and reboots into another image";
        let built = pools
            .into_iter()
            .find_map(|pool| Some((pool, self.of_pool(pool)?)));
        let built = built.map(|(pool, config)| {
            format!(
                "MachineOSConfig {} builds an image for pool {pool}: {WHY}",
                config.name()
            )
        });
        built.or_else(|| {
            let node = nodes.find(|node| node.desired_image().is_some())?;
            Some(format!(
                "node {} runs an image that was built for its pool: {WHY}",
                node.name()
            ))
        })
    }

    /// The image that unpausing would reboot a pool's nodes into, despite an unchanged config.
    pub fn pending<'a>(
        &self,
        pool: &MachineConfigPool,
        mut nodes: impl Iterator<Item = &'a Node>,
    ) -> Option<String> {
        let Some(config) = self.of_pool(pool.name()) else {
            let node = nodes.find(|node| node.desired_image().is_some())?;
            return Some(format!(
                "the release's own image; node {} still has one that was built for the pool",
                node.name()
            ));
        };
        let newest = &config.status.current_image_pull_spec;
        let mut nodes = nodes.peekable();
        if nodes.peek().is_some() && config.is_building() {
            return Some(format!(
                "the image that is being built for MachineOSConfig {}",
                config.name()
            ));
        }
        nodes
            .any(|node| node.desired_image() != Some(newest))
            .then(|| format!("image {newest}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::{healthy, node};

    use super::*;

    const IMAGE: &str = "registry.example.com/os/worker@sha256:aa";

    fn built_for(pool: &str) -> MachineOsConfig {
        serde_json::from_value(json!({
            "metadata": {"name": "layered", "generation": 2, "annotations": {CURRENT: "layered-1"}},
            "spec": {"machineConfigPool": {"name": pool}},
            "status": {
                "observedGeneration": 2,
                "currentImagePullSpec": IMAGE,
                "machineOSBuild": {"name": "layered-1"},
            },
        }))
        .unwrap()
    }

    const CURRENT: &str = "machineconfiguration.openshift.io/current-machine-os-build";

    /// The workers of a healthy cluster with these images.
    fn workers(images: [Option<&str>; 2]) -> Vec<Node> {
        let mut snapshot = healthy();
        let names = ["worker-0", "worker-1"];
        for (name, image) in names.into_iter().zip(images) {
            let Some(image) = image else { continue };
            node(&mut snapshot, name, |node| {
                let annotations = node.metadata.annotations.get_or_insert_default();
                annotations.insert(
                    "machineconfiguration.openshift.io/desiredImage".to_owned(),
                    image.to_owned(),
                );
            });
        }
        names
            .iter()
            .map(|name| (*snapshot.nodes[*name]).clone())
            .collect()
    }

    /// upstream: image-mode-by-pool-name
    #[test]
    fn an_unpaused_pool_reboots_nothing_only_if_every_node_has_the_newest_image() {
        let snapshot = healthy();
        let check =
            |configs: Vec<MachineOsConfig>, images: [Option<&str>; 2], expect: Option<&str>| {
                let worker = snapshot.pool(&"worker".into()).unwrap();
                let pending = ImageMode::of(configs).pending(worker, workers(images).iter());
                assert_eq!(pending.as_deref(), expect);
            };
        let changed = |edit: fn(&mut MachineOsConfig)| {
            let mut config = built_for("worker");
            edit(&mut config);
            vec![config]
        };
        let both = [Some(IMAGE); 2];
        let building = "the image that is being built for MachineOSConfig layered";
        check(Vec::new(), [None; 2], None);
        check(vec![built_for("infra")], [None; 2], None);
        check(vec![built_for("worker")], both, None);
        check(
            vec![built_for("worker")],
            [Some(IMAGE), Some("old")],
            Some("image registry.example.com/os/worker@sha256:aa"),
        );
        check(
            vec![built_for("worker")],
            [None; 2],
            Some("image registry.example.com/os/worker@sha256:aa"),
        );
        check(
            changed(|config| config.metadata.generation = Some(3)),
            both,
            Some(building),
        );
        let newer = |config: &mut MachineOsConfig| {
            config.metadata.annotations =
                Some([(CURRENT.to_owned(), "layered-2".to_owned())].into());
        };
        check(changed(newer), both, Some(building));
        check(
            changed(|config| config.status.current_image_pull_spec.clear()),
            [None; 2],
            Some(building),
        );
        let plain =
            "the release's own image; node worker-0 still has one that was built for the pool";
        check(Vec::new(), both, Some(plain));
    }

    /// upstream: image-mode-by-pool-name
    #[test]
    fn a_node_changes_pools_without_a_reboot_only_if_neither_has_an_image() {
        let check =
            |configs: Vec<MachineOsConfig>, images: [Option<&str>; 2], expect: Option<&str>| {
                let why = ImageMode::of(configs)
                    .reboots_on_move(["worker", "workerpool-canary"], workers(images).iter());
                assert_eq!(
                    why.as_deref().and_then(|why| why.split(": ").next()),
                    expect
                );
            };
        check(vec![built_for("infra")], [None; 2], None);
        check(
            vec![built_for("worker")],
            [None; 2],
            Some("MachineOSConfig layered builds an image for pool worker"),
        );
        check(
            vec![built_for("workerpool-canary")],
            [None; 2],
            Some("MachineOSConfig layered builds an image for pool workerpool-canary"),
        );
        check(
            Vec::new(),
            [None, Some(IMAGE)],
            Some("node worker-1 runs an image that was built for its pool"),
        );
    }

    #[test]
    fn a_round_waits_for_its_own_pools_build_and_calls_a_person_after_an_hour() {
        let mut building = built_for("worker");
        building.status.current_image_pull_spec.clear();
        let images = ImageMode::of(vec![building, built_for("infra")]);
        for (pool, minutes, concern) in [
            ("worker", 59, Some(Concern::Waiting)),
            ("worker", 60, Some(Concern::Broken)),
            ("infra", 60, None),
            ("master", 60, None),
        ] {
            let build = images.build(&PoolName::new(pool), Duration::from_secs(minutes * 60));
            assert_eq!(build.map(|it| it.concern), concern, "{pool}");
        }
    }

    #[test]
    fn a_pool_has_an_image_if_its_config_or_a_node_says_so() {
        let pools = [healthy().pool(&"worker".into()).unwrap().clone()];
        for (configs, images, count) in [
            (vec![built_for("infra")], [None; 2], 0),
            (vec![built_for("worker")], [None; 2], 1),
            (Vec::new(), [None, Some(IMAGE)], 1),
        ] {
            let found = ImageMode::of(configs).pools(&pools, &workers(images));
            assert_eq!(found.len(), count, "{images:?}");
        }
    }

    /// upstream: image-mode-build-under-way
    #[test]
    fn before_4_21_the_newest_build_says_whether_it_has_ended() {
        for (name, condition, is_building) in [
            ("layered-1", "Building", true),
            ("layered-1", "Failed", true),
            ("layered-1", "Succeeded", false),
            ("layered-0", "Failed", false),
        ] {
            let mut config = built_for("worker");
            config.status.build = None;
            let build = json!({"metadata": {"name": name},
                "status": {"conditions": [{"type": condition, "status": "True"}]}});
            let images = ImageMode {
                configs: vec![config],
                builds: vec![serde_json::from_value(build).unwrap()],
            };
            let found = images.is_building(&PoolName::new("worker"));
            assert_eq!(found, is_building, "{name} {condition}");
        }
    }
}
