//! The row that describes a check, in the table of the updates or in a subject's own.

use serde::Deserialize;
use windlass_cluster::views::View;
use windlass_common::check::{Check, CheckVerdict};

use super::facts::{Fact, Facts, Listing};
use super::input::Preflight;
use super::report::{CheckFindings, CheckOutcome, finding_of_text};

/// All that is known of a check without running it.
#[derive(Clone, Copy)]
pub struct CheckRow {
    /// `P09`. Related checks share one. Empty if the check reports one line per finding.
    pub number: &'static str,
    pub id: &'static str,
    /// What is true if it passes.
    title: &'static str,
    pub(super) firmness: Firmness,
    /// Whether it has findings that can't be accepted because data is at stake.
    guards_data: bool,
    pub scope: CheckScope,
    pub repetition: Repetition,
    /// If a dump lacks one of these, the check's findings mean nothing.
    pub needs: &'static [Fact],
    /// Without one of these, its findings count, but it can't pass.
    pub reads: &'static [Fact],
    /// The kinds of object that are read for it. A check can't pass without one of them.
    pub lists: [Option<Listing>; 3],
    /// `None` if an activity collects the findings itself, and calls [`Self::judge`].
    function: Option<CheckFn>,
    applies: fn(&Facts, &Preflight) -> bool,
}

