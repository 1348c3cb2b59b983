//! The Routes of the monitoring stack, and the ingress CA.

use serde_json::{Value, json};

use super::ObjectDraft;
use crate::store::resources::{CONFIGMAPS, ROUTES};

pub(crate) const MONITORING: &str = "openshift-monitoring";
pub(crate) const THANOS: &str = "thanos-querier";
pub(crate) const ALERTMANAGER: &str = "alertmanager-main";

/// The ConfigMap with the ingress CA.
pub(crate) const INGRESS_CA: (&str, &str) = ("openshift-config-managed", "default-ingress-cert");

/// A Route's host until the cluster is served. It needs no lookup, and no connection to it succeeds.
const NO_LISTENER: &str = "127.0.0.1:0";

pub(super) fn drafts() -> [ObjectDraft; 3] {
    let route = |name: &str| {
        let mut route = json!({
            "metadata": { "name": name, "namespace": MONITORING },
            "spec": {
                "path": "/api",
                "port": { "targetPort": "web" },
                "tls": { "termination": "reencrypt", "insecureEdgeTerminationPolicy": "Redirect" },
                "to": { "kind": "Service", "name": name, "weight": 100 },
                "wildcardPolicy": "None",
            },
        });
        admit(&mut route, NO_LISTENER);
        ObjectDraft::new(ROUTES, route)
    };
    // This certificate has signed nothing, and its key is gone. A served cluster replaces it.
    let authority = json!({
        "metadata": { "name": INGRESS_CA.1, "namespace": INGRESS_CA.0 },
        "data": { "ca-bundle.crt": include_str!("ingress-ca.pem") },
    });
    [route(THANOS), route(ALERTMANAGER), ObjectDraft::new(CONFIGMAPS, authority)]
}

/// Shows that the router serves a Route at this host.
pub(crate) fn admit(route: &mut Value, host: &str) {
    route["spec"]["host"] = json!(host);
    route["status"]["ingress"] = json!([{
        "host": host,
        "routerName": "default",
        "wildcardPolicy": "None",
        "conditions": [{ "type": "Admitted", "status": "True" }],
    }]);
}
