//! Symmetric signatures as the Standard Webhooks specification defines them.

use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::hmac;

/// The key lengths that the specification allows, in bytes.
const LENGTHS: RangeInclusive<usize> = 24..=64;

/// A webhook's signing keys: one, or several while a key is being replaced.
pub struct WebhookKeys(Vec<hmac::Key>);

impl WebhookKeys {
    /// Reads `whsec_…` keys, separated by whitespace. The error does not quote them.
    pub fn parse(text: &str) -> Result<Self, String> {
        let key = |word: &str| {
            let bytes = BASE64.decode(word.strip_prefix("whsec_")?).ok()?;
            LENGTHS.contains(&bytes.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
        };
        let keys: Option<Vec<_>> = text.split_whitespace().map(key).collect();
        keys.filter(|keys| !keys.is_empty()).map(Self).ok_or_else(|| {
            "the key is not `whsec_` and 24 to 64 bytes in base64; make one with \
             `echo whsec_$(openssl rand -base64 32)`"
                .to_owned()
        })
    }

    /// The value of the `webhook-signature` header.
    pub fn sign(&self, id: &str, unix_seconds: i64, body: &str) -> String {
        let signed = format!("{id}.{unix_seconds}.{body}");
        let sign = |key| format!("v1,{}", BASE64.encode(hmac::sign(key, signed.as_bytes())));
        self.0.iter().map(sign).collect::<Vec<_>>().join(" ")
    }
}
