//! Runs the team's own steps around the [stages](super::stage) of a run.

mod limits;
mod retry;

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;
use std::time::Duration;

use serde::Serialize;
use windlass_activities::card::ClusterActivity;
use windlass_activities::hooks::{
    DeclareHook, GuardedHook, HOOK, Hook, HookAction, HookContext, HookJob, HookOutput, HookPatch,
    HookPoint, HookStep, HookTask, KeepHookPatch, ObserveHook, OnceHook, PriorValues, ReadForHook,
    StageKind, TimedAction,
};
use windlass_engine::{ActivityError, Effect, Timestamp, WorkflowError, WorkflowResult};

pub use limits::HOOK_SIGNAL;

use super::stage::{Stage, WHOLE_RUN};
use super::step::Traced;
use super::{Change, Rank, Reverted, Run};
use crate::activities::{Activities, cards};
use crate::patch::Patch;

/// Their permissions depend on the file, and are checked with it.
pub(crate) const ACTIVITIES: &[Activities] = &[Activities::Conditional(cards! {
    hooks::{ReadForHook, ObserveHook, DeclareHook, GuardedHook, OnceHook, KeepHookPatch}
})];

/// A run's one cancellation can reach a step twice: from the engine, and from a task beside it.
const MAX_CANCELLED_CALLS: u32 = 3;

#[derive(Default)]
pub(super) struct HookState {
    /// What every hook of the run is told.
    pub(super) context: HookContext,
    /// Why the run is ending early. An undo step that fails then opens no gate.
    pub(super) ends_with: Option<WorkflowError>,
    /// That of the hooks before a stage.
    latest_start: Option<Timestamp>,
    /// The failures that did not stop the run.
    pub(super) warnings: Vec<String>,
    /// A cancellation or rejection, kept until its hook has ended. So a Job is always released, and
    /// no revert is entered twice.
    deferred: Option<WorkflowError>,
    /// The keys of the hooks that ran before a stage that is not over.
    ran: BTreeSet<String>,
    /// The number of the last execution that has sent a step.
    executions: u32,
    /// Whether a hook has received the run's cancellation.
    is_cancelled: bool,
    /// Undo steps whose gate opens once the other undo steps have run.
    failed_undos: VecDeque<(HookStep, WorkflowError)>,
    /// The hooks whose gate is open.
    asking: Vec<String>,
    /// Why the hooks before the run are not undone at its end.
    stay_because: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HookEnd {
    Done,
    /// It has left a warning or a deferred error.
    Failed,
    /// The worker did not start it: it was too late, or a change that the run keeps was undone.
    Refused,
}

impl Run {
    /// Runs the hooks before a stage, except those that ran for it and were not undone. False if one
    /// could not start: then neither may the stage.
    pub(super) async fn hooks_before(
        &self,
        stage: &Stage,
        latest_start: Option<Timestamp>,
    ) -> WorkflowResult<bool> {
        self.state().hooks.latest_start = latest_start;
        for hook in self.hooks_at(HookPoint::Before, stage) {
            let key = key_of(&hook.name, &stage.name);
            if self.state().hooks.ran.contains(&key) {
                continue;
            }
            if latest_start.is_some_and(|latest| self.now() > latest) {
                return Ok(false);
            }
            let was_tried = self.pending(Rank::Hook).contains(&key);
            // A hook that fails may have done a part of its work, so it is undone too.
            if let Some(undo) = &hook.undo {
                let text = format!("to undo it, {}", undo.action.describe());
                let step = self.hook_step(hook, HookPoint::Undo, undo, stage);
                self.record_undo(&text, (), step)?;
            }
            let earlier = self.state().hooks.executions;
            let step = self.hook_step(hook, hook.point, &hook.work, stage);
            // An attempt in doubt of any other class may have come before the refusal.
            let is_once = step.effect() == Effect::Once;
            let end = self.run_hook_at_rest(step).await;
            let tries = self.state().hooks.executions - earlier;
            if !was_tried && (tries == 0 || tries == 1 && is_once && end == HookEnd::Refused) {
                self.settle(&key);
            }
            self.take_deferred()?;
            if end == HookEnd::Refused {
                return Ok(false);
            }
            self.state().hooks.ran.insert(key);
        }
        Ok(true)
    }

