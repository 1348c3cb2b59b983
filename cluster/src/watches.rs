//! Shared watches: four per cluster regardless of the number of waits, all feeding one snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use windlass_engine::{RetryPolicy, Timestamp};

use crate::connect::error::{LoginError, root_cause};
use crate::connect::refusal::NOT_READY;
use crate::error::{LOGIN_ENDED, is_of_rbac};
use crate::ids::ClusterId;
use crate::snapshot::{Objects, Snapshot, WatchProblem, WatchProblemKind, WatchState};
use crate::transport::{ApiTransport, Projection, call_on, get_part_unfenced, get_unfenced};
use crate::views::{ClusterOperator, ClusterVersion, MachineConfigPool, Node, View};

/// The server ends a watch after so many seconds. The client gives up one that is silent for five
/// more, and continues it on another connection.
const WATCH_SECONDS: u32 = 60;

/// How often to check that the server answers, and that the watches are current.
const SAFETY_CHECK: Duration = Duration::from_secs(60);

/// How long a watch may lag behind a read before it is restarted.
const LAG_LIMIT: Duration = Duration::from_secs(5);

/// The delays between attempts to reach an unreachable server.
const RETURN_CHECK: RetryPolicy =
    RetryPolicy::doubling(Duration::from_secs(2), Duration::from_secs(15));

/// How long the watches outlast their last subscriber. The next step usually needs them too.
const LINGER: Duration = Duration::from_mins(5);

/// A subscription to the shared watches, which run only while they have one.
pub struct Snapshots {
    receiver: watch::Receiver<Snapshot>,
    demand: watch::Sender<Demand>,
    is_wait: bool,
}

/// Counts the subscriptions.
#[derive(Clone, Copy, Default)]
struct Demand {
    all: usize,
    /// Those that decide by what they see. The others only look for a reason to read.
    waits: usize,
}

impl Deref for Snapshots {
    type Target = watch::Receiver<Snapshot>;

    fn deref(&self) -> &Self::Target {
        &self.receiver
    }
}

impl DerefMut for Snapshots {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.receiver
    }
}

impl Drop for Snapshots {
    fn drop(&mut self) {
        self.demand.send_modify(|demand| {
            demand.all -= 1;
            demand.waits -= usize::from(self.is_wait);
        });
    }
}

/// The watches; dropping this stops them.
pub(crate) struct WatchCache {
    board: Arc<watch::Sender<Snapshot>>,
    demand: watch::Sender<Demand>,
    task: JoinHandle<()>,
}

impl Drop for WatchCache {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl WatchCache {
    pub(crate) fn start(transport: Arc<ApiTransport>, id: ClusterId) -> Self {
        let board = Arc::new(watch::Sender::new(Snapshot::default()));
        let (demand, wanted) = watch::channel(Demand::default());
        let task = tokio::spawn(watch_on_demand(transport, id, board.clone(), wanted));
        Self { board, demand, task }
    }

    /// Yields the current snapshot immediately, then every update.
    pub(crate) fn subscribe(&self, is_wait: bool) -> Snapshots {
        self.demand.send_modify(|demand| {
            demand.all += 1;
            demand.waits += usize::from(is_wait);
        });
        Snapshots { receiver: self.board.subscribe(), demand: self.demand.clone(), is_wait }
    }

    /// Lets lingering watches see that the cluster is resting.
    pub(crate) fn reconsider(&self) {
        self.demand.send_modify(|_| {});
    }

    /// Leaves the snapshot incomplete until every watch has listed again.
    pub(crate) fn relist(&self, transport: &ApiTransport) {
        self.board.send_modify(|snapshot| {
            for watch in snapshot.watches.all_mut() {
                watch.as_of = None;
            }
        });
        transport.replace_client(None);
    }
}

async fn watch_on_demand(
    transport: Arc<ApiTransport>,
    id: ClusterId,
    board: Arc<watch::Sender<Snapshot>>,
    mut demand: watch::Receiver<Demand>,
) {
    while demand.wait_for(|demand| demand.all > 0).await.is_ok() {
        let mut tasks = JoinSet::new();
        tasks.spawn(follow::<ClusterVersion>(transport.clone(), board.clone()));
        tasks.spawn(follow::<ClusterOperator>(transport.clone(), board.clone()));
        tasks.spawn(follow::<MachineConfigPool>(transport.clone(), board.clone()));
        tasks.spawn(follow::<Node>(transport.clone(), board.clone()));
        tasks.spawn(guard(transport.clone(), id.clone(), board.clone(), demand.clone()));
        await_disuse(&transport, &mut demand).await;
        tasks.shutdown().await;
        // The next subscriber must not decide by an old snapshot.
        board.send_replace(Snapshot::default());
    }
}

/// Returns once the watches have had no subscriber for [`LINGER`], or have none at rest.
async fn await_disuse(transport: &ApiTransport, demand: &mut watch::Receiver<Demand>) {
    while demand.wait_for(|demand| demand.all == 0).await.is_ok() {
        if transport.is_resting() || timeout(LINGER, demand.changed()).await.is_err() {
            return;
        }
    }
}

/// A watched kind: its place in a snapshot, and which parts are kept.
trait Watched: View + kube::Resource<Scope = kube::core::ClusterResourceScope> {
    fn objects(snapshot: &mut Snapshot) -> &mut Objects<Self>;

