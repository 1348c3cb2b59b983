//! How a registry asks for a login, and the token that it gives for one.

use std::collections::BTreeMap;

use http::{HeaderMap, header};
use serde_json::Value;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Challenge {
    Basic,
    /// A token is to be fetched from this address.
    Bearer {
        url: String,
    },
}

impl Challenge {
    /// The first one that is understood.
    pub(super) fn of(headers: &HeaderMap, scope: &str) -> Option<Self> {
        let mut values = headers.get_all(header::WWW_AUTHENTICATE).iter();
        values.find_map(|value| Self::parse(value.to_str().ok()?, scope))
    }

    fn parse(text: &str, scope: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once(' ').unwrap_or((text, ""));
        if scheme.eq_ignore_ascii_case("basic") {
            return Some(Self::Basic);
        }
        let parameters = parameters(rest);
        let realm = parameters.get("realm");
        let realm = realm.filter(|_| scheme.eq_ignore_ascii_case("bearer"))?;
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(parameters.get("service").map(|name| ("service", name)));
        query.append_pair("scope", scope);
        let separator = if realm.contains('?') { '&' } else { '?' };
        let url = format!("{realm}{separator}{}", query.finish());
        Some(Self::Bearer { url })
    }
}

/// `a="1,2", b=3`.
fn parameters(mut text: &str) -> BTreeMap<String, &str> {
    let mut found = BTreeMap::new();
    while let Some((name, rest)) = text.split_once('=') {
        let (rest, end) = rest.strip_prefix('"').map_or((rest, ','), |it| (it, '"'));
        let (value, rest) = rest.split_once(end).unwrap_or((rest, ""));
        found.insert(name.trim_matches([' ', ',']).to_lowercase(), value);
        text = rest;
    }
    found
}

/// A token server's answer has it under either name.
pub(super) fn token_of(body: &[u8]) -> Option<String> {
    let answer: Value = serde_json::from_slice(body).ok()?;
    let named = |name: &str| answer[name].as_str().filter(|token| !token.is_empty());
    let token = named("token").or_else(|| named("access_token"));
    token.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_asked_for_our_own_scope() {
        let parse = |text: &str| Challenge::parse(text, "repository:a/b:pull");
        let bearer = |url: &str| {
            let url = format!("{url}scope=repository%3Aa%2Fb%3Apull");
            Some(Challenge::Bearer { url })
        };
        assert_eq!(parse("BASIC realm=\"a, b\""), Some(Challenge::Basic));
        assert_eq!(
            parse(r#"Bearer scope="x:pull,push", Realm="https://a/t",service="A registry""#),
            bearer("https://a/t?service=A+registry&")
        );
        assert_eq!(parse("bearer realm=https://a/t?b, error=none"), bearer("https://a/t?b&"));
        assert_eq!(parse("Negotiate realm=a"), None);
        assert_eq!(token_of(br#"{"access_token": "t"}"#).as_deref(), Some("t"));
    }
}
