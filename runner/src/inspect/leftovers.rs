//! Compares the temporary changes of runs with their clusters. It only reads them.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_activities::hooks::{HookAction, HookPatch};
use windlass_activities::in_force::is_in_force;
use windlass_activities::meaning::Harm;
use windlass_activities::openshift::guard::find_lifted;
use windlass_cluster::Cluster;
use windlass_engine::{ActivityError, Json, OpenRun, RunId};
use windlass_history::run::model::RunModel;
use windlass_history::run::unfinished::{OUTAGE, Unfinished};
use windlass_workflows::fate::harm_of;
use windlass_workflows::{hook_and_stage, is_guard, lifted_text};

use crate::connect::in_turns::in_turns;
use crate::failure::{Failure, FailureClass};
use crate::inspect::hosted_request::{SETTLED_TEXT, is_settled};
use crate::inspect::unfinished::is_harm_over;
use crate::journal::{JournalView, retain_leftovers};
use crate::plan::WorkflowInput;
use crate::runner::Runner;

/// What the clusters show of some runs' temporary changes.
#[derive(Default)]
pub struct ChangeSurvey {
    pub(super) in_force: BTreeMap<(RunId, String), bool>,
    /// What the record of a run does not know yet about a change.
    corrections: BTreeMap<(RunId, String), String>,
    /// The name of a cluster, and why it could not be read.
    pub failures: Vec<(String, String)>,
    /// By the id of a cluster, an open run that this journal lacks, and that may own its changes.
    pub foreign_runs: BTreeMap<String, RunId>,
}

struct SurveyedRun {
    state: OpenRun,
    /// Only for an ended run that may have left something unfinished: the look needs its steps.
    model: Option<RunModel>,
}

impl ChangeSurvey {
    /// `None` if it was not checked.
    pub fn is_in_force(&self, run: RunId, key: &str) -> Option<bool> {
        self.in_force.get(&(run, key.to_owned())).copied()
    }

    /// What to say instead of the record, if someone has removed a part of the change.
    pub fn correction(&self, run: RunId, key: &str) -> Option<&str> {
        self.corrections.get(&(run, key.to_owned())).map(String::as_str)
    }

    /// Only an ended run's change is gone permanently. An open run may make it again.
    pub fn is_reverted(&self, run: &OpenRun, key: &str) -> bool {
        run.ended.is_some() && self.is_in_force(run.run, key) == Some(false)
    }

    /// Notes the reverted changes for every other reader of the journal.
    pub fn record(&self, journal: &JournalView, runs: &[OpenRun]) -> Result<(), Failure> {
        let mut reverted = None;
        for run in runs {
            let keys = run.held.keys().map(String::as_str).chain([OUTAGE]);
            for key in keys.filter(|key| self.is_reverted(run, key)) {
                let all = reverted.get_or_insert_with(|| journal.reverted());
                all.add(run, key);
            }
        }
        reverted.map_or(Ok(()), |all| journal.save_reverted(&all))
    }

    /// A refused read costs one change. Silence ends the look at this cluster.
    async fn read(
        &mut self,
        runner: &Runner,
        id: &str,
        runs: &[SurveyedRun],
    ) -> Result<(), Failure> {
        let cluster = runner.look_at(id).await?;
        for SurveyedRun { state: run, model } in runs {
            for (key, change) in &run.held {
                if model.is_some() && harm_of(key).is_some() {
                    continue;
                }
                if let Some(request) = runner.hosted_request(run, key) {
                    match Box::pin(is_settled(&cluster, &request)).await {
                        Ok(true) => {
                            let change = (run.run, key.clone());
                            self.in_force.insert(change.clone(), false);
                            self.corrections.insert(change, SETTLED_TEXT.to_owned());
                        }
                        Ok(false) => {}
                        Err(error) => self.note_unread(runner.run_label(run), error)?,
                    }
                }
                match Box::pin(look_up(&cluster, run, key, &change.prior)).await {
                    Ok(Some(found)) => _ = self.in_force.insert((run.run, key.clone()), found),
                    Ok(None) => {}
                    Err(error) => self.note_unread(runner.run_label(run), error)?,
                }
                if is_guard(key) && self.is_in_force(run.run, key) == Some(true) {
                    match Box::pin(find_lifted(&cluster)).await {
                        Ok(Some(what)) => {
                            self.corrections.insert((run.run, key.clone()), lifted_text(&what));
                        }
                        Ok(None) => {}
                        Err(error) => self.note_unread(runner.run_label(run), error)?,
                    }
                }
            }
            if let Some(model) = model {
                self.read_harms(runner, &cluster, model).await;
            }
        }
        Ok(())
    }

