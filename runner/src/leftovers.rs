//! Compares the temporary changes of runs with their clusters. It only reads them.

use std::collections::BTreeMap;

use tokio::task::JoinSet;
use windlass_activities::hooks::{HookAction, HookPatch};
use windlass_activities::in_force::is_in_force;
use windlass_cluster::Cluster;
use windlass_engine::{ActivityError, Json, OpenRun, RunId};
use windlass_workflows::hook_and_stage;

use crate::elsewhere::within_limit;
use crate::failure::Failure;
use crate::journal::JournalView;
use crate::locate::no_context;
use crate::plan::WorkflowInput;
use crate::runner::Runner;

/// What the clusters show of some runs' temporary changes.
#[derive(Default)]
pub struct ChangeSurvey {
    in_force: BTreeMap<(RunId, String), bool>,
    /// The name of a cluster, and why it could not be read.
    pub failures: Vec<(String, String)>,
}

impl ChangeSurvey {
    /// `None` if it was not checked.
    pub fn is_in_force(&self, run: RunId, key: &str) -> Option<bool> {
        self.in_force.get(&(run, key.to_owned())).copied()
    }

    /// Only an ended run's change is gone permanently. An open run may make it again.
    pub fn is_reverted(&self, run: &OpenRun, key: &str) -> bool {
        run.ended.is_some() && self.is_in_force(run.run, key) == Some(false)
    }

    /// Notes the reverted changes for every other reader of the journal.
    pub fn record(&self, journal: &JournalView, runs: &[OpenRun]) -> Result<(), Failure> {
        let mut reverted = None;
        for run in runs {
            for key in run.held.keys().filter(|key| self.is_reverted(run, key)) {
                let all = reverted.get_or_insert_with(|| journal.reverted());
                all.add(run, key);
            }
        }
        reverted.map_or(Ok(()), |all| journal.save_reverted(&all))
    }

    /// A refused read costs one change. Silence ends the look at this cluster.
    async fn read(&mut self, runner: &Runner, id: &str, runs: &[OpenRun]) -> Result<(), Failure> {
        let reach = runner.reach(Some(id), runner.candidates(id));
        let cluster = within_limit(reach).await?.cluster;
        if cluster.id().as_str() != id {
            return Err(no_context(id));
        }
        for run in runs {
            for (key, change) in &run.held {
                let read = Box::pin(look_up(&cluster, run, key, &change.prior));
                match within_limit(async { Ok(read.await) }).await? {
                    Ok(Some(found)) => _ = self.in_force.insert((run.run, key.clone()), found),
                    Ok(None) => {}
                    Err(error) => self.failures.push((runner.run_label(run), error.message)),
                }
            }
        }
        Ok(())
    }
}

impl Runner {
    /// Asks all clusters at once, so that those which are away cost one time limit together.
    pub async fn survey_changes(&self, runs: &[OpenRun]) -> ChangeSurvey {
        let mut by_cluster: BTreeMap<String, Vec<OpenRun>> = BTreeMap::new();
        for run in runs.iter().filter(|run| !run.held.is_empty()) {
            if let Some(id) = run.cluster.clone().filter(|id| id != Cluster::NONE) {
                by_cluster.entry(id).or_default().push(run.clone());
            }
        }
        let mut tasks = JoinSet::new();
        for (id, runs) in by_cluster {
            tasks.spawn(self.clone().survey_cluster(id, runs));
        }
        let mut all = ChangeSurvey::default();
        for one in tasks.join_all().await {
            all.in_force.extend(one.in_force);
            all.failures.extend(one.failures);
        }
        all.failures.sort();
        all.failures.dedup();
        all
    }

    async fn survey_cluster(self, id: String, runs: Vec<OpenRun>) -> ChangeSurvey {
        let mut survey = ChangeSurvey::default();
        if let Err(failure) = survey.read(&self, &id, &runs).await {
            let name = self.cluster_label(Some(&id));
            survey.failures.push((name, failure.message));
        }
        survey
    }
}

async fn look_up(
    cluster: &Cluster,
    run: &OpenRun,
    key: &str,
    prior: &Json,
) -> Result<Option<bool>, ActivityError> {
    match patch_of(run, key).zip(prior.to().ok()) {
        Some((patch, prior)) => patch.is_in_force(cluster, &prior).await.map(Some),
        None => is_in_force(cluster, key, prior).await,
    }
}

/// The patch of a hook, if that is all there is to undo for this key.
fn patch_of(run: &OpenRun, key: &str) -> Option<HookPatch> {
    let (name, _) = hook_and_stage(key)?;
    let mut input = WorkflowInput::parse(&run.workflow, &run.input).ok()?;
    let hooks = &input.extras_mut().hooks.all;
    let hook = hooks
        .iter()
        .find(|it| it.name == name && it.undo.is_none())?;
    let HookAction::Patch(patch) = &hook.work.action else {
        return None;
    };
    Some(HookPatch::clone(patch))
}
