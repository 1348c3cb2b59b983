//! Kubelet behavior for ovn-central: starts, probes and restarts containers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::hosts::Host;
use windlass_sim_common::controllers::informer::{CachedPod, ChangeSet, PodKey};
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::world::json::text;
use windlass_sim_common::world::nodes::address_of;
use windlass_sim_common::world::ovn_central::{CENTRAL, is_central, node_ips};
use windlass_sim_common::world::workloads::mark_ready;

use crate::disks::Disks;
use crate::objects::DATABASES;
use crate::{Backend, Database, Health, KubeOvn, Member};

/// Poll interval for a container in transition. A real readiness probe is slower.
const POLL_INTERVAL: TimeDelta = TimeDelta::seconds(2);
/// Probe interval for a healthy container.
const PROBE_INTERVAL: TimeDelta = TimeDelta::seconds(15);
/// How long until a ready pod turns unready: three consecutive probe failures.
const FAILS_FOR: TimeDelta = TimeDelta::seconds(45);
/// Initial restart back-off; doubles each time.
const FIRST_BACK_OFF: TimeDelta = TimeDelta::seconds(10);
/// Maximum back-off.
const MAX_BACK_OFF: TimeDelta = TimeDelta::seconds(300);

pub struct CentralController {
    backend: Arc<dyn Backend>,
    disks: Arc<Disks>,
    version: String,
    namespace: String,
    containers: BTreeMap<PodKey, CentralContainer>,
}

struct CentralContainer {
    member: Member,
    restarts: u64,
    /// When it restarts.
    back_at: Option<DateTime<Utc>>,
    suspended: bool,
    /// The last reported readiness.
    ready: bool,
    /// When its probe started failing, while it still counts as ready.
    failing: Option<DateTime<Utc>>,
    /// Whether its node is off.
    is_off: bool,
    /// The last report, and the pod that it gave.
    shown: Option<(ContainerReport, Arc<Value>)>,
}

impl CentralContainer {
    fn new(member: Member, ready: bool) -> Self {
        Self {
            member,
            restarts: 0,
            back_at: None,
            suspended: false,
            ready,
            failing: None,
            is_off: false,
            shown: None,
        }
    }

    /// Nearly every probe finds what the pod says already.
    fn show(&mut self, cx: &ReconcileContext<'_>, key: &PodKey, report: ContainerReport) {
        if let Some((last, pod)) = &self.shown
            && let Some(stored) = cx.store.get(&PODS, Some(&key.0), &key.1)
            && report.ended.is_none()
            && *last == report
            && Arc::ptr_eq(pod, &stored)
        {
            return;
        }
        self.shown = write_report(cx, key, &report).map(|pod| (report, pod));
    }
}

impl CentralController {
    pub fn new(kube_ovn: &KubeOvn) -> Self {
        Self {
            backend: Arc::clone(&kube_ovn.backend),
            disks: Arc::clone(&kube_ovn.disks),
            version: kube_ovn.shape.version.clone(),
            namespace: kube_ovn.namespace().to_owned(),
            containers: BTreeMap::new(),
        }
    }

    /// A container's start parameters; `None` if its environment lacks them.
    fn member(&self, cx: &ReconcileContext<'_>, key: &PodKey, pod: &CachedPod) -> Option<Member> {
        let node = cx.informer.nodes.get(&pod.node)?;
        Some(Member {
            pod: key.1.clone(),
            node: pod.node.clone(),
            address: address_of(node).parse().ok()?,
            node_ips: node_ips(&pod.object),
            directory: self.disks.in_pod(&pod.object, CENTRAL, DATABASES)?,
            version: self.version.clone(),
        })
    }

    /// Starts the containers of new pods and stops those of deleted pods.
    fn follow_pods(&mut self, cx: &ReconcileContext<'_>) {
        let wanted: BTreeSet<PodKey> = cx
            .informer
            .pods_in(&self.namespace)
            .filter(|(_, pod)| {
                is_central(&pod.object)
                    && !pod.terminating
                    && pod.object["status"]["phase"] == "Running"
            })
            .map(|(key, _)| key.clone())
            .collect();
        let gone: Vec<PodKey> = self
            .containers
            .iter()
            .filter(|(key, it)| !wanted.contains(*key) && !has_no_kubelet(cx, &it.member.node))
            .map(|(key, _)| key.clone())
            .collect();
        for key in gone {
            self.containers.remove(&key);
            self.backend.stop(&key.1);
        }
        for key in
            wanted.into_iter().filter(|key| !self.containers.contains_key(key)).collect::<Vec<_>>()
        {
            let Some(pod) = cx.informer.pod(&key) else {
                continue;
            };
            let (Some(member), ready) = (self.member(cx, &key, pod), pod.ready) else {
                continue;
            };
            self.backend.start(member.clone());
            self.containers.insert(key, CentralContainer::new(member, ready));
        }
    }

