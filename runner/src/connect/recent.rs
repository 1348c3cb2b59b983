//! Lets the looks of one command share a connection, or its failure.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use windlass_cluster::{Cluster, ConnectError, Connection, HubLogin};

use super::access::{ClusterAccess, ClusterEndpoint};
use super::in_turns::CLUSTERS_AT_ONCE;
use super::open::open_connection;
use crate::failure::{Failure, FailureClass};
use crate::host::simulated::SimulatedHost;

/// Enough for a command. A process that lives longer must notice that a cluster is back, or that a
/// kubeconfig has a new login.
const KEPT_FOR: Duration = Duration::from_secs(10);

/// Enough for a person to sign in. A server must not wait indefinitely for one.
const LOGIN_LIMIT: Duration = Duration::from_secs(300);

/// Oldest first.
#[derive(Default)]
pub(crate) struct RecentConnections(Mutex<Vec<RecentConnection>>);

struct RecentConnection {
    key: ConnectionKey,
    /// `None` while it connects. The channel closes when the outcome is too old.
    outcome: watch::Receiver<Option<ConnectOutcome>>,
}

#[derive(PartialEq)]
struct ConnectionKey {
    connection: Connection,
    hub: Option<HubLogin>,
    /// A socket works only while the runtime that has opened it is running.
    runtime: runtime::Id,
}

enum ConnectOutcome {
    Connected(Arc<Cluster>),
    NoLogin(Failure),
    Failed(Failure),
}

impl RecentConnections {
    /// The recent outcome, or else a new one. Connecting goes on if the caller gives up, so that a
    /// login is neither interrupted nor repeated.
    pub(super) async fn connect(
        self: &Arc<Self>,
        host: Option<Arc<dyn SimulatedHost>>,
        access: ClusterAccess,
    ) -> Result<Arc<Cluster>, Failure> {
        let Some(key) = ConnectionKey::of(&access.endpoint) else {
            return ConnectOutcome::of(host, access).await.result();
        };
        let mut outcome = self.find_or_begin(key, host, access);
        let known = outcome.wait_for(Option::is_some).await;
        let result = known.ok().and_then(|it| it.as_ref().map(ConnectOutcome::result));
        result.unwrap_or_else(|| {
            Err(Failure::new(
                FailureClass::Failed,
                "connecting to the cluster has ended without a result",
                "retry; this is a bug in windlass, please report it",
            ))
        })
    }

    /// Why the login has just failed, if it has. Another attempt would ask the person again.
    pub(super) fn failed_login(&self, endpoint: &ClusterEndpoint) -> Option<Failure> {
        if self.current().is_empty() {
            return None;
        }
        let key = ConnectionKey::of(endpoint)?;
        let all = self.current();
        let found = all.iter().find(|it| it.key == key)?;
        match &*found.outcome.borrow() {
            Some(ConnectOutcome::NoLogin(failure)) => Some(failure.clone()),
            Some(ConnectOutcome::Connected(_) | ConnectOutcome::Failed(_)) | None => None,
        }
    }

    fn find_or_begin(
        self: &Arc<Self>,
        key: ConnectionKey,
        host: Option<Arc<dyn SimulatedHost>>,
        access: ClusterAccess,
    ) -> watch::Receiver<Option<ConnectOutcome>> {
        let mut all = self.current();
        if let Some(found) = all.iter().find(|it| it.key == key) {
            return found.outcome.clone();
        }
        // Each keeps a socket open, and a fleet has more clusters than a process has sockets.
        while all.iter().filter(|it| it.is_connected()).count() >= CLUSTERS_AT_ONCE
            && let Some(oldest) = all.iter().position(RecentConnection::is_connected)
        {
            all.remove(oldest);
        }
        let (sender, outcome) = watch::channel(None);
        all.push(RecentConnection { key, outcome: outcome.clone() });
        let owner = Arc::downgrade(self);
        tokio::spawn(async move {
            let keep = async {
                let outcome = ConnectOutcome::of(host, access).await;
                sender.send_replace(Some(outcome));
                tokio::time::sleep(KEPT_FOR).await;
            };
            tokio::select! {
                biased;
                () = sender.closed() => {}
                () = keep => {}
            }
            drop(sender);
            if let Some(owner) = owner.upgrade() {
                drop(owner.current());
            }
        });
        outcome
    }

    /// Drops those that are too old, and with them their sockets.
    fn current(&self) -> MutexGuard<'_, Vec<RecentConnection>> {
        let mut all = self.0.lock();
        all.retain(|it| it.outcome.has_changed().is_ok());
        all
    }
}

impl RecentConnection {
    fn is_connected(&self) -> bool {
        matches!(*self.outcome.borrow(), Some(ConnectOutcome::Connected(_)))
    }
}

impl ConnectionKey {
    /// The same for each spelling of a context. `None` if there is no connection to make.
    fn of(endpoint: &ClusterEndpoint) -> Option<Self> {
        let (connection, hub) = match endpoint {
            ClusterEndpoint::Kubeconfig(connection) => (connection, None),
            ClusterEndpoint::Hub(connection, login) => (connection, Some(login.clone())),
            ClusterEndpoint::Client(_) | ClusterEndpoint::None => return None,
        };
        let pinned = connection.pinned();
        Some(Self {
            connection: pinned.map_or_else(|| connection.clone(), |(pinned, _)| pinned),
            hub,
            runtime: Handle::current().id(),
        })
    }
}

impl ConnectOutcome {
    async fn of(host: Option<Arc<dyn SimulatedHost>>, access: ClusterAccess) -> Self {
        let connect = Box::pin(open_connection(host.as_deref(), &access));
        match tokio::time::timeout(LOGIN_LIMIT, connect).await {
            Ok(Ok(cluster)) => Self::Connected(Arc::new(cluster)),
            Ok(Err(error @ ConnectError::NoCredentials(_))) => Self::NoLogin(error.into()),
            Ok(Err(error)) => Self::Failed(error.into()),
            Err(_) => Self::NoLogin(Failure::new(
                FailureClass::Unavailable,
                format!("the login did not end within {} s", LOGIN_LIMIT.as_secs()),
                "log in with `oc whoami`, then retry",
            )),
        }
    }

    fn result(&self) -> Result<Arc<Cluster>, Failure> {
        match self {
            Self::Connected(cluster) => Ok(cluster.clone()),
            Self::NoLogin(failure) | Self::Failed(failure) => Err(failure.clone()),
        }
    }
}
