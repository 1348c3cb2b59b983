//! What surrounds every page, and the pages that show no run.

use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use maud::{DOCTYPE, Html, html};
use windlass_engine::RunId;
use windlass_runner::{Failure, FailureClass};

use super::assets::{self, VERSION};
use super::form::{FormKind, PostForm};
use super::text;
use crate::access::Caller;
use crate::tracker::Tracker;

const KEYS: [(&str, &str); 6] = [
    ("/", "Search"),
    ("j", "Next item"),
    ("k", "Previous item"),
    ("Enter", "Open the item"),
    ("Esc", "Close, or go up"),
    ("?", "Show these keys"),
];

pub(super) struct PageContent {
    title: String,
    /// The only run whose changes matter to this page.
    pub(super) run: Option<RunId>,
    /// The answer to a form. Live updates leave it alone.
    pub(super) notice: Html,
    body: Html,
}

impl PageContent {
    pub(super) fn new(title: impl Into<String>, body: Html) -> Self {
        Self { title: title.into(), run: None, notice: Html::default(), body }
    }
}

pub(super) fn page(
    tracker: &Tracker,
    path: &str,
    status: StatusCode,
    content: &PageContent,
) -> Response {
    let waiting = tracker.needing_person().len();
    let (title, icon) = match waiting {
        0 => (content.title.clone(), "icon.svg"),
        _ => (format!("({waiting}) {}", content.title), "icon-alert.svg"),
    };
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head { (head(&title, icon)) script defer src=(assets::address("page.js")) {} }
            body data-run=[content.run] data-version=(*VERSION) {
                (top_bar(tracker.caller(), path, waiting, tracker.files.is_some()))
                div #away role="alert" hidden {}
                div #notice { (content.notice) }
                main #main { (journal_trouble(tracker, content)) (content.body) }
                div #keys popover {
                    h2 { "Keys" }
                    dl { @for (key, effect) in KEYS { dt { kbd { (key) } } dd { (effect) } } }
                    p.muted { "No single key approves, rejects or cancels anything." }
                }
            }
        }
    };
    html_response(status, document)
}

pub(super) fn html_response(status: StatusCode, document: Html) -> Response {
    (status, axum::response::Html(document.into_string())).into_response()
}

pub(super) fn status_of(failure: &Failure) -> StatusCode {
    match failure.kind {
        FailureClass::Usage => StatusCode::BAD_REQUEST,
        FailureClass::Forbidden => StatusCode::FORBIDDEN,
        FailureClass::NotFound => StatusCode::NOT_FOUND,
        FailureClass::NeedsPerson | FailureClass::Busy => StatusCode::CONFLICT,
        FailureClass::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        FailureClass::Failed | FailureClass::Damaged => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// A run's own page shows its obstacle by itself.
fn journal_trouble(tracker: &Tracker, content: &PageContent) -> Html {
    let mut damaged = tracker.damaged();
    damaged.retain(|_| content.run.is_none());
    html! {
        @if let Err(outage) = tracker.drivers.refuse_in_outage() {
            p.obstacle.journal role="alert" {
                strong { "Runs can't be steered now: " } (text::shown(&outage.with_next()))
            }
        }
        @for (run, why) in damaged {
            p.obstacle.journal {
                strong { "Run " (format!("{run:#}")) " is damaged: " } (text::shown(&why))
            }
        }
    }
}

pub(super) fn head(title: &str, icon: &str) -> Html {
    html! {
        meta charset="utf-8";
        meta name="viewport" content="width=device-width, initial-scale=1";
        title { (title) " · windlass" }
        link #icon rel="icon" href=(assets::address(icon));
        link rel="stylesheet" href=(assets::address("page.css"));
    }
}

fn top_bar(caller: &Caller, path: &str, waiting: usize, has_files: bool) -> Html {
    let current = |link: &str| (link == path).then_some("page");
    html! {
        header.top {
            a.brand href="/" { img src=(assets::address("icon.svg")) alt=""; span { "windlass" } }
            nav #nav aria-label="Pages" {
                a href="/" aria-current=[current("/")] {
                    "Tonight"
                    @if waiting > 0 { " " span.badge title="Runs that need a person" { (waiting) } }
                }
                a href="/clusters" aria-current=[current("/clusters")] { "Clusters" }
                a href="/runs" aria-current=[current("/runs")] { "Runs" }
                @if has_files { a href="/files" aria-current=[current("/files")] { "Files" } }
            }
            span #pulse hidden { "Live" }
            button #help.quiet type="button" popovertarget="keys" hidden { "Keys" }
            div #user {
                @let name = text::verbatim(&caller.name);
                @if caller.is_verified {
                    span.user { (name) }
                } @else {
                    (PostForm::new(FormKind::Name, "/name", "").behind(&name, &html! {
                        p { "This login is shared. The history records the name that you give it." }
                        label { span { "Your name" } input name="name" required; }
                        button.primary { "Use this name" }
                    }))
                }
                (PostForm::new(FormKind::LogOut, "/logout", "")
                    .around("logout", &html! { button.quiet { "Log out" } }))
            }
        }
    }
}

pub(super) fn failure(failure: &Failure) -> PageContent {
    let body = html! {
        section #error.empty {
            h1 { (text::shown(&failure.message)) }
            p { (text::shown(&failure.next)) }
            p { a href="/runs" { "Show all runs" } }
        }
    };
    PageContent::new("Error", body)
}
