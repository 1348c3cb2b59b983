//! Login plugins: programs that a kubeconfig names to get credentials (`exec`).
//!
//! They are run here and not by the kube crate, whose errors repeat a plugin's environment,
//! arguments and output: passwords and tokens.

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::path::Path;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use secrecy::SecretString;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::RwLock;
use tokio::time::Instant;
use windlass_engine::{Clock as _, SystemClock, Timestamp};
use windlass_input::decode;
use windlass_input::limits::LOGIN;

use crate::connect::error::{ConnectError, PluginError, UNATTENDED_LIMIT};
use crate::connect::kubeconfig::{ClusterEntry, ExecEntry};
use crate::connect::secret::known_secret;
use crate::own_secrets;

/// Credentials are renewed this long before expiry, so they cannot expire in flight.
const LEEWAY: Duration = Duration::from_secs(5);

/// How long a plugin is left alone after it has waited for a person. It listens on the port that
/// the person's new login needs.
///
/// upstream: oidc-plugin-waits
const REST: Duration = Duration::from_secs(60);

/// How long an unattended caller waits for another caller's run of the plugin. Only an attended run
/// takes longer.
const TURN_LIMIT: Duration = UNATTENDED_LIMIT.saturating_add(Duration::from_secs(2));

/// How long a message is held back in case it is the last.
const LAST_MESSAGE: Duration = Duration::from_millis(300);

/// Maximum length of a quoted install hint.
const LONGEST_HINT: usize = 400;

/// Whether a plugin may prompt the user.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Interactivity {
    /// At command startup: the plugin gets the terminal.
    Attended,
    /// Mid-run: a prompt would block indefinitely.
    Unattended,
}

/// Credentials returned by a plugin.
pub(crate) struct PluginCredentials {
    pub(crate) token: Option<SecretString>,
    /// A client certificate and its key, both PEM.
    pub(crate) certificate: Option<(String, SecretString)>,
    expires: Option<Timestamp>,
}

/// A plugin, its settings and its cached credentials.
pub(crate) struct Plugin {
    settings: PluginSettings,
    /// Held while the plugin runs, so the user is prompted once.
    last: Arc<tokio::sync::Mutex<LastRun>>,
}

/// What all callers share of a plugin's last run.
enum LastRun {
    Nothing,
    Credentials(Arc<PluginCredentials>),
    TimedOut { at: Instant },
}

#[derive(Clone, PartialEq)]
struct PluginSettings {
    program: String,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    api_version: String,
    cluster: Option<Value>,
    takes_input: bool,
    hint: Option<String>,
}

/// Process-wide plugin cache, as in client-go, so reconnecting does not prompt again.
static KNOWN: Mutex<Vec<Arc<Plugin>>> = Mutex::new(Vec::new());

/// Each plugin that has been given the terminal holds this for reading.
static TERMINAL: RwLock<()> = RwLock::const_new(());

/// Waits until no login plugin has the terminal. One that is killed at its prompt leaves the terminal
/// without echo, and the password goes to the shell.
pub async fn await_login_prompts() {
    drop(TERMINAL.write().await);
}

impl Plugin {
    /// The plugin that a kubeconfig names.
    pub(super) fn named(
        exec: &ExecEntry,
        cluster: &ClusterEntry,
    ) -> Result<Arc<Self>, ConnectError> {
        let settings = PluginSettings::of(exec, cluster)?;
        let mut known = KNOWN.lock();
        if let Some(plugin) = known.iter().find(|plugin| plugin.settings == settings) {
            return Ok(plugin.clone());
        }
        let plugin =
            Arc::new(Self { settings, last: Arc::new(tokio::sync::Mutex::new(LastRun::Nothing)) });
        known.push(plugin.clone());
        Ok(plugin)
    }

    /// Credentials that have not expired; runs the plugin if there are none.
    pub(crate) async fn credentials(
        self: &Arc<Self>,
        attendance: Interactivity,
    ) -> Result<Arc<PluginCredentials>, PluginError> {
        self.cached_or_new(attendance, true).await
    }

    /// Credentials for a new client. Mid-run, a new client means the server rejected the previous
    /// credentials.
    pub(super) async fn begin(
        self: &Arc<Self>,
        attendance: Interactivity,
    ) -> Result<Arc<PluginCredentials>, PluginError> {
        let may_reuse = attendance == Interactivity::Attended;
        self.cached_or_new(attendance, may_reuse).await
    }