    /// The stage has succeeded: undoes what came before it, and runs the hooks after it.
    pub(super) async fn hooks_after(&self, stage: &Stage) -> WorkflowResult<()> {
        self.take_deferred()?;
        self.hooks_postponed(stage).await?;
        self.ask_about_failed_undos().await?;
        for hook in self.hooks_at(HookPoint::Before, stage) {
            let key = key_of(&hook.name, &stage.name);
            self.state().hooks.ran.remove(&key);
        }
        for hook in self.hooks_at(HookPoint::After, stage) {
            self.run_hook_at_rest(self.hook_step(hook, hook.point, &hook.work, stage)).await;
            self.take_deferred()?;
        }
        Ok(())
    }

    /// The stage waits for another window: undoes what came before it. That runs again then, and so
    /// does whatever may be repeated, since it may be a condition for the stage. Afterwards, call
    /// [`Self::ask_about_failed_undos`].
    pub(super) async fn hooks_postponed(&self, stage: &Stage) -> WorkflowResult<()> {
        let before = self.hooks_at(HookPoint::Before, stage);
        let runs_again = |hook: &&&Hook| {
            let step = self.hook_step(hook, hook.point, &hook.work, stage);
            hook.ending().is_some() || step.effect() != Effect::Once
        };
        for hook in before.iter().rev().filter(runs_again) {
            let key = key_of(&hook.name, &stage.name);
            self.revert_one(&key).await?;
            self.state().hooks.ran.remove(&key);
            self.take_deferred()?;
        }
        Ok(())
    }

    /// The run has failed or was cancelled, and its changes are reverted. Returns its last error.
    pub(super) async fn hooks_on_failure(
        &self,
        run: &Stage,
        error: WorkflowError,
    ) -> WorkflowError {
        let cause = self.state().hooks.ends_with.clone();
        let cause = cause.filter(|it| *it == WorkflowError::Cancelled);
        // A cancel before the first step declines the plan, and with it its hooks.
        let is_declined = cause.is_some() && !self.state().has_worked;
        if is_declined && self.patched_onward(Patch::DeclinedPlansRunNoHook) {
            return error;
        }
        self.state().hooks.context.error = cause.as_ref().unwrap_or(&error).to_string();
        for hook in self.hooks_at(HookPoint::Failure, run) {
            let mut step = self.hook_step(hook, hook.point, &hook.work, run);
            step.is_optional = true;
            self.run_hook(step).await;
        }
        let mut lines = std::mem::take(&mut self.state().hooks.warnings);
        let unasked = std::mem::take(&mut self.state().hooks.failed_undos);
        lines.extend(unasked.iter().map(|(_, failure)| failure.to_string()));
        if lines.is_empty() {
            return error;
        }
        lines.insert(0, error.to_string());
        WorkflowError::Failed(lines.join("\n"))
    }

    /// Whether a hook before the run is in force, and has an undo step or is a patch.
    pub(crate) fn has_hooks_to_undo_at_end(&self) -> bool {
        let keys = self.pending(Rank::Hook);
        keys.iter().any(|key| hook_of_run(key).is_some())
    }

    /// Those hooks stay in force and on record when the run ends.
    pub(crate) fn leave_hooks_of_run(&self, why: String) {
        self.state().hooks.stay_because = Some(why);
    }

    /// How long the hooks before such a stage are expected to take.
    pub(super) fn time_of_hooks_before(&self, kind: StageKind, name: Option<&str>) -> Duration {
        let hooks = self.extras.hooks.all.iter();
        let before = hooks.filter(|it| it.point == HookPoint::Before && it.is_for(kind, name));
        before.map(|hook| hook.work.expected()).sum()
    }

    /// The same for what runs after it, undo steps included; zero only if nothing does.
    pub(super) fn time_of_hooks_after(&self, kind: StageKind, name: Option<&str>) -> Duration {
        let hooks = self.extras.hooks.all.iter();
        let works = hooks.filter(|it| it.is_for(kind, name)).filter_map(|hook| {
            let after = (hook.point == HookPoint::After).then_some(&hook.work);
            after.or(hook.ending())
        });
        works.map(TimedAction::expected).sum()
    }

