//! One step of a run, as `windlass history --step` shows it.

use maud::{Html, html};
use windlass_history::report::step::StepDetail;

use super::text;

/// A result may have 4 MiB; the command line gives all of it.
const LONGEST_ROW: usize = 40_000;

pub(super) fn card(step: &StepDetail<'_>) -> Html {
    html! {
        section #step {
            h2 { (text::shown(&step.title())) }
            dl.card.facts {
                @for row in step.rows() {
                    dt { (row.label) }
                    dd {
                        @if row.is_verbatim {
                            pre.json { (text::verbatim(&text::shorten(&row.items.join("\n"), LONGEST_ROW))) }
                        } @else {
                            @for item in &row.items { p { (text::shown(item)) } }
                        }
                    }
                }
            }
        }
    }
}