    async fn cached_or_new(
        self: &Arc<Self>,
        mut attendance: Interactivity,
        may_reuse: bool,
    ) -> Result<Arc<PluginCredentials>, PluginError> {
        let program = || self.settings.program.clone();
        let timed_out = || PluginError::TimedOut { program: program() };
        let turn = self.last.clone().lock_owned();
        let mut last = match attendance {
            Interactivity::Attended => turn.await,
            Interactivity::Unattended => {
                tokio::time::timeout(TURN_LIMIT, turn).await.map_err(|_| timed_out())?
            }
        };
        let is_valid = |end: Timestamp| SystemClock.now().plus(LEEWAY) < end;
        match &*last {
            LastRun::Credentials(known) if may_reuse && known.expires.is_none_or(is_valid) => {
                return Ok(known.clone());
            }
            LastRun::TimedOut { at } if at.elapsed() < REST => return Err(timed_out()),
            // No one has answered this process, so its new connections don't wait for a person either.
            LastRun::TimedOut { .. } => attendance = Interactivity::Unattended,
            LastRun::Credentials(_) | LastRun::Nothing => {}
        }
        let plugin = self.clone();
        let run = async move {
            let outcome = plugin.settings.run(attendance).await.map(Arc::new);
            *last = match &outcome {
                Ok(credentials) => LastRun::Credentials(credentials.clone()),
                Err(PluginError::TimedOut { .. }) => LastRun::TimedOut { at: Instant::now() },
                Err(_) => LastRun::Nothing,
            };
            outcome
        };
        match attendance {
            Interactivity::Attended => run.await,
            // It goes on if the caller gives up. Otherwise callers could restart it indefinitely.
            Interactivity::Unattended => tokio::spawn(run).await.unwrap_or_else(|_| {
                Err(PluginError::NotStarted { program: program(), cause: ErrorKind::Interrupted })
            }),
        }
    }
}

impl PluginSettings {
    fn of(exec: &ExecEntry, cluster: &ClusterEntry) -> Result<Self, ConnectError> {
        let variables = exec.env.iter().flatten().map(|one| {
            (one.name.clone().unwrap_or_default(), one.value.clone().unwrap_or_default())
        });
        let Some(program) = exec.command.clone() else {
            return Err(ConnectError::BadKubeconfig {
                cause: "its user's exec section has no command".to_owned(),
            });
        };
        Ok(Self {
            program,
            arguments: exec.args.clone().unwrap_or_default(),
            environment: variables.filter(|(name, _)| !name.is_empty()).collect(),
            api_version: exec.api_version.clone().unwrap_or_default(),
            cluster: if exec.provide_cluster_info == Some(true) {
                Some(cluster.for_plugins()?)
            } else {
                None
            },
            takes_input: exec.interactive_mode.as_deref() != Some("Never"),
            hint: exec.install_hint.as_deref().map(one_line).filter(|hint| !hint.is_empty()),
        })
    }

    async fn run(&self, attendance: Interactivity) -> Result<PluginCredentials, PluginError> {
        let program = || self.program.clone();
        let attended = attendance == Interactivity::Attended;
        let interactive = attended && self.takes_input && std::io::stdin().is_terminal();
        let _terminal = if interactive { Some(TERMINAL.read().await) } else { None };
        let mut command = self.command(attended, interactive);
        let mut started = command.spawn().map_err(|error| {
            // A missing interpreter also yields `NotFound`.
            if error.kind() == ErrorKind::NotFound && !Path::new(&self.program).exists() {
                return PluginError::Missing { program: program(), hint: self.hint.clone() };
            }
            PluginError::NotStarted { program: program(), cause: error.kind() }
        })?;
        let messages = started.stderr.take().map(|stderr| tokio::spawn(relay(stderr)));
        let ended = output_of(started);
        let ended = if attended {
            ended.await
        } else {
            tokio::time::timeout(UNATTENDED_LIMIT, ended)
                .await
                .map_err(|_| PluginError::TimedOut { program: program() })?
        };
        let output = ended
            .map_err(|error| PluginError::NotStarted { program: program(), cause: error.kind() })?;
        let last = match messages {
            // A background child may keep stderr open.
            Some(messages) => tokio::time::timeout(LAST_MESSAGE, messages)
                .await
                .ok()
                .and_then(Result::ok)
                .flatten(),
            None => None,
        };
        if output.stdout.len() as u64 > LOGIN.bytes {
            return Err(PluginError::Unusable {
                program: program(),
                fault: "its output is far longer than a login",
            });
        }
        if !output.status.success() {
            let message = last.as_deref().map(one_line).filter(|message| !message.is_empty());
            return Err(PluginError::Failed { program: program(), status: output.status, message });
        }
        if let Some(line) = &last {
            show(line);
        }
        credentials(&output).map_err(|fault| PluginError::Unusable { program: program(), fault })
    }

    fn command(&self, attended: bool, interactive: bool) -> Command {
        let mut command = own_secrets::command(&self.program);
        command
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .env("KUBERNETES_EXEC_INFO", self.info(interactive));
        command.stdin(if interactive { Stdio::inherit() } else { Stdio::null() });
        // Device codes and sign-in URLs appear here while the plugin waits. An interactive plugin
        // gets the terminal directly.
        command.stderr(match (interactive, attended) {
            (true, _) => Stdio::inherit(),
            (false, true) => Stdio::piped(),
            (false, false) => Stdio::null(),
        });
        command.stdout(Stdio::piped()).kill_on_drop(true);
        command
    }

