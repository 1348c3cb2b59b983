//! The write behind a disruption. The cluster acts a while later, and a stop can't recall a write.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use windlass_sim::disruption::{Cause, Disruption, Kind};
use windlass_sim::ledger::ClientChoice;

use crate::evidence::Write;
use crate::ledger::Moment;

const POOLS: &str = "machineconfigpools";
const DESIRED: [&str; 2] = [
    "/metadata/annotations/machineconfiguration.openshift.io~1desiredConfig",
    "/metadata/annotations/machineconfiguration.openshift.io~1desiredImage",
];
const MIRROR_RULES: [&str; 2] = ["imagedigestmirrorsets", "imagecontentsourcepolicies"];

pub(crate) struct Causes<'a> {
    /// Those of one run's time.
    writes: &'a [Write<'a>],
    openings: BTreeMap<&'a str, Vec<Opening>>,
    /// By node: the writes of its desired config or image.
    of_nodes: BTreeMap<&'a str, Vec<&'a Write<'a>>>,
}

/// A write that unpaused a machine config pool.
#[derive(Clone, Copy)]
pub(crate) struct Opening {
    pub(crate) when: Moment,
    /// When the pool was paused again.
    pub(crate) closed: Option<DateTime<Utc>>,
}

impl<'a> Causes<'a> {
    pub(crate) fn of(writes: &'a [Write<'a>]) -> Self {
        let mut openings: BTreeMap<&str, Vec<Opening>> = BTreeMap::new();
        let mut of_nodes: BTreeMap<&str, Vec<&Write<'_>>> = BTreeMap::new();
        for write in writes {
            if let Some(node) = write.name_in("nodes")
                && DESIRED.iter().any(|field| write.sets(field).is_some())
            {
                of_nodes.entry(node).or_default().push(write);
            }
            let Some((pool, paused)) = write.name_in(POOLS).zip(write.sets("/spec/paused")) else {
                continue;
            };
            let all = openings.entry(pool).or_default();
            match all.last_mut().filter(|last| last.closed.is_none()) {
                Some(open) if paused == true => open.closed = Some(write.when.at),
                None if paused != true => all.push(Opening { when: write.when, closed: None }),
                Some(_) | None => {}
            }
        }
        Self { writes, openings, of_nodes }
    }

    /// The write that chose a node. On a running clock, either of the two may be noted first.
    pub(crate) fn of_choice(&self, choice: &ClientChoice) -> Option<&'a Write<'a>> {
        let all = self.of_nodes.get(choice.node.as_str())?.iter().rev();
        all.min_by_key(|it| (it.when.at - choice.at).abs()).copied()
    }

    /// The last opening of its pool before the node was chosen.
    pub(crate) fn opening(&self, disruption: &Disruption) -> Option<Opening> {
        let chosen = disruption.chosen?;
        let mut all = self.openings.get(disruption.pool.as_str())?.iter();
        all.rfind(|opening| opening.when.at <= chosen).copied()
    }

    /// The last write that unpaused its pool before the node was chosen, even if the pool was open.
    pub(crate) fn last_unpause(&self, disruption: &Disruption) -> Option<Moment> {
        let chosen = disruption.chosen?;
        let last = self.writes.iter().rfind(|write| {
            write.when.at <= chosen
                && write.name_in(POOLS) == Some(disruption.pool.as_str())
                && write.sets("/spec/paused").is_some_and(|it| it != true)
        });
        last.map(|write| write.when)
    }

    /// The write that began it. Where one write begins many, that is the first since the approval.
    pub(crate) fn write(&self, disruption: &Disruption, approved: DateTime<Utc>) -> Option<Moment> {
        let at = disruption.at;
        let so_far = &self.writes[..self.writes.partition_point(|one| one.when.at <= at)];
        let first = |is_it: &dyn Fn(&Write<'_>) -> bool| {
            let mut since = so_far.iter().filter(|one| approved <= one.when.at);
            since.find(|one| is_it(one)).map(|one| one.when)
        };
        let last = |is_it: &dyn Fn(&Write<'_>) -> bool| {
            so_far.iter().rfind(|one| is_it(one)).map(|one| one.when)
        };
        let pool = Some(disruption.pool.as_str());
        match (&disruption.kind, &disruption.cause) {
            (Kind::Update(_), _) => last(&is_request),
            (Kind::NetworkSwitch, _) => {
                first(&|one| one.is_to(&["networks"]) && one.sets("/spec/networkType").is_some())
            }
            (Kind::OperatorUpdate(_), _) => {
                last(&|one| one.is_to(&["installplans", "clusterextensions"]))
            }
            (Kind::WorkloadUpdate, _) => last(&|one| one.is_to(&["hyperconvergeds"])),
            (Kind::PowerOff(_), _) => Some(at.into()),
            (Kind::Drain, Cause::Client) => first(&|one| one.is_eviction() && one.when.at == at),
            (Kind::MachineDeletion, Cause::Client) => {
                last(&|one| one.is_deletion() && one.is_to(&["machines"]))
            }
            (_, Cause::Playbook) => {
                last(&|one| one.path.ends_with("/programs") && one.mentions("ansible-playbook"))
            }
            (_, Cause::MirrorRule(_)) => first(&|one| one.is_to(&MIRROR_RULES)),
            (_, Cause::PoolDeleted | Cause::ClusterDeleted) => first(&|one| one.is_deletion()),
            (_, Cause::Rollout(_)) if disruption.hosted.is_some() => {
                let may_roll = |one: &Write<'_>| {
                    one.name_in("nodepools") == pool
                        && (one.mentions("release") || one.mentions("pausedUntil"))
                };
                // A write that pauses the pool starts its roll only if that pause runs out.
                first(&|one| may_roll(one) && !pauses_node_pool(one)).or_else(|| first(&may_roll))
            }
            (_, Cause::Rollout(_)) => match self.opening(disruption) {
                Some(opening) => Some(opening.when),
                None => first(&|one| one.is_to(&["networks"])),
            },
            _ => None,
        }
    }
}

fn pauses_node_pool(write: &Write<'_>) -> bool {
    let until = write.sets("/spec/pausedUntil").and_then(serde_json::Value::as_str);
    until.is_some_and(|until| {
        until == "true" || until.parse().is_ok_and(|end: DateTime<Utc>| write.when.at < end)
    })
}

fn is_request(write: &Write<'_>) -> bool {
    let update = write.sets("/spec/desiredUpdate");
    (write.is_to(&["clusterversions"]) && update.is_some_and(|update| !update.is_null()))
        || (write.is_to(&["hostedclusters"]) && write.mentions("release"))
}
