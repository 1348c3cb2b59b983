//! When each node was away, which step began that, and who allowed the step.

use maud::{Html, html};
use windlass_history::local_time;
use windlass_history::report::cluster_history::NodeUpdate;

use crate::page::text;

/// `is_linked` makes each step a link to the tab "History".
pub(super) fn table(nodes: &[NodeUpdate], is_linked: bool) -> Html {
    html! {
        @if !nodes.is_empty() {
            section #nodes {
                h2 { "Nodes" }
                p.caption {
                    "Times are in " (local_time::zone_name()) ". A ~ marks when windlass saw it, "
                    "where the cluster keeps no time."
                }
                div.card.fleet.stacked.nodes { table {
                    thead { tr {
                        @for name in ["Node", "Cordoned", "Down", "Back", "Step", "Approved by"] {
                            th scope="col" { (name) }
                        }
                    } }
                    tbody { @for node in nodes { (line(node, is_linked)) } }
                } }
            }
        }
    }
}

fn line(node: &NodeUpdate, is_linked: bool) -> Html {
    html! {
        tr {
            th scope="row" { (text::shown(&node.node)) }
            @for (name, time) in node.times() {
                td data-label=(name) { (time.as_deref().unwrap_or("not seen")) }
            }
            td data-label="step" {
                @match node.step {
                    Some(step) if is_linked => a href={ "logbook?step=" (step.0) } { (step) },
                    Some(step) => (step),
                    None => "none",
                }
            }
            td data-label="approved by" { (text::shown(&node.approved_by.join(" and "))) }
        }
    }
}
