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
use windlass_cluster::{CallError, Cluster, PoolName, Query, RenderedConfig, membership};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, PoolImage, Reason, Verdict};
use windlass_common::poll;
use windlass_engine::{ActivityContext, ActivityError};

/// A build that takes longer has probably failed.
const LONGEST_BUILD: Duration = Duration::from_hours(1);

/// Waits while the image of the pool's `target` is built. It also ends if the pool gets another
/// target.
pub(crate) async fn await_image(
    cx: &ActivityContext<Cluster>,
    pool: &PoolName,
    target: &RenderedConfig,
) -> Result<(), ActivityError> {
    let began = cx.now();
    let observe = || async move {
        let images = ImageMode::read_with_builds(cx.world(), pool).await?;
        let found: Option<MachineConfigPool> = cx.world().get(None, pool.as_str()).await?;
        let is_awaited = found.is_some_and(|it| it.spec.configuration.name == target.as_str());
        let build = images.awaited_build(pool, target, cx.now().since(began));
        let reasons = Vec::from_iter(build.filter(|_| is_awaited));
        Ok::<_, ActivityError>(Verdict::from_reasons(reasons, String::new))
    };
    poll::until_met(cx, 1, &|| Box::pin(observe())).await.map(drop)
}

/// The image that a round gives the pool's nodes together with `target`.
pub(crate) async fn read_image(
    cluster: &Cluster,
    pool: &PoolName,
    target: &RenderedConfig,
) -> Result<PoolImage, CallError> {
    let images = ImageMode::read_with_builds(cluster, pool).await?;
    Ok(images.image(pool, target))
}

/// The images that are built on a cluster, by pool.
#[derive(Debug, Default)]
pub struct ImageMode {
    configs: Vec<MachineOsConfig>,
    /// Empty unless they were asked for.
    builds: Vec<MachineOsBuild>,
}

