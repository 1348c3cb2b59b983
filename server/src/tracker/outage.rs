//! Keeps a tracker going while its journal in etcd is away, or has a damaged run.

use windlass_engine::RunId;
use windlass_engine::journal::RunHead;
use windlass_history::report::redact::RunRedactor;
use windlass_history::run::model::Obstacle;
use windlass_history::run::recorded::ObstacleKind;
use windlass_runner::{Failure, FailureClass, is_of_one_run};

use super::{TrackedRun, Tracker};

impl Tracker {
    pub(super) fn fall_behind(&self) -> Result<(), Failure> {
        self.lock().is_behind = true;
        self.read_what_is_missing()
    }

    /// What etcd does not answer now is left for a later call.
    pub(super) fn read_what_is_missing(&self) -> Result<(), Failure> {
        let read = self.drivers.refuse_if_away().and_then(|()| {
            if self.lock().is_behind {
                self.catch_up()?;
                self.lock().is_behind = false;
            }
            self.redact_again()
        });
        match read {
            Err(failure) if failure.kind == FailureClass::Unavailable => Ok(()),
            read => read,
        }
    }

    /// A run before an event, redacted as a whole. `None` if it has just been removed, or damaged.
    pub(super) fn refold(&self, run: RunId, next_seq: u64) -> Result<Option<TrackedRun>, Failure> {
        let wanted = usize::try_from(next_seq - 1).unwrap_or(usize::MAX);
        let read = self.runner.view()?.records_of(run).take(wanted);
        let mut records = match read.collect::<Result<Vec<_>, _>>() {
            Err(error) if is_of_one_run(&error) => return Ok(None),
            records => records?,
        };
        RunRedactor::default().history(&mut records);
        let is_complete = records.len() == wanted;
        is_complete.then(|| self.fold(run, &records)).transpose()
    }

    /// Resolves an id, a part of one, or `latest`. With etcd it does so from memory.
    pub(super) fn find(&self, text: &str) -> Result<RunId, Failure> {
        let journal = self.runner.view()?;
        if !self.runner.is_shared() {
            return journal.resolve_id(text);
        }
        let runs = self.lock();
        let open = runs.open.values().map(|run| run.tracked.state());
        let mut states: Vec<_> = open.chain(runs.ended.values()).collect();
        states.sort_by_key(|state| (state.started_at, state.run));
        let heads = states.iter().map(|state| RunHead {
            run: state.run,
            last_seq: state.next_seq - 1,
            ended: state.ended.is_some(),
        });
        journal.resolve_id_among(text, &heads.collect::<Vec<_>>())
    }

    /// A worker that had the run before the damage still takes requests for it.
    pub(crate) fn refuse_damaged(&self, run: &TrackedRun) -> Result<(), Failure> {
        match &run.watched.obstacle {
            Some(Obstacle { kind: ObstacleKind::Damage, text, .. })
                if !self.drivers.is_own(run.state()) =>
            {
                let kind = FailureClass::NeedsPerson;
                Err(Failure::with_advice(kind, text, "windlass verify"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The runs that this server has found unreadable, each with the cause and the remedy.
    pub(crate) fn damaged(&self) -> Vec<(RunId, String)> {
        let member = self.drivers.member.iter();
        let damaged = member.flat_map(|member| member.store().damaged_runs());
        let shown = damaged.filter(|(run, _)| self.shows_run(*run));
        shown.map(|(run, why)| (run, why.to_string())).collect()
    }
}
