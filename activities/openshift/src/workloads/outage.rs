//! The outage that a completed run has left behind. Its result has it, so that a reader needs no
//! history to tell such a run from a success.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Status};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityError, OpenRun, RunEnd};

use super::comparison::Comparison;
use super::pod::WorkloadName;
use super::reader::{Place, Reader};
use super::report::NodeFate;
use super::stops::count_ready;

/// A sentence names this many workloads and nodes.
const SHOWN: usize = 3;

/// The workloads of two or more pods that have no ready one, and the lost nodes that are still down.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeftOutage {
    place: Place,
    workloads: Vec<WorkloadName>,
    nodes: Vec<NodeName>,
}

impl Comparison {
    /// What was down before the work, or went down while the run rested, is not the run's outage.
    pub fn left_outage(&self) -> Option<LeftOutage> {
        let workloads = self.worse.named();
        let workloads = workloads.filter(|it| self.settings.blocks() && it.is_wholly_down());
        let nodes = self.worse.nodes.iter();
        let nodes = nodes.filter(|it| it.fate == NodeFate::Down);
        let outage = LeftOutage {
            place: self.place.clone(),
            workloads: workloads.map(|it| it.name.clone()).collect(),
            nodes: nodes.map(|it| it.node.clone()).collect(),
        };
        (!outage.workloads.is_empty() || !outage.nodes.is_empty()).then_some(outage)
    }
}

impl LeftOutage {
    /// The one in the result of this run.
    pub fn of(run: &OpenRun) -> Option<Self> {
        run.ended.as_ref().and_then(Self::of_end)
    }

    pub fn of_end(end: &RunEnd) -> Option<Self> {
        #[derive(Deserialize)]
        struct Output {
            outage: LeftOutage,
        }
        let RunEnd::Completed(output) = end else {
            return None;
        };
        output.to::<Output>().ok().map(|it| it.outage)
    }

    /// The command that shows its first workload or node.
    pub fn first_look(&self) -> String {
        match self.workloads.first() {
            Some(first) => format!("oc get pods -n {} -o wide", quote(&first.namespace)),
            None => "oc get nodes".to_owned(),
        }
    }

    /// Whether each workload has a ready pod and each node is ready, unless it is gone.
    pub async fn is_over(&self, cluster: &Cluster) -> Result<bool, ActivityError> {
        let reader = Reader::connect(cluster, &self.place).await?;
        for name in &self.workloads {
            let (ready, all) = count_ready(&reader, name, 1, cluster.time()).await?;
            if ready == 0 && all > 0 {
                return Ok(false);
            }
        }
        if self.nodes.is_empty() {
            return Ok(true);
        }
        let now = reader.nodes(false).await?.nodes;
        let mut left = self.nodes.iter().filter_map(|it| now.get(it.as_str()));
        Ok(left.all(|node| node.says("Ready") == Status::True))
    }
}

impl fmt::Display for LeftOutage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let workloads = self.workloads.iter();
        let workloads = workloads.map(|it| format!("{it} has no ready pod"));
        let nodes = self.nodes.iter().map(|it| format!("node {it} is down"));
        let all: Vec<String> = workloads.chain(nodes).collect();
        f.write_str(&and_more(&all, SHOWN))
    }
}
