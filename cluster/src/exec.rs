//! Runs commands in pod containers.

mod watch;

use std::future::Future;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::Api;
use kube::api::{AttachParams, AttachedProcess};
use kube::core::Status as Refusal;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::client::Cluster;
use crate::command::CommandOutput;
use crate::connect::error::{root_cause, sending_failed};
use crate::error::{ApiCall, CallError, CallFailure};
use crate::sent::Sending;

/// A command to be run in a container.
#[derive(Clone, Copy, Debug)]
pub struct Exec<'a> {
    pub namespace: &'a str,
    pub pod: &'a str,
    pub container: &'a str,
    /// The command and its arguments; no shell is involved.
    pub words: &'a [&'a str],
    pub effect: CommandEffect,
    /// Timeout: a command that queries a hung server never exits.
    pub limit: Duration,
    /// Output limit per stream; exceeding it is an error.
    pub max_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommandEffect {
    /// It changes nothing: it may be repeated. Only known read-only commands skip the lease check.
    Read,
    /// Mutating: if the exit status is lost, the outcome is unknown.
    Write,
}

impl Cluster {
    /// Runs a command in a container and waits for it to exit. A long command is `Lost` once its
    /// container has ended, or its node is silent.
    ///
    /// # Errors
    /// [`CallError`]: after `Lost` or `TimedOut`, a mutating command may have taken effect.
    pub async fn exec(&self, exec: &Exec<'_>) -> Result<CommandOutput, CallError> {
        let mut stdout = Vec::new();
        let ended = self.exec_into(exec, &mut stdout).await?;
        Ok(CommandOutput { stdout, ..ended })
    }

    /// Like [`Cluster::exec`], but streams to `stdout` instead of the result, for output too large
    /// for memory.
    ///
    /// # Errors
    /// As [`Cluster::exec`]; a failed write to `stdout` is `Unreadable`.
    pub fn exec_into<'a>(
        &'a self,
        exec: &'a Exec<'a>,
        stdout: &'a mut (dyn AsyncWrite + Send + Unpin),
    ) -> BoxFuture<'a, Result<CommandOutput, CallError>> {
        self.exec_streams(exec, None, stdout)
    }

    /// Like [`Cluster::exec`], but streams `stdin` to the command.
    ///
    /// The command never sees the end of its input, because servers before Kubernetes 1.30 can't
    /// signal it. It must stop reading by itself, as `dd count=N` does.
    ///
    /// # Errors
    /// As [`Cluster::exec`]; a failed read of `stdin` is `Unreadable`.
    pub async fn exec_from(
        &self,
        exec: &Exec<'_>,
        stdin: &mut (dyn AsyncRead + Send + Unpin),
    ) -> Result<CommandOutput, CallError> {
        let mut stdout = Vec::new();
        let ended = self.exec_streams(exec, Some(stdin), &mut stdout).await?;
        Ok(CommandOutput { stdout, ..ended })
    }

    fn exec_streams<'a>(
        &'a self,
        exec: &'a Exec<'a>,
        stdin: Option<Input<'a>>,
        stdout: &'a mut (dyn AsyncWrite + Send + Unpin),
    ) -> BoxFuture<'a, Result<CommandOutput, CallError>> {
        Box::pin(async move {
            let client = self.transport.client();
            let running = Box::pin(async {
                let target = format!("{}/{}/{}", exec.namespace, exec.pod, exec.container);
                let is_write = exec.effect == CommandEffect::Write;
                let sending = Sending::command(is_write, "EXEC", target, exec.words);
                let running = async {
                    tokio::select! {
                        biased;
                        outcome = exec.run(client, stdin, stdout) => outcome,
                        cause = watch::until_dead(self, exec) => Err(CallFailure::Lost(cause)),
                    }
                };
                let outcome = tokio::time::timeout(exec.limit, running).await;
                let outcome = outcome.unwrap_or(Err(CallFailure::TimedOut(exec.limit)));
                sending.exited(&outcome);
                outcome
            });
            let outcome = self.fenced(exec.call(), Some(exec.words), running).await;
            if outcome.as_ref().is_err_and(CallError::is_unauthorized) {
                self.renew_login().await;
            }
            outcome
        })
    }

    /// Runs an operation under the rate limit and the fence. If it is a `command`, it counts as a
    /// write unless it is known to be read-only, whatever the caller declared.
    pub(crate) async fn fenced<T>(
        &self,
        call: ApiCall,
        command: Option<&[&str]>,
        operation: impl Future<Output = Result<T, CallFailure>>,
    ) -> Result<T, CallError> {
        let client = self.transport.client();
        self.transport.admit_turn().await;
        let may_write = call.is_write() || !command.is_none_or(is_read_only);
        let passage =
            if may_write { self.transport.admit_write(&client, &call).await? } else { None };
        let outcome = match operation.await {
            // A command is lost if its node is off. That is no sign of a restart of the API server,
            // after which a 403 would count as transient.
            Err(lost @ CallFailure::Lost(_)) if command.is_some() => Err(lost),
            outcome => self.transport.judged(&client, &call, outcome).await,
        };
        if let Some(passage) = passage {
            passage.end(&outcome);
        }
        outcome.map_err(|failure| CallError { call: call.into(), failure })
    }
}

