//! A command in the foreground guards a cluster whose run waits for a person, for as long as other
//! runs keep it busy.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;
use windlass_engine::Worker;

use super::{Supervisor, UnitPhase, WorkUnit};

pub(super) struct Lingering {
    is_wanted: watch::Sender<bool>,
    /// The clusters whose workers only stay to keep their changes.
    units: watch::Sender<BTreeSet<WorkUnit>>,
    seen: watch::Receiver<BTreeSet<WorkUnit>>,
}

impl Default for Lingering {
    fn default() -> Self {
        let (units, seen) = watch::channel(BTreeSet::new());
        Self { is_wanted: watch::Sender::new(true), units, seen }
    }
}

impl Lingering {
    pub(super) fn apply_to(&self, worker: Worker, unit: &WorkUnit) -> Worker {
        let units = self.units.clone();
        let unit = unit.clone();
        let report = move |is_lingering| {
            units.send_if_modified(|all| {
                if is_lingering { all.insert(unit.clone()) } else { all.remove(&unit) }
            });
        };
        report(false);
        worker.lingering(self.is_wanted.subscribe(), report)
    }

    pub(super) async fn changed(&mut self) {
        // It holds a sender itself, so this can't fail.
        let _ = self.seen.changed().await;
    }

    /// The phases of the clusters and fleets that keep this process busy.
    pub(super) fn busy<'a>(&self, phases: &'a BTreeMap<WorkUnit, UnitPhase>) -> Vec<&'a UnitPhase> {
        let lingering = self.units.borrow();
        let busy = phases.iter().filter(|(unit, phase)| match phase {
            _ if unit.is_watch() => false,
            UnitPhase::Driving(..) => !lingering.contains(*unit),
            UnitPhase::StandingBy(_) => false,
            UnitPhase::Claiming(_) | UnitPhase::Releasing | UnitPhase::Resting(_) => true,
        });
        busy.map(|(_, phase)| phase).collect()
    }
}

impl Supervisor {
    pub(super) fn dismiss_if_all_linger(&self) {
        if !self.is_server() {
            let is_busy = self.is_watching() || !self.lingering.busy(&self.units).is_empty();
            self.lingering
                .is_wanted
                .send_if_modified(|it| std::mem::replace(it, is_busy) != is_busy);
        }
    }
}
