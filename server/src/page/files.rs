//! The maintenance files: their list, and the page on which one is planned and started.

use std::time::Duration;

use axum::extract::Path;
use axum::response::Response;
use http::StatusCode;
use maud::{Html, html};
use windlass_engine::{Clock as _, OpenRun, SystemClock};
use windlass_history::report::format;
use windlass_history::report::plan::{IRREVERSIBLE, WARNING};
use windlass_runner::{Failure, FailureClass};

use super::answer;
use super::form::{FormKind, PostForm};
use super::glance::StateLabel;
use super::layout::{self, PageContent};
use super::request::{PageRequest, redirect};
use super::text;
use super::times::ClusterTime;
use super::widgets::{self, NAME_WIDTH};
use crate::files::{self, FileAction, FilePlan, FileStage, FileView, PlanConsent};
use crate::params::{FormFields, Params};
use crate::tracker::Tracker;

/// After it, the page follows the job by itself.
const WAIT: Duration = Duration::from_secs(3);

pub(super) async fn list_page(page: PageRequest) -> Response {
    let files = files::list(&page.tracker).await;
    page.respond(files.map(|files| page.render(StatusCode::OK, &list(&page.tracker, &files))))
}

pub(super) async fn file_page(page: PageRequest, Path(id): Path<String>) -> Response {
    let view = files::find(&page.tracker, &id).await;
    page.respond(view.map(|view| page.render(StatusCode::OK, &one(&page.tracker, &view, None))))
}

pub(super) async fn plan_file(
    page: PageRequest,
    Path(id): Path<String>,
    FormFields(form): FormFields,
) -> Response {
    page.respond(submit(&page, &id, FormKind::Plan, &form).await)
}

pub(super) async fn start_file(
    page: PageRequest,
    Path(id): Path<String>,
    FormFields(form): FormFields,
) -> Response {
    page.respond(submit(&page, &id, FormKind::Start, &form).await)
}

async fn submit(
    page: &PageRequest,
    id: &str,
    action: FormKind,
    form: &Params,
) -> Result<Response, Failure> {
    let tracker = &page.tracker;
    let view = files::find(tracker, id).await?;
    let consent = (action == FormKind::Start).then(|| PlanConsent::read(form, &view.file));
    let sent = async {
        refuse_later_run(tracker, &view, form)?;
        files::submit(tracker, &view, consent.transpose()?, WAIT).await
    };
    let failure = match sent.await {
        Ok(None) => return Ok(redirect(&address(&view))),
        Ok(Some(outcome)) => match (outcome.started, &outcome.failure) {
            (Some(run), _) => return Ok(redirect(&format!("/runs/{run}"))),
            (None, Some(failure)) if action == FormKind::Start => failure.clone(),
            (None, _) => return Ok(redirect(&address(&view))),
        },
        Err(failure) => failure,
    };
    let view = files::find(tracker, id).await?;
    let mut shown = one(tracker, &view, Some(form));
    if view.failure() != Some(&failure) {
        shown.notice = answer::refusal(&failure, form, &[]);
    }
    Ok(page.render(layout::status_of(&failure), &shown))
}

/// The value of the field `latest`.
fn latest_run(view: &FileView) -> String {
    let run = view.run.as_ref();
    run.map_or_else(|| "none".to_owned(), |run| run.run.to_string())
}

/// After a colleague's start, a start would only lead to that run, and lose its reason.
fn refuse_later_run(tracker: &Tracker, view: &FileView, form: &Params) -> Result<(), Failure> {
    let is_later = form.get("latest").is_some_and(|it| it != latest_run(view));
    let Some(run) = view.run.as_ref().filter(|_| is_later) else {
        return Ok(());
    };
    let started = tracker.run(run.run)?;
    let message = format!(
        "nothing was changed: {} has started run {:#} since the plan was shown",
        started.watched.view.by, run.run
    );
    let next = "open that run, or plan the file again";
    Err(Failure::new(FailureClass::NeedsPerson, message, next))
}

