//! P64: an outage of a hosted cluster takes down nothing that the run needs to end it.
//!
//! The run's lease, replica, login and commands all go to a management cluster, which stays up. It
//! can still depend on the hosted cluster in three ways: an admission webhook, a registry or the
//! backups' object store may be served from there. Each shows by its address, which is a Service in
//! the control plane's namespace, or a name in the domain of the hosted cluster's routes.

use serde_json::Value;
use windlass_cluster::views::hosted::StorageLocation;
use windlass_cluster::views::{
    AdmissionRequest, MutatingWebhooks, Namespace, ValidatingWebhooks, View as _, Webhook,
};
use windlass_cluster::{CallError, Cluster, HostedName, Query, lease};
use windlass_engine::ActivityError;
use windlass_openshift::preflight::{Check, CheckFindings, OptionalRead};
use windlass_openshift::tenants::HYPERSHIFT;

use crate::checks;

/// The addresses at which a hosted cluster serves.
pub(crate) struct Outage<'a> {
    cluster: &'a HostedName,
    /// The HostedCluster's.
    spec: &'a Value,
}

/// A request without which the outage does not end.
struct Needed {
    namespace: String,
    request: AdmissionRequest,
    purpose: &'static str,
}

impl<'a> Outage<'a> {
    pub(crate) fn new(cluster: &'a HostedName, spec: &'a Value) -> Self {
        Self { cluster, spec }
    }

    /// The check, unless it has nothing to say. `managements` are the clusters that the run writes
    /// to, and `location` holds its backup.
    pub(crate) async fn check(
        &self,
        managements: &[&Cluster],
        location: Option<&StorageLocation>,
    ) -> Result<Option<Check>, ActivityError> {
        let mut blockers = self.registries();
        blockers.extend(location.and_then(|it| self.object_store(it)));
        let mut warnings = Vec::new();
        for management in managements {
            // The check `webhooks` reports a login that can't read these.
            let hooks = OptionalRead::of(webhooks(management).await)?;
            for hook in hooks.all().iter().filter(|hook| self.serves_hook(hook)) {
                let namespaces = management.list_metadata(&Query::default()).await;
                let namespaces = OptionalRead::<Vec<Namespace>>::of(namespaces)?;
                match self.refusal(hook, namespaces.all()) {
                    Some((line, true)) => blockers.push(line),
                    Some((line, false)) => warnings.push(line),
                    None => {}
                }
            }
        }
        if blockers.is_empty() && warnings.is_empty() {
            return Ok(None);
        }
        let mut findings = CheckFindings::default();
        findings.block(blockers);
        findings.warn(warnings);
        let remedy = "serve it from outside the hosted cluster; a webhook can also get failurePolicy \
                      Ignore until the run has ended";
        Ok(Some(checks::OUTAGE_ENDS.judge(findings, remedy)))
    }

    /// upstream: hosted-ingress-domain
    fn domains(&self) -> Vec<String> {
        let ingress = &self.spec["configuration"]["ingress"];
        let given = [&ingress["domain"], &ingress["appsDomain"]];
        let given = given.into_iter().filter_map(Value::as_str);
        let mut domains: Vec<String> = given.map(str::to_owned).collect();
        let dns = &self.spec["dns"];
        if let Some(base) = dns["baseDomain"].as_str() {
            let prefix = dns["baseDomainPrefix"].as_str();
            domains.push(match prefix.unwrap_or(&self.cluster.name) {
                "" => format!("apps.{base}"),
                prefix => format!("apps.{prefix}.{base}"),
            });
        }
        domains
    }

    /// Whether the host of a URL or an image is one of the hosted cluster's routes. A longer name
    /// may belong to a cluster that it hosts in turn, or that shares its DNS zone.
    fn serves(&self, address: &str) -> bool {
        let address = address.split_once("://").map_or(address, |(_, rest)| rest);
        let host = address.split(['/', ':']).next().unwrap_or_default();
        host.split_once('.').is_some_and(|(_, domain)| self.domains().iter().any(|it| it == domain))
    }

    /// The registries on the hosted cluster that its control plane can't do without.
    fn registries(&self) -> Vec<String> {
        let Some(release) = self.spec["release"]["image"].as_str() else {
            return Vec::new();
        };
        let rules = self.spec["imageContentSources"].as_array().into_iter();
        let mirrors: Vec<&str> = rules
            .flatten()
            .filter(|rule| rule["source"].as_str().is_some_and(|it| release.starts_with(it)))
            .flat_map(|rule| rule["mirrors"].as_array().into_iter().flatten())
            .filter_map(Value::as_str)
            .collect();
        let sources = if mirrors.is_empty() { vec![release] } else { mirrors };
        if !sources.iter().all(|source| self.serves(source)) {
            return Vec::new();
        }
        let cluster = self.cluster;
        let line =
            |source| format!("the release comes from {source}, which {cluster} itself serves");
        sources.into_iter().map(line).collect()
    }

    fn object_store(&self, location: &StorageLocation) -> Option<String> {
        let url = location.spec.config.get("s3Url")?;
        self.serves(url).then(|| {
            format!(
                "BackupStorageLocation {} is at {url}, which {} itself serves",
                location.name(),
                self.cluster
            )
        })
    }

    fn serves_hook(&self, hook: &Webhook) -> bool {
        let plane = self.cluster.control_plane_namespace();
        let client = &hook.client_config;
        let is_in_plane = client.service.iter().any(|it| it.namespace == plane);
        hook.fails_closed() && (is_in_plane || client.url.iter().any(|url| self.serves(url)))
    }

