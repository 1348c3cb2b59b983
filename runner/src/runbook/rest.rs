//! The runbook of an open run. It takes the run from windlass as an adoption does, and finishes it.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::enforce_pause::{DeletePausePolicy, HELD_BY, POLICY};
use windlass_activities::openshift::guard::{GUARDED, HELD, LiftGuard};
use windlass_activities::windows::FindWindow;
use windlass_cluster::lease::{self, LeaseRecord};
use windlass_cluster::views::Lease;
use windlass_cluster::{Cluster, PoolName};
use windlass_engine::control::Refusal;
use windlass_engine::dry_run::{ActivityRequest, DryRunStep, TimedStep};
use windlass_engine::{Event, OpenRun, Record, RunId, WorkflowError};
use windlass_history::report::stop::describe;
use windlass_history::run::labels;
use windlass_workflows::plan::{Draft, draft_rest};
use windlass_workflows::{CATALOGUE, is_guard, options_of, paused_pool};

use super::call::{ActivityUse, oc_for};
use super::document::{Runbook, RunbookStep, ShellLibrary};
use super::known::KnownSoFar;
use super::steps::{assemble, gate};
use super::text::{sh, shown};
use super::{network, update};
use crate::failure::{Failure, FailureClass};
use crate::inspect::workers::offline_registry;
use crate::owner::standing_of;
use crate::plan::draft_failure;
use crate::runner::{Runner, RunnerFuture};
use crate::stops::goal_of;

impl Runner {
    /// The remaining steps of an open run. Reads its cluster, and changes nothing.
    pub fn runbook(&self, run: RunId) -> RunnerFuture<'_, Runbook> {
        Box::pin(async move {
            let first = self.view()?.run(run)?.view.state;
            let id = cluster_of(&first)?;
            let reached = self.reach(Some(id), self.candidates(id)).await?;
            let cluster = &reached.cluster;
            cluster.check_identity(id)?;
            // The lease comes before the history: a runner that adds to that later changes it.
            let lease = self.lease_of(cluster, run).await?;
            let is_driven = self.view()?.workers().await?.of(&first).is_some();
            let history: Vec<Record> = self.view()?.records_of(run).collect::<Result<_, _>>()?;
            let state = OpenRun::fold(&history).unwrap_or(first);
            let past = completed(&history);
            let draft = draft_rest(cluster, &reached.access.settings.clock, &state, history).await;
            let mut runbook = rest(&state, &past, &draft.map_err(draft_failure)?, &lease, cluster);
            let options = options_of(&state.workflow, &state.input);
            if options.is_some_and(|it| it.is_side_by_side()) {
                runbook.add_fact(super::ONE_POOL.to_owned());
            }
            if is_driven {
                let why = "a runner still has this run; stop it, and print the runbook again";
                runbook.blockers.push(why.to_owned());
            }
            Ok(runbook)
        })
    }

    /// Fails if this journal's history of the run is not the newest.
    async fn lease_of(&self, cluster: &Cluster, run: RunId) -> Result<Lease, Failure> {
        let read = cluster.must_get::<Lease>(Some(lease::NAMESPACE), lease::NAME).await;
        let lease = read.map_err(|error| {
            Failure::new(
                FailureClass::Unavailable,
                format!("the cluster's lease can't be read: {error}"),
                format!("retry; if it was deleted, `windlass resume {run:#}` creates it"),
            )
        })?;
        let reading = self.reading_of(cluster, Some(LeaseRecord::of(&lease))).await?;
        match standing_of(run, &self.readable(run), &reading, None).owner_name() {
            Some(who) => Err(Failure::new(
                FailureClass::Busy,
                format!(
                    "run {run:#} was taken over by {who}, so this journal does not know what is left"
                ),
                "continue there; a runbook that has stopped continues with FIRST_STEP",
            )),
            None => Ok(lease),
        }
    }
}

fn cluster_of(state: &OpenRun) -> Result<&str, Failure> {
    let OpenRun { run, workflow, .. } = state;
    if state.ended.is_some() {
        return Err(Refusal::RunEnded { run: *run }.into());
    }
    let is_procedure = CATALOGUE.iter().any(|it| it.name == workflow);
    match state.cluster.as_deref() {
        Some(id) if is_procedure && id != Cluster::NONE => Ok(id),
        Some(_) | None => Err(Failure::usage(
            format!("run {run:#} ({workflow}) changes no cluster itself, so it has no runbook"),
            "name the run of one cluster; `windlass list` shows them",
        )),
    }
}

/// The activities of a history that have succeeded, as a dry run would show them.
fn completed(history: &[Record]) -> Vec<TimedStep> {
    let mut open = BTreeMap::new();
    let mut steps = Vec::new();
    for Record { event, at, .. } in history {
        if let Event::ActivityScheduled {
            command, activity, class, input, summary, approval, ..
        } = event
        {
            let asked = ActivityRequest {
                activity: activity.clone(),
                class: *class,
                input: input.clone(),
                summary: summary.clone(),
                approval: approval.clone(),
            };
            open.insert(command, (asked, *at));
        } else if let Event::ActivityCompleted { command, output, .. }
        | Event::StepMarkedDone { command, output, .. }
        | Event::StepSkipped { command, output, .. } = event
            && let Some((asked, begins)) = open.remove(command)
        {
            let result = Ok(output.clone());
            steps.push(TimedStep {
                what: DryRunStep::Activity { asked, result },
                begins,
                ends: *at,
            });
        }
    }
    steps
}

