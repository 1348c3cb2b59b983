//! The address at which Hive reaches a cluster. It may differ from that in the admin kubeconfig.

use std::net::IpAddr;

use http::Uri;
use serde_json::Value;

use crate::connect::kubeconfig::ClusterEntry;

/// Applies a ClusterDeployment's overrides. The error says which one is invalid.
pub(super) fn redirect(cluster: &mut ClusterEntry, deployment: &Value) -> Result<(), &'static str> {
    let config = &deployment["spec"]["controlPlaneConfig"];
    let field = |name: &str| config[name].as_str().filter(|text| !text.is_empty());
    let conditions = deployment["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    let is_active =
        conditions.any(|one| one["type"] == "ActiveAPIURLOverride" && one["status"] == "True");
    if let Some(url) = field("apiURLOverride").filter(|_| is_active) {
        let scheme = if url.contains("://") { "" } else { "https://" };
        cluster.server = Some(format!("{scheme}{url}"));
    }
    let Some(ip) = field("apiServerIPOverride") else {
        return Ok(());
    };
    let ip = match ip.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(ip)) => ip.to_string(),
        Ok(IpAddr::V6(ip)) => format!("[{ip}]"),
        Err(_) => return Err("its apiServerIPOverride is not an IP address"),
    };
    let server = cluster.server.as_deref().unwrap_or_default().parse::<Uri>();
    let server = server.unwrap_or_default();
    let (Some(scheme), Some(host)) = (server.scheme_str(), server.host()) else {
        return Err("its address is invalid");
    };
    // The certificate must still name the host.
    let host = host.trim_matches(['[', ']']).to_owned();
    cluster.tls_server_name.get_or_insert(host);
    let port = server.port().map(|port| format!(":{port}"));
    let port = port.unwrap_or_default();
    let path = server.path();
    cluster.server = Some(format!("{scheme}://{ip}{port}{path}"));
    Ok(())
}
