//! The operators that OLM has installed: what their catalogs offer, and how they follow an update.

pub mod act;
mod choose;
mod concerns;
mod forecast;
mod ids;
mod manifests;
mod objects;
mod offer;
mod pin;
mod products;
mod range;
mod rendered;
mod rules;
mod survey;
mod table;
#[cfg(test)]
mod tests;
mod walk;

use serde::{Deserialize, Serialize};

pub use choose::{Move, Slot};
pub use forecast::{CatalogForecast, Forecast, ForecastOperators, OperatorForecast};
pub use ids::{CatalogId, OperatorId};
pub use objects::{HeldSetting, ObjectRule, unmet};
pub use offer::Bundle;
pub use pin::{PinOperators, Pinned, Target};
pub use rendered::Catalog;
pub use rules::{Rule, Rules, hold_permissions, rule_permissions};
pub use survey::ListPackages;
pub use table::{ForecastCell, ForecastRow};

/// The package whose update migrates virtual machines.
pub const VIRTUALIZATION: &str = "kubevirt-hyperconverged";

/// The only package that the update of a hosted cluster moves.
pub const MULTICLUSTER_ENGINE: &str = "multicluster-engine";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OperatorSettings {
    /// Whether the run updates the operators. Otherwise a person does.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub update: bool,
    /// The user's rules, without those that windlass ships.
    #[serde(skip_serializing_if = "Rules::is_empty")]
    pub rules: Rules,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub catalogs: Vec<Catalog>,
}

impl OperatorSettings {
    /// Whether a dead end blocks the run.
    pub fn is_strict(&self) -> bool {
        self.update || !self.catalogs.is_empty()
    }

    /// Drops all other packages from the catalogs, which become part of the run's input.
    pub fn keep_packages(&mut self, packages: &[String]) {
        for catalog in &mut self.catalogs {
            catalog.packages.retain(|name, _| packages.contains(name));
        }
    }

    /// Whether a person has to update the product of this name.
    pub fn leaves(&self, product: &str) -> bool {
        let is_left =
            |rule: Rule| rule.leave && Rules::default().of(&rule.package).title() == product;
        let mut packages = self.rules.operators.keys();
        !self.update || packages.any(|package| is_left(self.rules.of(package)))
    }
}
