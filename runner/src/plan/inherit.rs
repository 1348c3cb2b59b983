//! What a run takes from the earlier run that it continues: windows, probes and waves.

use std::fmt;

use serde::Deserialize as _;
use windlass_activities::alerts::AlertSettings;
use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::pools::PoolChoice;
use windlass_activities::operators::OperatorSettings;
use windlass_activities::update::health::HealthProbes;
use windlass_activities::update::pool::ListPools;
use windlass_activities::update::release::Minor;
use windlass_activities::update::rhel::{FindRhelNodes, RhelNode};
use windlass_activities::windows::Calendar;
use windlass_cluster::HostedName;
use windlass_engine::{Json, OpenRun, RunEnd, RunId};
use windlass_workflows::hosted::config::HostedConfig;
use windlass_workflows::hosted::update::HostedUpdate;
use windlass_workflows::kuryr_to_ovn::KuryrMigration;
use windlass_workflows::{
    HOSTED_CONFIG, HOSTED_UPDATE, KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN, paused_pool,
};

use super::input::{WorkflowInput, refuse_bad_hooks, refuse_missing_programs};
use super::planner::Planner;
use super::survey::Survey;
use crate::failure::Failure;
use crate::journal::{JournalView, left_behind};
use crate::reschedule::calendar_standing;
use crate::runner::{Runner, RunnerFuture};
use crate::watch::is_watch;

pub struct Inheritance {
    pub from: RunId,
    parts: Vec<&'static str>,
    /// What the inherited probes and hooks do on this machine, unless a run that was started here did it too.
    /// Planning already contacts what they name, so ask for consent first.
    pub new_local_use: Vec<String>,
}

impl Inheritance {
    /// Names the parts that [`Self::new_local_use`] comes from.
    pub fn local_parts(&self) -> &'static str {
        if self.parts.contains(&HOOKS) || self.parts.contains(&RHEL) {
            "options"
        } else {
            PROBES
        }
    }
}

impl fmt::Display for Inheritance {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{} of run {:#}",
            self.parts.join(", "),
            self.from
        )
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
            let Some(earlier) = continued_run(&journal, planner, input).await? else {
                return Ok(None);
            };
            let advise = |failure: Failure| Failure {
                message: format!("continuing run {:#}: {}", earlier.run, failure.message),
                next: "give other windows, probes, hooks or waves, or add --no-inherit".to_owned(),
                ..failure
            };
            let given = input.local_use()?.lines();
            let history: Vec<_> = journal.records_of(earlier.run).collect::<Result<_, _>>()?;
            let parts = take_over(input, &earlier, &history).map_err(advise)?;
            if parts.contains(&WINDOWS)
                && let Some(calendar) = input.calendar_mut()
            {
                let first = calendar.first_from(planner.now());
                first.map_err(|error| advise(Failure::usage(error.to_string(), "")))?;
            }
            input.refuse_secrets().map_err(advise)?;
            let mut new_local_use = input.local_use()?.lines();
            new_local_use.retain(|line| !given.contains(line) && !self.was_allowed(line));
            Ok((!parts.is_empty()).then_some(Inheritance {
                from: earlier.run,
                parts,
                new_local_use,
            }))
        })
    }
}

const WINDOWS: &str = "windows";
const PROBES: &str = "probes";
const OPERATORS: &str = "operators";
const HOOKS: &str = "hooks";
const RHEL: &str = "RHEL inventory";
const WAVES: &str = "waves";
const ALERTS: &str = "alert options";

