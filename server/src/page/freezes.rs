//! The freezes of a run's cluster, and the forms that add and lift one. Of all pages, only this one
//! waits for the cluster: a history does not know of a freeze after its run has ended.

use std::sync::Arc;

use axum::response::Response;
use http::StatusCode;
use maud::{Html, html};
use windlass_cluster::lease::Stop;
use windlass_engine::RunId;
use windlass_engine::secrets::scrub;
use windlass_history::report::stop::describe;
use windlass_history::run::frozen::frozen_until;
use windlass_runner::Failure;

use super::controls::denial;
use super::form::{FormChoice, FormKind, PostForm};
use super::layout::{PageContent, status_of};
use super::request::PageRequest;
use super::times::moment;
use super::widgets::NAME_WIDTH;
use super::{answer, text};
use crate::access::Caller;
use crate::params::Params;
use crate::steer::freeze::{ClusterFreezes, FreezeAnswer, LENGTHS, may_freeze};
use crate::tracker::{TrackedRun, Tracker, freezable};

/// How many frozen clusters the first screen lists.
const CLUSTERS: usize = 10;
const TEXT_WIDTH: usize = 400;

/// The button in a run's heading.
pub(super) fn link(tracker: &Tracker, run: &TrackedRun) -> Html {
    let state = run.state();
    let label = match run.watched.at(run.now()).freeze() {
        Some(_) => "Lift freeze",
        None if state.ended.is_some() => "Freezes",
        None => "Freeze",
    };
    html! {
        @if freezable(state).is_some() && may_freeze(tracker, run).is_ok() {
            a.button href=(address(state.run)) { (label) }
        }
    }
}

/// What an ended run's history can't know: the freezes that the server has seen on its cluster.
pub(super) fn after_end(tracker: &Tracker, run: &TrackedRun) -> Html {
    let cluster = freezable(run.state()).filter(|_| run.state().ended.is_some());
    html! {
        @for freeze in cluster.map_or_default(|id| seen_on(tracker, id)) {
            p.obstacle.warning { "The cluster is " (freeze) }
        }
    }
}

/// A line for each freeze that the server has seen on a cluster.
pub(super) fn seen_on(tracker: &Tracker, cluster: &str) -> Vec<String> {
    let mut seen = tracker.seen_freezes();
    seen.retain(|it| it.cluster == cluster);
    let freezes = seen.iter().flat_map(|it| &it.freezes);
    freezes.map(described).collect()
}

/// The frozen clusters that have no open run to say so.
pub(super) fn without_run(tracker: &Tracker, open: &[Arc<TrackedRun>]) -> Html {
    let mut seen = tracker.seen_freezes();
    seen.retain(|it| {
        let is_on_it = |run: &Arc<TrackedRun>| freezable(run.state()) == Some(it.cluster.as_str());
        tracker.shows_run(it.run) && !open.iter().any(is_on_it)
    });
    html! {
        @if !seen.is_empty() {
            section #frozen {
                h2 { "Freezes" }
                @for one in seen.iter().take(CLUSTERS) {
                    div.held {
                        p { a href=(address(one.run)) { (text::line(&one.name, NAME_WIDTH)) } }
                        ul.changes { @for freeze in &one.freezes { li { (described(freeze)) } } }
                    }
                }
                @if seen.len() > CLUSTERS { p.more { "and " (seen.len() - CLUSTERS) " more" } }
            }
        }
    }
}

fn described(freeze: &Stop) -> String {
    text::line(&scrub(&describe(freeze)), TEXT_WIDTH)
}

