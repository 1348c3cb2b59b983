//! What keeps a cluster's runs from being driven, and when it is tried again.

use std::time::Duration;

use tokio::task::AbortHandle;
use windlass_engine::RunId;
use windlass_engine::journal::LockOwner;

use super::{HeldUnit, Supervisor, UnitNews, UnitPhase, WorkUnit};
use crate::connect::locate::{no_context, unlocated};
use crate::drive::claim::claimed_by;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureCause, FailureClass};
use crate::runner::Runner;

/// How long a server leaves a cluster alone that refused it: its login plugin runs each time.
const REST: Duration = Duration::from_secs(30);

impl Supervisor {
    /// Also reports a cluster that is away while its runs wait, maybe for days.
    pub(super) fn on_wait(&mut self, unit: &WorkUnit, why: Option<String>) {
        let is_current =
            matches!(self.units.get(unit), Some(UnitPhase::Claiming(_) | UnitPhase::Driving(..)));
        match why {
            _ if !is_current => {}
            Some(why) => self.set_obstacle(unit, why),
            None => {
                self.obstacles.remove(unit);
                self.publish_obstacle(unit);
            }
        }
    }

    /// A runner whose waits for the cluster become obstacles.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other events are passed on")]
    pub(super) fn reporting_waits(&self, unit: &WorkUnit) -> Runner {
        let outer = self.setup.runner.clone();
        let waits = self.report_wait.clone();
        let unit = unit.clone();
        self.setup.runner.reporting_to(move |event| match event {
            RunnerEvent::ApiUnavailable { cause, .. } | RunnerEvent::LeaseProgress(cause) => {
                // The supervisor may have ended.
                let _ = waits.send((unit.clone(), Some(cause.to_owned())));
            }
            other => outer.report(other),
        })
    }

    /// The runs that other journals have adopted.
    pub(super) fn refusals(&self, unit: &WorkUnit, held: &HeldUnit) -> Vec<(RunId, Failure)> {
        let HeldUnit::Cluster(claim) = held else {
            return Vec::new();
        };
        let refusal = |run| Some((run, claim.refusal_to_drive(&self.setup.runner, run)?));
        self.open_ids(unit).into_iter().filter_map(refusal).collect()
    }

    pub(super) fn skip(&mut self, refusals: Vec<(RunId, Failure)>) {
        for (run, failure) in refusals {
            self.setup.runner.report(RunnerEvent::RunSkipped(&failure));
            self.group.expect(run, Some(failure.with_next()));
            let left = self.runs.remove(&run).map(|left| left.run.state.next_seq);
            self.skipped.extend(left.map(|seq| (run, seq)));
            if self.is_server() || self.drives_fleet() {
                self.watch_owner(run);
            }
        }
    }

    /// A lost claim says nothing about the cluster, so it is asked for again at once.
    pub(super) fn on_failure(&mut self, unit: &WorkUnit, failure: &Failure) {
        if failure.cause != FailureCause::ClaimLost {
            return self.give_up(unit, failure);
        }
        self.setup.runner.report(RunnerEvent::ClusterNotDriven {
            cluster: &self.setup.runner.cluster_label(Some(&unit.name())),
            cause: &failure.message,
        });
    }

    pub(super) fn stand_by(&mut self, unit: &WorkUnit, holder: &LockOwner) {
        if self.is_server() || self.drives_fleet() {
            self.obstacles.remove(unit);
            self.pause(unit, UnitPhase::StandingBy);
        } else {
            self.give_up(unit, &claimed_by(&unit.name(), holder));
        }
    }

    /// A server or a watch tries again later; any other worker leaves the cluster's runs.
    pub(super) fn give_up(&mut self, unit: &WorkUnit, failure: &Failure) {
        let runs = self.open_ids(unit);
        let why = failure.with_next();
        if runs.is_empty() {
            // Losing the lease after the last step does no harm.
        } else if self.is_server() || unit.is_watch() && failure.kind != FailureClass::Usage {
            self.set_obstacle(unit, why);
            self.pause(unit, UnitPhase::Resting);
        } else if failure.cause == no_context(&unit.name()).cause {
            let skipped = |run| (run, unlocated(run, &unit.name()));
            self.skip(runs.into_iter().map(skipped).collect());
        } else {
            if self.runs.values().any(|wanted| wanted.unit != *unit) {
                self.set_obstacle(unit, why.clone());
            }
            for run in runs {
                self.group.expect(run, Some(why.clone()));
                self.runs.entry(run).and_modify(|one| one.run.failure = Some(failure.clone()));
            }
        }
    }

    pub(super) fn pause(&mut self, unit: &WorkUnit, phase: fn(AbortHandle) -> UnitPhase) {
        if self.is_stopping {
            return;
        }
        let id = unit.clone();
        let task = self.tasks.spawn(async move {
            tokio::time::sleep(REST).await;
            Some((id, UnitNews::Rested))
        });
        self.units.insert(unit.clone(), phase(task));
    }

    pub(super) fn set_obstacle(&mut self, unit: &WorkUnit, why: String) {
        if self.obstacles.get(unit) != Some(&why) {
            self.setup.runner.report(RunnerEvent::ClusterNotDriven {
                cluster: &self.setup.runner.cluster_label(Some(&self.cluster_id(unit))),
                cause: &why,
            });
            self.obstacles.insert(unit.clone(), why);
            self.publish_obstacle(unit);
        }
    }

    pub(super) fn publish_obstacle(&mut self, unit: &WorkUnit) {
        for run in self.open_ids(unit) {
            self.group.expect(run, self.obstacles.get(unit).cloned());
        }
    }
}
