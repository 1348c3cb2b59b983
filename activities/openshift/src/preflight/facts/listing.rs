//! The kinds of object that checks list in the whole cluster.
//!
//! A row names such a kind once, with `CheckRow::lists`. The read, the permission and the part of
//! a dump all follow from that [`Listing`]. A workflow reads only the kinds of the rows that it
//! runs, and a recheck only those of the rows that it repeats. A check that asks for any other kind
//! would see no objects and pass, so that fails an assertion in the tests.

use std::any::{Any, TypeId, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::BoxFuture;
use windlass_cluster::views::{ApiResource, View};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

use super::{Facts, OptionalRead, patiently};

/// A `Vec` of some view.
type Objects = Arc<dyn Any + Send + Sync>;

/// The result of each list that was read, by the type of its view.
pub type Lists = BTreeMap<TypeId, OptionalRead<Objects>>;

/// One kind of object that a row lists.
#[derive(Clone, Copy)]
pub struct Listing {
    pub resource: ApiResource<'static>,
    /// If a dump lacks the objects of this namespace, the check's findings mean nothing.
    pub vital_namespace: Option<&'static str>,
    pub(crate) is_needed_at_start: fn(&Facts) -> bool,
    pub(crate) is_needed_in_recheck: fn(&Facts) -> bool,
    /// Whether its row is firm, so that a recheck tries again if the server fails.
    pub(crate) is_firm: bool,
    pub(crate) view: fn() -> TypeId,
    read: fn(&Cluster) -> BoxFuture<'_, Result<Objects, CallError>>,
}

impl Listing {
    pub(crate) const fn of<K: View>() -> Self {
        Self {
            resource: K::RESOURCE,
            vital_namespace: None,
            is_needed_at_start: |_| true,
            is_needed_in_recheck: |_| true,
            is_firm: false,
            view: TypeId::of::<K>,
            read: list::<K>,
        }
    }

    pub fn permission(&self) -> Permission {
        let group = self.resource.api_version.split_once('/');
        let group = group.map_or("", |(group, _)| group);
        on("list", group, self.resource.plural)
    }

    fn is_needed(&self, facts: &Facts) -> bool {
        if facts.is_recheck {
            (self.is_needed_in_recheck)(facts)
        } else {
            (self.is_needed_at_start)(facts)
        }
    }

    /// Why the check lacks these objects, if it needs them and the read has failed.
    pub(crate) fn failure<'a>(&self, facts: &'a Facts) -> Option<&'a String> {
        match facts.lists.get(&(self.view)())? {
            OptionalRead::Unreadable(why) if self.is_needed(facts) => Some(why),
            OptionalRead::Unreadable(_) | OptionalRead::Seen(_) | OptionalRead::Absent => None,
        }
    }
}

fn list<K: View>(cluster: &Cluster) -> BoxFuture<'_, Result<Objects, CallError>> {
    Box::pin(async move {
        let objects: Objects = Arc::new(cluster.list::<K>(&Query::default()).await?);
        Ok(objects)
    })
}

impl Facts {
    /// The objects of a kind that the check's row lists. There are none if the cluster does not
    /// serve the kind, or if the read has failed; the row reports such a failure.
    pub fn all<K: View>(&self) -> &[K] {
        let objects = self.listed::<K>().seen();
        let objects = objects.and_then(|it| it.downcast_ref::<Vec<K>>());
        objects.map_or_default(Vec::as_slice)
    }

    /// How the read of that kind has ended.
    pub(crate) fn listed<K: View>(&self) -> &OptionalRead<Objects> {
        let read = self.lists.get(&TypeId::of::<K>());
        debug_assert!(
            read.is_some(),
            "{} was not read: the row of each check that uses it needs `.lists`",
            type_name::<K>()
        );
        read.unwrap_or(&OptionalRead::Absent)
    }

    pub fn put<K: View>(&mut self, read: OptionalRead<Vec<K>>) {
        let read = match read {
            OptionalRead::Seen(objects) => OptionalRead::<Objects>::Seen(Arc::new(objects)),
            OptionalRead::Absent => OptionalRead::Absent,
            OptionalRead::Unreadable(why) => OptionalRead::Unreadable(why),
        };
        self.lists.insert(TypeId::of::<K>(), read);
    }

    /// Reads each of these kinds once, if it is needed.
    pub(super) async fn read_lists(
        &mut self,
        cx: &ActivityContext<Cluster>,
        cluster: &Cluster,
        mut listings: Vec<Listing>,
    ) -> Result<(), ActivityError> {
        for listing in &listings {
            self.lists.insert((listing.view)(), OptionalRead::Absent);
        }
        // Of several rows with one kind, a firm one decides what a failed read means.
        listings.sort_by_key(|it| !it.is_firm);
        let mut kinds = BTreeSet::new();
        listings.retain(|it| it.is_needed(self) && kinds.insert((it.view)()));
        for listing in listings {
            let outcome = patiently!(cx, (listing.read)(cluster));
            let read = if listing.is_firm { self.vital(outcome)? } else { self.optional(outcome)? };
            self.lists.insert((listing.view)(), read);
        }
        Ok(())
    }
}
