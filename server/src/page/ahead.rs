//! The planned gates that a run has not reached, and the forms that approve them ahead.

use maud::{Html, html};
use windlass_engine::view::GateView;
use windlass_history::report::forecast::ExpectedStep;
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_history::run::planned_gate::{PlannedGate, is_ahead};
use windlass_runner::approval::{GatesAhead, MemberGates};

use super::controls::{RunForms, denial, text_field};
use super::text;
use super::times::moment;

const GATES: usize = 50;
const STEPS: usize = 200;

pub(super) fn section(forms: &RunForms<'_>, expected: &[ExpectedStep<'_>]) -> Html {
    let watched = &forms.run.watched;
    let state = forms.run.state();
    let ahead = GatesAhead::of(&watched.view, &watched.planned);
    let members = watched.fleet.as_ref().map(|history| MemberGates {
        fleet: state,
        progress: &history.progress,
    });
    let of_members: Vec<PlannedGate> = members.iter().flat_map(MemberGates::undecided).collect();
    let mut undecided = ahead.undecided();
    undecided.extend(&of_members);
    let is_unused =
        |gate: &&GateView| is_ahead(gate) && members.iter().all(|it| it.keeps(&gate.name));
    let approved: Vec<&GateView> = watched.view.gates.iter().filter(is_unused).collect();
    if state.ended.is_some() || state.cancelling || undecided.is_empty() && approved.is_empty() {
        return Html::default();
    }
    html! {
        section #ahead {
            h2 { "Gates to come" }
            ul.card.rows {
                @for gate in approved.iter().take(GATES) {
                    @if let Some(decision) = &gate.decision {
                        li {
                            b { (text::shown(&gate.name)) } " "
                            span.state.green { "approved in advance" }
                            " by " (text::shown(&decision.by))
                        }
                    }
                }
                @for gate in undecided.iter().take(GATES) { (row(forms, gate, expected)) }
            }
            @if undecided.len() > GATES { p.more { "and " (undecided.len() - GATES) " more" } }
        }
    }
}

fn row(forms: &RunForms<'_>, gate: &PlannedGate, expected: &[ExpectedStep<'_>]) -> Html {
    let run = forms.run.state().run;
    let key = &blake3::hash(gate.name.as_bytes()).to_hex()[..12];
    let is_it = |step: &&ExpectedStep<'_>| step.planned.gate.as_ref() == Some(&gate.name);
    let at = expected.iter().find(is_it).map(|step| step.at);
    let is_frozen = forms.run.watched.at(forms.time.now).freeze().is_some();
    let subject = ApprovalSubject::Ahead {
        name: gate.name.clone(),
    };
    let allowed = forms.rights.approve(Some(&subject));
    let refused = forms
        .refused
        .filter(|refused| refused.form.get("gate") == Some(&gate.name));
    let typed = refused.and_then(|refused| refused.form.get("reason"));
    let digest = forms.run.watched.consent.digest.as_deref();
    html! {
        li {
            details.ahead id={ "ahead-" (key) } open[refused.is_some()] {
                summary {
                    b { (text::shown(&gate.name)) }
                    @if let Some(at) = at.or(gate.expected_at.filter(|_| !is_frozen)) { ", expected " (moment(at)) }
                }
                @if gate.allows.is_empty() {
                    p.muted { "The plan has no change between it and the next gate." }
                } @else {
                    p.muted { "By the plan, it allows these changes:" }
                    ul.changes {
                        @for step in gate.allows.iter().take(STEPS) { li { (text::shown(step)) } }
                        @if gate.allows.len() > STEPS {
                            li { "and " (gate.allows.len() - STEPS) " more, on the tab Plan" }
                        }
                    }
                }
                (forms.tally(Some(&subject)))
                (denial(&allowed))
                @if let (Ok(()), Some(digest)) = (&allowed, digest) {
                    form method="post" action={ "/runs/" (run) "/approve" } autocomplete="off"
                        data-guard="state" {
                        p.muted {
                            "It still asks if the run finds something new. "
                            "To take the approval back, pause or cancel the run."
                        }
                        input type="hidden" name="gate" value=(gate.name);
                        input type="hidden" name="ahead" value="true";
                        input type="hidden" name="digest" value=(digest);
                        div.answer {
                            (text_field("Reason", "reason", typed, false))
                            button.primary { "Approve ahead" }
                        }
                    }
                }
            }
        }
    }
}
