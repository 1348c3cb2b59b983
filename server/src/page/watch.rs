//! The parts of a page that only a watch has.

use maud::{Html, html};
use windlass_activities::update::watch::WatchLog;
use windlass_history::report::watch::{WatchStatus, latest_unseen, unseen};

use super::times::moment;
use super::{progress, text};

/// The headline, the warnings and the other findings.
pub(super) fn situation(watch: &WatchStatus<'_>) -> Html {
    html! {
        p.headline { (text::shown(&watch.summary(None))) }
        @for warning in &watch.log.warnings { p.obstacle.warning { (text::shown(&watch.warning(warning))) } }
        ul.evidence {
            @for line in watch.whole_findings(None) { li { (text::shown(&line)) } }
            @for line in watch.alerts() { li { "alert: " (text::shown(&line)) } }
        }
    }
}

/// The control plane and the pools, then the nodes that are being updated.
pub(super) fn progress(watch: &WatchStatus<'_>) -> Html {
    let parts = watch.parts();
    let nodes: Vec<String> = watch.node_tables(None).iter().map(|line| text::shown(line)).collect();
    html! {
        @if !parts.is_empty() {
            section #progress {
                h2 { "Progress" }
                @if let Some(hop) = watch.hop() { p.caption { (text::shown(&hop)) } }
                (progress::parts(&parts))
            }
        }
        @if !nodes.is_empty() {
            section #nodes { h2 { "Nodes" } div.card { pre { (nodes.join("\n")) } } }
        }
    }
}

pub(super) fn latest_gaps(log: &WatchLog) -> Html {
    let lines = latest_unseen(log);
    html! {
        @if !lines.is_empty() {
            section #unseen { h2 { "Not seen" } ul.changes { @for line in lines { li { (line) } } } }
        }
    }
}

/// Every warning that was given, and every gap.
pub(super) fn report(log: &WatchLog) -> Html {
    let gaps = unseen(log);
    html! {
        @if !log.warned.is_empty() {
            section {
                h2 { "Warnings" }
                dl.card.facts {
                    @for (at, warning) in &log.warned {
                        dt { (moment(*at)) } dd { (text::shown(&warning.text)) }
                    }
                }
            }
        }
        @if !gaps.is_empty() {
            section { h2 { "Not seen" } div.card { @for line in gaps { p { (line) } } } }
        }
    }
}
