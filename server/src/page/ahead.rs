//! The gates whose approval a run has not used, and the forms that give it ahead and withdraw it.

use maud::{Html, html};
use windlass_history::report::forecast::ExpectedStep;
use windlass_history::report::format::count;
use windlass_history::run::first_approval::ApprovalSubject;
use windlass_workflows::fleet::split_member_gate;

use super::controls::{RunForms, denial};
use super::form::{FormChoice, FormKind, PostForm};
use super::text;
use super::times::moment;
use crate::steer::ahead::{GateAhead, WaveGate};

const GATES: usize = 50;
const STEPS: usize = 200;

const STILL_ASKS: &str =
    "It still asks if the run finds something new. Until it is used, you can withdraw it here.";

pub(super) fn section(forms: &RunForms<'_>, expected: &[ExpectedStep<'_>]) -> Html {
    let mut own = GateAhead::of_run(forms.run);
    // The waves list those that a fleet keeps for its clusters.
    own.retain(|gate| forms.run.watched.fleet.is_none() || split_member_gate(&gate.name).is_none());
    let waves = WaveGate::all(forms.rights.tracker, forms.run);
    let more = own.len().saturating_sub(GATES) + waves.len().saturating_sub(GATES);
    html! {
        @if !own.is_empty() || !waves.is_empty() {
            section #ahead {
                h2 { "Gates to come" }
                ul.card.rows {
                    @for gate in own.iter().take(GATES) { (row(forms, gate, expected)) }
                    @for wave in waves.iter().take(GATES) { (wave_row(forms, wave)) }
                }
                @if more > 0 { p.more { "and " (more) " more" } }
            }
        }
    }
}

fn row(forms: &RunForms<'_>, gate: &GateAhead, expected: &[ExpectedStep<'_>]) -> Html {
    let name = &gate.name;
    let is_it = |step: &&ExpectedStep<'_>| step.planned.gate.as_ref() == Some(name);
    let is_frozen = forms.run.watched.at(forms.time.now).freeze().is_some();
    let at = expected.iter().find(is_it).map(|step| step.at);
    let at = at.or(gate.expected_at.filter(|_| !is_frozen));
    let subject = ApprovalSubject::Ahead { name: name.clone() };
    let allowed = forms.rights.approve(Some(&subject));
    let digest = forms.run.watched.consent.digest.as_deref();
    let form = forms
        .form(FormKind::Ahead, "approve", name)
        .hidden("gate", name)
        .hidden("ahead", true)
        .guarded("The plan", "digest", digest.unwrap_or_default());
    let withdrawal = forms.form(FormKind::Withdraw, "withdraw", name).hidden("gate", name);
    let title = html! {
        b { (text::shown(name)) }
        @if let Some(at) = at.filter(|_| gate.is_undecided) { ", expected " (moment(at)) }
        (standing(forms, gate))
    };
    html! {
        li.gate-ahead id={ "row-" (form.id) } {
            @if gate.is_undecided {
                details.ahead open[form.is_refused()] {
                    summary { (title) }
                    (allows(gate))
                    (denial(&allowed))
                    @if allowed.is_ok() && digest.is_some() {
                        (form.around("approval", &approve(forms, &form, &Html::default())))
                    }
                }
            } @else {
                p { (title) }
            }
            @if gate.can_be_withdrawn() { (withdraw(forms, &withdrawal, &Html::default())) }
        }
    }
}

fn allows(gate: &GateAhead) -> Html {
    html! {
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
    }
}

