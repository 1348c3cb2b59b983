//! Node disk access through a pinned, short-lived pod: created per attempt and always deleted.

use std::net::IpAddr;
use std::time::Duration;

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::text::hex;
use windlass_cluster::views::{Conditions as _, Node, Pod, View as _};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::helper_pod::{self, OURS, RUN};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError};

use super::location::DiskLocation;
use super::path::DatabaseDirectory;
use crate::OvnNamespace;
use crate::rollout::troubles;
use crate::silence::NeededNode;

const WITHOUT_POD: &str = "a run with --host-access ssh:USER needs no such pod";

/// The image is usually present, but may need a slow pull. Shorter than the attempt timeout and pod
/// eviction from a dead node, so this timeout fires first and gives the reason.
const START_LIMIT: Duration = Duration::from_mins(4);
/// A pod without a grace period disappears immediately if its node is up.
const END_LIMIT: Duration = Duration::from_secs(60);
/// The lifetime of a pod that is never deleted.
const LIFE_SECONDS: u32 = 600;
/// Each command is a single read or change.
const COMMAND_LIMIT: Duration = Duration::from_secs(20);
/// Enough to list thousands of entries.
const MAX_BYTES: u64 = 256 << 10;
const PAUSE: Duration = Duration::from_secs(1);
/// Deletion tries before leaving it to the next attempt.
const DELETIONS: u32 = 3;

const CONTAINER: &str = "host";
const STEP: &str = "windlass.dev/step";

/// What the wait for the pod does while its node is silent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfSilent {
    /// The node is to join, and may only be rebooting.
    Wait,
    GiveUp,
}

pub(super) struct HostPod<'a> {
    cx: &'a ActivityContext<Cluster>,
    place: DiskLocation<'a>,
    image: &'a str,
    name: String,
}

impl<'a> HostPod<'a> {
    /// Where the pod mounts the parent of the databases' directory.
    pub(super) const MOUNTED: &'static str = "/host/origin";

    pub(super) fn new(
        cx: &'a ActivityContext<Cluster>,
        place: DiskLocation<'a>,
        image: &'a str,
    ) -> Self {
        let attempt = cx.attempt();
        // Stable across a step's attempts, so each finds the previous one's pod.
        let seed = format!("{}/{}/{}", attempt.run, attempt.command.0, place.node);
        let name = format!("windlass-host-{}", &hex(&digest(&SHA256, seed.as_bytes()))[..16]);
        Self { cx, place, image, name }
    }

    /// Recreates the pod and waits until it runs on the right host.
    pub(super) async fn open(&self, if_silent: IfSilent) -> Result<(), ActivityError> {
        if let Some(left) = self.find().await? {
            self.cx.progress(format!("deleting pod {} of an earlier attempt", self.name));
            helper_pod::delete(self.cx.world(), &left).await?;
            self.await_gone().await?;
        }
        let node = self.cx.world().get(None, self.place.node.as_str()).await?;
        let manifest = admitted_to(node.as_ref(), self.manifest());
        self.cx
            .world()
            .create::<Pod>(Some(self.place.namespace.as_str()), &manifest)
            .await
            .map_err(|error| {
                let is_refused = error.is_forbidden();
                let mut error = ActivityError::from(error);
                if is_refused {
                    error.message = format!("{}; {WITHOUT_POD}", error.message);
                }
                error
            })?;
        let pod = self.await_running(if_silent).await?;
        let host = pod.status.host_ip.as_deref().unwrap_or("no address");
        if host.parse::<IpAddr>().ok() != Some(self.place.address) {
            return Err(self.place.wrong(&format!("a pod on it reports that its host is {host}")));
        }
        Ok(())
    }

    /// Deletes the pod. A failure fails the step; the next attempt finds both the pod and the
    /// completed work.
    pub(super) async fn close<T>(
        &self,
        outcome: Result<T, ActivityError>,
    ) -> Result<T, ActivityError> {
        let Err(left) = self.sweep().await else {
            return outcome;
        };
        match outcome {
            Ok(_) => Err(left),
            Err(error) => Err(ActivityError { message: format!("{error}; and {left}"), ..error }),
        }
    }

    pub(super) async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<CommandOutput, ActivityError> {
        let namespace = self.place.namespace.as_str();
        let container = CONTAINER;
        let limit = COMMAND_LIMIT;
        let max_bytes = MAX_BYTES;
        let exec = Exec { namespace, pod: &self.name, container, words, effect, limit, max_bytes };
        Ok(self.cx.world().exec(&exec).await?)
    }

    /// The pod of that name, which must be this step's.
    async fn find(&self) -> Result<Option<Pod>, ActivityError> {
        let namespace = self.place.namespace;
        let found: Option<Pod> =
            self.cx.world().get(Some(self.place.namespace.as_str()), &self.name).await?;
        let (run, step) = self.owner();
        match found {
            Some(pod)
                if pod.annotation(RUN) != Some(run.as_str())
                    || pod.annotation(STEP) != Some(step.as_str()) =>
            {
                let message = format!(
                    "pod {} in {namespace} was not created by this step; find out whose it is, \
                     delete it, then retry",
                    self.name
                );
                Err(ActivityError::permanent("foreign-pod", message))
            }
            found => Ok(found),
        }
    }

