//! Taking over the open runs of another machine from the replica of its journal.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use windlass_activities::backup::BackupSettings;
use windlass_cluster::Cluster;
use windlass_cluster::lease::AcquireMode;
use windlass_cluster::shell::quote;
use windlass_engine::archive::ImportError;
use windlass_engine::control::OVERTAKEN_CHECK;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::Journal;
use windlass_engine::replica::Adoptable;
use windlass_engine::secrets::scrub;
use windlass_engine::{Clock, Event, NewEvent, OpenRun, Pause, Record, RunId};
use windlass_history::report::list::short_ids;
use windlass_history::run::labels;
use windlass_history::run::open_pool::OpenPool;
use windlass_history::run::recorded::{ADOPTED, Overtaking, PauseCause, adopted_from};
use windlass_history::run::replica::IN_CLUSTER;
use windlass_workflows::{local_use_of, options_of};

use crate::approval::{began_under_rule, withdrawals_of_all};
use crate::connect::access::ClusterAccess;
use crate::connect::cluster::wrong_cluster;
use crate::drive::make_safe::MakeSafe;
use crate::drive::ownership::{self, Ownership};
use crate::drive::session::Session;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::{current_user, hostname};
use crate::inspect::overtaken::find_overtaking;
use crate::inspect::select::is_named;
use crate::journal::{ImportMarker, matches_id};
use crate::owner::{LeaseReading, closed_history, first_difference, standing_of};
use crate::replica::{ReplicaOptions, ReplicaSource};
use crate::restore::{is_position, lacked_position, lacks_pause, lacks_withdrawal};
use crate::runner::{Runner, RunnerFuture};
use crate::stops::RunWord;

#[derive(Clone, Debug)]
pub struct AdoptOptions {
    /// The replica to read: a directory, or [`IN_CLUSTER`].
    pub from: String,
    /// An id, or a unique prefix or suffix of one; all open runs if absent.
    pub run: Option<String>,
    /// Take the lease even if its holder is alive.
    pub force: bool,
    pub reason: Option<String>,
    /// Where the runs' etcd backups go from now on; an absolute path.
    pub backup_dir: Option<PathBuf>,
    /// The replica of this journal from now on.
    pub replica: ReplicaOptions,
}

impl AdoptOptions {
    fn reason(&self) -> Option<String> {
        self.reason.as_deref().map(|reason| scrub(reason).into_owned())
    }
}

/// Decides whether a run from elsewhere may run programs, read files and contact hosts from this
/// machine.
pub trait LocalUseApprover: Sync {
    /// Succeeds only if the user allows all of `uses`, which may be empty.
    fn approve<'a>(&'a self, source: &'a str, uses: &'a [String]) -> RunnerFuture<'a, ()>;
}

/// Runs that now belong to this journal. Drive the session, or close it.
#[must_use]
pub struct Adopted {
    pub session: Session,
    pub runs: Vec<RunId>,
    /// How many are paused. Adoption pauses a run if the replica may lack its last steps.
    pub paused: usize,
    /// Whether a person at a terminal should first see where they stand. The runs of a required
    /// replica go on at once after a crash.
    pub is_handover: bool,
}

impl Runner {
    /// Takes over the cluster's lease, then copies its open runs from a replica into the journal.
    pub fn adopt<'a>(
        &'a self,
        access: &'a ClusterAccess,
        options: &'a AdoptOptions,
        approver: &'a dyn LocalUseApprover,
    ) -> RunnerFuture<'a, Adopted> {
        Box::pin(async move {
            self.require_folder(
                "`windlass adopt`",
                "`windlass resume` continues the runs of a lost runner from any machine",
            )?;
            let source = if options.from == IN_CLUSTER {
                ReplicaSource::Cluster(self.connect(access).await?)
            } else {
                ReplicaSource::Directory(PathBuf::from(&options.from))
            };
            RunAdoption { runner: self, access, options, source }.run(approver).await
        })
    }
}

struct RunAdoption<'a> {
    runner: &'a Runner,
    access: &'a ClusterAccess,
    options: &'a AdoptOptions,
    source: ReplicaSource,
}

