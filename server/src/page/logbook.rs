//! The tab "History", newest first. Like `windlass history`, it has a line for each step that matters.
//! A filter searches all events, and the updates of nodes.

use maud::{Html, html};
use windlass_engine::Effect::Observe;
use windlass_engine::{CommandId, Event, Record, RunId};
use windlass_history::report::cluster_history::{ClusterHistory, NodeUpdate};
use windlass_history::report::format;
use windlass_history::report::logbook::{HistoryLine, LogFilter, Logbook, Tone, step_of};
use windlass_history::report::rows::lines::step_lines;
use windlass_history::report::rows::short::short_history;
use windlass_history::report::setbacks::Setback;
use windlass_history::report::step::traced_history;
use windlass_history::run::labels;
use windlass_runner::{Failure, is_file_missing, step_detail};

use super::times::{clock, day, moment};
use super::{step, text, widgets};
use crate::params::Params;
use crate::tracker::Tracker;

const PER_PAGE: usize = 200;

const FILTERS: [&str; 3] = ["q", "kind", "step"];

const KINDS: [(&str, &str); 4] = [
    ("all", "every event"),
    ("problems", "problems"),
    ("people", "people and gates"),
    ("changes", "changes to the cluster"),
];

pub(super) fn tab(records: &[Record], query: &Params) -> Result<Html, Failure> {
    let number = widgets::number(query, "step")?;
    let command = number.map(|number| CommandId(u32::try_from(number).unwrap_or(u32::MAX)));
    let opened = command.map(|it| step_detail(records, it)).transpose()?;
    let is_filtered = FILTERS.iter().any(|name| query.get(name).is_some());
    let mut lines = if is_filtered {
        matching(records, command, query)?
    } else {
        short_history(&mut logbook_for(records), records).0
    };
    lines.reverse();
    // An event's number keeps a page in place while the run goes on.
    let until = widgets::number(query, "until")?.unwrap_or(usize::MAX);
    let seq = |line: &HistoryLine<'_>| usize::try_from(line.record.seq).unwrap_or(usize::MAX);
    let first = lines.partition_point(|line| seq(line) > until);
    let shown = &lines[first..lines.len().min(first + PER_PAGE)];
    let link = |index: usize| {
        let line = lines.get(index)?;
        Some(widgets::address_with(query, &FILTERS, "until", seq(line)))
    };
    let top = || widgets::address_with(query, &FILTERS, "page", 1);
    let newer = first.checked_sub(PER_PAGE).filter(|index| *index > 0);
    let newer = (first > 0).then(|| newer.and_then(link).unwrap_or_else(top));
    let neighbours = [("Newer", newer), ("Older", link(first + PER_PAGE))];
    let summary = format!("{} of {}", shown.len(), format::count(lines.len(), "line"));
    Ok(html! {
        @if let Some(opened) = &opened { (step::card(opened)) }
        form #filters.filters role="search" {
            (widgets::search_field(query))
            (widgets::select_with("main steps", "Show", "kind", query, &KINDS))
            @if query.get("step").is_some() {
                label { span { "Step" } input name="step" size="4" value=[query.get("step")]; }
            }
            button { "Filter" }
        }
        @if shown.is_empty() {
            section.card.empty { h2 { "No line matches" } p { a href="logbook" { "Show all" } } }
        } @else {
            (list(shown, true))
            (widgets::pager(&summary, neighbours))
            @if !is_filtered { p { a href="logbook?kind=all" { "Show every event" } } }
        }
    })
}

/// A line for each step, oldest first and without links.
pub(super) fn whole(records: &[Record]) -> Html {
    list(&step_lines(&mut logbook_for(records), records), false)
}

/// These are no part of the history. If they can't be read, the rest of the page still shows.
pub(super) fn notes_after_end(tracker: &Tracker, run: RunId) -> Html {
    html! {
        @match tracker.notes_after_end(run) {
            Ok(notes) => {
                @if !notes.is_empty() {
                    section #later-notes {
                        h2 { "Notes after the end" }
                        ul.card.changes {
                            @for note in &notes {
                                li { (text::shown(&note.text)) " (" (text::shown(&note.by)) ", " (moment(note.at)) ")" }
                            }
                        }
                    }
                }
            }
            Err(failure) => p.obstacle.warning { "Later notes are not shown: " (text::shown(&failure.message)) },
        }
    }
}

fn logbook_for(records: &[Record]) -> Logbook {
    Logbook::plain().with_files(is_file_missing).on_cluster(labels::cluster_in(records))
}

