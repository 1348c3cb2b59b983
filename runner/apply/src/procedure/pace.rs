//! How fast pools roll, for updates and network migrations.

use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::openshift::max_unavailable::PoolSizes;
use windlass_cluster::PoolName;
use windlass_history::report::format;
use windlass_runner::Failure;

use super::words::listed;

#[derive(clap::Args, Clone, Debug, Default)]
pub(super) struct PaceArgs {
    /// Longest expected time for a node to drain, reboot and return, e.g. 12m
    #[arg(long, value_name = "DURATION")]
    expect_node: Option<String>,
    /// Nodes of a pool that may be down at once, for this run only: worker=3, worker=10%; may be
    /// repeated
    #[arg(long, value_name = "POOL=N")]
    max_unavailable: Vec<String>,
}

impl PaceArgs {
    /// The user's estimates; zero means unspecified.
    pub(super) fn estimates(&self, expect_hop: Option<&str>) -> Result<Option<Estimates>, Failure> {
        if expect_hop.is_none() && self.expect_node.is_none() {
            return Ok(None);
        }
        let spread = |text: Option<&str>, option: &str| -> Result<Spread, Failure> {
            let Some(text) = text else {
                return Ok(Spread::ZERO);
            };
            let most = format::parse_duration(text)
                .map_err(|e| Failure::usage(e, format!("write it as in: --{option} 4h")))?;
            Ok(half_of(most))
        };
        Ok(Some(Estimates {
            hop: spread(expect_hop, "expect-hop")?,
            node: spread(self.expect_node.as_deref(), "expect-node")?,
            source: Vec::new(),
            hop_nodes: None,
        }))
    }

    pub(super) fn sizes(&self) -> Result<PoolSizes, Failure> {
        pool_sizes(&self.max_unavailable)
    }
}

/// Treats the user's bound as P90, and half of it as P50.
pub(super) fn half_of(most: Duration) -> Spread {
    Spread { p50_seconds: most.as_secs().div_ceil(2), p90_seconds: most.as_secs() }
}

fn pool_sizes(texts: &[String]) -> Result<PoolSizes, Failure> {
    let mut sizes = PoolSizes::new();
    for text in listed(texts) {
        let refuse = |why: &str| {
            let next = "write it as in: --max-unavailable worker=3, or worker=10%";
            Failure::usage(format!("--max-unavailable {text:?} {why}"), next)
        };
        let named = text.split_once('=').filter(|(pool, _)| !pool.is_empty());
        let (pool, value) = named.ok_or_else(|| refuse("names no pool"))?;
        let (number, sign, most) = match value.strip_suffix('%') {
            Some(share) => (share, "%", 100),
            None => (value, "", u16::MAX),
        };
        let number = number.trim().parse().ok().filter(|number| (1..=most).contains(number));
        let number = number.ok_or_else(|| refuse("is no number of nodes or share of the pool"))?;
        if sizes.insert(PoolName::new(pool.trim()), format!("{number}{sign}")).is_some() {
            return Err(refuse("names its pool a second time"));
        }
    }
    Ok(sizes)
}
