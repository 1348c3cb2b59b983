//! Chooses the proxy for a server as `oc` does. upstream: proxy-variables
//!
//! hyper-util has a matcher too, but it follows curl: it knows neither `*.domain` nor ports, and
//! lets `.domain` match the domain itself.

use std::fmt;
use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::uri::Scheme;
use http::{HeaderValue, Uri};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;

const SOCKS_PORT: u16 = 1080;

/// How a client reaches its server.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Route {
    /// As `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` say.
    #[default]
    Environment,
    /// Through this proxy, even if the server is on this machine.
    Through(ProxyServer),
    Direct,
}

impl Route {
    pub(super) fn proxy_for(self, server: &Uri) -> Result<Option<ProxyServer>, String> {
        match self {
            Self::Environment => ProxyRules::of_environment().proxy_for(server),
            Self::Through(proxy) => Ok(Some(proxy)),
            Self::Direct => Ok(None),
        }
    }
}

/// The three proxy settings of an environment or a cluster. An empty value is not set.
pub struct ProxyRules {
    pub http_proxy: String,
    pub https_proxy: String,
    pub no_proxy: String,
}

impl ProxyRules {
    pub fn of_environment() -> Self {
        Self::of_variables(|name| std::env::var(name).ok())
    }

    fn of_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| {
            let upper = variable(name).filter(|value| !value.is_empty());
            upper.or_else(|| variable(&name.to_ascii_lowercase())).unwrap_or_default()
        };
        Self {
            http_proxy: read("HTTP_PROXY"),
            https_proxy: read("HTTPS_PROXY"),
            no_proxy: read("NO_PROXY"),
        }
    }

    /// Returns `None` for a direct connection. The error does not quote the proxy's address.
    pub fn proxy_for(&self, server: &Uri) -> Result<Option<ProxyServer>, String> {
        let (setting, proxy, default_port) = if server.scheme() == Some(&Scheme::HTTP) {
            ("HTTP_PROXY", &self.http_proxy, 80)
        } else {
            ("HTTPS_PROXY", &self.https_proxy, 443)
        };
        let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
        let port = server.port_u16().unwrap_or(default_port);
        let is_local = host == "localhost" || ip_address(&host).is_some_and(|ip| ip.is_loopback());
        let mut entries = self.no_proxy.split(',').map(|entry| entry.trim().to_ascii_lowercase());
        if proxy.is_empty() || is_local || entries.any(|entry| exempts(&entry, &host, port)) {
            return Ok(None);
        }
        ProxyServer::parse(setting, proxy).map(Some)
    }
}

/// Whether one entry of `NO_PROXY` matches a server. A malformed entry matches nothing.
fn exempts(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    let address = ip_address(host);
    if let Ok(network) = entry.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }
    // The last colon of an IPv6 address without brackets does not introduce a port.
    let name = match entry.rsplit_once(':').filter(|_| ip_address(entry).is_none()) {
        None => entry,
        Some((name, only)) if only.is_empty() || only.parse() == Ok(port) => name,
        Some(_) => return false,
    };
    if address.is_some() {
        return ip_address(name.trim_matches(['[', ']'])) == address;
    }
    let is_below = |domain: &str| host.strip_suffix(domain).is_some_and(|it| it.ends_with('.'));
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => is_below(domain),
        None => !name.is_empty() && (host == name || is_below(name)),
    }
}

/// Treats `::ffff:10.0.0.1` and `10.0.0.1` as the same address.
fn ip_address(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|address: IpAddr| address.to_canonical())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProxyProtocol {
    Http,
    Https,
    /// The proxy resolves host names.
    Socks5,
}

/// A proxy and its credentials. `Display` and `Debug` show only its address.
#[derive(Clone, PartialEq, Eq)]
pub struct ProxyServer {
    pub(super) protocol: ProxyProtocol,
    /// The scheme, host and port.
    pub(super) address: Uri,
    /// The user and the password.
    pub(super) credentials: Option<(String, String)>,
}

impl ProxyServer {
    /// Parses `[SCHEME://][USER[:PASSWORD]@]HOST[:PORT]`. The text might contain a password, so an
    /// error names only the `setting` that it came from.
    pub(crate) fn parse(setting: &str, text: &str) -> Result<Self, String> {
        let invalid = || format!("{setting} is not a valid proxy address");
        let whole = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
        let url: Uri = whole.parse().map_err(|_| invalid())?;
        let scheme = url.scheme_str().unwrap_or_default();
        let protocol = match scheme {
            "http" => ProxyProtocol::Http,
            "https" => ProxyProtocol::Https,
            "socks5" | "socks5h" => ProxyProtocol::Socks5,
            _ => return Err(format!("{setting} must start with http://, https:// or socks5://")),
        };
        let authority = url.authority().ok_or_else(invalid)?;
        // A `/`, `?` or `#` in a password ends the authority early, and makes the user the host.
        if whole.matches('@').count() != authority.as_str().matches('@').count() {
            return Err(format!("{}; percent-encode its user and password", invalid()));
        }
        // `Uri` accepts any text as a port, and then reports that there is none.
        let server = authority.as_str().rsplit('@').next().unwrap_or_default();
        if authority.host().is_empty() || url.port().is_none() && server != authority.host() {
            return Err(invalid());
        }
        let credentials = authority.as_str().rsplit_once('@').map(|(credentials, _)| {
            let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
            (decode(user), decode(password))
        });
        let port = url.port_u16().or((protocol == ProxyProtocol::Socks5).then_some(SOCKS_PORT));
        let port = port.map_or_default(|port| format!(":{port}"));
        let address = format!("{scheme}://{}{port}", authority.host());
        Ok(Self { protocol, address: address.parse().map_err(|_| invalid())?, credentials })
    }

