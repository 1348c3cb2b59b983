//! The single place that classifies failed API calls.
//!
//! A failed read can be retried. A rejected write had no effect. A write whose response was lost
//! may have taken effect, so it is unknown, never failed.

use std::fmt;
use std::time::Duration;

use kube::core::Status;
use windlass_engine::ActivityError;

/// One call to the API server, for messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiCall {
    /// The RBAC verb: `get`, `patch`.
    pub verb: &'static str,
    /// The API group; empty for the core group.
    pub group: String,
    /// The resource, plural: `machineconfigpools`.
    pub resource: String,
    /// The namespace, for namespaced resources.
    pub namespace: Option<String>,
    /// The object, for calls on one object.
    pub name: Option<String>,
}

impl ApiCall {
    /// Whether the verb is a mutating one.
    pub fn is_write(&self) -> bool {
        !matches!(self.verb, "get" | "list" | "watch")
    }

    /// Whether this is a review of our own name or permissions, or a request for a token, which use
    /// a write verb but store nothing.
    pub(crate) fn stores_nothing(&self) -> bool {
        self.group == "authorization.k8s.io"
            || ["selfsubjectreviews", "serviceaccounts/token"].contains(&self.resource.as_str())
    }

    /// The required permission, in human-readable form.
    pub fn permission(&self) -> String {
        let group = if self.group.is_empty() { String::new() } else { format!(".{}", self.group) };
        let namespace = self
            .namespace
            .as_ref()
            .map_or_default(|namespace| format!(" in namespace {namespace}"));
        format!("{} {}{group}{namespace}", self.verb, self.resource)
    }
}

impl fmt::Display for ApiCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        self.name.iter().try_for_each(|name| write!(f, "/{name}"))?;
        self.namespace.iter().try_for_each(|namespace| write!(f, " in {namespace}"))
    }
}

/// How a call failed.
#[derive(Debug)]
pub enum CallFailure {
    /// The server returned an error.
    Answered {
        status: Box<Status>,
        /// The delay the server requested.
        retry_after: Option<Duration>,
    },
    /// The connection failed; nothing was sent.
    NotSent(String),
    /// The request may have been sent, but no complete response arrived.
    Lost(String),
    TimedOut(Duration),
    /// Credentials were unavailable; nothing was sent.
    NoCredentials(String),
    /// Another process drives the cluster; nothing was sent.
    Fenced(String),
    /// The response could not be read.
    Unreadable(String),
}

#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub struct CallError {
    pub call: Box<ApiCall>,
    pub failure: CallFailure,
}

impl CallError {
    pub fn is_not_found(&self) -> bool {
        self.code() == Some(404)
    }

    /// Whether a precondition failed: the object changed since it was read. A policy's denial can
    /// have the same status code, but reading the object again would not get past it.
    pub fn is_precondition(&self) -> bool {
        if let CallFailure::Answered { status, .. } = &self.failure
            && (is_denial(status) || unknown_fields(status).is_some())
        {
            return false;
        }
        matches!(self.code(), Some(409 | 412))
            || (self.code() == Some(422) && self.call.verb == "patch")
    }

    /// Whether the login has expired.
    pub fn is_unauthorized(&self) -> bool {
        self.code() == Some(401) || matches!(self.failure, CallFailure::NoCredentials(_))
    }

    /// Whether RBAC, an admission plugin or a proxy forbids it.
    pub fn is_forbidden(&self) -> bool {
        self.code() == Some(403)
    }

    /// Whether RBAC forbids it, so that the call's own permission would help.
    pub fn is_permission_missing(&self) -> bool {
        matches!(&self.failure, CallFailure::Answered { status, .. } if is_of_rbac(status))
    }

    /// Whether the server was unreachable, silent, overloaded or broken.
    pub fn is_outage(&self) -> bool {
        use CallFailure::{Lost, NotSent, TimedOut};
        matches!(self.code(), Some(429 | 500..))
            || matches!(self.failure, NotSent(_) | Lost(_) | TimedOut(_))
    }

    fn code(&self) -> Option<u16> {
        match &self.failure {
            CallFailure::Answered { status, .. } => Some(status.code),
            CallFailure::NotSent(_)
            | CallFailure::Lost(_)
            | CallFailure::TimedOut(_)
            | CallFailure::NoCredentials(_)
            | CallFailure::Fenced(_)
            | CallFailure::Unreadable(_) => None,
        }
    }

