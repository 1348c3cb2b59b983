//! What a run has still to do: every reboot, and the first of its gates and other steps.

use std::time::Duration;

use maud::{Html, html};
use windlass_engine::{Effect, Timestamp};
use windlass_history::report::cause::rough;
use windlass_history::report::forecast::{ExpectedReboots, ExpectedStep, Forecast};
use windlass_history::report::format::count;
use windlass_history::report::progress::ClusterProgress;

use super::text;
use super::times::moment;
use crate::tracker::TrackedRun;

const STEPS: usize = 4;

/// Later reboots are counted.
const REBOOTS: usize = 8;

/// A shorter step has no duration beside it.
const LONG: Duration = Duration::from_secs(120);

struct NextRow {
    at: Timestamp,
    takes: Duration,
    text: String,
    reboots: bool,
}

pub(super) fn section(run: &TrackedRun, progress: &ClusterProgress) -> Html {
    let situation = run.watched.at(run.now());
    let has_times = situation.freeze().is_none_or(|it| it.until.is_some());
    let forecast =
        if has_times { Forecast::of(situation) } else { Forecast::if_lifted_now(situation) };
    let mut reboots = forecast.reboots(&run.watched, progress);
    let later = reboots.split_off(reboots.len().min(REBOOTS));
    let rows = rows(run, &forecast.steps(), &reboots, later.first().map(|it| it.at));
    let later_nodes = later.iter().filter_map(|it| Some(it.nodes.as_ref()?.1));
    html! {
        @if !rows.is_empty() {
            section #next {
                h2 { @if has_times { "Next" } @else { "Next, once the freeze is lifted" } }
                ol.card.rows {
                    @for row in &rows {
                        li.next.timeless[!has_times] {
                            @if has_times { small { (moment(row.at)) } }
                            span.reboots[row.reboots] { (text::shown(&row.text)) }
                            @if row.takes > LONG { small { "about " (rough(row.takes)) } }
                        }
                    }
                    @if !later.is_empty() {
                        li { "and " (count(later_nodes.sum(), "more node")) " in later windows" }
                    }
                }
                @if has_times && forecast.ends().is_some() {
                    p.more {
                        @if !run.watched.blockers().is_empty() {
                            "These times hold only if the preflight passes by then. "
                        } @else if situation.trouble().is_some() || run.watched.state_at(run.now()).stands_still() {
                            "These times hold only if the run gets going now. "
                        }
                        a href={ "/runs/" (run.state().run) "/timeline" } { "Show all steps" }
                    }
                }
            }
        }
    }
}

fn rows(
    run: &TrackedRun,
    steps: &[ExpectedStep<'_>],
    reboots: &[ExpectedReboots],
    before: Option<Timestamp>,
) -> Vec<NextRow> {
    let matters = |step: &&ExpectedStep<'_>| {
        let planned = step.planned;
        if let Some(gate) = planned.gate.as_ref().filter(|_| planned.is_gate()) {
            return !run.state().approved.contains(gate);
        }
        if reboots.is_empty() {
            return step.takes > LONG || planned.class != Effect::Observe;
        }
        // The rows of the reboots stand for these, and have the times of their windows.
        let is_told = step.is_window_wait || planned.is_hop() || planned.pool.is_some();
        !is_told && step.takes > LONG
    };
    let steps = steps.iter().filter(matters).take(STEPS);
    let steps = steps.filter(|step| before.is_none_or(|before| step.at < before));
    let steps = steps.map(|step| NextRow {
        at: step.at,
        takes: step.takes,
        text: step.planned.summary.clone(),
        reboots: false,
    });
    let reboots = reboots.iter().map(|it| NextRow {
        at: it.at,
        takes: it.takes,
        text: it.summary(),
        reboots: true,
    });
    let mut rows: Vec<NextRow> = steps.chain(reboots).collect();
    rows.sort_by_key(|row| row.at);
    rows
}
