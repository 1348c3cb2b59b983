//! The card of a run that needs a person: why, and what that person can do.

use maud::{Html, html};
use windlass_history::report::explain::{Explanation, explain};
use windlass_history::report::run_option::{OptionPurpose, RunOption};
use windlass_history::report::{format, recheck};
use windlass_history::run::needs::Need;
use windlass_history::run::recorded::{PauseCause, is_renewed};

use super::controls::RunForms;
use super::glance::StateLabel;
use super::status_rows::{self, BRIEF};
use super::times::ClusterTime;
use super::{changes, freezes, proposal, text, widgets};
use crate::access::RunRights;
use crate::tracker::{TrackedRun, Tracker};

/// A longer text is read and answered on the run's own page.
const LONGEST_GATE_TEXT: usize = 4000;

const EVIDENCE_LINES: usize = 4;
const EVIDENCE_WIDTH: usize = 400;
const COMMANDS: usize = 2;

pub(super) fn card(tracker: &Tracker, run: &TrackedRun) -> Html {
    let id = run.state().run;
    let time = ClusterTime::of(run);
    let details = tracker.details(run);
    let explanation = explain(&details, None);
    let state = StateLabel::of_details(&details);
    let forms = RunForms {
        run,
        time: &time,
        from_tonight: true,
        rights: RunRights::of(tracker, run),
        refused: None,
    };
    let view = &run.watched.view;
    let is_held = run.state().awaits_recovery() || run.state().is_overtaken();
    let at_gate = view.open_gates().next().is_some() && !is_held;
    let is_trouble = !at_gate || run.state().parked.is_some();
    // The form of any other gate has its question.
    let has_headline = is_trouble || recheck::only_asks_about_findings(&run.watched);
    let headline = has_headline.then(|| text::line(&explanation.why, EVIDENCE_WIDTH));
    let rows = details.rows(&details.progress());
    html! {
        article id={ "need-" (id) } class={ "card need " (state.colour) } {
            header { (widgets::identity(&run.cluster, run.state())) (state) }
            (changes::alarms(&details))
            @if let Some(headline) = &headline { p.headline { (headline) } }
            (status_rows::list(rows, headline.as_deref().unwrap_or_default(), BRIEF))
            @if is_trouble { (trouble(tracker, &forms, &explanation)) }
            (forms.check_again())
            @for gate in view.open_gates().filter(|_| !is_held) {
                @if gate.text.len() <= LONGEST_GATE_TEXT {
                    (forms.gate(gate))
                } @else {
                    p { a href={ "/runs/" (id) } { "Read the long text of this gate" } }
                }
            }
            @if run.state().ended.is_none() { (widgets::outlook(run, &time)) }
        }
    }
}

fn trouble(tracker: &Tracker, forms: &RunForms<'_>, explanation: &Explanation) -> Html {
    let run = forms.run;
    let options = explanation.options.iter().filter(|option| is_first_aid(option)).take(COMMANDS);
    let is_proposal = PauseCause::of_run(run.state()) == Some(PauseCause::PlanUnapproved);
    html! {
        @if is_proposal {
            (proposal::summary(run))
        } @else if run.state().is_suspended() {
            ul.evidence {
                @for line in explanation.evidence.iter().take(EVIDENCE_LINES) {
                    li { (text::line(line, EVIDENCE_WIDTH)) }
                }
                @if explanation.evidence.len() > EVIDENCE_LINES {
                    li { a href={ "/runs/" (run.state().run) } {
                        "and " (format::count(explanation.evidence.len() - EVIDENCE_LINES, "more line"))
                    } }
                }
            }
        } @else if let Some(step) = widgets::main_step(run).filter(|it| !is_renewed(it)) {
            div {
                p.muted {
                    "Step: " (text::line(&step.summary, EVIDENCE_WIDTH))
                    ", for " (forms.time.age(step.started_at))
                }
                (widgets::observations(run, EVIDENCE_LINES))
            }
        }
        @if run.state().ended.is_none() {
            (forms.commands(options))
            div.controls id={ "controls-" (run.state().run) } {
                (forms.remedies(&explanation.options))
                @if run.need() == Some(Need::Freeze) { (freezes::link(tracker, run)) }
            }
        }
    }
}

/// Skipping a step and the like need the whole picture, which is on the run's page.
fn is_first_aid(option: &RunOption) -> bool {
    match option.purpose {
        OptionPurpose::Resume | OptionPurpose::RetryStep(_) | OptionPurpose::RetryCluster => true,
        // The alarm shows it.
        OptionPurpose::Finish => false,
        OptionPurpose::Approve | OptionPurpose::StartRest | OptionPurpose::Other => {
            !option.runs_windlass()
        }
    }
}