impl Exec<'_> {
    fn call(&self) -> ApiCall {
        ApiCall {
            verb: match self.effect {
                CommandEffect::Read => "get",
                CommandEffect::Write => "create",
            },
            group: String::new(),
            resource: "pods/exec".to_owned(),
            namespace: Some(self.namespace.to_owned()),
            name: Some(self.pod.to_owned()),
        }
    }

    async fn run(
        &self,
        client: kube::Client,
        input: Option<Input<'_>>,
        to: &mut (dyn AsyncWrite + Send + Unpin),
    ) -> Result<CommandOutput, CallFailure> {
        let pods: Api<Pod> = Api::namespaced(client, self.namespace);
        let params = AttachParams::default()
            .stdin(input.is_some())
            .max_stdin_buf_size(PIECE)
            .stdout(true)
            .stderr(true)
            .container(self.container);
        let mut process = pods
            .exec(self.pod, self.words.iter().copied(), &params)
            .await
            .map_err(|error| refused(&error))?;
        let (stdout, stderr, status) = streams(&mut process)?;
        // Abort on excess output: once we stop reading, the wait would never end.
        let stdin = process.stdin();
        let status = async {
            tokio::select! {
                biased;
                status = status => Ok(status),
                failure = feed(input, stdin) => Err(failure),
            }
        };
        let mut said = Vec::new();
        let ((), (), status) = tokio::try_join!(
            self.copy_stream(stdout, to),
            self.copy_stream(stderr, &mut said),
            status
        )?;
        let Some(status) = status else {
            let cause = process.join().await.err().map(|error| root_cause(&error));
            return Err(CallFailure::Lost(
                cause.unwrap_or_else(|| "the exit status of the command is unknown".to_owned()),
            ));
        };
        Ok(CommandOutput { stdout: Vec::new(), stderr: said, code: exit_code(&status)? })
    }

    /// Copies a stream until EOF or the output limit.
    async fn copy_stream(
        &self,
        mut from: impl AsyncRead + Unpin,
        to: &mut (dyn AsyncWrite + Send + Unpin),
    ) -> Result<(), CallFailure> {
        let kept = |error: std::io::Error| {
            CallFailure::Unreadable(format!(
                "the output of the command could not be stored: {error}"
            ))
        };
        let mut piece = vec![0; PIECE];
        let mut left = self.max_bytes;
        loop {
            let read = from
                .read(&mut piece)
                .await
                .map_err(|error| CallFailure::Lost(error.to_string()))?;
            if read == 0 {
                return to.flush().await.map_err(kept);
            }
            let over = || {
                CallFailure::Unreadable(format!(
                    "the output of the command exceeds {} bytes",
                    self.max_bytes
                ))
            };
            left = left.checked_sub(read as u64).ok_or_else(over)?;
            to.write_all(&piece[..read]).await.map_err(kept)?;
        }
    }
}

/// Read buffer size, matching the kubelet's chunks.
const PIECE: usize = 32 << 10;

type Input<'a> = &'a mut (dyn AsyncRead + Send + Unpin);

/// A command that ends before it has read its input can leave the connection jammed, so that its exit
/// status never arrives. Even a slow link or disk takes a [`PIECE`] long before this.
const INPUT_STALL: Duration = Duration::from_secs(120);

/// Sends the input and keeps the stream open. Ends only if the input can't be read, or is not taken.
async fn feed(from: Option<Input<'_>>, mut to: Option<impl AsyncWrite + Unpin>) -> CallFailure {
    if let (Some(from), Some(to)) = (from, &mut to) {
        let mut piece = vec![0; PIECE];
        loop {
            let read = match from.read(&mut piece).await {
                Ok(read) => read,
                Err(error) => {
                    let cause = format!("the input of the command could not be read: {error}");
                    return CallFailure::Unreadable(cause);
                }
            };
            let sending = to.write_all(&piece[..read]);
            let Ok(sent) = tokio::time::timeout(INPUT_STALL, sending).await else {
                let seconds = INPUT_STALL.as_secs();
                return CallFailure::Lost(format!("the command took no input for {seconds} s"));
            };
            // After a failed write, the exit status or its absence explains what happened.
            if read == 0 || sent.is_err() {
                break;
            }
        }
    }
    std::future::pending().await
}

type Stream = Box<dyn AsyncRead + Send + Unpin>;

