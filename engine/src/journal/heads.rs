//! Each run's log position: kept in memory by the worker and validated against the records.

use super::RunHead;
use super::frame::FrameHeader;
use super::segment::Position;
use crate::event::NewEvent;
use crate::ids::{RunId, RunMap};

/// Where a run begins in the log, and how far it got.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Head {
    pub(crate) run: RunId,
    /// The position of the first record read.
    pub(crate) first: Position,
    pub(crate) first_global: u64,
    /// 1, unless only a part of the log was read.
    pub(crate) first_seq: u64,
    pub(crate) last_seq: u64,
    pub(crate) ended: bool,
}

/// The heads of all runs.
#[derive(Clone, Default, Debug)]
pub(crate) struct Heads {
    by_run: RunMap<Head>,
}

impl Heads {
    pub(crate) fn get(&self, run: RunId) -> Option<&Head> {
        self.by_run.get(&run)
    }

    /// The sequence number of the run's next event.
    pub(crate) fn next_seq(&self, run: RunId) -> u64 {
        self.by_run.get(&run).map_or(1, |head| head.last_seq + 1)
    }

    /// Applies the next log record; rejects one that leaves a gap in its run.
    pub(crate) fn absorb(&mut self, header: &FrameHeader, at: Position) -> Result<(), String> {
        match self.by_run.get_mut(&header.run) {
            Some(head) if header.seq == head.last_seq + 1 => {
                head.last_seq = header.seq;
                head.ended = header.ends_run;
                Ok(())
            }
            Some(head) => Err(format!(
                "found event {} of run {:#} where event {} should be",
                header.seq,
                head.run,
                head.last_seq + 1
            )),
            None => {
                let head = Head {
                    run: header.run,
                    first: at,
                    first_global: header.global,
                    first_seq: header.seq,
                    last_seq: header.seq,
                    ended: header.ends_run,
                };
                self.by_run.insert(header.run, head);
                Ok(())
            }
        }
    }

    /// Applies an event that was just appended in sequence.
    pub(crate) fn advance(&mut self, event: &NewEvent, global: u64, at: Position) {
        let run = event.run;
        let seq = event.seq;
        let ended = event.event.ends_run();
        let head = self.by_run.entry(run).or_insert(Head {
            run,
            first: at,
            first_global: global,
            first_seq: seq,
            last_seq: seq,
            ended,
        });
        head.last_seq = seq;
        head.ended = ended;
    }

    /// Merges heads from an earlier part of the log; the parts may overlap.
    pub(crate) fn extend_back(&mut self, earlier: impl IntoIterator<Item = Head>) {
        for old in earlier {
            self.by_run
                .entry(old.run)
                .and_modify(|head| {
                    // Overlap is fine and a gap is not; a gap leaves `first_seq` above 1 and so
                    // shows in `complete`.
                    if old.first_seq < head.first_seq && old.last_seq + 1 >= head.first_seq {
                        *head = Head { last_seq: head.last_seq, ended: head.ended, ..old };
                    }
                })
                .or_insert(old);
        }
    }

    /// Whether these heads account for each of the log's records: every record raises exactly one
    /// run's last sequence by one.
    pub(crate) fn complete(&self, records: u64) -> bool {
        self.by_run.values().all(|head| head.first_seq == 1)
            && self.by_run.values().try_fold(0_u64, |sum, head| sum.checked_add(head.last_seq))
                == Some(records)
    }

    pub(crate) fn insert(&mut self, head: Head) {
        self.by_run.insert(head.run, head);
    }

    pub(crate) fn any(&self, is: impl FnMut(&Head) -> bool) -> bool {
        self.by_run.values().any(is)
    }

    pub(crate) fn into_all(self) -> impl Iterator<Item = Head> {
        self.by_run.into_values()
    }

    /// The runs, oldest first.
    pub(crate) fn sorted(&self) -> Vec<RunHead> {
        let mut heads: Vec<&Head> = self.by_run.values().collect();
        heads.sort_unstable_by_key(|head| head.first_global);
        heads
            .iter()
            .map(|head| RunHead { run: head.run, last_seq: head.last_seq, ended: head.ended })
            .collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_run.len()
    }
}
