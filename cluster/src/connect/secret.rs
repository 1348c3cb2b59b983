//! Keeps the secrets of a login out of messages.

use secrecy::SecretString;
use windlass_engine::secrets::remember;

/// A token or password, which no text may show from now on.
pub(super) fn known_secret(value: impl AsRef<str>) -> SecretString {
    remember(value.as_ref());
    SecretString::from(value.as_ref())
}
