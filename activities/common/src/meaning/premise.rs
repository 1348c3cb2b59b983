//! What a run relies on without looking again, and how a runner asks the cluster about it.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::lock::Mutex;
use windlass_cluster::views::View;
use windlass_cluster::{Cluster, Query};
use windlass_engine::{ActivityError, ActivityName};

use crate::lasting::{LastingWrite, ObjectChange, ObjectCollection};

/// A field of an object, with all that is below it.
#[derive(Clone)]
pub struct ObjectPart {
    collection: ObjectCollection,
    /// `None` stands for every object of the collection.
    name: Option<String>,
    field: String,
}

impl ObjectPart {
    /// `field` is a path such as `spec.paused`, or empty for the whole object.
    pub fn of<K: View>(namespace: Option<&str>, name: &str, field: &str) -> Self {
        Self {
            collection: ObjectCollection::of(K::RESOURCE, namespace),
            name: Some(name.to_owned()),
            field: field.to_owned(),
        }
    }

    /// The field of every object of a cluster-scoped kind.
    pub fn of_any<K: View>(field: &str) -> Self {
        let part = Self::of::<K>(None, "", field);
        Self { name: None, ..part }
    }

    pub(super) fn written_by(write: LastingWrite) -> Self {
        Self {
            name: write.target.name().map(str::to_owned),
            collection: write.target.collection,
            field: match write.change {
                ObjectChange::Field { path, .. } => path.join("."),
                ObjectChange::Creation | ObjectChange::Deletion => String::new(),
            },
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let names = self.name.as_ref().zip(other.name.as_ref());
        let mut keys = self.field.split_terminator('.').zip(other.field.split_terminator('.'));
        self.collection == other.collection
            && names.is_none_or(|(own, other)| own == other)
            && keys.all(|(own, other)| own == other)
    }
}

type Answer = Result<bool, ActivityError>;
type Question = dyn Fn(PremiseReader) -> BoxFuture<'static, Answer> + Send + Sync;

/// A fact that only someone else can end while the run relies on it. A runner holds a run that has a
/// broken premise.
#[derive(Clone)]
pub struct Premise {
    /// The words for a broken premise: `node worker-0 was cordoned`. Histories have them in the
    /// reasons of holds, so they never change once released.
    pub broken_clause: String,
    /// See [`Self::yields_to_repairs`].
    pub is_yielding: bool,
    /// See [`Self::only_beside`].
    pub beside: Option<ActivityName>,
    about: ObjectPart,
    end: PremiseEnd,
    is_broken: Arc<Question>,
}

/// Which of the run's own steps ends a premise.
#[derive(Clone, Copy)]
enum PremiseEnd {
    WriteOr(Option<ActivityName>),
    Only(ActivityName),
    AnyBut(ActivityName),
}

#[expect(clippy::return_self_not_must_use, reason = "a card returns it")]
impl Premise {
    /// Begins a premise about a field, such as `spec.paused`. One that an object exists is about
    /// `metadata.uid`.
    pub fn about<K: View>(namespace: Option<&str>, name: &str, field: &str) -> PremiseDraft<K> {
        PremiseDraft(ObjectPart::of::<K>(namespace, name, field), PhantomData)
    }

    /// The premise does not hold a run whose step has failed, since people are expected to work then.
    /// It suits a sign of half-done work, such as a cordon.
    pub fn yields_to_repairs(mut self) -> Self {
        self.is_yielding = true;
        self
    }

    /// A step of this activity ends the premise too.
    pub fn also_until(mut self, activity: ActivityName) -> Self {
        self.end = PremiseEnd::WriteOr(Some(activity));
        self
    }

    /// Only a step of this activity ends the premise, which outlasts the run's other writes.
    pub fn only_until(mut self, activity: ActivityName) -> Self {
        self.end = PremiseEnd::Only(activity);
        self
    }

