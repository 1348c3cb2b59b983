//! The forms that steer a run.

use maud::{Html, html};
use windlass_cluster::own_secrets::TOKEN_VARIABLE;
use windlass_engine::view::GateView;
use windlass_engine::{CommandId, RunId};
use windlass_history::report::adviser::Adviser;
use windlass_history::report::aftermath::{Stop, what_goes_on};
use windlass_history::report::fleet::{FleetRow, FleetTable};
use windlass_history::report::run_option::{OptionPurpose, RunOption};
use windlass_history::report::suggestion::Suggestion;
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_history::run::kind::is_watch;
use windlass_history::run::recorded::{PauseCause, is_about_findings, rejection_ends_run};
use windlass_runner::Failure;
use windlass_workflows::fleet::ClusterAction;

use super::form::{FormChoice, FormKind, PostForm};
use super::times::ClusterTime;
use super::{changes, text, widgets};
use crate::access::{Role, RunRights};
use crate::params::Params;
use crate::steer::{cluster_digest, state_digest, takes_notes_after_end};
use crate::tracker::TrackedRun;

pub(super) struct RunForms<'a> {
    pub(super) run: &'a TrackedRun,
    pub(super) time: &'a ClusterTime,
    /// Whether to return to the first screen afterwards.
    pub(super) from_tonight: bool,
    /// No form is shown that these would refuse.
    pub(super) rights: RunRights<'a>,
    /// The fields of a form that the server has refused.
    pub(super) refused: Option<&'a Params>,
}

/// A button that opens a form.
struct ControlSpec {
    kind: FormKind,
    action: &'static str,
    label: &'static str,
    effect: &'static str,
    submit: &'static str,
    needs_text: bool,
}

const PAUSE: ControlSpec = ControlSpec {
    kind: FormKind::Pause,
    action: "pause",
    label: "Pause",
    effect: "This run begins nothing new.",
    submit: "Pause run",
    needs_text: true,
};
const UNPAUSE: ControlSpec = ControlSpec {
    kind: FormKind::Unpause,
    action: "unpause",
    label: "Unpause",
    effect: "Unless something else holds the run, new steps can start again.",
    submit: "Unpause run",
    needs_text: false,
};
const APPROVE_PLAN: ControlSpec = ControlSpec {
    kind: FormKind::Unpause,
    action: "unpause",
    label: "Approve the plan",
    effect: "The run begins, and may disrupt clusters before its first gate. Read its plan first.",
    submit: "Approve",
    needs_text: false,
};
const RESUME: ControlSpec = ControlSpec {
    kind: FormKind::Resume,
    action: "resume",
    label: "Resume",
    effect: "The run continues from the step that parked it. Fix the cause first.",
    submit: "Resume run",
    needs_text: false,
};
const RETRY: ControlSpec = ControlSpec {
    kind: FormKind::Retry,
    action: "retry",
    label: "Retry",
    effect: "",
    submit: "Retry step",
    needs_text: true,
};
const NOTE: ControlSpec = ControlSpec {
    kind: FormKind::Note,
    action: "note",
    label: "Note",
    effect: "Adds a line to the history, and changes nothing else.",
    submit: "Add note",
    needs_text: true,
};
const NOTE_AFTER_END: ControlSpec = ControlSpec {
    effect: "The run has ended, so the note is kept beside its history, and is not signed.",
    ..NOTE
};
const CANCEL: ControlSpec = ControlSpec {
    kind: FormKind::Cancel,
    action: "cancel",
    label: "Cancel",
    effect: "Ends the run and reverts what it safely can. This can't be undone.",
    submit: "Cancel run",
    needs_text: false,
};

const END_WATCH: ControlSpec = ControlSpec {
    kind: FormKind::Cancel,
    action: "cancel",
    label: "End watch",
    effect: "Ends this watch, and changes nothing on the cluster: an update goes on.",
    submit: "End watch",
    needs_text: false,
};

