//! `pods/exec` over a WebSocket, in the channel protocols `v5.channel.k8s.io` and
//! `v4.channel.k8s.io`.

use std::sync::Arc;

use futures::SinkExt as _;
use futures::StreamExt as _;
use http::request::Parts;
use http::{HeaderValue, Request, Response, header};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::body::SimBody;
use super::query::QueryParams;
use super::reply::Reply;
use super::request::{RequestedResource, header_text};
use crate::containers::{Containers, Output};
use crate::store::resources::{NODES, PODS};
use crate::store::{ApiError, Store};
use crate::world::json::{node_ready, text};
use crate::world::nodes::address_of;

const PROTOCOLS: [&str; 2] = ["v5.channel.k8s.io", "v4.channel.k8s.io"];

const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;

/// Bytes per message, as kubelets send them.
pub(super) const CHUNK_BYTES: usize = 32 << 10;

/// A client's exec request.
pub(super) struct ExecSession {
    pod: Arc<Value>,
    container: String,
    words: Vec<String>,
    protocol: &'static str,
    accept_key: String,
}

/// Whether this is a protocol upgrade request.
pub(super) fn is_upgrade(parts: &Parts) -> bool {
    header_text(&parts.headers, header::UPGRADE).eq_ignore_ascii_case("websocket")
}

/// The command and its arguments.
pub(super) fn words(parts: &Parts) -> Vec<String> {
    QueryParams::parse(parts.uri.query())
        .all("command")
        .map(str::to_owned)
        .collect()
}

/// Fails if the node is not ready.
fn dial_kubelet(store: &Store, node: &str) -> Result<(), ApiError> {
    if let Some(silent) = store
        .get(&NODES, None, node)
        .filter(|node| !node_ready(node))
    {
        let dialled = format!(
            "error dialing backend: dial tcp {}:10250: connect: no route to host",
            address_of(&silent)
        );
        return Err(ApiError::new(500, "InternalError", dialled));
    }
    Ok(())
}

impl ExecSession {
    /// Parses the request, rejecting what a kubelet would.
    pub(super) fn parse(
        parts: &Parts,
        target: &RequestedResource,
        store: &Store,
    ) -> Result<Self, ApiError> {
        let name = target.name()?;
        let pod = store
            .get(&PODS, target.ns(), name)
            .ok_or_else(|| ApiError::not_found(&PODS, name))?;
        let query = QueryParams::parse(parts.uri.query());
        let bad = |message: &str| ApiError::new(400, "BadRequest", message);
        if !is_upgrade(parts) {
            return Err(bad("Upgrade request required"));
        }
        let offered = header_text(&parts.headers, header::SEC_WEBSOCKET_PROTOCOL);
        let is_offered = |known: &&&str| offered.split(',').any(|one| one.trim() == **known);
        let protocol = PROTOCOLS
            .iter()
            .find(is_offered)
            .copied()
            .ok_or_else(|| bad("no subprotocol that both sides support"))?;
        let words = words(parts);
        if words.is_empty() {
            return Err(bad("you must specify at least 1 command for the container"));
        }
        let containers = pod["spec"]["containers"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let named = |wanted: &str| {
            containers
                .iter()
                .any(|container| container["name"] == wanted)
        };
        let container = match query.get("container") {
            Some(wanted) if named(wanted) => wanted.to_owned(),
            Some(wanted) => {
                return Err(bad(&format!(
                    "container {wanted} is not valid for pod {name}"
                )));
            }
            None => containers
                .first()
                .and_then(|first| first["name"].as_str())
                .unwrap_or_default()
                .to_owned(),
        };
        if pod["status"]["phase"] != "Running"
            || pod["spec"]["nodeName"].as_str().is_none_or(str::is_empty)
        {
            return Err(ApiError::new(
                500,
                "InternalError",
                format!("unable to upgrade connection: container not found (\"{container}\")"),
            ));
        }
        dial_kubelet(store, text(&pod, "/spec/nodeName"))?;
        let accept_key =
            derive_accept_key(header_text(&parts.headers, header::SEC_WEBSOCKET_KEY).as_bytes());
        Ok(Self {
            pod,
            container,
            words,
            protocol,
            accept_key,
        })
    }

    /// Runs it and discards the response.
    pub(super) async fn run_detached(self, containers: &dyn Containers) {
        containers.exec(self.pod, self.container, self.words).await;
    }

    /// Upgrades the connection, runs the command and sends its result.
    pub(super) fn serve(self, parts: Parts, containers: Arc<dyn Containers>) -> Reply {
        let mut request = Request::from_parts(parts, ());
        let upgrade = hyper::upgrade::on(&mut request);
        let mut reply = Response::new(SimBody::whole(""));
        *reply.status_mut() = http::StatusCode::SWITCHING_PROTOCOLS;
        let headers = reply.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(
            header::SEC_WEBSOCKET_PROTOCOL,
            HeaderValue::from_static(self.protocol),
        );
        if let Ok(key) = HeaderValue::from_str(&self.accept_key) {
            headers.insert(header::SEC_WEBSOCKET_ACCEPT, key);
        }
        tokio::spawn(async move {
            let output =
                tokio::spawn(containers.exec(self.pod, self.container.clone(), self.words));
            match upgrade.await {
                Ok(upgraded) => {
                    let mut socket = WebSocketStream::from_raw_socket(
                        TokioIo::new(upgraded),
                        Role::Server,
                        None,
                    )
                    .await;
                    let output = output.await.ok().flatten();
                    let output = output.unwrap_or_else(|| {
                        Output::failed(
                            126,
                            format!(
                                "the simulated container {} does not support this command\n",
                                self.container
                            ),
                        )
                    });
                    if let Err(error) = send_output(&mut socket, &output).await {
                        tracing::debug!(%error, "failed to send the result of a command");
                    }
                }
                Err(error) => tracing::debug!(%error, "failed to upgrade a connection"),
            }
        });
        reply
    }
}

async fn send_output<S>(
    socket: &mut WebSocketStream<S>,
    output: &Output,
) -> Result<(), tokio_tungstenite::tungstenite::Error>
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    for (channel, bytes) in [(STDOUT, &output.stdout), (STDERR, &output.stderr)] {
        for piece in bytes.chunks(CHUNK_BYTES) {
            socket.feed(message(channel, piece)).await?;
        }
    }
    socket
        .feed(message(STATUS, status(output.code).to_string().as_bytes()))
        .await?;
    socket.close(None).await?;
    // Discard messages until the peer closes too.
    while let Some(Ok(_)) = socket.next().await {}
    Ok(())
}

fn message(channel: u8, bytes: &[u8]) -> Message {
    Message::binary([&[channel], bytes].concat())
}

fn status(code: i32) -> Value {
    if code == 0 {
        return json!({ "metadata": {}, "status": "Success" });
    }
    json!({
        "metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
        "message": format!("command terminated with non-zero exit code: exit status {code}"),
        "details": { "causes": [{ "reason": "ExitCode", "message": code.to_string() }] },
    })
}
