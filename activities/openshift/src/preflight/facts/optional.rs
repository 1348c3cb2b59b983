//! Optional preflight reads. Each may be denied or empty without affecting the others.

use std::collections::BTreeSet;

use windlass_cluster::views::{
    ConfigMap, Deployment, InstalledOperator, MachineConfig, Node, NodeHealthCheck, RenderedConfig,
    StatefulSet, View,
};
use windlass_cluster::{CallError, Cluster, Query, lease};
use windlass_common::card::ClusterActivity as _;
use windlass_common::rbac::{self, Permission};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use super::{ComponentReplicas, Fact, Facts, OptionalRead, OwnImage, patiently};
use crate::credentials::state::{CredentialsState, ReadCredentials};
use crate::health::{HealthProbes, ProbeHealth, PrometheusProbe};
use crate::machine_health::health_checks;
use crate::node_health::PauseNodeHealthCheck;
use crate::preflight::input::Preflight;
use crate::registry::{MirrorRules, RegistrySettings};
use crate::rendering::{FailedSettings, outdated_target};

/// Only a handful of rendered configs are in use; each is fetched by name, never listed.
const RENDERED_LIMIT: usize = 100;

/// Namespaces and name prefixes of critical components to check for single replicas.
const CRUCIAL: [(&str, &[&str]); 3] = [
    ("openshift-image-registry", &["image-registry"]),
    ("openshift-ingress", &["router-"]),
    (
        "openshift-monitoring",
        &[
            "alertmanager-main",
            "prometheus-k8s",
            "thanos-querier",
            "metrics-server",
            "prometheus-adapter",
        ],
    ),
];

impl Facts {
    /// Adds the pods, and what decides whether they survive a drain.
    pub(super) async fn read_workloads(
        &mut self,
        cx: &ActivityContext<Cluster>,
        cluster: &Cluster,
    ) -> Result<(), ActivityError> {
        let all = Query::default();
        let budgets = patiently!(cx, cluster.list(&all));
        self.budgets = self.record_read(Fact::Budgets, budgets)?;
        let pods = patiently!(cx, cluster.list_pods_for_drains());
        self.pods = self.record_read(Fact::Pods, pods)?;
        self.read_webhooks(cx, cluster).await?;
        if !self.is_recheck {
            self.replicas = self.optional(replicas(cx, cluster).await)?;
        }
        Ok(())
    }

