//! Reaches the cluster's own Thanos and Alertmanager through their routes.

use std::time::Duration;

use http::{Method, Uri};
use serde_json::{Value, json};
use windlass_cluster::http_client::{Route, Trust};
use windlass_cluster::http_get::{HttpGet, HttpResponse};
use windlass_cluster::views::ApiResource;
use windlass_cluster::{BearerToken, Cluster, lease};
use windlass_common::rbac::RBAC_COMMAND;
use windlass_common::rbac::{Permission, READ_AUTHORITIES, within};

use super::reading::refusal;
use crate::graph::service::authorities;

const NAMESPACE: &str = "openshift-monitoring";

const ROUTES: ApiResource<'static> =
    ApiResource { api_version: "route.openshift.io/v1", plural: "routes" };

/// A check that only warns must not hold up a run.
const LIMIT: Duration = Duration::from_secs(10);

pub(super) struct MonitoringService {
    route: &'static str,
    /// The value of `windlass rbac --with`.
    option: &'static str,
    /// In our namespace.
    account: &'static str,
    /// The kind and name of the stock role. What it must allow differs between releases.
    role: (&'static str, &'static str),
    /// Asking for the account's token is a `POST`, which a watch never sends.
    uses_account: bool,
}

pub(super) const THANOS: MonitoringService = MonitoringService {
    route: "thanos-querier",
    option: "alerts",
    account: "windlass-alerts",
    role: ("ClusterRole", "cluster-monitoring-view"),
    uses_account: true,
};

pub(super) const THANOS_AS_LOGIN: MonitoringService =
    MonitoringService { uses_account: false, ..THANOS };

pub(super) const ALERTMANAGER: MonitoringService = MonitoringService {
    route: "alertmanager-main",
    option: "silence",
    account: "windlass-silence",
    role: ("Role", "monitoring-alertmanager-edit"),
    uses_account: true,
};

/// The service account whose tokens a permission gives, and its binding; nothing for others.
pub fn service_account_of(permission: &Permission) -> Vec<Value> {
    let mut services = [THANOS, ALERTMANAGER].into_iter();
    let Some(service) = services.find(|service| service.token_request() == *permission) else {
        return Vec::new();
    };
    let (name, (kind, role)) = (service.account, service.role);
    let group = "rbac.authorization.k8s.io";
    let account = json!({
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": name, "namespace": lease::NAMESPACE},
    });
    let mut binding = json!({
        "apiVersion": format!("{group}/v1"),
        "kind": format!("{kind}Binding"),
        "metadata": {"name": name},
        "roleRef": {"apiGroup": group, "kind": kind, "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": lease::NAMESPACE}],
    });
    if kind == "Role" {
        binding["metadata"]["namespace"] = NAMESPACE.into();
    }
    vec![account, binding]
}

/// Good for a few requests: its token soon expires.
pub(super) struct RouteClient<'a> {
    cluster: &'a Cluster,
    service: &'static MonitoringService,
    server: Uri,
    trust: Trust,
    token: Option<BearerToken>,
}

impl MonitoringService {
    pub(super) fn permissions(&self) -> Vec<Permission> {
        let route = within(NAMESPACE, "get", "route.openshift.io", "routes").named(self.route);
        let mut all = vec![route];
        if self.uses_account {
            all.push(within(lease::NAMESPACE, "get", "", "serviceaccounts").named(self.account));
            all.push(self.token_request());
        }
        all.extend(READ_AUTHORITIES);
        all
    }

    fn token_request(&self) -> Permission {
        within(lease::NAMESPACE, "create", "", "serviceaccounts/token").named(self.account)
    }

    pub(super) async fn connect<'a>(
        &'static self,
        cluster: &'a Cluster,
    ) -> Result<RouteClient<'a>, String> {
        let find = async {
            let server = self.address(cluster).await?;
            // Without the cluster's own, this machine's authorities verify the server.
            let trust = authorities(cluster).await.ok().flatten().unwrap_or_default();
            Ok(RouteClient {
                cluster,
                service: self,
                server,
                trust,
                token: self.token(cluster).await?,
            })
        };
        let found = tokio::time::timeout(LIMIT, Box::pin(find)).await;
        found.unwrap_or_else(|_| Err("the API server does not answer".to_owned()))
    }

    async fn address(&self, cluster: &Cluster) -> Result<Uri, String> {
        let name = format!("route {NAMESPACE}/{}", self.route);
        let route = match cluster.get_value(ROUTES, Some(NAMESPACE), self.route).await {
            Ok(route) => route.ok_or_else(|| format!("this cluster has no {name}"))?,
            Err(error) if error.is_forbidden() => {
                return Err(self.with_remedy(&format!("this login may not read the {name}")));
            }
            Err(error) => return Err(error.to_string()),
        };
        let ingresses = route["status"]["ingress"].as_array().into_iter().flatten();
        let is_admitted = |ingress: &&Value| {
            let mut conditions = ingress["conditions"].as_array().into_iter().flatten();
            conditions.any(|it| it["type"] == "Admitted" && it["status"] == "True")
        };
        let host = ingresses
            .filter(is_admitted)
            .find_map(|ingress| ingress["host"].as_str())
            .ok_or_else(|| format!("no router has admitted the {name}"))?;
        let has_tls = route["spec"]["tls"].is_object();
        let scheme = if has_tls { "https" } else { "http" };
        let address = format!("{scheme}://{host}").parse();
        address.map_err(|_| format!("the host of the {name} is not valid"))
    }

    /// That of our service account if it exists, and otherwise the login's own, as `oc` does.
    async fn token(&self, cluster: &Cluster) -> Result<Option<BearerToken>, String> {
        if !self.uses_account {
            return cluster.login_token().await;
        }
        match cluster.request_token(lease::NAMESPACE, self.account).await {
            Ok(Some(token)) => Ok(Some(token)),
            Err(error) if !error.is_forbidden() => Err(error.to_string()),
            Ok(None) | Err(_) => {
                let own = cluster.login_token().await;
                own.map_err(|why| self.with_remedy(&why))
            }
        }
    }

    fn with_remedy(&self, why: &str) -> String {
        if !self.uses_account {
            let (_, role) = self.role;
            return format!("{why}; the login needs `windlass rbac watch` and the role {role}");
        }
        let option = self.option;
        format!("{why}; `{RBAC_COMMAND} --with {option}` prints what to apply")
    }
}

impl RouteClient<'_> {
    /// Sends a request, and reads its answer with `read`. Errors name the route.
    pub(super) async fn ask<T>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        read: impl FnOnce(&HttpResponse) -> Result<T, String>,
    ) -> Result<T, String> {
        let body = body.map(Value::to_string);
        let request = HttpGet {
            server: self.server.clone(),
            method,
            path,
            accept: "application/json",
            headers: &[("content-type", "application/json")],
            body: body.as_ref().map(String::as_bytes),
            limit: LIMIT,
            // The kubeconfig's proxy leads to the API server, and so also to the router.
            route: self.cluster.proxy().cloned().map_or_default(Route::Through),
            trust: self.trust.clone(),
            token: self.token.as_ref(),
            ..HttpGet::default()
        };
        let answer = self.cluster.http_get(&request).await;
        let read = answer.and_then(|answer| match answer.status.as_u16() {
            401 | 403 => Err(self.service.with_remedy(&refusal(&answer))),
            _ => read(&answer),
        });
        read.map_err(|why| format!("route {}: {why}", self.service.route))
    }
}