    fn hooks_at(&self, point: HookPoint, stage: &Stage) -> Vec<&Hook> {
        let is_due = |it: &&Hook| it.point == point && it.is_for(stage.kind, Some(&stage.name));
        self.extras.hooks.all.iter().filter(is_due).collect()
    }

    fn hook_step(
        &self,
        hook: &Hook,
        point: HookPoint,
        work: &TimedAction,
        stage: &Stage,
    ) -> HookStep {
        HookStep {
            context: HookContext {
                hook: hook.name.clone(),
                point,
                step: stage.name.clone(),
                name: stage.kind.short(&stage.name).to_owned(),
                what: stage.what.clone(),
                ..self.state().hooks.context.clone()
            },
            work: work.clone(),
            task: HookTask::Start,
            is_optional: hook.is_optional,
            is_rehearsal: self.extras.hooks.is_rehearsal,
        }
    }

    fn record_undo(&self, text: &str, prior: impl Serialize, undo: HookStep) -> WorkflowResult<()> {
        let HookContext { hook, step, .. } = &undo.context;
        let change = Change::new(&key_of(hook, step), format!("{HOOK}{hook}: {text}"), Rank::Hook);
        self.change(change.with_prior(prior), |run| async move {
            if let Some(note) = run.why_it_stays(&undo) {
                run.note(note);
                return Ok(Reverted::Left);
            }
            Ok(match run.run_hook(undo).await {
                HookEnd::Done => Reverted::Done,
                HookEnd::Failed | HookEnd::Refused => Reverted::Left,
            })
        })
    }

    /// A hook for the whole run may be what keeps a GitOps tool from unpausing the pools, or from
    /// writing the old release back.
    fn why_it_stays(&self, undo: &HookStep) -> Option<String> {
        let HookContext { hook, step, .. } = &undo.context;
        if step != WHOLE_RUN || self.state().hooks.ends_with.is_none() {
            return None;
        }
        let is_patch = matches!(undo.task, HookTask::Revert(_));
        let stay_because = self.state().hooks.stay_because.clone();
        if let Some(why) = stay_because {
            Some(format!("The hook {hook} stays in force: {why}."))
        } else if is_patch && self.has_left(Rank::Pool) {
            Some(format!("The patch of hook {hook} stays in force, because pools stay paused."))
        } else if is_patch && self.extras.hooks.left_patches.contains_key(hook) {
            Some(format!("The patch of hook {hook} stays in force, as an earlier run left it."))
        } else {
            None
        }
    }

    /// The hook goes on to its end, even if the run fails to come to rest beside it.
    async fn run_hook_at_rest(&self, step: HookStep) -> HookEnd {
        let mut hook = self.run_hook(step);
        let mut end = None;
        let wait = Box::pin(async {
            end = Some((&mut hook).await);
            Ok(())
        });
        if let Err(error) = self.wait_at_rest(wait).await {
            self.defer(error);
        }
        match end {
            Some(end) => end,
            None => hook.await,
        }
    }

    /// Boxed, because a patch records a revert, which leads back here.
    fn run_hook(&self, mut step: HookStep) -> Pin<Box<dyn Future<Output = HookEnd> + Send + '_>> {
        Box::pin(async move {
            let mut asked = 0;
            let warning = loop {
                step.context.number = self.state().hooks.executions + 1;
                let failure = match self.execute_hook(&step).await.map(|it| it.unfinished) {
                    Ok(None) => return HookEnd::Done,
                    Ok(Some(why)) => break format!("{}: {why}", step.summary()),
                    Err(WorkflowError::Cancelled) => return HookEnd::Failed,
                    Err(WorkflowError::Activity { error, .. })
                        if error.code == ActivityError::EXPIRED =>
                    {
                        return HookEnd::Refused;
                    }
                    Err(failure) => failure,
                };
                let is_undo = step.context.point == HookPoint::Undo;
                let is_ending = {
                    let state = &self.state().hooks;
                    state.deferred.is_some() || is_undo && state.ends_with.is_some()
                };
                if step.is_optional || is_ending {
                    break failure.to_string();
                }
                if is_undo && self.patched_onward(Patch::UndosGoOn) {
                    self.state().hooks.failed_undos.push_back((step, failure));
                    return HookEnd::Failed;
                }
                let window = self.window_close();
                if let Err(error) = self.ask_about_hook(&step, &mut asked, failure).await {
                    self.defer(error);
                    return HookEnd::Failed;
                }
                // The hooks before this one were undone at the close, and must run again first.
                if step.context.point == HookPoint::Before && self.window_close() != window {
                    return HookEnd::Refused;
                }
            };
            self.state().hooks.warnings.push(warning);
            HookEnd::Failed
        })
    }

