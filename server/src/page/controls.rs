//! The forms that steer a run. Each carries the digest of what was shown with it.
//!
//! A reason is typed into a text area, where Enter starts a new line. So no single key submits.

use maud::{Html, html};
use windlass_cluster::own_secrets::TOKEN_VARIABLE;
use windlass_engine::view::GateView;
use windlass_engine::{CommandId, RunId};
use windlass_history::local_time;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::aftermath::{Stop, what_goes_on};
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::recheck;
use windlass_history::report::run_option::{OptionPurpose, RunOption};
use windlass_history::report::suggestion::Suggestion;
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_history::run::kind::is_watch;
use windlass_history::run::recorded::{PauseCause, is_about_findings, rejection_ends_run};
use windlass_runner::Failure;
use windlass_workflows::fleet::ClusterAction;

use super::times::ClusterTime;
use super::{changes, text, widgets};
use crate::access::{Role, RunRights};
use crate::call::Params;
use crate::steer::state_digest;
use crate::tracker::TrackedRun;

/// A form that is shown again, with what was typed into it.
pub(super) struct RefusedForm<'a> {
    pub(super) action: &'a str,
    pub(super) form: &'a Params,
}

pub(super) struct RunForms<'a> {
    pub(super) run: &'a TrackedRun,
    pub(super) time: &'a ClusterTime,
    /// Whether to return to the first screen afterwards.
    pub(super) from_tonight: bool,
    /// No form is shown that these would refuse.
    pub(super) rights: RunRights<'a>,
    pub(super) refused: Option<&'a RefusedForm<'a>>,
}

/// A button that opens a form.
struct ControlSpec {
    action: &'static str,
    label: &'static str,
    effect: &'static str,
    submit: &'static str,
    needs_text: bool,
}

const PAUSE: ControlSpec = ControlSpec {
    action: "pause",
    label: "Pause",
    effect: "This run begins nothing new.",
    submit: "Pause run",
    needs_text: true,
};
const UNPAUSE: ControlSpec = ControlSpec {
    action: "unpause",
    label: "Unpause",
    effect: "New steps can start again.",
    submit: "Unpause run",
    needs_text: false,
};
const APPROVE_PLAN: ControlSpec = ControlSpec {
    action: "unpause",
    label: "Approve the plan",
    effect: "The run begins, and may disrupt clusters before its first gate. Read its plan first.",
    submit: "Approve",
    needs_text: false,
};
const RESUME: ControlSpec = ControlSpec {
    action: "resume",
    label: "Resume",
    effect: "The run continues from the step that parked it. Fix the cause first.",
    submit: "Resume run",
    needs_text: false,
};
const RETRY: ControlSpec = ControlSpec {
    action: "retry",
    label: "Retry",
    effect: "",
    submit: "Retry step",
    needs_text: true,
};
const NOTE: ControlSpec = ControlSpec {
    action: "note",
    label: "Note",
    effect: "Adds a line to the history, and changes nothing else.",
    submit: "Add note",
    needs_text: true,
};
const CANCEL: ControlSpec = ControlSpec {
    action: "cancel",
    label: "Cancel",
    effect: "Ends the run and reverts what it safely can. This can't be undone.",
    submit: "Cancel run",
    needs_text: false,
};

const END_WATCH: ControlSpec = ControlSpec {
    action: "cancel",
    label: "End watch",
    effect: "Ends this watch, and changes nothing on the cluster: an update goes on.",
    submit: "End watch",
    needs_text: false,
};

const CONTINUE_HELD: ControlSpec = ControlSpec {
    action: "unpause",
    label: "Continue",
    effect: "The run goes on from the restored history, unless its cluster knows more by now. A \
             fleet takes its runs along.",
    submit: "Continue run",
    needs_text: false,
};
const END_HELD: ControlSpec = ControlSpec {
    action: "cancel",
    label: "End",
    effect: "Ends the run, and a fleet's runs too. Nothing is repeated or reverted. Then start or \
             apply it again: the new plan takes the cluster as it is.",
    submit: "End run",
    needs_text: false,
};

const OVERRULE: ControlSpec = ControlSpec {
    action: "unpause",
    label: "Go on anyway",
    effect: "The run goes on from its own last step, and may undo what people have done since.",
    submit: "Unpause run",
    needs_text: false,
};

const SKIP_CLUSTER: ControlSpec = ControlSpec {
    action: "skip",
    label: "Skip a cluster",
    effect: "The fleet leaves it out. Its run is cancelled: only what has started on the cluster goes on.",
    submit: "Skip cluster",
    needs_text: true,
};
const RETRY_CLUSTER: ControlSpec = ControlSpec {
    action: "retry",
    label: "Retry a cluster",
    effect: "Repeats what failed: its run, the wait for it, or the soak time and the check.",
    submit: "Retry cluster",
    needs_text: true,
};

