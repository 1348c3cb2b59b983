//! The runner's events, as lines on stderr.

use windlass_apply::elsewhere::removal_command;
use windlass_cluster::shell::quote;
use windlass_engine::journal::RecoveryNote;
use windlass_engine::replica::Adoptable;
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_history::local_time;
use windlass_history::report::format;
use windlass_history::report::list::{ago, step_in};
use windlass_history::run::labels;
use windlass_history::run::note::Note;
use windlass_history::run::replica::GIVE_UP_REPLICA;
use windlass_runner::{Failure, RunnerEvent};

use crate::output::ui::Ui;

pub(crate) fn print(ui: &Ui, event: RunnerEvent<'_>) {
    let is_warning = matches!(
        event,
        RunnerEvent::JournalReadableByOthers { .. }
            | RunnerEvent::JournalNotPrivate { .. }
            | RunnerEvent::WorkerNeedsPlainHttp
            | RunnerEvent::NoDefaultReplica { .. }
            | RunnerEvent::StarterUnverified
            | RunnerEvent::PoolClosed(_)
            | RunnerEvent::VmStarted(_)
            | RunnerEvent::PoolNotClosed { .. }
            | RunnerEvent::SafeWriteNotRecorded { .. }
            | RunnerEvent::BackupsUnusable { .. }
            | RunnerEvent::BackupsLeftBehind { .. }
            | RunnerEvent::DefaultReplicaKept { .. }
            | RunnerEvent::ClusterTakenAsGone { .. }
            | RunnerEvent::ProbeNotAllowed { .. }
            | RunnerEvent::RoundsNotAllowed { .. }
            | RunnerEvent::HookNotAllowed { .. }
    );
    for line in lines(event) {
        if is_warning {
            ui.notice(&line);
        } else {
            ui.hint(&line);
        }
    }
}