    async fn execute_hook(&self, step: &HookStep) -> WorkflowResult<HookOutput> {
        match (&step.work.action, &step.task) {
            (HookAction::Job(job), _) => self.run_job(job, step).await,
            (HookAction::Patch(patch), HookTask::Start) => self.apply_patch(patch, step).await,
            (_, _) => self.send(step, step.task.clone()).await,
        }
    }

    async fn run_job(&self, job: &HookJob, step: &HookStep) -> WorkflowResult<HookOutput> {
        let HookContext { hook, number, .. } = &step.context;
        let key = format!("hook-job/{hook}/{number}");
        self.hold(&key, format!("{HOOK}{hook}: {}", job.advice(hook)), &())?;
        let mut outcome = self.send(step, HookTask::Start).await;
        if self.state().hooks.executions < *number {
            // The run was cancelled first, so there is no Job to release or to undo.
            self.mark_reverted(key);
            return outcome;
        }
        if outcome.is_ok() {
            outcome = self.send(step, HookTask::AwaitJob).await;
            let is_left = matches!(outcome, Err(WorkflowError::Cancelled));
            if is_left && self.patched_onward(Patch::RequestsAreNamed) {
                let command = job.stop_command(hook);
                self.note(format!("The Job of hook {hook} may go on. To stop it: {command}"));
            }
        }
        match self.send(step, HookTask::ReleaseJob).await {
            Ok(_) => self.mark_reverted(key),
            Err(failure) => self.state().hooks.warnings.push(failure.to_string()),
        }
        outcome
    }

    async fn apply_patch(&self, patch: &HookPatch, step: &HookStep) -> WorkflowResult<HookOutput> {
        // An earlier try may have landed, and our own values must not be recorded as the old ones.
        let key = key_of(&step.context.hook, &step.context.step);
        self.revert_one(&key).await?;
        self.retry_failed_undos().await;
        let read = self.send(step, HookTask::Start).await?;
        let prior = read.prior.unwrap_or_default();
        if patch.was_in_force(&prior) {
            let left = self.extras.hooks.left_patches.get(&step.context.hook);
            if let Some(left) = left.filter(|left| left.uid == prior.uid) {
                self.record_patch(patch, step, left)?;
                self.keep_patch(patch, step, left.clone());
                return Ok(HookOutput::default());
            }
            let why = "the object had these values already, so they stay; if an earlier run left \
                       them, `windlass leftovers` says how to revert them";
            return Ok(HookOutput { unfinished: Some(why.to_owned()), ..HookOutput::default() });
        }
        self.record_patch(patch, step, &prior)?;
        let output = self.send(step, HookTask::Patch(prior.clone())).await?;
        self.keep_patch(patch, step, prior);
        Ok(output)
    }

    /// Only one for the whole run. A person may have to undo that of a window while no worker runs.
    fn keep_patch(&self, patch: &HookPatch, step: &HookStep, prior: PriorValues) {
        let all = self.extras.hooks.all.iter().filter_map(|hook| {
            let HookAction::Patch(patch) = &hook.work.action else {
                return None;
            };
            Some(patch)
        });
        if step.context.step == WHOLE_RUN && !step.is_rehearsal && patch.can_be_kept(all) {
            let hook = step.context.hook.clone();
            let patch = patch.clone();
            self.keep(key_of(&hook, WHOLE_RUN), &KeepHookPatch { hook, patch, prior });
        }
    }

