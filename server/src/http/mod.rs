//! The HTTP server: listeners, guards, login and routes.

mod connection;
mod credentials;
mod events;
mod guards;
mod listener;
mod login;
mod options;
mod origin;
mod router;
mod session;
mod site;
mod tls;
mod tokens;
mod visit;

pub(crate) use connection::accept;
pub(crate) use credentials::Credentials;
pub(crate) use listener::BoundListener;
pub use options::{DEFAULT_ADDRESS, HttpOptions, ProxyOptions, TlsFiles};
pub(crate) use origin::PublicUrl;
pub(crate) use site::Site;
