//! What a run takes from the earlier run that it continues: windows, probes and waves.

use std::fmt;

use serde::Deserialize as _;
use windlass_activities::alerts::AlertSettings;
use windlass_activities::hosted::pools::PoolChoice;
use windlass_activities::openshift::health::HealthProbes;
use windlass_activities::openshift::pool::{ListPools, PoolState};
use windlass_activities::update::rhel::{FindRhelNodes, RhelNode};
use windlass_engine::{Json, OpenRun, Record, RunEnd, RunId, Timestamp};
use windlass_history::run::calendar::calendar_standing;
use windlass_history::run::kind::is_watch;
use windlass_workflows::{
    HostedRollout, InheritedOption, InheritsFrom, declaration_of, paused_pool,
};

use super::calendar::continued_calendar;
use super::input::{WorkflowInput, refuse_bad_hooks, refuse_missing_programs};
use super::left_blackouts::take_left_blackouts;
use super::planner::Planner;
use super::survey::Survey;
use crate::failure::Failure;
use crate::journal::{JournalView, left_behind};
use crate::runner::{Runner, RunnerFuture};
use crate::steer::reschedule::inherited_calendar;
use crate::stops::goal_of;

pub struct Inheritance {
    pub from: RunId,
    /// What it takes of that run's calendar, in a word.
    calendar: Option<&'static str>,
    parts: Vec<InheritedOption>,
    /// What the inherited probes and hooks do on this machine, unless a run that was started here did it too.
    /// Planning already contacts what they name, so ask for consent first.
    pub new_local_use: Vec<String>,
}

impl Inheritance {
    /// Names the parts that [`Self::new_local_use`] comes from.
    pub fn local_parts(&self) -> &'static str {
        if self.parts.contains(&InheritedOption::Hooks)
            || self.parts.contains(&InheritedOption::Rhel)
        {
            "options"
        } else {
            InheritedOption::Probes.label()
        }
    }
}

impl fmt::Display for Inheritance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut labels = Vec::from_iter(self.calendar);
        labels.extend(self.parts.iter().map(|part| part.label()));
        write!(formatter, "{} of run {:#}", labels.join(", "), self.from)
    }
}

impl Runner {
    /// Fills in what `input` leaves out from the run that it continues. `None` if nothing changed.
    pub fn inherit<'a>(
        &'a self,
        planner: &'a Planner,
        input: &'a mut WorkflowInput,
    ) -> RunnerFuture<'a, Option<Inheritance>> {
        Box::pin(async move {
            if planner.dump.is_some() {
                return Ok(None);
            }
            // No journal means no earlier run. Damage is reported when it is opened for writing.
            let Ok(journal) = self.view() else {
                return Ok(None);
            };
            planner.resolve_hosted(input).await?;
            let cluster = planner.cluster.id().as_str();
            let runs = journal.runs_on(cluster).runs;
            let goal = goal_of(input.workflow(), &input.json()?);
            let given_up = self.given_up(&runs, cluster, &goal).await?;
            let foreign = given_up.as_ref().filter(|it| it.is_foreign);
            let earlier = match foreign {
                Some(foreign) => continued_elsewhere(&foreign.state, planner, input).await?,
                None => continued_run(&journal, planner, input).await?,
            };
            let Some(earlier) = earlier else {
                let from = take_left_blackouts(given_up.as_ref(), planner, input)?;
                return Ok(from.map(|from| Inheritance {
                    from,
                    calendar: Some("blackouts"),
                    parts: Vec::new(),
                    new_local_use: Vec::new(),
                }));
            };
            let advise = |failure: Failure| Failure {
                message: format!("continuing run {:#}: {}", earlier.run, failure.message),
                next: "give other windows, probes, hooks or waves, or add --no-inherit".to_owned(),
                ..failure
            };
            let given = input.local_use()?.lines();
            let history = match foreign {
                Some(foreign) => foreign.history.clone(),
                None => self.history(earlier.run)?,
            };
            let calendar = take_calendar(input, &earlier, &history, planner.blackout_time());
            let calendar = calendar.map_err(advise)?;
            let parts = take_over(input, &earlier).map_err(advise)?;
            input.refuse_secrets().map_err(advise)?;
            let mut new_local_use = input.local_use()?.lines();
            new_local_use.retain(|line| !given.contains(line) && !self.was_allowed(line));
            if calendar.is_none() && parts.is_empty() {
                return Ok(None);
            }
            Ok(Some(Inheritance { from: earlier.run, calendar, parts, new_local_use }))
        })
    }
}

