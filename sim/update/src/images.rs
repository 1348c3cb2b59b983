//! Builds OS images for pools in image mode, even while they are paused.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{
    MACHINECONFIGPOOLS, MACHINEOSBUILDS, MACHINEOSCONFIGS,
};
use windlass_sim_common::world::image_mode::{NAMES_BUILD_FROM, build_name, os_build, succeed};
use windlass_sim_common::world::json::{annotate, name, text};
use windlass_sim_common::world::operators::ordinal_of;
use windlass_sim_common::world::pools::mco;

/// Seconds that a build takes.
const BUILD_SECONDS: std::ops::Range<u64> = 480..900;

pub struct Images {
    rng: Rng,
    /// End times of running builds.
    running: BTreeMap<String, DateTime<Utc>>,
}

impl Images {
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            running: BTreeMap::new(),
        }
    }
}

impl Controller for Images {
    fn name(&self) -> &'static str {
        "images"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&MACHINEOSCONFIGS) || change_set.of(&MACHINECONFIGPOOLS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let configs = cx.store.list(&MACHINEOSCONFIGS);
        for config in &configs {
            let Some(pool) = cx.store.get(
                &MACHINECONFIGPOOLS,
                None,
                text(config, "/spec/machineConfigPool/name"),
            ) else {
                continue;
            };
            let rendered = text(&pool, "/spec/configuration/name");
            let build = build_name(config, rendered);
            let minor = ordinal_of(cx.store, "machine-config");
            let generation = config["metadata"]["generation"].clone();
            match cx.store.get(&MACHINEOSBUILDS, None, &build) {
                None if !rendered.is_empty() => {
                    cx.create(
                        &MACHINEOSBUILDS,
                        os_build(config, rendered, &rfc3339(cx.now)),
                    );
                    cx.modify(&MACHINEOSCONFIGS, None, name(config), |stored| {
                        annotate(stored, &mco("current-machine-os-build"), &build);
                        if minor >= NAMES_BUILD_FROM {
                            stored["status"]["observedGeneration"] = generation;
                        }
                    });
                    self.running
                        .insert(build, cx.in_seconds(self.rng.range(BUILD_SECONDS)));
                }
                Some(object) if self.running.get(&build).is_some_and(|at| *at <= cx.now) => {
                    self.running.remove(&build);
                    let mut config = (**config).clone();
                    let mut done = (*object).clone();
                    succeed(&mut config, &mut done, &rfc3339(cx.now), minor);
                    config["status"]["observedGeneration"] = generation;
                    cx.modify(&MACHINEOSBUILDS, None, &build, |build| *build = done);
                    cx.modify(&MACHINEOSCONFIGS, None, name(&config), |stored| {
                        stored["status"] = config["status"].clone();
                        stored["metadata"]["annotations"] =
                            config["metadata"]["annotations"].clone();
                    });
                }
                _ => {}
            }
        }
        // Drop builds for configs that their pool no longer wants.
        let wanted = |build: &String| {
            configs
                .iter()
                .any(|config| build.starts_with(&format!("{}-", name(config))))
        };
        self.running
            .retain(|build, at| wanted(build) && *at > cx.now);
        self.running
            .values()
            .fold(None, |due, at| earlier(due, Some(*at)))
    }
}
