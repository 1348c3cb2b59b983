//! The input that workflows have in common if the runner needs to know nothing else about them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use windlass_activities::preflight::table::STORAGE;
use windlass_activities::preflight::{AcceptedCheck, Check, CheckVerdict, PlanFindings};
use windlass_activities::windows::Calendar;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::options::Options;
use crate::run::Extras;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RunSettings {
    /// When disruptive steps may start; `None` means any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub windows: Option<Calendar>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_checks: Vec<AcceptedCheck>,
    #[serde(default, skip_serializing_if = "Extras::is_empty")]
    pub extras: Extras,
    /// The pins of the plan's findings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub planned: BTreeMap<String, String>,
    /// The run works on this machine alone: it connects to no cluster, and takes no lease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_cluster: bool,
}

impl From<RunSettings> for Options {
    fn from(settings: RunSettings) -> Self {
        Self::new(settings.windows, settings.accepted_checks, settings.extras)
    }
}

/// The input of any workflow that declares `InputForm::Plain`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlainInput {
    #[serde(rename = "terms")]
    pub settings: RunSettings,
    #[serde(flatten)]
    pub options: Map<String, Value>,
}

impl RunSettings {
    /// Fails if a check blocks that was not accepted, or if a pinned value has changed.
    /// `is_acceptable` says which checks of this workflow may be accepted.
    pub fn require(
        &self,
        findings: &PlanFindings,
        is_acceptable: fn(&str) -> bool,
    ) -> WorkflowResult<()> {
        let is_accepted =
            |id: &str| is_acceptable(id) && self.accepted_checks.iter().any(|it| it.check == id);
        let lines = objections(findings, is_accepted, &self.planned);
        if lines.is_empty() {
            return Ok(());
        }
        let message = format!("the checks failed:\n{}", lines.join("\n"));
        Err(WorkflowError::Failed(message))
    }
}

/// One line for each blocker that was not accepted, and for each value that differs from the plan.
pub(crate) fn objections(
    findings: &PlanFindings,
    is_accepted: impl Fn(&str) -> bool,
    planned: &BTreeMap<String, String>,
) -> Vec<String> {
    // Of `storage`, only an external Ceph can be accepted.
    let is_passed = |check: &Check| {
        is_accepted(&check.id) && !(check.id == STORAGE.id && check.has_firm_finding())
    };
    let blockers = findings
        .checks
        .iter()
        .filter(|check| check.verdict == CheckVerdict::Block && !is_passed(check))
        .map(ToString::to_string);
    let drift = findings.pins.iter().filter_map(|(what, now)| {
        let planned = planned.get(what).filter(|planned| *planned != now)?;
        Some(format!("{what} is {now}, but the plan has {planned}; plan again"))
    });
    blockers.chain(drift).collect()
}
