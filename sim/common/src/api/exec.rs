//! `pods/exec` over a WebSocket, in the channel protocols `v5.channel.k8s.io` and
//! `v4.channel.k8s.io`.
//!
//! For version 5 the API server accepts the connection before it dials the kubelet. A client learns
//! of a dead node only from the status channel, where an exit code would be. If the node dies under
//! a command, no status comes at all.

use std::sync::Arc;

use futures::SinkExt as _;
use futures::StreamExt as _;
use http::request::Parts;
use http::{HeaderValue, Request, Response, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role};

use super::body::ResponseBody;
use super::dial::FailedDial;
use super::query::QueryParams;
use super::reply::Reply;
use super::request::{RequestedResource, header_text};
use crate::containers::{Containers, Output};
use crate::store::resources::PODS;
use crate::store::{ApiError, Store};
use crate::world::json::{name, namespace, text};

const PROTOCOLS: [&str; 2] = ["v5.channel.k8s.io", "v4.channel.k8s.io"];

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
/// Closes the channel named in the next byte. Version 4 has no such message.
const CLOSE: u8 = 255;

/// Bytes per message, as kubelets send them.
pub(super) const CHUNK_BYTES: usize = 32 << 10;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// A client's exec request.
pub(super) struct ExecSession {
    pod: Arc<Value>,
    container: String,
    words: Vec<String>,
    /// Bytes of standard input to wait for.
    input_limit: u64,
    protocol: &'static str,
    accept_key: String,
    store: Store,
    failed_dial: Option<FailedDial>,
}

/// Whether this is a protocol upgrade request.
pub(super) fn is_upgrade(parts: &Parts) -> bool {
    header_text(&parts.headers, header::UPGRADE).eq_ignore_ascii_case("websocket")
}

/// The command and its arguments.
pub(super) fn words(parts: &Parts) -> Vec<String> {
    QueryParams::parse(parts.uri.query()).all("command").map(str::to_owned).collect()
}

/// The requested container, or else the pod's first.
fn container_of(pod: &Value, wanted: Option<&str>) -> Result<String, String> {
    let Some(wanted) = wanted else {
        return Ok(text(pod, "/spec/containers/0/name").to_owned());
    };
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    if containers.any(|container| container["name"] == wanted) {
        Ok(wanted.to_owned())
    } else {
        let pod = text(pod, "/metadata/name");
        Err(format!("container {wanted} is not valid for pod {pod}"))
    }
}

impl ExecSession {
    /// Parses the request, rejecting what a kubelet would.
    pub(super) fn parse(
        parts: &Parts,
        target: &RequestedResource,
        store: &Store,
        runtime: &dyn Containers,
    ) -> Result<Self, ApiError> {
        let name = target.name()?;
        let pod =
            store.get(&PODS, target.ns(), name).ok_or_else(|| ApiError::not_found(&PODS, name))?;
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
        let container = container_of(&pod, query.get("container")).map_err(|why| bad(&why))?;
        let node = text(&pod, "/spec/nodeName");
        let failed_dial = FailedDial::to(store, node);
        if let Some(failed) = &failed_dial {
            if protocol != PROTOCOLS[0] {
                let message = format!("error dialing backend: {}", failed.describe());
                return Err(ApiError::new(500, "InternalError", message));
            }
        } else if pod["status"]["phase"] != "Running"
            || node.is_empty()
            || !runtime.is_running(&pod, &container)
        {
            return Err(ApiError::new(
                500,
                "InternalError",
                format!("unable to upgrade connection: container not found (\"{container}\")"),
            ));
        }
        let accept_key =
            derive_accept_key(header_text(&parts.headers, header::SEC_WEBSOCKET_KEY).as_bytes());
        let input_limit = match query.get("stdin") {
            Some("true" | "1") => runtime.input_limit(&words),
            _ => 0,
        };
        Ok(Self {
            pod,
            container,
            words,
            input_limit,
            protocol,
            accept_key,
            store: store.clone(),
            failed_dial,
        })
    }

    pub(super) fn reaches_kubelet(&self) -> bool {
        self.failed_dial.is_none()
    }

    fn has_lost_node(&self) -> bool {
        let node = text(&self.pod, "/spec/nodeName");
        self.store.reach.is_host_down(node)
    }

