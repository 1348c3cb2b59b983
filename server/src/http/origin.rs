//! Keeps other sites out.
//!
//! A foreign page can post forms to this server, which the origin check refuses. A foreign name can
//! be pointed at this server's address; the browser then sees one origin, and the host check
//! refuses that.

use std::net::{IpAddr, SocketAddr};

use axum::extract::Request;
use http::header::{HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, Uri};
use windlass_runner::Failure;

/// The server's address in links: a scheme and a host, as browsers write an origin.
#[derive(Clone, Debug)]
pub(crate) struct PublicUrl {
    origin: String,
    host: String,
}

/// Who made a browser send a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Initiator {
    /// One of our pages, or the user.
    Ours,
    Foreign,
    /// Not a browser.
    Unknown,
}

impl PublicUrl {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let uri = text.to_ascii_lowercase().parse::<Uri>().ok();
        let bare = uri.filter(|uri| uri.path() == "/" && !text.contains(['?', '#', '@']));
        let url = bare.and_then(|uri| {
            let authority = uri.authority()?;
            let (scheme, usual_port) = match uri.scheme_str()? {
                "http" => ("http", ":80"),
                "https" => ("https", ":443"),
                _ => return None,
            };
            let shown = authority.as_str();
            Some(Self {
                origin: format!("{scheme}://{}", shown.strip_suffix(usual_port).unwrap_or(shown)),
                host: authority.host().to_owned(),
            })
        });
        url.filter(|url| !url.host.is_empty()).ok_or_else(|| {
            Failure::usage(
                "--url takes http:// or https://, a host and a port, but no login or path",
                "write it as in: --url https://windlass.example.com:8642",
            )
        })
    }

    pub(crate) fn of_listener(address: SocketAddr, has_tls: bool) -> Self {
        let scheme = if has_tls { "https" } else { "http" };
        let host = match address.ip() {
            ip if ip.is_unspecified() => "localhost".to_owned(),
            IpAddr::V4(ip) => ip.to_string(),
            IpAddr::V6(ip) => format!("[{ip}]"),
        };
        Self { origin: format!("{scheme}://{host}:{}", address.port()), host }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.origin
    }

    /// The same address under a private host, if its own is one that other servers share.
    pub(crate) fn under(&self, private: &str) -> Option<String> {
        let is_shared = self.origin.starts_with("http:") && is_shared_host(&self.host);
        is_shared.then(|| self.origin.replacen(&self.host, private, 1))
    }

    /// The host of this machine that links are most likely to name.
    pub(super) fn shared_host(&self) -> &str {
        if is_shared_host(&self.host) { &self.host } else { "localhost" }
    }

    /// Whether a form was sent from this address, through a proxy that has replaced the host.
    pub(super) fn is_behind_proxy(&self, headers: &HeaderMap) -> bool {
        !is_shared_host(&self.host) && single(headers, ORIGIN.as_str()) == Some(&self.origin)
    }

    /// Whether the browser speaks TLS, if only to a proxy.
    pub(super) fn is_https_for(&self, host: &Authority) -> bool {
        self.origin.starts_with("https:") && host.host().eq_ignore_ascii_case(&self.host)
    }

    /// The request's host, if it is ours. Any port will do, since tunnels change it.
    pub(super) fn allowed_host(
        &self,
        request: &Request,
        local: Option<IpAddr>,
    ) -> Option<Authority> {
        let authority: Authority = single(request.headers(), HOST.as_str())?.parse().ok()?;
        let name = authority.host();
        let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
        let is_ours = name.eq_ignore_ascii_case(&self.host)
            || is_shared_host(name)
            || is_private_host(name)
            || address.is_ok_and(|ip| ip.is_loopback() || Some(ip) == local);
        let is_consistent = request.uri().authority().is_none_or(|named| *named == authority);
        (is_ours && is_consistent && !authority.as_str().contains('@')).then_some(authority)
    }

    pub(super) fn initiator(&self, headers: &HeaderMap, host: &Authority) -> Initiator {
        let is_ours = if let Some(site) = headers.get("sec-fetch-site") {
            // `same-site` includes every other port of this host.
            site == "same-origin" || site == "none"
        } else if let Some(origin) = headers.get(ORIGIN) {
            let origin = origin.to_str().unwrap_or_default();
            origin == self.origin || origin.split_once("://").is_some_and(|(_, rest)| host == rest)
        } else {
            return Initiator::Unknown;
        };
        if is_ours { Initiator::Ours } else { Initiator::Foreign }
    }
}

/// Whether all servers of the browser's machine go by this name, and so get each other's cookies.
pub(super) fn is_shared_host(name: &str) -> bool {
    let names = ["127.0.0.1", "[::1]", "localhost"];
    names.iter().any(|shared| name.eq_ignore_ascii_case(shared))
}

/// A browser resolves such a name to loopback by itself, so no one can point it elsewhere.
pub(super) fn is_private_host(name: &str) -> bool {
    let key = name.strip_prefix("windlass-").and_then(|it| it.strip_suffix(".localhost"));
    key.is_some_and(|key| key.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The value of a header that occurs exactly once.
pub(super) fn single<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next().filter(|_| values.next().is_none())?;
    std::str::from_utf8(first.as_bytes()).ok()
}
