//! Who manages an object, as far as its metadata shows.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

pub const ARGO_TRACKING: &str = "argocd.argoproj.io/tracking-id";

/// Annotations and labels that name the source of an object, each with the kind of that source.
pub const TRACKED: [(&str, &str); 5] = [
    (ARGO_TRACKING, "Application"),
    ("argocd.argoproj.io/instance", "Application"),
    ("helm.toolkit.fluxcd.io/name", "HelmRelease"),
    ("kustomize.toolkit.fluxcd.io/name", "Kustomization"),
    ("meta.helm.sh/release-name", "Helm release"),
];

/// The label by which OLM names the operator of a cluster-scoped object.
const INSTALLED_BY: (&str, &str) = ("olm.owner", "operator");

/// The object that owns it, or else what installed it: `CephCluster main`, `Helm release shop`.
pub fn owner(meta: &ObjectMeta) -> Option<String> {
    let reference = meta.owner_references.iter().flatten().next();
    reference
        .map(|owner| format!("{} {}", owner.kind, owner.name))
        .or_else(|| source(meta, Some(INSTALLED_BY)))
}

/// The source that one of [`TRACKED`] names, or else the mark `fallback`.
pub fn source(meta: &ObjectMeta, fallback: Option<(&str, &str)>) -> Option<String> {
    TRACKED.into_iter().chain(fallback).find_map(|(key, kind)| {
        // A tracking id is `APPLICATION:GROUP/KIND:NAMESPACE/NAME`.
        let name = mark(meta, key)?.split(':').next()?;
        Some(format!("{kind} {name}"))
    })
}

/// The value of an annotation or a label.
pub fn mark<'a>(meta: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    let mut maps = meta.annotations.iter().chain(&meta.labels);
    maps.find_map(|map| map.get(key)).map(String::as_str)
}
