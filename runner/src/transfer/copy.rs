//! Copies ended runs to another journal, and moves paused ones.
//!
//! A move announces the run in the target, ends it in the source, writes it to the target, and
//! withdraws the announcement. After a crash, at most one journal can drive the run. A repeat
//! completes the move only while it is announced, so it can't revive a run that the target has
//! since finished and pruned.

use std::sync::Arc;

use serde::Serialize;
use windlass_cluster::shell::quote;
use windlass_engine::journal::{Journal, JournalError, JournalId};
use windlass_engine::{Clock, Event, NewEvent, OpenRun, Record, RunId};
use windlass_history::run::kind::{RunKind, is_watch};
use windlass_history::run::recorded::{moved_event, moved_to, replica_in};

use super::target::CopyTarget;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::{current_user, hostname};
use crate::journal::{
    JournalView, ReadRuns, no_such_run, open_for_writing, refuse_unfinished_import,
};
use crate::replica::has_replica;
use crate::runner::Runner;

/// What became of one run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "result", content = "reason", rename_all = "snake_case")]
pub enum CopyOutcome {
    /// It has ended, and both journals have it.
    Copied,
    /// It is paused in the target, and has ended in the source.
    Moved,
    AlreadyThere,
    Stays(String),
}

impl Runner {
    /// Copies the named runs, or all, to the journal of `to`. Histories that differ, and named runs
    /// that can't go, are refused before any run is copied.
    pub fn copy_to(
        &self,
        to: &Self,
        named: &[String],
        clock: &Arc<dyn Clock>,
        on_run: &mut dyn FnMut(RunId, CopyOutcome),
    ) -> Result<(), Failure> {
        let source = self.view()?;
        refuse_unfinished_import(&source.dir, None)?;
        let runs = all_runs(&source)?;
        let mut wanted = Vec::new();
        for text in named {
            let run = source.resolve(text)?;
            let known = runs.iter().find(|known| known.run == run);
            wanted.push(known.ok_or_else(|| no_such_run(text))?.run);
        }
        let (mut target, target_id) = CopyTarget::open(to, clock)?;
        let destination = to.view()?;
        let copy = JournalCopy {
            from: self,
            to,
            target_id,
            present: all_runs(&destination)?,
            source,
            destination,
            runs,
            clock,
        };
        let mut steps = Vec::new();
        let is_wanted = |run: &&OpenRun| named.is_empty() || wanted.contains(&run.run);
        for run in copy.runs.iter().filter(is_wanted) {
            let outcome = copy.decide(run, &target)?;
            if let (CopyOutcome::Stays(why), [_, ..]) = (&outcome, named) {
                let message = format!("run {:#} can't be copied: {why}", run.run);
                return Err(Failure::with_advice(FailureClass::Usage, &message, "omit it"));
            }
            steps.push((target.awaits(run.run)?, run, outcome));
        }
        // A directory takes one run at a time, so an interrupted one goes first.
        steps.sort_by_key(|(is_awaited, ..)| !is_awaited);
        let mut writer = copy.writer(
            steps
                .iter()
                .any(|(_, run, outcome)| run.ended.is_none() && *outcome == CopyOutcome::Moved),
        )?;
        for (is_awaited, run, outcome) in steps {
            let is_written = matches!(outcome, CopyOutcome::Copied | CopyOutcome::Moved);
            if is_written {
                copy.transfer(run, &mut writer, &mut target)?;
            }
            if is_written || (is_awaited && outcome == CopyOutcome::AlreadyThere) {
                target.settle(run.run)?;
            }
            if run.ended.is_some() && (is_written || outcome == CopyOutcome::AlreadyThere) {
                to.merge_notes(run.run, &self.notes_after_end(run.run)?)?;
            }
            on_run(run.run, outcome);
        }
        writer.map(Journal::close).transpose()?;
        target.close()
    }
}

struct JournalCopy<'a> {
    from: &'a Runner,
    to: &'a Runner,
    source: JournalView,
    destination: JournalView,
    target_id: JournalId,
    /// The runs of the source.
    runs: Vec<OpenRun>,
    /// The runs of the target.
    present: Vec<OpenRun>,
    clock: &'a Arc<dyn Clock>,
}

