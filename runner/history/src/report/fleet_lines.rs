//! A fleet's table as text.

use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::columns::columns;
use crate::report::fleet::{FleetRow, FleetTable};
use crate::report::format;
use crate::report::printable::visible;
use crate::report::wrap::wrap;

/// With the indent of `status`, a row fits 100 columns, also in a file or a pipe.
const WIDEST: usize = 98;

/// A name is never cut to less.
const SHORTEST_NAME: usize = 12;

/// The indent of what a cluster does or needs, below its row.
const BELOW: &str = "    ";

impl FleetTable {
    /// A row for each cluster. Below it follows what the cluster does or needs, if anything.
    pub fn lines(&self, width: Option<usize>) -> Vec<String> {
        let width = width.map_or(WIDEST, |width| width.min(WIDEST));
        let excess = |table: &str| {
            let widest = table.lines().map(console::measure_text_width).max();
            widest.unwrap_or_default().saturating_sub(width)
        };
        let mut table = self.columns(true, usize::MAX, None);
        if excess(&table) > 0 {
            let longest = self.clusters.iter().map(|row| row.label.chars().count());
            let too_much = excess(&self.columns(false, usize::MAX, None));
            let room = longest.max().unwrap_or_default().saturating_sub(too_much);
            table = self.columns(false, room.max(SHORTEST_NAME), Some(width));
        }
        let mut table = table.lines().map(str::to_owned);
        let mut lines: Vec<String> = table.next().into_iter().collect();
        for (line, row) in table.zip(&self.clusters) {
            lines.push(line);
            let remark = visible(&row.remark().replace('\n', " "));
            // Only what a person has to act on is worth several lines.
            if row.need().is_some() || !row.not_reverted.is_empty() {
                lines.extend(wrap(&format!("{BELOW}{remark}"), width, 0));
            } else if !remark.is_empty() {
                let room = width.saturating_sub(BELOW.len());
                lines.push(format!("{BELOW}{}", format::one_line(&remark, room)));
            }
        }
        lines
    }

    fn columns(&self, with_weekday: bool, name_width: usize, width: Option<usize>) -> String {
        let time = |at: Option<Timestamp>| at.map(|at| short_time(at, with_weekday));
        let head = ["WAVE", "CLUSTER", "RELEASE", "STATE", "STARTS", "ENDS"].map(str::to_owned);
        let cells = |row: &FleetRow| {
            [
                without_middle(&row.wave, SHORTEST_NAME),
                without_middle(&row.label, name_width),
                row.release(),
                row.state.as_str().to_owned(),
                time(row.starts_at).unwrap_or_default(),
                time(row.ends_at).unwrap_or_default(),
            ]
        };
        let rows = std::iter::once(head).chain(self.clusters.iter().map(cells));
        columns(&rows.collect::<Vec<_>>(), width)
    }
}

impl FleetRow {
    /// Its reason, what its run has left, and the gates that are approved for it ahead.
    pub fn remark(&self) -> String {
        let list = |title: &str, items: &[String]| {
            (!items.is_empty()).then(|| format!("{title}: {}", items.join(", ")))
        };
        let parts = [
            Some(self.reason.clone()).filter(|reason| !reason.is_empty()),
            list("left half done", &self.not_reverted),
            list("approved ahead", &self.approved_ahead),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

/// `Sat 9 Jan 22:00`
fn short_time(at: Timestamp, with_weekday: bool) -> String {
    let date = local_time::date(at);
    let date = match date.split_once(' ') {
        Some((_, day)) if !with_weekday => day,
        Some(_) | None => &date,
    };
    format!("{date} {:.5}", local_time::clock(at))
}

/// Names tend to differ at their start or at their end.
fn without_middle(name: &str, width: usize) -> String {
    let letters: Vec<char> = name.chars().collect();
    if letters.len() <= width {
        return name.to_owned();
    }
    let tail = (width - 1) / 3;
    let kept = letters[..width - 1 - tail].iter().chain(&['…']);
    kept.chain(&letters[letters.len() - tail..]).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_workflows::fleet::{FLEET, FleetInput, FleetMember, FleetWave, MemberForecast};

    use super::*;
    use crate::report::scene::model;

    #[test]
    fn rows_fit_and_tell_the_clusters_of_oc_login_apart() {
        let member = |host: &str| FleetMember {
            name: format!("default/api-{host}:6443/ana"),
            expected_seconds: 3600,
            forecast: Some(MemberForecast {
                from: Some("4.16.21".to_owned()),
                to: Some("4.18.15".to_owned()),
                ..MemberForecast::default()
            }),
            ..FleetMember::default()
        };
        let hosts =
            [1, 2].map(|n| format!("prod-us-{n}-x7k2-p1-openshiftapps-intranet-example-com"));
        let input = FleetInput {
            waves: vec![FleetWave {
                name: "production".to_owned(),
                clusters: hosts.iter().map(|host| member(host)).collect(),
                ..FleetWave::default()
            }],
            ..FleetInput::default()
        };
        let fleet = model(FLEET, &json!(input), &[]);
        let state = &fleet.view.state;
        let table = FleetTable::of(state, fleet.fleet.as_ref().unwrap(), |_| None, state.last_at);
        let lines = table.with_outlook(&fleet, |_| None).lines(None);
        assert_eq!(lines.len(), 3, "{lines:#?}");
        for (line, name) in lines[1..].iter().zip(["prod-us-1", "prod-us-2"]) {
            assert!(line.chars().count() <= WIDEST && !line.ends_with('…'), "{line}");
            assert!(line.contains(name) && line.contains("4.16.21 to 4.18.15"), "{line}");
            assert_eq!(line.matches(':').count(), 2, "it has both times: {line}");
        }
    }
}
