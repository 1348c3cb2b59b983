//! What a plan needs to know about a node pool.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::NodePool;
use windlass_common::card::Spread;
use windlass_common::text::plural::count;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodePoolSummary {
    pub name: String,
    /// The release image in its spec.
    pub image: String,
    /// The version that all its nodes have.
    pub version: String,
    pub nodes: u32,
    pub style: RolloutStyle,
    pub platform: String,
    /// The limits of its rollouts as its spec gives them, if one of them is a percentage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relative_limits: Option<String>,
}

/// How a pool's nodes get a new release.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RolloutStyle {
    Rolling {
        surge: u32,
        unavailable: u32,
    },
    /// Machines are replaced only when they are deleted.
    OnDelete,
    InPlace {
        unavailable: u32,
    },
}

impl NodePoolSummary {
    pub fn of(pool: &NodePool) -> Self {
        let spec = &pool.spec;
        let nodes = u32::try_from(spec.replicas.unwrap_or(pool.status.replicas)).unwrap_or(0);
        let management = &spec.management;
        let style = if management.upgrade_type == "InPlace" {
            // With autoscaling, a percentage is taken of zero replicas.
            let of = spec.replicas.map_or(0, |_| nodes);
            let limit = management.in_place.max_unavailable.as_ref();
            RolloutStyle::InPlace {
                unavailable: hundredths(limit, of).map_or(1, |limit| (limit / 100).max(1)),
            }
        } else if management.replace.strategy == "OnDelete" {
            RolloutStyle::OnDelete
        } else {
            let limits = &management.replace.rolling_update;
            RolloutStyle::Rolling {
                surge: hundredths(limits.max_surge.as_ref(), nodes)
                    .map_or(1, |limit| limit.div_ceil(100)),
                unavailable: hundredths(limits.max_unavailable.as_ref(), nodes)
                    .map_or(0, |limit| limit / 100),
            }
        };
        Self {
            name: pool.name().to_owned(),
            image: spec.release.image.clone(),
            version: pool.status.version.clone(),
            nodes,
            style,
            platform: spec.platform.kind.clone(),
            relative_limits: relative_limits(pool, style),
        }
    }

    pub fn is_in_place(&self) -> bool {
        matches!(self.style, RolloutStyle::InPlace { .. })
    }

    pub(super) fn at_once(&self) -> u32 {
        match self.style {
            RolloutStyle::Rolling { surge, unavailable } => (surge + unavailable).max(1),
            RolloutStyle::OnDelete => 1,
            RolloutStyle::InPlace { unavailable } => unavailable.max(1),
        }
    }

    /// How long a new machine takes to become a ready node. Modelled, not measured.
    pub fn machine_time(&self) -> Spread {
        match self.platform.as_str() {
            "Agent" => Spread::minutes(30, 60),
            "AWS" => Spread::minutes(8, 15),
            _ => Spread::minutes(15, 25),
        }
    }

    /// How long one node's update takes, unless the user has `given` a time.
    pub fn node_time(&self, given: Option<Spread>) -> Spread {
        given.unwrap_or_else(|| match self.platform.as_str() {
            "Agent" if self.is_in_place() => Spread::minutes(18, 35),
            _ if self.is_in_place() => Spread::minutes(5, 12),
            _ => self.machine_time(),
        })
    }

    pub fn rollout_time(&self, given: Option<Spread>) -> Spread {
        let rounds = self.nodes.div_ceil(self.at_once()).max(1);
        self.node_time(given).times(rounds.into())
    }

    /// `3 nodes, replaced 1 at a time`.
    pub fn describe(&self) -> String {
        let how = match self.style {
            RolloutStyle::Rolling { .. } => "replaced",
            RolloutStyle::OnDelete => "deleted and replaced",
            RolloutStyle::InPlace { .. } => "rebooted",
        };
        match self.nodes {
            0 => "no nodes".to_owned(),
            1 => format!("1 node, drained and {how}"),
            nodes => format!(
                "{}, drained and {how} {} at a time",
                count(nodes as usize, "node"),
                self.at_once()
            ),
        }
    }
}

fn relative_limits(pool: &NodePool, style: RolloutStyle) -> Option<String> {
    let management = &pool.spec.management;
    let rolling = &management.replace.rolling_update;
    let limits = match style {
        RolloutStyle::Rolling { .. } => vec![&rolling.max_surge, &rolling.max_unavailable],
        RolloutStyle::OnDelete => Vec::new(),
        RolloutStyle::InPlace { .. } => vec![&management.in_place.max_unavailable],
    };
    let written = limits.into_iter().map(|limit| match limit {
        Some(IntOrString::Int(number)) => number.to_string(),
        Some(IntOrString::String(text)) => text.clone(),
        None => "default".to_owned(),
    });
    Some(written.collect::<Vec<_>>().join(", ")).filter(|text| text.contains('%'))
}

/// A number or a percentage of `nodes`, in hundredths of a node.
fn hundredths(limit: Option<&IntOrString>, nodes: u32) -> Option<u32> {
    match limit? {
        IntOrString::Int(number) => u32::try_from(*number).ok()?.checked_mul(100),
        IntOrString::String(text) => {
            text.strip_suffix('%')?.parse::<u32>().ok()?.checked_mul(nodes)
        }
    }
}
