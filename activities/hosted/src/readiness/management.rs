//! Checks of the management cluster.

use serde::Deserialize;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Conditions as _, ConfigMap, Deployment, Status, View as _};
use windlass_common::check::FindingKey;
use windlass_common::condition::unschedulable;
use windlass_common::release::{Minor, Release};
use windlass_common::text::list;
use windlass_openshift::preflight::{Check, CheckFindings, OptionalRead};

use super::facts::{OPERATOR_NAMESPACE, PlaneFacts};
use crate::checks;
use crate::state::{HostedObservation, condition_text, reconcile_failure};
use crate::target::HostedRef;

const ELSEWHERE: &str = "if the HyperShift operator runs in another namespace, check it there";

/// The vendor supports hosted clusters up to this many minor releases below the operator's newest.
const SUPPORTED_MINORS: u64 = 3;

#[derive(Deserialize)]
struct SupportedVersions {
    versions: Vec<String>,
}

pub(crate) fn supported_minors(map: &ConfigMap) -> Vec<Minor> {
    let text = map.data.get("supported-versions");
    let listed = text.and_then(|text| serde_json::from_str::<SupportedVersions>(text).ok());
    let minors = listed.iter().flat_map(|listed| &listed.versions);
    minors.filter_map(|minor| minor.parse().ok()).collect()
}

/// If the run `updates_engine`, its forecast judges the releases that are too new.
pub(crate) fn supported(facts: &PlaneFacts, hops: &[Release], updates_engine: bool) -> Check {
    let mut found = CheckFindings::default();
    let minors = facts.versions.seen().map_or_default(supported_minors);
    match minors.iter().max() {
        Some(newest) => {
            let all = list::and_more(&minors, minors.len());
            let outside = hops
                .iter()
                .filter(|hop| !minors.contains(&Minor::of(&hop.version)))
                .filter(|hop| !updates_engine || Minor::of(&hop.version) < *newest);
            found.block(outside.map(|hop| {
                format!("the HyperShift operator does not support {}, only {all}", hop.version)
            }));
            let old = hops
                .last()
                .filter(|last| Minor::of(&last.version).hops_to(*newest) > Some(SUPPORTED_MINORS));
            found.warn(old.map(|last| {
                format!("{} works, but is too far behind {newest} for vendor support", last.version)
            }));
            found.fine(format!("the HyperShift operator supports {all}"));
        }
        None if facts.versions.unreadable().is_some() => {
            found.unread("the list of supported versions", &facts.versions);
        }
        None => found.unknown(
            format!("ConfigMap {OPERATOR_NAMESPACE}/supported-versions lists no versions"),
            ELSEWHERE,
        ),
    }
    checks::SUPPORTED.judge(
        found,
        "choose a supported release; for a newer one, update the multicluster engine first",
    )
}

pub(crate) fn operator(facts: &PlaneFacts) -> Check {
    let state = &facts.state;
    operator_for(&facts.operator, &state.cluster, Some(&state.hosted))
}

/// Without `hosted`, only whether the operator runs.
pub(crate) fn operator_for(
    operator: &OptionalRead<Deployment>,
    cluster: &HostedRef,
    hosted: Option<&HostedCluster>,
) -> Check {
    let subject = format!("Deployment {OPERATOR_NAMESPACE}/operator");
    let mut found = CheckFindings::default();
    match operator {
        OptionalRead::Seen(operator) if operator.status.available_replicas == 0 => {
            found.block([format!("{subject} has no available pod")]);
        }
        OptionalRead::Seen(operator) => {
            let own = hosted.map(|hosted| hosted.annotation("hypershift.openshift.io/scope"));
            let scopes = scope(operator).zip(own.map(Option::unwrap_or_default));
            found.warn(scopes.filter(|(scope, own)| scope != own).map(|(scope, own)| {
                format!("{subject} serves the scope {scope:?}, but the hosted cluster has {own:?}")
            }));
            found.fine(format!("{subject} is available"));
        }
        OptionalRead::Absent => found.unknown(format!("there is no {subject}"), ELSEWHERE),
        OptionalRead::Unreadable(_) => found.unread(&subject, operator),
    }
    let is_unseen =
        |hosted: &HostedCluster| hosted.current("ValidReleaseImage", hosted.generation()).is_none();
    if let Some(failure) = hosted.and_then(reconcile_failure) {
        found.warn([format!("the operator stops with {}", condition_text(failure))]);
    } else if hosted.is_some_and(is_unseen) {
        found.warn(["no operator has seen the last change to the hosted cluster".to_owned()]);
    }
    let remedy =
        format!("nothing moves without it; see `{} get pods`", cluster.oc_in(OPERATOR_NAMESPACE));
    checks::OPERATOR.judge(found, &remedy)
}

/// The scope annotation of the hosted clusters that an operator serves, if it is limited.
fn scope(operator: &Deployment) -> Option<&str> {
    let containers = &operator.spec.template.spec.containers;
    let scoped = containers.iter().find(|container| {
        container.variable("ENABLE_HOSTEDCLUSTERS_ANNOTATION_SCOPING") == Some("true")
    })?;
    Some(scoped.variable("HOSTEDCLUSTERS_SCOPE_ANNOTATION").unwrap_or_default())
}

pub(crate) fn room(facts: &PlaneFacts) -> Check {
    let mut found = CheckFindings::default();
    found.warn(facts.pods.iter().filter_map(|pod| {
        unschedulable(pod).map(|why| format!("pod {} can't be scheduled: {why}", pod.name()))
    }));
    let cramped = facts.cramped.all();
    if !cramped.is_empty() {
        found.warn([format!(
            "no node has room for the successors of {}",
            list::and_more(cramped, 4)
        )]);
    }
    found.unread("the management cluster's nodes and pods", &facts.cramped);
    found.fine("there is room for the pods that surge");
    checks::MANAGEMENT_ROOM.judge(found, "add a node to the management cluster")
}

pub(crate) fn images(state: &HostedObservation, releases: &[Release]) -> Check {
    let spec = &state.hosted.spec;
    let mut found = CheckFindings::default();
    let invalid = state.hosted.condition("ValidReleaseImage");
    if let Some(invalid) = invalid.filter(|valid| valid.status == Status::False) {
        let key = FindingKey::new(checks::IMAGES.id, "the release image", "invalid");
        let line = format!("the hosted cluster has {}", condition_text(invalid));
        found.block_on([key], line);
    }
    let current = repository(&spec.release.image);
    let sources = &spec.image_content_sources;
    for release in releases {
        let wanted = repository(&release.image);
        let is_mirrored = sources.iter().any(|rule| wanted.starts_with(&rule.source));
        if !is_mirrored && wanted != current {
            found.warn([format!(
                "{} is in {wanted}, but the current release is from {current}, and \
                 imageContentSources has no mirror for it",
                release.version
            )]);
        }
    }
    found.fine(format!(
        "the operator reads {current} with the pull secret {}",
        spec.pull_secret.name
    ));
    checks::IMAGES.judge(
        found,
        &format!(
            "make sure that the release is mirrored, and that Secret {}/{} can pull it",
            state.cluster.name.namespace, spec.pull_secret.name
        ),
    )
}

/// An image without its digest or tag.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        Some(_) | None => name,
    }
}
