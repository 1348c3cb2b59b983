//! The pages before a login: its form, and the step from one of the server's addresses to another.

use axum::response::Response;
use http::StatusCode;
use maud::{DOCTYPE, Html, html};

use super::form::{FormKind, PostForm};
use super::layout::{head, html_response};
use super::{assets, text};

pub(crate) struct LoginForm<'a> {
    pub(crate) problem: Option<&'a str>,
    /// The page that the person wanted.
    pub(crate) next: &'a str,
    /// Whether each token has a name, which no typed one would replace.
    pub(crate) has_names: bool,
    /// Whether the token is the journal's own.
    pub(crate) is_printed: bool,
}

impl LoginForm<'_> {
    pub(crate) fn page(&self, status: StatusCode) -> Response {
        let body = html! {
            h1 { "Log in" }
            @if let Some(problem) = self.problem { p.refusal role="alert" { (text::verbatim(problem)) } }
            label {
                "Token"
                input name="token" type="password" autocomplete="current-password" required autofocus;
            }
            p.muted {
                @if self.is_printed {
                    "It is in the address that the server prints, and in the journal's file serve.token."
                } @else {
                    "You get it from the administrator of this server."
                }
            }
            @if !self.has_names {
                label { "Name" input name="name" autocomplete="username"; }
                p.muted { "Optional. The history records it with your decisions." }
            }
            button.primary { "Log in" }
        };
        let form = PostForm::new(FormKind::LogIn, "/login", "").hidden("next", self.next);
        page(status, &form.around("card", &body))
    }
}

/// The caller adds the header that has a browser follow the link.
pub(crate) fn onward(address: &str) -> Response {
    let body = html! {
        p { "Your login stays at a private address of this server. " a #onward href=(address) { "Go on" } }
        p.muted { "If your browser can't find that name, add it to /etc/hosts for 127.0.0.1." }
    };
    page(StatusCode::OK, &body)
}

fn page(status: StatusCode, body: &Html) -> Response {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head { (head("Log in", "icon.svg")) script defer src=(assets::address("login.js")) {} }
            body {
                main.login {
                    p.brand { img src=(assets::address("icon.svg")) alt=""; "windlass" }
                    (body)
                }
            }
        }
    };
    html_response(status, document)
}
