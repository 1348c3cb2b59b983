//! The etcd of each hosted cluster.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::context::{HostedContext, HostedController, count};
use super::state::{ClusterKey, HostedState};
use crate::store::ApiError;
use crate::store::resources::STATEFULSETS;
use crate::world::graph::SimRelease;

/// The initial state of one hosted cluster's etcd.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdShape {}

/// The etcd members of all hosted clusters.
#[derive(Clone, Debug)]
pub struct SimHostedEtcd;

impl SimHostedEtcd {
    pub(crate) fn install(_: &Arc<HostedState>) -> Result<Self, ApiError> {
        Ok(Self)
    }

    pub(crate) fn controllers(&self, _site: usize) -> Vec<Box<dyn HostedController>> {
        vec![]
    }

    pub(crate) fn has_quorum(&self, cx: &HostedContext<'_>, key: &ClusterKey) -> bool {
        let set = cx
            .get(&STATEFULSETS, &key.control_plane(), "etcd")
            .unwrap_or_default();
        count(&set, "/status/readyReplicas") > count(&set, "/spec/replicas") / 2
    }

    pub fn violations(&self) -> Vec<String> {
        vec![]
    }
}

/// The pod template of the StatefulSet `etcd`.
pub(crate) fn pod_template(_plane: &Value, release: &SimRelease) -> Value {
    let image = format!("quay.io/openshift-release-dev/etcd:{}", release.version);
    json!({
        "metadata": { "labels": { "app": "etcd" } },
        "spec": { "containers": [{ "name": "etcd", "image": image }] },
    })
}
