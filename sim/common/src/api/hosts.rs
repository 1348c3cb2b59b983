//! Direct access to the cluster's hosts under a separate path, even while the API is down.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use http::request::Parts;
use serde_json::{Value, json};

use super::incoming::{HOSTS, IncomingRequest};
use super::outside::OutsideCall;
use super::refusal::scripted;
use super::reply::{self, Reply};
use super::request::Verb;
use super::review;
use super::service::{ApiService, ConnectionLost};
use crate::audit::{AuditRecord, ReadKey};
use crate::containers::Output;
use crate::faults::{FaultDecision, FaultEffect};
use crate::store::ApiError;

/// A request to a host.
enum HostCall {
    Port(u16),
    Command(Vec<String>),
    Outside(OutsideCall),
}

impl ApiService {
    /// Serves a host request. A read-only command does not count as a write.
    pub(super) fn host(
        &self,
        parts: &Parts,
        body: &Bytes,
        mut incoming: IncomingRequest,
    ) -> Result<Reply, ConnectionLost> {
        let Some((address, asked)) = read(&incoming.path, body) else {
            return Ok(reply::error(&ApiError::no_such_path()));
        };
        if let Err(error) = self.auth().check(&parts.headers, false, self.store().clock().now()) {
            return Ok(reply::error(&error));
        }
        let act = match &asked {
            HostCall::Port(_) => false,
            HostCall::Outside(call) => call.is_act(self.outside()),
            HostCall::Command(words) => {
                self.containers().is_some_and(|containers| containers.is_act(words))
            }
        };
        incoming.verb = if act { Verb::Create } else { Verb::Get };
        let verdict = self.faults().evaluate(&incoming.subject());
        let unheard = match &verdict.effect {
            Some(FaultEffect::ResetBefore) => return Err(ConnectionLost::Reset),
            Some(FaultEffect::Status { code, retry_after_seconds, applied: false }) => {
                return Ok(reply::error(&scripted(*code, *retry_after_seconds)));
            }
            Some(FaultEffect::ResetAfter | FaultEffect::Status { .. }) => true,
            // The other faults affect only the API.
            Some(_) | None => false,
        };
        let reply = self.call_host(&address, &asked);
        let body = match &asked {
            HostCall::Outside(call) if act => call.audited(),
            HostCall::Command(_) if act => serde_json::from_slice(body).unwrap_or(Value::Null),
            HostCall::Outside(_) | HostCall::Command(_) | HostCall::Port(_) => Value::Null,
        };
        self.record_host(&incoming, body, act, reply.status().as_u16());
        if unheard { lost(&verdict) } else { Ok(reply) }
    }

    fn call_host(&self, address: &str, asked: &HostCall) -> Reply {
        let away = |port| {
            ApiError::new(
                504,
                "Timeout",
                format!("connect to host {address} port {port}: Connection timed out"),
            )
        };
        match (asked, self.containers()) {
            (HostCall::Outside(call), _) => reply::json(200, &call.answer(self.outside())),
            (_, None) => reply::error(&away(0)),
            (HostCall::Port(port), Some(containers)) if containers.answers(address, *port) => {
                reply::json(200, &json!({ "answers": true }))
            }
            (HostCall::Port(port), _) => reply::error(&away(*port)),
            (HostCall::Command(words), Some(containers)) => {
                match containers.on_host(address, words) {
                    Some(output) => reply::json(200, &output_json(&output)),
                    None => reply::error(&away(22)),
                }
            }
        }
    }

    fn record_host(&self, incoming: &IncomingRequest, body: Value, act: bool, code: u16) {
        if !act {
            let verb = incoming.verb.to_string();
            return self.audit().read(ReadKey { verb, resource: HOSTS.to_owned(), unpaged: false });
        }
        let at = self.store().clock().now();
        let who = format!("{} {}", review::USER, incoming.agent);
        self.audit().wrote(AuditRecord {
            at,
            who,
            verb: incoming.verb.to_string(),
            path: incoming.path.clone(),
            body,
            code,
        });
    }
}

fn read(path: &str, body: &Bytes) -> Option<(String, HostCall)> {
    let (address, what) = path.strip_prefix(HOSTS)?.split_once('/')?;
    let asked = match what {
        _ if address == "outside" => HostCall::Outside(OutsideCall::read(what, body)?),
        "commands" => {
            let body: Value = serde_json::from_slice(body).ok()?;
            HostCall::Command(serde_json::from_value(body["words"].clone()).ok()?)
        }
        port => HostCall::Port(port.parse().ok()?),
    };
    Some((address.to_owned(), asked))
}

fn output_json(output: &Output) -> Value {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut reply = json!({ "stdout": "", "stderr": text(&output.stderr), "code": output.code });
    match str::from_utf8(&output.stdout) {
        Ok(stdout) => reply["stdout"] = json!(stdout),
        Err(_) => reply["stdout_base64"] = json!(BASE64.encode(&output.stdout)),
    }
    reply
}

fn lost(verdict: &FaultDecision) -> Result<Reply, ConnectionLost> {
    match &verdict.effect {
        Some(FaultEffect::Status { code, retry_after_seconds, .. }) => {
            Ok(reply::error(&scripted(*code, *retry_after_seconds)))
        }
        Some(_) | None => Err(ConnectionLost::Reset),
    }
}