impl RunForms<'_> {
    /// How to fix what blocks the run, and the button for afterwards.
    pub(super) fn check_again(&self) -> Html {
        let watched = &self.run.watched;
        if watched.blockers().is_empty() {
            return Html::default();
        }
        html! {
            @for cure in recheck::remedies(watched.blockers()) {
                p { b { "To fix it: " } (text::shown(&watched.hints.complete(cure))) }
            }
            @if self.rights.note().is_ok() {
                form.answer method="post" action={ "/runs/" (self.id()) "/recheck" } {
                    (self.hidden_fields(None))
                    button.primary { "Check again" }
                }
            }
        }
    }

    /// A gate's whole text, and the form to answer it. Accepting a finding cures nothing, so that
    /// question is folded away.
    pub(super) fn gate(&self, gate: &GateView) -> Html {
        if !is_about_findings(&gate.name) {
            return self.gate_form(gate);
        }
        let is_refused = self
            .refused
            .is_some_and(|it| it.form.get("gate") == Some(&gate.name));
        html! {
            details.ahead id={ "accept-" (self.id()) } open[is_refused] {
                summary { "Or accept it, and go on anyway" }
                (self.gate_form(gate))
            }
        }
    }

    fn gate_form(&self, gate: &GateView) -> Html {
        let run = self.id();
        let digest = gate.digest();
        let key = &blake3::hash(gate.name.as_bytes()).to_hex()[..12];
        let typed = self
            .refused
            .filter(|refused| refused.form.get("gate") == Some(&gate.name))
            .and_then(|refused| refused.form.get("reason"));
        let hints = &self.run.watched.hints;
        let command = Adviser::of(&self.run.watched).next(Suggestion::Approve {
            gate: &gate.name,
            digest: Some(&digest),
        });
        let subject = ApprovalSubject::gate(self.run.state(), &gate.name);
        let approval = self.rights.approve(subject.as_ref());
        html! {
            form.gate id={ "gate-" (run) "-" (key) } method="post" autocomplete="off"
                action={ "/runs/" (run) "/approve" } data-guard="gate" data-digest=(digest) {
                p.muted {
                    @if is_about_findings(&gate.name) { "The run's question" }
                    @else { "Gate " b { (text::shown(&gate.name)) } }
                    @if let Some(at) = gate.opened_at { ", open for " (self.time.age(at)) }
                }
                blockquote { (text::with_links(&local_time::local_times(&hints.complete(&gate.text)))) }
                (widgets::gate_facts(self.run, gate, self.time))
                (stale_notice("This gate has changed or was answered since it was shown."))
                input type="hidden" name="gate" value=(gate.name);
                (self.hidden_fields(Some(&digest)))
                (self.tally(subject.as_ref()))
                (denial(&approval))
                @if self.rights.require(Role::Approver).is_ok() {
                    (answer(self, &gate.name, typed, approval.is_ok()))
                }
                @if !self.rights.rule.applies() {
                    code.command { (text::verbatim(&hints.complete(&command))) }
                }
            }
        }
    }

    /// Commands to paste. Under a rule they are refused without a token, so it says that.
    pub(super) fn commands<'o>(&self, options: impl Iterator<Item = &'o RunOption>) -> Html {
        let options: Vec<&RunOption> = options.collect();
        let steers =
            self.run.state().ended.is_none() && options.iter().any(|it| it.runs_windlass());
        html! {
            (widgets::commands(options.into_iter()))
            @if steers && self.rights.rule.applies() {
                p.muted {
                    "A rule about approvals applies. A command that lets the run go on needs your "
                    "token in " code { (TOKEN_VARIABLE) } ", and the same role as on this page."
                }
            }
        }
    }

    /// How far a question that takes several approvals has come.
    pub(super) fn tally(&self, subject: Option<&ApprovalSubject>) -> Html {
        let given = self.run.watched.first_approvals.iter();
        let given = given.filter(|first| Some(&first.subject) == subject);
        let names: Vec<&str> = given.map(|first| first.by.as_str()).collect();
        // If the starter is unknown, the form shows that in place of a count.
        let needed = self.rights.quorum().map_or(1, |quorum| quorum.needed());
        html! {
            @if subject.is_some() && needed > 1 {
                p.tally {
                    "Approvals: " (names.len()) " of " (needed)
                    @if !names.is_empty() { ": " (text::shown(&names.join(", "))) }
                }
            }
        }
    }

    /// The control that lifts the pause, or why there is none.
    fn unpause(&self) -> Html {
        let state = self.run.state();
        let subject = ApprovalSubject::pause(state);
        let allowed = self.rights.unpause();
        let spec = match PauseCause::of_run(state) {
            Some(PauseCause::PlanUnapproved) => &APPROVE_PLAN,
            Some(PauseCause::Restored { .. }) => &CONTINUE_HELD,
            Some(PauseCause::Overtaken) => &OVERRULE,
            Some(PauseCause::HistoryInDoubt | PauseCause::Person) | None => &UNPAUSE,
        };
        html! {
            (self.tally(subject.as_ref()))
            @if allowed.is_ok() {
                (self.control(spec, None))
            } @else if subject.is_some() {
                (denial(&allowed))
            }
        }
    }

    /// The controls that get a halted or failing run going. `options` are those of `explain`.
    pub(super) fn remedies(&self, options: &[RunOption]) -> Html {
        let state = self.run.state();
        let steps = self.run.watched.at(self.time.now).steps();
        // `explain` offers a retry only where the engine would accept it.
        let retries = steps.iter().filter_map(|step| {
            let retry = OptionPurpose::RetryStep(step.command);
            let option = options.iter().find(|option| option.purpose == retry)?;
            let effect = option.effect.as_ref()?;
            let effect = format!("Step {} ({}): {effect}.", step.command, step.summary);
            Some((step.command, effect))
        });
        let operating = self.rights.require(Role::Operator);
        if let Some(PauseCause::Restored { only_ends }) = PauseCause::of_run(state) {
            return html! {
                @if !only_ends { (self.unpause()) }
                @if operating.is_ok() { (self.control(&END_HELD, None)) } @else { (operator_denial(&operating)) }
            };
        }
        if state.is_overtaken() {
            return html! {
                @if operating.is_ok() { (self.control(&CANCEL, None)) }
                (self.unpause())
            };
        }
        html! {
            @if state.paused.is_some() { (self.unpause()) }
            @if operating.is_ok() {
                @for retry in retries { (self.control(&RETRY, Some(retry))) }
                @if state.parked.is_some() { (self.control(&RESUME, None)) }
            } @else if ApprovalSubject::pause(state).is_none() {
                (operator_denial(&operating))
            }
        }
    }

    /// Every control of an open run.
    pub(super) fn all(&self, options: &[RunOption]) -> Html {
        let state = self.run.state();
        let operates = self.rights.require(Role::Operator).is_ok();
        let is_held = state.awaits_recovery() || state.is_overtaken();
        let cancel = if is_watch(state) { &END_WATCH } else { &CANCEL };
        html! {
            (self.remedies(options))
            // On a watch, this button would seem to pause the update.
            @if operates && state.paused.is_none() && !is_watch(state) { (self.control(&PAUSE, None)) }
            @if self.rights.note().is_ok() { (self.control(&NOTE, None)) }
            @if operates && !state.cancelling && !is_held { (self.control(cancel, None)) }
        }
    }

    /// The controls for one cluster of a fleet.
    pub(super) fn clusters(&self, fleet: &FleetTable) -> Html {
        html! {
            @for first in &self.run.watched.first_approvals {
                @if let ApprovalSubject::Retry { cluster } = &first.subject {
                    p.tally {
                        "Approvals to retry " (text::shown(cluster)) ": " (first.tally()) ": " (text::shown(&first.by))
                    }
                }
            }
            (self.cluster_control(&RETRY_CLUSTER, fleet, ClusterAction::Retry))
            @if self.rights.approve(None).is_ok() {
                (self.cluster_control(&SKIP_CLUSTER, fleet, ClusterAction::Skip))
            }
        }
    }

    /// It carries no digest, because the other clusters keep changing the fleet's state.
    fn cluster_control(
        &self,
        spec: &ControlSpec,
        fleet: &FleetTable,
        action: ClusterAction,
    ) -> Html {
        let may = |name: &str| action == ClusterAction::Skip || self.rights.retry(name).is_ok();
        let allowed =
            || (fleet.clusters.iter()).filter(|row| row.allows(action) && may(&row.cluster));
        if allowed().next().is_none() {
            return Html::default();
        }
        let run = self.id();
        let refused = self.refused.filter(|refused| refused.action == spec.action);
        let typed = refused.and_then(|refused| refused.form.get("reason"));
        html! {
            details.control id={ (spec.action) "-cluster" } name="control" open[refused.is_some()] {
                summary { (spec.label) }
                form.panel method="post" action={ "/runs/" (run) "/" (spec.action) }
                    autocomplete="off" data-guard="state" {
                    p { (spec.effect) }
                    label {
                        span { "Cluster" }
                        select name="cluster" required {
                            option value="" { "Choose…" }
                            @for row in allowed() {
                                option value=(row.cluster) { (text::shown(&row.cluster)) }
                            }
                        }
                    }
                    @if let Some(stop) = changes::stop_of(spec.action) {
                        (changes::aftermath(self.rights.tracker, self.run, stop))
                    }
                    (text_field("Reason", "reason", typed, spec.needs_text))
                    button.primary { (spec.submit) }
                }
            }
        }
    }

    fn control(&self, spec: &ControlSpec, step: Option<(CommandId, String)>) -> Html {
        let run = self.id();
        let is_note = spec.action == NOTE.action;
        let is_final = spec.action == CANCEL.action;
        let (label, field) = if is_note {
            ("Text", "text")
        } else {
            ("Reason", "reason")
        };
        let digest = (!is_note).then(|| state_digest(self.run));
        let refused = self.refused.filter(|refused| refused.action == spec.action);
        let typed = refused.and_then(|refused| refused.form.get(field));
        let (number, effect) = step.map(|(command, effect)| (command.0, effect)).unzip();
        let id = format!("{}-{run}-{}", spec.action, number.unwrap_or_default());
        html! {
            details.control.danger[is_final] id=(id) name="control" open[refused.is_some()] {
                summary { (spec.label) }
                form.panel method="post" action={ "/runs/" (run) "/" (spec.action) }
                    autocomplete="off" data-guard="state" data-digest=[&digest] {
                    p { (text::shown(effect.as_deref().unwrap_or(spec.effect))) }
                    @if [PAUSE.label, CANCEL.label].contains(&spec.label) && self.run.watched.fleet.is_none() {
                        p { "However, " (what_goes_on(&self.run.watched)) "." }
                    }
                    @if [PAUSE.label, UNPAUSE.label].contains(&spec.label) && self.run.watched.fleet.is_some() {
                        p { "That goes for the runs of its clusters too." }
                    }
                    @if let Some(stop) = changes::stop_of(spec.action) {
                        (changes::aftermath(self.rights.tracker, self.run, stop))
                    }
                    (stale_notice("The run has moved on since you started typing."))
                    @if let Some(number) = number {
                        input type="hidden" name="step" value=(number);
                    }
                    (self.hidden_fields(digest.as_deref()))
                    (text_field(label, field, typed, spec.needs_text))
                    button.primary[!is_final].danger[is_final] { (spec.submit) }
                }
            }
        }
    }

    fn hidden_fields(&self, digest: Option<&str>) -> Html {
        html! {
            @if let Some(digest) = digest { input type="hidden" name="digest" value=(digest); }
            @if self.from_tonight { input type="hidden" name="back" value="tonight"; }
        }
    }

    fn id(&self) -> RunId {
        self.run.state().run
    }
}

