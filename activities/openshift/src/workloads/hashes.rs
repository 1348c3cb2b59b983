//! A set of four-byte hashes, which stands for thousands of names in a history.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Stored as the differences between neighbours, which have fewer digits. Unlike a long string,
/// numbers are safe from the redaction of an export.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<u32>", into = "Vec<u32>")]
pub(super) struct Hashes(pub(super) BTreeSet<u32>);

impl Hashes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, hash: u32) -> bool {
        self.0.contains(&hash)
    }
}

impl From<Vec<u32>> for Hashes {
    fn from(differences: Vec<u32>) -> Self {
        let mut hashes = BTreeSet::new();
        let mut hash = 0_u32;
        for difference in differences {
            hash = hash.wrapping_add(difference);
            hashes.insert(hash);
        }
        Self(hashes)
    }
}

impl From<Hashes> for Vec<u32> {
    fn from(hashes: Hashes) -> Self {
        let mut last = 0;
        let all = hashes.0.into_iter();
        all.map(|hash| hash - std::mem::replace(&mut last, hash)).collect()
    }
}

/// FNV-1a. Open runs have its results in their histories, so it must never change.
pub(super) fn hash_of(parts: &[&str]) -> u32 {
    const PRIME: u32 = 0x0100_0193;
    let mut hash = 0x811c_9dc5_u32;
    for part in parts {
        for &byte in part.as_bytes() {
            hash = (hash ^ u32::from(byte)).wrapping_mul(PRIME);
        }
        // A zero byte ends each part.
        hash = hash.wrapping_mul(PRIME);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_and_their_stored_form_never_change() {
        assert_eq!(hash_of(&["shop", "cart"]), 0x5e6f_aa57);
        let hashes = Hashes([7, 10, u32::MAX].into());
        let text = serde_json::to_string(&hashes).unwrap();
        assert_eq!(text, "[7,3,4294967285]");
        assert_eq!(serde_json::from_str::<Hashes>(&text).unwrap(), hashes);
    }
}
