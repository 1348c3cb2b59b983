//! What a login's credentials say of their own end. They are not verified: the server does that.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chrono::DateTime;
use ring::digest::{SHA256, digest};
use serde_json::Value;
use windlass_engine::Timestamp;

use crate::x509::CertificateValidity;

/// Prefix of tokens issued by the cluster's OAuth server, and of their objects' names.
pub(super) const OAUTH_TOKEN: &str = "sha256~";

/// It holds no secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum LoginExpiry {
    At(Timestamp),
    /// The UserOAuthAccessToken of this name has it.
    InObject(String),
}

impl LoginExpiry {
    pub(super) fn of_certificate(der: &[u8]) -> Option<Self> {
        Some(Self::At(CertificateValidity::of_der(der)?.not_after))
    }

    pub(super) fn of_oauth_token(token: &str) -> Option<Self> {
        let hash = digest(&SHA256, token.strip_prefix(OAUTH_TOKEN)?.as_bytes());
        let name = format!("{OAUTH_TOKEN}{}", URL_SAFE_NO_PAD.encode(hash));
        Some(Self::InObject(name))
    }

    pub(super) fn of_jwt(token: &str) -> Option<Self> {
        let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
        let claims: Value = serde_json::from_slice(&claims).ok()?;
        let end = DateTime::from_timestamp(claims["exp"].as_i64()?, 0)?;
        Some(Self::At(end.into()))
    }
}