fn lines(event: RunnerEvent<'_>) -> Vec<String> {
    let line = match event {
        RunnerEvent::JournalReadableByOthers { dir } => readable_by_others(&quote(dir.display())),
        RunnerEvent::JournalNotPrivate { path, error } => {
            format!("warning: {}: {error}", path.display())
        }
        RunnerEvent::JournalRecovered(note) => return recovery(note).into_iter().collect(),
        RunnerEvent::JournalStalled { outage, cause } => stalled(outage, cause),
        RunnerEvent::JournalAnswers { journal } => format!("{journal} answers again"),
        RunnerEvent::JournalCallFailed(failure) => format!("warning: {}", failure.message),
        RunnerEvent::JournalWarning(text) => format!("warning: {text}"),
        RunnerEvent::ServerUnverified => SERVER_UNVERIFIED.to_owned(),
        RunnerEvent::OpenRunUnreachable { run, title } => open_run(run, title),
        RunnerEvent::ApiUnavailable { cause, rebooting, hosts, until } => {
            outage(cause, rebooting, hosts, until)
        }
        RunnerEvent::ClusterNotDriven { cluster, cause } => format!("cluster {cluster}: {cause}"),
        RunnerEvent::LeaseProgress(text) => text.to_owned(),
        RunnerEvent::WorkerNeedsPlainHttp => WORKER_NEEDS_HTTP.to_owned(),
        RunnerEvent::StarterUnverified => STARTER_UNVERIFIED.to_owned(),
        RunnerEvent::LeaseKept => LEASE_KEPT.to_owned(),
        RunnerEvent::LeaseNotReleased { cause } => {
            format!("could not release the cluster lease, it will expire on its own: {cause}")
        }
        RunnerEvent::ReplicaUnavailable { replica, cause, required } => {
            replica_unavailable(replica, cause, required)
        }
        RunnerEvent::NoDefaultReplica { cause } => format!(
            "warning: the journal is not copied to the cluster, so its runs are lost with this \
             machine: {cause}. Or use --replica DIR, or --replica none"
        ),
        RunnerEvent::PoolClosed(pool) => pool_closed(pool),
        RunnerEvent::VmStarted(node) => {
            format!("the VM of node {node} was off, and is started")
        }
        RunnerEvent::PoolNotClosed { pool, cause } => pool_not_closed(pool, cause),
        RunnerEvent::SafeWriteNotRecorded { run, what, cause } => not_recorded(run, what, cause),
        RunnerEvent::BackupsUnusable { run, replica, cause } => {
            backups_unusable(run, replica, cause)
        }
        RunnerEvent::BackupsLeftBehind { run, backups } => return left_behind(run, backups),
        RunnerEvent::BackupsGoTo { run, dir } => backups_go_to(run, dir),
        RunnerEvent::DefaultReplicaKept { journal, cause } => default_replica_kept(journal, cause),
        RunnerEvent::ClusterTakenAsGone { cause } => format!("the cluster counts as gone: {cause}"),
        RunnerEvent::AwaitingClaim { holder, limit } => format!(
            "waiting up to {} s for the claim of {holder} to expire, in case that runner is gone",
            limit.as_secs()
        ),
        RunnerEvent::ReplicaIncomplete { replica } => {
            format!("replica {replica}: the last records are missing; the next runner adds them")
        }
        RunnerEvent::RunSkipped(failure) => format!("{}: {}", failure.message, failure.next),
        RunnerEvent::RunOnOtherCluster { run, bound_to, connected_to } => {
            other_cluster(run, bound_to, connected_to)
        }
        RunnerEvent::RunStaysParked(run) => {
            format!("run {run:#} stays parked; `windlass resume {run:#}` continues it")
        }
        RunnerEvent::ProbeNotAllowed { run, cause } => {
            format!("warning: run {run:#} will park at its next probe: {cause}")
        }
        RunnerEvent::RoundsNotAllowed { run, cause } => {
            format!("warning: run {run:#} can't start its next round of nodes: {cause}")
        }
        RunnerEvent::HookNotAllowed { run, cause } => {
            format!("warning: run {run:#} will fail at {cause}")
        }
        RunnerEvent::RunFound { replica, found, now } => return adoptable(replica, found, now),
        RunnerEvent::ReplicaSuperseded { run, journal } => format!(
            "run {run:#} has since been adopted into journal {journal}, which this replica does \
             not cover: later steps may have changed the cluster"
        ),
        RunnerEvent::RuleLeftBehind(run) => format!(
            "warning: run {run:#} began under an approval policy, which stays with its journal: \
             here, one person can approve it"
        ),
        RunnerEvent::ReplicaLacks { run, position, withdrawn } => {
            let lacked = format!(
                "the replica lacks what the cluster's lease knows: run {run:#} {position}. Repeat \
                 any decision among that before you unpause the run"
            );
            match withdrawn.join(", ").as_str() {
                "" => lacked,
                gates => format!("{lacked}. To be safe, these gates now ask again: {gates}"),
            }
        }
        RunnerEvent::RunAdopted {
            run,
            events,
            journal,
            is_complete,
            may_lack_decision,
            is_held,
        } => {
            let mut lines = adopted(run, events, journal, is_complete);
            lines.extend((is_complete && may_lack_decision).then(|| OFFLINE_DECISION.to_owned()));
            lines.extend((!is_complete && is_held).then(|| OWN_CHANGE.to_owned()));
            return lines;
        }
        RunnerEvent::CopyClosed { run, end } => {
            let outcome = end.outcome().map_or_default(|it| format!(" ({it})"));
            format!("run {run:#} has ended without this journal{outcome}; its copy is closed now")
        }
        RunnerEvent::CaughtUp { run, events } => format!(
            "run {run:#}: this journal was behind its replica, and has caught up by {}",
            format::count(events, "event")
        ),
        RunnerEvent::RunAlreadyAdopted(run) => {
            format!("run {run:#} was already adopted into this journal")
        }
    };
    vec![line]
}

fn readable_by_others(dir: &str) -> String {
    format!("warning: other users can read the journal; fix it with: chmod -R go= {dir}")
}

fn stalled(outage: &Failure, cause: Option<&str>) -> String {
    match cause {
        Some(cause) => format!("{}: {cause}", outage.message),
        None => outage.with_next(),
    }
}

fn other_cluster(run: RunId, bound_to: &str, connected_to: &str) -> String {
    format!(
        "run {run:#} skipped: it belongs to cluster {bound_to}, not to this one, {connected_to}"
    )
}

fn adopted(run: RunId, events: usize, journal: &str, is_complete: bool) -> Vec<String> {
    let events = format::count(events, "event");
    let coverage = if is_complete {
        "  the replica is complete: it has every change that was made to the cluster"
    } else {
        "  the replica may be incomplete: later steps, unknown here, may have changed the cluster"
    };
    vec![format!("run {run:#} adopted: {events} from journal {journal}"), coverage.to_owned()]
}

const OWN_CHANGE: &str =
    "  so the run itself may have made the change that its history here does not ask for";
const OFFLINE_DECISION: &str = "  only a decision that was typed on that machine while it could not \
    reach the cluster may be missing";
const SERVER_UNVERIFIED: &str =
    "warning: the kubeconfig does not verify the API server (insecure-skip-tls-verify, or http://)";
const WORKER_NEEDS_HTTP: &str =
    "warning: the run parks at its first probe unless the runner has the same --allow-http";
const STARTER_UNVERIFIED: &str = "warning: without a token, any approver could be this run's \
    starter, so each approval takes one more person. To avoid that, cancel it, and start it with \
    your token in WINDLASS_TOKEN, or in the file that WINDLASS_TOKEN_FILE names";

