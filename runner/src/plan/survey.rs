//! Reading a cluster outside of any run.

use std::sync::Arc;

use windlass_activities::card::ClusterActivity;
use windlass_activities::preflight::{
    CheckVerdict, Preflight, PreflightReport, reconcilers, with_acceptance,
};
use windlass_cluster::Cluster;
use windlass_engine::dry_run::DryRunError;
use windlass_engine::{ActivityError, Clock, Effect, FailureKind, RunId};

use crate::drive::direct::run_directly;
use crate::failure::{Failure, FailureClass};

const NO_RUN: RunId = RunId::from_bytes([0; 16]);

/// Reads the cluster with the activities that the run itself will use, outside of any run.
pub(crate) struct Survey<'a> {
    pub(crate) cluster: &'a Arc<Cluster>,
    pub(crate) clock: &'a Arc<dyn Clock>,
}

impl Survey<'_> {
    /// Does not build for an activity that writes.
    pub(crate) async fn read<A: ClusterActivity>(&self, activity: A) -> Result<A::Output, Failure> {
        const { assert!(matches!(A::EFFECT, Effect::Observe), "a survey only reads") };
        let outcome = run_directly(self.cluster, self.clock, NO_RUN, activity).await;
        outcome.map_err(|error| survey_failure(&error))
    }

    /// The checks of an update that has no plan. Of its writes, only the pauses are known.
    pub(crate) async fn unplanned_checks(
        &self,
        checks: Preflight,
    ) -> Result<PreflightReport, Failure> {
        let mut report = self.read(checks.clone()).await?;
        // Only a run needs them.
        report.max_unavailable.clear();
        let owners = reconcilers::check(self.cluster, &checks.lasting_writes()).await;
        if let Some(mut owners) = owners.map_err(|error| survey_failure(&error))? {
            if owners.verdict == CheckVerdict::Pass {
                owners.verdict = CheckVerdict::NotChecked;
                owners.evidence = vec!["without a plan, only the pools were checked".to_owned()];
            }
            report.checks.push(with_acceptance(owners, &checks.accepted_checks));
            report.checks.sort_by(|a, b| a.number.cmp(&b.number));
        }
        Ok(report)
    }
}

pub(crate) fn draft_failure(error: DryRunError<ActivityError>) -> Failure {
    match error {
        DryRunError::Oracle(error) => survey_failure(&error),
        other @ (DryRunError::Broken(_) | DryRunError::Signal(_) | DryRunError::Endless(_)) => {
            Failure::new(
                FailureClass::Failed,
                format!("can't make a plan: {other}"),
                "this is a bug in windlass, please report it",
            )
        }
    }
}

pub(crate) fn survey_failure(error: &ActivityError) -> Failure {
    let other = ["forbidden", "unreadable", "not-found", "refused"];
    let kind = match error.kind {
        // The request is impossible on this cluster.
        FailureKind::Permanent if !other.contains(&error.code.as_str()) => FailureClass::Usage,
        FailureKind::Permanent | FailureKind::Transient | FailureKind::Unknown => {
            FailureClass::Failed
        }
    };
    let otherwise = match error.code.as_str() {
        "forbidden" => "`windlass rbac WORKFLOW` prints the permissions to ask for",
        _ => "fix this, then retry; nothing was changed",
    };
    Failure::with_advice(kind, &error.message, otherwise)
}
