//! Jobs of one pod, and the end of pods that run to completion.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::informer::{ChangeSet, PodKey};
use super::{Controller, ReconcileContext, earlier};
use crate::clock::rfc3339;
use crate::rng::Rng;
use crate::scenario::WorldFault;
use crate::store::resources::{JOBS, PODS};
use crate::store::{Preconditions, ResourceType};
use crate::world::json::{
    ConditionValue, condition, condition_is, label, name, namespace, put, set_condition, text, time,
};
use crate::world::script::{ContainerScript, JOB_UID, runs_once};
use crate::world::workloads::{mark_ready, pod_of};

const DEFAULT_BACKOFF_LIMIT: u64 = 6;
/// Seconds before each further pod; the last value repeats.
const BACKOFF: [u64; 7] = [10, 20, 40, 80, 160, 320, 600];

/// The Job that a hosted cluster's operator runs, which has its own simulation.
const HOSTED_RECOVERY: &str = "etcd-recovery";

/// The condition that announces a Job's end, the final one, and their reason and message.
type Ending = [&'static str; 4];

const COMPLETE: Ending = [
    "SuccessCriteriaMet",
    "Complete",
    "CompletionsReached",
    "Reached expected number of succeeded pods",
];
const GAVE_UP: Ending = [
    "FailureTarget",
    "Failed",
    "BackoffLimitExceeded",
    "Job has reached the specified backoff limit",
];
const TIMED_OUT: Ending = [
    "FailureTarget",
    "Failed",
    "DeadlineExceeded",
    "Job was active longer than specified deadline",
];

pub struct JobController {
    rng: Rng,
    jobs: BTreeMap<PodKey, JobProgress>,
    running: BTreeMap<PodKey, ContainerExit>,
}

#[derive(Default)]
struct JobProgress {
    uid: Value,
    pod: Option<String>,
    failed: usize,
    retry_at: Option<DateTime<Utc>>,
    due: Option<DateTime<Utc>>,
}

struct ContainerExit {
    /// `None` if it hangs.
    at: Option<DateTime<Utc>>,
    code: u8,
    message: Option<&'static str>,
}

impl Controller for JobController {
    fn name(&self) -> &'static str {
        "jobs"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&JOBS) || !change_set.pods.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for key in &cx.change_set.pods {
            self.follow_pod(cx, key);
        }
        self.running.retain(|key, exit| {
            let is_over = exit.at.is_some_and(|at| at <= cx.now);
            if is_over {
                cx.modify(&PODS, Some(&key.0), &key.1, |pod| exit.show(pod, cx.now));
            }
            !is_over
        });
        let is_stirred = |(key, job): &(&PodKey, &JobProgress)| {
            cx.change_set.owners.contains(*key) || job.due.is_some_and(|at| at <= cx.now)
        };
        let known = self.jobs.iter().filter(is_stirred).map(|(key, _)| key);
        let keys: BTreeSet<PodKey> = cx.change_set.keys(&JOBS).chain(known).cloned().collect();
        for key in keys {
            if cx.shared.shape.hosted.is_none() || key.1 != HOSTED_RECOVERY {
                self.sync(cx, key);
            }
        }
        let exits = self.running.values().map(|exit| exit.at);
        let jobs = self.jobs.values().map(|job| job.due);
        exits.chain(jobs).fold(None, earlier)
    }
}

impl JobController {
    pub fn new(rng: Rng) -> Self {
        Self { rng, jobs: BTreeMap::new(), running: BTreeMap::new() }
    }

    /// Decides a pod's end when it starts.
    fn follow_pod(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) {
        let pod = cx.informer.pod(key).map(|pod| &pod.object);
        let Some(pod) = pod.filter(|pod| pod["status"]["phase"] == "Running") else {
            self.running.remove(key);
            return;
        };
        let is_of_job =
            label(pod, JOB_UID).is_some_and(|uid| self.jobs.values().any(|job| job.uid == uid));
        if !(is_of_job || runs_once(pod)) || self.running.contains_key(key) {
            return;
        }
        let is_scripted = |hangs: bool| {
            let is_it =
                |f: &WorldFault| matches!(f, WorldFault::JobsFail { hang, .. } if *hang == hangs);
            is_of_job && cx.shared.faults.log.strikes(is_it)
        };
        let script = ContainerScript::of(pod);
        let seconds = script.seconds.filter(|_| !is_scripted(true));
        let fails = is_scripted(false);
        let exit = ContainerExit {
            at: seconds.map(|seconds| cx.in_seconds(seconds.into())),
            code: if fails { 1 } else { script.code },
            message: fails.then_some("error: the scenario fails every Job\n"),
        };
        self.running.insert(key.clone(), exit);
    }

    fn sync(&mut self, cx: &ReconcileContext<'_>, key: PodKey) {
        let job = cx.store.get(&JOBS, Some(&key.0), &key.1);
        let uid = job.as_ref().map(|job| &job["metadata"]["uid"]);
        for ((ns, name), pod) in cx.informer.pods_of(&key) {
            let owner = &pod.object["metadata"]["ownerReferences"][0];
            if owner["kind"] == "Job" && Some(&owner["uid"]) != uid {
                delete(cx, &PODS, ns, name);
            }
        }
        let known = self.jobs.remove(&key);
        let Some(job) = &job else { return };
        let known = known.filter(|known| Some(&known.uid) == uid);
        let mut progress = known.unwrap_or_else(|| JobProgress {
            uid: job["metadata"]["uid"].clone(),
            ..JobProgress::default()
        });
        let finished = ["Complete", "Failed"].into_iter();
        let finished = finished.filter(|kind| condition_is(job, kind, "True"));
        let ended = finished.filter_map(|kind| time(condition(job, kind)?, "/lastTransitionTime"));
        progress.due = match ended.max() {
            Some(at) => expire(cx, job, at),
            None if job["spec"]["suspend"] == true => None,
            None => progress.advance(cx, job, &mut self.rng),
        };
        self.jobs.insert(key, progress);
    }
}