/// The fields of a hosted input that are inherited.
const PROBES_FIELD: &str = "probes";
const OPERATORS_FIELD: &str = "operators";

async fn continued_run(
    journal: &JournalView,
    planner: &Planner,
    input: &WorkflowInput,
) -> Result<Option<OpenRun>, Failure> {
    let cluster = planner.cluster.id();
    let workflow = input.workflow();
    Ok(match inherits_from(workflow) {
        Some(InheritsFrom::Update) => continued_update(journal, planner).await?,
        Some(InheritsFrom::Migration) if input.adopts_migration() => {
            left_behind(journal, cluster).into_iter().rfind(is_migration)
        }
        Some(InheritsFrom::Rollout(rollout_of)) => {
            let mut runs = journal.runs_on(cluster.as_str()).runs;
            runs.retain(|run| run.workflow == workflow);
            continued_rollout(runs, &input.json()?, rollout_of)
        }
        Some(InheritsFrom::Migration) | None => None,
    })
}

/// The same for a run that another journal has given up.
async fn continued_elsewhere(
    run: &OpenRun,
    planner: &Planner,
    input: &WorkflowInput,
) -> Result<Option<OpenRun>, Failure> {
    let Planner { cluster, clock, .. } = planner;
    let is_continued = match inherits_from(input.workflow()) {
        Some(InheritsFrom::Update) => {
            let pools = Survey { cluster, clock }.read(ListPools {}).await?;
            holds_paused_pool(run, &pools) || may_have_left_rhel_nodes(run)
        }
        Some(InheritsFrom::Migration) => input.adopts_migration(),
        Some(InheritsFrom::Rollout(rollout_of)) => {
            continued_rollout(vec![run.clone()], &input.json()?, rollout_of).is_some()
        }
        None => false,
    };
    Ok(is_continued.then(|| run.clone()))
}

fn inherits_from(workflow: &str) -> Option<InheritsFrom> {
    declaration_of(workflow)?.inherits_from
}

fn is_migration(run: &OpenRun) -> bool {
    matches!(inherits_from(&run.workflow), Some(InheritsFrom::Migration))
}

async fn continued_update(
    journal: &JournalView,
    planner: &Planner,
) -> Result<Option<OpenRun>, Failure> {
    let Planner { cluster, clock, .. } = planner;
    let survey = Survey { cluster, clock };
    if !cluster.left_paused().is_empty() {
        // A pool that was unpaused by hand has nothing left to continue.
        let pools = survey.read(ListPools {}).await?;
        let mut runs = left_behind(journal, cluster.id()).into_iter();
        return Ok(runs.rfind(|run| holds_paused_pool(run, &pools)));
    }
    let runs = journal.runs_on(cluster.id().as_str()).runs;
    let last = runs.into_iter().rfind(|run| !is_watch(run));
    let Some(last) = last.filter(may_have_left_rhel_nodes) else {
        return Ok(None);
    };
    let nodes = survey.read(FindRhelNodes::default()).await?;
    Ok(nodes.iter().any(RhelNode::is_left).then_some(last))
}

fn holds_paused_pool(run: &OpenRun, pools: &[PoolState]) -> bool {
    let mut held = run.held.keys().filter_map(|key| paused_pool(key));
    held.any(|name| pools.iter().any(|it| it.paused && it.name.as_str() == name))
}

fn may_have_left_rhel_nodes(run: &OpenRun) -> bool {
    let input = WorkflowInput::parse(&run.workflow, &run.input).ok();
    matches!(run.ended, Some(RunEnd::Failed(_) | RunEnd::Cancelled(_)))
        && input
            .is_some_and(|input| input.settings().is_some_and(|settings| settings.rhel.is_some()))
}

/// `runs` are those of the same workflow, oldest first. See [`InheritsFrom::Rollout`].
fn continued_rollout(
    runs: Vec<OpenRun>,
    input: &Json,
    rollout_of: fn(&Json) -> serde_json::Result<HostedRollout>,
) -> Option<OpenRun> {
    let wanted = rollout_of(input).ok()?;
    let (earlier, run) = runs.into_iter().rev().find_map(|run| {
        let earlier = rollout_of(&run.input).ok()?;
        (earlier.cluster == wanted.cluster).then_some((earlier, run))
    })?;
    let has_left_work = match run.ended.as_ref()? {
        RunEnd::Completed(_) => earlier.pools != PoolChoice::All,
        RunEnd::Failed(_) | RunEnd::Cancelled(_) => true,
    };
    (has_left_work && earlier.target == wanted.target).then_some(run)
}

