//! The first screen: what needs a person, what each cluster is doing, and what is left to revert.

use std::sync::Arc;

use maud::{Markup, html};
use windlass_engine::OpenRun;
use windlass_runner::report::explain::explain;
use windlass_runner::report::format;

use super::glance::{StateLabel, needs_person};
use super::layout::PageContent;
use super::text;
use super::times::{ClusterTime, clock};
use super::widgets::{self, NAME_WIDTH};
use super::{attention, logbook};
use crate::tracker::{TrackedRun, Tracker};

// These limits keep the page below 100 KB, however many runs are open.
const CARDS: usize = 4;
/// With more runs than this below the cards, each gets one line.
const ROOMY: usize = 8;
const LINES: usize = 100;
const RUNS_WITH_CHANGES: usize = 5;
const CHANGES_PER_RUN: usize = 5;
const ENDED: usize = 5;
const TEXT_WIDTH: usize = 300;
const EVENT_WIDTH: usize = 160;

pub(super) fn content(tracker: &Tracker) -> PageContent {
    let mut open = tracker.open();
    open.sort_by(|a, b| a.cluster.cmp(&b.cluster));
    let mut ended = tracker.ended();
    ended.sort_by_key(|state| std::cmp::Reverse(state.last_at));
    let (mut waiting, others): (Vec<_>, Vec<_>) =
        open.iter().cloned().partition(|run| needs_person(run));
    // An unanswered gate uses up the window.
    waiting.sort_by_key(|run| run.watched.view.open_gates().next().is_none());
    let ranked = [waiting.as_slice(), &others].concat();
    let (cards, rest) = ranked.split_at(waiting.len().min(CARDS));
    let body = html! {
        (heading(waiting.len(), open.len(), &ended))
        div #columns.columns {
            div #primary {
                section #needs aria-label="Needs a person" {
                    @for run in cards { (attention::card(tracker, run)) }
                    @if waiting.len() > CARDS {
                        p.more { a href="/runs?state=needs-person" {
                            "and " (waiting.len() - CARDS) " more that need a person"
                        } }
                    }
                }
                @if open.is_empty() {
                    (empty_state(tracker.files.is_some()))
                } @else if !rest.is_empty() {
                    section #clusters {
                        h2 { @if cards.is_empty() { "Clusters" } @else { "Other clusters" } }
                        (clusters(tracker, rest))
                    }
                }
                @if !ended.is_empty() {
                    section #ended {
                        h2 { "Recently ended" }
                        ul.card.rows {
                            @for run in ended.iter().take(ENDED) {
                                (widgets::ended_line(tracker, run))
                            }
                        }
                    }
                }
            }
            aside #aside { (reverts(tracker, &open, &ended)) (recent(tracker)) }
        }
    };
    PageContent::new("Tonight", body)
}

fn heading(waiting: usize, open: usize, ended: &[OpenRun]) -> Markup {
    let left: usize = ended.iter().map(|run| run.held.len()).sum();
    html! {
        header #heading.heading {
            h1 {
                @match waiting {
                    0 => "Nothing needs a person",
                    1 => "1 run needs a person",
                    _ => { (waiting) " runs need a person" }
                }
            }
            @if open > 0 { p.muted { (format::count(open, "open run")) } }
            @if left > 0 {
                a.state.red href="#reverts" { (format::count(left, "change")) " to revert by hand" }
            }
        }
    }
}

fn empty_state(has_files: bool) -> Markup {
    html! {
        section #quiet.card.empty {
            h2 { "No run is open" }
            p {
                "Start one " @if has_files { "from a " a href="/files" { "file" } ", or " }
                "in a terminal. It appears here, and this server drives it."
            }
            code.command { "windlass --context CLUSTER start eus-update --to 4.18 --detach" }
            p.muted { code { "windlass start --help" } " lists the workflows." }
        }
    }
}

fn clusters(tracker: &Tracker, runs: &[Arc<TrackedRun>]) -> Markup {
    let row = if runs.len() <= ROOMY {
        cluster
    } else {
        widgets::open_line
    };
    html! {
        ul.card.rows { @for run in runs.iter().take(LINES) { (row(tracker, run)) } }
        @if runs.len() > LINES {
            p.more { a href="/runs?state=open" { "and " (runs.len() - LINES) " more" } }
        }
    }
}

fn cluster(tracker: &Tracker, run: &TrackedRun) -> Markup {
    let time = ClusterTime::of(run);
    let step = widgets::main_step(run);
    let mut why = explain(&tracker.details(run), None).headline;
    if let Some(step) = step {
        // The step stands on the line above.
        why = why.replacen(&format!(": {}", step.summary), "", 1);
    }
    html! {
        li.cluster id={ "cluster-" (run.state().run) } {
            header { (widgets::identity(&run.cluster, run.state())) (StateLabel::of(run)) }
            div.doing {
                @if let Some(step) = step {
                    p.step {
                        span { (text::line(&step.summary, TEXT_WIDTH)) }
                        small { "for " (time.age(step.started_at)) }
                    }
                }
                p.muted { (text::line(&why, TEXT_WIDTH)) }
                (widgets::observations(run, 1))
                (widgets::outlook(run, &time))
            }
        }
    }
}

fn reverts(tracker: &Tracker, open: &[Arc<TrackedRun>], ended: &[OpenRun]) -> Markup {
    // No run will revert what an ended one has left, so that comes first.
    let all = ended.iter().chain(open.iter().map(|run| run.state()));
    let runs: Vec<&OpenRun> = all.filter(|state| !state.held.is_empty()).collect();
    html! {
        section #reverts {
            h2 { "Still to revert" }
            @if runs.is_empty() { p.muted { "No temporary changes are in place." } }
            @for state in runs.iter().take(RUNS_WITH_CHANGES) {
                @let cluster = tracker.runner().run_label(state);
                div.held id={ "held-" (state.run) } {
                    p {
                        a href={ "/runs/" (state.run) } { (text::line(&cluster, NAME_WIDTH)) } " "
                        @if state.ended.is_some() {
                            span.state.red { "ended: revert by hand" }
                        } @else {
                            small { "the run reverts these" }
                        }
                    }
                    @let hints = tracker.runner().hints(state);
                    (widgets::temporary_changes(state, &hints, CHANGES_PER_RUN))
                }
            }
            @if runs.len() > RUNS_WITH_CHANGES {
                p.more { a href="/runs?state=unreverted" {
                    "and " (format::count(runs.len() - RUNS_WITH_CHANGES, "more run"))
                } }
            }
        }
    }
}

fn recent(tracker: &Tracker) -> Markup {
    let lines = tracker.recent();
    html! {
        section #recent {
            h2 { "Latest events" }
            @if lines.is_empty() { p.muted { "Nothing has happened yet." } }
            ol.feed {
                @for line in lines.iter().rev() {
                    li class=(logbook::colour(line.tone)) {
                        small {
                            (clock(line.at)) " · "
                            a href={ "/runs/" (line.run) "/logbook" } {
                                (text::line(&line.cluster, NAME_WIDTH))
                            }
                        }
                        p { (text::line(&line.text, EVENT_WIDTH)) }
                    }
                }
            }
        }
    }
}