const CONTINUE_HELD: ControlSpec = ControlSpec {
    kind: FormKind::Unpause,
    action: "unpause",
    label: "Continue",
    effect: "The run goes on from the restored history, unless its cluster knows more by now. A \
             fleet takes its runs along.",
    submit: "Continue run",
    needs_text: false,
};
const END_HELD: ControlSpec = ControlSpec {
    kind: FormKind::Cancel,
    action: "cancel",
    label: "End",
    effect: "Ends the run, and a fleet's runs too. Nothing is repeated or reverted. Then start or \
             apply it again: the new plan takes the cluster as it is.",
    submit: "End run",
    needs_text: false,
};

const OVERRULE: ControlSpec = ControlSpec {
    kind: FormKind::Unpause,
    action: "unpause",
    label: "Go on anyway",
    effect: "The run goes on from its own last step, and may undo what people have done since.",
    submit: "Unpause run",
    needs_text: false,
};

const SKIP_CLUSTER: ControlSpec = ControlSpec {
    kind: FormKind::SkipCluster,
    action: "skip",
    label: "Skip a cluster",
    effect: "The fleet leaves it out, and cancels its run, even half-way through an update.",
    submit: "Skip cluster",
    needs_text: true,
};
const RETRY_CLUSTER: ControlSpec = ControlSpec {
    kind: FormKind::RetryCluster,
    action: "retry",
    label: "Retry a cluster",
    effect: "Repeats what failed: its run, the wait for it, or the soak time and the check.",
    submit: "Retry cluster",
    needs_text: true,
};

