//! A form with something entered.

use std::ops::Deref;

use serde_json::{Value, json};
use windlass_engine::RunId;

use super::StageKind;
use super::stage::FormStage;
use crate::browser::support::assert_not_reloaded;

/// Resolves after a live update that was fetched from now on.
const UPDATE: &str = "
    const once = () => new Promise((resolve) => {
        const original = report;
        report = (problem) => { report = original; original(problem); resolve(problem); };
        credit = BURST;
        took = 0;
        changed();
    });
    return isFetching ? once().then(once) : once()";

/// The answer to these forms is the page that they lead to, or a part of it.
const LEADING: [&str; 5] = ["Plan", "Start", "Name", "LogIn", "LogOut"];

/// Where a form is, and what the person chooses in it.
#[derive(Clone, Copy)]
pub(super) struct FormPlace {
    pub(super) stage: StageKind,
    /// Prepares the stage, before the page is opened.
    pub(super) before: fn(&FormStage<'_>),
    pub(super) path: &'static str,
    /// A text in the form's row or card.
    pub(super) near: &'static str,
    pub(super) choice: Option<&'static str>,
    /// A selector for the button that sends it.
    pub(super) button: &'static str,
}

pub(super) struct FormDraft<'a> {
    stage: &'a FormStage<'a>,
    kind: &'a str,
    button: &'a str,
    /// An expression for the form.
    form: String,
    /// What marks the form's events: its text, or the person's name if it has no field.
    pub(super) text: String,
    /// All that it held then.
    entered: Value,
    /// The journal's last record then.
    since: u64,
}

impl<'a> Deref for FormDraft<'a> {
    type Target = FormStage<'a>;

    fn deref(&self) -> &Self::Target {
        self.stage
    }
}

impl<'a> FormDraft<'a> {
    /// Opens the page and the form, and fills that in.
    pub(super) fn new(stage: &'a FormStage<'a>, kind: &'a str, place: FormPlace) -> Self {
        let browser = stage.browser;
        stage.open(place.path);
        let near = stage.complete(place.near);
        let found = format!(
            "[...document.querySelectorAll('form[data-kind={kind}]')]
                .find((it) => (it.closest('li, article') ?? it).textContent.includes('{near}'))"
        );
        let option = place.choice.map(|it| format!("querySelector('[data-name=\"{it}\"]')"));
        let (wanted, choose) =
            option.map_or_default(|it| (format!("?.{it}"), format!("form.{it}.selected = true;")));
        browser.await_true(&format!("{found}{wanted}"));
        stage.drafts.update(|drafts| drafts + 1);
        let text = format!("draft {}.", stage.drafts.get());
        let filled = browser.script(&format!(
            "const form = {found};
             for (const it of document.querySelectorAll('details')) if (it.contains(form)) it.open = true;
             {choose}
             const type = (field, text) => {{
                 field?.focus();
                 return Boolean(field) && document.execCommand('insertText', false, text);
             }};
             type(form.querySelector('[name=token]'), '{}');
             const field = form.querySelector('textarea, input[name=name]');
             return [form.getAttribute('id'), Boolean(field), type(field, '{text}')]",
            stage.served().token()
        ));
        assert_eq!(filled[1], filled[2], "the field takes no text");
        let mut draft = Self {
            stage,
            kind,
            button: place.button,
            form: format!("document.getElementById({})", filled[0]),
            text: if filled[1] == true { text } else { "by: \"ana\"".to_owned() },
            entered: Value::Null,
            since: stage.records().iter().map(|it| it.global).max().unwrap_or(0),
        };
        draft.entered = draft.state()[0].take();
        draft
    }

    /// Another form of the same stage.
    pub(super) fn then(&self, kind: &'a str, place: FormPlace) -> Self {
        Self::new(self.stage, kind, place)
    }

    pub(super) fn script(&self, body: &str) -> Value {
        self.browser.script(&format!("const form = {}; {body}", self.form))
    }

    /// Its entries, whether it is in view, and whether it is marked as out of date.
    fn state(&self) -> Value {
        self.script(
            "const fields = [...form.querySelectorAll('textarea, select, input:not([type=hidden])')];
             const entries = fields.map((it) => it.selectedOptions?.[0].dataset.name ?? it.value);
             return [entries, form.checkVisibility(), !!form.querySelector('.stale')]",
        )
    }

    /// The page must have been updated in place. The login's page is never updated.
    #[track_caller]
    fn update(&self) {
        if self.kind != "LogIn" {
            assert_eq!(self.browser.script(UPDATE), "");
        }
        assert_not_reloaded(self.browser);
    }

    /// After an update, the form is in view with all that was entered.
    #[track_caller]
    pub(super) fn stays(&self, is_stale: bool) -> &Self {
        self.update();
        assert_eq!(self.state(), json!([self.entered, true, is_stale]));
        self
    }

    /// Presses "Show the current state".
    pub(super) fn renew(&self) -> &Self {
        self.script("form.querySelector('[data-release]').click()");
        self.update();
        self
    }

    /// The server must also refuse a form that is out of date and whose button is disabled.
    #[track_caller]
    pub(super) fn send(&self, role: &str, answer: &str) {
        self.script(&format!(
            "document.querySelector('#notice')?.replaceChildren();
             const button = form.querySelector('{}');
             if (button.disabled && form.querySelector('.stale')) form.requestSubmit(button);
             else button.click()",
            self.button
        ));
        self.browser.await_true("typeof sending == 'undefined' || !sending");
        let answer = self.complete(&answer.replace("DRAFT", &self.text));
        if LEADING.contains(&self.kind) {
            self.browser.await_text(&answer);
            return;
        }
        let said = self.browser.script(
            "const notice = document.querySelector('#notice > [role]');
             return [notice?.role, notice?.textContent]",
        );
        let is_it = said[1].as_str().is_some_and(|text| text.contains(&answer));
        assert!(said[0] == role && is_it, "{said}");
    }

    #[track_caller]
    pub(super) fn is_accepted(&self, answer: &str) {
        self.send("status", answer);
        if !LEADING.contains(&self.kind) {
            self.update();
        }
    }

    /// The form is marked, the server refuses it all the same, and no history gets its text.
    #[track_caller]
    pub(super) fn is_refused(&self, answer: &str) {
        self.stays(true).send("alert", answer);
        self.stays(true).left(&[]);
    }

    /// The journal has these events of the form, and no others. Each is given by a part of its
    /// text, and by its run: `RUN`, or a cluster of the fleet.
    #[track_caller]
    pub(super) fn left(&self, expected: &[(&str, &str)]) {
        let run_of = |name: &str| match name {
            "RUN" => self.run(),
            cluster => self.row(cluster)["run"].as_str().unwrap().parse().unwrap(),
        };
        let expected: Vec<(RunId, &str)> = expected.iter().map(|it| (run_of(it.0), it.1)).collect();
        let records = self.records().into_iter().filter(|it| it.global > self.since);
        let events = records.map(|it| (it.run, format!("{:?}", it.event)));
        let found: Vec<_> = events.filter(|(_, it)| it.contains(&self.text)).collect();
        let fits = |(run, event): &(RunId, String), (of, part): &(RunId, &str)| {
            run == of && event.contains(part)
        };
        assert!(
            found.iter().all(|event| expected.iter().any(|it| fits(event, it)))
                && expected.iter().all(|it| found.iter().any(|event| fits(event, it))),
            "{expected:?}: {found:#?}"
        );
    }
}
