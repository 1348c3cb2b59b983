//! The fields that an update of operators changes, and that a GitOps tool would write back.

use windlass_cluster::views::View;
use windlass_openshift::preflight::reconcilers::{REMEDY, owned};
use windlass_openshift::preflight::{Check, CheckVerdict, table};

use crate::concerns::line;
use crate::forecast::{Forecast, OperatorForecast};
use crate::survey::OlmState;

pub(crate) fn blocker(owned: &str) -> Check {
    Check {
        id: table::RECONCILERS.id.to_owned(),
        ..line(CheckVerdict::Block, &format!("{owned}; {REMEDY}"))
    }
}

pub(crate) fn of_olm(state: &OlmState, forecast: &Forecast) -> Vec<Check> {
    let mut found = Vec::new();
    for operator in &forecast.operators {
        if !operator.rule.leave && operator.managed_by.is_none() {
            found.extend(of_operator(state, operator));
        }
    }
    for catalog in &forecast.catalogs {
        if catalog.images.values().any(|image| *image != catalog.image) {
            let id = &catalog.id;
            let source = find(&state.sources, &id.namespace, &id.name);
            found.extend(source.and_then(|it| owned(it, "catalog", "image")));
            let source = find(&state.cluster_catalogs, &id.namespace, &id.name);
            found.extend(source.and_then(|it| owned(it, "catalog", "source.image.ref")));
        }
    }
    found.iter().map(|it| blocker(it)).collect()
}

fn of_operator(state: &OlmState, operator: &OperatorForecast) -> Vec<String> {
    let id = &operator.id;
    let mut due = operator.moves.iter().filter(|it| it.is_due);
    let has_new_channel = due.any(|it| it.channel != operator.channel);
    let mut found = Vec::new();
    if let Some(subscription) = find(&state.subscriptions, &id.namespace, &id.name) {
        let owned = |field| owned(subscription, "subscription", field);
        found.extend(owned("installPlanApproval").filter(|_| operator.is_automatic));
        found.extend(owned("channel").filter(|_| has_new_channel));
    }
    if let Some(extension) = find(&state.extensions, &id.namespace, &id.name) {
        let owned = |field| owned(extension, "extension", field);
        let has_new_version = operator.is_automatic || operator.is_due();
        found.extend(owned("source.catalog.version").filter(|_| has_new_version));
        found.extend(owned("source.catalog.channels").filter(|_| has_new_channel));
    }
    found
}

fn find<'a, K: View>(all: &'a [K], namespace: &str, name: &str) -> Option<&'a K> {
    all.iter()
        .find(|it| it.namespace_name() == namespace && it.name() == name)
}
