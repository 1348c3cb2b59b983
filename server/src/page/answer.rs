//! What the page says after a form: what has happened, or why nothing has.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use maud::{Html, html};
use windlass_cluster::lease::StopKind;
use windlass_engine::{Event, Record};
use windlass_history::report::format::count;
use windlass_history::report::logbook::Logbook;
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_history::run::recorded::is_about_findings;
use windlass_runner::stops::{StopReach, is_pause_of};
use windlass_runner::{Failure, FailureClass};
use windlass_workflows::fleet::ClusterAction;

use super::text;
use super::widgets::NAME_WIDTH;
use crate::params::Params;
use crate::steer::Steering;
use crate::steer::pause::{PauseAnswer, PauseFate};
use crate::tracker::{TrackedRun, Tracker};

/// A confirmation travels in an address. Its seal keeps a link from putting words into the page.
static SEAL: LazyLock<RandomState> = LazyLock::new(RandomState::new);

const CONFIRMATION_WIDTH: usize = 600;
const CONFIRMATION_LINES: usize = 8;

/// How many lines of the history a refusal shows.
const NEWS: usize = 5;
const NEWS_WIDTH: usize = 200;

/// The query that has the next page confirm a form of this run.
pub(super) fn query(run: &TrackedRun, done: &str) -> String {
    let done = format!("{}: {done}", text::line(&run.cluster, NAME_WIDTH));
    let lines = done.lines().map(|it| text::line(it, CONFIRMATION_WIDTH));
    let mut lines: Vec<String> = lines.collect();
    if lines.len() > CONFIRMATION_LINES {
        let more = lines.split_off(CONFIRMATION_LINES).len();
        lines.push(format!("and {more} more"));
    }
    let done = lines.join("\n");
    form_urlencoded::Serializer::new(String::new())
        .append_pair("done", &done)
        .append_pair("seal", &seal(done.trim()))
        .finish()
}

/// A confirmation of several lines has something to heed, so it does not fade.
pub(super) fn toast(query: &Params) -> Html {
    let done = query.get("done");
    let done = done.filter(|done| query.get("seal") == Some(&seal(done)));
    html! {
        @if let Some((first, rest)) = done.and_then(|done| done.split_once('\n')) {
            div.refusal.accepted role="status" {
                strong { (first) }
                @for line in rest.lines() { p { (line) } }
            }
        } @else if let Some(done) = done {
            p.toast role="status" { (done) }
        }
    }
}

fn seal(text: &str) -> String {
    format!("{:x}", SEAL.hash_one(text))
}

/// What an accepted request has achieved, as the run shows it afterwards.
pub(super) async fn confirmation(
    tracker: &Tracker,
    before: &TrackedRun,
    after: &TrackedRun,
    steering: &Steering,
) -> String {
    let approval = |is_it: &dyn Fn(&ApprovalSubject) -> bool| {
        let mut given = after.watched.first_approvals.iter().rev();
        let first = given.find(|first| is_it(&first.subject))?;
        Some(format!("Your approval is recorded. It is {}, so nothing begins yet.", first.tally()))
    };
    let of_gate = |gate: &str, text: &str| {
        if is_about_findings(gate) { text.to_owned() } else { format!("Gate {gate}: {text}") }
    };
    match steering {
        Steering::Approve { gate, .. } | Steering::ApproveAhead { gate, .. } => {
            let whole = || format!("Your approval is recorded.{}", what_holds(after));
            of_gate(gate, &approval(&|it| it.is_of_gate(gate)).unwrap_or_else(whole))
        }
        Steering::Reject { gate, .. } => of_gate(gate, "Your rejection is recorded."),
        Steering::Unpause => match approval(&|it| matches!(it, ApprovalSubject::Pause { .. })) {
            Some(first) => first,
            None => unpause(tracker, before, after).await,
        },
        Steering::Cluster { cluster, action: ClusterAction::Skip, .. } => {
            let rows = tracker.fleet_table(after).into_iter();
            let row = rows.flat_map(|it| it.clusters).find(|it| it.cluster == *cluster);
            let how = row.map_or_default(|row| format!(" {}", row.reason));
            format!("Cluster {cluster} is skipped{how}.")
        }
        Steering::Cluster { cluster, .. } => {
            let subject = ApprovalSubject::Retry { cluster: cluster.clone() };
            match approval(&|it| *it == subject) {
                Some(first) => format!("Retry of cluster {cluster}: {first}"),
                None => format!("Cluster {cluster} is tried again.{}", what_holds(after)),
            }
        }
        Steering::Resume => format!("The run is no longer parked.{}", what_holds(after)),
        Steering::Recheck => "The preflight has been repeated.".to_owned(),
        Steering::Retry { step } => format!("Step {step} is tried again.{}", what_holds(after)),
        Steering::Cancel => "Your cancellation is recorded.".to_owned(),
        Steering::Note { .. } if before.state().ended.is_some() => {
            "Your note is kept beside the history.".to_owned()
        }
        Steering::Note { .. } => "Your note is in the history.".to_owned(),
    }
}