    async fn sweep(&self) -> Result<(), ActivityError> {
        let namespace = self.place.namespace;
        let mut tried = 1;
        loop {
            match self.delete().await {
                Ok(()) => return Ok(()),
                Err(_) if tried < DELETIONS => tried += 1,
                Err(error) => {
                    let message = format!(
                        "pod {} in {namespace} could not be deleted: {error}; a retry deletes it",
                        self.name
                    );
                    return Err(ActivityError { message, ..error });
                }
            }
            self.cx.sleep(PAUSE).await;
        }
    }

    async fn delete(&self) -> Result<(), ActivityError> {
        if let Some(pod) = self.find().await? {
            helper_pod::delete(self.cx.world(), &pod).await?;
        }
        Ok(())
    }

    async fn await_gone(&self) -> Result<(), ActivityError> {
        let namespace = self.place.namespace;
        poll::until(self.cx, PAUSE, Limit::After(END_LIMIT), || async {
            if self.find().await?.is_none() {
                return Ok(Look::Done(()));
            }
            let message = format!(
                "pod {} in {namespace} is not gone yet; is {} up?",
                self.name, self.place.node
            );
            Ok(Look::Silent { at_limit: Err(ActivityError::transient("host-pod-left", message)) })
        })
        .await
    }

    async fn await_running(&self, if_silent: IfSilent) -> Result<Pod, ActivityError> {
        poll::until(self.cx, PAUSE, Limit::After(START_LIMIT), || async {
            let found = self.find().await?;
            let pod = found.ok_or_else(|| {
                ActivityError::transient(
                    "host-pod-gone",
                    format!("pod {} was deleted by someone else; retry", self.name),
                )
            })?;
            if pod.runs() {
                return Ok(Look::Done(pod));
            }
            let why =
                [&pod.status.message, &pod.status.reason].into_iter().flatten().next().cloned();
            let why = why.unwrap_or_else(|| troubles(std::slice::from_ref(&pod)).join("; "));
            let message = format!(
                "the helper pod for the disk of {} does not start: {why}; fix that, then retry; \
                 {WITHOUT_POD}",
                self.place.node
            );
            let stuck = ActivityError::transient("host-pod-stuck", message);
            if pod.has_ended() {
                return Err(stuck);
            }
            let mut why = format!("waiting for a pod on {}: {why}", self.place.node);
            if let Some(silent) = SilentNode::under(self.cx.world(), &pod).await? {
                if if_silent == IfSilent::GiveUp {
                    return Err(silent.error("no pod starts there"));
                }
                why = NeededNode::before_first_change(silent).wait(&why, self.cx.now())?;
            }
            Ok(Look::NotYet { why, at_limit: Err(stuck) })
        })
        .await
    }

    fn owner(&self) -> (String, String) {
        let attempt = self.cx.attempt();
        (attempt.run.to_string(), attempt.command.0.to_string())
    }

    fn manifest(&self) -> Value {
        let (run, step) = self.owner();
        let DiskLocation { node, namespace, directory, .. } = self.place;
        let mut pod = host_pod(&self.name, namespace, node, self.image, directory);
        pod["metadata"]["annotations"] = json!({RUN: run, STEP: step});
        pod
    }
}

/// A kubelet under disk pressure admits only critical pods. The pod is not critical otherwise, because
/// a full node would kill another pod for it, whatever that pod's PDB says.
///
/// upstream: critical-pods-pass-pressure
fn admitted_to(node: Option<&Node>, mut pod: Value) -> Value {
    if node.is_some_and(|node| node.holds("DiskPressure").is_some()) {
        pod["spec"]["priorityClassName"] = "system-cluster-critical".into();
    }
    pod
}

/// The minimum needed to move another user's directory under SELinux: root, one capability and
/// no pod network. No grace period, so deletion is immediate.
pub fn host_pod(
    name: &str,
    namespace: &OvnNamespace,
    node: &NodeName,
    image: &str,
    directory: &DatabaseDirectory,
) -> Value {
    let metadata = json!({
        "name": name,
        "namespace": namespace,
        "labels": {OURS.0: OURS.1},
    });
    let spec = json!({
        "nodeName": node,
        "hostNetwork": true,
        "tolerations": [{"operator": "Exists"}],
        "activeDeadlineSeconds": LIFE_SECONDS,
        "terminationGracePeriodSeconds": 0,
        "containers": [{
            "name": CONTAINER,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["sleep", LIFE_SECONDS.to_string()],
            "volumeMounts": [{"name": "origin", "mountPath": HostPod::MOUNTED}],
            "securityContext": {
                "runAsUser": 0,
                "runAsNonRoot": false,
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"], "add": ["DAC_OVERRIDE"]},
                "seLinuxOptions": {"type": "spc_t"},
            },
        }],
        "volumes": [{
            "name": "origin",
            "hostPath": {
                "path": directory.parent(),
                "type": "DirectoryOrCreate",
            },
        }],
    });
    helper_pod::manifest(&metadata, spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pod_is_critical_only_on_a_node_with_disk_pressure() {
        for (status, is_critical) in [("True", true), ("False", false)] {
            let conditions = json!([{"type": "DiskPressure", "status": status}]);
            let node = serde_json::from_value(json!({"status": {"conditions": conditions}}));
            let pod = admitted_to(Some(&node.unwrap()), json!({"spec": {}}));
            assert_eq!(pod["spec"]["priorityClassName"].is_string(), is_critical);
        }
    }
}
