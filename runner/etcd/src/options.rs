//! Certificates, login and limits.

use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;

use crate::error::{ErrorText, EtcdError, EtcdResult};

/// How to reach etcd. The default is plain HTTP without a login.
#[derive(Clone, Debug)]
pub struct EtcdOptions {
    /// How long readers and commands keep trying. The default outlasts several elections.
    pub time_limit: Duration,
    /// How long claims outlive their worker. It is renewed after a third of this.
    pub lease: Duration,
    pub(crate) tls: Option<EtcdTls>,
    pub(crate) login: Option<EtcdLogin>,
}

#[derive(Clone, Debug)]
pub(crate) struct EtcdTls {
    /// The system's authorities, if `None`.
    pub(crate) authorities: Option<PathBuf>,
    /// The certificate and its key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    pub(crate) skips_verification: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct EtcdLogin {
    pub(crate) user: String,
    pub(crate) password: SecretString,
}

impl Default for EtcdOptions {
    fn default() -> Self {
        Self {
            time_limit: Duration::from_secs(10),
            lease: Duration::from_secs(15),
            tls: None,
            login: None,
        }
    }
}

impl EtcdOptions {
    /// Reads the `ETCDCTL_*` variables of this process.
    pub fn from_env() -> EtcdResult<Self> {
        Self::from_variables(&|name| std::env::var(name).ok())
    }

    /// Reads `ETCDCTL_CACERT`, `_CERT`, `_KEY`, `_USER`, `_PASSWORD`, `_INSECURE_TRANSPORT` and
    /// `_INSECURE_SKIP_TLS_VERIFY`, with the meaning that etcdctl gives them.
    pub fn from_variables(lookup: &dyn Fn(&str) -> Option<String>) -> EtcdResult<Self> {
        let get = |name: &str| lookup(&format!("ETCDCTL_{name}")).filter(|text| !text.is_empty());
        let switch = |name: &str| get(name).map(|text| boolean(name, &text)).transpose();
        let identity = match (get("CERT"), get("KEY")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => return Err(invalid("set both ETCDCTL_CERT and ETCDCTL_KEY, or neither")),
        };
        let tls = EtcdTls {
            authorities: get("CACERT").map(PathBuf::from),
            identity,
            skips_verification: switch("INSECURE_SKIP_TLS_VERIFY")?.unwrap_or(false),
        };
        let uses_tls = switch("INSECURE_TRANSPORT")? == Some(false)
            || tls.authorities.is_some()
            || tls.identity.is_some()
            || tls.skips_verification;
        Ok(Self {
            tls: uses_tls.then_some(tls),
            login: get("USER").map(|user| login(&user, get("PASSWORD").as_deref())).transpose()?,
            ..Self::default()
        })
    }
}

fn login(user: &str, password: Option<&str>) -> EtcdResult<EtcdLogin> {
    let (user, password) = password
        .map(|password| (user, password))
        .or_else(|| user.split_once(':'))
        .ok_or_else(|| {
            EtcdError::Settings(ErrorText::advised(
                "ETCDCTL_USER has no password",
                "set ETCDCTL_PASSWORD",
            ))
        })?;
    Ok(EtcdLogin { user: user.to_owned(), password: password.into() })
}

/// Accepts what Go's `strconv.ParseBool` does.
fn boolean(name: &str, text: &str) -> EtcdResult<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(invalid(&format!("set ETCDCTL_{name} to true or false"))),
    }
}

fn invalid(why: &str) -> EtcdError {
    EtcdError::Settings(ErrorText::new(why))
}
