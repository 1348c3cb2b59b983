//! Builds OS images for pools in image mode, even while they are paused.
//!
//! A build begins a while after its pool has a new target. Until it has succeeded, the
//! MachineOSConfig names the image of the old target.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::{Controller, ReconcileContext};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::scenario::WorldFault;
use windlass_sim_common::store::resources::{
    MACHINECONFIGPOOLS, MACHINEOSBUILDS, MACHINEOSCONFIGS,
};
use windlass_sim_common::world::image_mode::{
    NAMES_BUILD_FROM, build_name, fail, os_build, publish, succeed,
};
use windlass_sim_common::world::json::{annotate, condition_is, has_annotation, name, put, text};
use windlass_sim_common::world::operators::ordinal_of;
use windlass_sim_common::world::pools::mco;

/// Seconds from a new target to its MachineOSBuild.
const GAP_SECONDS: std::ops::Range<u64> = 20..60;
/// Seconds that a build takes.
const BUILD_SECONDS: std::ops::Range<u64> = 480..900;

pub struct Images {
    rng: Rng,
    /// By build: when it begins, or if it has begun, when it ends.
    due: BTreeMap<String, DateTime<Utc>>,
}

impl Images {
    pub fn new(rng: Rng) -> Self {
        Self { rng, due: BTreeMap::new() }
    }

    /// Takes the next step towards the image for a pool's target.
    fn advance(&mut self, cx: &ReconcileContext<'_>, config: &Value, rendered: &str, build: &str) {
        let minor = ordinal_of(cx.store, "machine-config");
        let generation = &config["metadata"]["generation"];
        if has_annotation(config, &mco("rebuild")) {
            cx.delete(&MACHINEOSBUILDS, None, build);
            self.due.insert(build.to_owned(), cx.now);
            cx.modify(&MACHINEOSCONFIGS, None, name(config), |stored| {
                let annotations = &mut stored["metadata"]["annotations"];
                put(annotations, &mco("rebuild"), Value::Null);
            });
        }
        let Some(mut object) = cx.store.get(&MACHINEOSBUILDS, None, build) else {
            if self.may_begin(cx, build) {
                let object = os_build(config, rendered, &rfc3339(cx.now));
                cx.create(&MACHINEOSBUILDS, object);
                cx.modify(&MACHINEOSCONFIGS, None, name(config), |stored| {
                    annotate(stored, &mco("current-machine-os-build"), build);
                    if minor >= NAMES_BUILD_FROM {
                        stored["status"]["observedGeneration"] = generation.clone();
                    }
                });
                let end = cx.in_seconds(self.rng.range(BUILD_SECONDS));
                self.due.insert(build.to_owned(), end);
            }
            return;
        };
        let has_ended = self.due.get(build).is_some_and(|at| *at <= cx.now);
        if has_ended {
            self.due.remove(build);
            object = end(cx, config, build).unwrap_or(object);
        }
        // A pool that goes back to an earlier target gets the image that was built for it.
        let image = text(&object, "/status/digestedImagePushSpec");
        if !image.is_empty() && (has_ended || image != text(config, "/status/currentImagePullSpec"))
        {
            cx.modify(&MACHINEOSCONFIGS, None, name(config), |stored| {
                publish(stored, &object, minor);
                stored["status"]["observedGeneration"] = generation.clone();
            });
        }
    }

    fn may_begin(&mut self, cx: &ReconcileContext<'_>, build: &str) -> bool {
        let due = self.due.entry(build.to_owned());
        let due = due.or_insert_with(|| cx.in_seconds(self.rng.range(GAP_SECONDS)));
        let delays = |fault: &WorldFault| matches!(fault, WorldFault::BuildsDelayed { .. });
        *due <= cx.now && !cx.shared.faults.log.strikes(delays)
    }
}

fn end(cx: &ReconcileContext<'_>, config: &Value, build: &str) -> Option<Arc<Value>> {
    let fails = |fault: &WorldFault| matches!(fault, WorldFault::BuildsFail { .. });
    let has_failed = cx.shared.faults.log.strikes(fails);
    cx.modify(&MACHINEOSBUILDS, None, build, |build| {
        if has_failed {
            fail(build, &rfc3339(cx.now));
        } else {
            succeed(config, build, &rfc3339(cx.now));
            make_digest_unique(build);
        }
    })
}

/// Builds are not reproducible, so a rebuild from the same inputs has another digest.
fn make_digest_unique(build: &mut Value) {
    let image = text(build, "/status/digestedImagePushSpec");
    let repository = image.split_once('@').map_or(image, |(before, _)| before);
    let digest = blake3::hash(text(build, "/metadata/uid").as_bytes()).to_hex();
    build["status"]["digestedImagePushSpec"] = format!("{repository}@sha256:{digest}").into();
}

impl Controller for Images {
    fn name(&self) -> &'static str {
        "images"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        [&MACHINEOSCONFIGS, &MACHINEOSBUILDS, &MACHINECONFIGPOOLS].iter().any(|r| change_set.of(r))
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let configs = cx.store.list(&MACHINEOSCONFIGS);
        let mut wanted = vec![];
        for config in &configs {
            let pool = text(config, "/spec/machineConfigPool/name");
            let pool = cx.store.get(&MACHINECONFIGPOOLS, None, pool);
            let pool = pool.unwrap_or_default();
            let rendered = text(&pool, "/spec/configuration/name");
            if !rendered.is_empty() {
                let build = build_name(config, rendered);
                self.advance(cx, config, rendered, &build);
                wanted.push(build);
            }
        }
        // Of the other builds, only the successful ones stay, and only as long as their config.
        for build in cx.store.list(&MACHINEOSBUILDS) {
            let owner = text(&build, "/spec/machineOSConfig/name");
            let is_kept = condition_is(&build, "Succeeded", "True")
                && configs.iter().any(|config| name(config) == owner);
            if !is_kept && wanted.iter().all(|it| it != name(&build)) {
                cx.delete(&MACHINEOSBUILDS, None, name(&build));
            }
        }
        self.due.retain(|build, _| wanted.contains(build));
        self.due.values().copied().filter(|at| *at > cx.now).min()
    }
}