impl RunAdoption<'_> {
    async fn run(&self, approver: &dyn LocalUseApprover) -> Result<Adopted, Failure> {
        let replica = &self.options.from;
        let copies = self.source.copies().await?;
        let cluster = match &self.source {
            ReplicaSource::Cluster(cluster) => cluster.clone(),
            ReplicaSource::Directory(_) => self.runner.connect(self.access).await?,
        };
        let lease = self.runner.read_lease(&cluster).await?;
        let open = self.source.open_runs(&copies, &lease)?;
        if Box::pin(self.close_ended(&cluster, &lease)).await? && open.is_empty() {
            let clock = &self.access.settings.clock;
            return Ok(Adopted {
                session: Session::open(self.runner, clock, None, &ReplicaOptions::default())?,
                runs: Vec::new(),
                paused: 0,
                is_handover: false,
            });
        }
        let found = select_runs(self.options, &self.source, open)?;
        let now = self.access.settings.clock.now();
        for found in &found {
            self.runner.report(RunnerEvent::RunFound { replica, found, now });
        }
        let runs = self.runs_of(&cluster, &found)?;
        for found in found.iter().filter(|found| runs.contains(&found.run)) {
            // The import would refuse it too, but only after the lease has stopped the run's runner.
            if let Some(seq) = first_difference(&self.runner.readable(found.run), &found.records) {
                let run = found.run;
                return Err(import_refused(run, &ImportError::Differs { run, seq }));
            }
            self.runner.refuse_hidden_approval(&found.records)?;
            if began_under_rule(&found.records)
                && let Some(state) = OpenRun::fold(&found.records)
                && self.runner.rule_on(&state)?.is_none()
            {
                self.runner.report(RunnerEvent::RuleLeftBehind(found.run));
            }
        }
        // Replicas are not signed: anyone with write access decides what a run does.
        let allowed = local_uses(self.options, &found, &runs);
        let source = if runs.len() == 1 { "This run" } else { "These runs" };
        approver.approve(source, &allowed).await?;
        self.take_over(cluster, &lease, runs, &allowed, &found).await
    }

    /// Gives the journal's open runs on this cluster the ends that they have had since. Returns
    /// whether there were any.
    async fn close_ended(
        &self,
        cluster: &Arc<Cluster>,
        lease: &LeaseReading,
    ) -> Result<bool, Failure> {
        let runner = self.runner;
        let mut open = runner.view_if_present()?.map_or_default(|it| it.open_runs().runs);
        open.retain(|run| run.cluster.as_deref() == Some(cluster.id().as_str()));
        if open.is_empty() {
            return Ok(false);
        }
        let copies = self.source.copies_with_ended(runner).await?;
        let closed = |run: &OpenRun| {
            let history = runner.readable(run.run);
            let standing = standing_of(run.run, &history, lease, Some(&copies));
            closed_history(&history, &standing, lease, &copies, cluster.time())
        };
        let closed: Vec<_> = open.iter().filter_map(closed).collect();
        let has_closed = !closed.is_empty();
        runner.copy_in(closed).await?;
        Ok(has_closed)
    }

    fn runs_of(&self, cluster: &Cluster, found: &[Adoptable]) -> Result<Vec<RunId>, Failure> {
        let mut runs = Vec::new();
        for found in found {
            let bound_to = OpenRun::fold(&found.records).and_then(|state| state.cluster);
            if self.runner.belongs_to(
                cluster,
                found.run,
                bound_to.as_deref(),
                self.options.run.is_some(),
            )? {
                runs.push(found.run);
            }
        }
        if runs.is_empty() {
            return Err(wrong_cluster(format!(
                "no open run in replica {} belongs to cluster {}",
                self.options.from,
                cluster.id()
            )));
        }
        Ok(runs)
    }

    async fn take_over(
        &self,
        cluster: Arc<Cluster>,
        before: &LeaseReading,
        runs: Vec<RunId>,
        allowed: &[String],
        first_read: &[Adoptable],
    ) -> Result<Adopted, Failure> {
        let from = &self.options.from;
        let only = if let [run] = runs.as_slice() { Some(*run) } else { None };
        let clock = &self.access.settings.clock;
        let mut session = Session::open(self.runner, clock, only, &self.options.replica)?;
        self.runner.remember(&cluster, self.access, true)?;
        // The lease comes first, so that no write of the old worker can still take effect.
        let reason =
            self.options.reason().unwrap_or_else(|| format!("adopted from replica {from}"));
        let mode = AcquireMode::TakeOver { reason, force: self.options.force };
        let id = session.id;
        let ownership = ownership::acquire(self.runner, &cluster, id, &mode, &runs).await?;
        let make_safe = MakeSafe::on(self.runner, &cluster);
        let pools = open_pools(first_read, &runs);
        let mut writes = make_safe.pause_pools(&pools).await;
        // The replica may have grown since it was first read.
        let found = self.source.open_runs(&self.source.copies().await?, before)?;
        if local_uses(self.options, &found, &runs).iter().any(|line| !allowed.contains(line)) {
            ownership.release(self.runner).await;
            let message = format!(
                "a run in replica {from} was rewritten while it was being adopted; nothing was run"
            );
            return Err(Failure::new(
                FailureClass::Damaged,
                message,
                "find out who can write to the replica",
            ));
        }
        let mut later_pools = open_pools(&found, &runs);
        later_pools.retain(|pool| !pools.contains(pool));
        writes.extend(make_safe.pause_pools(&later_pools).await);
        let adopted: Vec<OpenRun> = states(&found, &runs).collect();
        self.relocate_backups(&cluster, &adopted).await?;
        let is_required = found.iter().all(|it| it.required || !runs.contains(&it.run));
        let mut paused = 0;
        for found in found.into_iter().filter(|found| runs.contains(&found.run)) {
            let seen = find_overtaking(&cluster, clock, &found.records).await;
            let username = self.runner.username_on(cluster.id().as_str()).await;
            let identity = self.runner.identity_request(found.run, &current_user(), username, 1);
            let is_paused = self.import(&mut session, found, before, &ownership, seen, identity)?;
            paused += usize::from(is_paused);
        }
        let is_handover = ownership.was_released() || !is_required;
        for run in &adopted {
            writes.extend(make_safe.start_left_vms(run).await);
        }
        session.record_safe_writes(writes);
        for run in &adopted {
            self.runner.report_left_backups(run.run)?;
            self.report_backup_dir(&cluster, run);
        }
        // Only now: until the import, this journal's own replica may be ahead of it.
        session.attach_replica(&cluster, Some(ownership)).await?;
        session.runs.clone_from(&runs);
        Ok(Adopted { session, runs, paused, is_handover })
    }

    /// Comes before the import, because the user was not asked about the old directory.
    async fn relocate_backups(&self, cluster: &Cluster, runs: &[OpenRun]) -> Result<(), Failure> {
        let Some(dir) = &self.options.backup_dir else {
            return Ok(());
        };
        for run in runs {
            if options_of(&run.workflow, &run.input).is_some_and(|it| it.backup.is_some()) {
                let moved = BackupSettings::relocate(cluster, run.run, dir).await;
                moved.map_err(|error| {
                    Failure::with_advice(FailureClass::Failed, &error.message, "repeat the command")
                })?;
            }
        }
        Ok(())
    }

    /// A run's directory for etcd backups is a path on the lost machine. One that can't be used
    /// here stops no takeover, since the next backup may be days away.
    fn report_backup_dir(&self, cluster: &Cluster, state: &OpenRun) {
        let run = state.run;
        let options = options_of(&state.workflow, &state.input);
        let Some(mut settings) = options.and_then(|options| options.backup) else {
            return;
        };
        if let Some(dir) = BackupSettings::relocated(cluster, run) {
            settings.dir = Some(dir.display().to_string());
        }
        match (settings.check(), &settings.dir) {
            (Err(cause), _) => self.runner.report(RunnerEvent::BackupsUnusable {
                run,
                replica: &self.options.from,
                cause: &cause,
            }),
            (Ok(()), Some(dir)) => self.runner.report(RunnerEvent::BackupsGoTo { run, dir }),
            (Ok(()), None) => {}
        }
    }

    /// Imports a run and records its adoption. Returns whether the run is paused.
    fn import(
        &self,
        session: &mut Session,
        found: Adoptable,
        before: &LeaseReading,
        ownership: &Ownership,
        overtaking: Option<Overtaking>,
        identity: Option<Request>,
    ) -> Result<bool, Failure> {
        let on_lease = ownership.positions().on_lease(found.run);
        let on_lease = on_lease.as_deref();
        let Adoptable { run, journal: origin, required, records } = found;
        self.runner.refuse_hidden_approval(&records)?;
        let replicated = records.len() as u64;
        let later_owner = before.owner_after(run, &origin);
        if let Some(journal) = later_owner {
            self.runner.report(RunnerEvent::ReplicaSuperseded { run, journal });
        }
        let retry = format!("windlass adopt --from {} {run}", quote(self.source.name()));
        let marker = ImportMarker::begin(self.runner.journal_dir()?, run, retry)?;
        let new = marker
            .import(session.journal.as_mut(), records, &|error| import_refused(run, error))?;
        let history = history(session.journal.as_mut(), run)?;

        let started_here = new == 0 && origin == session.id.to_string();
        let is_adoption = |record: &Record| {
            record.seq > replicated && matches!(record.event, Event::RunAdopted { .. })
        };
        let already_ours = started_here || history.iter().any(is_adoption);
        // Even a required replica is behind if it comes from a backup.
        let lacked = on_lease.and_then(|position| lacked_position(&history, position, required));
        // A runner puts each write on the lease before it makes it, and each stop before it leaves.
        let is_proven = on_lease.is_some_and(is_position);
        let is_complete =
            (required || already_ours || is_proven) && later_owner.is_none() && lacked.is_none();
        let own_pause = OpenRun::fold(&history).and_then(|state| state.paused);
        let mut lost_pause = None;
        if own_pause.is_none() && on_lease.is_some_and(|it| lacks_pause(&history, it)) {
            lost_pause = ownership.stops.listed_pause(&RunWord::of(run, &history));
        }
        let earlier_pause = own_pause.or_else(|| lost_pause.clone());
        let was_paused = earlier_pause.is_some();

        let mut events = Vec::new();
        if !already_ours {
            let from = adopted_from(&self.options.from, &origin);
            events.push(Event::RunAdopted {
                from,
                host: hostname(),
                by: current_user(),
                reason: self.options.reason(),
            });
            if let Some(Request { by, what: Action::Signal { signal, payload }, .. }) = identity {
                events.push(Event::SignalReceived { signal, payload, by });
            }
        }
        events.extend(lost_pause.map(|Pause { by, reason, .. }| Event::RunPaused { by, reason }));
        // Not only the new events: an interrupted adoption has imported some already.
        let own_id = session.id.to_string();
        let left_here = |record: &Record| matches!(&record.event, Event::RunAdopted { from, .. } if from.ends_with(&own_id));
        let checked = if already_ours || origin == own_id {
            history.len() - new
        } else {
            history.iter().rposition(left_here).unwrap_or(0)
        };
        let imported = &history[checked..];
        let for_policy = match OpenRun::fold(&history) {
            Some(state) => self.runner.pause_for_policy(&state, imported)?,
            None => None,
        };
        let is_unapproved = for_policy.is_some();
        // The person who lifts an earlier pause must learn of a loss too.
        if lacked.is_some() || (!is_complete && !was_paused) {
            events.push(Event::RunPaused {
                by: current_user(),
                reason: pause_reason(lacked.as_deref(), earlier_pause.as_ref()),
            });
        } else if OpenRun::fold(&history).as_ref().and_then(PauseCause::of_run)
            != Some(PauseCause::PlanUnapproved)
        {
            events.extend(for_policy);
        }
        // It takes the place of the adoption's pause, so that one decision is enough. The worker checks
        // a run that has another pause, or more history than its replica.
        let mut is_held = false;
        if let Some(seen) = overtaking
            && !was_paused
            && history.len() as u64 == replicated
        {
            is_held = true;
            events.push(Event::RunPaused {
                by: OVERTAKEN_CHECK.to_owned(),
                reason: seen.to_string(),
            });
        }
        let mut withdrawn = Vec::new();
        if !already_ours && on_lease.is_some_and(|it| lacks_withdrawal(&history, it)) {
            let plan = self.runner.view()?.plan_of(run);
            let planned = plan.map_or_default(|plan| plan.gates());
            let now = session.clock.now();
            for (gate, event) in withdrawals_of_all(history.clone(), &events, &planned, now) {
                withdrawn.push(gate);
                events.push(event);
            }
        }
        if !events.is_empty() {
            // One commit, so that a crash can't leave the run adopted but not paused.
            append(session.journal.as_mut(), &history, events, &session.clock)?;
        }
        marker.end()?;
        self.runner.report(if already_ours {
            RunnerEvent::RunAlreadyAdopted(run)
        } else {
            RunnerEvent::RunAdopted {
                run,
                events: history.len(),
                journal: &origin,
                is_complete,
                may_lack_decision: !required && !ownership.was_released(),
                is_held,
            }
        });
        if let Some(position) = &lacked {
            self.runner.report(RunnerEvent::ReplicaLacks { run, position, withdrawn: &withdrawn });
        }
        Ok(was_paused || is_held || is_unapproved || !is_complete)
    }
}

