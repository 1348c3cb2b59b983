//! Prints the runs that lead to a release which one run can't reach, for `plan` and `preflight`.

use std::time::Duration;

use clap::Subcommand as _;
use serde_json::json;
use windlass_apply::procedure::Procedure;
use windlass_cluster::shell;
use windlass_history::local_time;
use windlass_history::report::essentials::rounded;
use windlass_history::report::format;
use windlass_history::report::wrap::wrap;
use windlass_runner::{Failure, Planner, Route, RouteRun, RunEstimate};
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE};

use crate::app::App;
use crate::output::ui::Format;

/// The route words these for each run itself.
const OF_TARGET: [&str; 4] = ["to", "via", "to-image", "channel"];

/// `None` if the workflow needs no route. If the cluster can't be read, its plan has said so.
pub(crate) async fn find(planner: &Planner, workflow: &Procedure) -> Option<Route> {
    let route = planner.route(workflow.input().ok()?, !workflow.names_layered());
    route.await.ok()?
}

/// Prints the route, if there is one, for a plan that was refused.
pub(crate) async fn explain(
    app: &App,
    planner: &Planner,
    workflow: &Procedure,
    failure: Failure,
    follows_output: bool,
) -> Failure {
    match find(planner, workflow).await {
        Some(route) => print(app, &route, "plan", failure, follows_output),
        None => failure,
    }
}

/// Prints a route, and advises `verb` for its first run. A document that was printed before, such as
/// a plan as JSON, stays alone on stdout.
pub(crate) fn print(
    app: &App,
    route: &Route,
    verb: &str,
    failure: Failure,
    follows_output: bool,
) -> Failure {
    let typed: Vec<String> = std::env::args().collect();
    let is_document = app.global.is_markdown() || app.global.is_runbook();
    let width = app.ui.out_width().unwrap_or(usize::MAX);
    let text = app.ui.hints.complete(&text(route, &typed, width));
    let printed = match app.ui.format {
        Format::Table if !is_document => {
            let gap = if follows_output { "\n" } else { "" };
            app.ui.data(&format!("{gap}{text}"))
        }
        Format::Json | Format::Yaml if !follows_output => {
            let mut value = json!(route);
            for (index, run) in route.runs.iter().enumerate() {
                let entry = &mut value["runs"][index];
                let command = command("start", route, index, &typed);
                entry["command"] = json!(app.ui.hints.complete(&command));
                if let Some(RunEstimate { begins, ends, .. }) = &run.estimate {
                    entry["begins_utc"] = json!(begins.map(format::rfc3339));
                    entry["ends_utc"] = json!(ends.map(format::rfc3339));
                }
            }
            app.ui.value(&json!({ "route": value }))
        }
        Format::Table | Format::Json | Format::Yaml => {
            text.lines().for_each(|line| app.ui.info(line));
            Ok(())
        }
    };
    printed.err().unwrap_or(Failure { next: command(verb, route, 0, &typed), ..failure })
}

fn text(route: &Route, typed: &[String], width: usize) -> String {
    let Route { from, to, runs, .. } = route;
    let ends = runs.last().and_then(|run| run.estimate.as_ref()?.ends);
    let ends = ends.map_or_default(|at| format!(", ends about {}", local_time::day(at)));
    let mut lines = vec![format!("route: {} runs from {from} to {to}{ends}", runs.len())];
    for (index, run) in runs.iter().enumerate() {
        lines.push(String::new());
        lines.push(format!("{}. {}", index + 1, run.title));
        let blockers = run.blockers.iter().map(|it| format!("blocked: {it}"));
        for line in run.estimate.iter().flat_map(estimate).chain(blockers) {
            lines.extend(wrap(&format!("   {line}"), width, 2));
        }
        lines.push(format!("   {}", command("start", route, index, typed)));
    }
    lines.push(String::new());
    let closing = "Start and approve each run on its own, once the one before has ended. The later \
         dates are estimates from today's nodes. Not checked yet:";
    lines.extend(wrap(closing, width, 0));
    for line in &route.unchecked {
        lines.extend(wrap(&format!("  - {line}"), width, 2));
    }
    lines.join("\n") + "\n"
}

