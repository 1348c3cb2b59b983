//! Finds the objects that have changed from one snapshot to the next.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use windlass_cluster::Objects;
use windlass_cluster::views::View;

/// The objects of the last snapshot, by name. To keep the snapshot itself would make the watch copy
/// all its names at each event.
#[derive(Debug, Default)]
pub(crate) struct SeenObjects<K> {
    objects: Vec<Arc<K>>,
    /// While this exists, a change moves the map to another address.
    map: Weak<BTreeMap<String, Arc<K>>>,
}

pub(crate) struct Differences<'a, K> {
    /// Each with its earlier state, unless it is new.
    pub(crate) changed: Vec<(&'a K, Option<Arc<K>>)>,
    pub(crate) gone: Vec<Arc<K>>,
}

impl<K: View> SeenObjects<K> {
    /// A watch replaces the object that has changed and shares the rest, so addresses are compared.
    pub(crate) fn advance_to<'a>(&mut self, now: &'a Objects<K>) -> Differences<'a, K> {
        let mut changed = Vec::new();
        let mut gone = Vec::new();
        if std::ptr::eq(self.map.as_ptr(), Arc::as_ptr(now)) {
            return Differences { changed, gone };
        }
        self.map = Arc::downgrade(now);
        let earlier = std::mem::replace(&mut self.objects, Vec::with_capacity(now.len()));
        let mut earlier = earlier.into_iter().peekable();
        for object in now.values() {
            let is_same = |old: &Arc<K>| Arc::ptr_eq(old, object);
            while let Some(old) = earlier.next_if(|old| !is_same(old) && old.name() < object.name())
            {
                gone.push(old);
            }
            if let Some(same) = earlier.next_if(is_same) {
                self.objects.push(same);
            } else {
                let before = earlier.next_if(|old| old.name() == object.name());
                changed.push((object.as_ref(), before));
                self.objects.push(object.clone());
            }
        }
        gone.extend(earlier);
        Differences { changed, gone }
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::views::Node;

    use super::*;

    fn node(name: &str) -> (String, Arc<Node>) {
        let mut node = Node::default();
        node.metadata.name = Some(name.to_owned());
        (name.to_owned(), Arc::new(node))
    }

    #[test]
    fn new_replaced_and_removed_objects_are_found_once() {
        let mut nodes: Objects<Node> = Arc::new(["a", "b", "d", "e", "f"].map(node).into());
        let mut seen = SeenObjects::default();
        assert_eq!(seen.advance_to(&nodes).changed.len(), 5);

        assert_eq!(Arc::strong_count(&nodes), 1);
        let unshared = Arc::make_mut(&mut nodes);
        unshared.retain(|name, _| name != "a" && name != "f");
        unshared.extend(["c", "d"].map(node));
        let Differences { changed, gone } = seen.advance_to(&nodes);
        let changed: Vec<_> =
            changed.iter().map(|(now, before)| (now.name(), before.is_some())).collect();
        assert_eq!(changed, [("c", false), ("d", true)]);
        let gone: Vec<_> = gone.iter().map(|node| node.name()).collect();
        assert_eq!(gone, ["a", "f"]);

        let again = seen.advance_to(&nodes);
        assert!(again.changed.is_empty() && again.gone.is_empty());
    }
}
