//! Finds each operator's target in a slot, from what the catalogs offer at that time.

use std::time::Duration;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::choose::{Move, Slot, Supply, Tracked, advance, shown};
use crate::forecast::{Forecast, OperatorForecast};
use crate::ids::{CatalogId, OperatorId};
use crate::offer::{Bundle, is_older};
use crate::range::is_in;
use crate::rules::{Rule, Rules};
use crate::survey::{OlmState, in_scope};

/// The package server may still show the previous catalog. So a result that falls short of the
/// forecast is read again, this often.
const REREADS: u32 = 10;
const REREAD_PAUSE: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PinOperators {
    pub(crate) slot: Option<Slot>,
    pub(crate) operators: Vec<OperatorForecast>,
    pub(crate) rules: Rules,
    pub(crate) hosted: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Pinned {
    /// The operators that get another version or channel.
    pub targets: Vec<Target>,
    /// What the forecast did not show, so that its approval does not cover it.
    pub news: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Target {
    pub id: OperatorId,
    pub from: Bundle,
    /// Never behind `from` in its channel, though its number may be lower.
    pub to: Bundle,
    pub old_channel: String,
    pub channel: String,
    /// Every CSV that an install plan may name on the way.
    pub expected: Vec<Bundle>,
    /// A guess, for durations.
    pub edges: u32,
    /// The subscriptions that this product manages.
    pub dependents: Vec<OperatorId>,
    pub rule: Rule,
}

impl Forecast {
    /// The read that finds the targets of a slot, once its catalogs are ready.
    pub fn pin(&self, slot: usize) -> PinOperators {
        PinOperators {
            slot: self.slots.get(slot).copied(),
            operators: self.operators.clone(),
            rules: self.rules.clone(),
            hosted: self.hosted,
        }
    }
}

impl ClusterActivity for PinOperators {
    card!("read-operator-targets", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|pin, _| Some(pin.predict()));
    type Output = Pinned;

    fn summary(&self) -> String {
        "read the versions that the catalogs offer".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        OlmState::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(20))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Pinned, ActivityError> {
        poll::until(&cx, REREAD_PAUSE, Limit::Looks(1 + REREADS), || async {
            let (pinned, falls_short) = self.pin(&OlmState::read(cx.world()).await?);
            if !falls_short {
                return Ok(Look::Done(pinned));
            }
            Ok(Look::Silent { at_limit: Ok(pinned) })
        })
        .await
    }
}

impl PinOperators {
    /// Also returns whether the catalogs offer less than the forecast expected.
    pub(crate) fn pin(&self, state: &OlmState) -> (Pinned, bool) {
        let mut pinned = Pinned::default();
        let Some(slot) = self.slot else {
            return (pinned, false);
        };
        let everything = state.operators(&self.rules, slot.at);
        let mut before = in_scope(everything.clone(), self.hosted);
        for operator in &mut before {
            if let Some((forecast, step)) = self.foreseen(&operator.id, slot) {
                // An extension's own range is hidden while the run holds it.
                operator.rule = forecast.rule.clone();
                operator.approved_channel = step.to.is_some().then(|| step.channel.clone());
                if step.is_due && !self.hosted {
                    operator.rule.moves = Some(vec![slot.kind()]);
                }
            }
        }
        let supply = |operator: &Tracked| match state.offer(operator) {
            Some(offer) => Supply::Offered(offer),
            None if operator.id.is_extension() => Supply::Unknown,
            None => Supply::Missing,
        };
        let supplies: Vec<Supply<'_>> = before.iter().map(supply).collect();
        let moves = advance(&mut before.clone(), &supplies, slot, self.hosted);
        let mut falls_short = false;
        for (operator, mut step) in before.into_iter().zip(moves) {
            if step.edges.is_none() && self.is_stranded(&operator.id, slot) {
                continue;
            }
            if self.stays_unresolvable(state, &operator.id, slot) {
                continue;
            }
            let foreseen = self.foreseen(&operator.id, slot).map(|(_, step)| step);
            if step.is_due && step.to.is_none() {
                blind(&mut step, &operator, foreseen);
                falls_short |= !step.is_due;
            }
            falls_short |= foreseen.is_some_and(|it| is_short_of(&step, it));
            let news = news(&operator, &step, foreseen);
            // An old tag explains a dead end.
            let mut sources = state.sources.iter().filter(|_| step.dead_end.is_some());
            let source = sources.find(|it| Some(CatalogId::of(*it)) == operator.catalog);
            let image = source.map(|it| &it.spec.image).filter(|it| !it.is_empty());
            let image = image.map_or_default(|it| format!("; its catalog has the image {it}"));
            pinned.news.extend(news.map(|text| format!("{} {slot}: {text}{image}", operator.id)));
            let package = Some(&operator.id.package);
            let dependents = everything.iter().filter(|it| it.managed_by.as_ref() == package);
            let dependents = dependents.map(|it| it.id.clone()).collect();
            pinned.targets.extend(target(operator, step, dependents));
        }
        (pinned, falls_short)
    }

    /// Whether a person has accepted that it has no edge. No install plan would come.
    fn is_stranded(&self, id: &OperatorId, slot: Slot) -> bool {
        self.foreseen(id, slot).is_some_and(|(forecast, _)| {
            let mut moves = forecast.moves.iter().take(slot.number + 1);
            moves.any(|it| it.is_stranded)
        })
    }

    /// Whether a person has accepted that OLM can't resolve its namespace, and that is still so.
    fn stays_unresolvable(&self, state: &OlmState, id: &OperatorId, slot: Slot) -> bool {
        let is_accepted = self.foreseen(id, slot).is_some_and(|(forecast, _)| {
            let mut moves = forecast.moves.iter();
            moves.any(|it| it.is_unresolvable)
        });
        is_accepted && state.namespace(&id.namespace).resolution_failure().is_some()
    }

    fn foreseen(&self, id: &OperatorId, slot: Slot) -> Option<(&OperatorForecast, &Move)> {
        let forecast = self.operators.iter().find(|it| it.id == *id)?;
        Some((forecast, forecast.moves.get(slot.number)?))
    }

    /// Every operator that is due moves, so a plan's steps don't depend on today's heads.
    pub(crate) fn predict(&self) -> Pinned {
        let target = |operator: &OperatorForecast| {
            let (step, earlier) = operator.moves.get(..=self.slot?.number)?.split_last()?;
            let reached = earlier.iter().rev().find_map(|it| it.to.as_ref());
            let from = reached.unwrap_or(&operator.installed).clone();
            let Version { major, minor, patch, .. } = from.version;
            let newer = step.to.clone().filter(|to| *to != from);
            let to = newer.unwrap_or_else(|| Bundle {
                name: format!("{}.next", operator.id.package),
                version: Version::new(major, minor, patch.saturating_add(1)),
            });
            let package = Some(&operator.id.package);
            let dependents = self.operators.iter().filter(|it| it.managed_by.as_ref() == package);
            step.is_due.then(|| Target {
                id: operator.id.clone(),
                from,
                expected: vec![to.clone()],
                to,
                old_channel: earlier.last().map_or(&operator.channel, |it| &it.channel).clone(),
                channel: step.channel.clone(),
                edges: step.edges.unwrap_or(1).max(1),
                dependents: dependents.map(|it| it.id.clone()).collect(),
                rule: operator.rule.clone(),
            })
        };
        Pinned { targets: self.operators.iter().filter_map(target).collect(), news: Vec::new() }
    }
}

/// No API shows this extension's catalog. It goes where the forecast's file led, or stays.
fn blind(step: &mut Move, operator: &Tracked, foreseen: Option<&Move>) {
    let leads_on = |it: &&Move| it.to.iter().any(|to| to.version >= operator.bundle.version);
    match foreseen.filter(leads_on) {
        Some(foreseen) => {
            step.clone_from(foreseen);
            step.through = Vec::from_iter(step.to.clone());
        }
        None => step.is_due = false,
    }
}

fn is_short_of(step: &Move, foreseen: &Move) -> bool {
    let is_lower = |(to, expected): (&Bundle, &Bundle)| is_older(&to.version, &expected.version);
    let is_elsewhere = step.is_due && foreseen.is_due && step.channel != foreseen.channel;
    step.dead_end.is_some() && foreseen.dead_end.is_none()
        || is_elsewhere
        || step.to.as_ref().zip(foreseen.to.as_ref()).is_some_and(is_lower)
}

fn news(operator: &Tracked, step: &Move, foreseen: Option<&Move>) -> Option<String> {
    if step.dead_end.is_some() {
        // One that the plan showed has been accepted.
        return step.dead_end.clone().filter(|_| foreseen.is_none_or(|it| it.dead_end.is_none()));
    }
    let to = &step.to.as_ref().filter(|_| changes(operator, step))?.version;
    let channel = shown(&step.channel);
    let Some(foreseen) = foreseen.filter(|it| it.is_due) else {
        return Some(format!("it goes to {to} in channel {channel}; the plan did not move it"));
    };
    if step.channel != foreseen.channel {
        let planned = shown(&foreseen.channel);
        return Some(format!("it goes to {to} in channel {channel}; the plan has {planned}"));
    }
    let range = foreseen.range.as_ref().filter(|range| !is_in(range, to))?;
    Some(format!("it goes to {to}; the plan has {range}"))
}

fn changes(operator: &Tracked, step: &Move) -> bool {
    let is_newer = step.to.iter().any(|to| *to != operator.bundle);
    step.is_due && (is_newer || step.channel != operator.channel)
}

fn target(operator: Tracked, step: Move, dependents: Vec<OperatorId>) -> Option<Target> {
    if !changes(&operator, &step) {
        return None;
    }
    let at_most = u32::try_from(step.through.len()).unwrap_or(u32::MAX);
    Some(Target {
        id: operator.id,
        from: operator.bundle,
        to: step.to?,
        old_channel: operator.channel,
        channel: step.channel,
        edges: step.edges.unwrap_or(at_most),
        expected: step.through,
        dependents,
        rule: operator.rule,
    })
}
