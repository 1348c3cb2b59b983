//! Adds, lists and lifts a cluster's freezes. It needs no run and no journal.

use std::sync::OnceLock;
use std::time::Duration;

use windlass_cluster::lease::{self, MAX_STOP_TEXT, MAX_STOPS, Stop, StopKind, StopList};
use windlass_cluster::views::Infrastructure;
use windlass_cluster::{CallError, Cluster};
use windlass_engine::Timestamp;
use windlass_engine::secrets::scrub;

use super::word::repeats;
use crate::connect::access::ClusterAccess;
use crate::connect::in_turns::in_turns;
use crate::connect::look::within;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::runner::Runner;

/// How long one of several clusters gets for its login and its answer.
const LOOK_LIMIT: Duration = Duration::from_secs(20);

/// A freeze as a person gives it, perhaps to many clusters.
#[derive(Clone, Debug)]
pub struct Freeze {
    pub by: String,
    pub reason: String,
    /// The dates as they were typed. To repeat a command adds no second freeze.
    pub dates: String,
    /// At once, without it.
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

impl Freeze {
    /// The same on each cluster.
    pub fn id(&self) -> String {
        let hash = blake3::hash(format!("{} {} {}", self.by, self.dates, self.reason).as_bytes());
        format!("freeze-{}", &hash.to_hex()[..8])
    }

    fn check(&self, now: Timestamp) -> Result<(), Failure> {
        if self.reason.trim().is_empty() {
            return Err(Failure::usage("the reason is empty", "say why"));
        }
        refuse_long(&self.reason)?;
        if self.until.is_some_and(|until| until <= now) {
            let message = format!("nothing was frozen: {} is in the past", self.dates);
            return Err(Failure::usage(message, "correct the dates"));
        }
        Ok(())
    }
}

/// The lease is transferred with each renewal.
fn refuse_long(reason: &str) -> Result<(), Failure> {
    if reason.chars().count() > MAX_STOP_TEXT {
        let message = format!("the reason has more than {MAX_STOP_TEXT} characters");
        return Err(Failure::usage(message, "shorten it"));
    }
    Ok(())
}

/// No run reads the list of a hosted cluster. A freeze is the last resort, so a doubt lets it go on.
async fn refuse_hosted(cluster: &Cluster) -> Result<(), Failure> {
    match cluster.get::<Infrastructure>(None, "cluster").await {
        Ok(Some(it)) if it.status.control_plane_topology == "External" => Err(Failure::usage(
            "nothing was frozen: this is a hosted cluster, and its runs read only the stops of its \
             management cluster",
            "log in to the management cluster, and repeat the command there; that freezes all of \
             its hosted clusters",
        )),
        Ok(_) => Ok(()),
        Err(error) => {
            tracing::debug!(%error, "can't tell whether the cluster is hosted");
            Ok(())
        }
    }
}

/// Returns the entry as the cluster has it.
pub async fn add_freeze(cluster: &Cluster, freeze: &Freeze) -> Result<Stop, Failure> {
    let now = cluster.time();
    freeze.check(now)?;
    refuse_hosted(cluster).await?;
    let stop = Stop {
        id: freeze.id(),
        kind: StopKind::Freeze,
        by: freeze.by.clone(),
        reason: scrub(freeze.reason.trim()).into_owned(),
        since: Some(Stop::date(freeze.since.map_or(now, |since| since.max(now)))),
        until: freeze.until.map(Stop::date),
        ..Stop::default()
    };
    let list = add_stop(cluster, &stop).await?;
    Ok(list.get(&stop.id).cloned().unwrap_or(stop))
}

/// An entry with the same id stays, and only gets the new end. A pause replaces one that it repeats.
pub(super) async fn add_stop(cluster: &Cluster, stop: &Stop) -> Result<StopList, Failure> {
    let is_full = OnceLock::new();
    let add = |list: &StopList| {
        let now = cluster.time();
        let mut stops = list.stops.clone();
        stops.retain(|old| !old.has_expired(now));
        stops.retain(|old| old.id == stop.id || !repeats(stop, old));
        if let Some(old) = stops.iter_mut().find(|old| old.id == stop.id) {
            old.until = stop.until;
        } else if stops.len() < MAX_STOPS {
            stops.push(Stop { since: stop.since.or(Some(Stop::date(now))), ..stop.clone() });
        } else {
            is_full.get_or_init(|| ());
        }
        stops
    };
    let list = lease::edit_stops(cluster, &add).await;
    let list = list.map_err(|error| unreached("nothing was stopped", &error))?;
    if is_full.get().is_some() && list.get(&stop.id).is_none() {
        return Err(Failure::new(
            FailureClass::Failed,
            format!("nothing was added: the cluster has {MAX_STOPS} stops, which is the limit"),
            "`windlass freeze --list` shows them; lift those that are over",
        ));
    }
    Ok(list)
}

/// Without the stops that have ended or were overruled.
pub async fn list_stops(cluster: &Cluster) -> Result<StopList, Failure> {
    let list = lease::read_stops(cluster).await;
    let mut list = list.map_err(|error| unreached("the stops are unknown", &error))?;
    let now = cluster.time();
    list.stops.retain(|stop| !stop.has_expired(now) && !stop.overruled);
    Ok(list)
}

/// The freezes in force, and those that are announced.
pub async fn list_freezes(cluster: &Cluster) -> Result<Vec<Stop>, Failure> {
    let mut stops = list_stops(cluster).await?.stops;
    stops.retain(|stop| stop.kind == StopKind::Freeze);
    Ok(stops)
}

impl Runner {
    /// The freezes of those of these clusters that answer, each with the cluster's id.
    pub async fn freezes_of_each(&self, clusters: Vec<String>) -> Vec<(String, Vec<Stop>)> {
        let ask = |id: String| {
            let runner = self.clone();
            async move {
                let read = async { list_freezes(&*runner.look_at(&id).await?).await };
                let freezes = within(LOOK_LIMIT, read).await.ok()?;
                Some((id, freezes))
            }
        };
        let answers = in_turns(clusters.into_iter().map(ask).collect()).await;
        answers.into_iter().flatten().collect()
    }

    /// Lifts a freeze, or a pause that has outlasted its run. Returns it, if the cluster had it.
    pub async fn lift_stop(
        &self,
        (cluster, access): (&Cluster, &ClusterAccess),
        id: &str,
        by: &str,
        reason: Option<&str>,
    ) -> Result<Option<Stop>, Failure> {
        reason.map_or(Ok(()), refuse_long)?;
        let list = list_stops(cluster).await?;
        let Some(stop) = list.get(id) else {
            return Ok(None);
        };
        self.refuse_to_lift((cluster, access), &list, stop).await?;
        let reason = reason.map(scrub);
        let lifted = lease::lift_stop(cluster, id, by, reason.as_deref()).await;
        lifted.map_err(|error| unreached("the stop may still hold", &error))?;
        Ok(Some(stop.clone()))
    }
}

pub(super) fn unreached(consequence: &str, error: &CallError) -> Failure {
    let message = format!("{consequence}: the cluster's lease can't be reached: {error}");
    if error.is_forbidden() {
        let next = "`windlass rbac` prints the role of any workflow, which is enough";
        return Failure::new(FailureClass::Failed, message, next)
            .because(FailureCause::PermissionMissing);
    }
    let next = "retry; `windlass freeze --list` shows what the cluster has";
    Failure::new(FailureClass::Unavailable, message, next)
}
