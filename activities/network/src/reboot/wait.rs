//! Waits for every node to reboot, across the API outage.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Conditions as _, Status};
use windlass_cluster::{Cluster, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::gone::GoneNode;
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::text::list;
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use super::{Boot, reachability};

/// Maximum nodes listed per line.
const MAX_LISTED: usize = 3;

/// Waits until every node has a new boot ID and is ready. Tolerates API outages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitReboots {
    /// The nodes and their boot IDs before the reboot.
    pub boots: Vec<Boot>,
    /// The longest tolerated API outage.
    pub outage_minutes: u32,
    /// If known, queried for server status while the API is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Rebooted {
    /// The new boot IDs.
    pub boots: Vec<Boot>,
    pub evidence: String,
}

impl ClusterActivity for AwaitReboots {
    card!("await-reboots", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Rebooted;

    fn summary(&self) -> String {
        format!(
            "wait until {} nodes have rebooted and are ready",
            self.boots.len()
        )
    }

    fn assumed(&self) -> Option<Rebooted> {
        Some(Rebooted {
            boots: self.boots.clone(),
            evidence: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        let interval = Spread::seconds(plan.reboot_interval_seconds.into());
        let intervals = self.boots.len().saturating_sub(1) as u64;
        Spread::REBOOT_ALL.plus(interval.times(intervals))
    }

    /// For nodes that all reboot at once.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(3 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Rebooted, ActivityError> {
        let outage_budget = Duration::from_secs(u64::from(self.outage_minutes) * 60);
        // Without a network everything else is unhealthy, so reporting it is noise.
        let wait = WaitOptions {
            outage_budget,
            alone: true,
            outage_reported_elsewhere: true,
            ..WaitOptions::default()
        };
        let seen = tokio::select! {
            seen = wait_for(&cx, wait, |snapshot| self.judge(snapshot)) => seen?,
            never = reachability::report_reachability(&cx, &self, outage_budget) => match never {},
        };
        let boots = self.boots.iter().filter_map(|boot| {
            let node = seen.snapshot.nodes.get(boot.node.as_str())?;
            Some(Boot::of(node))
        });
        Ok(Rebooted {
            boots: boots.collect(),
            evidence: seen.evidence,
        })
    }
}

impl AwaitReboots {
    fn judge(&self, snapshot: &Snapshot) -> Verdict {
        let mut waiting: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let mut gone = Vec::new();
        for boot in &self.boots {
            let name = boot.node.as_str();
            let what = match snapshot.nodes.get(name) {
                None => {
                    gone.push(GoneNode::new(&boot.node).to_string());
                    continue;
                }
                Some(node) if node.status.node_info.boot_id == boot.boot_id => "not rebooted yet",
                Some(node) if node.says("Ready") != Status::True => "rebooted but not ready",
                Some(_) => continue,
            };
            waiting.entry(what).or_default().push(name);
        }
        let reasons = waiting.into_iter().map(|(what, nodes)| {
            let names = list::with_ellipsis(&nodes, MAX_LISTED);
            Reason::waiting(
                format!("{} of {} nodes", nodes.len(), self.boots.len()),
                format!("{what}: {names}"),
            )
        });
        Verdict::from_reasons(reasons.collect(), || {
            let back = self.boots.len() - gone.len();
            gone.insert(0, format!("{back} nodes have rebooted and are ready"));
            gone.join("; ")
        })
    }
}