    fn note_unread(&mut self, cluster: String, error: ActivityError) -> Result<(), Failure> {
        if error.code == "timeout" {
            return Err(Failure::new(FailureClass::Unavailable, error.message, "retry"));
        }
        self.failures.push((cluster, error.message));
        Ok(())
    }

    async fn read_harms(&mut self, runner: &Runner, cluster: &Arc<Cluster>, model: &RunModel) {
        let run = &model.view.state;
        let clock = runner.clock_of_run(run);
        for (harm, keys) in keys_by_harm(model) {
            match is_harm_over(cluster, &clock, &model.view, harm).await {
                Ok(is_over) => {
                    for key in keys {
                        self.in_force.insert((run.run, key.to_owned()), !is_over);
                    }
                }
                Err(failure) => self.failures.push((runner.run_label(run), failure.message)),
            }
        }
    }
}

/// What is no longer true once each harm is over. A migration and a move's source outlast their
/// outage.
fn keys_by_harm(run: &RunModel) -> BTreeMap<Harm, Vec<&str>> {
    let mut keys = BTreeMap::<Harm, Vec<&str>>::new();
    for key in run.view.state.held.keys() {
        if let Some(harm) = harm_of(key) {
            keys.entry(harm).or_default().push(key);
        }
    }
    for one in Unfinished::of(run) {
        keys.entry(one.harm).or_insert_with(|| vec![OUTAGE]);
    }
    keys
}

impl Runner {
    /// Asks all clusters at once, so that those which are away cost one time limit together.
    pub async fn survey_changes(&self, runs: &[OpenRun]) -> ChangeSurvey {
        let mut surveyed = Vec::new();
        let mut unread = Vec::new();
        for run in runs.iter().filter(|run| !run.held.is_empty()) {
            let mut model = None;
            if run.ended.is_some() && Unfinished::is_possible(run) {
                match self.view().and_then(|journal| journal.run(run.run)) {
                    Ok(read) => model = Some(RunModel::new(read.view)),
                    Err(failure) => unread.push((self.run_label(run), failure.message)),
                }
            }
            let state = run.clone();
            surveyed.push(SurveyedRun { state, model });
        }
        let mut survey = self.survey_runs(surveyed).await;
        survey.failures.extend(unread);
        survey
    }

    async fn survey_runs(&self, runs: Vec<SurveyedRun>) -> ChangeSurvey {
        let mut by_cluster: BTreeMap<String, Vec<SurveyedRun>> = BTreeMap::new();
        for run in runs {
            if let Some(id) = run.state.cluster.clone().filter(|id| id != Cluster::NONE) {
                by_cluster.entry(id).or_default().push(run);
            }
        }
        let mut tasks = Vec::new();
        for (id, runs) in by_cluster {
            tasks.push(self.clone().survey_cluster(id, runs));
        }
        let mut all = ChangeSurvey::default();
        for one in in_turns(tasks).await {
            all.in_force.extend(one.in_force);
            all.corrections.extend(one.corrections);
            all.failures.extend(one.failures);
        }
        all.failures.sort();
        all.failures.dedup();
        all
    }

    /// Asks the clusters whether what these runs have left unfinished is over, and notes that for
    /// every other reader. Where a cluster does not answer, it stays unfinished.
    pub async fn look_at_unfinished(&self, journal: &JournalView, mut runs: Vec<&mut RunModel>) {
        runs.retain(|run| run.view.state.ended.is_some() && !keys_by_harm(run).is_empty());
        if runs.is_empty() {
            return;
        }
        let states: Vec<OpenRun> = runs.iter().map(|run| run.view.state.clone()).collect();
        let surveyed = runs.iter().map(|run| SurveyedRun {
            state: run.view.state.clone(),
            model: Some(RunModel::clone(run)),
        });
        let survey = self.survey_runs(surveyed.collect()).await;
        // A colleague may read a journal, but not write to it.
        if let Err(failure) = survey.record(journal, &states) {
            tracing::debug!(cause = failure.message, "could not note what is over");
        }
        for (run, state) in runs.into_iter().zip(&states) {
            run.is_outage_over |= survey.is_reverted(state, OUTAGE);
            retain_leftovers(&mut run.view.state, |key| !survey.is_reverted(state, key));
        }
    }

    async fn survey_cluster(self, id: String, runs: Vec<SurveyedRun>) -> ChangeSurvey {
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
    let hook = hooks.iter().find(|it| it.name == name && it.undo.is_none())?;
    let HookAction::Patch(patch) = &hook.work.action else {
        return None;
    };
    Some(HookPatch::clone(patch))
}
