//! Compares pools with what their approvals cover.
//!
//! The step that starts a pool's nodes refuses a larger `maxUnavailable`, another person's pause and
//! another configuration, and the pool's gate then asks again. That happens in the window, when no
//! one may be there to answer. So the rechecks find the same by day. Such a finding asks at
//! `despite-N`, closes once the change is taken back, and its acceptance stands in for that gate.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, View as _};
use windlass_cluster::{Cluster, PoolName, Query, RenderedConfig};
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::recorded::SubjectKind;

use super::{Obstacle, RecheckFindings, RecheckSubject};
use crate::max_unavailable::{self, exceeds};
use crate::pool::{PoolPause, target};

/// The check in the keys of these findings.
pub const APPROVAL_CHECK: &str = "approvals";

/// Begins the symptom of a larger size, which follows it.
const SIZE: &str = "max-unavailable-";

pub type PoolApprovals = BTreeMap<PoolName, PoolApproval>;

/// What the plan or a gate has shown of a pool that is still to roll.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PoolApproval {
    /// `None` if the run sets the value itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<PoolPause>,
    /// Whether the plan has shown a pause, whose time the run does not know yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub covers_any_pause: bool,
    /// `None` if something else watches the pool's configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<RenderedConfig>,
}

impl PoolApproval {
    /// The key and the text of each change that it does not cover.
    pub(super) fn news(&self, pool: &MachineConfigPool) -> Vec<(FindingKey, String)> {
        let name = PoolName::new(pool.name());
        let mut news = Vec::new();
        if let Err(refusal) = max_unavailable::refuse_above(pool, self.max_unavailable.as_deref()) {
            let symptom = format!("{SIZE}{}", max_unavailable::of(pool));
            news.push((key(&name, &symptom), refusal.message));
        }
        if let Some(pause) = PoolPause::of(pool).filter(|it| !it.is_ours())
            && !self.covers_any_pause
            && self.pause.as_ref() != Some(&pause)
            && pool.status.machine_count > 0
        {
            let text = format!(
                "someone else has paused pool {name}, with {}; perhaps its nodes must not reboot",
                pause.by
            );
            news.push((pause_key(&name, &pause), text));
        }
        let now = RenderedConfig::new(target(pool));
        if self.target.as_ref().is_some_and(|it| *it != now) {
            let text = format!(
                "pool {name} has another configuration now, {now}, so nodes that are done may \
                 reboot again; find out who has changed it"
            );
            news.push((target_key(&name, &now), text));
        }
        news
    }
}

fn key(pool: &PoolName, symptom: &str) -> FindingKey {
    FindingKey::new(APPROVAL_CHECK, SubjectKind::Pool.named(pool), symptom)
}

pub fn pause_key(pool: &PoolName, pause: &PoolPause) -> FindingKey {
    let since = pause.since.to_datetime().format("%Y-%m-%dT%H:%M:%SZ");
    key(pool, &format!("paused-{since}"))
}

pub fn target_key(pool: &PoolName, target: &RenderedConfig) -> FindingKey {
    key(pool, target.as_str())
}

/// The `maxUnavailable` of a pool of so many `nodes` that was `approved`, or a larger one that a
/// person has `accepted`.
pub fn accepted_size(
    accepted: &AcceptedFindings,
    pool: &PoolName,
    nodes: u32,
    approved: &str,
) -> String {
    let own = accepted.iter().filter(|it| **it == key(pool, &it.symptom));
    let mut largest = approved;
    for size in own.filter_map(|it| it.symptom.strip_prefix(SIZE)) {
        if exceeds(nodes, size, largest) {
            largest = size;
        }
    }
    largest.to_owned()
}

pub(super) async fn find_news(
    cluster: &Cluster,
    subject: &impl RecheckSubject,
    approvals: &PoolApprovals,
) -> RecheckFindings {
    let mut found = RecheckFindings::default();
    if approvals.is_empty() {
        return found;
    }
    let Ok(pools) = cluster.list::<MachineConfigPool>(&Query::default()).await else {
        found.unread.insert(APPROVAL_CHECK.to_owned());
        return found;
    };
    for (name, approval) in approvals {
        let pool = pools.iter().find(|it| it.name() == name.as_str());
        let Some((pool, step)) = pool.zip(subject.step_of_pool(name)) else {
            continue;
        };
        for (key, text) in approval.news(pool) {
            found.obstacles.push(Obstacle {
                step: step.clone(),
                key,
                text,
                remedy: Some("take that back, or accept it to have the pool roll so".to_owned()),
                is_firm: false,
                is_of_partial_read: false,
                since: None,
            });
        }
    }
    found
}
