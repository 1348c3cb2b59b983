//! One HTTP request, bounded in time and size, without redirects or proxies.

use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::http_client::{Route, Trust};
use windlass_cluster::http_get::{HttpGet, HttpResponse};
use windlass_common::local::url::split_url;
use windlass_engine::secrets::scrub;

/// A healthy endpoint responds within seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
pub(super) struct ProbeCredentials<'a> {
    pub(super) token_file: Option<&'a str>,
    pub(super) ca_file: Option<&'a str>,
}

/// Requests a URL; the error explains why there was no response.
pub(super) async fn ask(
    cluster: &Cluster,
    url: &str,
    access: ProbeCredentials<'_>,
) -> Result<HttpResponse, String> {
    let (server, path) = split_url(url)?;
    let get = HttpGet {
        server,
        path: &path,
        accept: "*/*",
        limit: REQUEST_TIMEOUT,
        route: Route::Direct,
        trust: Trust::file_or_system(access.ca_file),
        token_file: access.token_file,
        ..HttpGet::default()
    };
    cluster.http_get(&get).await
}

/// Truncates external text to one line: readable, but small in the journal.
pub fn trimmed(text: &str) -> String {
    const SHOWN: usize = 300;
    // Scrub before truncating: half a secret is no longer recognizable.
    let line = scrub(text).split_whitespace().collect::<Vec<_>>().join(" ");
    let printable: String = line.chars().filter(|c| !c.is_control()).take(SHOWN).collect();
    if line.chars().count() > SHOWN { format!("{printable}…") } else { printable }
}