    /// Adds what decides whether the nodes and etcd survive a reboot.
    pub(super) async fn read_machines(
        &mut self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<(), ActivityError> {
        let cluster = cx.world();
        if !self.is_recheck {
            let checks = patiently!(cx, health_checks(cluster));
            self.health_checks = self.record_read(Fact::HealthChecks, checks)?;
        }
        self.platform = self.optional(one(cx, None, "cluster").await)?.flatten();
        self.etcd = self.vital(one(cx, None, "cluster").await)?.flatten();
        let endpoints = one::<ConfigMap>(cx, Some("openshift-etcd"), "etcd-endpoints").await;
        self.etcd_endpoints = self.vital(endpoints)?.flatten();
        self.unrendered = self.optional(unrendered(cx, &named_configs(self)).await)?;
        self.failed_settings = self.optional(patiently!(cx, FailedSettings::list(cluster)))?;
        for pool in self.pools.clone() {
            let outdated = patiently!(cx, outdated_target(cluster, &self.version, &pool));
            let outdated = self.record_read(Fact::RenderedConfigs, outdated)?;
            self.outdated_targets.extend(outdated);
        }
        Ok(())
    }

    /// Adds the operators that OLM has installed.
    pub(super) async fn read_installed(
        &mut self,
        cx: &ActivityContext<Cluster>,
        cluster: &Cluster,
    ) -> Result<(), ActivityError> {
        let originals = Query::original_csvs();
        self.installed =
            self.optional(patiently!(cx, cluster.list_metadata::<InstalledOperator>(&originals)))?;
        Ok(())
    }

    /// Adds the optional facts that only an update needs.
    pub(super) async fn read_details(
        &mut self,
        cx: &ActivityContext<Cluster>,
        plan: &Preflight,
        mut required: BTreeSet<Permission>,
        report_progress: impl Fn(&str),
    ) -> Result<(), ActivityError> {
        let cluster = cx.world();
        if !self.is_recheck || self.minor() != Some(plan.target) {
            self.own_images = self.optional(own_images(cx, self).await)?;
        }
        self.registries =
            self.optional(patiently!(cx, Box::pin(RegistrySettings::read(cluster))))?;
        report_progress("the permissions of this login");
        if !self.all::<NodeHealthCheck>().is_empty() {
            required.extend(PauseNodeHealthCheck::permissions());
        }
        self.denied = self.optional(patiently!(cx, rbac::lacking(cluster, &required)))?;
        self.network = self.optional(one(cx, None, "cluster").await)?.flatten();
        if self.is_recheck {
            return Ok(());
        }
        let lock = one(cx, Some(lease::NAMESPACE), lease::NAME).await;
        self.lock = self.optional(lock)?.flatten();
        self.us = cluster.us().cloned();
        let copied = copied_configs(cx, self).await;
        self.copied_configs = self.record_read(Fact::RenderedConfigs, copied)?;
        if plan.enforce_pause {
            let all = Query::default();
            self.policies = self.optional(patiently!(cx, cluster.list(&all)))?;
        }
        let rules = patiently!(cx, MirrorRules::read(cluster));
        self.has_mirror_rules = OptionalRead::of(rules.map(|it| it.all().next().is_some()))?;
        self.credentials = credentials(cx).await?;
        self.alerts = alerts(cx, plan.prometheus.as_ref()).await?;
        if let Some(settings) = &plan.alerts {
            self.own_alerts = Some(Box::pin(crate::alerts::check(cx.world(), settings)).await);
        }
        Ok(())
    }
}

async fn one<K: View>(
    cx: &ActivityContext<Cluster>,
    namespace: Option<&str>,
    name: &str,
) -> Result<Option<K>, CallError> {
    patiently!(cx, cx.world().get(namespace, name))
}

/// Every rendered config that a node or pool references.
fn named_configs(facts: &Facts) -> BTreeSet<String> {
    let of_node =
        |node: &Node| [node.current_config().to_owned(), node.desired_config().to_owned()];
    let of_pools = facts.pools.iter().map(|pool| pool.spec.configuration.name.clone());
    let all = facts.nodes.iter().flat_map(of_node).chain(of_pools).filter(|name| !name.is_empty());
    all.collect::<BTreeSet<_>>().into_iter().take(RENDERED_LIMIT).collect()
}

async fn unrendered(
    cx: &ActivityContext<Cluster>,
    names: &BTreeSet<String>,
) -> Result<BTreeSet<String>, CallError> {
    let mut gone = BTreeSet::new();
    for name in names {
        if patiently!(cx, cx.world().get_metadata::<RenderedConfig>(None, name))?.is_none() {
            gone.insert(name.clone());
        }
    }
    Ok(gone)
}

/// On a rendered config whose image is not the release's.
const OVERRIDDEN: &str = "machineconfiguration.openshift.io/os-image-url-overridden";
/// On the configs that the operator makes, and keeps up to date.
const GENERATED: &str = "machineconfiguration.openshift.io/generated-by-controller-version";

/// upstream: outdated-generated-config
async fn copied_configs(
    cx: &ActivityContext<Cluster>,
    facts: &Facts,
) -> Result<Vec<String>, CallError> {
    let mut names = BTreeSet::new();
    for pool in &facts.pools {
        names.extend(pool.spec.configuration.source.iter().map(|it| it.name.clone()));
    }
    names.retain(|name| !is_generated_name(name));
    let mut found = Vec::new();
    for name in names {
        let config = patiently!(cx, cx.world().get_metadata::<RenderedConfig>(None, &name))?;
        if config.is_some_and(|it| it.annotation(GENERATED).is_some()) {
            found.push(name);
        }
    }
    Ok(found)
}

/// Templates and registries are generated only for the built-in pools.
fn is_generated_name(name: &str) -> bool {
    let is_built_in = matches!(name.split('-').nth(1), Some("master" | "worker" | "arbiter"));
    if name.starts_with('0') || name.ends_with("-generated-registries") {
        is_built_in
    } else {
        name.contains("-generated-")
    }
}

async fn own_images(
    cx: &ActivityContext<Cluster>,
    facts: &Facts,
) -> Result<Vec<OwnImage>, CallError> {
    let cluster = cx.world();
    let mut found = Vec::new();
    for pool in &facts.pools {
        let target = &pool.spec.configuration;
        if target.name.is_empty() || pool.status.machine_count == 0 {
            continue;
        }
        let rendered = patiently!(cx, cluster.get::<MachineConfig>(None, &target.name))?;
        let Some(rendered) = rendered.filter(|one| one.annotation(OVERRIDDEN).is_some()) else {
            continue;
        };
        let image = rendered.spec.os_image_url;
        let mut config = None;
        for source in &target.source {
            let source = patiently!(cx, cluster.get::<MachineConfig>(None, &source.name))?;
            config = source.filter(|one| one.spec.os_image_url == image).or(config);
        }
        if config.as_ref().is_none_or(|one| one.annotation(GENERATED).is_none()) {
            found.push(OwnImage {
                pool: pool.name().to_owned(),
                image,
                config: config.map(|one| one.name().to_owned()),
            });
        }
    }
    Ok(found)
}

async fn replicas(
    cx: &ActivityContext<Cluster>,
    cluster: &Cluster,
) -> Result<Vec<ComponentReplicas>, CallError> {
    let mut found = Vec::new();
    for (namespace, prefixes) in CRUCIAL {
        let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
        let deployments = patiently!(cx, cluster.list_if_served::<Deployment>(&query))?;
        let sets = patiently!(cx, cluster.list_if_served::<StatefulSet>(&query))?;
        let counted = deployments
            .iter()
            .map(|one| (one.name(), one.spec.replicas))
            .chain(sets.iter().map(|one| (one.name(), one.spec.replicas)));
        let crucial =
            counted.filter(|(name, _)| prefixes.iter().any(|prefix| name.starts_with(prefix)));
        found.extend(crucial.map(|(name, wished)| ComponentReplicas {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            wished: wished.unwrap_or(1),
        }));
    }
    Ok(found)
}

async fn credentials(
    cx: &ActivityContext<Cluster>,
) -> Result<OptionalRead<CredentialsState>, ActivityError> {
    match patiently!(cx, ReadCredentials {}.run(cx.clone())) {
        Ok(state) => Ok(OptionalRead::Seen(state)),
        Err(error) if error.kind == FailureKind::Permanent => {
            Ok(OptionalRead::Unreadable(error.message))
        }
        Err(error) => Err(error),
    }
}

/// Queries Prometheus, if configured. A failed query is evidence, not an error.
async fn alerts(
    cx: &ActivityContext<Cluster>,
    prometheus: Option<&PrometheusProbe>,
) -> Result<OptionalRead<Result<Vec<String>, String>>, ActivityError> {
    let Some(prometheus) = prometheus else {
        return Ok(OptionalRead::Absent);
    };
    let probes = HealthProbes { prometheus: Some(prometheus.clone()), ..HealthProbes::default() };
    if let Err(why) = probes.check_transport(cx.world().plain_http()) {
        return Ok(OptionalRead::Unreadable(why));
    }
    match (ProbeHealth { probes, label: "preflight".to_owned() }).run(cx.clone()).await {
        Ok(well) => Ok(OptionalRead::Seen(Ok(well.evidence))),
        Err(error) if error.kind == FailureKind::Permanent => {
            Ok(OptionalRead::Seen(Err(error.message)))
        }
        Err(error) => Ok(OptionalRead::Unreadable(error.message)),
    }
}
