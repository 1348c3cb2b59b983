//! Queries the update service as the cluster-version operator does: through a proxy if set, and
//! with the cluster's CAs if this machine's are not enough.

use std::time::Duration;

use http::Uri;
use windlass_cluster::Cluster;
use windlass_cluster::http_client::{ProxyRules, ProxyServer, Route, Trust, certificates};
use windlass_cluster::http_get::{HttpGet, HttpResponse};
use windlass_cluster::views::{ConfigMap, Proxy};

use super::{GraphQuery, UpdateGraph};

/// The vendor's update service, used unless the cluster names another.
pub const DEFAULT: &str = "https://api.openshift.com/api/upgrades_info/v1/graph";

/// The graph for multi-architecture payloads.
const MULTI: &str = "multi";

/// The service computes the graph per request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The cluster's trusted CAs, and the CA of its ingress, which fronts a private update service.
const AUTHORITIES: (&str, [&str; 2], &str) =
    ("openshift-config-managed", ["trusted-ca-bundle", "default-ingress-cert"], "ca-bundle.crt");

/// Returns the graph and its source. Reads from the API server if that is the upstream, as in
/// simulated clusters. The error names the server and the cause.
pub async fn fetch(
    cluster: &Cluster,
    upstream: Option<&str>,
    query: &GraphQuery<'_>,
) -> Result<(UpdateGraph, String), String> {
    let upstream = upstream.filter(|url| !url.is_empty()).unwrap_or(DEFAULT);
    let url: Uri = upstream
        .parse()
        .map_err(|error| format!("the update service's address is not valid: {error}"))?;
    let address = shown(&url);
    // A simulated cluster also plays the vendor's service.
    let is_played = upstream == DEFAULT && cluster.outside().is_simulated();
    let graph = |architecture: &str| {
        let path = path_and_query(&url, &query.text(architecture));
        async {
            let body = if is_played || cluster.serves(&url) {
                cluster.get_path("graph", path).await
            } else {
                ask(cluster, &url, &path).await
            };
            let body = body.map_err(|cause| {
                format!("the update service {address} can't be reached from here: {cause}")
            })?;
            UpdateGraph::parse(&String::from_utf8_lossy(&body)).map_err(|error| {
                format!("the update service {address} did not return an update graph: {error}")
            })
        }
    };
    let found = graph(&query.architecture).await?;
    // Through 4.20 the cluster does not report a multi-architecture payload; its digest reveals it.
    if query.architecture != MULTI
        && !found.has(query.from)
        && let Ok(multi) = graph(MULTI).await
        && multi.has(query.from)
    {
        return Ok((multi, address.clone()));
    }
    Ok((found, address.clone()))
}

/// The URL without user, password or query.
fn shown(url: &Uri) -> String {
    format!("{}{}", base(url), url.path())
}

fn base(url: &Uri) -> String {
    let port = url.port().map_or_default(|port| format!(":{port}"));
    format!("{}://{}{port}", url.scheme_str().unwrap_or("https"), url.host().unwrap_or_default())
}

/// Preserves the URL's existing query.
fn path_and_query(url: &Uri, query: &str) -> String {
    let own = url.query().map_or_default(|own| format!("{own}&"));
    format!("{}?{own}{query}", url.path())
}

/// Sends the request directly or through each configured proxy, in order: kubeconfig, environment,
/// cluster.
async fn ask(cluster: &Cluster, url: &Uri, path: &str) -> Result<Vec<u8>, String> {
    let mut trusted = ClusterCaBundle::default();
    let mut causes = Vec::new();
    let mut tried = Vec::new();
    for source in [ProxySource::Kubeconfig, ProxySource::Environment, ProxySource::Cluster] {
        let proxy = match source.proxy(cluster, url).await {
            Some(Ok(proxy)) if !tried.contains(&proxy) => proxy,
            Some(Err(cause)) => {
                causes.push(cause);
                continue;
            }
            Some(Ok(_)) | None => continue,
        };
        match attempt(cluster, url, path, proxy.as_ref(), &mut trusted).await {
            Ok(answer) if answer.status.is_success() => return Ok(answer.body),
            Ok(answer) => return Err(refusal(&answer)),
            Err(cause) => causes.push(match &proxy {
                Some(proxy) => format!("{cause} (through the proxy {proxy})"),
                None => cause,
            }),
        }
        tried.push(proxy);
    }
    Err(causes.join("; "))
}

