//! From a kubeconfig to a cluster, and back again when the login has ended in mid-run.

use std::path::PathBuf;

use kube::Client;

use crate::client::{Cluster, Settings, identify};
use crate::connect::access::Access;
use crate::connect::kubeconfig::Kubeconfig;
use crate::connect::login::LoginError;
use crate::connect::plugin::Attendance;
use crate::error::{CallError, Failure};
use crate::ids::ClusterId;
use crate::limiter::Limiter;
use crate::transport::{Link, Source};

/// Which kubeconfig and context lead to a cluster, as kubectl has them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Connection {
    /// The file; `$KUBECONFIG` or the one in the home directory if absent.
    pub kubeconfig: Option<PathBuf>,
    /// The context; the current one if absent.
    pub context: Option<String>,
}

/// Why a cluster cannot be worked on; each text says what to do.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// There is no kubeconfig, or it cannot be read.
    #[error("kubeconfig {} cannot be read: {cause}; name another one with --kubeconfig", path.display())]
    NoKubeconfig {
        /// The file that was looked for.
        path: PathBuf,
        /// Why it cannot be read.
        cause: String,
    },
    /// It is not a kubeconfig.
    #[error("the kubeconfig is not usable: {cause}; check it with `oc config view`")]
    BadKubeconfig {
        /// What is wrong with it.
        cause: String,
    },
    /// No context was named and none is current.
    #[error("the kubeconfig has no current context; {}", choices(there))]
    NoContext {
        /// The contexts that it has.
        there: Vec<String>,
    },
    /// The context does not exist.
    #[error("the kubeconfig has no context {name:?}; {}", choices(there))]
    UnknownContext {
        /// The one asked for.
        name: String,
        /// The contexts that it has.
        there: Vec<String>,
    },
    /// No connection came about.
    #[error("the API server {server} cannot be reached: {cause}; check the address, the network and the proxy, then retry")]
    Unreachable {
        /// Its address.
        server: String,
        /// Why not.
        cause: String,
    },
    /// It answers that it can't: it starts, or its etcd has no quorum.
    #[error("the API server {server} is not ready: {cause}; wait a minute, then retry")]
    NotReady {
        /// Its address.
        server: String,
        /// What it said.
        cause: String,
    },
    /// The server's certificate is not trusted.
    #[error("the API server {server} is not trusted: {cause}; {advice}", advice = certificate::advice(cause))]
    Tls {
        /// Its address.
        server: String,
        /// Why not.
        cause: String,
    },
    /// The kubeconfig's login program gave no credentials.
    #[error("{0}; {advice}", advice = .0.advice())]
    NoCredentials(LoginError),
    /// The login is not accepted.
    #[error("the login at {server} has ended; run `oc login {server}`, then retry")]
    LoginEnded {
        /// The server's address.
        server: String,
    },
    /// A permission is missing.
    #[error("permission missing at {server}: {permission}; ask for it, then retry")]
    Forbidden {
        /// The server's address.
        server: String,
        /// The permission.
        permission: String,
    },
    /// The server names neither a ClusterVersion nor a namespace `kube-system`.
    #[error("{server} has no cluster id: its namespace kube-system is missing; choose another context with --context")]
    Nameless {
        /// The server's address.
        server: String,
    },
    /// The server has no ClusterVersion.
    #[error("{server} is not an OpenShift cluster: it has no ClusterVersion; choose another context with --context")]
    NotOpenShift {
        /// The server's address.
        server: String,
    },
    /// The run belongs to another cluster.
    #[error(
        "this run belongs to cluster {expected}, but the kubeconfig leads to cluster {found}; \
         choose the run's cluster with --context"
    )]
    OtherCluster {
        /// The id that the run is bound to.
        expected: String,
        /// The id that was found.
        found: String,
    },
    /// Something else went wrong.
    #[error("the API server {server} gave no usable answer: {cause}; retry")]
    Server {
        /// Its address.
        server: String,
        /// What it said.
        cause: String,
    },
}

fn choices(there: &[String]) -> String {
    if there.is_empty() {
        return "it has none at all: log in with `oc login`, or name another file with --kubeconfig".to_owned();
    }
    format!("choose one of {} with --context", there.join(", "))
}

