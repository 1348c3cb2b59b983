//! A forecast as a plan shows it: a row for each operator, and a cell for each slot.

use std::fmt;

use semver::Version;
use serde::{Deserialize, Serialize};

use crate::choose::{Move, shown};
use crate::forecast::{Forecast, OperatorForecast};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ForecastRow {
    /// The package, or the subscription if the package is installed more than once.
    pub title: String,
    pub package: String,
    /// Empty for an extension.
    pub namespace: String,
    pub version: Version,
    pub channel: String,
    pub slots: Vec<ForecastCell>,
    /// What restarts when it moves, beyond its own pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ForecastCell {
    /// `before 4.17`, `at 4.17`.
    pub when: String,
    pub summary: String,
    #[serde(flatten)]
    pub step: Move,
}

impl Forecast {
    /// Without the operators that a product manages.
    pub fn table(&self) -> Vec<ForecastRow> {
        let shown = |it: &&OperatorForecast| it.managed_by.is_none();
        self.operators.iter().filter(shown).map(|it| self.row(it)).collect()
    }

    fn row(&self, operator: &OperatorForecast) -> ForecastRow {
        let mut version = &operator.installed.version;
        let mut channel = &operator.channel;
        let mut slots = Vec::new();
        for (slot, step) in self.slots.iter().zip(&operator.moves) {
            slots.push(ForecastCell {
                when: slot.to_string(),
                summary: summary(step, version, channel, operator.rule.leave),
                step: step.clone(),
            });
            version = step.to.as_ref().map_or(version, |to| &to.version);
            channel = &step.channel;
        }
        let moves = operator.is_due();
        let is_twin =
            |it: &OperatorForecast| it.id != operator.id && it.id.package == operator.id.package;
        let title = if self.operators.iter().any(is_twin) {
            operator.id.to_string()
        } else {
            operator.id.package.clone()
        };
        ForecastRow {
            title,
            package: operator.id.package.clone(),
            namespace: operator.id.namespace.clone(),
            version: operator.installed.version.clone(),
            channel: operator.channel.clone(),
            slots,
            restarts: operator.rule.restarts.clone().filter(|_| moves),
        }
    }
}

impl ForecastRow {
    pub fn headings(&self) -> Vec<String> {
        let slots = self.slots.iter().map(|it| it.when.clone());
        ["operator".to_owned(), "now".to_owned()].into_iter().chain(slots).collect()
    }

    pub fn cells(&self) -> Vec<String> {
        let now = format!("{} {}", self.version, shown(&self.channel));
        let slots = self.slots.iter().map(|it| it.summary.clone());
        [self.title.clone(), now].into_iter().chain(slots).collect()
    }
}

/// As one line, where a table does not fit.
impl fmt::Display for ForecastRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.title, self.version, shown(&self.channel))?;
        for cell in self.slots.iter().filter(|cell| cell.summary != "-") {
            write!(f, "; {}: {}", cell.when, cell.summary)?;
        }
        self.restarts.iter().try_for_each(|restarts| write!(f, "; restarts {restarts}"))
    }
}

/// What changes from this version and channel.
fn summary(step: &Move, version: &Version, channel: &str, is_left: bool) -> String {
    let text = match &step.to {
        _ if step.dead_end.is_some() => return "dead end".to_owned(),
        _ if is_left => return "left alone".to_owned(),
        None if step.is_due => "?".to_owned(),
        Some(to) if to.version != *version || step.channel != channel => to.version.to_string(),
        Some(_) | None => return "-".to_owned(),
    };
    let channel = (step.channel != channel).then(|| format!(" {}", step.channel));
    let edges = step.edges.filter(|edges| *edges > 1);
    let edges = edges.map(|edges| format!(" ({edges} edges)"));
    text + &channel.unwrap_or_default() + &edges.unwrap_or_default()
}
