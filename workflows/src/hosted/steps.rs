//! What the workflows on a hosted cluster share.

use std::ops::Deref;
use std::time::Duration;

use parking_lot::Mutex;
use windlass_activities::card::Spread;
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::CheckEtcd;
use windlass_activities::preflight::PlanFindings;
use windlass_engine::{Approval, WorkflowResult};

use super::settings::HostedSettings;
use crate::run::{Disruption, Precondition, Run};

/// A run on one hosted cluster.
#[derive(Clone)]
pub(super) struct HostedRun {
    run: Run,
    pub(super) settings: HostedSettings,
    pub(super) cluster: HostedRef,
    /// Qualifies the records of pauses and stopped workloads, if they are not always reverted.
    pub(super) caveat: &'static str,
    /// Whether workloads that people have started again in a runner's absence stay up. Those of a
    /// cluster that is moved or deleted must not.
    pub(super) yields_to_rescue: bool,
}

impl Deref for HostedRun {
    type Target = Run;

    fn deref(&self) -> &Run {
        &self.run
    }
}

impl HostedRun {
    pub(super) fn new(run: Run, settings: &HostedSettings) -> Self {
        Self {
            run,
            settings: settings.clone(),
            cluster: settings.target(),
            caveat: "",
            yields_to_rescue: false,
        }
    }

    /// Has the run's end look at the new pods of the control plane.
    pub(super) fn note_rollout_of_plane(&self) {
        self.note_own_rollout(&self.settings.cluster.control_plane_namespace(), &[]);
    }

    pub(super) fn target(&self) -> HostedRef {
        self.cluster.clone()
    }

    /// A disruption that `needs` this long, inside a window if there are any.
    pub(super) fn disruption(
        &self,
        name: &str,
        what: &str,
        needs: Duration,
        precondition: impl Into<Precondition>,
    ) -> Disruption<'_> {
        let windows = self.settings.windows.as_ref();
        self.run.disruption(name, what, precondition).within(windows, needs)
    }

    /// Checks etcd too, and fails if anything blocks.
    pub(super) async fn require_with_etcd(
        &self,
        findings: &mut PlanFindings,
    ) -> WorkflowResult<()> {
        let cluster = self.target();
        findings.merge(self.step(CheckEtcd { cluster }).await?.findings);
        self.settings.require(self, findings)
    }

    /// A control plane with single replicas is down while it rolls.
    pub(super) async fn agree_on_outage(&self, when: &str) -> WorkflowResult<Approval> {
        let question = format!(
            "Take the API of {} down?\nIts control plane has one replica of each component, so the \
             API is down for some minutes {when}. Nodes and their pods keep running.\nApprove to \
             continue. Rejecting ends the run.",
            self.cluster
        );
        self.ask("outage", question).await
    }
}

pub(super) fn p90(spread: Spread) -> Duration {
    Duration::from_secs(spread.p90_seconds)
}

/// What the latest round of a disruption's checks has found.
#[derive(Default)]
pub(super) struct Latest<T>(Mutex<T>);

impl<T: Clone> Latest<T> {
    pub(super) fn new(first: T) -> Self {
        Self(Mutex::new(first))
    }

    pub(super) fn set(&self, found: T) {
        *self.0.lock() = found;
    }

    pub(super) fn get(&self) -> T {
        self.0.lock().clone()
    }
}

/// Whether the preflight has named this, so that it is no news.
pub(super) fn was_shown(findings: &PlanFindings, name: &str) -> bool {
    let mut lines = findings.checks.iter().flat_map(|check| &check.evidence);
    lines.any(|line| line.contains(name))
}
