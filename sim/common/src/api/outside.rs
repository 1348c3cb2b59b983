//! The requests by which a client reaches the [outside](crate::outside).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::Request;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::outside::OutsideWorld;

pub(super) enum OutsideCall {
    Request(Box<Request<String>>),
    Start(ProgramStart),
    Log(String),
}

#[derive(Deserialize)]
pub(super) struct ProgramStart {
    name: String,
    arguments: Vec<String>,
    log: String,
}

#[derive(Deserialize)]
struct WrappedRequest {
    method: String,
    url: String,
    headers: Vec<(String, String)>,
    body: String,
}

impl OutsideCall {
    pub(super) fn read(what: &str, body: &[u8]) -> Option<Self> {
        match what {
            "requests" => {
                let wrapped: WrappedRequest = serde_json::from_slice(body).ok()?;
                let mut request = Request::builder().method(&*wrapped.method).uri(wrapped.url);
                for (name, value) in wrapped.headers {
                    request = request.header(name, value);
                }
                Some(Self::Request(Box::new(request.body(wrapped.body).ok()?)))
            }
            "programs" => serde_json::from_slice(body).ok().map(Self::Start),
            "logs" => {
                let body: Value = serde_json::from_slice(body).ok()?;
                Some(Self::Log(body["log"].as_str()?.to_owned()))
            }
            _ => None,
        }
    }

    pub(super) fn is_act(&self, world: &OutsideWorld) -> bool {
        match self {
            Self::Request(request) => {
                let server = world.server(request.uri().host().unwrap_or_default());
                server.is_some_and(|server| server.is_act(request))
            }
            Self::Start(start) => {
                let program = world.program(&start.name);
                program.is_some_and(|program| program.is_act(&start.arguments))
            }
            Self::Log(_) => false,
        }
    }

    /// Its entry in the audit log, without logins and without the paths of logs.
    pub(super) fn audited(&self) -> Value {
        match self {
            Self::Request(request) => json!({
                "method": request.method().as_str(),
                "url": request.uri().to_string(),
                "body": request.body(),
            }),
            Self::Start(start) => json!({"program": start.name, "arguments": start.arguments}),
            Self::Log(_) => Value::Null,
        }
    }

    pub(super) fn answer(&self, world: &OutsideWorld) -> Value {
        let answer = match self {
            Self::Request(request) => respond(world, request),
            Self::Start(start) => {
                let started = world.start(&start.name, &start.arguments, &start.log);
                started.map(|()| Value::Null)
            }
            Self::Log(log) => Ok(world.started(log).map_or(Value::Null, |end| {
                let ended = end.get().cloned();
                let is_running = ended.is_none();
                let ended = ended.unwrap_or_default();
                let output = [ended.stdout, ended.stderr].concat();
                let output = String::from_utf8_lossy(&output);
                json!({"is_running": is_running, "code": ended.code, "output": output})
            })),
        };
        answer.map_or_else(|why| json!({"absent": why}), |it| json!({"done": it}))
    }
}

fn respond(world: &OutsideWorld, request: &Request<String>) -> Result<Value, String> {
    let host = request.uri().host().unwrap_or_default();
    let response = world.server(host).and_then(|it| it.answer(request));
    let response = response.ok_or_else(|| format!("{host} can't be reached"))?;
    let headers = response.headers().iter();
    let headers = headers.map(|(name, value)| (name.as_str(), value.to_str().unwrap_or_default()));
    Ok(json!({
        "status": response.status().as_u16(),
        "headers": headers.collect::<Vec<_>>(),
        "body_base64": BASE64.encode(response.body()),
    }))
}