    fn message(&self) -> String {
        let call = &self.call;
        match &self.failure {
            CallFailure::Answered { status, .. } if status.code == 401 => {
                format!("{call}: the login {LOGIN_ENDED}")
            }
            CallFailure::Answered { status, .. } if is_of_rbac(status) => {
                format!("{call}: permission missing: {}; ask for it, then retry", call.permission())
            }
            CallFailure::Answered { status, .. } => {
                format!("{call}: the server answered {}: {}", status.code, said(status))
            }
            CallFailure::NotSent(cause) => format!("{call}: no connection: {cause}"),
            CallFailure::Lost(cause) => {
                format!("{call}: the connection was lost before the answer: {cause}")
            }
            CallFailure::TimedOut(limit) => {
                format!("{call}: no answer within {} s", limit.as_secs())
            }
            CallFailure::NoCredentials(cause) => {
                format!("{call}: no credentials: {cause}; log in again, then retry")
            }
            CallFailure::Fenced(cause) => format!("{call}: not sent: {cause}"),
            CallFailure::Unreadable(cause) => format!("{call}: unexpected answer: {cause}"),
        }
    }
}

/// The message for an expired login, without its subject.
pub(crate) const LOGIN_ENDED: &str =
    "has ended; run `oc login` for this cluster, the kubeconfig is read again";

/// Whether a webhook or an admission policy refused a request. They choose their own status code,
/// and share 403 with authorization, so only the message tells them apart.
pub(crate) fn is_denial(status: &Status) -> bool {
    let says = |text: &str| status.message.contains(text);
    (says("admission webhook ") && says(" denied the request"))
        || (says("AdmissionPolicy '") && says(" denied request"))
}

/// Whether the server's authorization refused a request. It too has only its words to show that.
pub(crate) fn is_of_rbac(status: &Status) -> bool {
    let reason = status.message.split_once("forbidden: ");
    let names_user = reason.is_some_and(|(_, reason)| reason.starts_with("User \""));
    status.code == 403 && names_user && !is_denial(status)
}

/// The part of a refusal by strict validation that names the fields.
pub(crate) fn unknown_fields(status: &Status) -> Option<&str> {
    let start = status.message.rfind("strict decoding error: ")?;
    matches!(status.code, 400 | 422).then(|| &status.message[start..])
}

/// A `Status` without a message still has a reason.
fn said(status: &Status) -> &str {
    if status.message.is_empty() { &status.reason } else { &status.message }
}

/// Maps a failed call to the attempt's error.
pub fn classify(error: &CallError) -> ActivityError {
    let message = error.to_string();
    let write = error.call.is_write();
    match &error.failure {
        CallFailure::Answered { status, retry_after } => {
            let verdict = if write {
                refused_write(status, *retry_after, message)
            } else {
                refused_read(status, message)
            };
            retry_after.map_or(verdict.clone(), |delay| verdict.retry_after(delay))
        }
        CallFailure::NotSent(_) => ActivityError::transient("unreachable", message),
        CallFailure::NoCredentials(_) => ActivityError::transient("unauthorized", message),
        CallFailure::Fenced(_) => ActivityError::transient(ActivityError::FENCED, message),
        CallFailure::Lost(_) if write => ActivityError::unknown("connection-lost", message),
        CallFailure::TimedOut(_) if write => ActivityError::unknown("timeout", message),
        CallFailure::Lost(_) => ActivityError::transient("connection-lost", message),
        CallFailure::TimedOut(_) => ActivityError::transient("timeout", message),
        // The write took effect but its result is unreadable; the next read will show it.
        CallFailure::Unreadable(_) if write => ActivityError::unknown("unreadable", message),
        CallFailure::Unreadable(_) => ActivityError::permanent("unreadable", message),
    }
}

fn refused_read(status: &Status, message: String) -> ActivityError {
    match status.code {
        401 => ActivityError::transient("unauthorized", message),
        403 => ActivityError::permanent("forbidden", message),
        404 => ActivityError::permanent("not-found", message),
        _ => ActivityError::transient("server-error", message),
    }
}

fn refused_write(status: &Status, retry_after: Option<Duration>, message: String) -> ActivityError {
    match status.code {
        401 => ActivityError::transient("unauthorized", message),
        403 => ActivityError::permanent("forbidden", message),
        404 => ActivityError::permanent("not-found", message),
        408 => ActivityError::unknown("timeout", message),
        409 | 412 => ActivityError::transient("conflict", message),
        429 => ActivityError::transient("too-many-requests", message),
        422 => ActivityError::permanent("invalid", message),
        // The server sends Retry-After when it rejects a request without processing it.
        503 if retry_after.is_some() => ActivityError::transient("unavailable", message),
        400..500 => ActivityError::permanent("refused", message),
        _ => ActivityError::unknown("server-error", message),
    }
}

impl From<CallError> for ActivityError {
    /// Not a blanket policy: the verdict depends on the call and on how it ended, see `classify`.
    fn from(error: CallError) -> Self {
        classify(&error)
    }
}

