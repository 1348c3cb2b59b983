//! Replicates records to the cluster, rewriting a run's last chunk until it is full.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::time::Instant;
use windlass_engine::replica::{Chunk, ReplicaContents, ReplicaError, ReplicaTarget, grow};
use windlass_engine::{Record, RunId};

use super::read::secrets;
use super::secret::{
    Content, ReplicaDescriptor, ReplicaSecret, ReplicaSecrets, SecretLocation, StoredInSecret,
    changed, created,
};
use super::{CHUNK_BYTES, FULL, MOST_CHUNKS, describe};
use crate::api::Patch;
use crate::client::Cluster;
use crate::error::CallError;
use crate::lease::NAMESPACE;

/// The batching window, unless the worker waits for the write.
const PAUSE: Duration = Duration::from_secs(1);

/// Maximum ended runs remembered, oldest dropped first. Only other journals need them.
const MAX_RELEASED: usize = 2_000;

/// A journal's replica in the cluster it works on.
pub struct ClusterReplica {
    cluster: Arc<Cluster>,
    journal: String,
    /// Whether the worker waits for each write.
    required: bool,
    written: Option<Instant>,
    open: Option<CachedSecrets>,
}

/// The Secrets as last observed.
struct CachedSecrets {
    about: StoredInSecret<ReplicaDescriptor>,
    /// Boxed, because the map sets room for eleven aside, and most clusters have one run.
    last: BTreeMap<RunId, Box<StoredInSecret<Chunk>>>,
    places: BTreeMap<RunId, Vec<SecretLocation>>,
    leftovers: Vec<SecretLocation>,
    /// Whether the chunks in `last` lack their text.
    is_trimmed: bool,
}

impl ClusterReplica {
    /// The cluster's lease must be held before any write.
    pub fn new(cluster: &Arc<Cluster>, journal: &str) -> Self {
        Self {
            cluster: cluster.clone(),
            journal: journal.to_owned(),
            required: false,
            written: None,
            open: None,
        }
    }

    async fn read(&mut self, required: bool) -> Result<ReplicaContents, ReplicaError> {
        let found =
            ReplicaSecrets::of(&self.journal, &secrets(&self.cluster, Some(&self.journal)).await?)?;
        let mut held = ReplicaContents::default();
        for record in found.records(&self.journal)? {
            held.absorb(&record).map_err(ReplicaError::refused)?;
        }
        let about = match found.about {
            Some(StoredInSecret { what, place }) if what.required && !required => {
                self.write(ReplicaDescriptor { required, ..what }, &place).await?
            }
            Some(about) => about,
            None => self.create(ReplicaDescriptor::default()).await?,
        };
        held.let_go.clone_from(&about.what.let_go);
        let places = |chunks: &Vec<StoredInSecret<Chunk>>| {
            chunks.iter().map(|chunk| chunk.place.clone()).collect()
        };
        let places = found.runs.iter().map(|(run, chunks)| (*run, places(chunks))).collect();
        let last = found
            .runs
            .into_iter()
            .filter_map(|(run, mut chunks)| chunks.pop().map(|last| (run, Box::new(last))))
            .collect();
        self.open = Some(CachedSecrets {
            about,
            last,
            places,
            leftovers: found.leftovers,
            is_trimmed: false,
        });
        Ok(held)
    }

    /// Reads the text of the last chunks again.
    async fn refill(&self, open: &mut CachedSecrets) -> Result<(), ReplicaError> {
        let found = secrets(&self.cluster, Some(&self.journal)).await?;
        let mut found = ReplicaSecrets::of(&self.journal, &found)?.runs;
        for (run, last) in &mut open.last {
            let stored = found.get_mut(run).and_then(Vec::pop);
            **last = stored
                .filter(|stored| stored.place == last.place)
                .ok_or_else(|| ReplicaError::trouble("it was changed by someone else"))?;
        }
        open.is_trimmed = false;
        Ok(())
    }

    async fn store(
        &self,
        open: &mut CachedSecrets,
        records: Vec<Record>,
    ) -> Result<(), ReplicaError> {
        if open.is_trimmed {
            self.refill(open).await?;
        }
        self.clear(open).await?;
        let mut by_run: BTreeMap<RunId, Vec<Record>> = BTreeMap::new();
        for record in
            records.into_iter().filter(|record| !open.about.what.let_go.contains(&record.run))
        {
            by_run.entry(record.run).or_default().push(record);
        }
        // Ended runs are only recorded as ended, so their last events need not be written.
        let has_ended = |(_, records): &(&RunId, &Vec<Record>)| {
            records.iter().any(|record| record.event.ends_run())
        };
        let ended: BTreeSet<RunId> = by_run.iter().filter(has_ended).map(|(run, _)| *run).collect();
        by_run.retain(|run, _| !ended.contains(run));
        let mut about = without(&open.about.what, &ended);
        for (run, records) in by_run {
            self.add(open, &mut about, run, &records).await?;
        }
        self.publish(open, about).await
    }