    /// Only this activity relies on the premise, so a step of any other ends it.
    pub fn only_for(mut self, activity: ActivityName) -> Self {
        self.end = PremiseEnd::AnyBut(activity);
        self
    }

    /// The premise is established only in a run that still has one from this activity.
    pub fn only_beside(mut self, activity: ActivityName) -> Self {
        self.beside = Some(activity);
        self
    }

    pub fn concerns(&self, part: &ObjectPart) -> bool {
        self.about.overlaps(part)
    }

    /// Whether the premise ends with a step of this activity, which changes or releases `parts`.
    pub fn ends_before(&self, activity: &str, parts: &[ObjectPart]) -> bool {
        let is = |name: ActivityName| name.as_str() == activity;
        match self.end {
            PremiseEnd::WriteOr(name) => {
                name.is_some_and(is) || parts.iter().any(|part| self.concerns(part))
            }
            PremiseEnd::Only(name) => is(name),
            PremiseEnd::AnyBut(name) => !is(name),
        }
    }

    pub fn is_broken(&self, reader: &PremiseReader) -> BoxFuture<'static, Answer> {
        (self.is_broken)(reader.clone())
    }
}

/// A premise that still lacks its test. The card's `permissions` must allow what the test reads.
pub struct PremiseDraft<K>(ObjectPart, PhantomData<K>);

impl<K: View> PremiseDraft<K> {
    /// Gets the object. The test is given `None` if it does not exist.
    pub fn broken_if(
        self,
        clause: String,
        test: impl FnOnce(Option<K>) -> bool + Clone + Send + Sync + 'static,
    ) -> Premise {
        let namespace = self.0.collection.namespace.clone();
        let name = self.0.name.clone().unwrap_or_default();
        self.broken_if_read(clause, move |reader| async move {
            Ok(test(reader.cluster.get(namespace.as_deref(), &name).await?))
        })
    }

    /// Finds a cluster-scoped object in one list that all premises share, since a run may have a
    /// premise for each node. An object that is gone breaks nothing.
    pub fn broken_if_listed(self, clause: String, test: fn(&K) -> bool) -> Premise {
        let name = self.0.name.clone().unwrap_or_default();
        self.broken_if_read(clause, move |reader| async move {
            let all = reader.list::<K>().await?;
            Ok(all.iter().any(|it| it.name() == name && test(it)))
        })
    }

    /// For a test that reads more than the object.
    pub fn broken_if_read<F: Future<Output = Answer> + Send + 'static>(
        self,
        clause: String,
        test: impl FnOnce(PremiseReader) -> F + Clone + Send + Sync + 'static,
    ) -> Premise {
        Premise {
            broken_clause: clause,
            is_yielding: false,
            beside: None,
            about: self.0,
            end: PremiseEnd::WriteOr(None),
            is_broken: Arc::new(move |reader| Box::pin(test.clone()(reader))),
        }
    }
}

/// One look at a cluster, for all premises of a run.
#[derive(Clone)]
pub struct PremiseReader {
    pub cluster: Arc<Cluster>,
    lists: Arc<Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>>,
}

impl PremiseReader {
    pub fn new(cluster: &Arc<Cluster>) -> Self {
        Self { cluster: cluster.clone(), lists: Arc::default() }
    }

    /// Lists a kind at most once. After a list that has failed or was given up, nothing is found.
    pub async fn list<K: View>(&self) -> Result<Arc<Vec<K>>, ActivityError> {
        let kind = TypeId::of::<K>();
        let mut lists = self.lists.lock().await;
        if let Some(known) = lists.get(&kind).and_then(|it| it.clone().downcast().ok()) {
            return Ok(known);
        }
        lists.insert(kind, Arc::new(Vec::<K>::new()));
        let all: Arc<Vec<K>> = Arc::new(self.cluster.list(&Query::default()).await?);
        lists.insert(kind, all.clone());
        Ok(all)
    }
}
