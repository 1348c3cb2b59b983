//! The stops that a run's own history may lack: those on its cluster's list, and those in its
//! fleet's history.

use std::pin::Pin;

use windlass_cluster::lease::RunPositions;
use windlass_engine::{PendingWrite, Permission, Permit, RunId};
use windlass_history::run::recorded::requester;

use crate::drive::login::LoginKeeper;
use crate::fleet::{FleetWord, OpenFleets};
use crate::restore::cancelled_on_lease;
use crate::stops::StopKeeper;

/// Stands for a person of whom the lease keeps no name.
const OTHER_JOURNAL: &str = "another copy of the journal";

#[derive(Clone)]
pub(crate) struct StopPermit {
    pub(crate) fleets: OpenFleets,
    /// Its id.
    pub(crate) cluster: String,
    /// Empty without a lease.
    pub(crate) positions: RunPositions,
    pub(crate) stops: Option<StopKeeper>,
    pub(crate) login: Option<LoginKeeper>,
}

impl Permit for StopPermit {
    fn check<'a>(
        &'a self,
        write: &'a PendingWrite,
    ) -> Pin<Box<dyn Future<Output = Permission> + Send + 'a>> {
        Box::pin(async {
            if let Some(login) = &self.login
                && let postponed @ Permission::Postponed(_) = login.permission(write).await
            {
                return postponed;
            }
            match (self.word_of_fleet(write.run).await, &self.stops) {
                // Last, so that the list is as fresh as it can be.
                (Permission::Granted, Some(stops)) => stops.permission(write).await,
                (answer, _) => answer,
            }
        })
    }
}

impl StopPermit {
    async fn word_of_fleet(&self, run: RunId) -> Permission {
        let positions = self.positions.clone();
        let stop = move |word: &FleetWord| stop_of_fleet(word, &positions, run);
        match self.fleets.find(run, &self.cluster, stop).await {
            Ok(stop) => stop.unwrap_or(Permission::Granted),
            Err(failure) => Permission::Postponed(format!(
                "can't tell whether a fleet has stopped this run: {}",
                failure.message
            )),
        }
    }
}

/// A paused fleet stops no run: `windlass pause` records the pause in each run's own history.
fn stop_of_fleet(word: &FleetWord, positions: &RunPositions, run: RunId) -> Option<Permission> {
    if let Some(reason) = word.reason_to_stop(run) {
        return Some(Permission::Stopped { by: requester(word.fleet), reason: Some(reason) });
    }
    if word.is_cancelled {
        return None;
    }
    let position = cancelled_on_lease(positions, word.fleet)?;
    word.member_of(run)?;
    Some(Permission::Stopped {
        by: OTHER_JOURNAL.to_owned(),
        reason: Some(format!("the cluster's lease says that its fleet {position}")),
    })
}
