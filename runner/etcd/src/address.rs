//! `etcd://host:2379,host:2379/prefix`

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use crate::error::{EtcdError, EtcdResult};

const SCHEME: &str = "etcd://";
const DEFAULT_PORT: u16 = 2379;

/// The members of an etcd cluster, and the prefix of a journal's keys in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EtcdAddress {
    members: Vec<String>,
    prefix: String,
}

impl EtcdAddress {
    /// Each member as `host:port`.
    pub fn members(&self) -> &[String] {
        &self.members
    }

    /// The prefix, with a leading slash and without a trailing one.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.members.iter().all(|member| {
            let host = host_of(member);
            host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        })
    }
}

/// The host of a `host:port`, without brackets.
pub(crate) fn host_of(member: &str) -> &str {
    let host = member.rsplit_once(':').map_or(member, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

/// Errors never quote the text, since it may contain a password.
impl FromStr for EtcdAddress {
    type Err = EtcdError;

    fn from_str(text: &str) -> EtcdResult<Self> {
        let rest =
            text.strip_prefix(SCHEME).ok_or_else(|| invalid("does not start with etcd://"))?;
        if rest.contains('@') {
            return Err(invalid("contains a login: set ETCDCTL_USER and ETCDCTL_PASSWORD instead"));
        }
        let (members, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = prefix.trim_end_matches('/');
        if prefix.is_empty() {
            return Err(invalid("has no prefix"));
        }
        if !prefix.split('/').all(is_name) {
            return Err(invalid(
                "has a prefix with other than letters, digits, '.', '_' and '-' between slashes",
            ));
        }
        Ok(Self {
            members: members.split(',').map(member).collect::<EtcdResult<_>>()?,
            prefix: format!("/{prefix}"),
        })
    }
}

impl fmt::Display for EtcdAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}{}", self.members.join(","), self.prefix)
    }
}

fn member(text: &str) -> EtcdResult<String> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, port.parse().unwrap_or(0)),
        Some(_) | None => (text, DEFAULT_PORT),
    };
    let is_ipv6 = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .is_some_and(|host| host.parse::<Ipv6Addr>().is_ok());
    if !is_ipv6 && !is_name(host) {
        return Err(invalid("has an invalid host"));
    }
    if port == 0 {
        return Err(invalid("has an invalid port"));
    }
    Ok(format!("{}:{port}", host.to_ascii_lowercase()))
}

fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    !text.is_empty() && text.chars().all(is_allowed)
}

fn invalid(why: &str) -> EtcdError {
    EtcdError::Address(why.to_owned())
}