/// Where a proxy is set.
#[derive(Clone, Copy)]
enum ProxySource {
    Kubeconfig,
    Environment,
    Cluster,
}

impl ProxySource {
    /// This source's proxy for a URL. `Ok(None)` is a direct connection, and `None` means that
    /// the source has no setting for this URL.
    async fn proxy(
        self,
        cluster: &Cluster,
        url: &Uri,
    ) -> Option<Result<Option<ProxyServer>, String>> {
        match self {
            Self::Kubeconfig => cluster.proxy().map(|proxy| Ok(Some(proxy.clone()))),
            Self::Environment => Some(ProxyRules::of_environment().proxy_for(url)),
            Self::Cluster => {
                let status = cluster.get::<Proxy>(None, "cluster").await.ok().flatten()?.status;
                let rules = ProxyRules {
                    http_proxy: status.http_proxy,
                    https_proxy: status.https_proxy,
                    no_proxy: status.no_proxy,
                };
                let proxy = rules.proxy_for(url).map_err(|cause| format!("the cluster's {cause}"));
                (proxy != Ok(None)).then_some(proxy)
            }
        }
    }
}

/// The cluster's trusted CAs; read once, and only if this machine's are not enough.
#[derive(Default)]
struct ClusterCaBundle(Option<Result<Option<Trust>, String>>);

impl ClusterCaBundle {
    async fn read(&mut self, cluster: &Cluster) -> Result<Option<Trust>, String> {
        if self.0.is_none() {
            self.0 = Some(authorities(cluster).await);
        }
        self.0.clone().unwrap_or(Ok(None))
    }
}

/// The CAs that the cluster trusts, or `None` if it publishes none.
pub async fn authorities(cluster: &Cluster) -> Result<Option<Trust>, String> {
    let (namespace, names, key) = AUTHORITIES;
    let mut found = Vec::new();
    for name in names {
        let map: Option<ConfigMap> =
            cluster.get(Some(namespace), name).await.map_err(|error| error.to_string())?;
        if let Some(pem) = map.as_ref().and_then(|map| map.data.get(key)) {
            found.extend(certificates(pem.as_bytes()));
        }
    }
    Ok(Trust::only(found))
}

async fn attempt(
    cluster: &Cluster,
    url: &Uri,
    path: &str,
    proxy: Option<&ProxyServer>,
    trusted: &mut ClusterCaBundle,
) -> Result<HttpResponse, String> {
    let cause = match exchange(cluster, url, path, proxy, Trust::System).await {
        Err(cause) if cause.contains("certificate") => cause,
        outcome => return outcome,
    };
    match trusted.read(cluster).await {
        Ok(None) => Err(cause),
        Ok(Some(trust)) => exchange(cluster, url, path, proxy, trust).await,
        Err(unread) => {
            Err(format!("{cause}, and the cluster's own CA bundle can't be read: {unread}"))
        }
    }
}

/// Sends one request, without the cluster's credentials.
async fn exchange(
    cluster: &Cluster,
    url: &Uri,
    path: &str,
    proxy: Option<&ProxyServer>,
    trust: Trust,
) -> Result<HttpResponse, String> {
    let base = base(url);
    let get = HttpGet {
        server: base
            .parse()
            .map_err(|error| format!("{base:?} is not a valid address: {error}"))?,
        path,
        accept: "application/json",
        limit: RESPONSE_TIMEOUT,
        route: proxy.cloned().map_or(Route::Direct, Route::Through),
        trust,
        ..HttpGet::default()
    };
    cluster.http_get(&get).await
}

/// The service gives the reason in the `value` field.
fn refusal(answer: &HttpResponse) -> String {
    let detail = serde_json::from_slice::<serde_json::Value>(&answer.body).ok();
    let detail = detail.and_then(|detail| detail["value"].as_str().map(|text| format!(": {text}")));
    format!("it answered {}{}", answer.status, detail.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uri(text: &str) -> Uri {
        text.parse().unwrap()
    }

    #[test]
    fn an_address_is_shown_without_secrets_and_keeps_its_own_query() {
        let url = uri("https://me:secret@osus.example.com:8443/graph?token=secret");
        assert_eq!(shown(&url), "https://osus.example.com:8443/graph");
        assert_eq!(path_and_query(&url, "arch=amd64"), "/graph?token=secret&arch=amd64");
        assert_eq!(
            path_and_query(&uri("https://osus.example.com/graph"), "arch=amd64"),
            "/graph?arch=amd64"
        );
    }
}