    /// Suspends containers on unresponsive nodes and stops them on nodes that are off.
    fn follow_hosts(&mut self, cx: &ReconcileContext<'_>) {
        for container in self.containers.values_mut() {
            let host = cx.shared.hosts.get(&container.member.node);
            let off = matches!(host, Some(Host::Down(outage)) if outage.is_off());
            let silent = !off && !cx.shared.runs_containers(&container.member.node);
            if off && !container.is_off {
                if matches!(host, Some(Host::Down(outage)) if outage.is_unpowered()) {
                    for database in Database::BOTH {
                        self.backend.crash(&container.member.pod, database);
                    }
                }
                self.backend.stop(&container.member.pod);
            } else if container.is_off && !off {
                container.restarts += 1;
                self.backend.start(container.member.clone());
            }
            container.is_off = off;
            if silent != container.suspended {
                self.backend.suspend(&container.member.pod, silent);
                container.suspended = silent;
            }
        }
    }

    /// Copies a container's health to its pod; returns the next probe time.
    fn probe(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) -> Option<DateTime<Utc>> {
        let container = self.containers.get_mut(key)?;
        if cx.shared.outage(&container.member.node).is_some() {
            return None;
        }
        if let Some(at) = container.back_at.filter(|at| *at > cx.now) {
            return Some(at);
        }
        if container.back_at.take().is_some() {
            container.restarts += 1;
            self.backend.start(container.member.clone());
        }
        match self.backend.health(&key.1) {
            Health::Ready => {
                (container.ready, container.failing) = (true, None);
                container.show(
                    cx,
                    key,
                    ContainerReport { ready: true, restarts: container.restarts, ended: None },
                );
                Some(cx.now + PROBE_INTERVAL)
            }
            Health::Starting | Health::Unready(_) => {
                let since = *container.failing.get_or_insert(cx.now);
                container.ready &= cx.now - since < FAILS_FOR;
                container.show(
                    cx,
                    key,
                    ContainerReport {
                        ready: container.ready,
                        restarts: container.restarts,
                        ended: None,
                    },
                );
                Some(cx.now + POLL_INTERVAL)
            }
            Health::Ended(message) => {
                let doubled = i32::try_from(1_u64 << container.restarts.min(5)).unwrap_or(i32::MAX);
                let wait = (FIRST_BACK_OFF * doubled).min(MAX_BACK_OFF);
                container.back_at = Some(cx.now + wait);
                (container.ready, container.failing) = (false, None);
                container.show(
                    cx,
                    key,
                    ContainerReport {
                        ready: false,
                        restarts: container.restarts,
                        ended: Some((message, wait)),
                    },
                );
                container.back_at
            }
        }
    }
}

/// Whether a node's containers run on, with nothing left to stop them.
fn has_no_kubelet(cx: &ReconcileContext<'_>, node: &str) -> bool {
    cx.shared.outage(node).is_some() && cx.shared.runs_containers(node)
}

impl Controller for CentralController {
    fn name(&self) -> &'static str {
        "central"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.pods.iter().any(|(ns, name)| *ns == self.namespace && name.starts_with(CENTRAL))
            || !change_set.nodes.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.follow_pods(cx);
        self.follow_hosts(cx);
        let keys: Vec<PodKey> = self.containers.keys().cloned().collect();
        keys.iter().fold(None, |due, key| earlier(due, self.probe(cx, key)))
    }
}

/// The container state reported in a pod's status.
#[derive(Debug, PartialEq)]
struct ContainerReport {
    ready: bool,
    restarts: u64,
    /// Its termination message and restart delay.
    ended: Option<(String, TimeDelta)>,
}

fn write_report(
    cx: &ReconcileContext<'_>,
    (ns, name): &PodKey,
    shown: &ContainerReport,
) -> Option<Arc<Value>> {
    let uid = cx
        .informer
        .pod(&(ns.clone(), name.clone()))
        .map(|pod| text(&pod.object, "/metadata/uid").to_owned());
    cx.modify(&PODS, Some(ns), name, |pod| {
        mark_ready(pod, shown.ready, cx.now);
        let shows_log =
            pod["spec"]["containers"][0]["terminationMessagePolicy"] == "FallbackToLogsOnError";
        let Some(status) = pod["status"]["containerStatuses"].get_mut(0) else {
            return;
        };
        let fresh = status["restartCount"] != shown.restarts;
        status["restartCount"] = json!(shown.restarts);
        match &shown.ended {
            None if fresh || status["state"]["running"].is_null() => {
                status["state"] = json!({ "running": { "startedAt": rfc3339(cx.now) } });
                status["started"] = json!(true);
            }
            None => {}
            Some((message, wait)) => {
                let held = format!(
                    "back-off {}s restarting failed container={CENTRAL} pod={name}_{ns}({})",
                    wait.num_seconds(),
                    uid.unwrap_or_default()
                );
                status["started"] = json!(false);
                status["state"] = json!({
                    "waiting": { "reason": "CrashLoopBackOff", "message": held },
                });
                status["lastState"] = json!({
                    "terminated": {
                        "exitCode": 1,
                        "reason": "Error",
                        "finishedAt": rfc3339(cx.now),
                    },
                });
                if shows_log {
                    status["lastState"]["terminated"]["message"] = json!(message);
                }
            }
        }
    })
}
