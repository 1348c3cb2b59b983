//! Chooses the releases between two versions, one per minor release. Pure.

use std::collections::BTreeSet;

use semver::Version;
use windlass_cluster::views::{ClusterVersion, ConditionalRisk, PublishedRelease, Status};
use windlass_common::release::{Minor, Release};
use windlass_common::text::list;
use windlass_openshift::graph::{Successor, UpdateGraph};

/// Maximum alternative releases listed in an error.
const MAX_LISTED: usize = 5;

pub(super) struct ReleaseChooser<'a> {
    /// Without it, only the cluster's own offers are known.
    pub(super) graph: Option<&'a UpdateGraph>,
    pub(super) version: &'a ClusterVersion,
    pub(super) accepted: &'a [String],
}

pub(super) fn parsed(release: &PublishedRelease) -> Option<Release> {
    Some(Release { version: release.version.parse().ok()?, image: release.image.clone() })
}

/// The cluster's own list of updates, newest first.
pub(super) fn own_offers(version: &ClusterVersion) -> Vec<Successor> {
    let plain = version.plain_updates().map(|release| (release, Vec::new()));
    let conditional = version.status.conditional_updates.iter();
    let mut offers: Vec<Successor> = plain
        .chain(conditional.map(|update| (&update.release, update.risks.clone())))
        .filter_map(|(release, risks)| Some(Successor { release: parsed(release)?, risks }))
        .collect();
    offers.sort_by(|a, b| b.release.version.cmp(&a.release.version));
    offers
}

pub(super) fn risk_text(risk: &ConditionalRisk) -> String {
    let text = format!("{}: {} {}", risk.name, risk.message.trim(), risk.url);
    text.trim_end().to_owned()
}

impl ReleaseChooser<'_> {
    fn is_here(&self, from: &Version) -> bool {
        self.version.status.desired.version == from.to_string()
    }

    /// Each offer keeps only the risks that the cluster has not ruled out.
    pub(super) fn offers(&self, from: &Version) -> Vec<Successor> {
        let mut offers = match self.graph {
            Some(graph) => graph.successors(from),
            None if self.is_here(from) => own_offers(self.version),
            None => Vec::new(),
        };
        let judged = &self.version.status.conditional_updates;
        for offer in offers.iter_mut().filter(|_| self.is_here(from)) {
            let Some(update) =
                judged.iter().find(|update| update.release.image == offer.release.image)
            else {
                continue;
            };
            offer.risks.retain(|risk| {
                let known = update.risks.iter().find(|known| known.name == risk.name);
                known.is_none_or(|known| update.recommended_despite(known) != Status::True)
            });
        }
        offers
    }

    pub(super) fn open_risks<'s>(&self, offer: &'s Successor) -> Vec<&'s ConditionalRisk> {
        let is_open = |risk: &&ConditionalRisk| !self.accepted.contains(&risk.name);
        offer.risks.iter().filter(is_open).collect()
    }

    /// The newest releases that lead to the last minor, or to `exact` within it.
    fn way(
        &self,
        from: &Version,
        minors: &[Minor],
        exact: Option<&Version>,
        despite_risks: bool,
    ) -> Option<Vec<Successor>> {
        let Some((minor, rest)) = minors.split_first() else {
            return exact.is_none_or(|exact| exact == from).then(Vec::new);
        };
        self.offers(from).into_iter().find_map(|offer| {
            let version = &offer.release.version;
            let is_usable = despite_risks || self.open_risks(&offer).is_empty();
            if !minor.has(version) || version <= from || !is_usable {
                return None;
            }
            let onward = self.way(version, rest, exact, despite_risks)?;
            Some([vec![offer], onward].concat())
        })
    }

    /// The hops through `minors`, or why there are none.
    pub(super) fn hops(
        &self,
        from: &Version,
        minors: &[Minor],
        exact: Option<&Version>,
    ) -> Result<Vec<Successor>, String> {
        self.refuse_unknown_risks()?;
        if let Some(hops) = self.way(from, minors, exact, false) {
            return Ok(hops);
        }
        let Some(risky) = self.way(from, minors, exact, true) else {
            let offers = self.offers(from).into_iter();
            let offered: Vec<Version> = offers.map(|offer| offer.release.version).collect();
            let offered = match offered[..] {
                [] => "none".to_owned(),
                _ => list::and_more(&offered, MAX_LISTED),
            };
            let last = minors.last().map_or_default(ToString::to_string);
            let target = exact.map_or(last, ToString::to_string);
            return Err(format!(
                "there is no update path from {from} to {target} (offered from {from}: {offered})"
            ));
        };
        let open = risky.iter().flat_map(|hop| {
            self.open_risks(hop).into_iter().map(|risk| {
                format!(
                    "{} has the risk {} (to accept it: --accept-risk {})",
                    hop.release.version,
                    risk_text(risk),
                    risk.name
                )
            })
        });
        Err(open.collect::<Vec<_>>().join("; "))
    }

    /// A misspelled risk would otherwise appear to be accepted.
    fn refuse_unknown_risks(&self) -> Result<(), String> {
        let own = self.version.status.conditional_updates.iter();
        let mut known: BTreeSet<&str> = self.graph.map_or_default(UpdateGraph::risk_names);
        known.extend(own.flat_map(|update| &update.risks).map(|risk| risk.name.as_str()));
        let Some(unknown) = self.accepted.iter().find(|name| !known.contains(name.as_str())) else {
            return Ok(());
        };
        let known: Vec<&str> = known.into_iter().collect();
        Err(format!(
            "no update has a risk {unknown:?} (risks: {})",
            if known.is_empty() { "none".to_owned() } else { known.join(", ") }
        ))
    }
}
