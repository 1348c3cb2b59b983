//! Where the server listens, and who may log in.

use std::net::SocketAddr;
use std::path::PathBuf;

pub const DEFAULT_ADDRESS: &str = "127.0.0.1:8642";

#[derive(Clone, Debug)]
pub struct HttpOptions {
    pub listen: SocketAddr,
    /// The address that people use, if it is not the one listened on.
    pub url: Option<String>,
    /// Replaces the token in the journal directory.
    pub token_file: Option<PathBuf>,
    /// Without it, every login has every role.
    pub roles_file: Option<PathBuf>,
    pub tls: Option<TlsFiles>,
    pub proxy: Option<ProxyOptions>,
}

/// Both in PEM format.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// A second listener, for a proxy that logs people in.
#[derive(Clone, Debug)]
pub struct ProxyOptions {
    /// A loopback address, or the path of a Unix socket.
    pub listen: String,
    /// The header in which the proxy names the user.
    pub header: String,
    /// The header in which it lists the user's groups.
    pub groups_header: Option<String>,
}
