//! The static pod through which a node reaches its API. It is part of the pool's configuration.

use serde_json::{Value, json};
use windlass_sim_common::world::json::{annotation, has_annotation, name, text};

use crate::addresses::is_unnamed;
use crate::context::HostedContext;
use crate::operator::control_plane_image;
use crate::releases::look_up;

const OPERATOR_IMAGE: &str = "hypershift.openshift.io/control-plane-operator-image";
/// The address at which pods reach the API on their own node.
const ADVERTISED: &str = "172.20.0.1";
/// The first release of the operator that looks for the API's host in `noProxy`.
const EXEMPTS_HOST_SINCE: u64 = 17;

/// The pod's image, its proxy and the API's host, for a pool of this version; `None` while one is unknown.
pub(super) fn config(cx: &HostedContext<'_>, cluster: &Value, version: &str) -> Option<Value> {
    let host = if is_unnamed(cluster) {
        let known = cluster["status"]["controlPlaneEndpoint"]["host"].as_str();
        known.filter(|host| !host.is_empty())?.to_owned()
    } else {
        format!("api.{}.example.com", name(cluster))
    };
    let exempt = (cx.state.operator_release(cx.site) >= EXEMPTS_HOST_SINCE).then_some(&*host);
    let proxy = is_behind_proxy(&cluster["spec"], exempt)
        .then(|| text(cluster, "/spec/configuration/proxy/httpsProxy"));
    let image = if proxy.is_none() {
        format!("haproxy-router {version}")
    } else if has_annotation(cluster, OPERATOR_IMAGE) {
        annotation(cluster, OPERATOR_IMAGE).to_owned()
    } else {
        // The spec counts, whether or not the operator has accepted it.
        let release = look_up(cx, cluster, control_plane_image(cluster)).ok()?;
        format!("hypershift {}", release.version)
    };
    Some(json!([image, proxy, host]))
}

fn is_behind_proxy(spec: &Value, host: Option<&str>) -> bool {
    let direct = [
        ADVERTISED,
        "kubernetes",
        text(spec, "/networking/serviceNetwork/0/cidr"),
        text(spec, "/networking/clusterNetwork/0/cidr"),
    ];
    let exceptions = text(spec, "/configuration/proxy/noProxy");
    !text(spec, "/configuration/proxy/httpsProxy").is_empty()
        && matches!(text(spec, "/platform/aws/endpointAccess"), "" | "Public")
        && !direct.into_iter().chain(host).any(|one| exceptions.contains(one))
}
