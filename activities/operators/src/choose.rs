//! Chooses each operator's channel and version in one slot. The forecast and the pinning share it.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_common::release::Minor;
use windlass_openshift::operator_limit::Limit;

use crate::ids::{CatalogId, OperatorId};
use crate::offer::{Bundle, Entry, PackageOffer, higher, path};
use crate::range::is_in;
use crate::rules::{Rule, SlotKind};

/// A time at which operators move.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Slot {
    /// How many hops precede it.
    pub number: usize,
    /// The release that the operators must support.
    pub at: Minor,
    /// The release of the hop that follows, if any.
    pub next: Option<Minor>,
}

impl Slot {
    const LABEL: &str = "operators ";

    /// The label of its facts in a plan. Journals and digests hold it.
    pub(crate) fn label(self) -> String {
        format!("{}{self}", Self::LABEL)
    }

    /// Whether a fact with this label is about a slot.
    pub fn is_label(label: &str) -> bool {
        label.starts_with(Self::LABEL)
    }

    /// A cluster that leaves a release between two EUS releases may have just arrived there, in a
    /// run that ended before its operators had followed.
    pub(crate) fn kind(self) -> SlotKind {
        match (self.number, self.next) {
            (_, None) => SlotKind::After,
            (0, Some(next)) if self.at.is_eus() || next == self.at => SlotKind::Before,
            (_, Some(_)) => SlotKind::Between,
        }
    }

    /// Limits don't concern a patch release.
    pub(crate) fn is_blocked_by(self, limit: &Limit) -> bool {
        self.next.is_some_and(|next| next != self.at && limit.blocks(next))
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.next {
            Some(next) if self.number == 0 => write!(f, "before {next}"),
            Some(_) | None => write!(f, "at {}", self.at),
        }
    }
}

/// What one operator does in one slot.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Move {
    /// Whether it takes the updates of its channel. Otherwise it stays as it is.
    pub is_due: bool,
    pub channel: String,
    /// Its version afterwards; `None` if the catalog is not known.
    pub to: Option<Bundle>,
    /// How many install plans that takes, if the catalog shows its edges.
    pub edges: Option<u32>,
    /// The versions that an approval covers; all newer ones of the channel if `None`.
    pub range: Option<String>,
    /// Why it can't move as it must.
    pub dead_end: Option<String>,
    /// Whether the dead end is a missing edge in its own channel, which the cluster does not show.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stranded: bool,
    /// Whether the dead end is that OLM can't resolve its namespace.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unresolvable: bool,
    pub doubt: Option<String>,
    /// The versions that an install plan may name.
    #[serde(skip)]
    pub(crate) through: Vec<Bundle>,
}

/// An operator on its way through the slots.
#[derive(Clone, Debug)]
pub(crate) struct Tracked {
    pub(crate) id: OperatorId,
    pub(crate) catalog: Option<CatalogId>,
    pub(crate) bundle: Bundle,
    pub(crate) limit: Limit,
    pub(crate) channel: String,
    pub(crate) is_automatic: bool,
    pub(crate) rule: Rule,
    pub(crate) managed_by: Option<String>,
    /// Whether an earlier slot may have taken it beyond `bundle`.
    pub(crate) is_guess: bool,
    /// Whether OLM can't resolve its namespace, and the run won't change that.
    pub(crate) is_unresolvable: bool,
    /// The channel that a forecast has chosen, with more knowledge than the cluster gives.
    pub(crate) approved_channel: Option<String>,
}

/// What is known of a package in a slot's catalog.
#[derive(Clone, Copy)]
pub(crate) enum Supply<'a> {
    Unknown,
    Missing,
    Offered(&'a PackageOffer),
}

