//! The containers of the etcd pods: init containers, restarts and readiness.

use std::sync::Arc;
use std::{fs, io};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::reach::Unreachable;
use windlass_sim_common::store::resources::{NODES, PODS, STATEFULSETS};
use windlass_sim_common::world::json::{
    ConditionValue, condition_is, name, node_ready, set_condition, text,
};

use super::backend::{DATABASE_FILE, EtcdHealth, EtcdLaunch};
use super::objects::{ETCD, RESTORE_URL, is_member, named, parse_peers, peer_url, variable};
use super::plane::{EtcdPlane, EtcdPod, EtcdPodStage, back_off};
use crate::context::is_deleting;

/// From a quorum to the probes that report it.
const READY_AFTER: TimeDelta = TimeDelta::seconds(15);
/// The readiness probe tolerates 15 failures, 5 seconds apart.
const UNREADY_AFTER: TimeDelta = TimeDelta::seconds(75);
const MAX_BACK_OFF_SECONDS: i64 = 300;

const EXPIRED_URL: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
     <Error><Code>AccessDenied</Code><Message>Request has expired</Message></Error>";

/// The members in a pod's `--initial-cluster`.
pub(super) fn initial_cluster(pod: &Value) -> &str {
    let server = named(&pod["spec"]["containers"], ETCD);
    let peers = server.and_then(|server| variable(server, "ETCD_INITIAL_CLUSTER"));
    peers.unwrap_or_default()
}

impl EtcdPod {
    fn new(object: Arc<Value>, now: DateTime<Utc>) -> Self {
        Self {
            object,
            stage: EtcdPodStage::Init,
            due: Some(now),
            started: now,
            restarts: 0,
            failures: 0,
            joins: false,
            ready: false,
            message: String::new(),
            reported: false,
        }
    }

    pub(super) fn enter(&mut self, stage: EtcdPodStage, due: Option<DateTime<Utc>>) {
        self.stage = stage;
        self.due = due;
        self.ready = false;
        self.reported = false;
    }

    /// The first restart follows at once, and later ones after a growing delay.
    fn fail(&mut self, stage: EtcdPodStage, message: String, now: DateTime<Utc>) {
        let delay = match self.failures {
            0 => TimeDelta::seconds(1),
            failures => back_off(failures, MAX_BACK_OFF_SECONDS),
        };
        self.failures += 1;
        self.message = message;
        self.enter(stage, Some(now + delay));
    }

    fn probe(&mut self, healthy: bool, now: DateTime<Utc>, at_once: bool) {
        let delay = if healthy { READY_AFTER } else { UNREADY_AFTER };
        if healthy == self.ready {
            self.due = None;
        } else if at_once || *self.due.get_or_insert(now + delay) <= now {
            self.ready = healthy;
            self.due = None;
            self.failures = 0;
            self.reported = false;
        }
    }

    fn container_status(&self, container: &Value, is_init: bool) -> Value {
        let name = text(container, "/name");
        let at = rfc3339(self.started);
        let ended = |code: i32, reason: &str| {
            let end = json!({ "exitCode": code, "reason": reason, "finishedAt": at });
            json!({ "terminated": end })
        };
        let failing = match self.stage {
            EtcdPodStage::InitFailed(failing) => failing,
            EtcdPodStage::BackOff => ETCD,
            EtcdPodStage::Init | EtcdPodStage::Running | EtcdPodStage::Stopped => "",
        };
        let waits = matches!(self.stage, EtcdPodStage::InitFailed(_));
        let state = if name == failing {
            json!({ "waiting": {
                "reason": "CrashLoopBackOff",
                "message": format!("back-off restarting failed container={name}"),
            } })
        } else if is_init || self.stage == EtcdPodStage::Stopped {
            ended(0, "Completed")
        } else if waits {
            json!({ "waiting": { "reason": "PodInitializing" } })
        } else {
            json!({ "running": { "startedAt": at } })
        };
        let is_running = state["running"].is_object();
        let ready =
            if is_init { name != failing } else { is_running && (self.ready || name != ETCD) };
        let restarts = match name {
            ETCD => self.restarts,
            _ if name == failing => self.failures - 1,
            _ => 0,
        };
        let mut status = json!({
            "name": name,
            "image": container["image"],
            "imageID": container["image"],
            "ready": ready,
            "started": is_running,
            "restartCount": restarts,
            "state": state,
        });
        if name == failing {
            status["lastState"] = ended(1, "Error");
            status["lastState"]["terminated"]["message"] = json!(self.message);
        }
        status
    }