impl JobProgress {
    /// Takes an unfinished Job one step on; returns when the next is due.
    fn advance(
        &mut self,
        cx: &ReconcileContext<'_>,
        job: &Value,
        rng: &mut Rng,
    ) -> Option<DateTime<Utc>> {
        let ns = namespace(job);
        let started = time(job, "/status/startTime").unwrap_or(cx.now);
        let deadline = seconds_after(started, &job["spec"]["activeDeadlineSeconds"]);
        let pod = self.pod.as_ref();
        let pod = pod.and_then(|pod| cx.store.get(&PODS, Some(ns), pod));
        let pod = pod.filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        let phase = pod.as_ref().map_or("Failed", |p| text(p, "/status/phase"));
        if phase == "Failed" && self.pod.take().is_some() {
            self.retry_at = Some(cx.in_seconds(BACKOFF[self.failed.min(BACKOFF.len() - 1)]));
            self.failed += 1;
        }
        let limit = job["spec"]["backoffLimit"].as_u64();
        let ending = if phase == "Succeeded" {
            Some(COMPLETE)
        } else if self.failed as u64 > limit.unwrap_or(DEFAULT_BACKOFF_LIMIT) {
            Some(GAVE_UP)
        } else {
            deadline.filter(|at| *at <= cx.now).map(|_| TIMED_OUT)
        };
        self.retry_at.take_if(|at| *at <= cx.now);
        if ending.is_some() {
            if let Some(pod) = self.pod.take().filter(|_| phase != "Succeeded") {
                delete(cx, &PODS, ns, &pod);
                self.failed += 1;
            }
        } else if self.pod.is_none()
            && self.retry_at.is_none()
            && job["metadata"]["deletionTimestamp"].is_null()
        {
            let created = cx.create(&PODS, pod_for(job, &rng.suffix()));
            self.pod = created.map(|pod| name(&pod).to_owned());
        }
        cx.modify(&JOBS, Some(ns), name(job), |job| {
            job["status"]["startTime"] = json!(rfc3339(started));
            self.show(job, phase == "Running", ending, cx.now);
        });
        earlier(deadline, self.retry_at).filter(|_| ending.is_none())
    }

    fn show(&self, job: &mut Value, is_running: bool, ending: Option<Ending>, now: DateTime<Utc>) {
        let status = &mut job["status"];
        let is_active = self.pod.is_some();
        let is_complete = ending == Some(COMPLETE);
        status["ready"] = json!(u8::from(is_active && is_running));
        put(status, "active", json!(is_active.then_some(1)));
        put(status, "succeeded", json!(is_complete.then_some(1)));
        put(status, "failed", json!(Some(self.failed).filter(|n| *n > 0)));
        put(status, "completionTime", json!(is_complete.then(|| rfc3339(now))));
        if let Some([announced, last, reason, message]) = ending {
            for kind in [announced, last] {
                let value = ConditionValue::new("True", reason, message);
                set_condition(job, kind, &value, now);
            }
        }
    }
}

impl ContainerExit {
    fn show(&self, pod: &mut Value, now: DateTime<Utc>) {
        let [phase, reason] =
            if self.code == 0 { ["Succeeded", "Completed"] } else { ["Failed", "Error"] };
        mark_ready(pod, false, now);
        let mut terminated = json!({
            "exitCode": self.code,
            "reason": reason,
            "startedAt": pod["status"]["startTime"],
            "finishedAt": rfc3339(now),
        });
        put(&mut terminated, "message", json!(self.message));
        pod["status"]["phase"] = json!(phase);
        if let Some(container) = pod.pointer_mut("/status/containerStatuses/0") {
            container["started"] = json!(false);
            container["state"] = json!({ "terminated": terminated });
        }
    }
}

fn pod_for(job: &Value, suffix: &str) -> Value {
    let template = &job["spec"]["template"];
    let uid = &job["metadata"]["uid"];
    let mut pod = pod_of(template, namespace(job), &format!("{}-{suffix}", name(job)));
    pod["spec"]["restartPolicy"] = template["spec"]["restartPolicy"].clone();
    let labels = template["metadata"]["labels"].as_object();
    let mut labels = labels.cloned().unwrap_or_default();
    for prefix in ["", "batch.kubernetes.io/"] {
        labels.insert(format!("{prefix}job-name"), json!(name(job)));
        labels.insert(format!("{prefix}controller-uid"), uid.clone());
    }
    pod["metadata"]["labels"] = labels.into();
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": name(job),
        "uid": uid,
        "controller": true,
        "blockOwnerDeletion": true,
    }]);
    pod
}

/// Deletes a finished Job whose time to live is over; otherwise returns when it will be.
fn expire(cx: &ReconcileContext<'_>, job: &Value, ended: DateTime<Utc>) -> Option<DateTime<Utc>> {
    let at = seconds_after(ended, &job["spec"]["ttlSecondsAfterFinished"])?;
    if at > cx.now {
        return Some(at);
    }
    delete(cx, &JOBS, namespace(job), name(job));
    None
}

fn seconds_after(at: DateTime<Utc>, seconds: &Value) -> Option<DateTime<Utc>> {
    at.checked_add_signed(TimeDelta::try_seconds(seconds.as_i64()?)?)
}

fn delete(cx: &ReconcileContext<'_>, resource: &ResourceType, ns: &str, name: &str) {
    let none = Preconditions::default();
    if let Err(error) = cx.store.delete(resource, Some(ns), name, &none) {
        tracing::debug!(%error, "a Job or its pod was already gone");
    }
}
