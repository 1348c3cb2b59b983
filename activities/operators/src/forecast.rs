//! What each operator will do in each slot of an update, as far as the catalogs show.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_common::release::Minor;
use windlass_openshift::preflight::PlanFindings;

use crate::OperatorSettings;
use crate::choose::{Move, Slot, shown};
use crate::ids::{CatalogId, OperatorId};
use crate::objects::ObjectRule;
use crate::offer::Bundle;
use crate::rules::{Rule, Rules};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ForecastOperators {
    #[serde(rename = "terms")]
    pub settings: OperatorSettings,
    pub from: Minor,
    pub hops: Vec<Minor>,
    /// Whether the releases are those of a hosted cluster. This cluster's own stays as it is.
    pub hosted: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Forecast {
    pub slots: Vec<Slot>,
    pub operators: Vec<OperatorForecast>,
    /// Those that an operator uses, or that the rules name.
    pub catalogs: Vec<CatalogForecast>,
    pub findings: PlanFindings,
    /// How many VMs migrate after the last slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migrations: Option<usize>,
    pub(crate) rules: Rules,
    pub(crate) hosted: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OperatorForecast {
    pub id: OperatorId,
    /// `None` for an extension that takes any catalog.
    pub catalog: Option<CatalogId>,
    pub installed: Bundle,
    pub channel: String,
    /// Whether OLM updates it without being asked.
    pub is_automatic: bool,
    pub rule: Rule,
    /// The package of the product that sets its channel.
    pub managed_by: Option<String>,
    /// One for each slot.
    pub moves: Vec<Move>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CatalogForecast {
    pub id: CatalogId,
    pub image: String,
    /// Whether it gets each release's image without the run.
    pub follows: bool,
    /// The images that the rules give it.
    pub images: BTreeMap<Minor, String>,
}

impl OperatorForecast {
    /// Whether any slot updates it.
    pub fn is_due(&self) -> bool {
        self.moves.iter().any(|it| it.is_due)
    }

    /// Its line in [`Forecast::approved`], if it moves in this slot.
    pub fn approved(&self, slot: usize) -> Option<String> {
        let step = self.moves.get(slot).filter(|step| step.is_due)?;
        let range = step.range.as_deref().unwrap_or("any newer version");
        let channel = shown(&step.channel);
        Some(format!("{}: channel {channel}, {range}", self.id))
    }

    /// What must hold before the pools are paused. Its slot would find a sick product too late.
    pub fn rules_at_start(&self) -> Vec<ObjectRule> {
        let Rule { before, ready, .. } = &self.rule;
        let ready = ready.iter().filter(|it| self.is_due() && !before.contains(it));
        before.iter().chain(ready).cloned().collect()
    }
}

impl Forecast {
    /// What an approval of this slot covers. A new patch release in a catalog does not change it.
    pub fn approved(&self, slot: usize) -> Vec<String> {
        self.operators.iter().filter_map(|it| it.approved(slot)).collect()
    }
}
