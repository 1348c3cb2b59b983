use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use windlass_engine::FailureKind;

use super::*;
use crate::external::{ExternalTransport, HostTransport};
use crate::testing::{FakeApiServer, Fault, script};
use crate::transport::ApiTransport;

/// A fake `ssh` that records its arguments and runs the remote command locally, as the host's shell
/// would.
fn ssh(folder: &Path, body: &str) -> PathBuf {
    let log = folder.join("log");
    let begin = format!("printf '%s|' \"$@\" >> {}; for last; do :; done", log.display());
    script(folder, "ssh", &format!("{begin}\n{body}"))
}

struct NoSsh;

impl HostTransport for NoSsh {
    fn has_ssh(&self) -> bool {
        false
    }

    fn run<'a>(
        &'a self,
        _: &'a ApiTransport,
        _: SshCommand<'a>,
    ) -> BoxFuture<'a, Result<CommandOutput, CallFailure>> {
        unreachable!()
    }

    fn port_is_open<'a>(
        &self,
        _: Option<&'a ApiTransport>,
        _: SocketAddr,
        _: Duration,
    ) -> BoxFuture<'a, Option<bool>> {
        unreachable!()
    }
}

const RUN: &str = "eval \"$last\"";

/// Catches: arguments are not quoted; `sudo` is omitted for non-root users.
#[tokio::test]
async fn arguments_reach_the_host_verbatim() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = FakeApiServer::healthy().cluster_by_ssh(ssh(folder.path(), RUN)).await;
    let address = "172.18.0.5".parse().unwrap();
    let root = Ssh::new(&cluster, address, "root").unwrap();
    let words = ["printf", "%s/", "a b", "it's", "$(id)", "*"];
    let ended = root.command(&words, CommandEffect::Read).await.unwrap();
    assert_eq!(
        (String::from_utf8(ended.stdout).unwrap().as_str(), ended.code),
        ("a b/it's/$(id)/*/", 0)
    );
    let core = SshCommand { limits: CommandLimits::QUICK, address, user: "core", words: &["ls"] };
    assert_eq!(core.arguments().last().map(String::as_str), Some("sudo -n -- ls"));
    let log = std::fs::read_to_string(folder.path().join("log")).unwrap();
    assert!(log.starts_with("-o|BatchMode=yes|-o|ConnectTimeout=10|"), "{log}");
    assert!(
        log.contains("|-a|-x|-o|ClearAllForwardings=yes|-l|root|--|172.18.0.5|printf %s/ 'a b' "),
        "{log}"
    );
}

#[tokio::test]
async fn a_user_that_is_an_option_is_refused() {
    let cluster = FakeApiServer::healthy().cluster().await;
    for user in ["-oProxyCommand=x y", "-l", "", "a@b"] {
        assert_eq!(
            Ssh::new(&cluster, "10.0.0.1".parse().unwrap(), user).err().unwrap().code,
            "bad-user"
        );
    }
}

/// Catches: a connection lost mid-command is reported as having no effect.
#[tokio::test]
async fn mutation_without_exit_status_has_unknown_outcome() {
    let folder = tempfile::tempdir().unwrap();
    let denied = "echo 'Permission denied (publickey). MARK' >&2; exit 255";
    let cluster = FakeApiServer::healthy().cluster_by_ssh(ssh(folder.path(), denied)).await;
    let broken = Ssh::new(&cluster, "10.0.0.1".parse().unwrap(), "root").unwrap();
    let error = async |effect| broken.command(&["mv", "a", "b"], effect).await.unwrap_err();
    assert_eq!(error(CommandEffect::Write).await.kind, FailureKind::Unknown);
    let look = error(CommandEffect::Read).await;
    assert_eq!(look.kind, FailureKind::Transient);
    assert!(look.message.contains("Permission denied; `ssh root@10.0.0.1` must log in"), "{look}");
    let external = ExternalTransport { hosts: Arc::new(NoSsh), ..ExternalTransport::default() };
    let cluster = FakeApiServer::healthy().cluster_with(external).await;
    let absent = Ssh::new(&cluster, "10.0.0.1".parse().unwrap(), "root").unwrap();
    assert_eq!(absent.command(&["ls"], CommandEffect::Read).await.unwrap_err().code, "no-ssh");
}

/// A simulated cluster's addresses may belong to real hosts, which must never be contacted.
///
/// Catches: `ssh` is run regardless of the cluster type.
#[tokio::test]
async fn no_real_host_is_reached_from_a_simulated_cluster() {
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    server.fail_all(Some(Fault::Code(504)));
    let ssh = Ssh::new(&cluster, "127.0.0.1".parse().unwrap(), "root").unwrap();
    let refused = ssh.command(&["true"], CommandEffect::Read).await.unwrap_err();
    assert!(refused.message.contains("the server answered 504"), "{refused}");
}
