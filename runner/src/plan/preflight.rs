//! The checks of a workflow, without its plan.

use windlass_activities::operators::ForecastOperators;
use windlass_activities::preflight::{Check, PreflightReport};
use windlass_activities::update::estimate::{Estimates, ReadEstimates};
use windlass_activities::update::mirrored::FindMirrored;
use windlass_activities::update::release::{Minor, present};
use windlass_activities::update::rhel::{FindRhelNodes, FindRhelProblems};
use windlass_cluster::views::ClusterVersion;
use windlass_workflows::eus_update::EusUpdate;
use windlass_workflows::plan::draft;

use super::input::WorkflowInput;
use super::planner::{Planner, refuse_bad_upstream};
use super::survey::{Survey, draft_failure, survey_failure};
use crate::failure::{Failure, FailureClass};
use crate::runner::RunnerFuture;

impl Planner {
    /// Checks whether the cluster is ready; changes nothing.
    pub fn preflight(&self, mut input: WorkflowInput) -> RunnerFuture<'_, PreflightReport> {
        Box::pin(async move {
            let Self { cluster, clock, .. } = self;
            self.resolve_hosted(&mut input).await?;
            let survey = Survey { cluster, clock };
            let mut estimates = Estimates::default();
            let mut rhel_nodes = Vec::new();
            if input.settings().is_some() {
                cluster.check_openshift()?;
                refuse_bad_upstream(&input)?;
                estimates = survey.read(ReadEstimates {}).await?;
                input.fill_defaults(clock.now(), estimates.clone(), None);
                input.inherit_paused_pools(cluster.left_paused());
                // What keeps this from being read is a finding of the checks.
                rhel_nodes = survey
                    .read(FindRhelNodes::default())
                    .await
                    .unwrap_or_default();
                input.fit_rhel(!rhel_nodes.is_empty());
            }
            if let WorkflowInput::Eus(eus) = &input {
                // Check before resolving the update path: the cause of an unreachable update
                // service is a finding too.
                let mut report = survey.read(eus.preflight(clock.now())).await?;
                if std::mem::take(&mut report.has_mirror_rules) || !eus.images.is_empty() {
                    report.checks.extend(check_mirror(&survey, eus).await?);
                    report.checks.sort_by(|a, b| a.number.cmp(&b.number));
                }
                if let Some(settings) = eus.settings.operators.clone() {
                    let version = cluster.must_get::<ClusterVersion>(None, "version").await;
                    let from = version.and_then(|version| present(&version));
                    let from = Minor::of(&from.map_err(|e| survey_failure(&e))?.version);
                    let forecast = ForecastOperators {
                        settings,
                        from,
                        hops: from.path_to(eus.target),
                        hosted: false,
                    };
                    let findings = survey.read(forecast).await?.findings;
                    (report.checks).extend(findings.report(&eus.settings.accepted_checks).checks);
                }
                let rhel = eus.settings.rhel.clone();
                if let Some(settings) = rhel.filter(|settings| settings.inventory.is_some()) {
                    let find = FindRhelProblems {
                        settings,
                        nodes: rhel_nodes.into_iter().map(|node| node.name).collect(),
                        target: eus.target,
                    };
                    report.checks.extend(survey.read(find).await?.checks);
                }
                return Ok(report);
            }
            let draft = draft(cluster, clock, input.workflow(), &input.json()?, &estimates).await;
            let draft = draft.map_err(draft_failure)?;
            match &draft.dry_run.end {
                Err(error) if draft.preflight.checks.is_empty() => Err(Failure::with_advice(
                    FailureClass::Failed,
                    &format!("the run would fail before its checks: {error}"),
                    "fix this, then run preflight again",
                )),
                Ok(_) | Err(_) => Ok(draft.preflight),
            }
        })
    }
}

async fn check_mirror(survey: &Survey<'_>, eus: &EusUpdate) -> Result<Vec<Check>, Failure> {
    let path = match survey.read(eus.resolve_path()).await {
        Err(why) if eus.images.is_empty() => return Ok(vec![FindMirrored::unpinned(&why.message)]),
        path => path?,
    };
    let find = FindMirrored::of(&path.hops, &eus.settings.registry);
    let findings = survey.read(find).await?.findings;
    Ok(findings.report(&eus.settings.accepted_checks).checks)
}
