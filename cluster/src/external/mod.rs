//! The transport for everything that is not the API server: hosts, the cloud, other HTTP servers.
//!
//! It is chosen once, when a cluster is connected. No other code asks whether a cluster is
//! simulated.

mod direct;
mod simulated;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use kube::Client;
use tokio::sync::Semaphore;
use windlass_engine::ActivityError;

use self::direct::{DirectHosts, DirectHttp};
use self::simulated::{InMemoryHttp, SimulatedHosts};
use crate::command::{CommandLimits, CommandOutput};
use crate::error::CallFailure;
use crate::http_client::Endpoint;
use crate::openstack::CloudAccess;
use crate::plain_http::PlainHttp;
use crate::transport::ApiTransport;

/// A jump host allows ten pending logins (OpenSSH's `MaxStartups`) and drops some beyond that.
const MAX_LOGINS: usize = 8;

/// How hosts and HTTP servers are reached. The default uses the network and `ssh` from the PATH.
#[derive(Clone)]
pub struct ExternalTransport {
    pub(crate) hosts: Arc<dyn HostTransport>,
    /// Limits the ssh logins that are open at once. It is never closed.
    pub(crate) logins: Arc<Semaphore>,
    pub(crate) http: Arc<dyn HttpTransport>,
    /// Whether the simulator plays the [outside](crate::outside).
    pub(crate) is_outside_simulated: bool,
}

impl Default for ExternalTransport {
    fn default() -> Self {
        Self::with_hosts(DirectHosts::new(None))
    }
}

impl ExternalTransport {
    /// Runs `program` instead of `ssh`.
    pub fn with_ssh(program: PathBuf) -> Self {
        Self::with_hosts(DirectHosts::new(Some(program)))
    }

    /// Lets the simulator's API server answer for the hosts, whose addresses may belong to real
    /// machines.
    pub fn simulated_hosts() -> Self {
        Self { is_outside_simulated: true, ..Self::with_hosts(SimulatedHosts) }
    }

    /// Uses real services, programs and logins, even for a simulated cluster.
    #[must_use]
    pub fn with_real_outside(self) -> Self {
        Self { is_outside_simulated: false, ..self }
    }

    /// Whether a port accepts a connection; `None` if the hosts are only reachable through the API
    /// server.
    pub async fn port_is_open(&self, address: IpAddr, port: u16, limit: Duration) -> Option<bool> {
        self.hosts.port_is_open(None, (address, port).into(), limit).await
    }

    /// Sends every HTTP request to `client`, whatever its address.
    pub(crate) fn serving_http_from(self, client: Client) -> Self {
        Self { http: Arc::new(InMemoryHttp(client)), ..self }
    }

    fn with_hosts(hosts: impl HostTransport + 'static) -> Self {
        Self {
            hosts: Arc::new(hosts),
            logins: Arc::new(Semaphore::new(MAX_LOGINS)),
            http: Arc::new(DirectHttp),
            is_outside_simulated: false,
        }
    }
}

pub(crate) const SSH_MISSING: &str =
    "ssh is not on the PATH; install it, or plan again with another way to the hosts";

/// The exit code of `ssh` when it cannot connect or log in.
pub(crate) const SSH_FAILED: i32 = 255;

/// A command to run as root on a host.
#[derive(Clone, Copy)]
pub(crate) struct SshCommand<'a> {
    pub(crate) address: IpAddr,
    pub(crate) user: &'a str,
    pub(crate) words: &'a [&'a str],
    pub(crate) limits: CommandLimits,
}

/// Not fenced: callers check the lease first.
pub(crate) trait HostTransport: Send + Sync {
    fn has_ssh(&self) -> bool;

    fn run<'a>(
        &'a self,
        api: &'a ApiTransport,
        command: SshCommand<'a>,
    ) -> BoxFuture<'a, Result<CommandOutput, CallFailure>>;

    fn port_is_open<'a>(
        &self,
        api: Option<&'a ApiTransport>,
        address: SocketAddr,
        limit: Duration,
    ) -> BoxFuture<'a, Option<bool>>;
}

/// Not fenced: callers check the lease first.
pub(crate) trait HttpTransport: Send + Sync {
    fn client(&self, endpoint: Endpoint) -> BoxFuture<'_, Result<Client, String>>;

    /// A client for another API server, if this process serves it under `path`.
    fn mounted_api(&self, path: &str) -> Option<Client> {
        let _ = path;
        None
    }

    /// Whether the API server itself serves `url`.
    fn is_api_server(&self, api: &ApiTransport, url: &Uri) -> bool;

    /// Refuses to send credentials to `url` unencrypted, unless the user allowed it.
    fn check_encrypted(&self, allowed: &PlainHttp, url: &str) -> Result<(), String>;

    /// Reads a bearer token; `None` if this transport needs none.
    fn read_token(&self, path: &str) -> Result<Option<String>, String>;

    fn cloud_access<'a>(&self, name: &'a str) -> BoxFuture<'a, Result<CloudAccess, ActivityError>>;
}
