//! A dump in place of a cluster, and the mark that it leaves on a plan.

use windlass_activities::preflight::{CheckVerdict, PreflightReport};

use super::prepared::PreparedRun;
use crate::failure::Failure;

/// The label of the fact that marks such a plan.
const SOURCE: &str = "source";

/// A dump that stands in for a cluster.
pub struct DumpSource {
    /// For the top of a plan.
    pub description: String,
    /// Set if it lacks something that every plan needs.
    pub why_no_plan: Option<Failure>,
    /// Takes back the verdicts that rest on what it lacks.
    pub review: Box<dyn Fn(&mut PreflightReport) + Send + Sync>,
}

impl DumpSource {
    /// The digest covers the mark, so it approves no plan of the cluster itself.
    pub(super) fn mark(&self, prepared: &mut PreparedRun, checks: &PreflightReport) {
        let PreparedRun { plan, outline, .. } = prepared;
        fold_unchecked(&mut plan.warnings, checks);
        let line = format!("{SOURCE}: {}", self.description);
        plan.scope.lines.push(line.clone());
        plan.facts.insert(0, line);
        plan.digest = plan.digest_of_content();
        let fact = (SOURCE.to_owned(), self.description.clone());
        outline.facts.insert(0, fact);
    }
}

/// A dump leaves a dozen checks open, which would bury the real warnings.
fn fold_unchecked(warnings: &mut Vec<String>, report: &PreflightReport) {
    let mut ids = Vec::new();
    for check in &report.checks {
        if check.verdict == CheckVerdict::NotChecked {
            warnings.retain(|line| *line != check.line());
            ids.push(check.id.as_str());
        }
    }
    ids.sort_unstable();
    ids.dedup();
    if !ids.is_empty() {
        let ids = ids.join(", ");
        warnings.push(format!("not checked: {ids}; preflight says why"));
    }
}