/// A line with a run's length, and one with its dates.
fn estimate(estimate: &RunEstimate) -> Vec<String> {
    let [p50, p90] = [estimate.p50_seconds, estimate.p90_seconds].map(rounded);
    let windows = match (estimate.window_seconds, estimate.windows) {
        (Some(seconds), _) => {
            let length = format::duration(Duration::from_secs(seconds));
            format!(", needs one window of {length}")
        }
        (None, 0) => String::new(),
        (None, count) => {
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            format!(", in {}", format::count(count, "window"))
        }
    };
    let mut lines = vec![format!("about {p50} (P90 {p90}){windows}")];
    if let Some((begins, ends)) = estimate.begins.zip(estimate.ends) {
        let [begins, ends] = [begins, ends].map(local_time::weekday_moment);
        lines.push(format!("from {begins} to about {ends}"));
    }
    lines
}

fn command(verb: &str, route: &Route, index: usize, typed: &[String]) -> String {
    let RouteRun { words, .. } = &route.runs[index];
    let is_last = index + 1 == route.runs.len();
    let options = carried_options(verb, &words[0], is_last, typed);
    format!("windlass {verb} {}", shell::join(words.iter().chain(options)))
}

/// Those of the typed options that a run of the route takes, with their values.
fn carried_options<'a>(
    verb: &str,
    workflow: &str,
    is_last: bool,
    typed: &'a [String],
) -> Vec<&'a String> {
    let workflows = Procedure::augment_subcommands(clap::Command::new("windlass"));
    let own = workflows.find_subcommand(workflow);
    let is_carried = |name: &str| match name {
        "replica" => true,
        "from" => verb != "start",
        // A risk belongs to a release, and the checks of a migration are others.
        "accept-risk" => is_last,
        "accept-check" => [EUS_UPDATE, CLUSTER_UPDATE].contains(&workflow),
        _ if OF_TARGET.contains(&name) => false,
        _ => own.is_some_and(|own| own.get_arguments().any(|it| it.get_long() == Some(name))),
    };
    // The name of the asked workflow is no value of an option before it.
    let mut asked = typed.iter().position(|it| [EUS_UPDATE, CLUSTER_UPDATE].contains(&it.as_str()));
    let mut carried = Vec::new();
    let mut keeps = false;
    for (index, word) in typed.iter().enumerate() {
        if word.starts_with('-') || asked.take_if(|at| *at == index).is_some() {
            let name = word.strip_prefix("--").and_then(|it| it.split('=').next());
            keeps = name.is_some_and(is_carried);
        }
        if keeps {
            carried.push(word);
        }
    }
    carried
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_run_gets_the_typed_options_that_it_takes() {
        let typed = "windlass plan --from dump eus-update --to 4.18 --via 4.17.9 --windows cal.yaml \
             -o json --prepull --catalog a b --accept-risk Slow --accept-check etcd --reason=CHG-1";
        let typed: Vec<String> = typed.split(' ').map(str::to_owned).collect();
        let update = "--windows cal.yaml --prepull --catalog a b";
        let accepted = "--accept-check etcd --reason=CHG-1";
        for (verb, workflow, is_last, expect) in [
            ("start", "sdn-to-ovn", false, "--windows cal.yaml --reason=CHG-1".to_owned()),
            ("plan", EUS_UPDATE, false, format!("--from dump {update} {accepted}")),
            ("start", CLUSTER_UPDATE, true, format!("{update} --accept-risk Slow {accepted}")),
        ] {
            let carried = carried_options(verb, workflow, is_last, &typed);
            assert_eq!(shell::join(carried), expect, "{workflow}");
        }
    }
}
