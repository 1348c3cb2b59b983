//! What a failed attempt says about its effect.

use http::StatusCode;

use super::wire::{GatewayFault, GatewayLine};
use crate::error::{ErrorText, EtcdError};

/// The longest text of a server that is repeated in an error.
const MAX_QUOTED_CHARS: usize = 200;

pub(super) enum GatewayFailure {
    /// The call did not reach etcd.
    NotSent(String),
    /// The call may have taken effect, or may still.
    Unknown(String),
    /// It did nothing, and may succeed after a new login.
    LoggedOut,
    /// It did nothing. etcd 3.4 also says this if a transaction has no token.
    Forbidden,
    /// Repeating it would not help.
    Final(EtcdError),
}

impl GatewayFailure {
    pub(super) fn of_reply(status: StatusCode, body: &[u8]) -> Self {
        let fault = serde_json::from_slice(body).ok().or_else(|| {
            let line: GatewayLine = serde_json::from_slice(body).ok()?;
            line.error
        });
        if let Some(fault) = fault {
            return Self::of_fault(&fault);
        }
        let text = quoted(&String::from_utf8_lossy(body));
        if text.contains("CommonName") {
            return refused(ErrorText::advised(
                "with authentication enabled, its JSON gateway accepts no client certificate that \
                 has a common name",
                "use one without, and set ETCDCTL_USER and ETCDCTL_PASSWORD",
            ));
        }
        match status {
            StatusCode::NOT_FOUND => Self::NotSent(
                "this port has no JSON gateway: start etcd with --enable-grpc-gateway, and use \
                 the port of --listen-client-http-urls if that is set"
                    .to_owned(),
            ),
            StatusCode::MISDIRECTED_REQUEST => refused(ErrorText::advised(
                "it does not accept this host name",
                "add it to etcd's --host-whitelist",
            )),
            StatusCode::BAD_REQUEST => Self::NotSent(format!("HTTP {status}: {text}")),
            _ => Self::Unknown(format!("HTTP {status}: {text}")),
        }
    }

    /// The texts are those of `api/v3rpc/rpctypes/error.go`.
    pub(super) fn of_fault(fault: &GatewayFault) -> Self {
        const INVALID_ARGUMENT: u32 = 3;
        const PERMISSION_DENIED: u32 = 7;
        const UNAUTHENTICATED: u32 = 16;
        let text = quoted(&fault.message);
        let says = |phrase: &str| fault.message.contains(phrase);
        match fault.code {
            _ if says("database space exceeded") => Self::Final(EtcdError::NoSpace),
            _ if says("has been compacted") => Self::Final(EtcdError::Compacted),
            _ if says("lease not found") => Self::Final(EtcdError::LeaseGone),
            _ if says("user name is empty") || says("revision of auth store is old") => {
                Self::LoggedOut
            }
            _ if says("authentication failed") => refused(ErrorText::advised(
                "wrong user or password",
                "check ETCDCTL_USER and ETCDCTL_PASSWORD",
            )),
            _ if says("authentication is not enabled") => refused(ErrorText::new(text)),
            _ if says("too large") || says("larger than max") || says("too many operations") => {
                let advice =
                    "--max-request-bytes and --max-txn-ops must not be below their defaults";
                refused(ErrorText::advised(text, advice))
            }
            UNAUTHENTICATED => Self::LoggedOut,
            PERMISSION_DENIED => Self::Forbidden,
            INVALID_ARGUMENT => refused(ErrorText::new(text)),
            _ if says("connection") || says("certificate") => Self::Unknown(format!(
                "{text}; with --client-cert-auth, etcd's own certificate needs the usage \
                 clientAuth too, because its JSON gateway connects to it as a client"
            )),
            _ => Self::Unknown(text),
        }
    }
}

fn refused(why: ErrorText) -> GatewayFailure {
    GatewayFailure::Final(EtcdError::Refused(why))
}

pub(super) fn quoted(text: &str) -> String {
    let printable = text.trim().chars().filter(|c| !c.is_control());
    printable.take(MAX_QUOTED_CHARS).collect()
}
