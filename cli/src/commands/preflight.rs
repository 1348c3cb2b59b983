//! `windlass preflight`

use windlass_activities::openshift::recheck::{Obstacle, questions};
use windlass_activities::preflight::{Check, PreflightReport, why_firm};
use windlass_apply::procedure::Procedure;
use windlass_history::report::wrap::wrap;
use windlass_history::report::{format, preflight, recheck};
use windlass_runner::{Failure, FailureClass, JournalView};
use windlass_workflows::local_use_of;

use crate::app::App;
use crate::args::dump::DumpArgs;
use crate::args::inherit::InheritArgs;
use crate::args::replica::PlannedReplicaArgs;
use crate::exit::{Exit, Outcome};
use crate::located::{Located, Purpose};
use crate::output::progress::ReadProgress;
use crate::output::ui::Format;
use crate::route;

/// Check whether a workflow can start on this cluster, and predict how each node drains. Changes
/// nothing; exits with code 1 if a check fails. Without a workflow, it checks the open run's next steps.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    workflow: Option<Procedure>,
    #[command(flatten)]
    dump: DumpArgs,
    #[command(flatten)]
    inherit: InheritArgs,
    #[command(flatten)]
    replica: PlannedReplicaArgs,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let Some(workflow) = &args.workflow else {
        return Box::pin(check_open_run(app, args)).await;
    };
    let (planner, open) = args.dump.planner(app, workflow).await?;
    let (input, inherited) = args.inherit.input(app, &planner, workflow).await?;
    if let Some(inherited) = inherited {
        app.ui.info(&format!("inherits the {inherited}"));
    }
    let reading = ReadProgress::of(planner.cluster(), &app.ui);
    let mut name = input.workflow();
    let mut report = planner.preflight(input).await;
    let is_blocked = report.as_ref().map_or(true, |it| it.blockers().next().is_some());
    let mut route = None;
    if is_blocked && open.is_none() {
        route = route::find(&planner, workflow).await;
    }
    // Without a plan, the checks would judge the cluster as if one run could take it to the target.
    if let Some((route, first)) = route.as_ref().and_then(|it| Some((it, it.first_update()?))) {
        name = first.workflow();
        let of_first = planner.preflight(first.clone()).await;
        report = of_first.map(|it| route.with_refusal(it));
    }
    let mut report = report?;
    drop(reading);
    if let Some(open) = &open {
        open.annotate_checks(&mut report);
    }
    match app.ui.format {
        Format::Table => app.ui.data(&app.ui.hints.complete(&preflight::text(
            name,
            &report,
            app.ui.out_width(),
            app.ui.verbose(),
        )))?,
        Format::Json | Format::Yaml => app.ui.value(&report)?,
    }
    match (blocked(&report), route) {
        (Some(failure), Some(route)) => Err(route::print(app, &route, "preflight", failure, true)),
        (Some(failure), None) => Err(failure),
        (None, _) => Ok(Exit::Done),
    }
}

async fn check_open_run(app: &App, args: &Args) -> Outcome {
    let name_one = "name a workflow; `windlass preflight --help` lists them";
    if args.dump.path(None).is_some() {
        return Err(Failure::usage("a dump has no open run", name_one));
    }
    let located = match Located::find(app, Purpose::View, None, JournalView::only_open).await {
        Err(failure) if failure.kind == FailureClass::NotFound => {
            return Err(Failure::usage("there is no open run to check", name_one));
        }
        Err(failure) if failure.kind == FailureClass::Usage => {
            return Err(Failure::usage(failure.message, "choose a cluster with --context"));
        }
        found => found?,
    };
    located.refuse_ended()?;
    let run = located.run;
    if let Some(other) = located.elsewhere() {
        // Its checks may use the hosts or the cloud that a stranger has named.
        let uses = local_use_of(&other.state.workflow, &other.state.input);
        let source = format!("Run {run:#}, of which this repeats only the checks,");
        args.inherit.local.require(&app.ui, &source, &uses.lines()).await?;
    }
    let report = located.app().runner.recheck(run).await?;
    let verdict = format!("the preflight of run {run:#} {}", recheck::verdict(&report));
    let blockers = &report.found.obstacles;
    match app.ui.format {
        Format::Table => {
            let hints = located.app().hints(run);
            let width = app.ui.out_width().unwrap_or(usize::MAX);
            let remedies =
                recheck::remedies(blockers).into_iter().map(|it| format!("advice: {it}"));
            let mut lines = wrap(&verdict, width, 2);
            let findings = recheck::findings(&report).into_iter();
            for line in findings.chain(remedies).chain(recheck::accepted(&report)) {
                lines.extend(wrap(&format!("  {}", hints.complete(&line)), width, 2));
            }
            app.ui.data(&(lines.join("\n") + "\n"))?;
        }
        Format::Json | Format::Yaml => app.ui.value(&recheck::object(&report))?,
    }
    for node in &report.found.cordoned {
        app.ui.notice(&format!(
            "warning: node {node} is cordoned; until that ends, it takes a slot of its pool, and is \
             not updated"
        ));
    }
    located.print_origin();
    if blockers.is_empty() {
        return Ok(Exit::Done);
    }
    let next = way_past(blockers);
    Err(Failure::new(FailureClass::Failed, "a check failed", next))
}

fn way_past(blockers: &[Obstacle]) -> &'static str {
    if questions(blockers).is_empty() {
        "fix it, then run preflight again"
    } else {
        "fix it, then run preflight again; or accept it when `windlass resume` asks"
    }
}

/// The failed checks, by the names that `--accept-check` takes.
fn blocked(report: &PreflightReport) -> Option<Failure> {
    let mut ids: Vec<&str> = report.blockers().map(|check| check.id.as_str()).collect();
    let mut seen = std::collections::BTreeSet::new();
    ids.retain(|id| seen.insert(*id));
    let message = format!("{} failed: {}", format::count(ids.len(), "check"), ids.join(", "));
    let can_be_accepted =
        |check: &Check| why_firm(&check.id).is_none() && !check.has_firm_finding();
    let next = if report.blockers().any(can_be_accepted) {
        "follow the advice under each, then run preflight again (--accept-check CHECK --reason \
         TEXT accepts one)"
    } else {
        "follow the advice under each, then run preflight again"
    };
    (!ids.is_empty()).then(|| Failure::new(FailureClass::Failed, message, next))
}

#[cfg(test)]
mod tests {
    use windlass_activities::check::FindingKey;

    use super::*;

    #[test]
    fn acceptance_is_offered_only_if_a_gate_will_ask() {
        let degraded = |step: &str, is_firm| Obstacle {
            step: step.to_owned(),
            key: FindingKey::new("operators", "operator insights", "degraded"),
            text: String::new(),
            remedy: None,
            is_firm,
            is_of_partial_read: false,
            since: None,
        };
        let blockers = [degraded("hop-2", true), degraded("pool-worker", false)];
        assert!(!way_past(&blockers).contains("accept"));
        assert!(way_past(&blockers[1..]).contains("accept"));
    }
}
