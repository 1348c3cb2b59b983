//! Why a cluster cannot be reached or logged in to.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use kube::client::AuthError;
use windlass_input::InputError;

use crate::connect::certificate;
use crate::error::{CallError, CallFailure};

/// Why a cluster cannot be used. Each message includes a remedy.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// There is no kubeconfig, or it cannot be read.
    #[error("kubeconfig {} cannot be read: {cause}; name another one with --kubeconfig", path.display())]
    NoKubeconfig { path: PathBuf, cause: String },
    /// The kubeconfig is invalid.
    #[error("the kubeconfig is not usable: {cause}; check it with `oc config view`")]
    BadKubeconfig { cause: String },
    /// The file is not a kubeconfig.
    #[error("the kubeconfig is not usable: {}; {}", error.of_file(path), error.advice)]
    MalformedKubeconfig { path: PathBuf, error: InputError },
    /// No context was named and none is current.
    #[error("the kubeconfig has no current context; {}", choices(there))]
    NoContext {
        /// Available contexts.
        there: Vec<String>,
    },
    #[error("the kubeconfig has no context {name:?}; {}", choices(there))]
    UnknownContext {
        name: String,
        /// Available contexts.
        there: Vec<String>,
    },
    #[error(
        "the API server {server} cannot be reached: {cause}; check the address, the network and \
         the proxy, then retry"
    )]
    Unreachable { server: String, cause: String },
    /// The server is starting, or its etcd has no quorum.
    #[error("the API server {server} is not ready: {cause}; wait a minute, then retry")]
    NotReady { server: String, cause: String },
    /// The server's certificate is not trusted.
    #[error("the API server {server} is not trusted: {cause}; {advice}", advice = certificate::advice(cause))]
    Tls { server: String, cause: String },
    /// The kubeconfig's login plugin returned no credentials.
    #[error("{0}; {advice}", advice = .0.advice())]
    NoCredentials(LoginError),
    /// The login is not accepted.
    #[error("the login at {server} has ended; run `oc login {server}`, then retry")]
    LoginEnded { server: String },
    /// A permission is missing.
    #[error("permission missing at {server}: {permission}; ask for it, then retry")]
    Forbidden { server: String, permission: String },
    /// The server has neither a ClusterVersion nor a `kube-system` namespace.
    #[error(
        "{server} has no cluster id: its namespace kube-system is missing; choose another context \
         with --context"
    )]
    Nameless { server: String },
    /// The server has no ClusterVersion.
    #[error(
        "{server} is not an OpenShift cluster: it has no ClusterVersion; choose another context \
         with --context"
    )]
    NotOpenShift { server: String },
    /// The run belongs to another cluster.
    #[error(
        "this run belongs to cluster {expected}, but the kubeconfig leads to cluster {found}; \
         choose the run's cluster with --context"
    )]
    OtherCluster {
        /// The id that the run is bound to.
        expected: String,
        found: String,
    },
    #[error("the hub has no usable login for {cluster}: {cause}; check it on the hub, then retry")]
    NoHubLogin { cluster: String, cause: String },
    #[error("the API server {server} gave no usable answer: {cause}; retry")]
    Server { server: String, cause: String },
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
        if error.is_permission_missing() {
            return Self::Forbidden { server, permission: error.call.permission() };
        }
        if error.is_unauthorized() {
            return Self::LoginEnded { server };
        }
        match error.failure {
            CallFailure::NotSent(cause) if cause.contains("certificate") => {
                Self::Tls { server, cause }
            }
            CallFailure::NotSent(cause) | CallFailure::Lost(cause) => {
                Self::Unreachable { server, cause }
            }
            CallFailure::TimedOut(limit) => Self::Unreachable {
                server,
                cause: format!("no answer within {} s", limit.as_secs()),
            },
            CallFailure::Answered { status, .. } if status.code >= 500 => {
                Self::NotReady { server, cause: status.message }
            }
            CallFailure::Answered { .. }
            | CallFailure::NoCredentials(_)
            | CallFailure::Fenced(_)
            | CallFailure::Unreadable(_) => Self::Server { server, cause: error.to_string() },
        }
    }
}