type Streams = (Stream, Stream, BoxFuture<'static, Option<Status>>);

fn streams(process: &mut AttachedProcess) -> Result<Streams, CallFailure> {
    match (process.stdout(), process.stderr(), process.take_status()) {
        (Some(stdout), Some(stderr), Some(status)) => {
            Ok((Box::new(stdout), Box::new(stderr), Box::pin(status)))
        }
        _ => Err(CallFailure::Lost("the connection has no streams".to_owned())),
    }
}

/// A command that ran has an exit code in its status; any other status means it did not get that
/// far.
fn exit_code(status: &Status) -> Result<i32, CallFailure> {
    if status.status.as_deref() == Some("Success") {
        return Ok(0);
    }
    let causes = status.details.iter().flat_map(|details| details.causes.iter().flatten());
    let code = causes
        .filter(|cause| cause.reason.as_deref() == Some("ExitCode"))
        .find_map(|cause| cause.message.as_ref()?.parse().ok());
    code.ok_or_else(|| {
        CallFailure::Lost(format!(
            "the command did not finish: {}",
            status.message.clone().unwrap_or_default()
        ))
    })
}

fn refused(error: &kube::Error) -> CallFailure {
    if let kube::Error::Api(status) = error {
        return CallFailure::Answered {
            status: Box::new(Refusal::clone(status)),
            retry_after: None,
        };
    }
    sending_failed(error)
}

/// The commands that may run without the lease.
fn is_read_only(words: &[&str]) -> bool {
    let words = words.strip_prefix(&["chroot", "/rootfs"]).unwrap_or(words);
    if let ["dd", operands @ ..] = words {
        return !operands.iter().any(|operand| operand.starts_with("of="));
    }
    matches!(
        words,
        ["cat" | "df" | "du" | "ls" | "sha256sum" | "test", ..]
            | ["etcdctl", "endpoint", "status" | "hashkv", ..]
            | ["etcdctl", "member", "list", ..]
            | ["etcdctl" | "etcdutl", "snapshot", "status", ..]
            | ["etcdctl" | "etcdutl", "snapshot", "restore", "--help"]
            | ["hostname", "-I"]
            | ["ip", "-o", "addr"]
            | ["systemctl", "show", ..]
            | ["tar", "-tzf", _]
            | ["ovn-appctl", "-t", _, "cluster/status" | "ovsdb-server/get-db-storage-status", _]
            | ["ovsdb-client", "--no-leader-only", _, "backup", _, _]
            | ["ovsdb-tool", "db-local-address", _]
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::ssh::Ssh;
    use crate::lease::fence::Fence;
    use crate::testing::FakeApiServer;

    #[tokio::test(start_paused = true)]
    async fn an_upload_is_lost_only_if_its_input_is_left_over() {
        for (bytes, is_lost) in [(PIECE, false), (2 * PIECE, true)] {
            let (to, _unread) = tokio::io::duplex(PIECE);
            let mut input = std::io::Cursor::new(vec![0; bytes]);
            let feeding = feed(Some(&mut input), Some(to));
            let outcome = tokio::time::timeout(2 * INPUT_STALL, feeding).await;
            assert_eq!(matches!(outcome, Ok(CallFailure::Lost(_))), is_lost);
        }
    }

    /// Catches: after a command on a dead node, a missing permission is taken for a starting server.
    #[tokio::test]
    async fn a_lost_command_is_no_sign_that_the_api_server_was_away() {
        let cluster = FakeApiServer::healthy().cluster().await;
        let call = |verb| crate::transport::call_on::<crate::views::Pod>(verb, None, None);
        let lost = std::future::ready(Err::<(), _>(CallFailure::Lost("no route".to_owned())));
        let outcome = cluster.fenced(call("get"), Some(&["cat", "a"]), lost).await;
        assert!(matches!(outcome.unwrap_err().failure, CallFailure::Lost(_)));
        let refusals = &cluster.transport.refusals;
        assert!(refusals.is_final(&call("delete"), true, cluster.transport.clock.now()));
    }

    /// Catches: the fence trusts the purpose that a caller declares.
    #[tokio::test]
    async fn only_read_only_commands_are_sent_without_the_lease() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        cluster.transport.guard(Fence::new(cluster.id().clone(), "former holder".to_owned(), 1));
        let is_fenced = async |words: &[&str]| {
            let exec = Exec {
                namespace: "default",
                pod: "pod",
                container: "main",
                words,
                effect: CommandEffect::Read,
                limit: Duration::from_secs(5),
                max_bytes: 1024,
            };
            matches!(cluster.exec(&exec).await.unwrap_err().failure, CallFailure::Fenced(_))
        };
        assert!(is_fenced(&["mv", "a", "b"]).await);
        assert!(is_fenced(&["chroot", "/rootfs", "systemctl", "reboot"]).await);
        assert!(!is_fenced(&["chroot", "/rootfs", "cat", "/proc/stat"]).await);
        assert!(is_fenced(&["etcdctl", "member", "add", "etcd-0"]).await);
        assert!(is_fenced(&["etcdutl", "snapshot", "restore", "file"]).await);
        assert!(!is_fenced(&["etcdctl", "member", "list"]).await);

        let ssh = Ssh::new(&cluster, "192.0.2.1".parse().unwrap(), "root").unwrap();
        assert!(ssh.command(&["mv", "a", "b"], CommandEffect::Read).await.is_err());
        assert!(server.writes().is_empty());
    }
}