fn rest(
    state: &OpenRun,
    past: &[TimedStep],
    draft: &Draft,
    lease: &Lease,
    cluster: &Cluster,
) -> Runbook {
    let OpenRun { run, workflow, .. } = state;
    let mut known = KnownSoFar::at_start(draft);
    let mut calendar = options_of(workflow, &state.input).and_then(|it| it.windows);
    for call in past.iter().filter_map(ActivityUse::of) {
        known.learn(&call);
        calendar = call.input::<FindWindow>().map(|it| it.calendar).or(calendar);
    }
    let record = LeaseRecord::of(lease);
    let mut first = vec![gate("take-over", &question(state)), take_over(state, &record)];
    if calendar != draft.options.windows {
        first.push(gate(
            "calendar",
            "The run's calendar was changed. Are the NIGHTS of this runbook approved?",
        ));
    }
    first.extend(lift_policies(state));
    first.extend(known.boots.first().map(|(boots, _)| network::recorded_boots(boots)));
    let mut runbook = assemble(first, known, cluster, &offline_registry());
    runbook.title = format!("the rest of {workflow}");
    runbook.cluster_name = labels::cluster(state).map(str::to_owned);
    runbook.facts.push(format!("run {run}"));
    let goal = goal_of(workflow, &state.input);
    let mut earlier = record.stops().stops.clone();
    earlier.retain(|stop| stop.holds_goal(&goal) && stop.run != Some(*run));
    for stop in &earlier {
        let what = describe(stop);
        runbook.facts.push(format!("warning: stop: {what}; the script goes on all the same"));
    }
    runbook.obey(&goal, Some(*run), &earlier);
    runbook.variables.push(sh!("PRINTED_LEASE={}", traces_of_work(lease, *run)));
    // The run may not have passed its checks yet. Another login may run the script.
    for check in draft.preflight.blockers().filter(|it| it.id != "access") {
        runbook.blockers.push(check.line());
    }
    runbook.libraries.insert(ShellLibrary::TakeOver);
    let end = format!(
        "Done. To end the run in its journal: windlass cancel {run:#} --abandon --reason by-hand"
    );
    let last = match &draft.dry_run.end {
        Ok(_) | Err(WorkflowError::Cancelled) => sh!("echo {}", end),
        Err(error) => sh!("stop {}", shown(&format!("the run would fail here: {error}"))),
    };
    runbook.steps.push(RunbookStep::run([last]).titled("end the run"));
    runbook
}

fn question(state: &OpenRun) -> String {
    let mut lines =
        vec![format!("Finish run {:#} by hand? windlass will not drive it again.", state.run)];
    if let Some(pause) = &state.paused {
        lines.push(format!("{} has paused it: {}", pause.by, pause.reason));
    }
    if state.parked.is_some() {
        lines.push("It is parked. `windlass explain` says why.".to_owned());
    }
    if state.cancelling {
        lines.push("It is cancelled, so these steps only end it.".to_owned());
    }
    if !state.approved.is_empty() {
        let gates: Vec<&str> = state.approved.iter().map(String::as_str).collect();
        lines.push(format!("These approvals still count: {}.", gates.join(", ")));
    }
    lines.join("\n")
}

fn held_pools(state: &OpenRun) -> impl Iterator<Item = PoolName> {
    state.held.keys().filter_map(|key| paused_pool(key)).map(PoolName::new)
}

/// What a runner, or a command for this run, changes on the lease. A new stop changes none of it.
fn traces_of_work(lease: &Lease, run: RunId) -> Value {
    let run = run.to_string();
    let mut marks = lease.metadata.annotations.clone().unwrap_or_default();
    marks.retain(|key, _| key.ends_with(&run) && !key.starts_with(lease::STOP_PREFIX));
    let renewed = lease.spec.renew_time;
    json!({
        "uid": lease.metadata.uid,
        "epoch": lease.spec.lease_transitions,
        "renewed": renewed.map(|at| at.format("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()),
        "marks": marks,
    })
}

/// A dead runner may have left a pool open, and its last write may still open one.
fn take_over(state: &OpenRun, lease: &LeaseRecord) -> RunbookStep {
    let unchanged = sh!("require lease_unchanged");
    let pauses: Vec<String> = held_pools(state).filter_map(|pool| update::pause(&pool)).collect();
    let mut commands = vec![unchanged.clone()];
    if !lease.is_free() {
        commands.extend_from_slice(&pauses);
        commands.extend([sh!("outwait_runner"), unchanged]);
    }
    commands.extend(pauses);
    commands.push(sh!("take_lease {}", lease.given_to_runbook(state.run)));
    let mut step = RunbookStep::run(commands);
    step.done.extend(held_pools(state).map(|pool| sh!("await pool_paused {}", pool)));
    step.titled("take the run from windlass")
        .note("The mark on the lease makes `windlass resume` and `serve` leave the run alone.")
        .no_way_back("the journal will not know what you do")
}

fn lift_policies(state: &OpenRun) -> Option<RunbookStep> {
    let mut requests = Vec::new();
    for key in state.held.keys() {
        if is_guard(key) {
            requests.extend(LiftGuard {}.requests());
        } else if key.strip_prefix("admission-policy/") == Some(POLICY) {
            requests.extend(DeletePausePolicy {}.requests());
        }
    }
    if requests.is_empty() {
        return None;
    }
    let mut commands = vec![sh!("require pools_closed")];
    commands.extend(requests.iter().filter_map(|request| oc_for(request)));
    commands.push(sh!("oc annotate machineconfigpools --all {}- {}- {}-", HELD, GUARDED, HELD_BY));
    let step = RunbookStep::run(commands)
        .titled("delete the run's admission policies, with their tickets");
    Some(step.no_way_back("from here on, the pause alone holds a pool"))
}