/// The stylesheet's class for a tone.
pub(super) fn colour(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => "plain",
        Tone::Dim => "grey",
        Tone::Good => "green",
        Tone::Bad => "red",
        Tone::Person => "amber",
    }
}

pub(super) fn describe(records: &[Record]) -> Vec<HistoryLine<'_>> {
    let mut logbook = logbook_for(records);
    records.iter().filter_map(|it| logbook.line(it)).collect()
}

fn matching<'a>(
    records: &'a [Record],
    step: Option<CommandId>,
    query: &Params,
) -> Result<Vec<HistoryLine<'a>>, Failure> {
    let kind = widgets::choice(query, "kind", &KINDS)?;
    let words = query.get("q").map(str::to_lowercase);
    let mut lines = describe(records);
    if kind == Some("problems") {
        for setback in Setback::all(records, &ClusterHistory::of(records)) {
            let next = records.iter().find(|it| it.at >= setback.at);
            lines.extend(next.or(records.last()).map(|record| HistoryLine {
                record,
                until: setback.until,
                tone: Tone::Bad,
                text: setback.to_string(),
            }));
        }
    }
    if words.is_some() {
        lines.extend(node_lines(records));
    }
    lines.sort_by_key(|line| line.record.seq);
    lines.retain(|line| {
        let has_words = |words: &String| {
            let text = text::shown(&line.text).to_lowercase();
            words.split_whitespace().all(|word| text.contains(word))
        };
        kind.is_none_or(|kind| is_of_kind(line, kind))
            && (step.is_none() || step_of(&line.record.event) == step)
            && words.as_ref().is_none_or(has_words)
    });
    // An event has one entry, which the address of a page can name.
    lines.dedup_by(|line, first| {
        let is_same = line.record.seq == first.record.seq;
        if is_same {
            first.text = format!("{}\n{}", first.text, line.text);
        }
        is_same
    });
    Ok(lines)
}

/// A line for each update of a node, at the step that began it, or else at its own time.
fn node_lines(records: &[Record]) -> Vec<HistoryLine<'_>> {
    let line = |node: &NodeUpdate| {
        let first = node.moments().next().map(|first| first.at);
        let record = records.iter().find(|record| match node.step {
            Some(_) => step_of(&record.event) == node.step,
            None => Some(record.at) >= first && step_of(&record.event).is_none(),
        });
        let record = record.or(records.last())?;
        let step = node.step.map_or_default(|step| format!("{step} "));
        Some(HistoryLine {
            record,
            until: Some(record.at),
            tone: Tone::Plain,
            text: step + &node.line(),
        })
    };
    traced_history(records).nodes.iter().filter_map(line).collect()
}

fn is_of_kind(line: &HistoryLine<'_>, kind: &str) -> bool {
    let event = &line.record.event;
    let writes = matches!(event, Event::ActivityScheduled { class, .. } if *class != Observe);
    match kind {
        "all" => true,
        "problems" => LogFilter::Failures.keeps(line),
        "people" => LogFilter::People.keeps(line) || matches!(event, Event::GateOpened { .. }),
        _ => writes || matches!(event, Event::ChangeHeld { .. } | Event::ChangeGivenBack { .. }),
    }
}

fn list(lines: &[HistoryLine<'_>], linked: bool) -> Html {
    let days: Vec<String> = lines.iter().map(|line| day(line.record.at)).collect();
    html! {
        ol #log.card.log {
            @for (index, line) in lines.iter().enumerate() {
                @let Record { seq, at, .. } = line.record;
                @if index == 0 || days[index] != days[index - 1] { li.day { (days[index]) } }
                li id={ "event-" (seq) } class=(colour(line.tone)) {
                    @if linked {
                        a href={ "json?from=" (seq) "#events" } data-nav { (clock(*at)) }
                    } @else {
                        (clock(*at))
                    }
                    p { @if linked { (with_step_link(line)) } @else { (text::shown(&line.text)) } }
                }
            }
        }
    }
}

/// The number of the line's step opens that step. A gate's line gets one in front.
fn with_step_link(line: &HistoryLine<'_>) -> Html {
    let shown = text::shown(&line.text);
    let Some(step) = step_of(&line.record.event) else {
        return html! { (shown) };
    };
    let number = format!("{step} ");
    let (before, after) = shown.split_once(&number).unwrap_or(("", &shown));
    html! {
        (before) a href={ "logbook?step=" (step.0) } title="Open this step" { (step) } " " (after)
    }
}
