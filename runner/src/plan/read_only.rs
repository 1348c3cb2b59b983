//! A read-only login may look at a plan. The writes that it lacks are then a warning.

use std::collections::BTreeSet;

use windlass_activities::preflight::{CheckVerdict, PreflightReport};
use windlass_activities::rbac::{LEASE, lacking, on};

use super::planner::Planner;

impl Planner {
    /// For plans and checks that start nothing.
    #[must_use]
    pub fn advisory(self) -> Self {
        Self { is_advisory: true, ..self }
    }

    /// Returns whether it has excused the login. One that has only some of the writes was meant
    /// to start runs, and stays blocked.
    pub(super) async fn excuse_read_only(
        &self,
        workflow: &str,
        report: &mut PreflightReport,
    ) -> bool {
        let mut checks = report.checks.iter_mut();
        let Some(access) = checks.find(|it| it.id == "access" && it.verdict == CheckVerdict::Block)
        else {
            return false;
        };
        if !self.only_looks().await {
            return false;
        }
        access.verdict = CheckVerdict::Warn;
        let summary = "this login is read-only: it can't start the run, and no write was tried";
        access.evidence.insert(0, summary.to_owned());
        access.remedy = Some(format!("`windlass rbac {workflow}` prints the roles for a start"));
        true
    }

    /// Whether the plan is only shown, and to a read-only login. If the server does not say, it is not.
    pub(super) async fn only_looks(&self) -> bool {
        if !self.is_advisory {
            return false;
        }
        let update = on("patch", "config.openshift.io", "clusterversions").named("version");
        let lease = LEASE.into_iter().filter(|one| !one.is_read());
        let writes: BTreeSet<_> = lease.chain([update]).collect();
        let lacking = lacking(&self.cluster, &writes).await;
        lacking.is_ok_and(|lacking| lacking.len() == writes.len())
    }
}
