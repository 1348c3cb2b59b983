//! The sockets that the server listens on. They are bound before any run is driven.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use http::HeaderName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use windlass_runner::{Failure, FailureClass};

use super::options::{HttpOptions, ProxyOptions};

/// The owner and its group, to which the proxy belongs.
const SOCKET_MODE: u32 = 0o660;

/// Not tied to a runtime yet.
pub(crate) struct BoundListener {
    socket: BoundSocket,
    arrival: Arrival,
}

/// Where a connection arrived. Each of its requests has this as an extension.
#[derive(Clone, Default)]
pub(super) struct Arrival {
    pub(super) is_encrypted: bool,
    /// Names the user. Set only on the proxy's listener.
    pub(super) user_header: Option<HeaderName>,
    /// Lists that user's groups.
    pub(super) groups_header: Option<HeaderName>,
    /// The server's own address on this connection. A Unix socket has none.
    pub(super) local: Option<IpAddr>,
}

enum BoundSocket {
    Tcp(std::net::TcpListener, SocketAddr),
    Unix(std::os::unix::net::UnixListener, PathBuf),
}

pub(super) enum ListeningSocket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

impl BoundListener {
    /// The listener for tokens, and the address that it got.
    pub(crate) fn main(options: &HttpOptions) -> Result<(Self, SocketAddr), Failure> {
        if options.tls.is_none() && !options.listen.ip().to_canonical().is_loopback() {
            return Err(Failure::usage(
                format!("{} can be reached from other machines, so it needs TLS", options.listen),
                "add --tls-cert FILE --tls-key FILE, or listen on 127.0.0.1",
            ));
        }
        let (socket, address) = bind_tcp(options.listen, "--listen")?;
        let arrival = Arrival { is_encrypted: options.tls.is_some(), ..Arrival::default() };
        Ok((Self { socket, arrival }, address))
    }

    pub(crate) fn for_proxy(options: &ProxyOptions) -> Result<Self, Failure> {
        let listen = &options.listen;
        let header = header_name(&options.header, "--proxy-header X-Forwarded-User")?;
        let groups_header = options
            .groups_header
            .as_deref()
            .map(|name| header_name(name, "--proxy-groups-header X-Forwarded-Groups"))
            .transpose()?;
        let socket = match listen.parse::<SocketAddr>() {
            Ok(address) if address.ip().to_canonical().is_loopback() => {
                bind_tcp(address, "--proxy-listen")?.0
            }
            Err(_) if listen.contains('/') => bind_unix(Path::new(listen))
                .map_err(|error| cannot_listen(listen, "--proxy-listen", &error))?,
            Ok(_) | Err(_) => {
                return Err(Failure::usage(
                    format!("{listen} is neither a loopback address nor the path of a socket"),
                    "use one that only the proxy can reach, as in 127.0.0.1:8643 or ./proxy.sock",
                ));
            }
        };
        let arrival = Arrival { user_header: Some(header), groups_header, ..Arrival::default() };
        Ok(Self { socket, arrival })
    }

    pub(super) fn arrival(&self, local: Option<IpAddr>) -> Arrival {
        Arrival { local, ..self.arrival.clone() }
    }

    pub(crate) fn address(&self) -> String {
        match &self.socket {
            BoundSocket::Tcp(_, address) => address.to_string(),
            BoundSocket::Unix(_, path) => path.display().to_string(),
        }
    }

    /// Registers the socket with the current runtime.
    pub(super) fn listen(&self) -> Result<ListeningSocket, Failure> {
        let register = || match &self.socket {
            BoundSocket::Tcp(socket, _) => {
                socket.set_nonblocking(true)?;
                TcpListener::from_std(socket.try_clone()?).map(ListeningSocket::Tcp)
            }
            BoundSocket::Unix(socket, _) => {
                socket.set_nonblocking(true)?;
                UnixListener::from_std(socket.try_clone()?).map(ListeningSocket::Unix)
            }
        };
        register().map_err(|error| cannot_listen(&self.address(), "--listen", &error))
    }
}

impl Drop for BoundListener {
    fn drop(&mut self) {
        if let BoundSocket::Unix(_, path) = &self.socket {
            // The next start replaces a socket that is left behind.
            let _ = std::fs::remove_file(path);
        }
    }
}

impl ListeningSocket {
    /// A connection, and the address at which it arrived.
    pub(super) async fn accept(&self) -> io::Result<(Box<dyn ByteStream>, Option<IpAddr>)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, _) = listener.accept().await?;
                stream.set_nodelay(true)?;
                let local = stream.local_addr()?.ip().to_canonical();
                Ok((Box::new(stream), Some(local)))
            }
            Self::Unix(listener) => Ok((Box::new(listener.accept().await?.0), None)),
        }
    }
}

fn header_name(name: &str, example: &str) -> Result<HeaderName, Failure> {
    HeaderName::try_from(name).map_err(|_| {
        Failure::usage(
            format!("{name:?} is not the name of a header"),
            format!("write it as in: {example}"),
        )
    })
}

fn bind_tcp(address: SocketAddr, option: &str) -> Result<(BoundSocket, SocketAddr), Failure> {
    let failed = |error| cannot_listen(&address.to_string(), option, &error);
    let socket = std::net::TcpListener::bind(address).map_err(failed)?;
    let bound = socket.local_addr().map_err(failed)?;
    Ok((BoundSocket::Tcp(socket, bound), bound))
}

fn bind_unix(path: &Path) -> io::Result<BoundSocket> {
    let is_socket = path.symlink_metadata().is_ok_and(|found| found.file_type().is_socket());
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if is_socket && std::os::unix::net::UnixStream::connect(path).is_err_and(is_refused) {
        std::fs::remove_file(path)?;
    }
    let socket = std::os::unix::net::UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(SOCKET_MODE))?;
    Ok(BoundSocket::Unix(socket, path.to_owned()))
}

fn cannot_listen(address: &str, option: &str, error: &io::Error) -> Failure {
    let message = format!("can't listen on {address}: {error}");
    if error.kind() == io::ErrorKind::AddrInUse {
        let next = format!("stop what listens there, or choose another address with {option}");
        return Failure::new(FailureClass::Busy, message, next);
    }
    Failure::usage(message, format!("choose another address with {option}"))
}
