//! The report of a preflight, and how findings become a verdict.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::Pod;
use windlass_common::check::{AcceptedFindings, BlockingFinding, Check, CheckVerdict, FindingKey};
use windlass_common::drain::PredictedDrain;
use windlass_common::findings::Headroom;
use windlass_common::rbac::RBAC_COMMAND;
use windlass_common::text::list;
use windlass_engine::ActivityError;

use super::facts::OptionalRead;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PreflightReport {
    /// Every check, by number.
    pub checks: Vec<Check>,
    /// How each node will drain, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drains: Vec<PredictedDrain>,
    /// For a run with windows: what a plan may propose, by pool.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub headroom: std::collections::BTreeMap<String, Headroom>,
    /// The infra and storage pools, which `--side-by-side` rolls beside the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub side_pools: Vec<windlass_cluster::PoolName>,
    /// That of each pool, with the run's options. No rollout exceeds it without a new approval.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub max_unavailable: std::collections::BTreeMap<windlass_cluster::PoolName, String>,
    /// If so, an update asks the mirrors for its releases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_mirror_rules: bool,
}

impl PreflightReport {
    /// The checks that block the update.
    pub fn blockers(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| check.verdict == CheckVerdict::Block)
    }

    /// What `--accept-check` has accepted. Of findings that name an object, no later ones.
    pub fn accepted_findings(&self) -> AcceptedFindings {
        let accepted = self.checks.iter().filter(|check| check.accepted.is_some());
        let findings = accepted.flat_map(|check| &check.blocks_on);
        findings.map(|finding| finding.key.as_accepted_check()).collect()
    }

    /// The checks that warned or could not run.
    pub fn warnings(&self) -> impl Iterator<Item = &Check> {
        self.checks
            .iter()
            .filter(|check| matches!(check.verdict, CheckVerdict::Warn | CheckVerdict::NotChecked))
    }

    /// Fails if any check blocks, with one line listing each blocker and its remedy.
    pub fn refuse_blocked(&self) -> Result<(), ActivityError> {
        let blockers: Vec<String> = self.blockers().map(ToString::to_string).collect();
        if blockers.is_empty() {
            Ok(())
        } else {
            Err(ActivityError::permanent("preflight-blocked", blockers.join(" | ")))
        }
    }
}

/// What the function of a check returns. The check's row adds the number, id and title.
pub struct CheckOutcome {
    pub verdict: CheckVerdict,
    pub evidence: Vec<String>,
    pub remedy: Option<String>,
    pub blocks_on: Vec<BlockingFinding>,
    /// Whether a read has failed, whatever the verdict.
    pub is_unread: bool,
}

impl CheckOutcome {
    /// A check with unreadable inputs does not pass.
    pub(super) fn mark_unread(&mut self, why: &str) {
        self.is_unread = true;
        if self.verdict == CheckVerdict::Pass {
            self.verdict = CheckVerdict::NotChecked;
            self.evidence.clear();
        }
        if self.verdict == CheckVerdict::NotChecked {
            self.remedy = Some(ask_for_roles());
        }
        self.evidence.push(format!("could not be read: {why}"));
    }
}

/// The remedy for a check with unreadable inputs.
fn ask_for_roles() -> String {
    format!(
        "if a permission is missing, ask an administrator to run the preflight, or for the roles \
         of `{RBAC_COMMAND}` (see its --with)"
    )
}

/// A check's findings, before the verdict.
#[derive(Clone, Default)]
pub struct CheckFindings {
    blocking: Vec<String>,
    is_unread: bool,
    blocks_on: Vec<BlockingFinding>,
    pub(super) worrying: Vec<String>,
    pub(super) unchecked: Vec<String>,
    pub(super) fine: Vec<String>,
    /// The remedy for unchecked items.
    to_check: Option<&'static str>,
}

/// Maximum findings shown per severity; the rest are counted.
const SHOWN: usize = 12;

impl CheckFindings {
    /// Each line is a finding of its own, which its text identifies.
    pub fn block(&mut self, found: impl IntoIterator<Item = String>) {
        for line in found {
            self.block_on([FindingKey::of_text("", &line)], line);
        }
    }

    /// Like [`Self::block`], for a line with counts or times. `identity` is the part that stays.
    pub fn block_as(&mut self, identity: &str, line: String) {
        self.block_on([FindingKey::of_text("", identity)], line);
    }

