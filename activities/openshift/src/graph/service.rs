//! Queries the update service as the cluster-version operator does: through a proxy if set, and
//! with the cluster's CAs if this machine's are not enough.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use windlass_cluster::Cluster;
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
    let mut tried: Vec<Option<Uri>> = Vec::new();
    for place in [ProxySource::Kubeconfig, ProxySource::Environment, ProxySource::Cluster] {
        let Some(proxy) = place.proxy(cluster, url).await.filter(|proxy| !tried.contains(proxy))
        else {
            continue;
        };
        match attempt(cluster, url, path, proxy.as_ref(), &mut trusted).await {
            Ok(answer) if answer.status.is_success() => return Ok(answer.body),
            Ok(answer) => return Err(refusal(&answer)),
            Err(cause) => causes.push(match &proxy {
                Some(proxy) => format!("{cause} (through the proxy {})", base(proxy)),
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
    /// This source's proxy for a URL: `Some(None)` for a direct connection, `None` if unspecified.
    async fn proxy(self, cluster: &Cluster, url: &Uri) -> Option<Option<Uri>> {
        let first = |names: &[&str]| {
            names.iter().find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
        };
        let of_environment = match url.scheme_str() {
            Some("http") => first(&["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"]),
            _ => first(&["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]),
        };
        match self {
            // The client falls back to the environment's proxy.
            Self::Kubeconfig => {
                let environment = of_environment.and_then(|proxy| proxy_address(&proxy));
                cluster
                    .proxy()
                    .cloned()
                    .filter(|proxy| Some(proxy) != environment.as_ref())
                    .map(Some)
            }
            Self::Environment => {
                let without = first(&["no_proxy", "NO_PROXY"]).unwrap_or_default();
                Some(of_environment.and_then(|proxy| unless(&without, &proxy, url)))
            }
            Self::Cluster => {
                let set = cluster.get::<Proxy>(None, "cluster").await.ok().flatten()?.status;
                let proxy =
                    if url.scheme_str() == Some("http") { set.http_proxy } else { set.https_proxy };
                unless(&set.no_proxy, &proxy, url).map(Some)
            }
        }
    }
}

/// The proxy for a URL, unless the no-proxy list matches it.
fn unless(without: &str, proxy: &str, url: &Uri) -> Option<Uri> {
    Matcher::builder().all(proxy).no(without).build_lossy().intercept(url)?;
    proxy_address(proxy)
}

/// As in curl, the scheme defaults to HTTP.
fn proxy_address(text: &str) -> Option<Uri> {
    let text = text.replacen("socks5h://", "socks5://", 1);
    let text = if text.contains("://") { text } else { format!("http://{text}") };
    text.parse().ok()
}

/// The cluster's trusted CAs; read once, and only if this machine's are not enough.
#[derive(Default)]
struct ClusterCaBundle(Option<Result<Vec<Vec<u8>>, String>>);

impl ClusterCaBundle {
    async fn read(&mut self, cluster: &Cluster) -> Result<Vec<Vec<u8>>, String> {
        if self.0.is_none() {
            self.0 = Some(authorities(cluster).await);
        }
        self.0.clone().unwrap_or(Ok(Vec::new()))
    }
}

pub async fn authorities(cluster: &Cluster) -> Result<Vec<Vec<u8>>, String> {
    let (namespace, names, key) = AUTHORITIES;
    let mut found = Vec::new();
    for name in names {
        let map: Option<ConfigMap> =
            cluster.get(Some(namespace), name).await.map_err(|error| error.to_string())?;
        found.extend(
            map.iter().filter_map(|map| map.data.get(key)).flat_map(|pem| certificates(pem)),
        );
    }
    Ok(found)
}

/// Extracts the certificates from PEM text, skipping anything else.
fn certificates(pem: &str) -> Vec<Vec<u8>> {
    let blocks = pem
        .split("-----BEGIN CERTIFICATE-----")
        .skip(1)
        .filter_map(|rest| rest.split("-----END").next());
    let decoded = blocks.map(|block| STANDARD.decode(block.split_whitespace().collect::<String>()));
    decoded.filter_map(Result::ok).collect()
}

async fn attempt(
    cluster: &Cluster,
    url: &Uri,
    path: &str,
    proxy: Option<&Uri>,
    trusted: &mut ClusterCaBundle,
) -> Result<HttpResponse, String> {
    let cause = match exchange(cluster, url, path, proxy, None).await {
        Err(cause) if cause.contains("certificate") => cause,
        outcome => return outcome,
    };
    match trusted.read(cluster).await {
        Ok(authorities) if authorities.is_empty() => Err(cause),
        Ok(authorities) => exchange(cluster, url, path, proxy, Some(authorities)).await,
        Err(unread) => {
            Err(format!("{cause}, and the cluster's own CA bundle can't be read: {unread}"))
        }
    }
}

/// One request on the same HTTP and TLS stack as the cluster's, without its credentials.
async fn exchange(
    cluster: &Cluster,
    url: &Uri,
    path: &str,
    proxy: Option<&Uri>,
    authorities: Option<Vec<Vec<u8>>>,
) -> Result<HttpResponse, String> {
    let base = base(url);
    let get = HttpGet {
        server: base
            .parse()
            .map_err(|error| format!("{base:?} is not a valid address: {error}"))?,
        path,
        accept: "application/json",
        limit: RESPONSE_TIMEOUT,
        proxy: proxy.cloned(),
        authorities,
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

    #[test]
    fn proxy_applies_unless_no_proxy_matches() {
        let url = uri("https://osus.apps.example.com/graph");
        let check = |without: &str, proxy: &str, expect: Option<&str>| {
            assert_eq!(
                unless(without, proxy, &url).map(|proxy| proxy.to_string()).as_deref(),
                expect,
                "{proxy} without {without}"
            );
        };
        check("", "http://proxy.example.com:3128", Some("http://proxy.example.com:3128/"));
        check("", "proxy.example.com:3128", Some("http://proxy.example.com:3128/"));
        check("", "socks5h://127.0.0.1:1080", Some("socks5://127.0.0.1:1080/"));
        check(".svc,.apps.example.com,10.0.0.0/16", "proxy.example.com:3128", None);
        check("", "", None);
    }

    #[test]
    fn every_certificate_of_a_bundle_is_read() {
        let block = |text: &str| {
            format!(
                "# {text}\n-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                STANDARD.encode(text)
            )
        };
        let bundle = [
            block("one"),
            "-----BEGIN CERTIFICATE-----\n???\n-----END CERTIFICATE-----".to_owned(),
            block("two"),
        ]
        .concat();
        assert_eq!(certificates(&bundle), [b"one".to_vec(), b"two".to_vec()]);
    }
}