impl ImageMode {
    /// Most clusters have no images.
    pub async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        Ok(Self::of(cluster.list_if_served(&Query::default()).await?))
    }

    async fn read_with_builds(cluster: &Cluster, pool: &PoolName) -> Result<Self, CallError> {
        let mut images = Self::read(cluster).await?;
        if images.of_pool(pool.as_str()).is_some() {
            images.builds = cluster.list(&Query::default()).await?;
        }
        Ok(images)
    }

    fn of(configs: Vec<MachineOsConfig>) -> Self {
        Self { configs, builds: Vec::new() }
    }

    /// The builds for a configuration: the config's newest build if that is one, and else all.
    fn builds_for(
        &self,
        config: &MachineOsConfig,
        target: &RenderedConfig,
    ) -> Vec<&MachineOsBuild> {
        let mut builds: Vec<&MachineOsBuild> = self.builds.iter().collect();
        builds.retain(|it| it.spec.machine_config.name == target.as_str());
        let newest = builds.iter().find(|it| Some(it.name()) == config.newest_build());
        newest.map(|it| vec![*it]).unwrap_or(builds)
    }

    fn of_pool(&self, pool: &str) -> Option<&MachineOsConfig> {
        self.configs.iter().find(|config| config.spec.machine_config_pool.name == pool)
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
        with_image.collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// A config names its last image until the next is built. So that image belongs to `target` only
    /// if a build for `target` has made it. upstream: image-mode-build-under-way
    fn image(&self, pool: &PoolName, target: &RenderedConfig) -> PoolImage {
        let Some(config) = self.of_pool(pool.as_str()) else {
            return PoolImage::Release;
        };
        let image = &config.status.current_image_pull_spec;
        let has_made_it = |build: &MachineOsBuild| {
            build.holds("Succeeded").is_some() && build.status.digested_image_push_spec == *image
        };
        if !config.is_building() && self.builds_for(config, target).into_iter().any(has_made_it) {
            PoolImage::Built(image.clone())
        } else {
            PoolImage::Pending
        }
    }

    /// The build that `target` lacks, for a wait that has lasted this long.
    fn awaited_build(
        &self,
        pool: &PoolName,
        target: &RenderedConfig,
        waited: Duration,
    ) -> Option<Reason> {
        let config = self.of_pool(pool.as_str());
        let config = config.filter(|_| self.image(pool, target) == PoolImage::Pending)?;
        let what = format!("waits for the image of MachineOSConfig {}", config.name());
        let reason = Reason::waiting(SubjectKind::Pool.named(pool), what)
            .look("oc get machineosbuilds".to_owned());
        let failure = match self.builds_for(config, target).as_slice() {
            [build] if build.holds("Failed").is_some() => format!("build {} has", build.name()),
            _ if waited >= LONGEST_BUILD => "the build may have".to_owned(),
            _ => return Some(reason),
        };
        let remedy = format!("{failure} failed; fix its cause, and have the image built again");
        Some(reason.remedy(remedy).graded(Concern::Broken))
    }

    /// Why nodes that move from one pool to another would reboot, if they would.
    pub fn reboots_on_move<'a>(
        &self,
        pools: [&str; 2],
        mut nodes: impl Iterator<Item = &'a Node>,
    ) -> Option<String> {
        const WHY: &str = "a node that changes pools is drained and reboots into another image";
        let built = pools.into_iter().find_map(|pool| Some((pool, self.of_pool(pool)?)));
        let built = built.map(|(pool, config)| {
            format!("MachineOSConfig {} builds an image for pool {pool}: {WHY}", config.name())
        });
        built.or_else(|| {
            let node = nodes.find(|node| node.desired_image().is_some())?;
            Some(format!("node {} runs an image that was built for its pool: {WHY}", node.name()))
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
        nodes.any(|node| node.desired_image() != Some(newest)).then(|| format!("image {newest}"))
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
        names.iter().map(|name| (*snapshot.nodes[*name]).clone()).collect()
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
        check(changed(|config| config.metadata.generation = Some(3)), both, Some(building));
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
                assert_eq!(why.as_deref().and_then(|why| why.split(": ").next()), expect);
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
    fn an_image_belongs_to_a_target_only_once_a_build_for_that_has_made_it() {
        use Concern::{Broken, Waiting};
        // The config names `layered-1` as its newest build, and `IMAGE` as its image.
        for (builds, minutes, awaited) in [
            (vec![("layered-1", "new", "Succeeded", IMAGE)], 60, None),
            (vec![("layered-0", "new", "Succeeded", IMAGE)], 60, None),
            (vec![("layered-1", "old", "Succeeded", IMAGE)], 59, Some(Waiting)),
            (vec![("layered-1", "old", "Succeeded", IMAGE)], 60, Some(Broken)),
            (vec![("layered-1", "new", "Succeeded", "newer")], 0, Some(Waiting)),
            (vec![("layered-1", "new", "Failed", "")], 0, Some(Broken)),
            (
                vec![
                    ("layered-0", "new", "Succeeded", IMAGE),
                    ("layered-1", "new", "Building", ""),
                ],
                0,
                Some(Waiting),
            ),
        ] {
            let build = |(name, config, condition, image): &(&str, &str, &str, &str)| {
                let status = json!({"digestedImagePushSpec": image,
                    "conditions": [{"type": condition, "status": "True"}]});
                let spec = json!({"machineConfig": {"name": config}});
                let build = json!({"metadata": {"name": name}, "spec": spec, "status": status});
                serde_json::from_value(build).unwrap()
            };
            let images = ImageMode {
                configs: vec![built_for("worker")],
                builds: builds.iter().map(build).collect(),
            };
            let (worker, target) = ("worker".into(), "new".into());
            let image = match awaited {
                None => PoolImage::Built(IMAGE.to_owned()),
                Some(_) => PoolImage::Pending,
            };
            assert_eq!(images.image(&worker, &target), image, "{builds:?}");
            let found = images.awaited_build(&worker, &target, Duration::from_secs(minutes * 60));
            assert_eq!(found.map(|it| it.concern), awaited, "{builds:?}");
            assert_eq!(images.image(&"infra".into(), &target), PoolImage::Release);
        }
    }
}
