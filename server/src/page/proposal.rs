//! What a run that waits for the approval of its plan would do, in the few lines of a card.

use std::collections::BTreeSet;

use maud::{Html, html};
use windlass_history::report::format;
use windlass_history::run::labels;
use windlass_workflows::fleet::{FleetInput, FleetMember};

use super::text;
use super::widgets::NAME_WIDTH;
use crate::tracker::TrackedRun;

/// How many clusters are named.
const CLUSTERS: usize = 20;
const LINE_WIDTH: usize = 400;

pub(super) fn summary(run: &TrackedRun) -> Html {
    let state = run.state();
    let fleet = run.watched.fleet.as_ref().map(|it| &*it.progress.input);
    let work = fleet.map_or_else(
        || {
            let from = labels::version(state).map(|from| format!(" from {from}"));
            let to = labels::target(state).map(|to| format!(" to {to}"));
            let releases = from.zip(to).map(|(from, to)| from + &to);
            format!("{}{}", state.workflow, releases.unwrap_or_default())
        },
        work_of,
    );
    html! {
        div.proposal {
            p { b { (text::line(&work, LINE_WIDTH)) } }
            @if let Some(fleet) = fleet { (waves(fleet)) }
            p.muted {
                "Started by " (text::line(&run.watched.view.by, NAME_WIDTH))
                @if let Some(reason) = labels::reason(state) { ": " (text::line(reason, LINE_WIDTH)) }
                ". It has done nothing yet."
            }
            p {
                a href={ "/runs/" (state.run) "/plan" } { "Read the plan" }
                @if let Some(digest) = &run.watched.consent.digest {
                    " " code { (text::line(digest, NAME_WIDTH)) }
                }
            }
        }
    }
}

/// `cluster-update to 4.16.25 on 5 clusters`
fn work_of(fleet: &FleetInput) -> String {
    let forecasts = fleet.members().filter_map(|(_, one)| one.forecast.as_ref());
    let targets: BTreeSet<&str> = forecasts.filter_map(|it| it.to.as_deref()).collect();
    let clusters = format::count(fleet.members().count(), "cluster");
    if targets.is_empty() {
        return format!("{} on {clusters}", fleet.workflow);
    }
    let targets = Vec::from_iter(targets).join(", ");
    format!("{} to {targets} on {clusters}", fleet.workflow)
}

fn waves(fleet: &FleetInput) -> Html {
    let shown: Vec<_> = fleet.members().take(CLUSTERS).collect();
    let more = fleet.members().count() - shown.len();
    let name = |member: &FleetMember| text::line(&member.name, NAME_WIDTH);
    html! {
        ul.evidence {
            @for members in shown.chunk_by(|(one, _), (next, _)| one.name == next.name) {
                @let names: Vec<String> = members.iter().map(|(_, member)| name(member)).collect();
                li { "Wave " (text::line(&members[0].0.name, NAME_WIDTH)) ": " (names.join(", ")) }
            }
            @if more > 0 { li { "and " (format::count(more, "more cluster")) } }
        }
    }
}