/// Takes the operators through a slot. With `only_needed`, they move only if they must.
pub(crate) fn advance(
    operators: &mut [Tracked],
    supplies: &[Supply<'_>],
    slot: Slot,
    only_needed: bool,
) -> Vec<Move> {
    let is_due =
        |it: &Tracked| it.is_ours() && (it.must_move(slot) || !only_needed && it.likes(slot));
    // One install plan carries all pending updates of a namespace.
    let due = operators.iter().filter(|it| is_due(it) && !it.id.is_extension());
    let busy: Vec<String> = due.map(|it| it.id.namespace.clone()).collect();
    let step = |(operator, supply): (&mut Tracked, &Supply<'_>)| {
        let is_carried = busy.contains(&operator.id.namespace);
        if is_due(operator) || is_carried && operator.is_ours() {
            operator.take(*supply, slot)
        } else {
            operator.stay(is_carried.then_some(*supply), slot)
        }
    };
    operators.iter_mut().zip(supplies).map(step).collect()
}

/// Where a channel leads.
struct Reach<'a> {
    channel: String,
    /// Oldest first.
    through: Vec<&'a Entry>,
    edges: Option<u32>,
    /// Whether it has newer versions, but no edge to any of them.
    is_cut_off: bool,
    /// Whether it is cut off from a version that its rule allows.
    is_stranded: bool,
    /// Why a better channel was not taken.
    passed_over: Option<String>,
}

impl Tracked {
    fn is_ours(&self) -> bool {
        !self.rule.leave && self.managed_by.is_none()
    }

    fn likes(&self, slot: Slot) -> bool {
        let slots = self.rule.moves.as_ref();
        slots.map_or(slot.kind() != SlotKind::Before, |it| it.contains(&slot.kind()))
    }

    /// Whether its limit is in the way, or it is behind the channel that the user or a rule chose.
    fn must_move(&self, slot: Slot) -> bool {
        let is_chosen = self.rule.moves.is_none() || self.likes(slot);
        slot.is_blocked_by(&self.limit) || is_chosen && self.is_behind(slot.at)
    }

    pub(crate) fn is_behind(&self, release: Minor) -> bool {
        let version = (self.bundle.version.major, self.bundle.version.minor);
        let wanted = self.rule.channel_at(release);
        let wanted = wanted.and_then(|channel| Some(numbered(&channel)?.1));
        !self.is_guess && wanted.is_some_and(|wanted| wanted > version)
    }

    /// `shared` is its supply, if another operator of its namespace moves.
    fn stay(&self, shared: Option<Supply<'_>>, slot: Slot) -> Move {
        let is_left = self.rule.leave;
        let pending = match shared {
            Some(Supply::Offered(offer)) if is_left => self.reach(offer, &self.channel, None),
            Some(_) | None => None,
        };
        let dead_end = if is_left && slot.is_blocked_by(&self.limit) {
            Some(format!("{} {}, and the rules leave it alone", self.bundle.version, self.limit))
        } else if pending.is_some_and(|reach| !reach.through.is_empty()) {
            let why = "the rules leave it alone, but its update would be in the same install plan \
                       as the others of its namespace";
            Some(why.to_owned())
        } else {
            None
        };
        Move { channel: self.channel.clone(), dead_end, ..Move::default() }
    }

    fn take(&mut self, supply: Supply<'_>, slot: Slot) -> Move {
        let range = self.rule.range_at(slot.at);
        let mut step = Move {
            is_due: true,
            channel: self.channel.clone(),
            range: range.clone(),
            ..Move::default()
        };
        step.is_unresolvable = self.is_unresolvable;
        let chosen = match supply {
            _ if self.is_unresolvable => Err("OLM can't resolve its namespace".to_owned()),
            Supply::Offered(offer) => self.choose(offer, slot, range.as_deref()),
            Supply::Missing => Err(format!("the catalog for {} lacks the package", slot.at)),
            Supply::Unknown => {
                self.channel = self.wanted_channel(slot.at).unwrap_or(step.channel);
                step.channel = self.channel.clone();
                (self.is_guess, self.limit) = (true, Limit::Unknown);
                return step;
            }
        };
        match chosen {
            Ok(reach) if reach.is_stranded => {
                step.is_due = false;
                step.is_stranded = true;
                step.dead_end = Some(self.no_edge(&reach.channel));
            }
            Ok(reach) => self.arrive(&reach, &mut step),
            Err(why) => (step.is_due, step.dead_end) = (false, Some(why)),
        }
        step
    }