fn wave_row(forms: &RunForms<'_>, wave: &WaveGate) -> Html {
    let person = &forms.rights.tracker.caller().name;
    let [undecided, given] = [true, false].map(|approves| wave.targets(person, approves));
    let form_for = |kind, action, targets: &[&(String, GateAhead)]| {
        forms
            .form(kind, action, &format!("{} {}", wave.gate, wave.wave))
            .hidden("gate", &wave.gate)
            .hidden("wave", &wave.wave)
            .guarded("The list of clusters", "listed", &WaveGate::digest(targets))
    };
    let digest = forms.run.watched.consent.digest.as_deref();
    let form = form_for(FormKind::AheadWave, "approve", &undecided)
        .hidden("ahead", true)
        .hidden("digest", digest.unwrap_or_default());
    let withdrawal = form_for(FormKind::WithdrawWave, "withdraw", &given);
    let allowed = forms.rights.approve(None);
    let gates = || wave.clusters.iter().map(|(_, gate)| gate);
    let approved = gates().filter(|gate| gate.decision.is_some()).count();
    let begun = gates().filter(|gate| !gate.first.is_empty()).count();
    let taken_back = gates().filter(|gate| gate.withdrawal.is_some()).count();
    let list = html! {
        ul.changes {
            @for (cluster, gate) in &wave.clusters {
                li {
                    b { (text::shown(cluster)) }
                    @if let Some(at) = gate.expected_at { ", planned for " (moment(at)) }
                    (standing(forms, gate))
                    @if gate.is_undecided { (allows(gate)) }
                }
            }
        }
    };
    html! {
        li.gate-ahead id={ "row-" (form.id) } {
            details.ahead open[form.is_refused()] {
                summary {
                    b { (text::shown(&wave.gate)) } " in wave " (text::shown(&wave.wave)) ": "
                    (approved) " of " (count(wave.clusters.len(), "cluster")) " approved"
                    @if begun > 0 { ", " (begun) " in part" }
                    @if taken_back > 0 { " " span.state.amber { (taken_back) " withdrawn" } }
                }
                @if allowed.is_ok() && digest.is_some() && !undecided.is_empty() {
                    (form.around("approval", &html! { (list) (approve(forms, &form, &clusters(&form, &undecided))) }))
                } @else {
                    (list) (denial(&allowed))
                }
            }
            @if !given.is_empty() { (withdraw(forms, &withdrawal, &clusters(&withdrawal, &given))) }
        }
    }
}

/// Who has answered a gate so far, and who has taken an answer back.
fn standing(forms: &RunForms<'_>, gate: &GateAhead) -> Html {
    html! {
        @if let Some((words, by)) = &gate.decision {
            " " span.state.green[*words != "rejected"] { (words) } " by " (text::shown(by))
        } @else if !gate.first.is_empty() {
            " " span.state.violet {
                "approvals: " (gate.first.len()) " of " (forms.rights.quorum().map_or(2, |it| it.needed()))
            }
            " by " (text::shown(&gate.first.join(" and ")))
        }
        @if let Some(text) = &gate.withdrawal { (withdrawn(text)) }
    }
}

fn withdrawn(by: &str) -> Html {
    html! { " " span.state.amber { "withdrawn" } " " (text::shown(by)) }
}

fn clusters(form: &PostForm<'_>, targets: &[&(String, GateAhead)]) -> Html {
    let choice = |(name, _): &&(String, GateAhead)| FormChoice {
        name: name.clone(),
        value: name.clone(),
        label: format!("only {name}"),
    };
    let choices: Vec<FormChoice> = targets.iter().map(choice).collect();
    let all = match targets {
        [(only, _)] => text::shown(only),
        _ => format!("all {} clusters", targets.len()),
    };
    html! { label { span { "For" } select name="cluster" { (form.options(&all, &choices, "cluster")) } } }
}

fn approve(forms: &RunForms<'_>, form: &PostForm<'_>, choice: &Html) -> Html {
    html! {
        p.muted { (STILL_ASKS) }
        div.answer { (choice) (forms.reason(form, false)) button.primary { "Approve ahead" } }
    }
}

fn withdraw(forms: &RunForms<'_>, form: &PostForm<'_>, choice: &Html) -> Html {
    let body = html! {
        p { "The gate then waits for a new answer. The next approver sees your name and your reason." }
        (choice)
        (forms.reason(form, false))
        button.primary { "Withdraw answer" }
    };
    html! { @if forms.rights.note().is_ok() { div.controls { (form.behind("Withdraw", &body)) } } }
}