/// Returns a word for what it took.
fn take_calendar(
    input: &mut WorkflowInput,
    earlier: &OpenRun,
    history: &[Record],
    now: Timestamp,
) -> Result<Option<&'static str>, Failure> {
    let mut earlier = WorkflowInput::parse(&earlier.workflow, &earlier.input)?;
    let standing = calendar_standing(history, earlier.calendar_mut().take());
    let Some(theirs) = inherited_calendar(standing)? else {
        return Ok(None);
    };
    let ours = input.calendar_mut();
    let continued = continued_calendar(ours.as_ref(), theirs, now)?;
    if continued == *ours {
        return Ok(None);
    }
    if let Some(calendar) = &continued {
        let first = calendar.first_from(now);
        first.map_err(|error| Failure::usage(error.to_string(), ""))?;
    }
    let word = match ours {
        Some(given) if !given.has_only_blackouts() => "blackouts",
        Some(_) | None => InheritedOption::Windows.label(),
    };
    *ours = continued;
    Ok(Some(word))
}

/// Takes the other options, and returns which.
fn take_over(
    input: &mut WorkflowInput,
    earlier: &OpenRun,
) -> Result<Vec<InheritedOption>, Failure> {
    let mut earlier = WorkflowInput::parse(&earlier.workflow, &earlier.input)?;
    let mut parts = Vec::new();
    let is_chosen = |settings: &&AlertSettings| **settings != AlertSettings::default();
    let ours = &mut input.extras_mut().alerts;
    if let Some(theirs) = earlier.extras_mut().alerts.as_ref().filter(is_chosen)
        && ours.as_ref().is_none_or(|given| !is_chosen(&given))
    {
        *ours = Some(theirs.clone());
        parts.push(InheritedOption::Alerts);
    }
    let ours = &mut input.extras_mut().workloads;
    let theirs = &earlier.extras_mut().workloads;
    let given = ours.clone();
    ours.mode = ours.mode.or(theirs.mode.filter(|_| ours.protect.is_empty()));
    if ours.protect.is_empty() {
        ours.protect.clone_from(&theirs.protect);
    }
    if *ours != given {
        parts.push(InheritedOption::Workloads);
    }
    if let Some((ours, theirs)) = input.settings_mut().zip(earlier.settings()) {
        parts.extend(ours.inherit(theirs));
        if parts.contains(&InheritedOption::Probes) {
            refuse_missing_programs(&theirs.probes)?;
        }
        if parts.contains(&InheritedOption::Waves)
            && let Some(waves) = &theirs.canary
        {
            refuse_missing_programs(&waves.probes)?;
        }
    }
    if let (WorkflowInput::Hosted(_, ours), WorkflowInput::Hosted(_, theirs)) =
        (&mut *input, &earlier)
        && let (None, Some(operators)) =
            (ours.options.get(OPERATORS_FIELD), theirs.options.get(OPERATORS_FIELD))
    {
        ours.options.insert(OPERATORS_FIELD.to_owned(), operators.clone());
        parts.push(InheritedOption::Operators);
    }
    let theirs = &earlier.extras_mut().hooks;
    if input.extras_mut().hooks.is_empty() && !theirs.is_empty() {
        refuse_bad_hooks(theirs)?;
        input.extras_mut().hooks.clone_from(theirs);
        parts.push(InheritedOption::Hooks);
    }
    if let (WorkflowInput::Hosted(_, ours), WorkflowInput::Hosted(_, theirs)) = (input, &earlier)
        && let (None, Some(probes)) =
            (ours.options.get(PROBES_FIELD), theirs.options.get(PROBES_FIELD))
    {
        let read = HealthProbes::deserialize(probes);
        refuse_missing_programs(&read.map_err(|error| Failure::usage(error.to_string(), ""))?)?;
        ours.options.insert(PROBES_FIELD.to_owned(), probes.clone());
        parts.push(InheritedOption::Probes);
    }
    Ok(parts)
}