    /// What the webhook would refuse, and whether that is certain. Its match conditions and its
    /// object selector may still exempt the request.
    fn refusal(&self, hook: &Webhook, namespaces: &[Namespace]) -> Option<(String, bool)> {
        let selector = &hook.namespace_selector;
        let is_exempt = |name: &str| {
            let mut found = namespaces.iter().filter(|it| it.name() == name);
            found.any(|it| !selector.selects(it.metadata.labels.as_ref()))
        };
        let mut needed = self.needed().into_iter();
        let needed = needed.find(|it| hook.intercepts(it.request) && !is_exempt(&it.namespace))?;
        let is_known = namespaces.iter().any(|it| it.name() == needed.namespace);
        let is_certain = hook.match_conditions.is_empty()
            && hook.object_selector.is_empty()
            && (is_known || selector.is_empty());
        let line = format!(
            "webhook {} is served by {}, and while that is down, it keeps the run from {}",
            hook.name, self.cluster, needed.purpose
        );
        Some((line, is_certain))
    }

    fn needed(&self) -> Vec<Needed> {
        let plane = self.cluster.control_plane_namespace();
        let plane = plane.as_str();
        let hosted = self.cluster.namespace.as_str();
        let ours = lease::NAMESPACE;
        let leases = "coordination.k8s.io";
        let claims = "persistentvolumeclaims";
        [
            (ours, "UPDATE", leases, "leases", "renewing its lease"),
            (ours, "CREATE", "", "secrets", "writing a replica"),
            (plane, "CONNECT", "", "pods/exec", "running etcdctl"),
            (plane, "CREATE", "", "pods", "starting pods"),
            (plane, "DELETE", "", "pods", "stopping pods"),
            (plane, "CREATE", "", claims, "creating volumes"),
            (plane, "UPDATE", "apps", "statefulsets", "starting etcd"),
            (plane, "UPDATE", "apps", "deployments", "starting the API"),
            (hosted, "UPDATE", HYPERSHIFT, "hostedclusters", "unpausing"),
        ]
        .into_iter()
        .map(|(namespace, operation, group, resource, purpose)| Needed {
            namespace: namespace.to_owned(),
            request: AdmissionRequest::namespaced(operation, group, resource),
            purpose,
        })
        .collect()
    }
}

async fn webhooks(management: &Cluster) -> Result<Vec<Webhook>, CallError> {
    let all = Query::default();
    let mutating: Vec<MutatingWebhooks> = management.list_if_served(&all).await?;
    let validating: Vec<ValidatingWebhooks> = management.list_if_served(&all).await?;
    let mutating = mutating.into_iter().flat_map(|it| it.webhooks);
    let validating = validating.into_iter().flat_map(|it| it.webhooks);
    Ok(mutating.chain(validating).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::view;

    use super::*;
    use crate::testing::shop;

    const OWN: &str = "https://policy.apps.shop.example.com:8443/check";

    fn spec() -> Value {
        json!({"dns": {"baseDomain": "example.com"}, "release": {"image": "quay.io/ocp@sha256:1"}})
    }

    #[test]
    fn a_webhook_blocks_only_if_it_is_served_from_there_fails_closed_and_matches() {
        let cluster = shop().name;
        let spec = spec();
        let outage = Outage::new(&cluster, &spec);
        let namespaces: Vec<Namespace> = view(json!([{"metadata": {"name": "clusters-shop"}}]));
        let rule =
            |resource| json!([{"operations": ["*"], "apiGroups": ["*"], "resources": [resource]}]);
        let service = |namespace| json!({"service": {"namespace": namespace, "name": "a"}});
        let labelled = json!({"matchLabels": {"a": "b"}});
        let other = json!({"url": "https://policy.apps.lab.example.com"});
        for (field, value, expected) in [
            ("rules", rule("pods/exec"), Some(true)),
            ("rules", rule("leases"), Some(true)),
            ("clientConfig", service("clusters-shop"), Some(true)),
            ("objectSelector", labelled.clone(), Some(false)),
            ("namespaceSelector", labelled, None),
            ("rules", rule("configmaps"), None),
            ("failurePolicy", json!("Ignore"), None),
            ("clientConfig", service("gatekeeper"), None),
            ("clientConfig", other, None),
        ] {
            let mut hook = json!({"clientConfig": {"url": OWN}, "rules": rule("pods")});
            hook[field] = value;
            let typed: Webhook = view(hook.clone());
            let found = outage.serves_hook(&typed).then_some(&typed);
            let found = found.and_then(|it| outage.refusal(it, &namespaces));
            assert_eq!(found.map(|(_, blocks)| blocks), expected, "{hook}");
        }
    }

    #[test]
    fn a_registry_blocks_only_if_the_release_has_no_other_source() {
        let own = "quay.apps.shop.example.com/ocp";
        for (source, mirrors, blockers) in [
            ("quay.io/ocp", vec![own], 1),
            ("quay.io/ocp", vec![own, "mirror.example.com/ocp"], 0),
            ("quay.io/operators", vec![own], 0),
        ] {
            let mut spec = spec();
            spec["imageContentSources"] = json!([{"source": source, "mirrors": mirrors}]);
            let found = Outage::new(&shop().name, &spec).registries();
            assert_eq!(found.len(), blockers, "{spec}");
        }
    }

    #[test]
    fn an_object_store_on_the_hosted_cluster_blocks() {
        let cluster = shop().name;
        let mut spec = spec();
        spec["configuration"] = json!({"ingress": {"domain": "shop.test"}});
        for (url, blocks) in [
            (OWN, true),
            ("http://minio.shop.test", true),
            ("http://minio.apps.example.com", false),
        ] {
            let location = view(json!({"spec": {"config": {"s3Url": url}}}));
            let found = Outage::new(&cluster, &spec).object_store(&location);
            assert_eq!(found.is_some(), blocks, "{url}");
        }
    }
}
