//! The hypershift operator's repair of one member, and the Job that carries it out.

use std::io;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{
    HOSTEDCLUSTERS, JOBS, PERSISTENTVOLUMECLAIMS, PODS, STATEFULSETS,
};
use windlass_sim_common::store::{Preconditions, ResourceType};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, name, namespace, set_condition, text,
};
use windlass_sim_common::world::shape::hosted_etcd::EtcdRecovery;

use super::objects::{ETCD, is_member, member_at, named, peer_url};
use super::plane::{EtcdPlane, RecoveryAttempt, back_off};
use crate::context::{count, stamp};

const JOB: &str = "etcd-recovery";
const CONDITION: &str = "EtcdRecoveryActive";
const JOB_FAILED: &str = "EtcdRecoveryJobFailed";
const BACK_OFF_LIMIT: u32 = 10;
const MAX_BACK_OFF_SECONDS: i64 = 360;
/// The operator's interval between checks, and the time that the Job's pod needs to start.
const CHECK_INTERVAL: TimeDelta = TimeDelta::seconds(10);
const POLL_INTERVAL: TimeDelta = TimeDelta::seconds(30);
const HEALTHY_WITHIN: TimeDelta = TimeDelta::minutes(5);

/// What the Job found that it can repair.
struct RecoveryTarget {
    member: String,
    is_missing: bool,
}

fn refuse<T>(why: &str) -> io::Result<T> {
    Err(io::Error::other(why))
}

fn end_job(job: &mut Value, kind: &str, reason: &str, now: DateTime<Utc>) {
    if let Some(status) = job["status"].as_object_mut() {
        status.remove("active");
    }
    set_condition(job, kind, &ConditionValue::new("True", reason, ""), now);
}

impl EtcdPlane {
    fn delete(&self, resource: &ResourceType, name: &str) {
        let any = Preconditions::default();
        if let Err(error) = self.store.delete(resource, Some(&self.namespace), name, &any) {
            tracing::debug!(%error, "the etcd recovery deleted nothing");
        }
    }

    fn modify_job(&self, change: impl FnOnce(&mut Value)) {
        if let Err(error) = self.store.modify(&JOBS, Some(&self.namespace), JOB, change) {
            tracing::debug!(%error, "the etcd recovery Job is gone");
        }
    }

    /// The pods whose `etcd` container waits after a restart, and the number of all pods.
    fn failing_pods(&self) -> (Vec<String>, usize) {
        let mut pods = self.store.list_in(&PODS, &self.namespace);
        pods.retain(|pod| is_member(pod));
        let failing = pods.iter().filter(|pod| {
            named(&pod["status"]["containerStatuses"], ETCD)
                .is_some_and(|c| c["state"]["waiting"].is_object() && c["restartCount"] != 0)
        });
        (failing.map(|pod| name(pod).to_owned()).collect(), pods.len())
    }

    fn report_recovery(&self, cluster: &Value, value: &ConditionValue) -> io::Result<()> {
        let old = condition(cluster, CONDITION);
        if old.is_some_and(|old| old["status"] == value.status && old["reason"] == value.reason) {
            return Ok(());
        }
        let now = self.store.clock().now();
        let report = |cluster: &mut Value| stamp(cluster, CONDITION, value, now);
        let ns = Some(namespace(cluster));
        let modified = self.store.modify(&HOSTEDCLUSTERS, ns, name(cluster), report);
        modified.map(drop).map_err(io::Error::other)
    }

    fn create_job(&self, cluster: &Value, now: DateTime<Utc>) -> io::Result<()> {
        let job = json!({
            "metadata": {
                "name": JOB,
                "namespace": self.namespace,
                "labels": {
                    "app": JOB,
                    "hypershift.openshift.io/cluster-name": name(cluster),
                    "hypershift.openshift.io/cluster-namespace": namespace(cluster),
                },
            },
            "spec": {
                "completions": 1,
                "backoffLimit": BACK_OFF_LIMIT,
                "template": { "spec": {
                    "restartPolicy": "Never",
                    "containers": [{ "name": JOB, "image": "hypershift-operator" }],
                } },
            },
            "status": { "startTime": rfc3339(now), "active": 1 },
        });
        self.store.create(&JOBS, job).map(drop).map_err(io::Error::other)
    }

    /// Leaves a Job that has used up its retries.
    pub(super) fn create_failed_job(&self, cluster: &Value, now: DateTime<Utc>) -> io::Result<()> {
        self.create_job(cluster, now - TimeDelta::hours(1))?;
        self.modify_job(|job| {
            job["status"]["failed"] = json!(BACK_OFF_LIMIT + 1);
            end_job(job, "Failed", "BackoffLimitExceeded", now);
        });
        Ok(())
    }

