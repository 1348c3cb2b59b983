//! Repeats an open run's recheck with the caller's login. The caller decides whether to record it.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::recheck::{RECHECK_SIGNAL, RecheckReport};
use windlass_activities::update::recheck::FindUpdateObstacles;
use windlass_cluster::Cluster;
use windlass_engine::control::Action;
use windlass_engine::{Json, Record, Registry, RunId};
use windlass_history::run::recheck::RecheckLog;
use windlass_history::run::recorded::without_engine_advice;
use windlass_workflows::{has_rechecks, next_recheck, register};

use super::workers::offline_registry;
use crate::failure::{Failure, FailureClass};
use crate::plan::survey_failure;
use crate::runner::{Runner, RunnerFuture};

impl Runner {
    pub fn recheck(&self, run: RunId) -> RunnerFuture<'_, RecheckReport> {
        Box::pin(async move { Ok(self.read_ahead(run).await?.0) })
    }

    /// Checks a run that waits, and returns the request that tells it the result. The run then asks
    /// about a finding at once, whatever its age, or withdraws its question.
    pub fn check_again(&self, run: RunId) -> RunnerFuture<'_, Action> {
        Box::pin(async move {
            let (report, has_begun) = self.read_ahead(run).await?;
            if has_begun {
                return Err(Failure::usage(
                    format!("run {run:#} is in the middle of a step, and checks again after it"),
                    "`windlass preflight` checks its later steps",
                ));
            }
            let payload = Json::of(&report).map_err(|error| {
                let message = format!("the check of run {run:#} can't be recorded: {error}");
                Failure::new(FailureClass::Failed, message, "windlass preflight")
            })?;
            Ok(Action::Signal { signal: RECHECK_SIGNAL.to_owned(), payload })
        })
    }

    /// Also returns whether a step is under way, which the report then leaves out.
    fn read_ahead(&self, run: RunId) -> RunnerFuture<'_, (RecheckReport, bool)> {
        Box::pin(async move {
            let (state, history) = {
                let journal = self.view()?;
                let history: Vec<Record> = journal.records_of(run).collect::<Result<_, _>>()?;
                (journal.run(run)?.view.state, history)
            };
            let failed = |why: String| {
                let message = format!("run {run:#} can't be checked by this version: {why}");
                Failure::new(FailureClass::Failed, message, "windlass check")
            };
            let recorded = recorded_recheck(&history).filter(|_| !state.cancelling);
            let next = next_recheck(history, &offline_registry());
            let next = next.map_err(|it| failed(without_engine_advice(&it.message).to_owned()))?;
            let has_begun = next.is_none();
            let (activity, input) =
                next.or(recorded).ok_or_else(|| nothing_ahead(run, &state.workflow))?;
            let id = state.cluster.as_deref().unwrap_or(Cluster::NONE);
            let (cluster, access) = self.reach_known(id).await?;
            let registry = register(Registry::new(), &cluster);
            let output = registry.run_activity(activity, &input, access.settings.clock.clone());
            let output = output.await.map_err(|error| survey_failure(&error))?;
            let mut report =
                output.to::<RecheckReport>().map_err(|error| failed(error.to_string()))?;
            if has_begun && !report.steps.is_empty() {
                let begun = report.steps.remove(0);
                report.found.obstacles.retain(|it| it.step != begun);
            }
            Ok((report, has_begun))
        })
    }
}

/// An update that stands within a step has judged the later ones too.
fn recorded_recheck(history: &[Record]) -> Option<(&'static str, Json)> {
    let mut log = RecheckLog::default();
    for record in history {
        log.apply(record);
    }
    let activity = FindUpdateObstacles::NAME.as_str();
    let report = log.report?;
    (report.activity == activity && report.steps.len() > 1).then_some((activity, report.input))
}

fn nothing_ahead(run: RunId, workflow: &str) -> Failure {
    let message = if has_rechecks(workflow) {
        format!("run {run:#} does not stand before a step for which it repeats its preflight")
    } else {
        format!("run {run:#} is of {workflow}, which does not repeat its preflight")
    };
    Failure::usage(message, "`windlass preflight WORKFLOW` makes the checks of a start")
}