    /// Writes a run's events: fills its last chunk, then adds chunks that are not yet indexed.
    async fn add(
        &self,
        open: &mut CachedSecrets,
        about: &mut ReplicaDescriptor,
        run: RunId,
        records: &[Record],
    ) -> Result<(), ReplicaError> {
        let growth = grow(run, open.last.get(&run).map(|last| &last.what), records, CHUNK_BYTES)?;
        let count = u32::try_from(growth.new.len()).unwrap_or(u32::MAX);
        if about.total().saturating_add(count) > MOST_CHUNKS {
            return Err(ReplicaError::trouble(format!(
                "{FULL}: {MOST_CHUNKS} secrets of {} KiB, all of them used by open runs",
                CHUNK_BYTES >> 10
            )));
        }
        if let (Some(grown), Some(last)) = (growth.grown, open.last.get(&run)) {
            let kept = self.write(grown, &last.place).await?;
            open.last.insert(run, Box::new(kept));
        }
        for chunk in growth.new {
            let kept = self.create(chunk).await?;
            about.chunks.insert(run, kept.what.number);
            open.places.entry(run).or_default().push(kept.place.clone());
            open.last.insert(run, Box::new(kept));
        }
        Ok(())
    }

    /// Updates the index and removes obsolete chunks.
    async fn publish(
        &self,
        open: &mut CachedSecrets,
        about: ReplicaDescriptor,
    ) -> Result<(), ReplicaError> {
        if about == open.about.what {
            return Ok(());
        }
        open.about = self.write(about, &open.about.place).await?;
        let gone: Vec<RunId> = open
            .places
            .keys()
            .copied()
            .filter(|run| !open.about.what.chunks.contains_key(run))
            .collect();
        for run in gone {
            open.last.remove(&run);
            open.leftovers.extend(open.places.remove(&run).into_iter().flatten());
        }
        self.clear(open).await
    }

    async fn clear(&self, open: &mut CachedSecrets) -> Result<(), ReplicaError> {
        while let Some(place) = open.leftovers.last() {
            match self
                .cluster
                .delete::<ReplicaSecret>(Some(NAMESPACE), &place.name, &place.uid)
                .await
            {
                Err(error) if !error.is_not_found() => return Err(describe(&error)),
                Ok(()) | Err(_) => drop(open.leftovers.pop()),
            }
        }
        Ok(())
    }

    async fn write<T: Content>(
        &self,
        what: T,
        place: &SecretLocation,
    ) -> Result<StoredInSecret<T>, ReplicaError> {
        let patch = Patch::Merge(changed(&self.journal, &what, place)?);
        let secret =
            self.cluster.patch::<ReplicaSecret>(Some(NAMESPACE), &place.name, &patch).await;
        kept(what, secret)
    }

    async fn create<T: Content>(&self, what: T) -> Result<StoredInSecret<T>, ReplicaError> {
        let object = created(&self.journal, &what)?;
        kept(what, self.cluster.create::<ReplicaSecret>(Some(NAMESPACE), &object).await)
    }

    /// Batches records, unless the worker waits for them.
    async fn pace(&mut self) {
        if let (false, Some(written)) = (self.required, self.written) {
            tokio::time::sleep_until(written + self.cluster.scaled(PAUSE)).await;
        }
        self.written = Some(Instant::now());
    }
}

impl ReplicaTarget for ClusterReplica {
    fn name(&self) -> String {
        "cluster".to_owned()
    }

    fn open(&mut self, required: bool) -> BoxFuture<'_, Result<ReplicaContents, ReplicaError>> {
        (self.open, self.required) = (None, required);
        self.read(required).boxed()
    }

    fn release_ended(
        &mut self,
        ended: BTreeSet<RunId>,
    ) -> BoxFuture<'_, Result<BTreeSet<RunId>, ReplicaError>> {
        let open = self.open.take();
        async move {
            let mut open = open.ok_or_else(closed)?;
            let about = without(&open.about.what, &ended);
            self.publish(&mut open, about).await?;
            self.open = Some(open);
            Ok(ended)
        }
        .boxed()
    }

    fn vouch(&mut self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        let open = self.open.take();
        async move {
            let mut open = open.ok_or_else(closed)?;
            let about = ReplicaDescriptor { required: true, ..open.about.what.clone() };
            self.publish(&mut open, about).await?;
            self.open = Some(open);
            Ok(())
        }
        .boxed()
    }

    fn put(&mut self, records: Vec<Record>) -> BoxFuture<'_, Result<(), ReplicaError>> {
        // After any error, reopen and reread rather than guess the effect of a lost response.
        let open = self.open.take();
        async move {
            let mut open = open.ok_or_else(closed)?;
            self.pace().await;
            self.store(&mut open, records).await?;
            self.open = Some(open);
            Ok(())
        }
        .boxed()
    }

    fn rest(&mut self) {
        if let Some(open) = &mut self.open
            && self.cluster.transport.is_resting()
        {
            open.is_trimmed = true;
            for last in open.last.values_mut() {
                last.what.text = Vec::new();
            }
        }
    }
}

fn closed() -> ReplicaError {
    ReplicaError::trouble("it is not open")
}

fn kept<T>(
    what: T,
    secret: Result<ReplicaSecret, CallError>,
) -> Result<StoredInSecret<T>, ReplicaError> {
    let secret = secret.map_err(|error| describe(&error))?;
    Ok(StoredInSecret { what, place: SecretLocation::of(&secret) })
}

/// The index without the ended runs.
fn without(about: &ReplicaDescriptor, ended: &BTreeSet<RunId>) -> ReplicaDescriptor {
    let mut about = about.clone();
    about.chunks.retain(|run, _| !ended.contains(run));
    about.let_go.extend(ended);
    while about.let_go.len() > MAX_RELEASED {
        // Run IDs sort by creation time.
        about.let_go.pop_first();
    }
    about
}
