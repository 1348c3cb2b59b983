//! The digest that `--digest` names.

pub(super) fn digest_of(content: &serde_json::Value) -> String {
    blake3::hash(content.to_string().as_bytes()).to_hex()[..16].to_owned()
}