/// Makes a failed precondition transient: the object changed since it was read, so read it again.
pub fn retry_on_conflict(error: CallError) -> ActivityError {
    if error.is_precondition() {
        return ActivityError::transient(
            "conflict",
            format!("{} changed since it was read: {error}", error.call),
        );
    }
    error.into()
}

#[cfg(test)]
mod tests {
    use windlass_engine::FailureKind::{Permanent, Transient, Unknown};

    use super::*;

    fn call(verb: &'static str) -> ApiCall {
        ApiCall {
            verb,
            group: "machineconfiguration.openshift.io".to_owned(),
            resource: "machineconfigpools".to_owned(),
            namespace: None,
            name: Some("worker".to_owned()),
        }
    }

    fn answered(code: u16, retry_after: Option<u64>) -> CallFailure {
        let status = Status::failure("said the server", "Reason").with_code(code).boxed();
        CallFailure::Answered { status, retry_after: retry_after.map(Duration::from_secs) }
    }

    #[test]
    fn lost_write_response_is_unknown_but_a_rejection_is_not() {
        let check = |verb, failure, kind, code: &str| {
            let verdict = classify(&CallError { call: call(verb).into(), failure });
            assert_eq!((verdict.kind, verdict.code.as_str()), (kind, code), "{}", verdict.message);
            verdict
        };
        check("get", answered(500, None), Transient, "server-error");
        check("get", answered(504, None), Transient, "server-error");
        check("get", answered(403, None), Permanent, "forbidden");
        check("get", CallFailure::Lost("reset".to_owned()), Transient, "connection-lost");
        check("list", CallFailure::TimedOut(Duration::from_secs(30)), Transient, "timeout");
        check("patch", answered(400, None), Permanent, "refused");
        check("patch", answered(401, None), Transient, "unauthorized");
        check("patch", answered(409, None), Transient, "conflict");
        check("patch", answered(422, None), Permanent, "invalid");
        check("patch", answered(500, None), Unknown, "server-error");
        check("patch", answered(503, None), Unknown, "server-error");
        check("patch", answered(504, None), Unknown, "server-error");
        check("patch", CallFailure::Lost("reset".to_owned()), Unknown, "connection-lost");
        check("patch", CallFailure::TimedOut(Duration::from_secs(30)), Unknown, "timeout");
        check("patch", CallFailure::NotSent("refused".to_owned()), Transient, "unreachable");
        check(
            "patch",
            CallFailure::Fenced("cluster c is now driven by ana".to_owned()),
            Transient,
            "fenced",
        );
        let shed = check("patch", answered(503, Some(3)), Transient, "unavailable");
        assert_eq!(shed.retry_after_seconds, Some(3));
        let throttled = check("patch", answered(429, Some(7)), Transient, "too-many-requests");
        assert_eq!(throttled.retry_after_seconds, Some(7));
    }

    #[test]
    fn a_denial_is_no_conflict_whatever_its_code() {
        let policy = "ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no";
        let webhook = r#"admission webhook "freeze" denied the request: no"#;
        for (code, said, expect) in [
            (422, policy, false),
            (422, webhook, false),
            (409, webhook, false),
            (422, "the server rejected our request", true),
            (409, "the object has been modified", true),
        ] {
            let failure = CallFailure::Answered {
                status: Status::failure(said, "").with_code(code).boxed(),
                retry_after: None,
            };
            let call = call("patch").into();
            let error = CallError { call, failure };
            assert_eq!(error.is_precondition(), expect, "{error}");
        }
    }

    fn forbidden(said: &str) -> CallError {
        let failure = CallFailure::Answered {
            status: Status::failure(said, "").with_code(403).boxed(),
            retry_after: None,
        };
        let call = call("patch").into();
        CallError { call, failure }
    }

    #[test]
    fn each_403_that_is_not_of_rbac_is_quoted() {
        for said in [
            r#"admission webhook "freeze" denied the request: not in December"#,
            r#"pools "a" is forbidden: cannot set an ownerRef on a resource you can't delete"#,
            r#"pods "a" is forbidden: exceeded quota: small"#,
            "the gateway allows no changes",
        ] {
            let error = forbidden(said);
            assert!(error.to_string().ends_with(said), "{error}");
            assert!(!error.is_permission_missing());
        }
    }

    #[test]
    fn a_refused_permission_is_named() {
        let error = forbidden(r#"pools "a" is forbidden: User "ana" cannot patch resource"#);
        assert_eq!(
            error.to_string(),
            "patch machineconfigpools/worker: permission missing: patch \
             machineconfigpools.machineconfiguration.openshift.io; ask for it, then retry"
        );
    }
}
