//! Workflows and how they end, and the registry in which a binary lists what it can run.

mod erased;

use std::collections::BTreeMap;
use std::future::Future;
use std::num::NonZeroU16;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use crate::activity::{Activity, ActivityContext, ActivityError, Effect, OutcomeCheck, Progress};
use crate::context::WorkflowContext;
use crate::def::{StepDef, WorkflowDef};
use crate::json::Json;
use crate::permit::Permit;
use crate::program::Program;
use crate::replay::panic_text;
use crate::secrets::Scrub;
use crate::workflow_error::{WorkflowError, WorkflowResult};

pub(crate) type WorkflowFuture = Pin<Box<dyn Future<Output = WorkflowResult<Json>> + Send>>;
type WorkflowFn =
    Arc<dyn Fn(WorkflowContext, &Json) -> Result<WorkflowFuture, serde_json::Error> + Send + Sync>;

/// A registered workflow.
#[derive(Clone)]
pub(crate) struct WorkflowEntry {
    pub(crate) make: WorkflowFn,
    #[cfg(feature = "embed")]
    pub(crate) check_input: fn(&Json) -> Result<(), serde_json::Error>,
}

/// An attempt's context, apart from its world.
#[derive(Clone)]
pub(crate) struct AttemptSetting {
    pub(crate) attempt: crate::activity::Attempt,
    pub(crate) clock: Arc<dyn crate::time::Clock>,
    pub(crate) progress: Arc<dyn Fn(String, Option<Json>) + Send + Sync>,
    pub(crate) start_check: Option<Arc<dyn crate::activity::StartCheck>>,
}

impl AttemptSetting {
    fn scrubbing(self) -> Self {
        let report = self.progress;
        Self {
            progress: Arc::new(move |text, details| {
                report(text.scrubbed(), details.map(Scrub::scrubbed));
            }),
            ..self
        }
    }
}

type Attempted<T> = serde_json::Result<BoxFuture<'static, Result<T, ActivityError>>>;
type ActivityFn<T> = Arc<dyn Fn(&Json, AttemptSetting) -> Attempted<T> + Send + Sync>;
type RenewFn = Arc<dyn Fn(&Json, AttemptSetting, Vec<Progress>) -> Attempted<()> + Send + Sync>;
type RunFn = ActivityFn<Json>;
type RequestsFn = Arc<dyn Fn(&Json) -> Vec<String> + Send + Sync>;
type OutcomeCheckFn = ActivityFn<OutcomeCheck<Json>>;

/// A registered activity.
#[derive(Clone)]
pub(crate) struct ActivityEntry {
    pub(crate) run: RunFn,
    pub(crate) outcome_check: OutcomeCheckFn,
    pub(crate) check_undone: ActivityFn<Option<String>>,
    pub(crate) is_covered: ActivityFn<bool>,
    pub(crate) may_back_off: ActivityFn<bool>,
    pub(crate) await_undone: ActivityFn<()>,
    /// With its interval.
    pub(crate) renew: Option<(Duration, RenewFn)>,
    requests: RequestsFn,
    assumed: fn(&Json) -> Result<Option<Json>, serde_json::Error>,
    check_output: fn(&Json) -> Result<Json, serde_json::Error>,
}

/// The workflows and activities that a binary can run.
#[derive(Clone, Default)]
pub struct Registry {
    /// By name and revision.
    workflows: BTreeMap<&'static str, BTreeMap<u32, WorkflowEntry>>,
    activities: BTreeMap<&'static str, ActivityEntry>,
    mistakes: Vec<String>,
    pub(crate) permits: Vec<Arc<dyn Permit>>,
    /// See [`Self::writes_at_once`].
    pub(crate) write_slots: Option<Arc<Semaphore>>,
    /// Set by the worker, for the messages of replays.
    pub(crate) program: Program,
}

/// The problems found in a [`Registry`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", .0.join("; "))]
pub struct RegistryError(Vec<String>);

