//! Read-your-writes: a watch may lag behind our own writes, and its stale snapshot must not be
//! evaluated.

use std::collections::HashMap;

use kube::core::ObjectMeta;
use parking_lot::Mutex;

use crate::snapshot::{Objects, Snapshot};
use crate::views::{ClusterVersion, MachineConfigPool, View};

/// The newest generation of each object returned by a direct call.
#[derive(Debug, Default)]
pub(crate) struct ReadYourWrites {
    seen: Mutex<HashMap<(String, String), ObjectGeneration>>,
}

/// Generations are only comparable within one object's lifetime.
#[derive(Clone, PartialEq, Eq, Debug)]
struct ObjectGeneration {
    uid: String,
    number: i64,
}

impl ObjectGeneration {
    fn of(metadata: &ObjectMeta) -> Self {
        Self {
            uid: metadata.uid.clone().unwrap_or_default(),
            number: metadata.generation.unwrap_or_default(),
        }
    }
}

impl ReadYourWrites {
    /// Records an object returned by a direct call, if it is of a kind that is compared.
    pub(crate) fn note(&self, plural: &str, metadata: &ObjectMeta) {
        if plural != ClusterVersion::RESOURCE.plural && plural != MachineConfigPool::RESOURCE.plural
        {
            return;
        }
        let mut seen = self.seen.lock();
        let key = (plural.to_owned(), metadata.name.clone().unwrap_or_default());
        let now = ObjectGeneration::of(metadata);
        match seen.get_mut(&key) {
            Some(known) if known.uid == now.uid => known.number = known.number.max(now.number),
            Some(known) => *known = now,
            None => drop(seen.insert(key, now)),
        }
    }

    /// Whether a snapshot is at least as new as all results of direct calls.
    pub(crate) fn is_reached(&self, snapshot: &Snapshot) -> bool {
        self.covers::<ClusterVersion>(&snapshot.versions)
            && self.covers::<MachineConfigPool>(&snapshot.pools)
    }

    fn covers<K: View>(&self, objects: &Objects<K>) -> bool {
        let seen = self.seen.lock();
        let kind = K::plural(&());
        objects.values().all(|object| {
            let known = seen.get(&(kind.clone().into_owned(), object.name().to_owned()));
            known.is_none_or(|known| {
                known.uid != object.uid_text() || object.generation() >= known.number
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::{healthy, pool};

    #[test]
    fn snapshot_older_than_our_write_is_not_evaluated() {
        let check = |uid: &str, generation: i64, expect: bool| {
            let read_your_writes = ReadYourWrites::default();
            let mut snapshot = healthy();
            pool(&mut snapshot, "worker", |pool| {
                pool.metadata.uid = Some("1".to_owned());
            });
            let mut written = snapshot.pool(&"worker".into()).unwrap().clone();
            written.metadata.uid = Some(uid.to_owned());
            written.metadata.generation = Some(generation);
            read_your_writes.note(MachineConfigPool::RESOURCE.plural, &written.metadata);
            assert_eq!(read_your_writes.is_reached(&snapshot), expect);
        };
        check("1", 1, true);
        check("1", 2, true);
        check("1", 3, false);
        check("2", 3, true);
    }
}
