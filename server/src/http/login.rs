//! Who sends a request: by token, by cookie, or by a proxy's word.
//!
//! A cookie holds a name and an expiry, signed with the token that logged in. So the server keeps
//! no sessions, a restart logs no one out, and removing a token ends its sessions.
//!
//! A browser sends a host's cookies to all its ports. Without TLS, every server on 127.0.0.1 would
//! get the login. So a browser gets its cookie only under the token's private host, to which a
//! short-lived ticket takes it. That host is a secret, or another server could lead the browser to
//! it on its own port. A login by the printed address passes the shared host too, where
//! `login.js` notes the private one for later links.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum_extra::extract::cookie::Cookie;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::header::{AUTHORIZATION, COOKIE};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue};
use windlass_runner::current_user;

use super::origin::{is_private_host, single};
use super::tokens::{AccessToken, AccessTokens, is_user_name, name_rule};

/// Covers a maintenance of several weekends.
const SESSION: Duration = Duration::from_hours(720);

const TICKET_LIFE: Duration = Duration::from_secs(60);

/// What a signature is for. A stolen cookie must not renew itself as a ticket.
const AS_COOKIE: &str = "cookie";
const AS_TICKET: &str = "ticket";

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
            groups: groups.filter(|group| !group.is_empty()).map(str::to_owned).collect(),
            may_steer: true,
            is_ambient: true,
        })
    }

    pub(super) fn of_bearer(headers: &HeaderMap, tokens: &AccessTokens) -> Option<Self> {
        let (scheme, offered) = single(headers, AUTHORIZATION.as_str())?.split_once(' ')?;
        let token =
            tokens.find(offered.trim()).filter(|_| scheme.eq_ignore_ascii_case("bearer"))?;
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

/// A token, and the name that was typed with it.
pub(super) struct TokenLogin<'a> {
    pub(super) token: &'a AccessToken,
    name: String,
    /// In seconds since 1970.
    expiry: u64,
}

impl<'a> TokenLogin<'a> {
    /// The error says what is wrong with the login.
    pub(super) fn new(tokens: &'a AccessTokens, offered: &str, name: &str) -> Result<Self, String> {
        let token = tokens.find(offered).ok_or("this token is not valid")?;
        Self::from_now(token, String::new()).named(name)
    }

    pub(super) fn of_ticket(tokens: &'a AccessTokens, ticket: &str) -> Result<Self, String> {
        let login = Self::verify(tokens, AS_TICKET, ticket).ok_or("this link has expired")?;
        Ok(Self::from_now(login.token, login.name))
    }

    pub(super) fn named(self, name: &str) -> Result<Self, String> {
        if !name.is_empty() && !is_user_name(name) {
            return Err(name_rule());
        }
        let name = name.to_owned();
        Ok(Self { name, ..self })
    }

    pub(super) fn ticket(&self) -> String {
        self.signed(AS_TICKET, unix_seconds() + TICKET_LIFE.as_secs())
    }

    pub(super) fn visitor(&self) -> Visitor {
        Visitor::of_token(self.token, &self.name, true)
    }

    fn from_now(token: &'a AccessToken, name: String) -> Self {
        let expiry = unix_seconds() + SESSION.as_secs();
        Self { token, name, expiry }
    }

    fn signed(&self, purpose: &str, expiry: u64) -> String {
        let claim = format!("{}.{expiry}", BASE64.encode(&self.name));
        let signature = self.token.sign(&format!("{purpose} {claim}"));
        format!("{claim}.{}", signature.to_hex())
    }

    fn verify(tokens: &'a AccessTokens, purpose: &str, text: &str) -> Option<Self> {
        let (claim, signature) = text.rsplit_once('.')?;
        let token = tokens.signer(&format!("{purpose} {claim}"), signature.parse().ok()?)?;
        let (name, expiry) = claim.split_once('.')?;
        let name = String::from_utf8(BASE64.decode(name).ok()?).ok()?;
        let expiry = expiry.parse().ok()?;
        (unix_seconds() < expiry).then_some(Self { token, name, expiry })
    }
}

pub(super) struct SessionCookie {
    name: String,
    pub(super) is_secure: bool,
    /// A private host is another site than the shared one, whose links must arrive with the cookie.
    same_site: &'static str,
}

impl SessionCookie {
    /// Browsers send a host's cookies to all its ports, so the name includes the port.
    pub(super) fn new(host: &Authority, is_secure: bool) -> Self {
        let usual = if is_secure { 443 } else { 80 };
        Self {
            name: format!("windlass-{}", host.port_u16().unwrap_or(usual)),
            is_secure,
            same_site: if is_private_host(host.host()) { "Lax" } else { "Strict" },
        }
    }

    /// The `Set-Cookie` value.
    pub(super) fn log_in(&self, login: &TokenLogin<'_>) -> HeaderValue {
        self.header(&login.signed(AS_COOKIE, login.expiry), SESSION)
    }

    pub(super) fn log_out(&self) -> HeaderValue {
        self.header("", Duration::ZERO)
    }

    pub(super) fn login<'a>(
        &self,
        headers: &HeaderMap,
        tokens: &'a AccessTokens,
    ) -> Option<TokenLogin<'a>> {
        // Other programs on this host set cookies too. `CookieJar` would ignore the whole header if
        // one of them is not ASCII, and would try only the first cookie with our name.
        let lines = headers.get_all(COOKIE).iter();
        lines
            .flat_map(|line| Cookie::split_parse(String::from_utf8_lossy(line.as_bytes())))
            .flatten()
            .filter(|cookie| cookie.name() == self.name)
            .find_map(|cookie| TokenLogin::verify(tokens, AS_COOKIE, cookie.value()))
    }

    /// `Cookie` would write the attributes in another order.
    fn header(&self, value: &str, lifetime: Duration) -> HeaderValue {
        let secure = if self.is_secure { "; Secure" } else { "" };
        let cookie = format!(
            "{}={value}; Path=/; Max-Age={}; HttpOnly; SameSite={}{secure}",
            self.name,
            lifetime.as_secs(),
            self.same_site
        );
        HeaderValue::try_from(cookie).expect("base64 and hex are valid in a header")
    }
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