impl Registry {
    /// An empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a workflow: a plain async function of a context and an input. Increase `revision` with
    /// each change to its commands.
    ///
    /// A name may have several revisions: a run uses its own if registered, otherwise the newest.
    #[must_use]
    pub fn workflow<I, O, F, Fut>(mut self, name: &'static str, revision: u32, function: F) -> Self
    where
        I: DeserializeOwned,
        O: Serialize,
        F: Fn(WorkflowContext, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = WorkflowResult<O>> + Send + 'static,
    {
        let make: WorkflowFn = Arc::new(move |ctx, input| {
            let run = function(ctx, input.to()?);
            Ok(async move { record_output(&run.await?) }.boxed())
        });
        if self
            .workflows
            .entry(name)
            .or_default()
            .insert(
                revision,
                WorkflowEntry {
                    make,
                    #[cfg(feature = "embed")]
                    check_input: |input| input.to::<I>().map(drop),
                },
            )
            .is_some()
        {
            self.mistakes.push(format!(
                "workflow {name} is registered twice with revision {revision}: remove one, or \
                 raise its revision"
            ));
        }
        self
    }

    /// As [`workflow`](Self::workflow), with the types checked against a definition.
    #[must_use]
    pub fn define<I, O, F, Fut>(self, def: &WorkflowDef<I, O>, function: F) -> Self
    where
        I: DeserializeOwned,
        O: Serialize,
        F: Fn(WorkflowContext, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = WorkflowResult<O>> + Send + 'static,
    {
        self.workflow(def.name(), def.revision(), function)
    }

    /// Adds a step. Its function may do anything, and finds `world` (your clients and pools) in
    /// [`ActivityContext::world`].
    #[must_use]
    pub fn step<I, O, W, F, Fut>(self, def: &StepDef<I, O>, world: &Arc<W>, function: F) -> Self
    where
        I: DeserializeOwned,
        O: Serialize + DeserializeOwned,
        W: Send + Sync + 'static,
        F: Fn(ActivityContext<W>, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<O, ActivityError>> + Send + 'static,
    {
        let world = world.clone();
        let run: RunFn = Arc::new(move |input, setting| {
            let attempt = function(context(&world, setting), input.to()?);
            Ok(async move { record_result(&attempt.await?) }.boxed())
        });
        let outcome_check: OutcomeCheckFn = Arc::new(|_, _| {
            Ok(async {
                Ok(OutcomeCheck::CannotTell(
                    "it has no probe; add one with Registry::outcome_check, then unpark the run"
                        .to_owned(),
                ))
            }
            .boxed())
        });
        let entry = ActivityEntry {
            run,
            outcome_check,
            check_undone: Arc::new(|_, _| Ok(async { Ok(None) }.boxed())),
            is_covered: Arc::new(|_, _| Ok(async { Ok(false) }.boxed())),
            may_back_off: Arc::new(|_, _| Ok(async { Ok(false) }.boxed())),
            await_undone: Arc::new(|_, _| Ok(std::future::pending().boxed())),
            renew: None,
            requests: Arc::new(|_| Vec::new()),
            assumed: |_| Ok(None),
            check_output: check_output::<O>,
        };
        self.insert(def.name(), entry)
    }

    /// Adds an outcome check to a registered step, to find out whether an attempt in doubt took
    /// effect. Without one, a step of [`Effect::Once`] parks its run when in doubt. Read [never
    /// twice](crate::guide#never-twice) first.
    #[must_use]
    pub fn outcome_check<I, O, W, F, Fut>(
        mut self,
        def: &StepDef<I, O>,
        world: &Arc<W>,
        function: F,
    ) -> Self
    where
        I: DeserializeOwned,
        O: Serialize,
        W: Send + Sync + 'static,
        F: Fn(ActivityContext<W>, I) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<OutcomeCheck<O>, ActivityError>> + Send + 'static,
    {
        let name = def.name();
        let world = world.clone();
        match self.activities.get_mut(name) {
            None => self
                .mistakes
                .push(format!("the probe of {name} has no step: register the step first")),
            Some(_) if !def.effect().needs_outcome_check() => {
                self.mistakes.push(format!(
                    "step {name} is repeated without asking its probe: give it Effect::Once"
                ));
            }
            Some(entry) => {
                entry.outcome_check = Arc::new(move |input, setting| {
                    let outcome_check = function(context(&world, setting), input.to()?);
                    Ok(async move { record_outcome_check(outcome_check.await?) }.boxed())
                });
            }
        }
        self
    }

    /// Finds duplicate names, and outcome checks that would never run. An [`Engine`](crate::Engine)
    /// refuses to open with such a registry; a bare [`Worker`](crate::Worker) logs the error and
    /// uses the last registration.
    pub fn check(&self) -> Result<(), RegistryError> {
        if self.mistakes.is_empty() { Ok(()) } else { Err(RegistryError(self.mistakes.clone())) }
    }

    fn insert(mut self, name: &'static str, entry: ActivityEntry) -> Self {
        if self.activities.insert(name, entry).is_some() {
            self.mistakes.push(format!("step {name} is registered twice: give each its own name"));
        }
        self
    }

    /// Adds an activity, which works on `world`.
    #[must_use]
    pub fn activity<A: Activity>(self, world: &Arc<A::World>) -> Self {
        let entry = erased::entry(&erased::Description::of::<A>(), world);
        self.insert(A::NAME.as_str(), entry)
    }

    /// Adds a condition to the check before each write. Each of them must grant it.
    #[must_use]
    pub fn permit(mut self, permit: impl Permit) -> Self {
        self.permits.push(Arc::new(permit));
        self
    }

    /// Limits how many attempts of writes run at once, in all runs together; reverts don't count.
    /// The others wait in order, within their timeouts, and are checked when their turn comes. A
    /// step that waits for a retry holds up no other. Default: no limit.
    #[must_use]
    pub fn writes_at_once(mut self, most: NonZeroU16) -> Self {
        self.write_slots = Some(Arc::new(Semaphore::new(most.get().into())));
        self
    }

    /// [Scrubs](crate::secrets::scrub) everything that the activities added so far report: results,
    /// errors, evidence and progress.
    ///
    /// Workflows get the scrubbed results, too, so that a replay agrees. Add an activity afterwards
    /// if its result must stay exact.
    #[must_use]
    pub fn scrubbing(mut self) -> Self {
        for entry in self.activities.values_mut() {
            let run = entry.run.clone();
            let outcome_check = entry.outcome_check.clone();
            let check_undone = entry.check_undone.clone();
            entry.check_undone = Arc::new(move |input, setting| {
                let found = check_undone(input, setting)?;
                Ok(found.map(|found| found.map(|what| what.map(Scrub::scrubbed))).boxed())
            });
            entry.run = Arc::new(move |input, setting| {
                Ok(catching(run(input, setting.scrubbing())?).map(Scrub::scrubbed).boxed())
            });
            entry.outcome_check = Arc::new(move |input, setting| {
                Ok(catching(outcome_check(input, setting.scrubbing())?)
                    .map(Scrub::scrubbed)
                    .boxed())
            });
        }
        self
    }

    /// The exact requests that an activity makes to the outside.
    pub fn requests(&self, activity: &str, input: &Json) -> Vec<String> {
        self.activities.get(activity).map_or_default(|entry| (entry.requests)(input))
    }

    /// The result that a plan assumes for an activity without running it.
    pub fn assumed_result(&self, activity: &str, input: &Json) -> Option<Json> {
        self.assumed(activity, input)?.ok()?
    }

    /// Runs one attempt of an activity outside any run, to read state for a plan. Uses the given
    /// clock.
    ///
    /// # Errors
    /// If the activity fails or is not in this build.
    pub async fn run_activity(
        &self,
        activity: &str,
        input: &Json,
        clock: Arc<dyn crate::time::Clock>,
    ) -> Result<Json, ActivityError> {
        let unknown = || {
            ActivityError::permanent(
                "unknown-activity",
                format!("this build has no activity {activity}"),
            )
        };
        let entry = self.activities.get(activity).ok_or_else(unknown)?;
        let attempt = crate::activity::Attempt {
            run: crate::ids::RunId::from_bytes([0; 16]),
            command: crate::ids::CommandId(0),
            number: 1,
        };
        let setting =
            AttemptSetting { attempt, clock, progress: Arc::new(|_, _| {}), start_check: None };
        let unreadable = |e| {
            ActivityError::permanent(
                "unreadable-input",
                format!("the input of {activity} can't be read: {e}"),
            )
        };
        (entry.run)(input, setting).map_err(unreadable)?.await
    }

    /// The registered workflow names, sorted.
    pub fn workflow_names(&self) -> impl Iterator<Item = &'static str> {
        self.workflows.keys().copied()
    }

    /// The newest revision of a registered workflow.
    pub fn revision(&self, workflow: &str) -> Option<u32> {
        self.workflows.get(workflow)?.keys().next_back().copied()
    }

    /// Whether this binary has an activity.
    pub fn has_activity(&self, name: &str) -> bool {
        self.activities.contains_key(name)
    }

    pub(crate) fn find_workflow(&self, name: &str, revision: u32) -> Option<&WorkflowEntry> {
        let revisions = self.workflows.get(name)?;
        revisions.get(&revision).or_else(|| revisions.values().next_back())
    }

    /// An activity's result when marked done; `None` if it is not registered.
    pub(crate) fn assumed(
        &self,
        activity: &str,
        input: &Json,
    ) -> Option<Result<Option<Json>, serde_json::Error>> {
        self.activities.get(activity).map(|entry| (entry.assumed)(input))
    }

    /// Normalizes a user-supplied result to the activity's recorded form; `None` if it is not
    /// registered.
    pub(crate) fn check_output(
        &self,
        activity: &str,
        output: &Json,
    ) -> Option<Result<Json, serde_json::Error>> {
        self.activities.get(activity).map(|entry| (entry.check_output)(output))
    }

    pub(crate) fn find_activity(&self, name: &str) -> Option<&ActivityEntry> {
        self.activities.get(name)
    }
}

/// A panic leaves the attempt's outcome unknown.
async fn catching<T>(
    attempt: impl Future<Output = Result<T, ActivityError>>,
) -> Result<T, ActivityError> {
    let ended = AssertUnwindSafe(attempt).catch_unwind().await;
    ended.unwrap_or_else(|panic| {
        Err(ActivityError::unknown(
            "panicked",
            format!("the activity panicked: {}", panic_text(&*panic)),
        ))
    })
}

fn check_output<O: Serialize + DeserializeOwned>(output: &Json) -> Result<Json, serde_json::Error> {
    Json::of(&output.to::<O>()?)
}

fn context<W>(world: &Arc<W>, setting: AttemptSetting) -> ActivityContext<W> {
    let plain = setting.progress.clone();
    let detailed = setting.progress;
    let mut cx = ActivityContext::new(
        world.clone(),
        setting.attempt,
        setting.clock,
        Arc::new(move |text| plain(text, None)),
    );
    cx.start_check = setting.start_check;
    cx.with_details(Arc::new(move |text, details| detailed(text, Some(details))))
}

fn record_output<O: Serialize>(output: &O) -> WorkflowResult<Json> {
    Json::of(output)
        .map_err(|e| WorkflowError::Failed(format!("the result can't be recorded: {e}")))
}

fn record_result<O: Serialize>(output: &O) -> Result<Json, ActivityError> {
    // The effect happened, so an unserializable result leaves it in doubt.
    Json::of(output).map_err(|e| {
        ActivityError::unknown("unrecordable", format!("the result can't be recorded: {e}"))
    })
}

fn record_outcome_check<O: Serialize>(
    outcome_check: OutcomeCheck<O>,
) -> Result<OutcomeCheck<Json>, ActivityError> {
    Ok(match outcome_check {
        OutcomeCheck::Happened { output, evidence } => {
            OutcomeCheck::Happened { output: record_result(&output)?, evidence }
        }
        OutcomeCheck::DidNotHappen(seen) => OutcomeCheck::DidNotHappen(seen),
        OutcomeCheck::CannotTell(seen) => OutcomeCheck::CannotTell(seen),
    })
}

/// An activity as scheduled by a workflow.
pub(crate) struct RequestedActivity {
    pub(crate) name: &'static str,
    pub(crate) class: Effect,
    pub(crate) input: Json,
    pub(crate) display_fields: &'static [&'static str],
    pub(crate) summary: String,
    pub(crate) approval: Option<String>,
    pub(crate) options: crate::context::Policy,
}

/// Runs an attempt or an outcome check.
pub(crate) async fn guarded<T, F>(
    make: impl FnOnce() -> Result<F, serde_json::Error>,
) -> Result<T, ActivityError>
where
    F: Future<Output = Result<T, ActivityError>>,
{
    catching(async { make().map_err(|e| unreadable(&e))?.await }).await
}

fn unreadable(error: &serde_json::Error) -> ActivityError {
    ActivityError::permanent(
        "unreadable-input",
        format!("the recorded input can't be read by this build: {error}"),
    )
}