async fn continued_run(
    journal: &JournalView,
    planner: &Planner,
    input: &WorkflowInput,
) -> Result<Option<OpenRun>, Failure> {
    let Planner { cluster, clock, .. } = planner;
    let newest_first = || left_behind(journal, cluster.id()).into_iter().rev();
    let is_migration =
        |run: &OpenRun| [KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN].contains(&run.workflow.as_str());
    Ok(match input {
        WorkflowInput::Eus(_) | WorkflowInput::Cluster(_) if !cluster.left_paused().is_empty() => {
            // A pool that was unpaused by hand has nothing left to continue.
            let pools = Survey { cluster, clock }.read(ListPools {}).await?;
            let is_paused = |name: &str| {
                pools
                    .iter()
                    .any(|pool| pool.paused && pool.name.as_str() == name)
            };
            newest_first().find(|run| {
                run.held
                    .keys()
                    .filter_map(|key| paused_pool(key))
                    .any(is_paused)
            })
        }
        WorkflowInput::Eus(_) | WorkflowInput::Cluster(_) => {
            let runs = journal.runs_on(cluster.id().as_str()).runs;
            let last = runs.into_iter().rfind(|run| !is_watch(run));
            let Some(last) = last.filter(may_have_left_rhel_nodes) else {
                return Ok(None);
            };
            let nodes = Survey { cluster, clock }
                .read(FindRhelNodes::default())
                .await?;
            nodes.iter().any(RhelNode::is_left).then_some(last)
        }
        WorkflowInput::ToOvn(migration)
        | WorkflowInput::ToSdn(migration)
        | WorkflowInput::FromKuryr(KuryrMigration { migration, .. }) => {
            newest_first().find(|run| migration.adopt && is_migration(run))
        }
        WorkflowInput::Hosted(workflow @ (HOSTED_CONFIG | HOSTED_UPDATE), _) => {
            continued_rollout(journal, cluster.id().as_str(), workflow, &input.json()?)
        }
        WorkflowInput::Remove(_)
        | WorkflowInput::Add(_)
        | WorkflowInput::Replace(_)
        | WorkflowInput::Hosted(..)
        | WorkflowInput::Plain(..) => None,
    })
}

fn may_have_left_rhel_nodes(run: &OpenRun) -> bool {
    let input = WorkflowInput::parse(&run.workflow, &run.input).ok();
    matches!(run.ended, Some(RunEnd::Failed(_) | RunEnd::Cancelled(_)))
        && input.is_some_and(|input| {
            input
                .settings()
                .is_some_and(|settings| settings.rhel.is_some())
        })
}

#[derive(PartialEq)]
enum RolloutGoal {
    Minor(Minor),
    Changes(ConfigChanges),
}

fn rollout_of(workflow: &str, input: &Json) -> Option<(HostedName, PoolChoice, RolloutGoal)> {
    if workflow == HOSTED_CONFIG {
        let it: HostedConfig = input.to().ok()?;
        return Some((
            it.settings.cluster,
            it.pools,
            RolloutGoal::Changes(it.changes),
        ));
    }
    let it: HostedUpdate = input.to().ok()?;
    Some((
        it.settings.cluster,
        it.pools,
        RolloutGoal::Minor(it.query.to.minor()),
    ))
}

/// The hosted cluster's last run of this workflow, if it had the same goal, and ended early or left
/// node pools out.
fn continued_rollout(
    journal: &JournalView,
    cluster: &str,
    workflow: &str,
    input: &Json,
) -> Option<OpenRun> {
    let (hosted, _, goal) = rollout_of(workflow, input)?;
    let newest_first = journal.runs_on(cluster).runs.into_iter().rev();
    let mut same = newest_first.filter(|run| run.workflow == workflow);
    let (pools, old_goal, run) = same.find_map(|run| {
        let (name, pools, goal) = rollout_of(workflow, &run.input)?;
        (name == hosted).then_some((pools, goal, run))
    })?;
    let has_left_work = match run.ended.as_ref()? {
        RunEnd::Completed(_) => pools != PoolChoice::All,
        RunEnd::Failed(_) | RunEnd::Cancelled(_) => true,
    };
    (has_left_work && old_goal == goal).then_some(run)
}

