//! Documents as shared values in etcd.

use windlass_etcd::{EtcdError, EtcdStore};

use super::document::Revision;

pub(super) fn read(store: &EtcdStore, key: &str) -> Result<(Option<Vec<u8>>, Revision), EtcdError> {
    Ok(match store.value(key)? {
        Some(value) => (Some(value.text.into_bytes()), Revision(value.revision)),
        None => (None, Revision::default()),
    })
}

pub(super) fn swap(
    store: &EtcdStore,
    key: &str,
    known: Revision,
    text: &str,
) -> Result<Option<Revision>, EtcdError> {
    // An earlier attempt without an answer may have written it, so the text decides.
    store.swap_value(key, known.0, text)?;
    let stored = store.value(key)?.filter(|value| value.text == text);
    Ok(stored.map(|value| Revision(value.revision)))
}