impl<'a> RunForms<'a> {
    /// A form for this run. The field `shown` lets a refusal tell what has happened since.
    pub(super) fn form(&self, kind: FormKind, action: &str, object: &str) -> PostForm<'a> {
        let form = PostForm::new(kind, format!("/runs/{}/{action}", self.id()), object)
            .refilled(self.refused)
            .hidden("shown", self.run.state().next_seq);
        if self.from_tonight { form.hidden("back", "tonight") } else { form }
    }

    pub(super) fn reason(&self, form: &PostForm<'_>, required: bool) -> Html {
        form.text(self.rights.tracker.caller(), "reason", required, None)
    }

    /// The button for when a person has fixed what blocks the run.
    pub(super) fn check_again(&self) -> Html {
        let watched = &self.run.watched;
        if watched.blockers().is_empty() {
            return Html::default();
        }
        html! {
            @if self.rights.note().is_ok() {
                (self.form(FormKind::Recheck, "recheck", "")
                    .around("answer", &html! { button.primary { "Check again" } }))
            }
        }
    }

    /// A gate's whole text, and the form to answer it. Accepting a finding cures nothing, so that
    /// question is folded away.
    pub(super) fn gate(&self, gate: &GateView) -> Html {
        if !is_about_findings(&gate.name) {
            return self.gate_form(gate);
        }
        let is_refused = self.form(FormKind::Gate, "approve", &gate.name).is_refused();
        html! {
            details.ahead id={ "accept-" (self.id()) } open[is_refused] {
                summary { "Or accept it, and go on anyway" }
                (self.gate_form(gate))
            }
        }
    }

    fn gate_form(&self, gate: &GateView) -> Html {
        let digest = gate.digest();
        let form = self
            .form(FormKind::Gate, "approve", &gate.name)
            .hidden("gate", &gate.name)
            .guarded("This gate", "digest", &digest);
        let hints = &self.run.watched.hints;
        let command = Adviser::of(&self.run.watched)
            .next(Suggestion::Approve { gate: &gate.name, digest: Some(&digest) });
        let subject = ApprovalSubject::gate(self.run.state(), &gate.name);
        let approval = self.rights.approve(subject.as_ref());
        let body = html! {
            (widgets::gate_question(self.run, gate))
            (self.tally(subject.as_ref()))
            (denial(&approval))
            @if self.rights.require(Role::Approver).is_ok() {
                (answer(self, &form, &gate.name, approval.is_ok()))
            }
            @if !self.rights.rule.applies() {
                code.command { (text::verbatim(&hints.complete(&command))) }
            }
        };
        form.around("gate", &body)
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

    /// The only control of a run that has ended.
    pub(super) fn note_after_end(&self) -> Html {
        let is_offered = takes_notes_after_end(self.run) && self.rights.note().is_ok();
        html! { @if is_offered { (self.control(&NOTE_AFTER_END, None)) } }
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

    /// Each choice has a digest of its own, because the other clusters keep changing the fleet.
    fn cluster_control(
        &self,
        spec: &ControlSpec,
        fleet: &FleetTable,
        action: ClusterAction,
    ) -> Html {
        let may = |name: &str| action == ClusterAction::Skip || self.rights.retry(name).is_ok();
        let choice = |row: &FleetRow| FormChoice {
            name: row.cluster.clone(),
            value: format!("{} {}", cluster_digest(self.rights.tracker, row, action), row.cluster),
            label: format!("{} ({})", row.label, row.state.as_str()),
        };
        let rows = fleet.clusters.iter();
        let allowed = rows.filter(|row| row.allows(action) && may(&row.cluster));
        let choices: Vec<FormChoice> = allowed.map(choice).collect();
        if choices.is_empty() {
            return Html::default();
        }
        let form = self.form(spec.kind, spec.action, "");
        let body = html! {
            p { (spec.effect) }
            label {
                span { "Cluster" }
                select name="chosen" required { (form.options("Choose…", &choices, "cluster")) }
            }
            @if let Some(stop) = changes::stop_of(spec.action) {
                (changes::aftermath(self.rights.tracker, self.run, stop, &form))
            }
            (self.reason(&form, spec.needs_text))
            button.primary { (spec.submit) }
        };
        form.behind(spec.label, &body)
    }

    fn control(&self, spec: &ControlSpec, step: Option<(CommandId, String)>) -> Html {
        let watched = &self.run.watched;
        let is_final = spec.kind == FormKind::Cancel;
        let field = if spec.kind == FormKind::Note { "text" } else { "reason" };
        let (number, effect) = step.map(|(command, effect)| (command.0, effect)).unzip();
        let mut form = self.form(spec.kind, spec.action, &number.unwrap_or_default().to_string());
        if let Some(number) = number {
            form = form.hidden("step", number);
        }
        // A busy run is when someone most needs the brake.
        if !matches!(spec.kind, FormKind::Note | FormKind::Pause) {
            form = form.guarded("The run", "digest", &state_digest(self.run));
        }
        let lifted = self.run.state().paused.as_ref();
        let body = html! {
            @if let Some(pause) = lifted.filter(|_| spec.label == UNPAUSE.label) {
                p { "It lifts the pause of " b { (text::shown(&pause.by)) } ": " (text::shown(&pause.reason)) }
            }
            p { (text::shown(effect.as_deref().unwrap_or(spec.effect))) }
            @if [PAUSE.label, CANCEL.label].contains(&spec.label) && watched.fleet.is_none() {
                p { "However, " (what_goes_on(watched)) "." }
            }
            @if [PAUSE.label, UNPAUSE.label].contains(&spec.label) && watched.fleet.is_some() {
                p { "That goes for the runs of its clusters too." }
            }
            @if let Some(stop) = changes::stop_of(spec.action) {
                (changes::aftermath(self.rights.tracker, self.run, stop, &form))
            }
            (form.text(self.rights.tracker.caller(), field, spec.needs_text, None))
            button.primary[!is_final].danger[is_final] { (spec.submit) }
        };
        form.behind(spec.label, &body)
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
            p.muted.denied { "You can't pause or end it, or retry a step: " (text::shown(&refusal.message)) "." }
        }
    }
}

fn answer(forms: &RunForms<'_>, form: &PostForm<'_>, gate: &str, may_approve: bool) -> Html {
    let run = forms.id();
    html! {
        div.answer {
            (forms.reason(form, false))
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
                        (changes::aftermath(forms.rights.tracker, forms.run, Stop::End, form))
                    } @else {
                        p { "Rejecting this gate does not end the run." }
                    }
                    button.danger formaction={ "/runs/" (run) "/reject" } { "Confirm rejection" }
                }
            }
        }
    }
}
