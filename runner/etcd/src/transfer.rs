//! Adds and removes whole runs.

use windlass_engine::journal::MAX_PAYLOAD_BYTES;
use windlass_engine::{NewEvent, Record, RunId};

use crate::api::{KvCondition, KvOperation, KvRange, to_json, unique_id};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::head::RunTip;
use crate::keys::KeyFolder;
use crate::store::{EtcdStore, modified};

/// The size at which an imported commit ends; most then need no pieces.
const IMPORT_COMMIT_BYTES: usize = 64 << 10;

impl EtcdStore {
    /// Adds the whole history of one run; false if that run exists. The run becomes visible with
    /// the last write. An import that was interrupted can be repeated.
    pub fn import(&self, records: &[Record]) -> EtcdResult<bool> {
        let (run, commits) = into_commits(records)?;
        self.create()?;
        let marker = self.keys().of(KeyFolder::Import, run);
        let import = unique_id().into_bytes();
        let is_absent = KvCondition::CreatedAt(self.keys().of(KeyFolder::Head, run), 0);
        let last_import = modified(self.get(&marker)?.as_ref());
        let mut start = self.delete_contents(run);
        start.push(KvOperation::Put(marker.clone(), import.clone()));
        let is_unchanged = KvCondition::ModifiedAt(marker.clone(), last_import);
        // Each later write checks that this one took place.
        self.transact(vec![is_absent.clone(), is_unchanged], start)?;
        let guard = vec![is_absent, KvCondition::HasValue(marker.clone(), import)];
        let mut tip = RunTip::empty(run);
        for events in &commits {
            let events: Vec<&NewEvent> = events.iter().collect();
            let writes = tip.extend(self.keys(), &events, &unique_id(), 0)?;
            let pieces = writes.pieces.into_iter().map(|piece| vec![piece]);
            for then in pieces.chain([writes.puts]) {
                if !self.transact(guard.clone(), then)?.succeeded {
                    return self.head_entry(run)?.map(|_| false).ok_or(overtaken(run));
                }
            }
        }
        let finish = vec![tip.put_head(self.keys())?, KvOperation::Delete(KvRange::key(&marker))];
        if self.transact(guard, finish)?.succeeded {
            return Ok(true);
        }
        // An earlier attempt may have succeeded, and a worker may have continued the run since.
        self.head_entry(run)?.ok_or(overtaken(run))?;
        let stored = self.history(run)?;
        let is_same = |(one, other): (&Record, &Record)| one.event == other.event;
        Ok(stored.len() >= records.len() && stored.iter().zip(records).all(is_same))
    }

    /// Deletes an ended run with its notes; false if there is no such run. Works while etcd is out
    /// of space.
    pub fn remove(&self, run: RunId) -> EtcdResult<bool> {
        let Some(head) = self.head_entry(run)? else {
            return Ok(false);
        };
        if !head.position().ended {
            return Err(EtcdError::Rejected(ErrorText::advised(
                format!("run {run:#} has not ended"),
                format!("end it with `windlass cancel {run:#}`"),
            )));
        }
        let key = self.keys().of(KeyFolder::Head, run);
        let mut deletions = self.delete_contents(run);
        deletions.push(KvOperation::Delete(KvRange::key(&key)));
        let indexed = self.keys().ended(head.unit(), run);
        deletions.push(KvOperation::Delete(KvRange::key(&indexed)));
        let is_unchanged = KvCondition::ModifiedAt(key.clone(), head.modified());
        if !self.transact(vec![is_unchanged], deletions)?.succeeded && self.get(&key)?.is_some() {
            return Err(EtcdError::Rejected(ErrorText::advised(
                format!("run {run:#} changed while it was being removed"),
                "try again",
            )));
        }
        self.lengths().remove(&run);
        Ok(true)
    }

    pub(crate) fn delete_contents(&self, run: RunId) -> Vec<KvOperation> {
        let keys = self.keys();
        [KeyFolder::Commit, KeyFolder::Piece, KeyFolder::Note]
            .map(|folder| KvRange::under(&keys.all_of(folder, run)))
            .into_iter()
            .chain([KvRange::key(&keys.of(KeyFolder::Input, run))])
            .map(KvOperation::Delete)
            .collect()
    }
}

fn into_commits(records: &[Record]) -> EtcdResult<(RunId, Vec<Vec<NewEvent>>)> {
    let refused = |why: &str| {
        EtcdError::Rejected(ErrorText::new(format!("the history can't be imported: {why}")))
    };
    let run = records.first().ok_or_else(|| refused("it is empty"))?.run;
    let mut commits = Vec::new();
    let mut commit = Vec::new();
    let mut commit_bytes = 0;
    for (seq, record) in (1..).zip(records) {
        if record.run != run || record.seq != seq {
            return Err(refused(&format!("event {seq} of run {run:#} is missing")));
        }
        let bytes = to_json(&record.event)?.len();
        if bytes > MAX_PAYLOAD_BYTES {
            return Err(refused(&format!("event {seq} of run {run:#} is too large")));
        }
        if commit_bytes >= IMPORT_COMMIT_BYTES {
            commits.push(std::mem::take(&mut commit));
            commit_bytes = 0;
        }
        commit_bytes += bytes;
        commit.push(NewEvent { run, seq, at: record.at, event: record.event.clone() });
    }
    commits.push(commit);
    Ok((run, commits))
}

fn overtaken(run: RunId) -> EtcdError {
    EtcdError::Rejected(ErrorText::advised(
        format!("another process is copying run {run:#}"),
        "try again when it has finished",
    ))
}
