//! The HTTP server: listeners, guards, login and routes.

mod connection;
mod credentials;
mod events;
mod listener;
mod login;
mod options;
mod origin;
mod router;
mod site;
mod tls;
mod tokens;

pub(crate) use connection::accept;
pub(crate) use credentials::Credentials;
pub(crate) use listener::BoundListener;
pub use options::{DEFAULT_ADDRESS, HttpOptions, ProxyOptions, TlsFiles};
pub(crate) use origin::PublicUrl;
pub(crate) use site::Site;
