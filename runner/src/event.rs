//! What the runner reports while it works. The progress of runs comes from the worker's handle.

use std::path::Path;
use std::time::Duration;

use windlass_engine::journal::{LockOwner, RecoveryNote};
use windlass_engine::replica::Adoptable;
use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_history::run::recorded::EndCause;

use crate::failure::Failure;

/// Something that the user should know, and that does not end the operation.
#[derive(Clone, Copy, Debug)]
pub enum RunnerEvent<'a> {
    JournalReadableByOthers {
        dir: &'a Path,
    },
    /// The journal can be read, but writing to it will be refused.
    JournalNotPrivate {
        path: &'a Path,
        error: &'a std::io::Error,
    },
    JournalRecovered(&'a RecoveryNote),
    /// etcd is away or full, so the worker begins nothing new.
    JournalStalled {
        outage: &'a Failure,
        cause: Option<&'a str>,
    },
    JournalAnswers {
        journal: &'a str,
    },
    /// A call to etcd failed beside the runs, for instance for a request. The worker goes on.
    JournalCallFailed(&'a Failure),
    /// Something about the etcd server that its operator should know.
    JournalWarning(&'a str),

    /// The kubeconfig skips TLS verification or uses plain HTTP.
    ServerUnverified,
    /// Connecting failed, and the journal has this open run.
    OpenRunUnreachable {
        run: &'a OpenRun,
        title: &'a str,
    },
    /// The runner keeps retrying. `hosts` describes the rebooting hosts, if they can be probed.
    ApiUnavailable {
        cause: &'a str,
        rebooting: usize,
        hosts: Option<&'a str>,
        until: Timestamp,
    },

    /// The worker can't drive a cluster's runs for now, and keeps trying.
    ClusterNotDriven {
        cluster: &'a str,
        cause: &'a str,
    },

    /// A worker of the shared journal may have died. Its claims end within `limit` if so.
    AwaitingClaim {
        holder: &'a LockOwner,
        limit: Duration,
    },

    /// An earlier worker had left this pool open.
    PoolClosed(&'a str),
    /// It may have, and the pool could not be paused.
    PoolNotClosed {
        pool: &'a str,
        cause: &'a str,
    },
    /// The machine of this node was off, and its run is paused or parked.
    VmStarted(&'a str),
    /// A pool was paused or a VM started, and the run's history does not show it.
    SafeWriteNotRecorded {
        run: RunId,
        what: &'a str,
        cause: &'a str,
    },

    /// Why acquiring the lease takes time.
    LeaseProgress(&'a str),
    /// The result of the last write is unknown, so the lease is left to expire.
    LeaseKept,
    LeaseNotReleased {
        cause: &'a str,
    },

    ReplicaUnavailable {
        replica: &'a str,
        cause: &'a str,
        required: bool,
    },
    /// The login's role does not allow the default replica, so the cluster's runs have none.
    NoDefaultReplica {
        cause: &'a str,
    },
    /// The default replica is no longer updated, but its Secrets could not be deleted.
    DefaultReplicaKept {
        journal: &'a str,
        cause: &'a str,
    },
    /// Why a run may be abandoned.
    ClusterTakenAsGone {
        cause: &'a str,
    },
    /// The journal was closed before the replica had its last records.
    ReplicaIncomplete {
        replica: &'a str,
    },

    /// A run is paused, or continues in another journal.
    RunSkipped(&'a Failure),
    RunOnOtherCluster {
        run: RunId,
        bound_to: &'a str,
        connected_to: &'a str,
    },
    RunStaysParked(RunId),
    /// A run starts without a token, under a rule that bars its starter.
    StarterUnverified,
    /// The run sends credentials over plain HTTP, which its worker must allow, too.
    WorkerNeedsPlainHttp,
    /// The run's next probe would send credentials over plain HTTP, and will park it.
    ProbeNotAllowed {
        run: RunId,
        cause: &'a str,
    },
    /// The login lacks a right that the run's next round needs.
    RoundsNotAllowed {
        run: RunId,
        cause: &'a str,
    },
    /// A hook of the run would send credentials over plain HTTP, and will fail.
    HookNotAllowed {
        run: RunId,
        cause: &'a str,
    },

    RunFound {
        replica: &'a str,
        found: &'a Adoptable,
        now: Timestamp,
    },
    /// Another journal adopted the run after the replica was written.
    ReplicaSuperseded {
        run: RunId,
        journal: &'a str,
    },
    /// An adopted run began under a rule about approvals, and this journal has none for it.
    RuleLeftBehind(RunId),
    /// The cluster's lease knows more of an adopted run than its replica did.
    ReplicaLacks {
        run: RunId,
        position: &'a str,
        /// The gates whose approvals the adoption has taken back for that reason.
        withdrawn: &'a [String],
    },
    RunAdopted {
        /// The replica has every change to the cluster, and every stop.
        is_complete: bool,
        /// Its last runner has crashed, so what people told that journal afterwards is unknown.
        may_lack_decision: bool,
        /// The cluster shows a change that the replica's history does not ask for.
        is_held: bool,
        run: RunId,
        events: usize,
        journal: &'a str,
    },
    RunAlreadyAdopted(RunId),
    /// A run that was open in this journal had ended without it.
    CopyClosed {
        run: RunId,
        end: EndCause,
    },
    /// The journal has copied events that it had lost from its replica.
    CaughtUp {
        run: RunId,
        events: usize,
    },
    /// This machine can't keep or upload an adopted run's etcd backups.
    BackupsUnusable {
        run: RunId,
        replica: &'a str,
        cause: &'a str,
    },
    /// A line for each backup of an adopted run that this machine lacks.
    BackupsLeftBehind {
        run: RunId,
        backups: &'a [String],
    },
    /// Where an adopted run's etcd backups go on this machine.
    BackupsGoTo {
        run: RunId,
        dir: &'a str,
    },
}
