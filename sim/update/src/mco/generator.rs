//! The controller that generates machine configs with kubelet settings. It visits all pools only
//! when it starts, so a pool that is created later has none until the next restart.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::{ReconcileContext, earlier};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{KUBELETCONFIGS, MACHINECONFIGS};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{annotate, annotation, label, name};
use windlass_sim_common::world::kubelets::{GENERATED, defaults, requested};
use windlass_sim_common::world::render::{GENERATED_BY, ROLE, controller_version};

use super::sync::SYNC_DELAY;
use super::{configs, settings};

/// Seconds by which a new release's generator may start later than its renderer.
const LATE_SECONDS: std::ops::Range<u64> = 5..16;

pub(super) struct Generator {
    rng: Rng,
    /// The release that it runs, once that is no longer the installed one.
    release: Option<String>,
    starts_at: Option<DateTime<Utc>>,
    /// When the node controller sees that rendering works again.
    recovers_at: Option<DateTime<Utc>>,
}

impl Generator {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, release: None, starts_at: None, recovers_at: None }
    }

    pub(super) fn restart(&mut self, now: DateTime<Utc>) {
        self.starts_at.get_or_insert(now);
    }

    pub(super) fn due(&self) -> Option<DateTime<Utc>> {
        earlier(self.starts_at, self.recovers_at)
    }

    /// Whether pools still show the `Degraded` of a late start.
    pub(super) fn is_recovering(&self) -> bool {
        self.recovers_at.is_some()
    }

    /// Generates what is due; returns whether the pools have just recovered.
    pub(super) fn step(
        &mut self,
        cx: &ReconcileContext<'_>,
        pools: &[Arc<Value>],
        release: &Release,
    ) -> bool {
        let shape = &cx.shared.shape;
        if *self.release.as_ref().unwrap_or(&shape.version) != release.version {
            self.release = Some(release.version.clone());
            if self.rng.chance(shape.timing.render_degraded) {
                let at = cx.in_seconds(self.rng.range(LATE_SECONDS));
                self.starts_at = Some(at);
                self.recovers_at = Some(at + SYNC_DELAY);
            }
            self.restart(cx.now);
        }
        if self.starts_at.take_if(|at| *at <= cx.now).is_some() {
            generate_defaults(cx, pools, release);
            generate_requested(cx, pools, release);
        } else if cx.change_set.of(&KUBELETCONFIGS) {
            generate_requested(cx, pools, release);
        }
        self.recovers_at.take_if(|at| *at <= cx.now).is_some()
    }
}

/// Those of a deleted pool stay until another release's controller finds them outdated.
fn generate_defaults(cx: &ReconcileContext<'_>, pools: &[Arc<Value>], release: &Release) {
    for config in pools.iter().flat_map(|pool| defaults(name(pool), release)) {
        apply(cx, &config);
    }
    configs::delete_where(cx, |config| {
        name(config).contains(GENERATED) && !is_requested(config) && is_outdated(config, release)
    });
}

fn generate_requested(cx: &ReconcileContext<'_>, pools: &[Arc<Value>], release: &Release) {
    let all = cx.store.list(&KUBELETCONFIGS).into_iter();
    let (asked, failed): (Vec<_>, Vec<_>) = all.partition(|it| settings::has_succeeded(it));
    // What a KubeletConfig generated before it failed stays.
    let untouched: Vec<Option<&str>> = pools
        .iter()
        .filter(|pool| failed.iter().any(|it| settings::is_for(it, pool)))
        .map(|pool| Some(name(pool)))
        .collect();
    let of = |pool: &Arc<Value>| {
        let labels = &pool["metadata"]["labels"];
        requested(name(pool), labels, asked.iter().map(Arc::as_ref), release)
    };
    let wanted: Vec<Value> = pools.iter().flat_map(of).collect();
    for config in &wanted {
        apply(cx, config);
    }
    configs::delete_where(cx, |config| {
        is_requested(config)
            && !untouched.contains(&label(config, ROLE))
            && wanted.iter().all(|kept| name(kept) != name(config))
    });
}

/// Whether it was generated for a KubeletConfig.
fn is_requested(config: &Value) -> bool {
    name(config).starts_with("99-")
        && name(config).contains(GENERATED)
        && !annotation(config, GENERATED_BY).is_empty()
}

/// Whether another release's controller generated it.
pub(super) fn is_outdated(config: &Value, release: &Release) -> bool {
    let by = annotation(config, GENERATED_BY);
    !by.is_empty() && by != controller_version(release)
}

fn apply(cx: &ReconcileContext<'_>, config: &Value) {
    if cx.store.get(&MACHINECONFIGS, None, name(config)).is_none() {
        cx.create(&MACHINECONFIGS, config.clone());
        return;
    }
    cx.modify(&MACHINECONFIGS, None, name(config), |stored| {
        stored["spec"] = config["spec"].clone();
        annotate(stored, GENERATED_BY, annotation(config, GENERATED_BY));
    });
}