fn address(view: &FileView) -> String {
    let encoded: String = form_urlencoded::byte_serialize(view.file.id.as_bytes()).collect();
    format!("/files/{}", encoded.replace('+', "%20"))
}

fn title(view: &FileView) -> String {
    let read = view.file.summary.as_ref();
    text::line(read.map_or(&view.file.id, |read| &read.name), NAME_WIDTH)
}

fn subtitle(view: &FileView) -> String {
    let read = view.file.summary.as_ref().ok();
    let both = read.map(|read| format!("{} · {}", view.file.id, read.workflow));
    text::line(&both.unwrap_or_default(), NAME_WIDTH)
}

/// The script fetches a busy page every second.
fn stage(view: &FileView) -> Html {
    let (word, colour) = match view.stage() {
        FileStage::Invalid => ("invalid", "red"),
        FileStage::Unplanned => ("not planned", "grey"),
        FileStage::Planning => ("planning", "blue"),
        FileStage::Failed => ("no plan", "red"),
        FileStage::Blocked => ("blocked", "red"),
        FileStage::Ready => ("ready to start", "violet"),
        FileStage::Starting => ("starting", "blue"),
        FileStage::Open => ("run is open", "blue"),
        FileStage::Changed => ("file has changed", "amber"),
        FileStage::Done => ("nothing to do", "green"),
    };
    html! { span class={ "state " (colour) } data-busy[view.job.is_some()] { (word) } }
}

fn explanation(failure: &Failure) -> Html {
    html! {
        strong { (text::shown(&failure.message)) }
        p { "Next: " (text::shown(&failure.next)) }
    }
}

fn list(tracker: &Tracker, files: &[FileView]) -> PageContent {
    let label = |run: &OpenRun| StateLabel::of_any(tracker, run);
    let body = html! {
        header.heading { h1 { "Files" } }
        @if files.is_empty() {
            section.card.empty { h2 { "There is no maintenance file for your clusters" } }
        } @else {
            ul #files.card.rows {
                @for view in files {
                    li.line {
                        div.who {
                            a href=(address(view)) data-nav { (title(view)) }
                            small { (subtitle(view)) }
                        }
                        (stage(view))
                        p {
                            @if let Some(failure) = view.failure() {
                                (text::shown(&failure.message))
                            } @else if let Some(run) = &view.run {
                                a href={ "/runs/" (run.run) } { (format!("run {:#}", run.run)) }
                                " " (label(run))
                            }
                        }
                    }
                }
            }
        }
    };
    PageContent::new("Files", body)
}

fn one(tracker: &Tracker, view: &FileView, refused: Option<&Params>) -> PageContent {
    let time = ClusterTime::at(SystemClock.now());
    let rights = view.require_operator(tracker.caller());
    let can_plan = rights.is_ok() && view.file.summary.is_ok() && view.job.is_none();
    let is_fresh = view.plan().is_none() && view.stage() != FileStage::Open;
    let body = html! {
        header.heading {
            div.title { h1 { (title(view)) } (stage(view)) p.muted { (subtitle(view)) } }
            @if can_plan {
                (PostForm::new(FormKind::Plan, address(view) + "/plan", "").around("replan", &html! {
                    button.primary[is_fresh] { @if view.last.is_some() { "Plan again" } @else { "Plan" } }
                }))
            }
        }
        @if let Some(job) = &view.job {
            section #job.card role="status" {
                (text::verbatim(&job.by))
                @if job.is_start { " is starting it: the plan is made again and compared" }
                @else { " is planning it" }
                ". This began " (time.age(job.since)) " ago, and goes on if you leave."
            }
        } @else if let Some(failure) = view.failure() {
            section #failure.refusal role="alert" { (explanation(failure)) }
        }
        @if let Some(run) = &view.run {
            section #latest { h2 { "Latest run" } ul #runs.card.rows { (run_line(tracker, run)) } }
        }
        @if let Some((last, plan)) = view.last.as_ref().zip(view.plan()) {
            @let form = PostForm::new(FormKind::Start, address(view) + "/start", "")
                .refilled(refused)
                .hidden("latest", latest_run(view))
                .guarded("The plan", "digest", plan.digest.as_deref().unwrap_or_default());
            (form.around("columns", &html! {
                section {
                    h2 { "Planned by " (text::verbatim(&last.by)) ", " (time.age(last.at)) " ago" }
                    (printed(&plan.text))
                }
                aside.consent {
                    @if let Some(obstacle) = &plan.obstacle {
                        div.obstacle { (explanation(obstacle)) }
                    } @else if plan.digest.is_some() {
                        @if let Err(failure) = &rights {
                            p.muted { (text::shown(&failure.message)) }
                        } @else if let Err(failure) = plan.check_skips(tracker.caller()) {
                            div.obstacle { (explanation(&failure)) }
                        } @else {
                            (consent(tracker, view, plan, &form))
                        }
                    }
                }
            }))
        } @else if view.stage() == FileStage::Unplanned {
            p #hint.muted {
                @match &rights {
                    Ok(()) => "A plan reads the clusters and changes nothing. You start it afterwards.",
                    Err(failure) => (text::shown(&failure.message)),
                }
            }
        }
    };
    PageContent::new(title(view), body)
}

