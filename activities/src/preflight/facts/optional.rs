//! Optional preflight reads. Each may be denied or empty without affecting the others.

use std::collections::BTreeSet;

use windlass_cluster::views::{
    ConfigMap, ContentSourcePolicy, Deployment, DigestMirrorSet, InstalledOperator,
    MutatingWebhooks, Node, RenderedConfig, StatefulSet, ValidatingWebhooks, View, Webhook,
};
use windlass_cluster::{CallError, Cluster, Query, lease};
use windlass_engine::{Activity, ActivityContext, ActivityError, FailureKind};

use super::{ComponentReplicas, Facts, OptionalRead, SignatureStatus, patiently};
use crate::card::ClusterActivity as _;
use crate::preflight::input::Preflight;
use crate::rbac::{self, Permission};
use crate::update::credentials::{CredentialsState, ReadCredentials};
use crate::update::health::{HealthProbes, ProbeHealth, PrometheusProbe};
use crate::update::node_health::PauseNodeHealthCheck;
use crate::update::target::CheckDisconnected;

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
    /// Adds the optional facts.
    pub(super) async fn read_details(
        &mut self,
        cx: &ActivityContext<Cluster>,
        plan: &Preflight,
        mut required: BTreeSet<Permission>,
        report_progress: impl Fn(&str),
    ) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let all = Query::default();
        report_progress("volumes and virtual machines");
        self.volumes = listed(cx, &all).await?;
        self.virtual_machines = listed(cx, &all).await?;
        self.hosted = listed(cx, &all).await?;
        report_progress("the platform and etcd");
        self.platform = one(cx, None, "cluster").await?;
        self.network = one(cx, None, "cluster").await?;
        self.etcd = one(cx, None, "cluster").await?;
        self.etcd_endpoints =
            one::<ConfigMap>(cx, Some("openshift-etcd"), "etcd-endpoints").await?;
        self.hosts = listed(cx, &all).await?;
        self.node_health_checks = listed(cx, &all).await?;
        self.storage = listed(cx, &all).await?;
        self.lock = one(cx, Some(lease::NAMESPACE), lease::NAME).await?;
        self.us = cluster.us().cloned();
        report_progress("rendered configurations");
        self.unrendered = OptionalRead::of(unrendered(cx, &named_configs(self)).await)?;
        report_progress("installed operators, webhooks and single replicas");
        let originals = Query {
            labels: Some("!olm.copiedFrom".to_owned()),
            ..Query::default()
        };
        self.installed = OptionalRead::of(patiently!(
            cx,
            cluster.list_metadata::<InstalledOperator>(&originals)
        ))?;
        self.webhooks = OptionalRead::of(webhooks(cx).await)?;
        if plan.enforce_pause {
            self.policies = listed(cx, &all).await?;
        }
        self.services = listed(cx, &all).await?;
        self.replicas = OptionalRead::of(replicas(cx).await)?;
        report_progress("the permissions of this login");
        if !self.node_health_checks.all().is_empty() {
            required.extend(PauseNodeHealthCheck::permissions());
        }
        self.denied = OptionalRead::of(patiently!(cx, rbac::lacking(cluster, &required)))?;
        self.signed = signed(cx, plan).await?;
        self.credentials = credentials(cx).await?;
        self.alerts = alerts(cx, plan.prometheus.as_ref()).await?;
        Ok(())
    }
}

async fn listed<K: View>(
    cx: &ActivityContext<Cluster>,
    query: &Query,
) -> Result<OptionalRead<Vec<K>>, ActivityError> {
    OptionalRead::of(patiently!(cx, cx.world().list(query)))
}

async fn one<K: View>(
    cx: &ActivityContext<Cluster>,
    namespace: Option<&str>,
    name: &str,
) -> Result<OptionalRead<K>, ActivityError> {
    Ok(
        match OptionalRead::of(patiently!(cx, cx.world().get(namespace, name)))? {
            OptionalRead::Seen(found) => found.map_or(OptionalRead::Absent, OptionalRead::Seen),
            OptionalRead::Absent => OptionalRead::Absent,
            OptionalRead::Unreadable(why) => OptionalRead::Unreadable(why),
        },
    )
}

