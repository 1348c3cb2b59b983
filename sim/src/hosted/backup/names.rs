//! Where the DNS name of a hosted API leads, when there are two management clusters.
//!
//! A name that a Route publishes belongs to external-dns: it stays with its management cluster
//! until that Route is gone. A person switches any other name, once only the other side serves.

use std::collections::BTreeMap;
use std::net::IpAddr;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::records::RecoveryRecords;
use crate::hosted::context::{HostedChanges, HostedContext, HostedController, is_paused};
use crate::hosted::state::ClusterKey;
use crate::store::resources::{AGENTS, AWSMACHINES, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, ROUTES};
use crate::world::json::text;

/// The time for the change of a record, and for the old one to leave the caches.
const SWITCH_SECONDS: f64 = 180.0;
/// The Route of each service.
const ROUTE_NAMES: [(&str, &str); 4] = [
    ("APIServer", "kube-apiserver"),
    ("OAuthServer", "oauth"),
    ("Konnectivity", "konnectivity-server"),
    ("Ignition", "ignition-server"),
];

/// The control-plane operator's Routes.
pub(super) struct ServiceRoutes;

impl HostedController for ServiceRoutes {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&HOSTEDCONTROLPLANES) || changes.of(&ROUTES)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        for (key, _) in cx.clusters() {
            let ns = key.control_plane();
            let plane = cx.living(&HOSTEDCONTROLPLANES, &ns, &key.name);
            let is_active =
                |plane: &Value| !is_paused(plane, cx.now) && cx.runs(&ns, "control-plane-operator");
            let Some(plane) = plane.filter(|plane| is_active(plane)) else {
                continue;
            };
            for (service, route) in ROUTE_NAMES {
                let host = text(strategy(&plane, service), "/route/hostname");
                if !host.is_empty() {
                    let to = json!({ "kind": "Service", "name": route });
                    let tls = json!({ "termination": "passthrough" });
                    let spec = json!({ "host": host, "to": to, "tls": tls });
                    cx.ensure(&ROUTES, &ns, route, || json!({ "spec": spec }));
                }
            }
        }
        None
    }
}

/// Wakes the other management cluster when a DNS record or a machine may have changed.
pub(super) struct SharedChanges;

impl HostedController for SharedChanges {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        let mut changed = changes.here.iter();
        changed.any(|change| [ROUTES, AGENTS, AWSMACHINES].contains(&change.resource))
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        if self.concerns(cx.changes) {
            cx.state.wake();
        }
        None
    }
}

/// Runs on the first management cluster and looks at both.
pub(super) struct ApiNames {
    records: RecoveryRecords,
    switch_at: BTreeMap<ClusterKey, DateTime<Utc>>,
    stranded: BTreeMap<ClusterKey, bool>,
}

impl ApiNames {
    pub(super) fn new(records: RecoveryRecords) -> Self {
        Self {
            records,
            switch_at: BTreeMap::new(),
            stranded: BTreeMap::new(),
        }
    }

    fn follow(&mut self, cx: &HostedContext<'_>, key: &ClusterKey) -> Option<()> {
        let switch_at = self.switch_at.remove(key);
        let guest = cx.state.guest(key)?;
        if guest.is_up_on(0) && guest.is_up_on(1) {
            let text = format!("hosted cluster {key} was served by two control planes at once");
            self.records.violation(text);
        }
        let get = |site: usize, r, ns: &str, name| {
            let store = cx.state.sites.get(site)?.store();
            store.get(r, Some(ns), name)
        };
        let on = |site| get(site, &HOSTEDCLUSTERS, &key.namespace, &key.name);
        let cluster = on(0).or_else(|| on(1))?;
        let published = strategy(&cluster, "APIServer");
        if !has_name(published) {
            // Clients get the new address with the new kubeconfig. Kubelets keep the old one.
            let is_stranded = !guest.is_up_on(0) && guest.is_up_on(1);
            guest.lead_to(None);
            guest.set_stranded(is_stranded);
            if self.stranded.insert(key.clone(), is_stranded) != Some(is_stranded) {
                cx.state.wake();
            }
            return None;
        }
        let current = self.records.facts().names.get(key).copied().unwrap_or(0);
        let other = 1 - current;
        let claims = |site| match text(published, "/type") {
            "Route" => get(site, &ROUTES, &key.control_plane(), ROUTE_NAMES[0].1).is_some(),
            _ => guest.is_up_on(site),
        };
        guest.lead_to(Some(current));
        if claims(current) || !claims(other) {
            return None;
        }
        let at = switch_at.unwrap_or_else(|| cx.after(SWITCH_SECONDS));
        if cx.reached(at) {
            self.records.facts().names.insert(key.clone(), other);
            guest.lead_to(Some(other));
            cx.state.wake();
        } else {
            self.switch_at.insert(key.clone(), at);
        }
        None
    }
}

impl HostedController for ApiNames {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&HOSTEDCLUSTERS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        for cluster in &cx.state.shape.clusters {
            self.follow(cx, &ClusterKey::from(cluster));
        }
        None
    }
}

/// How a HostedCluster or HostedControlPlane publishes a service.
fn strategy<'a>(object: &'a Value, service: &str) -> &'a Value {
    let mut services = object["spec"]["services"].as_array().into_iter().flatten();
    let found = services.find(|one| one["service"] == service);
    found.map_or(&Value::Null, |one| &one["servicePublishingStrategy"])
}

fn has_name(strategy: &Value) -> bool {
    let fields = [
        "/route/hostname",
        "/loadBalancer/hostname",
        "/nodePort/address",
    ];
    let mut hosts = fields.iter().map(|at| text(strategy, at));
    hosts.any(|host| !host.is_empty() && host.parse::<IpAddr>().is_err())
}