    fn arrive(&mut self, reach: &Reach<'_>, step: &mut Move) {
        let no_edge = reach.is_cut_off.then(|| self.no_edge(&reach.channel));
        step.doubt = no_edge.or_else(|| reach.passed_over.clone());
        if let Some(last) = reach.through.last() {
            (self.bundle, self.limit) = (last.bundle.clone(), last.limit.clone());
            self.is_guess = false;
        }
        self.channel.clone_from(&reach.channel);
        step.channel.clone_from(&reach.channel);
        step.through = reach.through.iter().map(|it| it.bundle.clone()).collect();
        step.edges = reach.edges;
        step.to = Some(self.bundle.clone());
        let version = &self.bundle.version;
        step.range.get_or_insert_with(|| format!("{}.{}.x", version.major, version.minor));
    }

    /// The channel that its rule names, or the release's own if its channel is named after a recent
    /// one. Never an older channel than its present one.
    fn wanted_channel(&self, release: Minor) -> Option<String> {
        let present = numbered(&self.channel);
        if let Some(wanted) = self.rule.channel_at(release) {
            let is_older = numbered(&wanted).zip(present).is_some_and(|(it, own)| it.1 < own.1);
            return (!is_older).then_some(wanted);
        }
        let (stem, (major, minor)) = present?;
        let behind = Minor::new(major, minor).hops_to(release)?;
        (behind <= 2).then(|| format!("{stem}{release}"))
    }

    /// The channels to try, best first.
    fn candidates(&self, offer: &PackageOffer, release: Minor) -> Vec<String> {
        let wanted = self.wanted_channel(release);
        if wanted.is_some() && self.rule.channel_at(release).is_some() {
            return Vec::from_iter(wanted);
        }
        let own = numbered(&self.channel);
        let stem = own.map_or(self.channel.as_str(), |(stem, _)| stem);
        let mut later: Vec<_> = offer
            .channels
            .keys()
            .filter_map(|name| Some((numbered(name)?, name)))
            .filter(|((other, _), _)| {
                other.trim_end_matches(['-', 'v']) == stem.trim_end_matches(['-', 'v'])
            })
            .filter(|((_, number), _)| own.is_none_or(|(_, own)| *number > own))
            .collect();
        later.sort();
        let later = later.into_iter().map(|(_, name)| name.clone());
        let first = self.approved_channel.clone().into_iter().chain(wanted);
        let known = first.chain([self.channel.clone()]).chain(later);
        known.chain([offer.default_channel.clone()]).collect()
    }