type CheckFn = fn(&Facts, &Preflight) -> CheckOutcome;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Firmness {
    OnlyWarns,
    /// It blocks unless the user accepts it.
    Acceptable,
    /// It can't be accepted, for this reason.
    Firm(&'static str),
}

/// When an open run asks a blocking check again. Each exception has its reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Repetition {
    Always,
    BeforeHops(&'static str),
    /// Never by day.
    ByOwnStep(&'static str),
    Never(&'static str),
}

/// The runs that call a check's function. The updates of a cluster call all of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckScope {
    /// Only the workflows whose table has the row.
    Own,
    /// Also runs that give a hosted cluster a new release.
    Releases,
    /// Also runs that drain the nodes of any cluster, hosted or not.
    Drains,
    /// Also runs that drain and reboot the nodes of machine config pools.
    Reboots,
}

/// The kinds that these rows list. A recheck leaves out the rows that it does not repeat.
pub(super) fn listings<'a>(
    rows: impl IntoIterator<Item = &'a CheckRow>,
    is_recheck: bool,
) -> Vec<Listing> {
    let mut all = Vec::new();
    for row in rows.into_iter().filter(|row| !is_recheck || row.is_rechecked(true)) {
        for mut listing in row.lists.into_iter().flatten() {
            listing.is_firm = row.guards_data || row.why_firm().is_some();
            all.push(listing);
        }
    }
    all
}

impl CheckRow {
    /// A check that can block, and that users can accept.
    pub const fn new(number: &'static str, id: &'static str, title: &'static str) -> Self {
        Self {
            number,
            id,
            title,
            firmness: Firmness::Acceptable,
            guards_data: false,
            scope: CheckScope::Own,
            repetition: Repetition::Always,
            needs: &[],
            reads: &[],
            lists: [None; 3],
            function: None,
            applies: |_, _| true,
        }
    }

    pub const fn unnumbered(id: &'static str, title: &'static str) -> Self {
        Self::new("", id, title)
    }

    /// The same check, for an activity that looks at the hazard in its own way.
    #[must_use]
    pub const fn titled(self, title: &'static str) -> Self {
        Self { title, ..self }
    }

    /// `why` says what would happen if a run ignored the check.
    #[must_use]
    pub const fn firm(self, why: &'static str) -> Self {
        Self { firmness: Firmness::Firm(why), ..self }
    }

    /// Only some of its findings can be accepted. A recheck insists on its lists, as for a firm row.
    pub(super) const fn guards_data(self) -> Self {
        Self { guards_data: true, ..self }
    }

    #[must_use]
    pub const fn only_warns(self) -> Self {
        Self { firmness: Firmness::OnlyWarns, ..self }
    }

    #[must_use]
    pub const fn repeated(self, repetition: Repetition) -> Self {
        Self { repetition, ..self }
    }

    /// Whether a recheck asks it for a hop, or for another step.
    pub(super) fn is_rechecked(&self, is_hop: bool) -> bool {
        self.firmness != Firmness::OnlyWarns
            && match self.repetition {
                Repetition::Always => true,
                Repetition::BeforeHops(_) => is_hop,
                Repetition::ByOwnStep(_) | Repetition::Never(_) => false,
            }
    }

    pub(super) const fn calls(self, function: CheckFn) -> Self {
        Self { function: Some(function), ..self }
    }

    /// Leaves the check out of the report unless `applies` holds.
    pub(super) const fn only_if(self, applies: fn(&Facts, &Preflight) -> bool) -> Self {
        Self { applies, ..self }
    }

    /// For a check that has nothing to say to `--to current`.
    pub(super) const fn only_for_releases(self) -> Self {
        self.only_if(|_, plan| !plan.rolls_changes)
    }

    pub(super) const fn also_before(self, scope: CheckScope) -> Self {
        Self { scope, ..self }
    }

    pub(super) const fn needs(self, needs: &'static [Fact]) -> Self {
        Self { needs, ..self }
    }

    pub(super) const fn reads(self, reads: &'static [Fact]) -> Self {
        Self { reads, ..self }
    }

    /// Has all objects of a kind read for the check, which gets them with [`Facts::all`].
    pub(super) const fn lists<K: View>(self) -> Self {
        self.with_listing(Listing::of::<K>())
    }

    /// Like [`Self::lists`], but a recheck needs the objects only if `matter` holds. That function
    /// sees the pods and the webhooks, but no other list.
    pub(super) const fn lists_sparingly<K: View>(self, matter: fn(&Facts) -> bool) -> Self {
        let mut listing = Listing::of::<K>();
        listing.is_needed_in_recheck = matter;
        self.with_listing(listing)
    }

    /// Like [`Self::lists`], for a warning that needs the objects only if `matter` holds of the pods.
    pub(super) const fn lists_to_warn<K: View>(self, matter: fn(&Facts) -> bool) -> Self {
        let mut listing = Listing::of::<K>();
        listing.is_needed_at_start = matter;
        listing.is_needed_in_recheck = |_| false;
        self.with_listing(listing)
    }

    /// Like [`Self::lists`], for a check that would report an object of `namespace` as missing if a
    /// dump lacks it.
    pub(super) const fn relies_on<K: View>(self, namespace: &'static str) -> Self {
        let mut listing = Listing::of::<K>();
        listing.vital_namespace = Some(namespace);
        self.with_listing(listing)
    }

    const fn with_listing(mut self, listing: Listing) -> Self {
        let mut free = 0;
        while self.lists[free].is_some() {
            free += 1;
        }
        self.lists[free] = Some(listing);
        self
    }

    pub(super) fn has_number(&self, name: &str) -> bool {
        !self.number.is_empty() && self.number.eq_ignore_ascii_case(name)
    }

    /// Whether this is its id or its number.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.id == name || self.has_number(name)
    }

    pub(super) fn why_firm(&self) -> Option<&'static str> {
        match self.firmness {
            Firmness::Firm(why) => Some(why),
            Firmness::OnlyWarns | Firmness::Acceptable => None,
        }
    }

    /// Calls the check's function, if it has one and applies.
    pub(super) fn run(&self, facts: &Facts, plan: &Preflight) -> Option<Check> {
        Some(self.with_outcome(self.outcome(facts, plan)?))
    }

    pub(super) fn outcome(&self, facts: &Facts, plan: &Preflight) -> Option<CheckOutcome> {
        let function = self.function?;
        if !(self.applies)(facts, plan) {
            return None;
        }
        let mut outcome = function(facts, plan);
        let unread = facts
            .unread
            .iter()
            .rfind(|(fact, _)| self.needs.contains(fact) || self.reads.contains(fact));
        if let Some((_, why)) = unread {
            outcome.mark_unread(why);
        }
        for why in self.lists.iter().flatten().filter_map(|it| it.failure(facts)) {
            outcome.mark_unread(why);
        }
        Some(outcome)
    }

    /// The most severe findings decide the verdict.
    pub fn judge(&self, findings: CheckFindings, remedy: &str) -> Check {
        self.with_outcome(findings.conclude(remedy))
    }

    /// A single finding, whose text includes the remedy.
    pub fn line(&self, verdict: CheckVerdict, text: String) -> Check {
        let finding = (verdict == CheckVerdict::Block).then(|| finding_of_text(text.clone()));
        self.with_outcome(CheckOutcome {
            verdict,
            evidence: vec![text],
            remedy: None,
            blocks_on: finding.into_iter().collect(),
            is_unread: false,
        })
    }

    pub(super) fn with_outcome(&self, mut outcome: CheckOutcome) -> Check {
        debug_assert!(
            outcome.verdict != CheckVerdict::Block || self.firmness != Firmness::OnlyWarns,
            "the check {} blocks, but its row says that it only warns",
            self.id
        );
        for finding in &mut outcome.blocks_on {
            if finding.key.check.is_empty() {
                self.id.clone_into(&mut finding.key.check);
            }
        }
        Check {
            number: self.number.to_owned(),
            id: self.id.to_owned(),
            title: self.title.to_owned(),
            verdict: outcome.verdict,
            evidence: outcome.evidence,
            remedy: outcome.remedy,
            accepted: None,
            blocks_on: outcome.blocks_on,
        }
    }
}
