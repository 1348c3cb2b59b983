//! Dividing clusters into waves.

use windlass_workflows::fleet::WaveStrategy;

use super::selection::{ClusterSelection, Labels};

/// The wave of the clusters that no rule takes.
pub const LAST_WAVE: &str = "rest";

/// The wave of a hub that is in its own fleet. Further hubs get a number.
pub const HUB_WAVE: &str = "hub";

/// Takes clusters from those that the earlier waves have left.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WaveRule {
    pub name: String,
    pub canary: bool,
    pub selection: ClusterSelection,
    /// At most this share of all selected clusters, rounded up.
    pub percentage: Option<u32>,
    pub at_most: Option<usize>,
    pub strategy: WaveStrategy,
}

#[derive(Clone, Debug)]
pub struct WaveCandidate {
    /// One cluster may be listed under several names.
    pub names: Vec<String>,
    pub labels: Labels,
    pub is_hub: bool,
}

impl WaveRule {
    /// Which entry of its `clusters` has chosen this one; 0 without such a list.
    pub fn place_in_list(&self, cluster: &WaveCandidate) -> usize {
        let mut patterns = self.selection.names.iter();
        let place = patterns.position(|it| cluster.names.iter().any(|name| it.matches(name)));
        place.unwrap_or_default()
    }
}

/// Each wave with the indices of its clusters. A rule's wave may be empty.
pub fn assign_waves(rules: &[WaveRule], clusters: &[WaveCandidate]) -> Vec<(WaveRule, Vec<usize>)> {
    let (hubs, all): (Vec<_>, Vec<_>) = (0..clusters.len()).partition(|at| clusters[*at].is_hub);
    let mut left = all.clone();
    let mut waves = Vec::new();
    for rule in rules {
        let is_selected = |at: &usize| {
            let WaveCandidate { names, labels, .. } = &clusters[*at];
            names.iter().any(|name| rule.selection.matches(name, labels))
        };
        let selected = all.iter().copied().filter(is_selected).count();
        let most = (selected * rule.percentage.unwrap_or(100) as usize).div_ceil(100);
        let mut taken: Vec<usize> = left.iter().copied().filter(is_selected).collect();
        // Named clusters go in the order of their names.
        taken.sort_by_key(|at| rule.place_in_list(&clusters[*at]));
        taken.truncate(most.min(rule.at_most.unwrap_or(most)));
        left.retain(|at| !taken.contains(at));
        waves.push((rule.clone(), taken));
    }
    let named = |name: String| WaveRule { name, ..WaveRule::default() };
    if !left.is_empty() {
        waves.push((named(LAST_WAVE.to_owned()), left));
    }
    for (number, hub) in (1..).zip(hubs) {
        let name = match number {
            1 => HUB_WAVE.to_owned(),
            _ => format!("{HUB_WAVE}-{number}"),
        };
        waves.push((named(name), vec![hub]));
    }
    waves
}