/// The text of `windlass plan`. On a phone each line wraps, and keeps its depth.
fn printed(plan: &str) -> Html {
    let line = |line: &str| {
        let words = line.trim_start();
        let depth = (line.len() - words.len()).div_ceil(2).min(2);
        let is_added = line.starts_with("  + ");
        let is_grave = line.starts_with("  - ") || line.ends_with(IRREVERSIBLE);
        let is_warning = words.starts_with(WARNING);
        html! {
            p.green[is_added].red[is_grave].amber[is_warning] data-depth=(depth) { (line) }
        }
    };
    html! {
        div.card.printed tabindex="0" {
            @for one in text::verbatim(plan).lines() { (line(one)) }
        }
    }
}

fn run_line(tracker: &Tracker, run: &OpenRun) -> Html {
    match tracker.open().iter().find(|open| open.state().run == run.run) {
        Some(open) => widgets::open_line(tracker, open),
        None => widgets::ended_line(tracker, run),
    }
}

fn consent(tracker: &Tracker, view: &FileView, plan: &FilePlan, form: &PostForm<'_>) -> Html {
    let own_reason = view.file.summary.as_ref().ok();
    let own_reason = own_reason.and_then(|read| read.reason.as_deref());
    let gates = text::shown(&plan.approvals.join(", "));
    let is_replace = plan.action == FileAction::Replace;
    html! {
        div.card {
            @if !plan.approvals.is_empty() {
                @if let Some(why) = plan.void_approvals(tracker.caller()) {
                    p.caution {
                        b { "The file's approvals in advance will not count: " }
                        (text::shown(&why)) ". The run will ask at " (gates) "."
                    }
                } @else {
                    p { b { "You also approve these gates in advance: " } (gates) }
                }
            }
            @if plan.action == FileAction::Start && tracker.caller().rule_on(&plan.clusters).applies() {
                p { "The run will change nothing until its plan is approved." }
            }
            @for skip in &plan.skips { p.caution { b { "It undoes a skip: " } (text::shown(skip)) } }
            @if !plan.blocked.is_empty() {
                label.check {
                    input type="checkbox" name="leave_out_blocked" value="true" required
                        checked[form.is_ticked("leave_out_blocked")];
                    "Leave out " (format::count(plan.blocked.len(), "blocked cluster")) ": "
                    (text::line(&plan.blocked.join(", "), 2 * NAME_WIDTH))
                }
            }
            (form.text(tracker.caller(), "reason", own_reason.is_none(), own_reason.map(text::shown).as_deref()))
            button.primary[!is_replace].danger[is_replace] disabled[view.job.is_some()] {
                @if is_replace { "End the run and plan again" }
                @else if plan.action == FileAction::Reschedule { "Change the calendar" }
                @else { "Start this plan" }
            }
        }
    }
}