    fn state(snapshot: &mut Snapshot) -> &mut WatchState;

    /// Precomputes values needed for every snapshot. The object is immutable afterwards.
    /// `names` holds the texts that objects share.
    fn settle(&mut self, names: &mut BTreeSet<Arc<str>>) {
        let _ = names;
    }

    /// Whether replacing this object with `other` leaves pool membership unchanged.
    fn sorts_like(&self, other: &Self) -> bool {
        let _ = other;
        true
    }

    /// Follows a replacement that [sorts like](Self::sorts_like) the object before it.
    fn reindex(snapshot: &mut Snapshot, before: &Self, after: &Arc<Self>) {
        let _ = (snapshot, before, after);
    }

    /// Updates derived state after the objects change.
    fn derive(snapshot: &mut Snapshot, now: Timestamp) {
        let _ = (snapshot, now);
    }
}

impl Watched for ClusterVersion {
    fn objects(snapshot: &mut Snapshot) -> &mut Objects<Self> {
        &mut snapshot.versions
    }

    fn state(snapshot: &mut Snapshot) -> &mut WatchState {
        &mut snapshot.watches.versions
    }
}

impl Watched for ClusterOperator {
    fn objects(snapshot: &mut Snapshot) -> &mut Objects<Self> {
        &mut snapshot.operators
    }

    fn state(snapshot: &mut Snapshot) -> &mut WatchState {
        &mut snapshot.watches.operators
    }
}

impl Watched for MachineConfigPool {
    fn objects(snapshot: &mut Snapshot) -> &mut Objects<Self> {
        &mut snapshot.pools
    }

    fn state(snapshot: &mut Snapshot) -> &mut WatchState {
        &mut snapshot.watches.pools
    }

    fn sorts_like(&self, other: &Self) -> bool {
        self.spec.node_selector == other.spec.node_selector
    }
}

impl Watched for Node {
    fn objects(snapshot: &mut Snapshot) -> &mut Objects<Self> {
        &mut snapshot.nodes
    }

    fn state(snapshot: &mut Snapshot) -> &mut WatchState {
        &mut snapshot.watches.nodes
    }

    fn settle(&mut self, names: &mut BTreeSet<Arc<str>>) {
        Self::settle(self);
        self.share_config(names);
    }

    fn sorts_like(&self, other: &Self) -> bool {
        self.metadata.labels == other.metadata.labels
    }

    fn reindex(snapshot: &mut Snapshot, before: &Self, after: &Arc<Self>) {
        snapshot.reindex_node(before, after);
    }

    /// A drain's start time is recorded only in the cordon taint, and not always there.
    fn derive(snapshot: &mut Snapshot, now: Timestamp) {
        let before = snapshot.draining_since.clone();
        let draining = snapshot.restless_nodes().filter(|node| node.is_draining());
        let since = draining.map(|node| {
            let first_seen = before.get(node.name()).copied();
            (
                node.name().to_owned(),
                first_seen.or_else(|| node.drain_started_by(now)).unwrap_or(now),
            )
        });
        snapshot.draining_since = Arc::new(since.collect());
    }
}

/// Watches one kind indefinitely; restarts whenever the client is replaced.
async fn follow<K: Watched>(transport: Arc<ApiTransport>, board: Arc<watch::Sender<Snapshot>>) {
    let mut clients = transport.clients();
    let config = watcher::Config {
        // No connection drops in memory, so the client needs no limit there.
        timeout: Some(if transport.is_in_memory() { 0 } else { WATCH_SECONDS }),
        ..watcher::Config::default()
    };
    loop {
        let client: Client = clients.borrow_and_update().client();
        let mut events = watcher(Api::<K>::all(client), config.clone()).default_backoff().boxed();
        let mut listed = BTreeMap::new();
        let mut names = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                changed = clients.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                event = events.next() => match event {
                    Some(Ok(event)) => take::<K>(&transport, &board, &mut listed, &mut names, event),
                    Some(Err(error)) => note_watch_error::<K>(&transport, &board, &error).await,
                    None => break,
                },
            }
        }
    }
}

