//! Finds the risks that stand between a cluster and its target.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use windlass_cluster::shell::quote;
use windlass_cluster::views::ConditionalRisk;
use windlass_common::release::Minor;

use super::{Allowed, UpdateGraph};

type RisksByName<'a> = BTreeMap<&'a String, &'a ConditionalRisk>;

impl UpdateGraph {
    /// The fewest further risks that open a path. It keeps one set for each release, so beyond two
    /// hops there may be a smaller one.
    pub(super) fn fewest_risks(
        &self,
        start: usize,
        minors: &[Minor],
        mut allowed: Allowed<'_>,
    ) -> Option<RisksByName<'_>> {
        let mut reached = BTreeMap::from([(start, RisksByName::new())]);
        for minor in minors {
            reached = self.risks_to(*minor, &reached, allowed);
            allowed.judged = &[];
        }
        let (_, risks) = reached
            .into_iter()
            .min_by_key(|(end, risks)| (risks.len(), Reverse(&self.nodes[*end].version)))?;
        (!risks.is_empty()).then_some(risks)
    }

    /// The releases that one more hop reaches, each with the risks on the way to it.
    fn risks_to<'a>(
        &'a self,
        minor: Minor,
        reached: &BTreeMap<usize, RisksByName<'a>>,
        allowed: Allowed<'_>,
    ) -> BTreeMap<usize, RisksByName<'a>> {
        let mut next: BTreeMap<usize, RisksByName<'a>> = BTreeMap::new();
        for (from, earlier) in reached {
            for (end, risks) in self.offers_from(*from) {
                if self.minor(end) != Some(minor) {
                    continue;
                }
                let mut all = earlier.clone();
                if !allowed.judged.contains(&self.nodes[end].version) {
                    all.extend(risks.into_iter().map(|risk| (&risk.name, risk)));
                }
                all.retain(|name, _| !allowed.accepted.contains(name));
                if next.get(&end).is_none_or(|known| all.len() < known.len()) {
                    next.insert(end, all);
                }
            }
        }
        next
    }
}

/// Names each risk with its message, and then the options that accept them.
pub fn advice<'a>(risks: impl Iterator<Item = &'a ConditionalRisk>) -> String {
    let mut lines = Vec::new();
    let mut options = Vec::new();
    for risk in risks {
        let line = format!("{}: {} {}", risk.name, risk.message, risk.url);
        lines.push(line.split_whitespace().collect::<Vec<_>>().join(" "));
        options.push(format!("--accept-risk {}", quote(&risk.name)));
    }
    format!(
        "known risks are in the way:\n{}\nthey may concern only some clusters; wait for a release \
         without them, or accept them for a new run: {}",
        lines.join("\n"),
        options.join(" ")
    )
}