/// Shows the freezes, after acting on the form if one was sent. A form with an `id` lifts that
/// freeze. Any other adds one.
pub(super) async fn respond(
    page: &PageRequest,
    run: &str,
    form: Option<Params>,
) -> Result<Response, Failure> {
    let tracker = &page.tracker;
    let run = tracker.run(tracker.resolve(run)?)?;
    let id = run.state().run;
    let is_post = form.is_some();
    let form = form.unwrap_or_default();
    if is_post {
        may_freeze(tracker, &run)?;
    }
    let freezes = match ClusterFreezes::of(tracker, &run).await {
        Err(failure) if freezable(run.state()).is_none() => return Err(failure),
        reached => reached,
    };
    let answer = match (&freezes, form.get("id")) {
        _ if !is_post => None,
        (Ok(freezes), Some(_)) => Some(freezes.lift(&form).await),
        (Ok(freezes), None) => Some(freezes.add(&form).await),
        (Err(failure), lifted) => {
            let what = lifted.map_or("frozen", |_| "lifted");
            let message = format!("nothing was {what}: {}", failure.message);
            Some(Err(Failure { message, ..failure.clone() }))
        }
    };
    let refusal = answer.as_ref().and_then(|it| it.as_ref().err());
    let refused = refusal.and(Some(&form));
    // The answer must be shown also if the cluster is gone by now.
    let listed = match &freezes {
        Ok(freezes) => freezes.list().await,
        Err(failure) => Err(failure.clone()),
    };
    let failure = refusal.or(listed.as_ref().err().filter(|_| !is_post));
    let status = failure.map_or(StatusCode::OK, status_of);
    let title = format!("Freezes of {}", text::line(&run.cluster, NAME_WIDTH));
    let allowed = may_freeze(tracker, &run);
    let operator = allowed.is_ok().then(|| tracker.caller());
    let body = html! {
        header #heading.heading {
            div.title {
                h1 { (title) }
                p.muted { "A freeze holds new drains, reboots and updates, for the runs of all machines." }
            }
            a.button href={ "/runs/" (id) } { "Back to the run" }
        }
        section #listed {
            @match &listed {
                Ok(all) => {
                    @if all.is_empty() { p.card { "The cluster is not frozen." } }
                    @for freeze in all { (card(id, freeze, operator, refused)) }
                }
                Err(failure) => p.obstacle { (text::shown(&failure.with_next())) },
            }
        }
        @if let Some(caller) = operator { (new_freeze(id, caller, refused)) } @else { (denial(&allowed)) }
    };
    let mut content = PageContent::new(title, body);
    content.run = Some(id);
    if let Some(answer) = &answer {
        content.notice = notice(&run, answer, &form);
    }
    Ok(page.render(status, &content))
}

fn address(run: RunId) -> String {
    format!("/runs/{run}/freezes")
}

fn card(run: RunId, freeze: &Stop, operator: Option<&Caller>, refused: Option<&Params>) -> Html {
    let form = PostForm::new(FormKind::Lift, address(run), &freeze.id)
        .refilled(refused)
        .hidden("id", &freeze.id);
    html! {
        article.card.need.violet id={ "freeze-" (form.id) } {
            div {
                p.headline { (frozen_until(freeze)) ": " (text::shown(&scrub(&freeze.reason))) }
                p.muted {
                    "by " (text::line(&freeze.by, NAME_WIDTH))
                    @if let Some(since) = freeze.since { ", from " (moment(since.into())) }
                    " · " (text::line(&freeze.id, NAME_WIDTH))
                }
            }
            @if let Some(caller) = operator {
                div.controls {
                    (form.behind("Lift", &html! {
                        p { "Unless something else holds them, runs go on by themselves, and nodes may reboot at once." }
                        (form.text(caller, "reason", false, None))
                        button.primary { "Lift freeze" }
                    }))
                }
            }
        }
    }
}

fn new_freeze(run: RunId, caller: &Caller, refused: Option<&Params>) -> Html {
    let form = PostForm::new(FormKind::Freeze, address(run), "").refilled(refused);
    let lengths = LENGTHS.map(|(hours, words)| FormChoice {
        name: hours.to_string(),
        value: hours.to_string(),
        label: words.to_owned(),
    });
    let body = html! {
        (form.text(caller, "reason", true, None))
        label {
            span { "For" }
            select name="hours" { (form.options("until someone lifts it", &lengths, "hours")) }
        }
        button.primary { "Freeze cluster" }
    };
    html! { section #new { h2 { "Add a freeze" } (form.around("card answer", &body)) } }
}

fn notice(run: &TrackedRun, answer: &Result<FreezeAnswer, Failure>, form: &Params) -> Html {
    match answer {
        Ok(FreezeAnswer { done, warnings }) => html! {
            div.refusal.accepted role="status" {
                strong { (text::line(&run.cluster, NAME_WIDTH)) ": " (text::shown(done)) }
                @for warning in warnings { p { (text::shown(warning)) } }
            }
        },
        Err(failure) => answer::refusal(failure, form, &[]),
    }
}