    /// The call info passed to a plugin.
    fn info(&self, interactive: bool) -> String {
        let mut spec = json!({"interactive": interactive});
        if let Some(cluster) = &self.cluster {
            spec["cluster"] = cluster.clone();
        }
        json!({"apiVersion": self.api_version, "kind": "ExecCredential", "spec": spec}).to_string()
    }
}

/// Waits for a plugin, or ends it once its output is above the limit.
async fn output_of(mut plugin: Child) -> std::io::Result<Output> {
    let mut stdout = Vec::new();
    if let Some(pipe) = plugin.stdout.take() {
        pipe.take(LOGIN.bytes + 1).read_to_end(&mut stdout).await?;
    }
    if stdout.len() as u64 > LOGIN.bytes {
        plugin.start_kill()?;
    }
    Ok(Output { status: plugin.wait().await?, stdout, stderr: Vec::new() })
}

/// Streams a plugin's stderr. Each line is held back briefly, because an error would repeat the
/// last one.
async fn relay(stderr: ChildStderr) -> Option<String> {
    let mut lines = BufReader::new(stderr).split(b'\n');
    let mut last: Option<String> = None;
    loop {
        match tokio::time::timeout(LAST_MESSAGE, lines.next_segment()).await {
            Ok(Ok(Some(line))) => {
                let line = String::from_utf8_lossy(&line).into_owned();
                last.replace(line).iter().for_each(|line| show(line));
            }
            Ok(Ok(None) | Err(_)) => return last,
            // The plugin is waiting for the user to read it.
            Err(_) => last.take().iter().for_each(|line| show(line)),
        }
    }
}

fn show(line: &str) {
    // With stderr closed, there is nowhere to report this.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Hints have several lines, and may hold control characters. A semicolon would end the error
/// before the advice.
fn one_line(text: &str) -> String {
    let words = text
        .split(|letter: char| letter.is_whitespace() || letter.is_control())
        .filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ").replace("; ", ", ").chars().take(LONGEST_HINT).collect()
}

#[derive(Deserialize)]
struct ExecCredential {
    status: Option<ExecCredentialStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExecCredentialStatus {
    expiration_timestamp: Option<String>,
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

/// Parses a plugin's JSON or YAML output.
fn credentials(output: &Output) -> Result<PluginCredentials, &'static str> {
    let answer: ExecCredential = decode(output.stdout.clone())
        .and_then(|text| LOGIN.yaml(&text))
        .map_err(|_| "its output is not an ExecCredential")?;
    let status = answer.status.ok_or("its output has no status")?;
    let expires = match status.expiration_timestamp {
        Some(text) => {
            let at = chrono::DateTime::parse_from_rfc3339(&text)
                .map_err(|_| "the expirationTimestamp is not a valid time")?;
            Some(Timestamp::from(at.to_utc()))
        }
        None => None,
    };
    let present = |text: Option<String>| text.filter(|text| !text.is_empty());
    let token = present(status.token).map(known_secret);
    let certificate =
        match (present(status.client_certificate_data), present(status.client_key_data)) {
            (Some(certificate), Some(key)) => Some((certificate, SecretString::from(key))),
            (None, None) => None,
            (Some(_), None) | (None, Some(_)) => return Err("a certificate or its key is missing"),
        };
    if token.is_none() && certificate.is_none() {
        return Err("there is neither a token nor a certificate");
    }
    Ok(PluginCredentials { token, certificate, expires })
}

#[cfg(test)]
mod tests {
    use super::Interactivity::{Attended, Unattended};
    use super::*;
    use crate::wire::CALL_LIMIT;

    /// upstream: oidc-plugin-waits
    #[tokio::test(start_paused = true)]
    async fn a_plugin_that_waits_fails_before_the_call_does_and_is_then_left_alone() {
        let exec = json!({"command": "sleep", "args": ["300"]});
        let exec = serde_json::from_value(exec).unwrap();
        let cluster = serde_json::from_value(json!({})).unwrap();
        let plugin = Plugin::named(&exec, &cluster).unwrap();
        let time_to_fail = async |attendance| {
            let began = Instant::now();
            let outcome = plugin.begin(attendance).await;
            assert!(matches!(outcome, Err(PluginError::TimedOut { .. })));
            began.elapsed()
        };
        let impatient = Duration::from_secs(3);
        let first = tokio::time::timeout(impatient, plugin.credentials(Unattended));
        assert!(first.await.is_err());
        assert_eq!(time_to_fail(Unattended).await + impatient, UNATTENDED_LIMIT);
        assert!(TURN_LIMIT < CALL_LIMIT);

        tokio::time::sleep(REST / 2).await;
        for attendance in [Unattended, Attended] {
            assert_eq!(time_to_fail(attendance).await, Duration::ZERO);
        }
        tokio::time::sleep(REST / 2).await;
        assert_eq!(time_to_fail(Attended).await, UNATTENDED_LIMIT);
    }
}