    fn record_patch(
        &self,
        patch: &HookPatch,
        step: &HookStep,
        prior: &PriorValues,
    ) -> WorkflowResult<()> {
        let mut revert = step.clone();
        revert.context.point = HookPoint::Undo;
        revert.task = HookTask::Revert(prior.clone());
        self.record_undo(&patch.advice(prior), prior, revert)
    }

    /// Runs one step. A cancellation stops it only if it is new work.
    async fn send(&self, step: &HookStep, task: HookTask) -> WorkflowResult<HookOutput> {
        let step = HookStep { task, ..step.clone() };
        let is_new_work = step.is_new_work();
        let is_job = matches!(step.work.action, HookAction::Job(_));
        for _ in 0..MAX_CANCELLED_CALLS {
            if is_new_work && self.state().hooks.deferred.is_some() {
                break;
            }
            let call = self.call_hook(self.limited_if_cancelled(&step));
            let (outcome, was_scheduled) = self.stop_when_overdue(&step, call).await;
            if was_scheduled {
                let state = &mut self.state().hooks;
                state.executions = state.executions.max(step.context.number);
            }
            if outcome != Err(WorkflowError::Cancelled) {
                return outcome;
            }
            self.defer(WorkflowError::Cancelled);
            // A cancellation also ends a step that is parked in doubt.
            if was_scheduled && step.effect() == Effect::Once && !is_job {
                return Ok(HookOutput {
                    unfinished: Some("it may not have taken effect".to_owned()),
                    ..HookOutput::default()
                });
            }
        }
        Err(WorkflowError::Cancelled)
    }

    fn call_hook(&self, step: HookStep) -> Traced<'_, HookOutput> {
        fn call(
            run: &Run,
            it: impl ClusterActivity<Output = HookOutput>,
            latest: Option<Timestamp>,
        ) -> Traced<'_, HookOutput> {
            // Its stage has waited for a freeze, and leaving a stage for one takes hooks too.
            let step = run.step(it).start_by(latest).finishes();
            step.fail_when_exhausted().traced()
        }
        let is_patch = matches!(step.work.action, HookAction::Patch(_));
        let starts = step.context.point == HookPoint::Before
            && matches!(step.task, HookTask::Start | HookTask::Patch(_));
        let latest = self.state().hooks.latest_start.filter(|_| starts);
        match step.effect() {
            Effect::Observe if is_patch => call(self, ReadForHook(step), latest),
            Effect::Observe => call(self, ObserveHook(step), latest),
            Effect::Declare => call(self, DeclareHook(step), latest),
            Effect::Guarded => call(self, GuardedHook(step), latest),
            Effect::Once | Effect::Irreversible => call(self, OnceHook(step), latest),
        }
    }

    fn defer(&self, error: WorkflowError) {
        // The procedure would take a failed activity for its own, and offer to retry that.
        let error = if matches!(error, WorkflowError::Activity { .. }) {
            WorkflowError::Failed(error.to_string())
        } else {
            error
        };
        let state = &mut self.state().hooks;
        state.is_cancelled |= error == WorkflowError::Cancelled;
        state.deferred.get_or_insert(error);
    }

    fn is_cancelled_for_hooks(&self) -> bool {
        let state = &self.state().hooks;
        state.is_cancelled || state.ends_with == Some(WorkflowError::Cancelled)
    }

    fn take_deferred(&self) -> WorkflowResult<()> {
        self.state().hooks.deferred.take().map_or(Ok(()), Err)
    }
}

/// The key of a hook's temporary change.
fn key_of(hook: &str, stage: &str) -> String {
    format!("hook/{hook}/{stage}")
}

/// Whether the key is that of a hook's temporary change, or of its Job.
pub(crate) fn is_change_of_hook(key: &str) -> bool {
    hook_and_stage(key).is_some() || key.starts_with("hook-job/")
}

/// The hook and the stage that such a key refers to. Keys are persisted.
pub fn hook_and_stage(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix("hook/")?.split_once('/')
}

/// The hook, if it lasts for the whole run.
pub fn hook_of_run(key: &str) -> Option<&str> {
    let (hook, stage) = hook_and_stage(key)?;
    (stage == WHOLE_RUN).then_some(hook)
}
