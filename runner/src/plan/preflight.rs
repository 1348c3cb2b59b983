//! The checks of a workflow, without its plan.

use windlass_activities::network::check::MigrationReport;
use windlass_activities::ovn::check::CentralReport;
use windlass_activities::preflight::{Check, CheckVerdict, PreflightReport};
use windlass_activities::update::estimate::{Estimates, ReadEstimates};
use windlass_workflows::plan::draft;

use super::input::WorkflowInput;
use super::planner::{Planner, refuse_bad_upstream};
use super::survey::{Survey, draft_failure};
use crate::failure::{Failure, FailureClass};
use crate::runner::RunnerFuture;

impl Planner {
    /// Checks whether the cluster is ready; changes nothing.
    pub fn preflight(&self, mut input: WorkflowInput) -> RunnerFuture<'_, PreflightReport> {
        Box::pin(async move {
            let Self { cluster, clock, .. } = self;
            self.resolve_hosted(&mut input).await?;
            if input.terms().is_none() {
                let no_estimates = Estimates::default();
                let draft = draft(
                    cluster,
                    clock,
                    input.workflow(),
                    &input.json()?,
                    &no_estimates,
                )
                .await
                .map_err(draft_failure)?;
                let mut checks = draft
                    .central
                    .as_ref()
                    .map(central_checks)
                    .unwrap_or_default();
                checks.extend(draft.migration.iter().flat_map(migration_checks));
                checks.extend(draft.preflight.into_iter().flat_map(|report| report.checks));
                return Ok(PreflightReport {
                    checks,
                    drains: Vec::new(),
                });
            }
            cluster.check_openshift()?;
            refuse_bad_upstream(&input)?;
            let survey = Survey { cluster, clock };
            let estimates = survey.read(ReadEstimates {}).await?;
            input.fill_defaults(clock.now(), estimates.clone(), None);
            input.inherit_paused_pools(cluster.left_paused());
            match &input {
                // Check before resolving the update path: the cause of an unreachable update
                // service is a finding too.
                WorkflowInput::Eus(eus) => {
                    survey
                        .read(eus.terms.preflight(eus.target, eus.pause_days, clock.now()))
                        .await
                }
                WorkflowInput::Cluster(_)
                | WorkflowInput::Remove(_)
                | WorkflowInput::Add(_)
                | WorkflowInput::Replace(_)
                | WorkflowInput::ToOvn(_)
                | WorkflowInput::ToSdn(_)
                | WorkflowInput::FromKuryr(_)
                | WorkflowInput::Hosted(..) => {
                    let draft = draft(cluster, clock, input.workflow(), &input.json()?, &estimates)
                        .await
                        .map_err(draft_failure)?;
                    draft.preflight.ok_or_else(|| {
                        Failure::new(
                            FailureClass::Failed,
                            "this workflow has no preflight checks",
                            "run `windlass plan` instead",
                        )
                    })
                }
            }
        })
    }
}

/// Converts the ovn-central report to checks.
fn central_checks(report: &CentralReport) -> Vec<Check> {
    let members = report
        .central
        .node_ips
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let passed = format!("both databases are healthy, with the members {members}");
    checks(
        "ovn-central",
        "ovn-central and both of its databases",
        (&report.blockers, &report.warnings),
        passed,
    )
}

/// Converts the network report to checks.
fn migration_checks(report: &MigrationReport) -> Vec<Check> {
    let nodes: u32 = report.pools.iter().map(|pool| pool.nodes).sum();
    let passed = format!(
        "the network can be migrated on {nodes} nodes in {} pools",
        report.pools.len()
    );
    checks(
        "network",
        "the network, the pools and the nodes",
        (&report.blockers, &report.warnings),
        passed,
    )
}

fn checks(
    id: &str,
    title: &str,
    (blockers, warnings): (&[String], &[String]),
    passed: String,
) -> Vec<Check> {
    let check = |verdict, evidence: String| Check {
        number: String::new(),
        id: id.to_owned(),
        title: title.to_owned(),
        verdict,
        evidence: vec![evidence],
        remedy: None,
        accepted: None,
    };
    let blocking = blockers
        .iter()
        .map(|line| check(CheckVerdict::Block, line.clone()));
    let warning = warnings
        .iter()
        .map(|line| check(CheckVerdict::Warn, line.clone()));
    let well = blockers
        .is_empty()
        .then(|| check(CheckVerdict::Pass, passed));
    well.into_iter().chain(blocking).chain(warning).collect()
}