const LEASE_KEPT: &str =
    "the cluster lease is kept until it expires, because the result of the last write is unknown";

fn recovery(note: &RecoveryNote) -> Option<String> {
    match note {
        RecoveryNote::TailCut { segment, bytes, last_good } => Some(format!(
            "journal: removed an incomplete last write from {} ({bytes} bytes after record \
             {last_good})",
            segment.display()
        )),
        RecoveryNote::StoreRebuilt { reason, records, moved_to } => {
            let moved = moved_to
                .as_ref()
                .map_or_default(|path| format!("; the old one was moved to {}", path.display()));
            Some(format!("journal: rebuilt the index of {records} records: {reason}{moved}"))
        }
        RecoveryNote::StoreLost { reason } => {
            Some(format!("journal: the index can't be used, reading runs takes longer: {reason}"))
        }
        RecoveryNote::StoreCaughtUp { records } => {
            tracing::debug!(records, "added the last records, which the store lacked");
            None
        }
    }
}

fn open_run(run: &OpenRun, title: &str) -> String {
    let cluster = labels::cluster(run).or(run.cluster.as_deref());
    let cluster = cluster.unwrap_or("unknown");
    format!("{title} is open on cluster {cluster}; to continue it: windlass resume {:#}", run.run)
}

fn outage(cause: &str, rebooting: usize, hosts: Option<&str>, until: Timestamp) -> String {
    let hosts = match (rebooting, hosts) {
        (0, _) => String::new(),
        (_, Some(hosts)) => format!(" The hosts are rebooting: {hosts}."),
        (_, None) => format!(" {rebooting} hosts are rebooting."),
    };
    let until = local_time::moment(until);
    let cure = if windlass_cluster::views::unreachable_webhook(cause).is_some() {
        " In the outage of a network migration, that webhook can't come back by itself: see \"If a \
         webhook holds up the reboots\" in docs/workflows/network.md."
    } else {
        ""
    };
    format!("{cause}.{hosts}{cure} Waiting until {until}; press Ctrl-C to stop and resume later")
}

fn pool_closed(pool: &str) -> String {
    format!("pool {pool} was left open, and is paused again; nodes that were chosen still reboot")
}

fn pool_not_closed(pool: &str, cause: &str) -> String {
    format!(
        "warning: pool {pool} may be open and rolling, and could not be paused: {cause}. Pause it \
         now: {}",
        windlass_activities::openshift::pause::pause_command(pool)
    )
}

fn not_recorded(run: RunId, what: &str, cause: &str) -> String {
    format!("warning: windlass {what}. The history of run {run:#} does not show it: {cause}")
}

fn backups_unusable(run: RunId, replica: &str, cause: &str) -> String {
    format!(
        "warning: run {run:#} will fail at its next etcd backup: {cause}. Fix that on this \
         machine, or name another directory: windlass adopt --from {} {run:#} --etcd-backup DIR",
        quote(replica)
    )
}

fn left_behind(run: RunId, backups: &[String]) -> Vec<String> {
    let mut lines = vec![format!(
        "warning: the backups of run {run:#} stayed on the machine that made them, and the run \
         does not make them again. Copy them from there, or make your own before it goes on:"
    )];
    lines.extend(backups.iter().map(|backup| format!("  {backup}")));
    lines
}

fn backups_go_to(run: RunId, dir: &str) -> String {
    format!(
        "the next etcd backups of run {run:#} go to {dir} on this machine; earlier ones are on the \
         machine that took them"
    )
}

fn default_replica_kept(journal: &str, cause: &str) -> String {
    format!(
        "warning: the journal's old copy in the cluster still shows its runs as open: {cause}. \
         Remove it with `{}`",
        removal_command(journal)
    )
}

fn replica_unavailable(replica: &str, cause: &str, required: bool) -> String {
    let effect = if required {
        format!("the cluster is not changed until it is back. If it is lost: {GIVE_UP_REPLICA}")
    } else {
        "it will be updated later".to_owned()
    };
    format!("replica {replica}: {cause}; {effect}")
}

fn adoptable(replica: &str, found: &Adoptable, now: Timestamp) -> Vec<String> {
    let Some((view, last)) = RunView::fold(&found.records).zip(found.records.last()) else {
        return Vec::new();
    };
    let at = step_in(&view).map_or_default(|step| format!(", at: {step}"));
    let summary = format!(
        "run {:#} ({}) of journal {} (replica: {replica}): {}, the last {}{at}",
        found.run,
        view.state.workflow,
        found.journal,
        format::count(found.records.len(), "event"),
        ago(last.at, now),
    );
    let note = found.records.iter().rev().find_map(Note::of);
    let mut lines = vec![summary];
    lines.extend(note.map(|note| format!("  latest note: {note}")));
    lines
}
