//! The real network and the system's `ssh`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use http::Uri;
use kube::Client;
use tokio::net::TcpStream;
use windlass_engine::ActivityError;
use windlass_engine::secrets::remember;
use windlass_input::limits::LOGIN;

use super::{HostTransport, HttpTransport, SSH_FAILED, SSH_MISSING, SshCommand};
use crate::command::{CommandOutput, find, output};
use crate::error::CallFailure;
use crate::http_client::Endpoint;
use crate::openstack::{CloudAccess, clouds};
use crate::plain_http::PlainHttp;
use crate::shell;
use crate::transport::ApiTransport;

/// Never prompt, and detect dead hosts.
const OPTIONS: [&str; 8] = [
    "-o",
    "BatchMode=yes",
    "-o",
    "ConnectTimeout=10",
    "-o",
    "ServerAliveInterval=5",
    "-o",
    "ServerAliveCountMax=3",
];

/// Disables agent, X11 and port forwarding, regardless of the user's config.
const NO_FORWARDING: [&str; 4] = ["-a", "-x", "-o", "ClearAllForwardings=yes"];

/// Known `ssh` connection errors. No other output is quoted, because a `ProxyCommand` writes there
/// too.
const CAUSES: [&str; 11] = [
    "Permission denied",
    "Host key verification failed",
    "Too many authentication failures",
    "Could not resolve hostname",
    "No route to host",
    "Network is unreachable",
    "Connection refused",
    "Connection timed out",
    "Connection reset",
    "Connection closed",
    "closed by remote host",
];

pub(super) struct DirectHosts {
    /// Overrides the `ssh` on the PATH.
    ssh: Option<PathBuf>,
}

impl DirectHosts {
    pub(super) fn new(ssh: Option<PathBuf>) -> Self {
        Self { ssh }
    }

    fn program(&self) -> Option<PathBuf> {
        self.ssh.clone().or_else(|| find("ssh"))
    }
}

impl HostTransport for DirectHosts {
    fn has_ssh(&self) -> bool {
        self.program().is_some()
    }

    fn run<'a>(
        &'a self,
        _: &'a ApiTransport,
        command: SshCommand<'a>,
    ) -> BoxFuture<'a, Result<CommandOutput, CallFailure>> {
        Box::pin(async move {
            let program =
                self.program().ok_or_else(|| CallFailure::NotSent(SSH_MISSING.to_owned()))?;
            let ended = output(&program, &command.arguments(), command.limits).await?;
            if ended.code != SSH_FAILED {
                return Ok(ended);
            }
            let printed = ended.describe();
            let cause = CAUSES
                .into_iter()
                .find(|cause| printed.contains(cause))
                .unwrap_or("ssh failed (exit status: 255)");
            Ok(CommandOutput { stdout: Vec::new(), stderr: cause.into(), code: SSH_FAILED })
        })
    }

    fn port_is_open<'a>(
        &self,
        _: Option<&'a ApiTransport>,
        address: SocketAddr,
        limit: Duration,
    ) -> BoxFuture<'a, Option<bool>> {
        Box::pin(async move {
            let connection = tokio::time::timeout(limit, TcpStream::connect(address)).await;
            Some(matches!(connection, Ok(Ok(_))))
        })
    }
}

impl SshCommand<'_> {
    pub(crate) fn arguments(&self) -> Vec<String> {
        let address = self.address.to_string();
        // The commands need root, and `sudo` must not prompt.
        let sudo: &[&str] = if self.user == "root" { &[] } else { &["sudo", "-n", "--"] };
        let remote = shell::join(sudo.iter().chain(self.words));
        let own = OPTIONS.into_iter().chain(NO_FORWARDING).chain(["-l", self.user, "--", &address]);
        own.map(str::to_owned).chain([remote]).collect()
    }
}

pub(super) struct DirectHttp;

impl HttpTransport for DirectHttp {
    fn client(&self, endpoint: Endpoint) -> BoxFuture<'_, Result<Client, String>> {
        Box::pin(endpoint.client())
    }

    fn is_api_server(&self, api: &ApiTransport, url: &Uri) -> bool {
        api.address.parse::<Uri>().is_ok_and(|server| server.authority() == url.authority())
    }

    fn check_encrypted(&self, allowed: &PlainHttp, url: &str) -> Result<(), String> {
        allowed.check(url)
    }

    fn read_token(&self, path: &str) -> Result<Option<String>, String> {
        let token = LOGIN.value(path, "token")?;
        remember(&token);
        Ok(Some(token))
    }

    fn cloud_access<'a>(&self, name: &'a str) -> BoxFuture<'a, Result<CloudAccess, ActivityError>> {
        Box::pin(clouds::find(name))
    }
}
