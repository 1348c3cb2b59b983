//! A fleet's run takes the place of a cluster, and brings its children along.

use tokio::task::AbortHandle;
use windlass_engine::journal::JournalError;
use windlass_engine::{OpenRun, Until};

use super::{ClusterNews, ClusterPhase, Supervisor};
use crate::drive::claim::{ClusterClaim, claim_unit};
use crate::fleet::FleetDrive;

impl Supervisor {
    pub(super) fn claim_fleet(&mut self, key: &str, run: OpenRun) {
        let id = key.to_owned();
        let runner = self.setup.runner.clone();
        let member = self.setup.member.clone();
        let handle = self.setup.handle.clone();
        let fleets = self.fleets.clone();
        let task = self.tasks.spawn(async move {
            let claimed = match claim_unit(member.as_ref(), &id).await {
                Ok(Ok(unit)) => runner.refuse_stale_fleet(&run).await.map(|()| Ok(unit)),
                refused => refused,
            };
            let news = ClusterNews::of(claimed.and_then(|claimed| {
                let open = |unit| {
                    let fleet = FleetDrive::open(&runner, &handle, fleets, &run)?;
                    Ok(Ok(ClusterClaim::of_fleet(fleet).under(unit)))
                };
                claimed.map_or_else(|holder| Ok(Err(holder)), open)
            }));
            Some((id, news))
        });
        self.clusters
            .insert(key.to_owned(), ClusterPhase::Claiming(task));
    }

    /// Takes on the fleet's open children. Returns the task that keeps the fleet informed.
    pub(super) fn follow_fleet(&mut self, key: &str, fleet: &mut FleetDrive) -> AbortHandle {
        for child in fleet.open_children() {
            // A shared journal reports changes only for the runs that were offered.
            self.setup.handle.offer(child.run);
            if self.setup.member.is_some() {
                // So that the relay watches it, too.
                self.setup.handle.offer(child.run);
            }
            if !self.runs.contains_key(&child.run) {
                let cluster = self.want(child, None);
                self.reconcile(&cluster);
            }
        }
        let id = key.to_owned();
        let wake = self.report_wait.clone();
        let is_settling = self.setup.until == Until::Settled;
        let following = fleet.follow(move || {
            if is_settling {
                // The supervisor may have ended.
                let _ = wake.send((id.clone(), None));
            }
        });
        self.tasks.spawn(async move {
            following.await;
            None
        })
    }

    pub(super) fn drives_fleet(&self) -> bool {
        self.clusters.values().any(|one| fleet_in(one).is_some())
    }

    /// A worker in the foreground stands by for a child only while it drives the fleet.
    pub(super) fn leave_children(&mut self) -> Result<(), JournalError> {
        if self.is_server() || self.drives_fleet() {
            return Ok(());
        }
        let mut left = Vec::new();
        self.clusters.retain(|cluster, phase| {
            let ClusterPhase::StandingBy(pause) = phase else {
                return true;
            };
            pause.abort();
            left.push(cluster.clone());
            false
        });
        left.iter().try_for_each(|cluster| self.read_again(cluster))
    }

    /// A wait for a child keeps a fleet's worker busy, also if only a person can move that child.
    pub(super) fn stop_waiting_fleets(&mut self) {
        if self.setup.until != Until::Settled || self.is_stopping || self.is_watching() {
            return;
        }
        let own = self.lingering.busy(&self.clusters).into_iter();
        let fleets: Option<Vec<&FleetDrive>> = own.map(fleet_in).collect();
        let fleets = fleets.unwrap_or_default();
        let group = &mut self.group;
        // The fleet's own worker reports an unreadable journal.
        let only_waits = |fleet: &&FleetDrive| fleet.only_waits(|run| group.state(run).ok()?);
        if !fleets.is_empty() && fleets.iter().all(only_waits) {
            self.group.handle().stop();
        }
    }
}

fn fleet_in(phase: &ClusterPhase) -> Option<&FleetDrive> {
    match phase {
        ClusterPhase::Driving(claim, _) => claim.fleet.as_ref(),
        ClusterPhase::Claiming(_)
        | ClusterPhase::Releasing
        | ClusterPhase::Resting(_)
        | ClusterPhase::StandingBy(_) => None,
    }
}
