//! Routes `pods/exec` to the etcd whose volumes a pod mounts.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use serde_json::Value;
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::containers::{Containers, Output};
use windlass_sim_common::world::json::{namespace, text};

use super::coreutils::dd_limit;
use super::exec::{changes_state, unwrap_command};
use super::handle::HostedEtcd;
use super::objects::{named, version_in};
use crate::state::ClusterKey;

pub(super) struct EtcdContainers {
    pub(super) clusters: BTreeMap<ClusterKey, HostedEtcd>,
    pub(super) clock: SimClock,
    /// Runs the commands of all other pods.
    pub(super) others: Option<Arc<dyn Containers>>,
}

impl EtcdContainers {
    fn etcd_of(&self, pod: &Value) -> Option<&HostedEtcd> {
        let mut volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
        let is_ours = version_in(text(pod, "/spec/containers/0/image")).is_some()
            || volumes.any(|volume| volume["persistentVolumeClaim"].is_object());
        let mut clusters = self.clusters.iter().filter(|_| is_ours);
        clusters.find_map(|(key, etcd)| (key.control_plane() == namespace(pod)).then_some(etcd))
    }
}

impl Containers for EtcdContainers {
    fn exec(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
    ) -> BoxFuture<'static, Option<Output>> {
        self.exec_with_input(pod, container, command, vec![])
    }

    fn exec_with_input(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
        input: Vec<u8>,
    ) -> BoxFuture<'static, Option<Output>> {
        let Some(etcd) = self.etcd_of(&pod).cloned() else {
            return match &self.others {
                Some(others) => others.exec_with_input(pod, container, command, input),
                None => ready(None).boxed(),
            };
        };
        let is_real = etcd.is_real;
        let is_act = self.is_act(&command);
        let run = move || {
            let result = etcd.read(|plane| plane.exec(&pod, &container, &command, &input));
            if is_act {
                (etcd.wake)();
            }
            result
        };
        // A blocking task keeps a paused clock from advancing while a real command runs.
        let running = if is_real {
            tokio::task::spawn_blocking(run).map(|ended| ended?).boxed()
        } else {
            ready(run()).boxed()
        };
        let clock = self.clock.clone();
        async move {
            match running.await {
                Ok(answer) => {
                    let (output, time) = answer?;
                    clock.sleep(time).await;
                    Some(output)
                }
                Err(error) => Some(Output::failed(255, format!("exec failed: {error}\n"))),
            }
        }
        .boxed()
    }

    fn input_limit(&self, command: &[String]) -> u64 {
        match unwrap_command(command).1.as_slice() {
            ["dd", operands @ ..] => dd_limit(operands),
            _ => 0,
        }
    }

    fn is_running(&self, pod: &Value, container: &str) -> bool {
        let status = named(&pod["status"]["containerStatuses"], container);
        self.etcd_of(pod).is_none() || status.is_none_or(|s| s["state"]["running"].is_object())
    }

    fn on_host(&self, address: &str, command: &[String]) -> Option<Output> {
        self.others.as_ref()?.on_host(address, command)
    }

    fn answers(&self, address: &str, port: u16) -> bool {
        let others = self.others.as_ref();
        others.is_some_and(|others| others.answers(address, port))
    }

    fn is_act(&self, command: &[String]) -> bool {
        let other = || self.others.as_ref().is_none_or(|others| others.is_act(command));
        changes_state(&unwrap_command(command).1).unwrap_or_else(other)
    }
}
