//! Finds a login's missing permissions with as few requests as possible.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::json;
use windlass_cluster::{CallError, Cluster};

use crate::rbac::Permission;

/// An invalid namespace name, so only cluster-wide rules apply in it.
const ANYWHERE: &str = "-";

/// The permissions that the login lacks.
///
/// One request returns a namespace's rules, but the list may be incomplete. Anything it does not
/// grant is checked individually.
pub async fn lacking(
    cluster: &Cluster,
    permissions: &BTreeSet<Permission>,
) -> Result<Vec<Permission>, CallError> {
    let everywhere = rules(cluster, ANYWHERE).await?;
    let mut open: Vec<Permission> =
        permissions.iter().copied().filter(|one| !grants(&everywhere, one)).collect();
    let namespaces: BTreeSet<&str> = open.iter().filter_map(|one| one.namespace).collect();
    let within = |name| async move { Ok::<_, CallError>((name, rules(cluster, name).await?)) };
    let local = try_join_all(namespaces.into_iter().map(within)).await?;
    open.retain(|one| {
        !local.iter().any(|(name, rules)| one.namespace == Some(*name) && grants(rules, one))
    });
    let answers = try_join_all(open.iter().map(|one| is_allowed(cluster, one))).await?;
    Ok(open.into_iter().zip(answers).filter(|(_, allowed)| !allowed).map(|(one, _)| one).collect())
}

#[derive(Default, Deserialize)]
struct Review {
    #[serde(default)]
    status: ReviewStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ReviewStatus {
    allowed: bool,
    resource_rules: Vec<Rule>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Rule {
    verbs: Vec<String>,
    #[serde(deserialize_with = "windlass_cluster::views::nullable")]
    api_groups: Vec<String>,
    #[serde(deserialize_with = "windlass_cluster::views::nullable")]
    resources: Vec<String>,
    #[serde(deserialize_with = "windlass_cluster::views::nullable")]
    resource_names: Vec<String>,
}

async fn rules(cluster: &Cluster, namespace: &str) -> Result<Vec<Rule>, CallError> {
    match cluster.review_rules::<Review>(&json!({"namespace": namespace})).await {
        Ok(review) => Ok(review.status.resource_rules),
        // Some logins cannot list their rules; fall back to individual checks.
        Err(error) if error.is_forbidden() || error.is_not_found() => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

async fn is_allowed(cluster: &Cluster, permission: &Permission) -> Result<bool, CallError> {
    let (resource, part) = permission.resource.split_once('/').unwrap_or((permission.resource, ""));
    let asked = json!({
        "verb": permission.verb,
        "group": permission.group,
        "resource": resource,
        "subresource": part,
        "namespace": permission.namespace.unwrap_or_default(),
        "name": permission.name.unwrap_or_default(),
    });
    let review = cluster.review_access::<Review>(&json!({"resourceAttributes": asked})).await?;
    Ok(review.status.allowed)
}

/// Whether a rule grants a permission under RBAC matching.
fn grants(rules: &[Rule], permission: &Permission) -> bool {
    let has = |all: &[String], one: &str| all.iter().any(|known| known == "*" || known == one);
    let on = |rule: &Rule| match permission.resource.split_once('/') {
        Some((_, part)) => {
            has(&rule.resources, permission.resource) || has(&rule.resources, &format!("*/{part}"))
        }
        None => has(&rule.resources, permission.resource),
    };
    let names = |rule: &Rule| {
        rule.resource_names.is_empty()
            || rule.resource_names.iter().any(|name| Some(name.as_str()) == permission.name)
    };
    rules.iter().any(|rule| {
        has(&rule.verbs, permission.verb)
            && has(&rule.api_groups, permission.group)
            && on(rule)
            && names(rule)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rbac::{on, within};

    #[test]
    fn rule_matching_follows_rbac() {
        let check = |rule: serde_json::Value, permission: Permission, expect: bool| {
            let rule: Rule = serde_json::from_value(rule.clone()).unwrap();
            assert_eq!(grants(&[rule], &permission), expect, "{permission}");
        };
        let rule = |verbs: &[&str], resources: &[&str]| {
            json!({
                "verbs": verbs,
                "apiGroups": [""],
                "resources": resources,
            })
        };
        check(rule(&["get", "list"], &["pods"]), on("list", "", "pods"), true);
        check(rule(&["get", "list"], &["pods"]), on("patch", "", "pods"), false);
        check(rule(&["get", "list"], &["pods"]), on("list", "apps", "pods"), false);
        check(rule(&["*"], &["*"]), within("kube-system", "get", "", "pods/exec"), true);
        check(rule(&["*"], &["pods"]), on("create", "", "pods/eviction"), false);
        check(rule(&["*"], &["*/eviction"]), on("create", "", "pods/eviction"), true);
        let one = json!({
            "verbs": ["get"],
            "apiGroups": [""],
            "resources": ["secrets"],
            "resourceNames": ["mine"],
        });
        check(one.clone(), on("get", "", "secrets").named("mine"), true);
        check(one.clone(), on("get", "", "secrets").named("yours"), false);
        check(one, on("get", "", "secrets"), false);
        check(
            json!({"verbs": ["get"], "apiGroups": null, "resources": ["secrets"]}),
            on("get", "", "secrets"),
            false,
        );
    }
}