    fn report(&self, pod: &mut Value, now: DateTime<Utc>) {
        for (list, is_init) in [("initContainer", true), ("container", false)] {
            let containers = pod["spec"][format!("{list}s")].as_array().into_iter().flatten();
            let statuses = containers.map(|container| self.container_status(container, is_init));
            pod["status"][format!("{list}Statuses")] = statuses.collect();
        }
        let initialized = !matches!(self.stage, EtcdPodStage::InitFailed(_));
        pod["status"]["phase"] = json!(if initialized { "Running" } else { "Pending" });
        for (kind, holds, reason) in [
            ("Initialized", initialized, "ContainersNotInitialized"),
            ("ContainersReady", self.ready, "ContainersNotReady"),
            ("Ready", self.ready, "ContainersNotReady"),
        ] {
            let failed = || ConditionValue::new("False", reason, "");
            let value = if holds { ConditionValue::yes() } else { failed() };
            set_condition(pod, kind, &value, now);
        }
    }
}

impl EtcdPlane {
    /// Brings the servers in line with their pods, and reports; returns when to look again. With
    /// `at_once`, probes take no time.
    pub(super) fn run_pods(
        &mut self,
        now: DateTime<Utc>,
        at_once: bool,
    ) -> io::Result<Option<DateTime<Utc>>> {
        self.track_pods(now)?;
        for member in self.names() {
            let pod = &self.pods[&member];
            if pod.stage != EtcdPodStage::Running && pod.due.is_some_and(|due| due <= now) {
                self.start_pod(&member, now)?;
            }
        }
        for (member, pod) in &mut self.pods {
            if pod.stage == EtcdPodStage::Running {
                match self.backend.health(member) {
                    EtcdHealth::Exited(message) => pod.fail(EtcdPodStage::BackOff, message, now),
                    EtcdHealth::Ready => pod.probe(true, now, at_once),
                    EtcdHealth::Unready => pod.probe(false, now, at_once),
                }
            }
            let has_kubelet =
                self.store.reach.outage(text(&pod.object, "/spec/nodeName")).is_none();
            let is_silent =
                !has_kubelet || (pod.stage == EtcdPodStage::Stopped && !is_deleting(&pod.object));
            let is_shown = pod.reported && condition_is(&pod.object, "Ready", "True") == pod.ready;
            if !is_silent && !is_shown {
                let report = |object: &mut Value| pod.report(object, now);
                // A client may have deleted the pod in the meantime.
                if let Ok(object) = self.store.modify(&PODS, Some(&self.namespace), member, report)
                {
                    pod.object = object;
                    pod.reported = true;
                }
            }
        }
        Ok(self.pods.values().filter_map(|pod| pod.due).min())
    }

    /// Notes new pods, and stops the servers of pods that are deleted or whose node is down.
    fn track_pods(&mut self, now: DateTime<Utc>) -> io::Result<()> {
        for member in self.names() {
            let known = &self.pods[&member];
            let uid = &known.object["metadata"]["uid"];
            let object = self.get(&PODS, &member);
            let object = object.filter(|object| object["metadata"]["uid"] == *uid);
            let is_deleted = object.as_deref().is_none_or(is_deleting);
            let node = text(&known.object, "/spec/nodeName");
            let was_stopped = known.stage == EtcdPodStage::Stopped;
            let outage = self.store.reach.outage(node);
            let runs = match outage {
                Some(Unreachable::Host(_)) => false,
                Some(Unreachable::Kubelet) => object.is_some() && !was_stopped,
                None => {
                    let node = self.store.get(&NODES, None, node);
                    !is_deleted && node.is_some_and(|node| node_ready(&node))
                }
            };
            if !runs && !was_stopped {
                self.stop_pod(&member, is_deleted && outage.is_none())?;
            }
            let (Some(object), Some(pod)) = (object, self.pods.get_mut(&member)) else {
                self.pods.remove(&member);
                continue;
            };
            pod.object = object;
            if runs && was_stopped {
                pod.restarts += 1;
                pod.enter(EtcdPodStage::Init, Some(now));
            } else if !runs && !was_stopped {
                pod.enter(EtcdPodStage::Stopped, None);
            }
        }
        for object in self.store.list_in(&PODS, &self.namespace) {
            let is_new = is_member(&object) && !self.pods.contains_key(name(&object));
            if is_new && object["status"]["phase"] == "Running" && !is_deleting(&object) {
                let member = name(&object).to_owned();
                self.pods.insert(member, EtcdPod::new(object, now));
            }
        }
        Ok(())
    }