/// The lines that say where a pause has gone, and what goes on in spite of it.
pub(super) fn pause(tracker: &Tracker, sent: &PauseAnswer, after: &TrackedRun) -> Vec<String> {
    let mut goes_on = Vec::from_iter(work_in_pause(&sent.before));
    let mut reached = 0;
    for (run, fate) in &sent.clusters {
        match fate {
            PauseFate::NotAdded(failure) if failure.kind == FailureClass::Unavailable => {
                goes_on.push(format!("{}: {}", run.cluster, failure.message));
            }
            PauseFate::NotAdded(_) => {}
            PauseFate::Recorded | PauseFate::Listed | PauseFate::Queued(_) => reached += 1,
        }
        goes_on.extend(work_in_pause(run).map(|work| format!("{}: {work}", run.cluster)));
    }
    let mut lines = match &sent.fate {
        PauseFate::Recorded if goes_on.is_empty() => {
            vec!["The run is paused, and begins nothing new.".to_owned()]
        }
        PauseFate::Recorded => vec!["Your pause is recorded, but work goes on.".to_owned()],
        PauseFate::Listed => {
            // This copy of the history does not know what the run has started since.
            return vec![
                "Your pause is recorded on the cluster, since the run goes on elsewhere."
                    .to_owned(),
                "Its runner there obeys it. Nodes that have started will finish.".to_owned(),
            ];
        }
        PauseFate::Queued(other) => vec![format!("Your pause is added to that of {}.", other.by)],
        PauseFate::NotAdded(_) => not_added(&tracker.caller().name, after),
    };
    if reached > 0 {
        let runs = count(reached, "run");
        lines[0] = format!("{} Your pause holds {runs} of its clusters.", lines[0]);
    }
    lines.append(&mut goes_on);
    lines
}

fn work_in_pause(run: &TrackedRun) -> Option<String> {
    let reach = StopReach::of(&run.watched, StopKind::Pause);
    let goes_on = !reach.takes_hold && run.state().ended.is_none();
    goes_on.then(|| run.watched.hints.complete(&reach.lines.join(" ")))
}

/// Why a run has taken no pause, and what that means.
fn not_added(person: &str, run: &TrackedRun) -> Vec<String> {
    let state = run.state();
    let noted = "your reason is kept as a note";
    if state.ended.is_some() {
        return vec![
            format!("The run has ended, so {noted}."),
            "To keep other runs from a cluster, freeze it.".to_owned(),
        ];
    }
    let Some(pause) = &state.paused else {
        return vec![
            format!("The run is not paused: another pause has just been lifted, and {noted}."),
            "Pause it again.".to_owned(),
        ];
    };
    if is_pause_of(pause, person) {
        return vec![format!("You have paused the run already, so {noted}.")];
    }
    let (what, then) = if run.watched.fleet.is_some() {
        ("fleet itself", "starts further clusters, unless you freeze them")
    } else {
        ("run", "goes on, unless you freeze its cluster")
    };
    vec![
        format!("The {what} is already paused by {}, so {noted}.", pause.by),
        format!("Once that pause is lifted, it {then}."),
    ]
}

/// The pause of another person waits on the cluster's list, and reaches the history a moment later.
async fn unpause(tracker: &Tracker, before: &TrackedRun, after: &TrackedRun) -> String {
    let lifted = before.state().paused.as_ref();
    let Some(lifted) = lifted.filter(|_| ApprovalSubject::pause(before.state()).is_none()) else {
        return format!("Your approval is recorded.{}", what_holds(after));
    };
    let done = format!("The pause of {} is lifted.", lifted.by);
    match tracker.runner().listed_pauses(&[before.state().run]).await.pop() {
        Some(Ok(pauses)) => match pauses.iter().find(|it| !is_pause_of(lifted, &it.by)) {
            Some(other) => format!("{done} The pause of {} remains.", other.by),
            None => format!("{done}{}", what_holds(after)),
        },
        Some(Err(_)) => format!("{done} The cluster does not say whether another one remains."),
        None => format!("{done}{}", what_holds(after)),
    }
}

/// A further sentence, with its leading space, if the run still can't go on.
fn what_holds(run: &TrackedRun) -> String {
    if let Some(pause) = &run.state().paused {
        format!(" The pause of {} remains.", pause.by)
    } else if run.watched.at(run.now()).freeze().is_some() {
        " The cluster is still frozen.".to_owned()
    } else {
        String::new()
    }
}

/// It repeats the person's text, since the form may be gone from the page.
pub(super) fn refusal(failure: &Failure, form: &Params, news: &[String]) -> Html {
    html! {
        div.refusal role="alert" {
            strong { "Refused: " (text::shown(&failure.message)) }
            @if !news.is_empty() {
                p { "Since the form was shown:" }
                ul.changes { @for line in news { li { (text::line(line, NEWS_WIDTH)) } } }
            }
            p { "Next: " (text::shown(&failure.next)) }
            @if let Some(typed) = form.get("reason").or(form.get("text")) {
                p { "Your text: " (text::verbatim(typed)) }
            }
        }
    }
}

/// The last lines that the run's history has got since a form was shown.
pub(super) fn news(tracker: &Tracker, run: &TrackedRun, form: &Params) -> Vec<String> {
    let shown = form.get("shown").and_then(|seq| seq.parse::<u64>().ok());
    let Some(shown) = shown.filter(|seq| *seq < run.state().next_seq) else {
        return Vec::new();
    };
    // The refusal must be shown also if the history can't be read.
    let records = tracker.records(run.state().run).unwrap_or_default();
    let mut logbook = Logbook::plain();
    let lines = records.iter().filter_map(|record| logbook.line(record));
    let is_news = |Record { seq, event, .. }: &Record| {
        *seq >= shown && !matches!(event, Event::SignalAwaited { .. } | Event::TimerStarted { .. })
    };
    let mut lines: Vec<String> = lines.filter(|it| is_news(it.record)).map(|it| it.text).collect();
    lines.split_off(lines.len().saturating_sub(NEWS))
}
