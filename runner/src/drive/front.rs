//! How other processes reach a worker: through the socket in its folder, or through etcd.

use std::collections::BTreeSet;

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use windlass_engine::remote::Listener;
use windlass_engine::{RunId, WorkerHandle};

use crate::failure::Failure;
use crate::runner::{Runner, RunnerFuture};
use crate::shared::{JournalMember, JournalRelay, RelayedGroup, on_own_thread};

pub(crate) struct WorkerFront {
    /// Reaches all runs of the journal.
    pub(crate) handle: WorkerHandle,
    /// Tasks that end with the worker.
    pub(crate) background: JoinSet<()>,
    relay: Option<RunningRelay>,
}

struct RunningRelay {
    member: JournalMember,
    stop: oneshot::Sender<()>,
    ended: RunnerFuture<'static, ()>,
}

impl WorkerFront {
    pub(crate) fn of_folder(runner: &Runner, group: WorkerHandle) -> Result<Self, Failure> {
        let dir = runner.unchecked_dir()?;
        let listener =
            Listener::bind(dir).map_err(|e| Failure::io("opening the socket in", dir, &e))?;
        let mut background = JoinSet::new();
        background.spawn(listener.serve(group.clone(), None));
        Ok(Self { handle: group, background, relay: None })
    }

    /// A server's `runs` are brought up to date, so that it is offered every later one.
    pub(crate) fn of_member(
        runner: &Runner,
        member: &JournalMember,
        group: WorkerHandle,
        runs: &mut Vec<RunId>,
        is_server: bool,
    ) -> Result<Self, Failure> {
        let group = RelayedGroup {
            member: member.clone(),
            handle: group,
            wanted: (!is_server).then(|| runs.iter().copied().collect::<BTreeSet<_>>()),
        };
        let (relay, handle) = JournalRelay::open(runner, member.store(), Some(group))?;
        if is_server {
            *runs = relay.open_runs();
        }
        let (stop, stopped) = oneshot::channel();
        let ended = on_own_thread("relay", relay.run(async { drop(stopped.await) }))?;
        Ok(Self {
            handle,
            background: JoinSet::new(),
            relay: Some(RunningRelay { member: member.clone(), stop, ended: Box::pin(ended) }),
        })
    }

    pub(crate) async fn close(mut self) -> Result<(), Failure> {
        // Once this returns, the socket is closed.
        self.background.shutdown().await;
        let Some(relay) = self.relay else {
            return Ok(());
        };
        drop(relay.stop);
        let relayed = relay.ended.await;
        relay.member.leave().await;
        relayed
    }
}
