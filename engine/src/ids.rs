//! Journal identifiers, each with its own type so that they can't be mixed up.

use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasherDefault, Hasher};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Identifies one execution of a workflow: a uuid v7, which sorts by time, or a hash of the run's
/// [key](Self::of_key).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunId(Uuid);

impl RunId {
    /// Makes the id of a new run from the time of its creation and ten random bytes.
    pub fn new(created: crate::Timestamp, entropy: [u8; 10]) -> Self {
        let millis = u64::try_from(created.as_micros().max(0) / 1000).unwrap_or(0);
        Self(uuid::Builder::from_unix_timestamp_millis(millis, &entropy).into_uuid())
    }

    /// Makes the id of a new run from the machine's own entropy.
    pub fn generate(created: crate::Timestamp) -> Self {
        let random = Uuid::now_v7();
        let mut entropy = [0; 10];
        entropy.copy_from_slice(&random.as_bytes()[6..]);
        Self::new(created, entropy)
    }

    /// The id of the run that is [started](crate::Client::start) under a key; the same in every
    /// process and version.
    pub fn of_key(workflow: &str, key: &str) -> Self {
        Self::derived(&[b"key", workflow.as_bytes(), key.as_bytes()])
    }

    pub(crate) fn derived(parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        let hash = hasher.finalize();
        Self(
            uuid::Builder::from_custom_bytes(std::array::from_fn(|place| hash.as_bytes()[place]))
                .into_uuid(),
        )
    }

    /// The sixteen big-endian bytes used in records and store keys.
    pub fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }

    /// The inverse of [`RunId::as_bytes`].
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(Uuid::from_bytes(bytes))
    }
}

/// The whole id; in the alternate form (`{run:#}`) its last eight characters, as people read and
/// type it.
impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !f.alternate() {
            return fmt::Display::fmt(&self.0.hyphenated(), f);
        }
        // An id starts with its timestamp, so runs from one day share a prefix.
        let whole = self.0.simple().to_string();
        f.pad(&whole[whole.len() - SHORT_ID..])
    }
}

/// Length of a short id. With 10,000 runs, the chance of a collision is 1%.
const SHORT_ID: usize = 8;

impl fmt::Debug for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0.hyphenated(), f)
    }
}

impl FromStr for RunId {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Uuid::parse_str(text).map(Self)
    }
}

/// A map for the lookups by run, of which a step makes about thirty. Its order means nothing, but is
/// the same in every process.
pub(crate) type RunMap<T> = HashMap<RunId, T, BuildHasherDefault<RunHasher>>;

/// Ids are random or hashes already, so folding their words is enough.
#[derive(Default)]
pub(crate) struct RunHasher(u64);

impl Hasher for RunHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for word in bytes.as_chunks().0 {
            // 2^64 divided by the golden ratio.
            let product = u128::from(self.0 ^ u64::from_le_bytes(*word)) * 0x9e37_79b9_7f4a_7c15;
            #[expect(clippy::cast_possible_truncation, reason = "it folds the two halves")]
            let folded = (product >> 64) as u64 ^ product as u64;
            self.0 = folded;
        }
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}

/// Numbers a run's commands in the order its workflow issued them, from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CommandId(pub u32);

impl fmt::Display for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

impl fmt::Debug for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The name under which an activity is registered and journaled; it never changes once released.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActivityName(&'static str);

impl ActivityName {
    /// Names an activity, in kebab case: `"pause-pool"`.
    pub const fn new(name: &'static str) -> Self {
        Self(name)
    }

    /// The name as text.
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for ActivityName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: the hasher drops bytes, so that all runs share a bucket.
    #[test]
    fn each_byte_of_an_id_changes_its_hash() {
        use std::hash::BuildHasher as _;
        let hash = |place: usize| {
            let run = RunId::from_bytes(std::array::from_fn(|at| u8::from(at == place)));
            BuildHasherDefault::<RunHasher>::default().hash_one(run)
        };
        let hashes: std::collections::BTreeSet<u64> = (0..=16).map(hash).collect();
        assert_eq!(hashes.len(), 17);
    }

    #[test]
    fn a_run_has_a_short_id() {
        let run: RunId = "018f2b6c-1d2e-7a3b-8c4d-5e6f708192a3".parse().expect("an id");
        let forms = (format!("{run}"), format!("{run:#}"), format!("{run:?}"));
        let whole = "018f2b6c-1d2e-7a3b-8c4d-5e6f708192a3";
        assert_eq!(forms, (whole.to_owned(), "708192a3".to_owned(), whole.to_owned()));
    }
}