/// Says why a form is missing.
pub(super) fn denial(allowed: &Result<(), Failure>) -> Html {
    html! {
        @if let Err(refusal) = allowed { p.muted.denied { (text::shown(&refusal.message)) "." } }
    }
}

/// Names the missing forms, since an approver has others beside it.
fn operator_denial(allowed: &Result<(), Failure>) -> Html {
    html! {
        @if let Err(refusal) = allowed {
            p.muted.denied { "You can't pause, retry or end it: " (text::shown(&refusal.message)) "." }
        }
    }
}

fn answer(forms: &RunForms<'_>, gate: &str, typed: Option<&str>, may_approve: bool) -> Html {
    let run = forms.id();
    html! {
        div.answer {
            (text_field("Reason", "reason", typed, false))
            @if may_approve && is_about_findings(gate) {
                button { "Accept" }
            } @else if may_approve {
                button.primary { "Approve" }
            }
            details.control.danger {
                summary { "Reject" }
                div.panel {
                    @if rejection_ends_run(gate) {
                        p {
                            "At most gates, rejecting ends the run. "
                            "For “not tonight”, leave the gate open."
                        }
                        (changes::aftermath(forms.rights.tracker, forms.run, Stop::End))
                    } @else {
                        p { "Rejecting this gate does not end the run." }
                    }
                    button.danger formaction={ "/runs/" (run) "/reject" } { "Confirm rejection" }
                }
            }
        }
    }
}

pub(super) fn text_field(label: &str, name: &str, typed: Option<&str>, required: bool) -> Html {
    html! {
        label.grow {
            span { (label) }
            textarea name=(name) rows="1" maxlength="2000" required[required] {
                (typed.unwrap_or_default())
            }
        }
    }
}

/// The script shows this instead of replacing a form.
pub(super) fn stale_notice(text: &str) -> Html {
    html! {
        p.stale role="alert" hidden {
            (text) " " button type="button" data-release { "Show the current state" }
        }
    }
}
