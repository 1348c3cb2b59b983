//! Permissions as roles and bindings, ready to apply.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Permission;

const RBAC: &str = "rbac.authorization.k8s.io";

/// The cluster role, and one role for each namespace, that grant these permissions and no more.
pub fn roles_granting(name: &str, permissions: &BTreeSet<Permission>) -> Vec<Value> {
    let is_implied =
        |one: &Permission| permissions.iter().any(|other| other != one && other.covers(one));
    let mut by_namespace: BTreeMap<Option<&str>, Vec<&Permission>> = BTreeMap::new();
    for permission in permissions.iter().filter(|one| !is_implied(one)) {
        by_namespace.entry(permission.namespace).or_default().push(permission);
    }
    let role = |(namespace, permissions): (Option<&str>, Vec<&Permission>)| {
        let (kind, metadata) = match namespace {
            None => ("ClusterRole", json!({"name": name})),
            Some(namespace) => ("Role", json!({"name": name, "namespace": namespace})),
        };
        json!({
            "apiVersion": format!("{RBAC}/v1"),
            "kind": kind,
            "metadata": metadata,
            "rules": rules(&permissions),
        })
    };
    by_namespace.into_iter().map(role).collect()
}

/// Verbs share a rule where they are for the same objects.
fn rules(permissions: &[&Permission]) -> Vec<Value> {
    let mut names: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for one in permissions {
        names.entry((one.group, one.resource, one.verb)).or_default().extend(one.name);
    }
    let mut verbs: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for ((group, resource, verb), names) in names {
        verbs.entry((group, resource, names)).or_default().push(verb);
    }
    let rules = verbs.into_iter().map(|((group, resource, names), verbs)| {
        let mut rule = json!({"apiGroups": [group], "resources": [resource], "verbs": verbs});
        if !names.is_empty() {
            rule["resourceNames"] = json!(names);
        }
        rule
    });
    rules.collect()
}

/// Who gets the permissions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Grantee {
    /// A user name, as shown by `oc whoami`.
    User(String),
    Group(String),
    ServiceAccount {
        namespace: String,
        name: String,
    },
}

impl Grantee {
    /// Differs for each grantee, and has none of the characters that a binding's name must not.
    fn in_name(&self) -> String {
        let text = match self {
            Self::User(name) => format!("user:{name}"),
            Self::Group(name) => format!("group:{name}"),
            Self::ServiceAccount { namespace, name } => format!("account:{namespace}:{name}"),
        };
        text.replace('~', "~7e").replace('/', "~2f").replace('%', "~25")
    }

    fn subject(&self) -> Value {
        match self {
            Self::User(name) => json!({"apiGroup": RBAC, "kind": "User", "name": name}),
            Self::Group(name) => json!({"apiGroup": RBAC, "kind": "Group", "name": name}),
            Self::ServiceAccount { namespace, name } => {
                json!({"kind": "ServiceAccount", "name": name, "namespace": namespace})
            }
        }
    }
}

/// A binding for each role among these objects, and each grantee. Applying a binding replaces its
/// subjects, so grantees share none.
pub fn bindings(roles: &[Value], grantees: &[Grantee]) -> Vec<Value> {
    let mut bindings = Vec::new();
    for role in roles {
        let Some(kind) = role["kind"].as_str().filter(|kind| kind.ends_with("Role")) else {
            continue;
        };
        let name = role["metadata"]["name"].as_str().unwrap_or_default();
        for grantee in grantees {
            let mut metadata = role["metadata"].clone();
            metadata["name"] = json!(format!("{name}:{}", grantee.in_name()));
            bindings.push(json!({
                "apiVersion": format!("{RBAC}/v1"),
                "kind": format!("{kind}Binding"),
                "metadata": metadata,
                "roleRef": {"apiGroup": RBAC, "kind": kind, "name": name},
                "subjects": [grantee.subject()],
            }));
        }
    }
    bindings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rbac::{on, within};

    /// upstream: resource-names
    #[test]
    fn a_rule_has_names_unless_every_object_is_needed() {
        let map = |verb| within("a", verb, "", "configmaps");
        let node = on("get", "", "nodes");
        let needed =
            [map("create"), map("get").named("x"), map("patch").named("x"), node, node.named("n")];
        let roles = roles_granting("windlass-test", &needed.into());
        assert_eq!(
            roles[0]["rules"],
            json!([{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}])
        );
        assert_eq!(roles[1]["metadata"], json!({"name": "windlass-test", "namespace": "a"}));
        let expected = json!([
            {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create"]},
            {
                "apiGroups": [""],
                "resources": ["configmaps"],
                "verbs": ["get", "patch"],
                "resourceNames": ["x"],
            },
        ]);
        assert_eq!(roles[1]["rules"], expected);
    }
}
