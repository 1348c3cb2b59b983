//! The object that a hook patches or waits for.

use std::fmt;

use serde_json::Value;
use windlass_cluster::views::ApiResource;
use windlass_cluster::{CallError, Cluster, Patch};
use windlass_common::rbac::Permission;

#[derive(Clone, Copy)]
pub(super) struct HookObject<'a> {
    pub(super) api_version: &'a str,
    pub(super) resource: &'a str,
    pub(super) namespace: Option<&'a str>,
    pub(super) name: &'a str,
}

impl HookObject<'_> {
    pub(super) fn check(self) -> Result<(), String> {
        if self.resource.contains(|c: char| c.is_uppercase() || c == '.') {
            return Err(format!(
                "{:?} is not a resource; write the plural that `oc api-resources` shows",
                self.resource
            ));
        }
        if self.resource == "secrets" {
            let why = "a Secret's values would end up in the journal; use a Job or a command";
            return Err(why.to_owned());
        }
        let parts = self.api_version.splitn(2, '/').chain(self.namespace);
        parts.chain([self.resource, self.name]).try_for_each(check_name)
    }

    fn served(&self) -> ApiResource<'_> {
        ApiResource { api_version: self.api_version, plural: self.resource }
    }

    fn group(&self) -> &str {
        let split = self.api_version.split_once('/');
        split.map_or("", |(group, _)| group)
    }

    pub(super) fn path(self) -> String {
        format!("{}/{}", self.served().path(self.namespace), self.name)
    }

    pub(super) async fn get(self, cluster: &Cluster) -> Result<Option<Value>, CallError> {
        cluster.get_value(self.served(), self.namespace, self.name).await
    }

    pub(super) async fn merge(self, cluster: &Cluster, patch: Value) -> Result<(), CallError> {
        let patch = Patch::Merge(patch);
        cluster.patch_value(self.served(), self.namespace, self.name, &patch).await
    }

    /// Without a name, for all objects of its kind in its namespace.
    pub(super) fn permission(self, verb: &'static str) -> Permission {
        // Permissions use static names, and a command builds only a few.
        let leaked = |text: &str| &*text.to_owned().leak();
        Permission {
            verb,
            group: leaked(self.group()),
            resource: leaked(self.resource),
            namespace: self.namespace.map(leaked),
            name: (!self.name.is_empty()).then(|| leaked(self.name)),
        }
    }
}

/// As `oc` takes it: `deployments.apps/web -n shop`.
impl fmt::Display for HookObject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group().is_empty() { "" } else { "." };
        write!(f, "{}{dot}{}/{}", self.resource, self.group(), self.name)?;
        self.namespace.iter().try_for_each(|namespace| write!(f, " -n {namespace}"))
    }
}

/// It becomes a segment of a path.
pub(super) fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._:".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!("{name:?} is not a name in Kubernetes; correct it"))
}
