//! What a node has done, in words that claim no more than was seen.

use windlass_cluster::{NodeName, PoolName};

use super::survey::{NodeMark, UpdatePhase};
use crate::guard::urgent::ROLL_NOW;

/// A report lists its sentences in this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deed {
    /// It went to the target of the round that is open.
    JoinedRound(Sign),
    Updated(Sign),
    Rebooted,
    Cordoned,
    /// It has no mark, and has its pool's target. It may have been installed with that.
    Appeared,
    /// From this pool.
    Moved(PoolName, Sign),
    Replaced,
    RolledByHand,
}

/// What shows that a new configuration has disrupted a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    /// Release 0.3 recorded none, and took each new configuration for a reboot.
    Assumed,
    Unknown,
    Drain,
    Reboot,
}

impl Sign {
    /// `None` if the node has applied it without a reboot, as it does a pull secret.
    pub(super) fn of(now: &NodeMark, has_booted: Option<bool>) -> Option<Self> {
        if now.uid.is_none() {
            return Some(Self::Assumed);
        }
        match (has_booted, now.phase()) {
            (Some(true), _) => Some(Self::Reboot),
            (_, UpdatePhase::Draining) => Some(Self::Drain),
            (Some(false), UpdatePhase::Idle) => None,
            (None, _) | (_, UpdatePhase::Chosen) => Some(Self::Unknown),
        }
    }

    fn verb(self) -> &'static str {
        match self {
            Self::Assumed => "began to drain and reboot",
            Self::Unknown => "got a new configuration",
            Self::Drain => "began to drain",
            Self::Reboot => "rebooted",
        }
    }
}

impl Deed {
    /// Whether it is a new machine, which is news only if it may have joined an open pool.
    pub(super) fn is_routine(&self) -> bool {
        matches!(self, Self::Appeared | Self::Replaced)
    }

    /// Whether it may turn out harmless.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Updated(Sign::Unknown) | Self::Moved(_, Sign::Unknown))
    }

    /// `cause` is what happened to the pause of the pool, if anything.
    pub(super) fn sentence(
        &self,
        nodes: &[&NodeName],
        pool: &PoolName,
        cause: Option<String>,
    ) -> String {
        let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
        let (noun, was) = if nodes.len() == 1 { ("node", "was") } else { ("nodes", "were") };
        let subject = format!("{noun} {}", names.join(", "));
        match self {
            Self::JoinedRound(sign) => format!(
                "{subject} {}, which is more than the round allowed (likely cause: {})",
                sign.verb(),
                cause.unwrap_or_else(|| format!("pool {pool} was unpaused"))
            ),
            Self::Updated(sign) => {
                let detail = match sign {
                    Sign::Assumed => "",
                    Sign::Unknown => ", which may take a drain and a reboot",
                    Sign::Drain => ", for a new configuration",
                    Sign::Reboot => ", with a new configuration",
                };
                let cause = cause.unwrap_or_else(|| {
                    format!("pool {pool} was open, and had another configuration for its nodes")
                });
                format!("{subject} {} unasked{detail} (likely cause: {cause})", sign.verb())
            }
            Self::Rebooted => format!(
                "{subject} rebooted unasked, without a new configuration (likely cause: a crash, a \
                 person or another operator)"
            ),
            Self::Cordoned => format!(
                "{subject} {was} cordoned, and may be drained (likely cause: a person or another \
                 operator)"
            ),
            Self::Appeared => {
                format!("{subject} joined pool {pool}, and may have rebooted unasked since")
            }
            Self::Moved(from, sign) => {
                format!("{subject} moved from pool {from} to pool {pool}, and {}", sign.verb())
            }
            Self::Replaced => format!("{subject} {was} replaced under the same name"),
            Self::RolledByHand => format!(
                "pool {pool} was released by hand with {ROLL_NOW}, so its nodes update without \
                 the run"
            ),
        }
    }
}
