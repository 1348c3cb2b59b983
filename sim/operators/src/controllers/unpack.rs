//! A bundle is unpacked before a plan can name it. Only a Job that failed is stored.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{CONFIGMAPS, JOBS};
use windlass_sim_common::world::json::{ConditionValue, namespace, set_condition, text};
use windlass_sim_common::world::shape::OlmTrouble;

use super::queue::{OlmQueue, OlmTask};
use super::resolver::ResolvedEdge;
use crate::objects::owner;

const SECONDS: Range<u64> = 8..20;
const DEADLINE: TimeDelta = TimeDelta::minutes(10);
const LATE: &str = "Job was active longer than specified deadline";

/// By the name of the Job.
#[derive(Default)]
pub(super) struct BundleUnpacker(BTreeMap<String, UnpackJob>);

#[derive(Clone, Copy)]
enum UnpackJob {
    EndsAt(DateTime<Utc>),
    FailsAt(DateTime<Utc>),
    Failed,
}

impl BundleUnpacker {
    /// The type and value of the subscriptions' condition, until the bundle is unpacked.
    pub(super) fn obstacle(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        edge: &ResolvedEdge,
    ) -> Option<(&'static str, ConditionValue)> {
        let name = blake3::hash(edge.bundle.image().as_bytes()).to_hex()[..63].to_owned();
        let ns = text(&edge.subscription, "/spec/sourceNamespace");
        let job = self.0.entry(name.clone()).or_insert_with(|| {
            if edge.bundle.flaw == Some(OlmTrouble::FailedUnpack) {
                UnpackJob::FailsAt(cx.now + DEADLINE)
            } else {
                UnpackJob::EndsAt(queue.after(SECONDS))
            }
        });
        if matches!(job, UnpackJob::Failed) && cx.store.get(&JOBS, Some(ns), &name).is_none() {
            *job = UnpackJob::EndsAt(queue.after(SECONDS));
        }
        let task = OlmTask::Resolve(namespace(&edge.subscription).to_owned());
        if let UnpackJob::EndsAt(at) | UnpackJob::FailsAt(at) = *job
            && !queue.has_reached(at, task)
        {
            let running = ConditionValue::new("True", "UnpackingInProgress", "");
            return Some(("BundleUnpacking", running));
        }
        match job {
            UnpackJob::EndsAt(_) => return None,
            UnpackJob::FailsAt(_) => store_failed_job(cx, ns, &name, &edge.bundle.image()),
            UnpackJob::Failed => {}
        }
        *job = UnpackJob::Failed;
        let message =
            format!("bundle unpacking failed. Reason: DeadlineExceeded, and Message: {LATE}");
        let failed = ConditionValue::new("True", "BundleUnpackFailed", message);
        Some(("BundleUnpackFailed", failed))
    }
}

fn store_failed_job(cx: &ReconcileContext<'_>, ns: &str, name: &str, image: &str) {
    let metadata = json!({ "name": name, "namespace": ns, "labels": { "olm.managed": "true" } });
    let map = cx.create(&CONFIGMAPS, json!({ "metadata": metadata }));
    let pod = json!({
        "restartPolicy": "Never",
        "containers": [{ "name": "pull", "image": image }],
    });
    let mut job = json!({
        "metadata": metadata,
        "spec": {
            "activeDeadlineSeconds": DEADLINE.num_seconds(),
            "backoffLimit": 3,
            "template": { "spec": pod },
        },
        "status": { "failed": 1, "startTime": rfc3339(cx.now - DEADLINE) },
    });
    job["metadata"]["labels"]["operatorframework.io/bundle-unpack-ref"] = json!(name);
    job["metadata"]["ownerReferences"] = map.iter().map(|map| owner(map)).collect();
    let late = ConditionValue::new("True", "DeadlineExceeded", LATE);
    for kind in ["FailureTarget", "Failed"] {
        set_condition(&mut job, kind, &late, cx.now);
    }
    cx.create(&JOBS, job);
}