impl JournalCopy<'_> {
    fn decide(&self, run: &OpenRun, target: &CopyTarget) -> Result<CopyOutcome, Failure> {
        if let Some(damage) = self.from.damage_of(run.run)? {
            return Ok(CopyOutcome::Stays(damage.with_next()));
        }
        let ours = self.history(run)?;
        let there = self.present.iter().find(|there| there.run == run.run);
        let theirs: Vec<Record> = match there {
            Some(_) => self.destination.records_of(run.run).collect::<Result<_, _>>()?,
            None => Vec::new(),
        };
        let same =
            |(one, other): &(&Record, &Record)| one.at == other.at && one.event == other.event;
        let shared = ours.iter().zip(&theirs).take_while(same).count();
        let has_left = self.has_left(run);
        if shared == ours.len() && (theirs.len() > shared) == has_left && run.ended.is_some() {
            return Ok(CopyOutcome::AlreadyThere);
        }
        if shared < theirs.len() {
            return match there.and_then(moved_to) {
                Some(_) => Ok(stays("it was moved away from there; copy it to a new journal")),
                None => Err(diverges(run.run, shared + 1)),
            };
        }
        Ok(match (has_left, &run.ended) {
            (true, _) if target.awaits(run.run)? => CopyOutcome::Moved,
            (true, _) => stays("it was moved there earlier, and has since been pruned"),
            (false, Some(_)) => CopyOutcome::Copied,
            (false, None) => self.obstacle(run, &ours).map_or(CopyOutcome::Moved, stays),
        })
    }

    /// Why an open run can't move.
    fn obstacle(&self, run: &OpenRun, history: &[Record]) -> Option<&'static str> {
        let is_its_fleet = |fleet: &OpenRun| {
            let names = |cluster: &String| fleet.input.to_value().to_string().contains(cluster);
            RunKind::of(fleet) == RunKind::Fleet
                && fleet.ended.is_none()
                && run.cluster.iter().all(names)
        };
        let is_rival = |other: &OpenRun| {
            other.run != run.run
                && other.ended.is_none()
                && other.cluster == run.cluster
                && !is_watch(other)
        };
        if is_watch(run) {
            Some("an open watch does not move; end it with `windlass cancel`")
        } else if self.runs.iter().any(is_its_fleet) {
            Some("a fleet and the runs on its clusters don't move; let the fleet end first")
        } else if run.paused.is_none() {
            Some("it is open and not paused; pause it with `windlass pause`, then stop its runner")
        } else if has_replica(&self.source.dir) {
            Some("its replica could revive it; end that with `windlass resume --replica none`")
        } else if history.iter().any(is_from_mirror) {
            Some("it was adopted, so its cluster's lease names this journal; finish it here")
        } else if self.present.iter().any(is_rival) {
            Some("its cluster has another open run there; let that one end first")
        } else {
            None
        }
    }

    /// Whether the source has ended the run to move it to this target.
    fn has_left(&self, run: &OpenRun) -> bool {
        moved_to(run) == Some(self.target_id)
    }

    /// The records that the target gets, as far as `run` has seen them.
    fn history(&self, run: &OpenRun) -> Result<Vec<Record>, Failure> {
        let mut records: Vec<Record> = self.source.records_of(run.run).collect::<Result<_, _>>()?;
        let end = run.next_seq - u64::from(self.has_left(run));
        records.retain(|record| record.seq < end);
        Ok(records)
    }

    /// Only a move writes to the source.
    fn writer(&self, is_needed: bool) -> Result<Option<Box<dyn Journal>>, Failure> {
        if !is_needed {
            return Ok(None);
        }
        Ok(Some(match self.from.etcd()? {
            Some(store) => Box::new(store.journal()?),
            None => Box::new(open_for_writing(&self.source.dir, self.clock)?),
        }))
    }

    fn transfer(
        &self,
        run: &OpenRun,
        writer: &mut Option<Box<dyn Journal>>,
        target: &mut CopyTarget,
    ) -> Result<(), Failure> {
        let from = self.from.journal_location()?.to_string();
        let to = self.to.journal_location()?.to_string();
        let mut records = self.history(run)?;
        let context = run.cluster.as_ref().and_then(|id| self.from.known_context(id));
        if let Some(known) = context.filter(|known| self.to.known_context(&known.cluster).is_none())
        {
            self.to.remember_context(&known)?;
        }
        let finish = format!("windlass journal copy {} {}", quote(&from), quote(&to));
        target.announce(run.run, &finish)?;
        if let (None, Some(writer)) = (&run.ended, writer) {
            let end = NewEvent {
                run: run.run,
                seq: run.next_seq,
                at: run.last_at.max(self.clock.now()),
                event: moved_event(self.target_id, &to, &current_user()),
            };
            // It fails if a worker has the run, or if the run has changed since it was read.
            let outcome = writer.append(&[end]);
            // An announcement blocks a directory's workers. In etcd, another copy may rely on it.
            if let Err(JournalError::Locked { .. } | JournalError::Conflict { .. }) = &outcome
                && !self.to.is_shared()
            {
                target.settle(run.run)?;
            }
            outcome?;
        }
        if run.ended.is_none() || self.has_left(run) {
            records.push(Record {
                global: 0,
                run: run.run,
                seq: records.len() as u64 + 1,
                at: run.last_at.max(self.clock.now()),
                event: Event::RunAdopted {
                    from: format!("journal {from}"),
                    host: hostname(),
                    by: current_user(),
                    reason: None,
                },
            });
        }
        target.write(records)
    }
}

pub(super) fn all_runs(journal: &JournalView) -> Result<Vec<OpenRun>, Failure> {
    let ReadRuns { runs, damage } = journal.runs();
    damage.map_or(Ok(runs), |damage| Err(damage.into()))
}

fn is_from_mirror(record: &Record) -> bool {
    matches!(&record.event, Event::RunAdopted { from, .. } if replica_in(from).is_some())
}

fn stays(why: &str) -> CopyOutcome {
    CopyOutcome::Stays(why.to_owned())
}

fn diverges(run: RunId, seq: usize) -> Failure {
    Failure::new(
        FailureClass::NeedsPerson,
        format!("the journals differ in run {run:#}, from event {seq}; nothing was copied"),
        format!("compare `windlass history {run:#}` in both, or name the other runs to copy"),
    )
}