/// Credentials could not be obtained, so nothing was sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LoginError {
    #[error(transparent)]
    Plugin(#[from] PluginError),
    /// The token file can't be read, or is empty.
    #[error("the token file {path} {fault}")]
    TokenFile { path: String, fault: String },
    /// The kubeconfig's `auth-provider` failed.
    #[error("the kubeconfig's auth-provider failed: {0}")]
    Provider(String),
}

impl LoginError {
    pub(crate) fn advice(&self) -> String {
        match self {
            Self::Plugin(error) => error.advice(),
            Self::TokenFile { .. } => "write a token into it, then retry".to_owned(),
            Self::Provider(_) => "log in again, then retry".to_owned(),
        }
    }

    /// Finds a login error in an error's source chain.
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

/// Describes an `auth-provider` failure without its command's output.
fn provider_fault(error: &AuthError) -> String {
    match error {
        AuthError::AuthExecRun { out, .. } => format!("its command ended with {}", out.status),
        AuthError::AuthExecParse(_)
        | AuthError::ParseTokenKey(_)
        | AuthError::AuthExec(_)
        | AuthError::AuthExecSerialize(_) => "its command's output can't be used".to_owned(),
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

/// Why a plugin returned no credentials. Never includes its input or stdout. Its last message is
/// included only at command startup, where errors are not recorded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PluginError {
    #[error("the login plugin {program} is not installed")]
    Missing {
        /// As written in the kubeconfig.
        program: String,
        /// The kubeconfig's install hint.
        hint: Option<String>,
    },
    #[error("the login plugin {program} can't be started: {cause}")]
    NotStarted { program: String, cause: ErrorKind },
    /// The program exited with an error.
    #[error("the login plugin {program} failed ({status}){}", message.as_ref().map_or_default(|text| format!(": {text}")))]
    Failed {
        program: String,
        status: ExitStatus,
        /// Its last message, if it was not shown already.
        message: Option<String>,
    },
    #[error("the login plugin {program} did not end within {} s, so it probably waits for a sign-in", UNATTENDED_LIMIT.as_secs())]
    TimedOut { program: String },
    /// The program succeeded but returned no usable credentials.
    #[error("the login plugin {program} gave no usable credentials: {fault}")]
    Unusable { program: String, fault: &'static str },
}

impl PluginError {
    pub(crate) fn advice(&self) -> String {
        match self {
            Self::Missing { hint: Some(hint), .. } => hint.clone(),
            Self::Missing { hint: None, .. } => {
                "install it, or choose another context with --context".to_owned()
            }
            Self::Failed { message: Some(_), .. } => "do what it says, then retry".to_owned(),
            Self::NotStarted { .. }
            | Self::Failed { message: None, .. }
            | Self::TimedOut { .. }
            | Self::Unusable { .. } => "run it by hand to see why, then retry".to_owned(),
        }
    }
}

/// Timeout for an unattended plugin: it is either refreshing a token or waiting for input that will
/// never come. It runs inside a call, which must not time out first: that would be an outage.
pub(super) const UNATTENDED_LIMIT: Duration = Duration::from_secs(15);

/// Distinguishes a failed connect from a broken connection; only the former is certain to have had
/// no effect.
pub(crate) fn sending_failed(error: &kube::Error) -> CallFailure {
    if let Some(login) = LoginError::behind(error) {
        return CallFailure::NoCredentials(login.to_string());
    }
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        let refused = error
            .downcast_ref::<hyper_util::client::legacy::Error>()
            .is_some_and(hyper_util::client::legacy::Error::is_connect)
            || error
                .downcast_ref::<std::io::Error>()
                .is_some_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused);
        if refused {
            return CallFailure::NotSent(root_cause(error));
        }
        cause = error.source();
    }
    CallFailure::Lost(root_cause(error))
}

/// The innermost cause is the useful one: `Connection refused`, `invalid peer certificate`.
pub fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    if let Some(fault) = certificate::fault(error) {
        return fault;
    }
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    let text = cause.to_string();
    // rustls appends a documentation URL to one of its messages.
    text.split(": https://docs.rs/").next().unwrap_or_default().to_owned()
}
