//! A run's page: its heading, its controls, and one of its tabs.

use maud::{Html, html};
use windlass_history::report::explain::explain;
use windlass_history::report::progress::purpose;
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::run_option::RunOption;
use windlass_history::run::kind::is_watch;
use windlass_history::run::labels;
use windlass_history::run::recorded::fleet_of;
use windlass_runner::Failure;

use super::controls::RunForms;
use super::glance::StateLabel;
use super::layout::PageContent;
use super::report::{ReportPlace, report};
use super::times::{ClusterTime, moment};
use super::widgets::NAME_WIDTH;
use super::{changes, export, freezes, logbook, now, plan, raw, text, timeline};
use crate::access::RunRights;
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RunTab {
    Now,
    Timeline,
    Report,
    Logbook,
    Plan,
    Json,
}

/// Each tab with the end of its address, and its label.
const TABS: [(RunTab, &str, &str); 6] = [
    (RunTab::Now, "", "Now"),
    (RunTab::Timeline, "/timeline", "Timeline"),
    (RunTab::Report, "/report", "Report"),
    (RunTab::Logbook, "/logbook", "History"),
    (RunTab::Plan, "/plan", "Plan"),
    (RunTab::Json, "/json", "JSON"),
];

impl RunTab {
    pub(super) fn named(name: &str) -> Option<Self> {
        let mut tabs = TABS.into_iter();
        let (tab, ..) = tabs.find(|(_, path, _)| path.trim_start_matches('/') == name)?;
        Some(tab)
    }
}

pub(super) fn content(
    tracker: &Tracker,
    run: &TrackedRun,
    tab: RunTab,
    query: &Params,
    refused: Option<&Params>,
) -> Result<PageContent, Failure> {
    let id = run.state().run;
    let time = ClusterTime::of(run);
    let details = tracker.details(run);
    let explanation = explain(&details, None);
    let forms = RunForms {
        run,
        time: &time,
        from_tonight: false,
        rights: RunRights::of(tracker, run),
        refused,
    };
    let inner = match tab {
        RunTab::Now => now::tab(&forms, &details, &explanation),
        RunTab::Timeline => {
            let records = tracker.records(id)?;
            let clusters = tracker.fleet_runs(&records)?;
            timeline::tab(&time, &details, &records, &clusters, query)?
        }
        RunTab::Report => {
            let records = tracker.records(id)?;
            let clusters = tracker.fleet_runs(&records)?;
            let view = &run.watched.view;
            html! {
                (export::offer(tracker, id))
                (report(&run.cluster, view, &records, &clusters, time.now, ReportPlace::Page))
            }
        }
        RunTab::Logbook => logbook::tab(&tracker.records(id)?, query)?,
        RunTab::Plan => plan::tab(&time, &run.watched, &tracker.records(id)?, query)?,
        RunTab::Json => raw::tab(&details, &tracker.records(id)?, query)?,
    };
    let has_plan = !is_watch(run.state());
    let tabs = TABS.into_iter().filter(|(tab, ..)| has_plan || *tab != RunTab::Plan);
    let body = html! {
        (heading(&forms, &explanation.options, &details))
        div #alarms { (changes::alarms(&details)) (freezes::after_end(tracker, run)) }
        nav #tabs.tabs aria-label="Views of the run" {
            @for (other, path, label) in tabs {
                a href={ "/runs/" (id) (path) } aria-current=[(other == tab).then_some("page")] {
                    (label)
                }
            }
        }
        @if tab != RunTab::Now && details.need().is_some() {
            a #call.call href={ "/runs/" (id) } { (text::line(&explanation.why, 200)) }
        }
        @if run.state().ended.is_some() && matches!(tab, RunTab::Now | RunTab::Report | RunTab::Logbook) {
            (logbook::notes_after_end(tracker, id))
        }
        div #tab { (inner) }
    };
    let title = format!("{} {}", run.cluster, run.state().workflow);
    let mut content = PageContent::new(text::line(&title, NAME_WIDTH), body);
    // A fleet's table also changes with its children.
    content.run = run.watched.fleet.is_none().then_some(id);
    Ok(content)
}

fn heading(forms: &RunForms<'_>, options: &[RunOption], details: &RunDetails<'_>) -> Html {
    let run = forms.run;
    let state = run.state();
    let by = &run.watched.view.by;
    html! {
        header #heading.heading {
            div.title {
                h1 { (text::line(&run.cluster, NAME_WIDTH)) }
                (StateLabel::of_details(details))
                p.muted {
                    (text::line(&purpose(&run.watched), NAME_WIDTH)) " · " (format!("{:#}", state.run))
                    " · started " (moment(state.started_at))
                    " by "
                    @match fleet_of(by).filter(|id| forms.rights.tracker.shows_run(*id)) {
                        Some(id) => { a href={ "/runs/" (id) } { (format!("fleet {id:#}")) } }
                        None => { (text::line(by, NAME_WIDTH)) }
                    }
                    @if let Some(reason) = labels::reason(state) { " · " (text::line(reason, NAME_WIDTH)) }
                }
            }
            div #controls.controls {
                @if state.ended.is_none() {
                    @if let Some(fleet) = &details.fleet { (forms.clusters(fleet)) }
                    (forms.all(options))
                } @else {
                    (forms.note_after_end())
                }
                (freezes::link(forms.rights.tracker, run))
                a #export.button href={ "/runs/" (state.run) "/report" } { "Export" }
            }
        }
    }
}