/// Every rendered config that a node or pool references.
fn named_configs(facts: &Facts) -> BTreeSet<String> {
    let of_node = |node: &Node| {
        [
            node.current_config().to_owned(),
            node.desired_config().to_owned(),
        ]
    };
    let of_pools = facts
        .pools
        .iter()
        .map(|pool| pool.spec.configuration.name.clone());
    let all = facts
        .nodes
        .iter()
        .flat_map(of_node)
        .chain(of_pools)
        .filter(|name| !name.is_empty());
    all.collect::<BTreeSet<_>>()
        .into_iter()
        .take(RENDERED_LIMIT)
        .collect()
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

/// The hooks of both kinds, each with the name of its configuration.
async fn webhooks(cx: &ActivityContext<Cluster>) -> Result<Vec<(String, Webhook)>, CallError> {
    let all = Query::default();
    let named = |name: &str, hooks: Vec<Webhook>| {
        hooks
            .into_iter()
            .map(|hook| (name.to_owned(), hook))
            .collect::<Vec<_>>()
    };
    let mut found = Vec::new();
    for kept in patiently!(cx, cx.world().list::<ValidatingWebhooks>(&all))? {
        found.extend(named(kept.name(), kept.webhooks.clone()));
    }
    for kept in patiently!(cx, cx.world().list::<MutatingWebhooks>(&all))? {
        found.extend(named(kept.name(), kept.webhooks.clone()));
    }
    Ok(found)
}

async fn replicas(cx: &ActivityContext<Cluster>) -> Result<Vec<ComponentReplicas>, CallError> {
    let mut found = Vec::new();
    for (namespace, prefixes) in CRUCIAL {
        let query = Query {
            namespace: Some(namespace.to_owned()),
            ..Query::default()
        };
        let deployments = patiently!(cx, cx.world().list_if_served::<Deployment>(&query))?;
        let sets = patiently!(cx, cx.world().list_if_served::<StatefulSet>(&query))?;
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

/// Checks the signature and mirrors of every pinned release.
async fn signed(
    cx: &ActivityContext<Cluster>,
    plan: &Preflight,
) -> Result<OptionalRead<Vec<SignatureStatus>>, ActivityError> {
    let cluster = cx.world();
    let all = Query::default();
    let mirrored = || async {
        Ok::<bool, CallError>(
            !cluster
                .list_if_served::<DigestMirrorSet>(&all)
                .await?
                .is_empty()
                || !cluster
                    .list_if_served::<ContentSourcePolicy>(&all)
                    .await?
                    .is_empty(),
        )
    };
    let mirrored = OptionalRead::of(patiently!(cx, mirrored()))?;
    match mirrored {
        OptionalRead::Seen(true) => {}
        // Without mirrors, images and signatures come directly from the vendor.
        OptionalRead::Seen(false) | OptionalRead::Absent => return Ok(OptionalRead::Absent),
        OptionalRead::Unreadable(why) => return Ok(OptionalRead::Unreadable(why)),
    }
    let mut found = Vec::new();
    for release in &plan.releases {
        match patiently!(
            cx,
            CheckDisconnected {
                release: release.clone()
            }
            .run(cx.clone())
        ) {
            Ok(seen) => found.push(SignatureStatus {
                release: release.version.to_string(),
                lacking: seen
                    .findings
                    .into_iter()
                    .map(|finding| format!("{}: {}", finding.what, finding.remedy))
                    .collect(),
            }),
            Err(error) if error.kind == FailureKind::Permanent => {
                return Ok(OptionalRead::Unreadable(error.message));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(OptionalRead::Seen(found))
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
    let probes = HealthProbes {
        prometheus: Some(prometheus.clone()),
        ..HealthProbes::default()
    };
    if let Err(why) = probes.check_transport(cx.world().plain_http()) {
        return Ok(OptionalRead::Unreadable(why));
    }
    match (ProbeHealth {
        probes,
        label: "preflight".to_owned(),
    })
    .run(cx.clone())
    .await
    {
        Ok(well) => Ok(OptionalRead::Seen(Ok(well.evidence))),
        Err(error) if error.kind == FailureKind::Permanent => {
            Ok(OptionalRead::Seen(Err(error.message)))
        }
        Err(error) => Ok(OptionalRead::Unreadable(error.message)),
    }
}
