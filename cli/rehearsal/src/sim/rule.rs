//! What a rehearsal says about the rule, besides its violations.

use serde::Serialize;
use windlass_history::report::format::PushLine as _;
use windlass_judge::Excused;

const VERIFIED: &str = "Verified: no drain, reboot or update began without approval, during the run or the day after\n";
const NOT_VERIFIED: &str =
    "Not verified: the lines above name what the plan's approval and windows did not cover\n";

#[derive(Clone, Default, Serialize)]
pub struct RuleReport {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) overruns: Vec<String>,
    pub(super) excused: Vec<ExcusedDisruption>,
    /// The plan's gates, which the rehearsal approved in advance.
    pub(super) approved_gates: Vec<String>,
    /// The gates that it approved beyond those.
    pub(super) answered_gates: Vec<String>,
    /// A window that the judge can't read; it then judges none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unjudged_window: Option<String>,
}

#[derive(Clone, Serialize)]
pub(super) struct ExcusedDisruption {
    disruption: String,
    reason: String,
}

impl From<Excused> for ExcusedDisruption {
    fn from(excused: Excused) -> Self {
        Self { disruption: excused.what, reason: excused.excuse.to_string() }
    }
}

impl RuleReport {
    /// Whether the plan's approval and the windows covered all that happened.
    pub(super) fn is_clean(&self) -> bool {
        self.overruns.is_empty()
            && self.excused.is_empty()
            && self.answered_gates.is_empty()
            && self.unjudged_window.is_none()
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for overrun in &self.overruns {
            text.line(format!("overran: {overrun}"));
        }
        for ExcusedDisruption { disruption, reason } in &self.excused {
            text.line(format!("excused: {disruption}: {reason}"));
        }
        if let Some(window) = &self.unjudged_window {
            text.line(format!("windows not judged: the judge can't read {window}"));
        }
        for (which, gates) in
            [("with the plan", &self.approved_gates), ("beyond the plan", &self.answered_gates)]
        {
            if !gates.is_empty() {
                let gates = gates.join(", ");
                text.line(format!("approved by the rehearsal, {which}: {gates}"));
            }
        }
        text
    }

    /// The last line for a run that has completed without a violation.
    pub(super) fn conclusion(&self) -> &'static str {
        if self.is_clean() { VERIFIED } else { NOT_VERIFIED }
    }
}