fn take<K: Watched>(
    transport: &ApiTransport,
    board: &watch::Sender<Snapshot>,
    listed: &mut BTreeMap<String, Arc<K>>,
    names: &mut BTreeSet<Arc<str>>,
    event: watcher::Event<K>,
) {
    let mut keep = |mut object: K| {
        object.meta_mut().managed_fields = None;
        object.settle(names);
        (object.name().to_owned(), Arc::new(object))
    };
    let publish = |change: &mut dyn FnMut(&mut Snapshot)| {
        let now = transport.time.at(transport.clock.now());
        board.send_modify(|snapshot| {
            change(snapshot);
            *K::state(snapshot) = WatchState { as_of: Some(now), trouble: None };
            K::derive(snapshot, now);
        });
    };
    match event {
        watcher::Event::Init => listed.clear(),
        watcher::Event::InitApply(object) => listed.extend([keep(object)]),
        watcher::Event::InitDone => {
            transport.refusals.note_granted(&call_on::<K>("list", None, None));
            publish(&mut |snapshot| {
                *K::objects(snapshot) = Arc::new(std::mem::take(listed));
                snapshot.sort_nodes();
            });
        }
        watcher::Event::Apply(object) => {
            let (name, object) = keep(object);
            publish(&mut |snapshot| match Arc::make_mut(K::objects(snapshot))
                .insert(name.clone(), object.clone())
            {
                Some(before) if before.sorts_like(&object) => {
                    K::reindex(snapshot, &before, &object);
                }
                _ => snapshot.sort_nodes(),
            });
        }
        watcher::Event::Delete(object) => {
            publish(&mut |snapshot| {
                Arc::make_mut(K::objects(snapshot)).remove(object.name());
                snapshot.sort_nodes();
            });
        }
    }
}

async fn note_watch_error<K: Watched>(
    transport: &ApiTransport,
    board: &watch::Sender<Snapshot>,
    error: &watcher::Error,
) {
    let is_of_proxy = matches!(
        error,
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status)) if !is_of_rbac(status)
    );
    let (code, error) = match error {
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => (answered(error), root_cause(error)),
        watcher::Error::WatchError(status) => (Some(status.code), status.message.clone()),
        watcher::Error::NoResourceVersion => {
            (None, "the server's list has no resourceVersion".to_owned())
        }
    };
    if code.is_none() {
        transport.refusals.note_away(transport.clock.now());
    }
    let client = transport.client();
    if code == Some(403) && !transport.refuses(&client, &call_on::<K>("list", None, None)).await {
        return note_trouble::<K>(
            transport,
            board,
            WatchProblemKind::Connection,
            NOT_READY.to_owned(),
        );
    }
    match code {
        // The watch fell behind; kube lists again by itself.
        Some(410) => {}
        Some(401) => {
            transport.note_login(true);
            note_trouble::<K>(transport, board, WatchProblemKind::Login, LOGIN_ENDED.to_owned());
        }
        Some(403) if is_of_proxy => {
            note_trouble::<K>(transport, board, WatchProblemKind::Permission, error);
        }
        Some(403) => {
            let permissions = ["list", "watch"]
                .map(|verb| call_on::<K>(verb, None, None).permission())
                .join(" and ");
            let error = format!("permission missing: {permissions}; ask for it, then retry");
            note_trouble::<K>(transport, board, WatchProblemKind::Permission, error);
        }
        Some(_) | None => note_trouble::<K>(transport, board, WatchProblemKind::Connection, error),
    }
}

/// The response's status code; a failed login plugin counts as 401.
fn answered(error: &kube::Error) -> Option<u16> {
    if let kube::Error::Api(status) = error {
        return Some(status.code);
    }
    LoginError::behind(error).map(|_| 401)
}

fn note_trouble<K: Watched>(
    transport: &ApiTransport,
    board: &watch::Sender<Snapshot>,
    sort: WatchProblemKind,
    error: String,
) {
    let since = transport.clock.now();
    board.send_if_modified(|snapshot| {
        let state = K::state(snapshot);
        // Keep the first error of an outage: each reconnect attempt words it differently.
        let news = state.trouble.as_ref().is_none_or(|trouble| trouble.sort != sort);
        if news {
            state.trouble = Some(WatchProblem { since, error, sort });
        }
        news
    });
}