    fn stop_pod(&mut self, member: &str, is_deleted: bool) -> io::Result<()> {
        let is_replicated = initial_cluster(&self.pods[member].object).contains(',');
        let set = self.get(&STATEFULSETS, ETCD);
        let is_needed = is_replicated && self.is_in_use() && set.is_some_and(|s| !is_deleting(&s));
        let had_quorum = is_deleted && is_needed && !self.healthy().is_empty();
        self.backend.stop(member)?;
        if had_quorum && self.healthy().is_empty() {
            self.violate(&format!("deleting pod {member} cost the quorum while it was in use"));
        }
        Ok(())
    }

    fn start_pod(&mut self, member: &str, now: DateTime<Utc>) -> io::Result<()> {
        let is_restart = self.pods[member].stage == EtcdPodStage::BackOff;
        // The members that found the initial cluster have nothing to prepare.
        let prepared = if is_restart || !self.staged {
            Ok(self.pods[member].joins)
        } else {
            self.initialize(member, now)
        };
        let version = self.version(member);
        let data_dir = self.data_dir(member)?;
        let Some(pod) = self.pods.get_mut(member) else {
            return Ok(());
        };
        pod.started = now;
        match prepared {
            Ok(joins) => pod.joins = joins,
            Err((container, error)) => {
                pod.fail(EtcdPodStage::InitFailed(container), error.to_string(), now);
                return Ok(());
            }
        }
        pod.restarts += u32::from(is_restart);
        pod.enter(EtcdPodStage::Running, None);
        self.restarted = true;
        self.backend.start(EtcdLaunch {
            member: member.to_owned(),
            version,
            data_dir,
            peers: parse_peers(initial_cluster(&pod.object)),
            joins: pod.joins,
        })
    }

    /// Runs the init containers; returns whether the member joins an existing cluster.
    fn initialize(
        &mut self,
        member: &str,
        now: DateTime<Utc>,
    ) -> Result<bool, (&'static str, io::Error)> {
        let joins = self.reset_member(member).map_err(|error| ("reset-member", error))?;
        let pod = Arc::clone(&self.pods[member].object);
        let restore = named(&pod["spec"]["initContainers"], "etcd-init");
        if let Some(url) = restore.and_then(|container| variable(container, RESTORE_URL)) {
            self.restore_from(member, url, now).map_err(|error| ("etcd-init", error))?;
        }
        Ok(joins)
    }

    /// On an empty disk, exchanges the member if the cluster answers and lists it. Otherwise the
    /// server starts as a founder.
    fn reset_member(&mut self, member: &str) -> io::Result<bool> {
        if self.data_dir(member)?.join(DATABASE_FILE).exists() {
            return Ok(false);
        }
        let Some(through) = self.through_service() else {
            return Ok(false);
        };
        if self.etcdctl(&through, &["member", "list"]).is_err()
            || !self.remove_member(&through, member)?
        {
            return Ok(false);
        }
        let url = peer_url(member, &self.namespace);
        self.etcdctl(&through, &["member", "add", member, "--peer-urls", &url])?;
        Ok(true)
    }

    /// On an empty disk, restores without any flag for the members: the result is a cluster of one.
    fn restore_from(&mut self, member: &str, url: &str, now: DateTime<Utc>) -> io::Result<()> {
        if fs::read_dir(self.data_dir(member)?).is_ok_and(|mut data| data.next().is_some()) {
            return Ok(());
        }
        let published = self.urls.lock().get(url).cloned();
        let valid = published.filter(|(_, expires)| *expires > now);
        let (snapshot, _) = valid.ok_or_else(|| io::Error::other(EXPIRED_URL))?;
        self.restore(member, &snapshot, &[])
    }
}