fn pause_reason(lacked: Option<&str>, earlier: Option<&Pause>) -> String {
    let lacked = lacked.map(|it| format!("; the cluster's lease says that the run {it}"));
    let earlier = earlier.map(|it| format!("; before, it was paused by {}: {}", it.by, it.reason));
    let parts = [lacked, earlier].into_iter().flatten();
    format!("{ADOPTED}{}", parts.collect::<String>())
}

/// The requested runs.
fn select_runs(
    options: &AdoptOptions,
    from: &ReplicaSource,
    mut found: Vec<Adoptable>,
) -> Result<Vec<Adoptable>, Failure> {
    if found.is_empty() {
        return Err(from.no_open_run());
    }
    let from = quote(&options.from);
    let Some(text) = &options.run else {
        return Ok(found);
    };
    let available = short_ids(&found.iter().map(|found| found.run).collect::<Vec<_>>());
    let has_name =
        |found: &Adoptable| labels::begin(&found.records).is_some_and(|run| is_named(&run, text));
    found.retain(|found| matches_id(found.run, text) || has_name(found));
    match found.len() {
        1 => Ok(found),
        0 => {
            let message = format!(
                "replica {from} has no open run {text}; its open runs: {}",
                available.join(", ")
            );
            Err(Failure::not_found(message, format!("windlass adopt --from {from}")))
        }
        _ => Err(Failure::usage(
            format!("{text} matches several runs: {}", available.join(", ")),
            "use one of these ids",
        )),
    }
}

