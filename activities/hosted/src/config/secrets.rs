//! Finds secrets in a manifest. The journal would keep them.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::GzDecoder;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use windlass_engine::secrets::scrub;

/// How much of a compressed file is searched.
const LARGEST: u64 = 16 << 20;

/// How the paths of files end whose secrets have no recognizable form.
const KEY_FILES: [&str; 5] = [".key", ".keys", ".keytab", ".secrets", "/keys"];

/// The first line with something that looks like a secret, counted from 1.
pub(super) fn line_with_secret(text: &str) -> Option<usize> {
    let clean = scrub(text);
    let same = text.lines().zip(clean.lines()).take_while(|(a, b)| a == b);
    (clean != text).then(|| same.count() + 1)
}

/// Names a part of an Ignition configuration that holds a secret.
pub(super) fn secret_part(value: &Value) -> Option<String> {
    if let Some(items) = value.as_array() {
        return items.iter().find_map(secret_part);
    }
    let fields = value.as_object()?;
    let by_name = ["passwordHash", "keyFile", "httpHeaders"];
    if let Some(field) = by_name.into_iter().find(|field| !value[field].is_null()) {
        return Some(format!("the field {field}"));
    }
    let has_secret = |source: &str| line_with_secret(&embedded(source)).is_some();
    if value["source"].as_str().is_some_and(has_secret) {
        return Some("an embedded file".to_owned());
    }
    let below = fields.values().find_map(secret_part);
    let Some(path) = value["path"].as_str() else {
        return below;
    };
    let is_key = KEY_FILES.iter().any(|end| path.ends_with(end));
    (is_key || below.is_some()).then(|| format!("the file {path}"))
}

/// The text in a `data:` URL. Butane compresses it where that saves space.
fn embedded(source: &str) -> String {
    let parts = source.strip_prefix("data:").and_then(|it| it.split_once(','));
    let (kind, data) = parts.unwrap_or_default();
    let mut bytes: Vec<u8> = percent_decode_str(data).collect();
    if kind.ends_with("base64") {
        bytes.retain(|byte| !byte.is_ascii_whitespace());
        bytes = STANDARD.decode(&bytes).unwrap_or(bytes);
    }
    let mut plain = Vec::new();
    let unpacked = GzDecoder::new(&bytes[..]).take(LARGEST).read_to_end(&mut plain);
    let is_compressed = unpacked.is_ok() || !plain.is_empty();
    String::from_utf8_lossy(if is_compressed { &plain } else { &bytes }).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_hex_digits_after_a_percent_sign_are_decoded() {
        assert_eq!(embedded("data:,a%20b%0A%+A%"), "a b\n%+A%");
    }
}
