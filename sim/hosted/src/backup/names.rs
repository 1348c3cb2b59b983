//! Where the DNS name of a hosted API leads, when there are two management clusters.
//!
//! A name that a Route publishes belongs to external-dns: it stays with its management cluster
//! until that Route is gone. A person switches any other name, once only the other side serves.
//! Nodes are ready only on the side that their name leads to.

use std::collections::BTreeMap;
use std::net::IpAddr;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::api::ApiService;
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::{
    AGENTS, AWSMACHINES, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, ROUTES,
};
use windlass_sim_common::world::json::text;

use super::records::RecoveryRecords;
use crate::addresses::strategy;
use crate::context::{HostedChanges, HostedContext, HostedController, is_paused};
use crate::guest::Guest;
use crate::state::ClusterKey;

/// The time for the change of a record, and for the old one to leave the caches.
const SWITCH_SECONDS: f64 = 180.0;
const API_ROUTE: &str = "kube-apiserver";
/// The Route of each service.
const ROUTE_NAMES: [(&str, &str); 4] = [
    ("APIServer", API_ROUTE),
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
        let mut all = changes.here.iter();
        all.any(|change| [ROUTES, AGENTS, AWSMACHINES].contains(&change.resource))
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
        Self { records, switch_at: BTreeMap::new(), stranded: BTreeMap::new() }
    }

    /// Moves the name once the other management cluster has been its only claimant for a while.
    fn follow_name(
        &mut self,
        cx: &HostedContext<'_>,
        key: &ClusterKey,
        guest: &Guest,
        is_route: bool,
    ) -> usize {
        let switch_at = self.switch_at.remove(key);
        let current = self.records.facts().names.get(key).copied().unwrap_or(0);
        let other = 1 - current;
        let claims = |site: usize| {
            if !is_route {
                return guest.is_up_on(site);
            }
            let store = cx.state.sites[site].store();
            store.get(&ROUTES, Some(&key.control_plane()), API_ROUTE).is_some()
        };
        if claims(current) || !claims(other) {
            return current;
        }
        let at = switch_at.unwrap_or_else(|| cx.after(SWITCH_SECONDS));
        if !cx.reached(at) {
            self.switch_at.insert(key.clone(), at);
            return current;
        }
        self.records.facts().names.insert(key.clone(), other);
        cx.state.wake();
        other
    }

    fn follow(&mut self, cx: &HostedContext<'_>, key: &ClusterKey, guest: &Guest) {
        if guest.is_up_on(0) && guest.is_up_on(1) {
            let text = format!("hosted cluster {key} was served by two control planes at once");
            self.records.violation(text);
        }
        let mut sites = cx.state.sites.iter().map(ApiService::store);
        let get = |store: &Store| store.get(&HOSTEDCLUSTERS, Some(&key.namespace), &key.name);
        let Some(cluster) = sites.find_map(get) else {
            return;
        };
        let published = strategy(&cluster, "APIServer");
        // Without a name, clients get the new address with their kubeconfig, and kubelets don't.
        let leads_to = has_name(published)
            .then(|| self.follow_name(cx, key, guest, published["type"] == "Route"));
        guest.lead_to(leads_to);
        let known = leads_to.unwrap_or(0);
        let is_stranded = !guest.is_up_on(known) && guest.is_up_on(1 - known);
        guest.set_stranded(is_stranded);
        if self.stranded.insert(key.clone(), is_stranded) != Some(is_stranded) {
            cx.state.wake();
        }
    }
}

impl HostedController for ApiNames {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&HOSTEDCLUSTERS)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        for (key, guest) in &cx.state.guests {
            self.follow(cx, key, guest);
        }
        None
    }
}

fn has_name(strategy: &Value) -> bool {
    let fields = ["/route/hostname", "/loadBalancer/hostname", "/nodePort/address"];
    let mut hosts = fields.iter().map(|at| text(strategy, at));
    hosts.any(|host| !host.is_empty() && host.parse::<IpAddr>().is_err())
}
