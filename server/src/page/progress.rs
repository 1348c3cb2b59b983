//! The progress table of a run or a watch. Each bar has the same size for 5 nodes and for 500.

use maud::{Html, html};
use windlass_history::report::progress::{ClusterProgress, PartProgress, PartState};

use super::text;
use super::times::{ClusterTime, moment};
use super::widgets::NAME_WIDTH;

/// The width of a bar, in its own units.
const BAR: usize = 6000;

/// More nodes than this have no gaps between them.
const SEPARATED: usize = 60;
const GAP: usize = 30;

pub(super) fn section(progress: &ClusterProgress, time: &ClusterTime) -> Html {
    let has_bars = progress.parts.iter().any(|part| part.total > 0);
    html! {
        @if !progress.parts.is_empty() {
            section #progress aria-label="Progress" {
                (parts(&progress.parts))
                p.more.key {
                    @if has_bars {
                        span.green { "done" } span.blue { "under way" } span.plain { "waiting" }
                    }
                    @if let Some(at) = progress.as_of {
                        small { "last recorded at " (moment(at)) ", " (time.age(at)) " ago" }
                    }
                }
            }
        }
    }
}

pub(super) fn parts(parts: &[PartProgress]) -> Html {
    html! { ul.card.rows.parts { @for part in parts { (row(part)) } } }
}

fn row(part: &PartProgress) -> Html {
    let colour = match part.state {
        PartState::Pending => "grey",
        PartState::Updating if part.is_past => "amber",
        PartState::Updating => "blue",
        PartState::Paused => "violet",
        PartState::Updated => "green",
    };
    html! {
        li {
            b { (text::line(&part.name(), NAME_WIDTH)) }
            span class={ "state " (colour) } { (part.word()) }
            span.count { (text::line(&part.tally(), NAME_WIDTH)) }
            div {
                @if part.total > 0 { (bar(part)) }
                @if !part.remark().is_empty() { small { (text::shown(&part.remark())) } }
            }
        }
    }
}

/// The text beside it says the same.
fn bar(part: &PartProgress) -> Html {
    let edge = |nodes: usize| BAR * nodes / part.total;
    let gaps = (1..part.total).filter(|_| part.total <= SEPARATED);
    // One node of 500 must stay visible.
    let under_way = edge(part.under_way).max(2 * GAP);
    html! {
        svg.bar viewBox={ "0 0 " (BAR) " 1" } preserveAspectRatio="none" aria-hidden="true" {
            rect.green width=(edge(part.updated)) height="1" {}
            @if part.under_way > 0 {
                rect.blue x=(edge(part.updated).min(BAR - under_way)) width=(under_way) height="1" {}
            }
            @for node in gaps { rect.gap x=(edge(node) - GAP / 2) width=(GAP) height="1" {} }
        }
    }
}
