//! etcd's JSON gateway, over HTTP/1.1.

mod client;
mod failure;
mod stream;
mod transport;
mod wire;

pub(crate) use client::GatewayClient;
