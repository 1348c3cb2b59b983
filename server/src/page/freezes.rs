//! The freezes of a run's cluster, and the forms that add and lift one. Of all pages, only this one
//! asks the cluster: a history does not know of a freeze after its run has ended.

use http::{Method, StatusCode};
use maud::{Html, html};
use windlass_cluster::lease::Stop;
use windlass_engine::RunId;
use windlass_engine::secrets::scrub;
use windlass_history::run::frozen::frozen_until;
use windlass_runner::Failure;

use super::controls::{denial, text_field};
use super::layout::{self, PageContent, status_of};
use super::text;
use super::times::moment;
use super::widgets::NAME_WIDTH;
use crate::call::{HttpCall, HttpReply, Params};
use crate::steer::freeze::{ClusterFreezes, FreezeAnswer, LENGTHS, freezable, may_freeze};
use crate::tracker::{TrackedRun, Tracker};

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

/// A form with an `id` lifts that freeze. Any other adds one.
pub(super) async fn respond(
    tracker: &Tracker,
    call: &HttpCall,
    run: &str,
) -> Result<HttpReply, Failure> {
    let run = tracker.run(tracker.resolve(run)?)?;
    let id = run.state().run;
    let form = Params::parse(&call.body);
    let is_post = call.method == Method::POST;
    if is_post {
        may_freeze(tracker, &run)?;
    }
    let freezes = ClusterFreezes::of(tracker, &run).await?;
    let answer = match form.get("id") {
        _ if !is_post => None,
        Some(_) => Some(freezes.lift(&form).await),
        None => Some(freezes.add(&form).await),
    };
    let refusal = answer.as_ref().and_then(|it| it.as_ref().err());
    let typed = refusal.and(form.get("reason"));
    // The answer must be shown also if the cluster is gone by now.
    let listed = freezes.list().await;
    let failure = refusal.or(listed.as_ref().err().filter(|_| !is_post));
    let status = failure.map_or(StatusCode::OK, status_of);
    let title = format!("Freezes of {}", text::line(&run.cluster, NAME_WIDTH));
    let allowed = may_freeze(tracker, &run);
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
                    @for freeze in all { (card(id, freeze, allowed.is_ok())) }
                }
                Err(failure) => p.obstacle { (text::shown(&failure.with_next())) },
            }
        }
        @if allowed.is_ok() { (new_freeze(id, typed)) } @else { (denial(&allowed)) }
    };
    let mut content = PageContent::new(title, body);
    content.run = Some(id);
    if let Some(answer) = &answer {
        content.notice = notice(id, answer);
    }
    Ok(layout::page(tracker, call, status, &content))
}

fn address(run: RunId) -> String {
    format!("/runs/{run}/freezes")
}

fn card(run: RunId, freeze: &Stop, may_lift: bool) -> Html {
    let key = &blake3::hash(freeze.id.as_bytes()).to_hex()[..12];
    html! {
        article.card.need.violet id={ "freeze-" (key) } {
            div {
                p.headline { (frozen_until(freeze)) ": " (text::shown(&scrub(&freeze.reason))) }
                p.muted {
                    "by " (text::line(&freeze.by, NAME_WIDTH))
                    @if let Some(since) = freeze.since { ", from " (moment(since.into())) }
                    " · " (text::line(&freeze.id, NAME_WIDTH))
                }
            }
            @if may_lift {
                div.controls {
                    details.control {
                        summary { "Lift" }
                        form.panel method="post" action=(address(run)) autocomplete="off" {
                            p { "Unless something else holds them, runs go on by themselves, and nodes may reboot at once." }
                            input type="hidden" name="id" value=(freeze.id);
                            (text_field("Reason", "reason", None, false))
                            button.primary { "Lift freeze" }
                        }
                    }
                }
            }
        }
    }
}

fn new_freeze(run: RunId, typed: Option<&str>) -> Html {
    html! {
        section #new {
            h2 { "Add a freeze" }
            form.card.answer method="post" action=(address(run)) autocomplete="off" {
                (text_field("Reason", "reason", typed, true))
                label {
                    span { "For" }
                    select name="hours" {
                        option value="" { "until someone lifts it" }
                        @for (hours, words) in LENGTHS { option value=(hours) { (words) } }
                    }
                }
                button.primary { "Freeze cluster" }
            }
        }
    }
}

fn notice(run: RunId, answer: &Result<FreezeAnswer, Failure>) -> Html {
    html! {
        div.refusal.accepted[answer.is_ok()] role="alert" data-address=(address(run)) {
            @match answer {
                Ok(FreezeAnswer { done, warnings }) => {
                    strong { (text::shown(done)) }
                    @for warning in warnings { p { (text::shown(warning)) } }
                }
                Err(failure) => {
                    strong { (text::shown(&failure.message)) }
                    p { "Next: " (text::shown(&failure.next)) }
                }
            }
        }
    }
}