    /// The status that reports a kubelet out of reach.
    fn dial_status(&self, failed: &FailedDial) -> Value {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(self.words.iter().map(|word| ("command", word)));
        let message = format!(
            "Internal error occurred: error sending request: Post \"https://{}/exec/{}/{}/{}?{}\
             &error=1&output=1\": {}",
            failed.address,
            namespace(&self.pod),
            name(&self.pod),
            self.container,
            query.finish(),
            failed.describe()
        );
        ApiError::new(500, "InternalError", message).to_status()
    }

    /// Runs it and discards the response.
    pub(super) async fn run_detached(self, containers: &dyn Containers) {
        if self.reaches_kubelet() {
            containers.exec(self.pod, self.container, self.words).await;
        }
    }

    /// Upgrades the connection, runs the command and sends its result.
    pub(super) fn serve(self, parts: Parts, containers: Arc<dyn Containers>) -> Reply {
        let mut request = Request::from_parts(parts, ());
        let upgrade = hyper::upgrade::on(&mut request);
        let mut reply = Response::new(ResponseBody::whole(""));
        *reply.status_mut() = http::StatusCode::SWITCHING_PROTOCOLS;
        let headers = reply.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(self.protocol));
        if let Ok(key) = HeaderValue::from_str(&self.accept_key) {
            headers.insert(header::SEC_WEBSOCKET_ACCEPT, key);
        }
        tokio::spawn(self.run(upgrade, containers));
        reply
    }

    async fn run(self, upgrade: OnUpgrade, containers: Arc<dyn Containers>) {
        let start = |input| {
            let pod = Arc::clone(&self.pod);
            let container = self.container.clone();
            tokio::spawn(containers.exec_with_input(pod, container, self.words.clone(), input))
        };
        // A command that reads no input runs even if the upgrade fails.
        let started = (self.input_limit == 0 && self.reaches_kubelet()).then(|| start(vec![]));
        let mut socket = match upgrade.await {
            Ok(upgraded) => {
                WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, None).await
            }
            Err(error) => return tracing::debug!(%error, "failed to upgrade a connection"),
        };
        let (output, status) = if let Some(failed) = &self.failed_dial {
            self.store.clock().sleep(failed.after).await;
            (Output::default(), self.dial_status(failed))
        } else {
            let running = match started {
                Some(running) => running,
                None => start(self.receive_input(&mut socket).await),
            };
            let output = running.await.ok().flatten().unwrap_or_else(|| {
                let container = &self.container;
                let why =
                    format!("the simulated container {container} does not support this command\n");
                Output::failed(126, why)
            });
            if self.has_lost_node() {
                return await_close(&mut socket).await;
            }
            let status = status(output.code);
            (output, status)
        };
        if let Err(error) = send_output(&mut socket, &output, &status).await {
            tracing::debug!(%error, "failed to send the result of a command");
        }
    }

    /// Reads standard input up to the command's limit. A disconnect looks like its end.
    async fn receive_input(&self, socket: &mut Socket) -> Vec<u8> {
        let limit = usize::try_from(self.input_limit).unwrap_or(usize::MAX);
        let mut input = vec![];
        while input.len() < limit {
            let Some(Ok(message)) = socket.next().await else {
                break;
            };
            let Message::Binary(bytes) = message else {
                continue;
            };
            match &*bytes {
                [STDIN, piece @ ..] => input.extend_from_slice(piece),
                [CLOSE, STDIN] if self.protocol == PROTOCOLS[0] => break,
                _ => {}
            }
        }
        input.truncate(limit);
        input
    }
}

async fn send_output(
    socket: &mut Socket,
    output: &Output,
    status: &Value,
) -> Result<(), tokio_tungstenite::tungstenite::Error> {
    for (channel, bytes) in [(STDOUT, &output.stdout), (STDERR, &output.stderr)] {
        for piece in bytes.chunks(CHUNK_BYTES) {
            socket.feed(message(channel, piece)).await?;
        }
    }
    socket.feed(message(STATUS, status.to_string().as_bytes())).await?;
    // `oc exec` takes any other end for a failure.
    let normal = CloseFrame { code: CloseCode::Normal, reason: "".into() };
    socket.close(Some(normal)).await?;
    await_close(socket).await;
    Ok(())
}

/// Discards messages until the client closes the connection.
async fn await_close(socket: &mut Socket) {
    while let Some(Ok(_)) = socket.next().await {}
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
