//! A fleet's clusters as one table.

use maud::{Markup, html};
use windlass_runner::report::fleet::{FleetRow, FleetRowState, FleetTable};

use super::text;
use super::widgets::NAME_WIDTH;

/// The page of the cluster's run has the rest.
const REASON_WIDTH: usize = 400;

pub(super) fn table(fleet: &FleetTable) -> Markup {
    html! {
        section #clusters {
            h2 { "Clusters" }
            div.card.fleet {
                table {
                    thead {
                        tr {
                            @for name in ["Wave", "Cluster", "State", "Reason", "Time left"] {
                                th scope="col" { (name) }
                            }
                        }
                    }
                    tbody { @for row in &fleet.clusters { (line(row)) } }
                }
            }
        }
    }
}

fn line(row: &FleetRow) -> Markup {
    let name = text::line(&row.cluster, NAME_WIDTH);
    html! {
        tr {
            td { (text::line(&row.wave, NAME_WIDTH)) }
            th scope="row" {
                @match row.run {
                    Some(run) => { a href={ "/runs/" (run) } data-nav { (name) } }
                    None => { (name) }
                }
            }
            td { span class={ "state " (colour(row.state)) } { (row.state.as_str()) } }
            td.reason { (text::line(&row.reason, REASON_WIDTH)) }
            td { (row.time_left()) }
        }
    }
}

pub(super) const fn colour(state: FleetRowState) -> &'static str {
    match state {
        FleetRowState::Pending | FleetRowState::Paused | FleetRowState::Skipped => "grey",
        FleetRowState::Starting | FleetRowState::Running => "blue",
        FleetRowState::Waiting | FleetRowState::Unknown => "amber",
        FleetRowState::Parked | FleetRowState::Failed => "red",
        FleetRowState::Soaking => "violet",
        FleetRowState::Done => "green",
    }
}