    /// The first channel that takes it far enough; otherwise why the best one does not.
    fn choose<'a>(
        &self,
        offer: &'a PackageOffer,
        slot: Slot,
        range: Option<&str>,
    ) -> Result<Reach<'a>, String> {
        let candidates = self.candidates(offer, slot.at);
        let mut refusal = None;
        let mut passed_over = None;
        for reach in candidates.iter().filter_map(|it| self.reach(offer, it, range)) {
            if let Some(why) = self.manual_step(&reach) {
                return Err(why);
            }
            match self.refusal(&reach, slot, range) {
                Some(why) => {
                    if refusal.is_none() && reach.channel != self.channel {
                        passed_over = Some(format!("it takes another channel: {why}"));
                    }
                    refusal.get_or_insert(why);
                }
                None if reach.channel != self.channel => {
                    return Ok(Reach { passed_over, ..reach });
                }
                None => {
                    let passed_over = refusal.map(|why| format!("it keeps its channel: {why}"));
                    return Ok(Reach { passed_over, ..reach });
                }
            }
        }
        let served: Vec<&str> = offer.channels.keys().map(String::as_str).collect();
        let wanted = candidates.first().map_or("", String::as_str);
        let missing = format!(
            "no channel for {}: the catalog has {}, but not {wanted}",
            slot.at,
            served.join(", ")
        );
        match refusal {
            Some(why) if offer.entries(wanted, self.id.is_extension()).is_some() => Err(why),
            Some(why) => Err(format!("{missing}, and {why}")),
            None => Err(missing),
        }
    }

    fn manual_step(&self, reach: &Reach<'_>) -> Option<String> {
        let step = self.rule.by_hand.as_ref()?;
        let to = &reach.through.last()?.bundle.version;
        (self.bundle.version < step.version && *to >= step.version)
            .then(|| format!("the update to {} must be done by hand: {}", step.version, step.why))
    }

    fn refusal(&self, reach: &Reach<'_>, slot: Slot, range: Option<&str>) -> Option<String> {
        let last = reach.through.last();
        let (bundle, limit) =
            last.map_or((&self.bundle, &self.limit), |it| (&it.bundle, &it.limit));
        let is_blocked = slot.is_blocked_by(limit);
        let is_switch = reach.channel != self.channel;
        if reach.is_cut_off && (is_blocked || is_switch) {
            return Some(self.no_edge(&reach.channel));
        }
        let version = &bundle.version;
        let within = range.map_or_default(|it| format!(" within {it}"));
        let channel = shown(&reach.channel);
        if is_blocked {
            return Some(format!(
                "{version} {limit}, and channel {channel} leads no further{within}"
            ));
        }
        (is_switch && last.is_none() && !self.is_guess && reach.edges.is_none())
            .then(|| format!("channel {channel} has nothing as new as {version}{within}"))
    }

    fn no_edge(&self, channel: &str) -> String {
        format!("channel {} has no edge from {}", shown(channel), self.bundle.version)
    }

    /// `None` if the channel is not served.
    fn reach<'a>(
        &self,
        offer: &'a PackageOffer,
        channel: &str,
        range: Option<&str>,
    ) -> Option<Reach<'a>> {
        let all = offer.entries(channel, self.id.is_extension())?;
        let is_listed = all.iter().any(|it| it.bundle.name == self.bundle.name);
        let mut entries = if self.id.is_extension() {
            higher(&all, &self.bundle)
        } else {
            offer.ahead(&all, &self.bundle)
        };
        let has_newer = !entries.is_empty();
        let fits = |entry: &&Entry| range.is_none_or(|it| is_in(it, &entry.bundle.version));
        if self.id.is_extension() {
            // It can be told where to go. A subscription can only be stopped on OLM's way.
            entries.truncate(entries.iter().rposition(fits).map_or(0, |last| last + 1));
        }
        let skips_all = entries.last().is_some_and(|head| head.follows(&self.bundle));
        let has_edges = !self.is_guess && (!offer.lacks_edges || skips_all);
        let is_wanted = !entries.is_empty();
        let is_allowed = entries.iter().any(fits);
        let mut through = if has_edges { path(&entries, &self.bundle) } else { entries };
        let is_cut_off = is_wanted && through.is_empty();
        // Without edges, an entry with a lower number may lie behind, unless it is the head.
        let head = through.last().copied();
        let is_goal = |it: &&Entry| {
            fits(it) && (has_edges || it.bundle.version > self.bundle.version || Some(*it) == head)
        };
        through.truncate(through.iter().rposition(is_goal).map_or(0, |last| last + 1));
        let is_counted = if has_newer { has_edges } else { is_listed };
        Some(Reach {
            channel: channel.to_owned(),
            edges: is_counted.then(|| u32::try_from(through.len()).unwrap_or(u32::MAX)),
            through,
            is_cut_off,
            is_stranded: is_cut_off && is_allowed,
            passed_over: None,
        })
    }
}

/// `stable-4.16` as `stable-` and (4, 16).
fn numbered(channel: &str) -> Option<(&str, (u64, u64))> {
    let stem = channel.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let (major, minor) = channel[stem.len()..].split_once('.')?;
    Some((stem, (major.parse().ok()?, minor.parse().ok()?)))
}

pub(crate) fn shown(channel: &str) -> &str {
    if channel.is_empty() { "(default)" } else { channel }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_is_read_as_released() {
        let slot = Slot { number: 1, at: Minor::new(4, 17), next: None };
        assert_eq!(slot.label(), "operators at 4.17");
        assert!(Slot::is_label(&slot.label()) && !Slot::is_label("pools"));
    }
}
