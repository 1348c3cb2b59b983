//! Who sends a request: by token, by cookie, or by a proxy's word.
//!
//! A cookie holds a name and an expiry, signed with the token that logged in. So the server keeps
//! no sessions, a restart logs no one out, and removing a token ends its sessions.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::header::{AUTHORIZATION, COOKIE};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue};
use windlass_runner::current_user;

use super::origin::single;
use super::tokens::{AccessToken, AccessTokens, is_user_name, name_rule};

/// Covers a maintenance of several weekends.
const SESSION: Duration = Duration::from_hours(720);

pub(super) struct Visitor {
    pub(super) name: String,
    /// Whether the name is that of a token, or comes from the proxy.
    pub(super) is_verified: bool,
    /// Only a proxy names any.
    pub(super) groups: Vec<String>,
    /// `false` for a read-only token.
    pub(super) may_steer: bool,
    /// Whether a browser adds this login by itself, also to a request that another site made.
    pub(super) is_ambient: bool,
}

impl Visitor {
    pub(super) fn of_proxy(
        headers: &HeaderMap,
        header: &HeaderName,
        groups: Option<&HeaderName>,
    ) -> Option<Self> {
        let name = single(headers, header.as_str()).filter(|name| is_user_name(name))?;
        // Of two lines, one may be the client's own.
        let groups = groups.and_then(|header| single(headers, header.as_str()));
        let groups = groups.unwrap_or_default().split(',').map(str::trim);
        Some(Self {
            name: name.to_owned(),
            is_verified: true,
            groups: groups
                .filter(|group| !group.is_empty())
                .map(str::to_owned)
                .collect(),
            may_steer: true,
            is_ambient: true,
        })
    }

    pub(super) fn of_bearer(headers: &HeaderMap, tokens: &AccessTokens) -> Option<Self> {
        let (scheme, offered) = single(headers, AUTHORIZATION.as_str())?.split_once(' ')?;
        let token = tokens
            .find(offered.trim())
            .filter(|_| scheme.eq_ignore_ascii_case("bearer"))?;
        Some(Self::of_token(token, "", false))
    }

    /// A name in the token file wins over the one typed at login.
    pub(super) fn of_token(token: &AccessToken, typed: &str, is_ambient: bool) -> Self {
        let typed = Some(typed.to_owned()).filter(|typed| !typed.is_empty());
        let name = token.name.clone().or(typed).unwrap_or_else(current_user);
        Self {
            name,
            is_verified: token.name.is_some(),
            groups: Vec::new(),
            may_steer: token.may_steer,
            is_ambient,
        }
    }
}

pub(super) struct SessionCookie {
    name: String,
    is_secure: bool,
}

impl SessionCookie {
    /// Browsers send a host's cookies to all its ports, so the name includes the port.
    pub(super) fn new(host: &Authority, is_secure: bool) -> Self {
        let usual = if is_secure { 443 } else { 80 };
        Self {
            name: format!("windlass-{}", host.port_u16().unwrap_or(usual)),
            is_secure,
        }
    }

    /// The `Set-Cookie` value, or what is wrong with the login.
    pub(super) fn log_in(
        &self,
        tokens: &AccessTokens,
        offered: &str,
        name: &str,
    ) -> Result<HeaderValue, String> {
        let token = tokens.find(offered).ok_or("this token is not valid")?;
        if !name.is_empty() && !is_user_name(name) {
            return Err(name_rule());
        }
        let claim = format!(
            "{}.{}",
            BASE64.encode(name),
            unix_seconds() + SESSION.as_secs()
        );
        Ok(self.header(&format!("{claim}.{}", token.sign(&claim).to_hex()), SESSION))
    }

    pub(super) fn log_out(&self) -> HeaderValue {
        self.header("", Duration::ZERO)
    }

    pub(super) fn visitor(&self, headers: &HeaderMap, tokens: &AccessTokens) -> Option<Visitor> {
        // Cookies of other programs on this host need not be ASCII.
        let lines = headers.get_all(COOKIE).iter();
        lines
            .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
            .filter_map(|cookie| std::str::from_utf8(cookie).ok()?.trim().split_once('='))
            .filter(|(name, _)| *name == self.name)
            .find_map(|(_, value)| verify(value, tokens))
    }

    fn header(&self, value: &str, lifetime: Duration) -> HeaderValue {
        let secure = if self.is_secure { "; Secure" } else { "" };
        let cookie = format!(
            "{}={value}; Path=/; Max-Age={}; HttpOnly; SameSite=Strict{secure}",
            self.name,
            lifetime.as_secs()
        );
        HeaderValue::try_from(cookie).expect("base64 and hex are valid in a header")
    }
}

fn verify(cookie: &str, tokens: &AccessTokens) -> Option<Visitor> {
    let (claim, signature) = cookie.rsplit_once('.')?;
    let token = tokens.signer(claim, signature.parse().ok()?)?;
    let (name, expiry) = claim.split_once('.')?;
    let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
    (unix_seconds() < expiry.parse().ok()?).then(|| Visitor::of_token(token, &name, true))
}

fn unix_seconds() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