    /// The value of the `Proxy-Authorization` header.
    pub(super) fn authorization(&self) -> Option<HeaderValue> {
        let (user, password) = self.credentials.as_ref()?;
        let value = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        let mut value = HeaderValue::try_from(value).expect("base64 is valid in a header");
        value.set_sensitive(true);
        Some(value)
    }
}

impl fmt::Display for ProxyServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.address.to_string().trim_end_matches('/'))
    }
}

impl fmt::Debug for ProxyServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(server: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let rules = ProxyRules::of_variables(|name| {
            variables.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned())
        });
        Ok(rules.proxy_for(&server.parse().unwrap())?.map(|proxy| proxy.to_string()))
    }

    #[test]
    fn no_proxy_is_read_as_by_oc() {
        let api = "https://API.lab.test:6443";
        for (no_proxy, server, is_exempt) in [
            ("", api, false),
            ("*", api, true),
            ("other.test, *", "https://10.1.2.3", true),
            ("lab.test", api, true),
            ("lab.test", "https://lab.test", true),
            ("lab.test", "https://mylab.test", false),
            (".lab.test", api, true),
            (".lab.test", "https://lab.test", false),
            ("*.lab.test", api, true),
            ("*.lab.test", "https://lab.test", false),
            ("*lab.test", api, false),
            ("other.test,, Lab.Test ", api, true),
            ("other.test lab.test", api, false),
            ("api.lab.test:6443", api, true),
            ("api.lab.test:443", api, false),
            ("*.lab.test:443", "https://api.lab.test", true),
            ("lab.test:80", "http://lab.test", true),
            ("lab.test:80", "https://lab.test", false),
            (":6443", api, false),
            ("https://api.lab.test", api, false),
            ("10.1.2.3", "https://10.1.2.3:6443", true),
            ("10.1.2.3", "https://10.1.2.30", false),
            ("10.1.2.3:6443", "https://10.1.2.3:6443", true),
            ("10.1.2.3:6443", "https://10.1.2.3", false),
            ("10.0.0.1/8", "https://10.1.2.3:6443", true),
            ("10.0.0.0/8", "https://[::ffff:10.1.2.3]", true),
            ("10.0.0.0/16", "https://10.1.2.3", false),
            ("0.0.0.0/0", api, false),
            ("fd00::1", "https://[fd00:0::1]:6443", true),
            ("[fd00::1]:6443", "https://[fd00::1]:6443", true),
            ("[fd00::1]:6443", "https://[fd00::1]", false),
            ("fd00::/8", "https://[fd12::1]", true),
            ("", "https://localhost:6443", true),
            ("", "http://127.0.0.2", true),
            ("", "https://[::1]", true),
        ] {
            let variables = [("HTTP_PROXY", "p"), ("HTTPS_PROXY", "p"), ("NO_PROXY", no_proxy)];
            let proxy = chosen(server, &variables).unwrap();
            assert_eq!(proxy.is_none(), is_exempt, "{server} with NO_PROXY={no_proxy}");
        }
    }

    #[test]
    fn the_scheme_selects_the_variable_and_upper_case_comes_first() {
        let check = |server: &str, variables: &[(&str, &str)], expected: Option<&str>| {
            assert_eq!(chosen(server, variables).unwrap().as_deref(), expected, "{variables:?}");
        };
        let (plain, secure) = ("http://lab.test", "https://lab.test");
        check(secure, &[("HTTPS_PROXY", "a"), ("https_proxy", "b")], Some("http://a"));
        check(secure, &[("HTTPS_PROXY", ""), ("https_proxy", "b")], Some("http://b"));
        check(secure, &[("HTTP_PROXY", "a"), ("ALL_PROXY", "b"), ("all_proxy", "c")], None);
        check(plain, &[("HTTPS_PROXY", "a"), ("http_proxy", "b")], Some("http://b"));
        check(plain, &[("HTTP_PROXY", "a"), ("no_proxy", "*")], None);
        let both = [("HTTP_PROXY", "a"), ("NO_PROXY", "other.test"), ("no_proxy", "*")];
        check(plain, &both, Some("http://a"));
    }

    #[test]
    fn a_proxy_is_shown_and_refused_without_its_password() {
        for (text, expected) in [
            ("ana:secret@proxy:3128", Ok("http://proxy:3128")),
            ("https://ana:se@cret@[fd00::1]/", Ok("https://[fd00::1]")),
            ("socks5h://ana:secret@jump", Ok("socks5h://jump:1080")),
            ("http://ana:sec ret@proxy", Err("HTTPS_PROXY is not a valid proxy address")),
            ("proxy:31x8", Err("HTTPS_PROXY is not a valid proxy address")),
            ("ana:secret@proxy:99999", Err("HTTPS_PROXY is not a valid proxy address")),
            (
                "http://ana:1234/secret@proxy:3128",
                Err(
                    "HTTPS_PROXY is not a valid proxy address; percent-encode its user and password",
                ),
            ),
            (
                "socks4://ana:secret@jump",
                Err("HTTPS_PROXY must start with http://, https:// or socks5://"),
            ),
        ] {
            let proxy = chosen("https://lab.test", &[("HTTPS_PROXY", text)]).transpose().unwrap();
            assert_eq!(proxy.as_deref().map_err(String::as_str), expected);
        }
    }
}
