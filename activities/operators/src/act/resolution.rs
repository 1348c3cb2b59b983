//! Why OLM can't resolve a namespace, and the way out.
//!
//! OLM resolves all subscriptions of a namespace together. If that fails, it sets `ResolutionFailed`
//! on each of them, and updates none. The condition has no time, is part of every healthy edge, and
//! stays until the next resolution. So only the other objects can tell whether it will last.

use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{InstalledOperator, Subscription, View as _, timestamp};
use windlass_common::card::minutes;
use windlass_common::condition::Reason;
use windlass_engine::Timestamp;

use super::namespace::{OlmNamespace, stem};

/// From a new CSV to the resolution that clears the condition: a slow edge, and OLM's resync.
const AFTER_EDGE: Duration = minutes(60);

pub(crate) struct ResolutionFailure {
    pub(crate) cause: ResolutionCause,
    /// With OLM's message, and the way out.
    pub(crate) reason: Reason,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ResolutionCause {
    /// A CSV is not tied to the subscription of its package. OLM never adopts one.
    UntiedCsv,
    /// A catalog did not answer. OLM keeps trying.
    Catalog,
    /// No set of versions satisfies all subscriptions and dependencies.
    Constraints,
}

impl OlmNamespace {
    /// upstream: resolution-failure-lasts
    pub(crate) fn resolution_failure(&self) -> Option<ResolutionFailure> {
        let (condition, reason) = self.reported("ResolutionFailed")?;
        let mut csvs = self.csvs.iter();
        let untied = csvs.find_map(|csv| Some((csv, self.untied_subscription(csv)?)));
        let (cause, remedy) = match untied {
            _ if condition.reason == "ErrorPreventedResolution" => (
                ResolutionCause::Catalog,
                "unless the catalog that it names is only restarting, repair or delete that, even \
                 if no operator comes from it"
                    .to_owned(),
            ),
            Some((csv, subscription)) => {
                (ResolutionCause::UntiedCsv, self.reinstallation(csv, subscription))
            }
            None => (
                ResolutionCause::Constraints,
                "correct or remove the subscription or CSV that it names".to_owned(),
            ),
        };
        let reason = reason.remedy(remedy);
        Some(ResolutionFailure { cause, reason })
    }

    /// The subscription of this CSV's package, if it has no CSV, as after it was created again.
    pub(crate) fn untied_subscription(&self, csv: &InstalledOperator) -> Option<&Subscription> {
        let is_tied = self
            .subscriptions
            .iter()
            .any(|it| it.status.installed_csv == csv.name() || it.status.current_csv == csv.name());
        if is_tied || !self.edges().is_empty() {
            return None;
        }
        self.subscriptions.iter().find(|it| {
            let label = format!("operators.coreos.com/{}.{}", it.spec.name, self.name);
            self.installed(it).is_none()
                && (stem(csv.name()) == it.spec.name || csv.has_label(&label))
        })
    }

    pub(crate) fn reinstallation(
        &self,
        csv: &InstalledOperator,
        subscription: &Subscription,
    ) -> String {
        format!(
            "{} is no longer tied to subscription {}: delete it with `oc -n {} delete csv {}`, which \
             stops the operator until OLM has installed it again from its channel",
            csv.name(),
            subscription.name(),
            quote(&self.name),
            quote(csv.name())
        )
    }

    /// Whether the condition may be from an edge that is in progress, or has just ended.
    pub(crate) fn had_edge_lately(&self, now: Timestamp) -> bool {
        let csvs = self.csvs.iter();
        let mut created = csvs.filter_map(|csv| csv.metadata.creation_timestamp.as_ref());
        !self.edges().is_empty() || created.any(|at| timestamp(at).plus(AFTER_EDGE) > now)
    }
}