    /// Blocks on findings that a run can tell from later ones. They share one line.
    pub fn block_on(&mut self, keys: impl IntoIterator<Item = FindingKey>, line: String) {
        for key in keys {
            self.blocks_on.push(BlockingFinding::new(key, line.clone()));
        }
        self.blocking.push(line);
    }

    /// The same for findings that have their own texts too.
    pub(super) fn block_on_each(
        &mut self,
        findings: impl Iterator<Item = BlockingFinding>,
        line: String,
    ) {
        self.blocks_on.extend(findings);
        self.blocking.push(line);
    }

    /// Blocks on a finding that would hold the run, and so can't be accepted.
    pub fn hold_on(&mut self, key: FindingKey, line: String) {
        self.blocks_on
            .push(BlockingFinding { is_firm: true, ..BlockingFinding::new(key, line.clone()) });
        self.blocking.push(line);
    }

    /// The last finding stops only a step that drains one of these nodes.
    pub(super) fn only_on<'a>(&mut self, nodes: impl IntoIterator<Item = &'a str>) {
        if let Some(last) = self.blocks_on.last_mut() {
            last.nodes = Some(nodes.into_iter().map(str::to_owned).collect());
        }
    }

    /// The same for the nodes of these pods.
    pub(super) fn only_under(&mut self, pods: &[&Pod]) {
        self.only_on(pods.iter().filter_map(|pod| pod.spec.node_name.as_deref()));
    }

    pub fn blocks(&self) -> bool {
        !self.blocking.is_empty()
    }

    pub fn warn(&mut self, found: impl IntoIterator<Item = String>) {
        self.worrying.extend(found);
    }

    /// Records a failed read and its reason.
    pub fn unread<T>(&mut self, what: &str, read: &OptionalRead<T>) {
        self.is_unread |= read.unreadable().is_some();
        self.unchecked.extend(read.unreadable().map(|why| format!("{what} {why}")));
    }

    /// Records something the cluster cannot report, and how to check it.
    pub fn unknown(&mut self, what: impl Into<String>, to_check: &'static str) {
        self.unchecked.push(what.into());
        self.to_check.get_or_insert(to_check);
    }

    /// Evidence to show if there are no other findings.
    pub fn fine(&mut self, found: impl Into<String>) {
        self.fine.push(found.into());
    }

    /// The most severe findings decide the verdict. Passing evidence is shown only if there are no
    /// others.
    pub fn conclude(self, remedy: &str) -> CheckOutcome {
        let verdict =
            match (self.blocking.is_empty(), self.worrying.is_empty(), self.unchecked.is_empty()) {
                (false, _, _) => CheckVerdict::Block,
                (true, false, _) => CheckVerdict::Warn,
                (true, true, false) => CheckVerdict::NotChecked,
                (true, true, true) => CheckVerdict::Pass,
            };
        let evidence = match verdict {
            CheckVerdict::Pass => self.fine,
            CheckVerdict::NotChecked | CheckVerdict::Warn | CheckVerdict::Block => {
                [self.blocking, self.worrying, self.unchecked].map(shortened).concat()
            }
        };
        let remedy = match verdict {
            CheckVerdict::Pass => None,
            CheckVerdict::NotChecked => {
                Some(self.to_check.map_or_else(ask_for_roles, str::to_owned))
            }
            CheckVerdict::Warn | CheckVerdict::Block => Some(remedy.to_owned()),
        };
        CheckOutcome {
            verdict,
            evidence,
            remedy,
            blocks_on: self.blocks_on,
            is_unread: self.is_unread,
        }
    }
}

/// Maximum items of one kind listed per line.
const MAX_LISTED: usize = 6;

pub(super) fn named(names: &[impl std::fmt::Display]) -> String {
    list::and_more(names, MAX_LISTED)
}

/// The check's row adds its id to the key.
pub(super) fn finding_of_text(text: String) -> BlockingFinding {
    BlockingFinding::new(FindingKey::of_text("", &text), text)
}

fn shortened(mut found: Vec<String>) -> Vec<String> {
    let more = found.len().saturating_sub(SHOWN);
    found.truncate(SHOWN);
    if more > 0 {
        found.push(format!("and {more} more"));
    }
    found
}