/// Returns the names of what it took.
fn take_over(
    input: &mut WorkflowInput,
    earlier: &OpenRun,
    history: &[windlass_engine::Record],
) -> Result<Vec<&'static str>, Failure> {
    let mut earlier = WorkflowInput::parse(&earlier.workflow, &earlier.input)?;
    let mut parts = Vec::new();
    if let Some(theirs) = calendar_standing(history, earlier.calendar_mut().take()).inherited()
        && take_windows(input.calendar_mut(), &theirs)
    {
        parts.push(WINDOWS);
    }
    let is_chosen = |settings: &&AlertSettings| **settings != AlertSettings::default();
    let ours = &mut input.extras_mut().alerts;
    if let Some(theirs) = earlier.extras_mut().alerts.as_ref().filter(is_chosen)
        && ours.as_ref().is_none_or(|given| !is_chosen(&given))
    {
        *ours = Some(theirs.clone());
        parts.push(ALERTS);
    }
    if let Some((ours, theirs)) = input.settings_mut().zip(earlier.settings()) {
        if ours.probes.is_empty() && !theirs.probes.is_empty() {
            refuse_missing_programs(&theirs.probes)?;
            ours.probes.clone_from(&theirs.probes);
            parts.push(PROBES);
        }
        if let (None, Some(waves)) = (&ours.canary, &theirs.canary) {
            refuse_missing_programs(&waves.probes)?;
            ours.canary = Some(waves.clone());
            parts.push(WAVES);
        }
        if ours.etcd_backup.is_none() && theirs.etcd_backup.is_some() {
            ours.etcd_backup.clone_from(&theirs.etcd_backup);
            parts.push("etcd backups");
        }
        if ours.rhel.is_none() && theirs.rhel.iter().any(|it| it.inventory.is_some()) {
            ours.rhel.clone_from(&theirs.rhel);
            parts.push(RHEL);
        }
        if theirs.prepull && !std::mem::replace(&mut ours.prepull, true) {
            parts.push("pre-pull");
        }
        if ours.operators.is_none()
            && theirs
                .operators
                .iter()
                .any(|it| *it != OperatorSettings::default())
        {
            ours.operators.clone_from(&theirs.operators);
            parts.push(OPERATORS);
        }
    }
    if let (WorkflowInput::Hosted(_, ours), WorkflowInput::Hosted(_, theirs)) =
        (&mut *input, &earlier)
        && let (None, Some(operators)) =
            (ours.options.get(OPERATORS), theirs.options.get(OPERATORS))
    {
        ours.options.insert(OPERATORS.to_owned(), operators.clone());
        parts.push(OPERATORS);
    }
    let theirs = &earlier.extras_mut().hooks;
    if input.extras_mut().hooks.is_empty() && !theirs.is_empty() {
        refuse_bad_hooks(theirs)?;
        input.extras_mut().hooks.clone_from(theirs);
        parts.push(HOOKS);
    }
    if let (WorkflowInput::Hosted(_, ours), WorkflowInput::Hosted(_, theirs)) = (input, &earlier)
        && let (None, Some(probes)) = (ours.options.get(PROBES), theirs.options.get(PROBES))
    {
        let read = HealthProbes::deserialize(probes);
        refuse_missing_programs(&read.map_err(|error| Failure::usage(error.to_string(), ""))?)?;
        ours.options.insert(PROBES.to_owned(), probes.clone());
        parts.push(PROBES);
    }
    Ok(parts)
}

/// Blackouts alone, such as those of the config file, name no windows: they are added.
fn take_windows(ours: &mut Option<Calendar>, theirs: &Calendar) -> bool {
    let blackouts = match ours {
        Some(given) if given.has_only_blackouts() => given.blackouts.clone(),
        Some(_) => return false,
        None => Vec::new(),
    };
    let mut calendar = theirs.clone();
    let is_new = |blackout: &_| !theirs.blackouts.contains(blackout);
    calendar
        .blackouts
        .extend(blackouts.into_iter().filter(is_new));
    ours.replace(calendar) != *ours
}
