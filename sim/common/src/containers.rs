//! Command execution in containers, for `pods/exec`.

use std::sync::Arc;

use futures::future::BoxFuture;
use serde_json::Value;

/// Runs commands in the containers of a cluster's pods.
pub trait Containers: Send + Sync + 'static {
    /// Runs a command to completion in a container of a scheduled pod; `None` if it is not
    /// available there.
    ///
    /// The future may be dropped if the client disconnects. The command keeps running, as on a real
    /// node.
    fn exec(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
    ) -> BoxFuture<'static, Option<Output>>;

    /// How many bytes of standard input a command reads before it ends by itself.
    fn input_limit(&self, command: &[String]) -> u64 {
        let _ = command;
        0
    }

    /// Like [`Containers::exec`], with the standard input that arrived before the limit, the end of
    /// the stream, or a disconnect.
    fn exec_with_input(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
        input: Vec<u8>,
    ) -> BoxFuture<'static, Option<Output>> {
        let _ = input;
        self.exec(pod, container, command)
    }

    /// Whether a container of a running pod has a process, rather than waiting for a restart.
    fn is_running(&self, pod: &Value, container: &str) -> bool {
        let _ = (pod, container);
        true
    }

    /// Runs a command as root on the host at an address; `None` if it is unreachable.
    fn on_host(&self, address: &str, command: &[String]) -> Option<Output> {
        let _ = (address, command);
        None
    }

    /// Whether the host accepts connections on a port.
    fn answers(&self, address: &str, port: u16) -> bool {
        let _ = (address, port);
        false
    }

    /// Whether a command may change state. Read-only commands do not count as writes for the audit
    /// log or faults.
    fn is_act(&self, command: &[String]) -> bool {
        let _ = command;
        true
    }
}

/// The result of a command.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Output {
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
    pub code: i32,
}

impl Output {
    /// A successful command with this output.
    pub fn success(text: impl Into<Vec<u8>>) -> Self {
        Self { stdout: text.into(), ..Self::default() }
    }

    /// A command that failed with this text.
    pub fn failed(code: i32, text: impl Into<Vec<u8>>) -> Self {
        Self { stderr: text.into(), code, ..Self::default() }
    }
}