impl ConnectError {
    pub(crate) fn from_call(error: CallError, server: &str) -> Self {
        let server = server.to_owned();
        if error.is_forbidden() {
            return Self::Forbidden { server, permission: error.call.permission() };
        }
        if error.is_unauthorized() {
            return Self::LoginEnded { server };
        }
        match error.failure {
            Failure::NotSent(cause) if cause.contains("certificate") => Self::Tls { server, cause },
            Failure::NotSent(cause) | Failure::Lost(cause) => Self::Unreachable { server, cause },
            Failure::TimedOut(limit) => Self::Unreachable { server, cause: format!("no answer within {} s", limit.as_secs()) },
            Failure::Answered { status, .. } if status.code >= 500 => Self::NotReady { server, cause: status.message },
            Failure::Answered { .. } | Failure::NoCredentials(_) | Failure::Fenced(_) | Failure::Unreadable(_) => {
                Self::Server { server, cause: error.to_string() }
            }
        }
    }
}

impl Connection {
    /// The names of the contexts that the kubeconfig has; none if it can't be read.
    pub fn contexts(&self) -> Vec<String> {
        Kubeconfig::read(self).map(|kubeconfig| kubeconfig.context_names()).unwrap_or_default()
    }

    /// Whether the kubeconfig takes any server for the cluster: it has `insecure-skip-tls-verify`, or `http://`.
    pub fn is_unverified(&self) -> bool {
        self.access().is_ok_and(|access| !access.verifies_server())
    }

    fn access(&self) -> Result<Access, ConnectError> {
        Access::to(Kubeconfig::read(self)?.target(self.context.as_deref())?)
    }

    /// What the kubeconfig's cluster has under this name among its extensions. Whatever is wrong with a kubeconfig is said when connecting.
    pub fn extension(&self, name: &str) -> Option<serde_json::Value> {
        let target = Kubeconfig::read(self).and_then(|kubeconfig| kubeconfig.target(self.context.as_deref())).ok()?;
        target.cluster.extension(name).cloned()
    }
}

impl Cluster {
    /// Connects as kubectl would, with the machine's clock and a polite number of calls.
    pub async fn connect(connection: &Connection) -> Result<Self, ConnectError> {
        Self::connect_with(connection, Settings::default()).await
    }

    /// Connects as kubectl would, in the given surroundings.
    pub async fn connect_with(connection: &Connection, settings: Settings) -> Result<Self, ConnectError> {
        let access = connection.access()?;
        let (address, proxy) = (access.server(), access.proxy.clone());
        let client = access.client(Attendance::Attended).await?;
        let Settings { clock, budget, hosts, cloud } = settings;
        let mut link = Link::new(Source::Kubeconfig(connection.clone()), client, Limiter::new(budget), clock);
        (link.address, link.proxy, link.hosts) = (address, proxy, hosts);
        Self::over(link, cloud).await
    }

    /// Whether the login is a token that only pods of the cluster can check: nobody is let in by it while they have no network.
    pub async fn login_needs_pods(&self) -> bool {
        match &self.link.source {
            Source::Given => false,
            Source::Kubeconfig(connection) => match connection.access() {
                Ok(access) => access.needs_pods().await,
                Err(_) => false,
            },
        }
    }
}

/// Reads the kubeconfig again after the login has ended, and puts the new client in place if it is accepted *by the
/// same cluster*: a context may have moved on in the meantime.
pub(crate) async fn renew(link: &Link, id: &ClusterId) {
    let candidate = match &link.source {
        Source::Given => None,
        Source::Kubeconfig(connection) => match fresh_client(connection).await {
            Ok(client) => Some(client),
            Err(error) => return link.note_renewal(error.to_string()),
        },
    };
    match identify(link, candidate.clone()).await {
        Ok(Some(found)) if found.id == *id => {
            link.note_login(false);
            link.replace_client(candidate);
        }
        Ok(found) => {
            let found = found.map_or_else(|| "a cluster without an id".to_owned(), |found| format!("cluster {}", found.id));
            link.note_renewal(format!("the kubeconfig now leads to {found}, this run belongs to cluster {id}"));
        }
        // Still ended, or not reachable: whoever waits tries again.
        Err(_) => {}
    }
}

async fn fresh_client(connection: &Connection) -> Result<Client, ConnectError> {
    connection.access()?.client(Attendance::Unattended).await
}

mod access;
pub(crate) mod certificate;
mod http_client;
mod kubeconfig;
pub(crate) mod login;
mod plugin;
pub(crate) mod refusal;

#[cfg(test)]
mod tests;
