//! Why a cluster cannot be reached or logged in to.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use kube::client::AuthError;

use crate::connect::certificate;
use crate::error::{CallError, CallFailure};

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
            CallFailure::NotSent(cause) if cause.contains("certificate") => Self::Tls { server, cause },
            CallFailure::NotSent(cause) | CallFailure::Lost(cause) => Self::Unreachable { server, cause },
            CallFailure::TimedOut(limit) => {
                Self::Unreachable { server, cause: format!("no answer within {} s", limit.as_secs()) }
            }
            CallFailure::Answered { status, .. } if status.code >= 500 => Self::NotReady { server, cause: status.message },
            CallFailure::Answered { .. }
            | CallFailure::NoCredentials(_)
            | CallFailure::Fenced(_)
            | CallFailure::Unreadable(_) => Self::Server { server, cause: error.to_string() },
        }
    }
}

/// Why no credentials could be had: nothing was sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LoginError {
    /// The login plugin gave none.
    #[error(transparent)]
    Plugin(#[from] PluginError),
    /// The token file can't be read, or is empty.
    #[error("the token file {path} {fault}")]
    TokenFile {
        /// The file.
        path: String,
        /// What is wrong with it.
        fault: String,
    },
    /// The kubeconfig's `auth-provider` gave none.
    #[error("the kubeconfig's auth-provider failed: {0}")]
    Provider(String),
}

impl LoginError {
    /// What to do about it.
    pub(crate) fn advice(&self) -> String {
        match self {
            Self::Plugin(error) => error.advice(),
            Self::TokenFile { .. } => "write a token into it, then retry".to_owned(),
            Self::Provider(_) => "log in again, then retry".to_owned(),
        }
    }

    /// The one behind another error, if there is one.
    pub(crate) fn behind(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        let mut cause = Some(error);
        while let Some(error) = cause {
            if let Some(login) = error.downcast_ref::<Self>() {
                return Some(login.clone());
            }
            if let Some(auth) = error.downcast_ref::<AuthError>() {
                return Some(Self::Provider(provider_fault(auth)));
            }
            cause = error.source();
        }
        None
    }
}

/// What an `auth-provider` did, without the output of its command.
fn provider_fault(error: &AuthError) -> String {
    match error {
        AuthError::AuthExecRun { out, .. } => format!("its command ended with {}", out.status),
        AuthError::AuthExecParse(_) | AuthError::ParseTokenKey(_) | AuthError::AuthExec(_) | AuthError::AuthExecSerialize(_) => {
            "its command's output can't be used".to_owned()
        }
        AuthError::InvalidBasicAuth(_)
        | AuthError::InvalidBearerToken(_)
        | AuthError::UnrefreshableTokenResponse
        | AuthError::ExecPluginFailed
        | AuthError::MalformedTokenExpirationDate(_)
        | AuthError::AuthExecStart(_)
        | AuthError::ReadTokenFile(..)
        | AuthError::MissingCommand
        | AuthError::Oidc(_)
        | AuthError::ExecMissingClusterInfo
        | AuthError::NoValidNativeRootCA(_) => root_cause(error),
    }
}

/// Why a plugin gave no credentials. Never what it was given, nor what it printed on stdout; of its messages the last one, and only when a
/// command starts, for these errors are recorded nowhere.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PluginError {
    /// The program is not there.
    #[error("the login plugin {program} is not installed")]
    Missing {
        /// The program, as the kubeconfig names it.
        program: String,
        /// What the kubeconfig says about installing it.
        hint: Option<String>,
    },
    /// The program can't be started.
    #[error("the login plugin {program} can't be started: {cause}")]
    NotStarted {
        /// The program.
        program: String,
        /// What the system says.
        cause: ErrorKind,
    },
    /// The program ended with an error.
    #[error("the login plugin {program} failed ({status}){}", message.as_ref().map(|text| format!(": {text}")).unwrap_or_default())]
    Failed {
        /// The program.
        program: String,
        /// How it ended.
        status: ExitStatus,
        /// Its last message, if it was not shown already.
        message: Option<String>,
    },
    /// The program did not end.
    #[error("the login plugin {program} did not end within {} s", UNATTENDED_LIMIT.as_secs())]
    TimedOut {
        /// The program.
        program: String,
    },
    /// The program ended well and gave no usable credentials.
    #[error("the login plugin {program} gave no usable credentials: {fault}")]
    Unusable {
        /// The program.
        program: String,
        /// What is wrong with them.
        fault: &'static str,
    },
}

impl PluginError {
    /// What to do about it.
    pub(crate) fn advice(&self) -> String {
        match self {
            Self::Missing { hint: Some(hint), .. } => hint.clone(),
            Self::Missing { hint: None, .. } => "install it, or choose another context with --context".to_owned(),
            Self::Failed { message: Some(_), .. } => "do what it says, then retry".to_owned(),
            Self::NotStarted { .. } | Self::Failed { message: None, .. } | Self::TimedOut { .. } | Self::Unusable { .. } => {
                "run it by hand to see why, then retry".to_owned()
            }
        }
    }
}

/// How long a plugin may take while nobody is asked: it renews a token over the network, or waits for a person who is not there.
pub(super) const UNATTENDED_LIMIT: Duration = Duration::from_secs(60);

/// Tells a connection that never came about from one that broke: only the former has certainly done nothing.
pub(crate) fn sending_failed(error: &kube::Error) -> CallFailure {
    if let Some(login) = LoginError::behind(error) {
        return CallFailure::NoCredentials(login.to_string());
    }
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        let refused = error
            .downcast_ref::<hyper_util::client::legacy::Error>()
            .is_some_and(hyper_util::client::legacy::Error::is_connect)
            || error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused);
        if refused {
            return CallFailure::NotSent(root_cause(error));
        }
        cause = error.source();
    }
    CallFailure::Lost(root_cause(error))
}

/// The innermost cause is what a person needs: `Connection refused`, `invalid peer certificate`.
pub fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    if let Some(fault) = certificate::fault(error) {
        return fault;
    }
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    let text = cause.to_string();
    // rustls ends one of its messages with an address of its manual.
    text.split(": https://docs.rs/").next().unwrap_or_default().to_owned()
}
