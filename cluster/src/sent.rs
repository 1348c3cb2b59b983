//! Records each request that may change something in the history of the run that sends it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_engine::archive::Redactor;
use windlass_engine::secrets::REDACTED;
use windlass_engine::{CommandId, Observer};

use crate::error::CallFailure;

/// A longer body is left out. The largest that we send, the manifest of a pod, has a few kB.
const LONGEST_BODY: usize = 64 * 1024;

/// A request as it was sent, without headers and secrets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SentRequest {
    /// The HTTP method; `EXEC` for a command in a pod, `SSH` on a host, `RUN` on this machine.
    pub method: String,
    /// The path, pod, host or program.
    pub target: String,
    /// The JSON body, or the words of a command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Value>,
    /// `ok`, `exit 0`, `refused: 409`, `no answer`.
    pub answer: String,
}

impl SentRequest {
    /// Its kind of [`Observation`](windlass_engine::Observation).
    pub const KIND: &'static str = "request";

    /// The status code, if the server has refused the request.
    pub fn refusal(&self) -> Option<u16> {
        self.answer.strip_prefix(REFUSED)?.parse().ok()
    }
}

/// Precedes the status code in the answer to a refused request. Journals store it.
const REFUSED: &str = "refused: ";

/// A request in flight. It is recorded when it is dropped, so also if its attempt is aborted.
pub(crate) struct Sending {
    pending: Option<(Observer, SentRequest)>,
    succeeded: bool,
}

/// The failed requests on record. A refused eviction is repeated for hours, and recorded once.
#[derive(Default)]
struct Failures(BTreeSet<(Option<CommandId>, String)>);

impl Sending {
    /// `describe` gives the method, the target and the body.
    pub(crate) fn start(
        is_write: bool,
        describe: impl FnOnce() -> (String, String, Option<Value>),
    ) -> Self {
        let observer = is_write.then(Observer::current).flatten();
        let pending = observer.map(|observer| {
            let (method, target, body) = describe();
            let request = SentRequest {
                body: body.map(|body| without_secrets(&target, body)),
                method,
                target,
                answer: "no answer".to_owned(),
            };
            (observer, request)
        });
        Self { pending, succeeded: false }
    }

    pub(crate) fn command(is_write: bool, method: &str, target: String, words: &[&str]) -> Self {
        Self::start(is_write, || (method.to_owned(), target, Some(words.into())))
    }

    pub(crate) fn answered<T>(self, outcome: &Result<T, CallFailure>) {
        self.end(outcome.as_ref().map(|_| "ok".to_owned()));
    }

    pub(crate) fn responded(self, outcome: Result<http::StatusCode, &CallFailure>) {
        self.end(outcome.map(|status| match status.as_u16() {
            200..300 => "ok".to_owned(),
            code => format!("{REFUSED}{code}"),
        }));
    }

    pub(crate) fn end(mut self, outcome: Result<String, &CallFailure>) {
        self.succeeded = outcome.is_ok();
        let answer = match outcome {
            Ok(answer) => answer,
            Err(CallFailure::Answered { status, .. }) => format!("{REFUSED}{}", status.code),
            Err(CallFailure::Unreadable(_)) => "unreadable answer".to_owned(),
            Err(CallFailure::Lost(_) | CallFailure::TimedOut(_)) => return,
            Err(
                CallFailure::NotSent(_) | CallFailure::NoCredentials(_) | CallFailure::Fenced(_),
            ) => {
                self.pending = None;
                return;
            }
        };
        if let Some((_, request)) = &mut self.pending {
            request.answer = answer;
        }
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        let Some((observer, request)) = self.pending.take() else {
            return;
        };
        let is_new =
            |known: &mut Failures| known.0.insert((observer.step(), format!("{request:?}")));
        if self.succeeded || observer.with_memory(is_new) {
            observer.record(SentRequest::KIND, &request);
        }
    }
}

fn without_secrets(target: &str, mut body: Value) -> Value {
    if target.split(['/', '?']).any(|part| part == "secrets") {
        return REDACTED.into();
    }
    let bytes = body.to_string().len();
    if bytes > LONGEST_BODY {
        return format!("({bytes} bytes)").into();
    }
    hide_environment(&mut body);
    Redactor::default().redact(&mut body);
    body
}

/// A manifest may copy the environment of another pod, and no pattern knows what that holds.
fn hide_environment(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let variables = fields.get_mut("env").and_then(Value::as_array_mut);
            for variable in variables.into_iter().flatten() {
                if let Some(value) = variable.get_mut("value") {
                    *value = REDACTED.into();
                }
            }
            fields.values_mut().for_each(hide_environment);
        }
        Value::Array(items) => items.iter_mut().for_each(hide_environment),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_body_keeps_everything_but_its_secrets() {
        let check = |target: &str, body: Value, expect: Value| {
            assert_eq!(without_secrets(target, body), expect);
        };
        let pause = json!({"spec": {"paused": true}});
        check("/machineconfigpools/worker", pause.clone(), pause);
        check(
            "/api/v1/namespaces/a/secrets?fieldManager=windlass",
            json!({"data": {"key": "aHVudGVyMg=="}}),
            json!("REDACTED"),
        );
        check(
            "/api/v1/namespaces/a/pods",
            json!({"containers": [{"env": [{"name": "DSN", "value": "hunter2"}]}]}),
            json!({"containers": [{"env": [{"name": "DSN", "value": "REDACTED"}]}]}),
        );
        check(
            "servers",
            json!({"password": "hunter2", "url": "https://ana:s3cr3t@example.com"}),
            json!({"password": "REDACTED-1", "url": "https://ana:REDACTED-2@example.com"}),
        );
        check(
            "root@192.0.2.1",
            json!(["login", "--token", "t0k3n"]),
            json!(["login", "--token", "REDACTED-1"]),
        );
        check("pods", json!("a".repeat(70_000)), json!("(70002 bytes)"));
    }

    #[test]
    fn a_refusal_is_read_as_released() {
        for (answer, code) in [("refused: 404", Some(404)), ("ok", None), ("exit 1", None)] {
            let stored = serde_json::json!({"method": "DELETE", "target": "/a", "answer": answer});
            let request: SentRequest = serde_json::from_value(stored).unwrap();
            assert_eq!(request.refusal(), code);
        }
    }
}
