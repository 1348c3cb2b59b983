//! Reads the admission webhooks, and what decides whom they reach.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use windlass_cluster::views::{
    MutatingWebhooks, Namespace, Pod, Service, ValidatingWebhooks, View as _, Webhook,
};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::owner::owner;
use windlass_engine::{ActivityContext, ActivityError};

use super::{Facts, OptionalRead, patiently};

impl Facts {
    pub(super) async fn read_webhooks(
        &mut self,
        cx: &ActivityContext<Cluster>,
        cluster: &Cluster,
    ) -> Result<(), ActivityError> {
        self.webhooks = self.optional(webhooks(cx, cluster).await)?;
        let mut hooks = self.webhooks.all().iter();
        if hooks.any(|(_, hook)| hook.fails_closed() && !hook.namespace_selector.is_empty()) {
            let all = Query::default();
            match OptionalRead::of(patiently!(cx, cluster.list_metadata(&all))) {
                // Without them, each webhook would seem to reach every pod.
                Err(error) if self.is_recheck => {
                    self.webhooks = OptionalRead::Unreadable(error.message);
                }
                read => self.namespaces = read?,
            }
        }
        Ok(())
    }

    /// Reads only what decides whether pods are admitted to one namespace, which may not exist yet.
    pub(in crate::preflight) async fn read_admission(
        cx: &ActivityContext<Cluster>,
        cluster: &Cluster,
        namespace: &str,
    ) -> Result<Self, ActivityError> {
        let mut facts = Self::default();
        facts.read_webhooks(cx, cluster).await?;
        if let OptionalRead::Seen(all) = &mut facts.namespaces
            && !all.iter().any(|one| one.name() == namespace)
        {
            all.push(unlabelled(namespace));
        }
        let closed = facts.webhooks.all().iter();
        let closed = closed.filter(|(_, hook)| hook.fails_closed());
        let mut homes: BTreeSet<String> = closed
            .filter_map(|(_, hook)| Some(hook.client_config.service.as_ref()?.namespace.clone()))
            .collect();
        let mut services = Ok(Vec::new());
        if !homes.is_empty() {
            homes.insert(namespace.to_owned());
            services = endpoints(cx, cluster, homes, &mut facts.pods).await;
        }
        facts.put(OptionalRead::of(services)?);
        Ok(facts)
    }
}

fn unlabelled(name: &str) -> Namespace {
    let labels = [("kubernetes.io/metadata.name".to_owned(), name.to_owned())];
    Namespace {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(BTreeMap::from(labels)),
            ..ObjectMeta::default()
        },
        ..Namespace::default()
    }
}

/// The services of these namespaces. Adds their pods.
async fn endpoints(
    cx: &ActivityContext<Cluster>,
    cluster: &Cluster,
    namespaces: BTreeSet<String>,
    pods: &mut Vec<Pod>,
) -> Result<Vec<Service>, CallError> {
    let mut services = Vec::new();
    for namespace in namespaces {
        let query = Query { namespace: Some(namespace), ..Query::default() };
        services.extend(patiently!(cx, cluster.list::<Service>(&query))?);
        pods.extend(patiently!(cx, cluster.list::<Pod>(&query))?);
    }
    Ok(services)
}

/// The hooks of both kinds, each with its configuration's name and owner.
async fn webhooks(
    cx: &ActivityContext<Cluster>,
    cluster: &Cluster,
) -> Result<Vec<(String, Webhook)>, CallError> {
    let all = Query::default();
    let validating = patiently!(cx, cluster.list_if_served::<ValidatingWebhooks>(&all))?;
    let mutating = patiently!(cx, cluster.list_if_served::<MutatingWebhooks>(&all))?;
    let validating = validating.into_iter().map(|one| (one.metadata, one.webhooks));
    let mutating = mutating.into_iter().map(|one| (one.metadata, one.webhooks));
    let mut found = Vec::new();
    for (meta, hooks) in validating.chain(mutating) {
        let owner = owner(&meta).map(|owner| format!(" ({owner})"));
        let name = meta.name.unwrap_or_default() + &owner.unwrap_or_default();
        found.extend(hooks.into_iter().map(|hook| (name.clone(), hook)));
    }
    Ok(found)
}
