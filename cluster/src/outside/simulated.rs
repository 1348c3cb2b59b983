//! Hands requests and programs to the simulator's API server, which plays their other end.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderName, HeaderValue, Request, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Program, ProgramEnd, ServiceResponse};
use crate::error::{ApiCall, CallFailure};
use crate::transport::ApiTransport;

const LONGEST_POLL: Duration = Duration::from_secs(20);

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Played<T> {
    Done(T),
    /// There is no such server or program.
    Absent(String),
}

#[derive(Deserialize)]
struct PlayedResponse {
    status: u16,
    headers: Vec<(String, String)>,
    body_base64: String,
}

#[derive(Deserialize)]
struct PlayedProgram {
    is_running: bool,
    code: i32,
    output: String,
}

async fn post<T: DeserializeOwned>(
    api: &ApiTransport,
    path: &str,
    body: Value,
) -> Result<T, CallFailure> {
    let request = Request::post(format!("/sim/hosts/{path}"))
        .header(header::CONTENT_TYPE, "application/json")
        .body(body.to_string().into());
    let request = request.map_err(|error| CallFailure::NotSent(error.to_string()))?;
    let call = ApiCall {
        verb: "get",
        group: String::new(),
        resource: "hosts".to_owned(),
        namespace: None,
        name: None,
    };
    let answer = api.exchange_with_simulator(call, request).await;
    match serde_json::from_slice(&answer.map_err(|error| error.failure)?).map_err(unreadable)? {
        Played::Done(answer) => Ok(answer),
        Played::Absent(cause) => Err(CallFailure::NotSent(cause)),
    }
}

fn unreadable(error: impl Into<tower::BoxError>) -> CallFailure {
    CallFailure::Unreadable(error.into().to_string())
}

pub(super) async fn send(
    api: &ApiTransport,
    origin: &str,
    request: Request<Vec<u8>>,
) -> Result<ServiceResponse, CallFailure> {
    let headers = request.headers().iter();
    let headers = headers.map(|(name, value)| (name.as_str(), value.to_str().unwrap_or_default()));
    let body = json!({
        "method": request.method().as_str(),
        "url": format!("{origin}{}", request.uri()),
        "headers": headers.collect::<Vec<_>>(),
        "body": String::from_utf8_lossy(request.body()),
    });
    let played: PlayedResponse = post(api, "outside/requests", body).await?;
    let header = |(name, value): (String, String)| {
        let name = HeaderName::try_from(name).map_err(unreadable)?;
        Ok((name, HeaderValue::try_from(value).map_err(unreadable)?))
    };
    let headers = played.headers.into_iter().map(header);
    Ok(ServiceResponse {
        status: StatusCode::from_u16(played.status).map_err(unreadable)?,
        headers: headers.collect::<Result<_, CallFailure>>()?,
        body: STANDARD.decode(played.body_base64).map_err(unreadable)?,
    })
}

pub(super) async fn start(api: &ApiTransport, program: &Program<'_>) -> Result<(), CallFailure> {
    let body = json!({
        "name": program.name,
        "arguments": program.arguments,
        "log": program.log.to_string_lossy(),
    });
    post(api, "outside/programs", body).await
}

async fn state(api: &ApiTransport, log: &Path) -> Result<Option<PlayedProgram>, CallFailure> {
    post(api, "outside/logs", json!({"log": log.to_string_lossy()})).await
}

pub(super) async fn is_running(api: &ApiTransport, log: &Path) -> Result<bool, CallFailure> {
    Ok(state(api, log).await?.is_some_and(|it| it.is_running))
}

pub(super) async fn wait(
    api: &ApiTransport,
    log: &Path,
    limit: Duration,
) -> Result<Option<ProgramEnd>, CallFailure> {
    let mut waited = Duration::ZERO;
    loop {
        let played = state(api, log)
            .await
            .map_err(|failure| CallFailure::Lost(crate::http_get::why_unanswered(&failure)))?;
        let played = played.ok_or_else(|| CallFailure::Lost("the program is gone".to_owned()))?;
        if !played.is_running {
            let PlayedProgram { code, output, .. } = played;
            return Ok(Some(ProgramEnd { code, output }));
        }
        if waited >= limit {
            return Ok(None);
        }
        let pause = waited.clamp(Duration::from_secs(1), LONGEST_POLL);
        api.clock.sleep(pause).await;
        waited += pause;
    }
}
