//! The checks of a workflow. They come from its plan, so the two can't disagree.

use windlass_activities::openshift::mirrored::FindMirrored;
use windlass_activities::operators::ForecastOperators;
use windlass_activities::preflight::AcceptChecks as _;
use windlass_activities::preflight::{Check, CheckVerdict, PLAN_CHECK, PreflightReport};
use windlass_activities::release::{Minor, present};
use windlass_cluster::read_once;
use windlass_cluster::views::ClusterVersion;
use windlass_workflows::update::EusUpdate;

use super::input::WorkflowInput;
use super::planner::{Planner, plan_with_checks};
use super::survey::{Survey, survey_failure};
use crate::failure::Failure;
use crate::runner::RunnerFuture;

impl Planner {
    /// Checks whether the cluster is ready; changes nothing.
    pub fn preflight(&self, input: WorkflowInput) -> RunnerFuture<'_, PreflightReport> {
        Box::pin(read_once(async move {
            let (input, inventory) = self.resolve(input, false).await?;
            let planned = Box::pin(plan_with_checks(input.clone(), &inventory, self)).await;
            if let (Err(failure), Some(dump)) = (&planned, &self.dump) {
                return Box::pin(self.check_unplanned_dump(dump, &input, failure.clone())).await;
            }
            match (planned, &input) {
                (Ok((prepared, mut report)), _) => {
                    let mut others = prepared.plan.blockers;
                    others.retain(|line| report.blockers().all(|check| check.line() != *line));
                    if !others.is_empty() {
                        report.checks.push(refused_plan(others, None));
                    }
                    Ok(report)
                }
                // The checks may show why there is no update path.
                (Err(failure), WorkflowInput::Eus(eus)) => self.check_unplanned(eus, failure).await,
                (Err(failure), _) => Err(failure),
            }
        }))
    }

    /// The checks of an EUS update that need no plan.
    async fn check_unplanned(
        &self,
        eus: &EusUpdate,
        failure: Failure,
    ) -> Result<PreflightReport, Failure> {
        let Self { cluster, clock, .. } = self;
        let survey = Survey { cluster, clock };
        let mut report = survey.unplanned_checks(eus.preflight(clock.now())).await?;
        for check in &mut report.checks {
            if check.id == "access" && check.verdict == CheckVerdict::Pass {
                check.verdict = CheckVerdict::NotChecked;
                check.evidence = vec!["without a plan, only the reads were checked".to_owned()];
            }
        }
        if std::mem::take(&mut report.has_mirror_rules) {
            report.checks.push(FindMirrored::unpinned(&failure.message));
            report.checks.sort_by(|a, b| a.number.cmp(&b.number));
        }
        if let Some(settings) = eus.settings.operators.clone() {
            let version = cluster.must_get::<ClusterVersion>(None, "version").await;
            let from = version.and_then(|version| present(&version));
            let from = Minor::of(&from.map_err(|e| survey_failure(&e))?.version);
            let forecast =
                ForecastOperators { settings, from, hops: from.path_to(eus.target), hosted: false };
            let findings = survey.read(forecast).await?.findings;
            let forecast = findings.report(&eus.settings.accepted_checks);
            report.checks.extend(forecast.checks);
        }
        let refusal = refused_plan(vec![failure.message], Some(failure.next));
        report.checks.push(refusal);
        Ok(report)
    }
}

pub(super) fn refused_plan(evidence: Vec<String>, remedy: Option<String>) -> Check {
    Check {
        number: String::new(),
        id: PLAN_CHECK.to_owned(),
        title: "the run can be planned".to_owned(),
        verdict: CheckVerdict::Block,
        evidence,
        remedy,
        accepted: None,
        blocks_on: Vec::new(),
    }
}