fn states(found: &[Adoptable], runs: &[RunId]) -> impl Iterator<Item = OpenRun> {
    found
        .iter()
        .filter(|found| runs.contains(&found.run))
        .filter_map(|found| OpenRun::fold(&found.records))
}

fn open_pools(found: &[Adoptable], runs: &[RunId]) -> Vec<OpenPool> {
    let adopted = found.iter().filter(|found| runs.contains(&found.run));
    adopted.flat_map(|found| OpenPool::of_replica(&found.records)).collect()
}

/// The runs' actions on this machine. Inputs suffice: a step that does not follow from the input
/// fails replay.
fn local_uses(options: &AdoptOptions, found: &[Adoptable], runs: &[RunId]) -> Vec<String> {
    let lines = |run: OpenRun| {
        let mut uses = local_use_of(&run.workflow, &run.input);
        if options.backup_dir.is_some() {
            uses.leave_out_backup_dir();
        }
        uses.lines()
    };
    states(found, runs).flat_map(lines).collect()
}

/// Appends events to a run's history.
fn append(
    journal: &mut dyn Journal,
    history: &[Record],
    events: Vec<Event>,
    clock: &Arc<dyn Clock>,
) -> Result<(), Failure> {
    let Some(last) = history.last() else {
        return Ok(());
    };
    let events = (last.seq + 1..).zip(events).map(|(seq, event)| NewEvent {
        run: last.run,
        seq,
        at: clock.now(),
        event,
    });
    Ok(journal.append(&events.collect::<Vec<_>>())?)
}

fn history(journal: &mut dyn Journal, run: RunId) -> Result<Vec<Record>, Failure> {
    let mut history = Vec::new();
    journal.replay(run, &mut |record| {
        history.push(record);
        ControlFlow::Continue(())
    })?;
    Ok(history)
}

fn import_refused(run: RunId, error: &ImportError) -> Failure {
    let next = format!(
        "`windlass history {run:#}` shows what this journal has; to adopt into an empty one, use \
         --journal DIR"
    );
    Failure::new(FailureClass::Failed, error.to_string(), next)
}
