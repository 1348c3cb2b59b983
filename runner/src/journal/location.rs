//! Where a journal is: in a directory, or in etcd.

use std::ffi::OsStr;
use std::fmt;
use std::path::PathBuf;

use windlass_cluster::xdg::state_home;
use windlass_etcd::{EtcdAddress, EtcdOptions};

use crate::failure::Failure;

/// The form of an address, for advice.
const FORM: &str = "etcd://HOST:2379,HOST:2379/PREFIX";

#[derive(Clone)]
pub enum JournalLocation {
    Folder(PathBuf),
    Etcd(EtcdLocation),
}

#[derive(Clone)]
pub struct EtcdLocation {
    pub address: EtcdAddress,
    /// `None` reads the `ETCDCTL_*` variables at the first use.
    pub options: Option<Box<EtcdOptions>>,
    /// For this machine's own files: the signing key, the server's token, copies from clusters.
    /// `None` without a home directory.
    pub local_dir: Option<PathBuf>,
}

impl JournalLocation {
    /// Reads the value of `--journal`. A mistyped address is refused, not taken for a directory.
    pub fn parse(text: &OsStr) -> Result<Self, Failure> {
        let written = text.to_string_lossy();
        if written.starts_with("etcd://") {
            let address: EtcdAddress = written.parse()?;
            return Ok(Self::Etcd(EtcdLocation {
                local_dir: local_dir(&address),
                options: None,
                address,
            }));
        }
        match mistaken_scheme(&written) {
            // The rest may hold a password.
            Some(scheme) => Err(Failure::usage(
                format!("a journal that starts with {scheme} is neither a directory nor in etcd"),
                format!("write it as {FORM}; for a directory of that name, put ./ before it"),
            )),
            None => Ok(Self::Folder(text.into())),
        }
    }

    /// `windlass` under the XDG state directory; `None` without a home directory.
    pub fn standard() -> Option<Self> {
        state_home().map(|state| Self::Folder(state.join("windlass")))
    }
}

impl fmt::Display for JournalLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(dir) => dir.display().fmt(formatter),
            Self::Etcd(etcd) => etcd.address.fmt(formatter),
        }
    }
}

/// The start of a text that was meant as an address.
fn mistaken_scheme(text: &str) -> Option<&str> {
    let (word, rest) = text.split_at(text.find([':', '/'])?);
    let is_word = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '+');
    let separators: &[&str] =
        if word.eq_ignore_ascii_case("etcd") { &["://", ":/", ":", "//"] } else { &["://"] };
    let separator = separators.iter().find(|start| rest.starts_with(**start))?;
    is_word.then(|| &text[..word.len() + separator.len()])
}

/// Named after the prefix alone, so that it outlives a change of members.
fn local_dir(address: &EtcdAddress) -> Option<PathBuf> {
    let name = address.prefix().trim_start_matches('/').replace('%', "%25");
    let name = name.replace('/', "%2F").replace('.', "%2E");
    state_home().map(|state| state.join("windlass-etcd").join(name))
}
