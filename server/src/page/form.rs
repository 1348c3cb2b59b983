//! The one way to write a form that changes something.
//!
//! A page changes under its reader. So a form's id names its object, and the script never pairs it
//! with the form of another. Its digest stands for what it would do: the script keeps a form that is
//! in use once that differs, and the server refuses it.
//!
//! A reason is typed into a text area, where Enter starts a new line. So no single key submits.

use std::fmt::Display;

use maud::{Html, html};
use windlass_engine::control::text_digest;
use windlass_runner::current_user;

use super::text;
use crate::access::Caller;
use crate::params::Params;

/// A test sends each of these from a browser.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FormKind {
    Gate,
    Ahead,
    Withdraw,
    AheadWave,
    WithdrawWave,
    Recheck,
    Pause,
    Unpause,
    Resume,
    Retry,
    Note,
    Cancel,
    SkipCluster,
    RetryCluster,
    Freeze,
    Lift,
    Plan,
    Start,
    Name,
    LogIn,
    LogOut,
}

pub(super) struct PostForm<'a> {
    kind: FormKind,
    pub(super) id: String,
    action: String,
    /// What has changed if the digest differs, as in `This gate`, and that digest.
    guard: Option<(&'static str, String)>,
    hidden: Vec<(&'static str, String)>,
    /// What was sent with this very form, if the server has refused it.
    refused: Option<&'a Params>,
}

/// One line of a list to choose from.
pub(super) struct FormChoice {
    /// Stays the same while the value changes with the state of its object.
    pub(super) name: String,
    pub(super) value: String,
    pub(super) label: String,
}

impl<'a> PostForm<'a> {
    /// `object` tells it from the other forms of its kind that have this address.
    pub(super) fn new(kind: FormKind, action: impl Into<String>, object: &str) -> Self {
        let action = action.into();
        let key = text_digest(&format!("{action} {object}"));
        Self {
            kind,
            id: format!("{kind:?}-{key}"),
            action,
            guard: None,
            hidden: Vec::new(),
            refused: None,
        }
    }

    /// Shows again what was entered, if the refused form is this one.
    pub(super) fn refilled(mut self, refused: Option<&'a Params>) -> Self {
        self.refused = refused.filter(|sent| sent.get("form") == Some(&self.id));
        self
    }

    pub(super) fn hidden(mut self, name: &'static str, value: impl Display) -> Self {
        self.hidden.push((name, value.to_string()));
        self
    }

    /// Sends the digest in the field `name`.
    pub(super) fn guarded(
        mut self,
        subject: &'static str,
        name: &'static str,
        digest: &str,
    ) -> Self {
        self.guard = Some((subject, digest.to_owned()));
        self.hidden(name, digest)
    }

    pub(super) fn is_refused(&self) -> bool {
        self.refused.is_some()
    }

    pub(super) fn sent(&self, name: &str) -> Option<&'a str> {
        self.refused?.get(name)
    }

    /// A tick accepts what was shown with it, and nothing else.
    pub(super) fn is_ticked(&self, name: &str) -> bool {
        let is_same = |(_, digest): &(_, String)| self.sent("digest") == Some(digest);
        self.sent(name).is_some() && self.guard.as_ref().is_none_or(is_same)
    }

    /// The text area for the field `reason` or `text`. It says under which name the form records.
    pub(super) fn text(
        &self,
        caller: &Caller,
        name: &str,
        required: bool,
        hint: Option<&str>,
    ) -> Html {
        let is_nameless = !caller.is_verified && caller.name == current_user();
        html! {
            label.grow {
                span {
                    (if name == "text" { "Text" } else { "Reason" })
                    ", recorded under the name " (text::verbatim(&caller.name))
                    @if is_nameless { " (click it at the top to change it)" }
                }
                textarea name=(name) rows="1" maxlength="2000" required[required] placeholder=[hint] {
                    (self.sent(name).unwrap_or_default())
                }
            }
        }
    }

    /// A list whose first line sends nothing. `chosen` is the field that has the name of a refused
    /// choice. That stays chosen also if it is gone, since the first line may mean all.
    pub(super) fn options(&self, first: &str, choices: &[FormChoice], chosen: &str) -> Html {
        let gone = self.sent(chosen).filter(|sent| choices.iter().all(|it| it.name != *sent));
        html! {
            option value="" { (first) }
            @if let Some(name) = gone {
                option value=(name) selected { (text::shown(name)) " (no longer offered)" }
            }
            @for FormChoice { name, value, label } in choices {
                option value=(value) data-name=(name) selected[self.sent(chosen) == Some(name)] {
                    (text::shown(label))
                }
            }
        }
    }

    pub(super) fn around(&self, class: &str, body: &Html) -> Html {
        use FormKind::{AheadWave, Gate, Plan, Start};
        let subject = self.guard.as_ref().map(|(subject, _)| subject);
        let digest = self.guard.as_ref().map(|(_, digest)| digest);
        // A person reads these before anything is typed, so the script keeps them while they show.
        let is_question = matches!(self.kind, Gate | AheadWave | Start);
        html! {
            form id=(self.id) class=(class) method="post" action=(self.action)
                autocomplete=[(self.kind != FormKind::LogIn).then_some("off")]
                data-kind=(format!("{:?}", self.kind)) data-digest=[digest] data-subject=[subject]
                data-question[is_question] data-leads[matches!(self.kind, Plan | Start)] {
                input type="hidden" name="form" value=(self.id);
                @for (name, value) in &self.hidden { input type="hidden" name=(name) value=(value); }
                (body)
            }
        }
    }

    /// The form in a panel, behind a button with this label.
    pub(super) fn behind(&self, label: &str, body: &Html) -> Html {
        html! {
            details.control.danger[self.kind == FormKind::Cancel] id={ "open-" (self.id) }
                name="control" open[self.is_refused()] {
                summary { (label) }
                (self.around("panel", body))
            }
        }
    }
}
