//! The first screen: what needs a person, what each cluster is doing, and what is changed.

use std::sync::Arc;

use maud::{Html, html};
use windlass_engine::OpenRun;
use windlass_history::report::explain::explain;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::{change, format};
use windlass_history::run::recorded::is_renewed;
use windlass_history::run::unfinished::Unfinished;

use super::glance::StateLabel;
use super::layout::PageContent;
use super::status_rows::{self, BRIEF};
use super::times::{ClusterTime, clock};
use super::widgets::{self, NAME_WIDTH};
use super::{attention, changes, freezes, logbook, text};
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
    let (waiting, mut others): (Vec<_>, Vec<_>) =
        open.iter().cloned().partition(|run| run.need().is_some());
    let mut waiting = [tracker.unfinished(), waiting].concat();
    // An outage comes first. An unanswered gate uses up the window.
    let is_calm = |run: &TrackedRun| Unfinished::of(&run.watched).is_empty();
    waiting.sort_by_key(|run| (is_calm(run), run.state().open_gates().next().is_none()));
    others.sort_by_key(|run| is_calm(run));
    let mut under_way = others.iter().map(|run| Alarm::of(&run.watched, run.now()));
    let under_way = under_way.find_map(|alarms| alarms.into_iter().next());
    // Such a fleet has no card and is not counted, since the run of its cluster is.
    let (fleets, others): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|run| run.watched.fleet.is_some() && tracker.details(run).need().is_some());
    let ranked = [waiting.as_slice(), &others].concat();
    let (cards, rest) = ranked.split_at(waiting.len().min(CARDS));
    let body = html! {
        (heading(waiting.len(), open.len(), &ended, under_way.as_ref()))
        div #columns.columns {
            div #primary {
                section #needs aria-label="Needs a person" {
                    @for run in cards { (attention::card(tracker, run)) }
                    @if waiting.len() > CARDS {
                        p.more { a href="/runs?state=needs-person" {
                            "and " (waiting.len() - CARDS) " more that need a person"
                        } }
                    }
                    @if !fleets.is_empty() { (clusters(tracker, &fleets)) }
                }
                @if ranked.is_empty() && fleets.is_empty() {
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
            aside #aside { (freezes::without_run(tracker, &open)) (reverts(tracker, &open, &ended)) (recent(tracker)) }
        }
    };
    PageContent::new("Tonight", body)
}

fn heading(waiting: usize, open: usize, ended: &[OpenRun], under_way: Option<&Alarm>) -> Html {
    let left: usize = ended.iter().map(|run| run.held.len()).sum();
    html! {
        header #heading.heading {
            h1 {
                @match (waiting, under_way) {
                    (0, Some(alarm)) => (text::shown(&alarm.text)),
                    (0, None) => "Nothing needs a person",
                    (1, _) => "1 run needs a person",
                    _ => { (waiting) " runs need a person" }
                }
            }
            @if open > 0 { p.muted { (format::count(open, "open run")) } }
            @if left > 0 {
                a.state.red href="#reverts" { (format::count(left, "change")) " left by ended runs" }
            }
        }
    }
}

fn empty_state(has_files: bool) -> Html {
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

fn clusters(tracker: &Tracker, runs: &[Arc<TrackedRun>]) -> Html {
    let row = if runs.len() <= ROOMY { cluster } else { widgets::open_line };
    html! {
        ul.card.rows { @for run in runs.iter().take(LINES) { (row(tracker, run)) } }
        @if runs.len() > LINES {
            p.more { a href="/runs?state=open" { "and " (runs.len() - LINES) " more" } }
        }
    }
}

fn cluster(tracker: &Tracker, run: &TrackedRun) -> Html {
    let time = ClusterTime::of(run);
    // The reason below says what a freeze or a login holds up.
    // A fleet's steps only wait for its clusters, which have lines of their own.
    let is_fleet = run.watched.fleet.is_some();
    let step = widgets::main_step(run).filter(|step| !is_renewed(step) && !is_fleet);
    let details = tracker.details(run);
    let mut why = explain(&details, None).why;
    if let Some(step) = step {
        // The step stands on the line above.
        why = why.replacen(&format!(": {}", step.summary), "", 1);
    }
    html! {
        li.cluster id={ "cluster-" (run.state().run) } {
            header { (widgets::identity(&run.cluster, run.state())) (StateLabel::of_details(&details)) }
            div.doing {
                (changes::alarms(&details))
                @if let Some(step) = step {
                    p.step {
                        span { (text::line(&step.summary, TEXT_WIDTH)) }
                        small { "for " (time.age(step.started_at)) }
                    }
                }
                p.muted { (text::line(&why, TEXT_WIDTH)) }
                @if !is_fleet { (widgets::observations(run, 1)) }
                (status_rows::list(details.rows(&details.progress()), &why, BRIEF))
                (widgets::outlook(run, &time))
            }
        }
    }
}

fn reverts(tracker: &Tracker, open: &[Arc<TrackedRun>], ended: &[OpenRun]) -> Html {
    // No run will revert what an ended one has left, so that comes first.
    let all = ended.iter().chain(open.iter().map(|run| run.state()));
    let runs: Vec<&OpenRun> = all.filter(|state| !state.held.is_empty()).collect();
    html! {
        section #reverts {
            h2 { "Changes in place" }
            @if runs.is_empty() { p.muted { "No temporary changes are in place." } }
            @for state in runs.iter().take(RUNS_WITH_CHANGES) {
                @let cluster = tracker.runner().run_label(state);
                div.held id={ "held-" (state.run) } {
                    p {
                        a href={ "/runs/" (state.run) } { (text::line(&cluster, NAME_WIDTH)) } " "
                        @if state.ended.is_some() { (StateLabel::of_any(tracker, state)) }
                    }
                    @let hints = tracker.runner().hints(state);
                    @let followed = tracker.followed(state.run);
                    @let groups = match &followed {
                        Some(run) => change::groups(&run.watched),
                        None => change::groups_of_ended(state),
                    };
                    (changes::ending(state, &hints))
                    (changes::groups(&groups, &hints, CHANGES_PER_RUN))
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

fn recent(tracker: &Tracker) -> Html {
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
