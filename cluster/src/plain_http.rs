//! Credentials travel over `http://` only to hosts that the user has named.

use crate::shell::quote;

/// Hosts that may receive credentials unencrypted; none by default. Chosen per command, never
/// stored in a plan.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PlainHttp(pub Vec<String>);

impl PlainHttp {
    /// Rejects a URL that is neither encrypted nor allowed. The error reveals only the host.
    pub fn check(&self, address: &str) -> Result<(), String> {
        let url: http::Uri =
            address.parse().map_err(|error| format!("the address is not valid: {error}"))?;
        let host = url.host().unwrap_or_default();
        let with_port = format!("{host}:{}", url.port_u16().unwrap_or(80));
        let is_named = |name: &String| {
            let name = name.trim().trim_start_matches("http://").trim_end_matches('/');
            name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&with_port)
        };
        if url.scheme_str() == Some("https") || self.0.iter().any(is_named) {
            return Ok(());
        }
        Err(format!(
            "credentials would go to {host} unencrypted; use https://, or add --allow-http {}",
            quote(host)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_host_is_allowed() {
        let allowed =
            PlainHttp(vec!["Lab.example.com".to_owned(), "http://localhost:9090/".to_owned()]);
        for address in
            ["https://example.com/", "http://lab.example.com:5000/v3", "http://localhost:9090"]
        {
            assert_eq!(allowed.check(address), Ok(()));
        }
        for address in [
            "HTTP://example.com",
            "http://lab.example.com.example.org",
            "http://localhost",
            "example.com:80",
        ] {
            assert!(allowed.check(address).is_err(), "{address}");
        }
    }
}