    /// The operator's part, for a cluster that it reconciles; returns when to look again.
    pub(super) fn supervise_recovery(
        &mut self,
        cluster: &Value,
        now: DateTime<Utc>,
    ) -> io::Result<Option<DateTime<Utc>>> {
        let due = self.recovery_due.take();
        let set = self.get(&STATEFULSETS, ETCD);
        let Some(set) = set.filter(|_| self.shape.recovery != EtcdRecovery::Disabled) else {
            return Ok(None);
        };
        let ready = self.pods.values().filter(|pod| pod.ready).count();
        let is_healthy =
            ready.min(count(&set, "/status/readyReplicas")) == count(&set, "/spec/replicas");
        let idle = |message: &str| ConditionValue::new("False", "AsExpected", message);
        if let Some(job) = self.get(&JOBS, JOB) {
            let has_failed = condition_is(&job, "Failed", "True");
            if has_failed && !is_healthy {
                let message = "The etcd recovery job failed; manual intervention is required.";
                self.report_recovery(cluster, &ConditionValue::new("False", JOB_FAILED, message))?;
            } else if has_failed || condition_is(&job, "Complete", "True") {
                self.delete(&JOBS, JOB);
                self.report_recovery(cluster, &idle("Etcd has recovered."))?;
            }
            return Ok(None);
        }
        let (failing, pods) = self.failing_pods();
        if failing.is_empty() || pods < 3 {
            if is_healthy
                && condition(cluster, CONDITION).is_some_and(|c| c["reason"] == JOB_FAILED)
            {
                self.report_recovery(cluster, &idle("Etcd is healthy."))?;
            }
            return Ok(None);
        }
        self.recovery_due = Some(due.unwrap_or(now + CHECK_INTERVAL)).filter(|due| *due > now);
        if self.recovery_due.is_none() {
            self.create_job(cluster, now)?;
            let active =
                ConditionValue::new("True", "AsExpected", "An etcd recovery job is running.");
            self.report_recovery(cluster, &active)?;
        }
        Ok(self.recovery_due)
    }

    /// The Job's part, which no pause stops; returns when it acts next.
    pub(super) fn run_recovery_job(&mut self, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let known = self.attempt.take();
        let job = self.get(&JOBS, JOB).filter(|job| job["status"]["active"] == 1)?;
        let job_uid = text(&job, "/metadata/uid");
        let known = known.filter(|attempt| attempt.job_uid == job_uid);
        let mut attempt = known.unwrap_or_else(|| RecoveryAttempt {
            job_uid: job_uid.to_owned(),
            due: now + CHECK_INTERVAL,
            failures: 0,
            deadline: None,
        });
        if attempt.due <= now {
            match self.recover(&mut attempt, now) {
                Ok(false) => attempt.due = now + POLL_INTERVAL,
                Ok(true) => {
                    self.modify_job(|job| {
                        job["status"]["succeeded"] = json!(1);
                        end_job(job, "Complete", "CompletionsReached", now);
                    });
                    return None;
                }
                Err(error) => {
                    tracing::debug!(%error, "a pod of the etcd recovery Job failed");
                    attempt.failures += 1;
                    attempt.deadline = None;
                    attempt.due = now + back_off(attempt.failures, MAX_BACK_OFF_SECONDS);
                    self.modify_job(|job| {
                        job["status"]["failed"] = json!(attempt.failures);
                        if attempt.failures > BACK_OFF_LIMIT {
                            end_job(job, "Failed", "BackoffLimitExceeded", now);
                        }
                    });
                }
            }
        }
        Some(self.attempt.insert(attempt).due)
    }

    /// One step of the Job's pod; returns whether it has succeeded.
    fn recover(&mut self, attempt: &mut RecoveryAttempt, now: DateTime<Utc>) -> io::Result<bool> {
        if self.shape.recovery == EtcdRecovery::Failing {
            return refuse("the pod failed");
        }
        let through = self.through_service();
        let through = through.ok_or_else(|| io::Error::other("no pod is ready"))?;
        let Some(RecoveryTarget { member, is_missing }) = self.diagnose(&through)? else {
            return Ok(true);
        };
        match attempt.deadline {
            Some(deadline) if deadline <= now => return refuse("the cluster is still unhealthy"),
            Some(_) => return Ok(false),
            None => attempt.deadline = Some(now + HEALTHY_WITHIN),
        }
        if is_missing {
            let url = peer_url(&member, &self.namespace);
            self.etcdctl(&through, &["member", "add", &member, "--peer-urls", &url])?;
        }
        self.delete(&PERSISTENTVOLUMECLAIMS, &format!("data-{member}"));
        self.delete(&PODS, &member);
        Ok(false)
    }

    /// One unhealthy member whose pod is not crashing counts as healthy.
    fn diagnose(&mut self, through: &str) -> io::Result<Option<RecoveryTarget>> {
        let list = self.etcdctl_json(through, &["member", "list"])?;
        let mut listed = vec![];
        let mut healthy = 0;
        for entry in list["members"].as_array().into_iter().flatten() {
            let Some(member) = member_at(text(entry, "/clientURLs/0"), &self.namespace) else {
                return refuse("a member has no client URL");
            };
            healthy += usize::from(self.etcdctl(member, &["endpoint", "health"]).is_ok());
            listed.push(member.to_owned());
        }
        if healthy < 2 {
            return refuse("fewer than two members are healthy");
        }
        let set = self.get(&STATEFULSETS, ETCD);
        if set.is_none_or(|s| s["status"]["currentRevision"] != s["status"]["updateRevision"]) {
            return refuse("the StatefulSet is updating");
        }
        let mut expected = (0..3).map(|ordinal| format!("{ETCD}-{ordinal}"));
        let missing = expected.find(|member| !listed.contains(member));
        let is_missing = missing.is_some();
        let (mut broken, _) = self.failing_pods();
        broken.extend(missing);
        broken.dedup();
        if broken.len() > 1 {
            return refuse("more than one member is broken");
        }
        Ok(broken.pop().map(|member| RecoveryTarget { member, is_missing }))
    }
}
