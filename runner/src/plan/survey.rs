//! Reading a cluster outside of any run.

use std::sync::Arc;
use std::time::Duration;

use windlass_activities::card::ClusterActivity;
use windlass_cluster::Cluster;
use windlass_engine::dry_run::DryRunError;
use windlass_engine::{
    ActivityContext, ActivityError, Attempt, Clock, CommandId, FailureKind, RunId,
};

use crate::failure::{Failure, FailureClass};

/// Attempts per read before planning fails. A restarting API server is back within 30 s.
const READ_ATTEMPTS: u32 = 7;

/// Caps a server's requested delay, since the user is waiting for the plan.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(10);

/// Reads the cluster with the activities that the run itself will use, outside of any run.
pub(crate) struct Survey<'a> {
    pub(crate) cluster: &'a Arc<Cluster>,
    pub(crate) clock: &'a Arc<dyn Clock>,
}

impl Survey<'_> {
    pub(crate) async fn read<A: ClusterActivity>(&self, activity: A) -> Result<A::Output, Failure> {
        let attempt = Attempt {
            run: RunId::from_bytes([0; 16]),
            command: CommandId(0),
            number: 1,
        };
        let quiet = Arc::new(|_: String| {});
        let cx = ActivityContext::new(self.cluster.clone(), attempt, self.clock.clone(), quiet);
        for attempt in 1..READ_ATTEMPTS {
            match activity.clone().run(cx.clone()).await {
                Err(error)
                    if error.kind == FailureKind::Transient && error.code != "unauthorized" =>
                {
                    let retry_after = Duration::from_secs(error.retry_after_seconds.unwrap_or(0));
                    cx.sleep(retry_after.clamp(Duration::from_secs(1), MAX_RETRY_AFTER) * attempt)
                        .await;
                }
                outcome => return outcome.map_err(|error| survey_failure(&error)),
            }
        }
        activity
            .run(cx)
            .await
            .map_err(|error| survey_failure(&error))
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

pub(super) fn survey_failure(error: &ActivityError) -> Failure {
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