/// Supervises the watches: detects an unresponsive server, its recovery, and a renewed login.
async fn guard(
    transport: Arc<ApiTransport>,
    id: ClusterId,
    board: Arc<watch::Sender<Snapshot>>,
    mut demand: watch::Receiver<Demand>,
) {
    let mut changes = board.subscribe();
    loop {
        let quiet = async {
            while !has_trouble(&changes.borrow_and_update()) {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        // No connection drops in memory, so simulated weeks between two waits need no check.
        let is_needed = |demand: &Demand| demand.waits > 0 || !transport.is_in_memory();
        let is_due = async {
            tokio::time::sleep(SAFETY_CHECK).await;
            demand.wait_for(is_needed).await.is_ok()
        };
        tokio::select! {
            biased;
            () = quiet => {}
            true = is_due => {
                check_lag(&transport, &board).await;
                continue;
            }
        }
        let mut pauses = RETURN_CHECK.delays();
        while has_trouble(&board.borrow())
            && let Some(pause) = pauses.next()
        {
            tokio::time::sleep(pause).await;
            reconnect(&transport, &id, &board).await;
        }
    }
}

fn has_trouble(snapshot: &Snapshot) -> bool {
    let mut watches = snapshot.watches.clone();
    watches.all_mut().into_iter().any(|watch| watch.trouble.is_some())
}

/// Compares a direct read with the watch, to detect lost events and silently dropped connections.
async fn check_lag(transport: &ApiTransport, board: &watch::Sender<Snapshot>) {
    let seen =
        || board.borrow().version().and_then(|version| version.metadata.resource_version.clone());
    let before = seen();
    let part = Projection::Metadata;
    match get_part_unfenced::<ClusterVersion>(transport, None, None, "version", part).await {
        Ok(Some(version)) if version.metadata.resource_version != before => {
            tokio::time::sleep(LAG_LIMIT).await;
            if seen() == before {
                transport.replace_client(None);
            }
        }
        Ok(_) => {}
        Err(error) if error.is_unauthorized() => {
            transport.note_login(true);
            note_trouble::<ClusterVersion>(
                transport,
                board,
                WatchProblemKind::Login,
                LOGIN_ENDED.to_owned(),
            );
        }
        Err(error) => note_trouble::<ClusterVersion>(
            transport,
            board,
            WatchProblemKind::Connection,
            error.to_string(),
        ),
    }
}

async fn reconnect(transport: &ApiTransport, id: &ClusterId, board: &watch::Sender<Snapshot>) {
    if transport.login_ended().is_some() {
        crate::connect::identity::renew(transport, id).await;
        match transport.login_ended() {
            None => clear_trouble(board, transport),
            Some(ended) => note_renewal(board, ended.note),
        }
        return;
    }
    match get_unfenced::<ClusterVersion>(transport, None, None, "version").await {
        Ok(_) => {
            clear_trouble(board, transport);
            transport.replace_client(None);
        }
        Err(error) if error.is_unauthorized() => {
            transport.note_login(true);
            note_trouble::<ClusterVersion>(
                transport,
                board,
                WatchProblemKind::Login,
                LOGIN_ENDED.to_owned(),
            );
        }
        Err(error) => note_trouble::<ClusterVersion>(
            transport,
            board,
            WatchProblemKind::Connection,
            error.to_string(),
        ),
    }
}

/// Records the result of reloading the kubeconfig, if it changed.
fn note_renewal(board: &watch::Sender<Snapshot>, note: Option<String>) {
    let error =
        note.map_or_else(|| LOGIN_ENDED.to_owned(), |note| format!("{LOGIN_ENDED}; {note}"));
    board.send_if_modified(|snapshot| {
        let troubles =
            snapshot.watches.all_mut().into_iter().filter_map(|watch| watch.trouble.as_mut());
        let stale = troubles
            .filter(|trouble| trouble.sort == WatchProblemKind::Login && trouble.error != error);
        stale.map(|trouble| trouble.error.clone_from(&error)).count() > 0
    });
}

/// The server is reachable again; each watch is stale until it has relisted.
fn clear_trouble(board: &watch::Sender<Snapshot>, transport: &ApiTransport) {
    tracing::debug!(at = %transport.clock.now(), "the API server answers again");
    board.send_modify(|snapshot| {
        snapshot.watches.all_mut().into_iter().for_each(|watch| *watch = WatchState::default());
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeApiServer, clock};

    #[tokio::test(start_paused = true)]
    async fn a_silent_watch_is_replaced_after_about_a_minute() {
        let server = FakeApiServer::healthy();
        let mut transport = ApiTransport::new(None, server.client(), clock());
        "https://api.example".clone_into(&mut transport.address);
        let board = Arc::new(watch::Sender::new(Snapshot::default()));
        tokio::spawn(follow::<ClusterOperator>(Arc::new(transport), board));
        tokio::time::sleep(Duration::from_secs(1)).await;
        server.stall_watches();
        let before = server.requests().len();
        tokio::time::sleep(Duration::from_secs(70)).await;
        assert_eq!(server.requests().len(), before + 1);
    }
}
