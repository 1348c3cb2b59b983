//! An HTTP request that has passed the guards, and its reply.

use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Response, StatusCode};
use windlass_runner::Failure;

use crate::access::Caller;

pub(crate) const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

#[derive(Clone)]
pub(crate) struct HttpCall {
    pub(crate) method: Method,
    /// The decoded segments of the path; empty for `/`.
    pub(crate) path: Vec<String>,
    pub(crate) query: Params,
    pub(crate) body: Bytes,
    pub(crate) caller: Arc<Caller>,
}

impl HttpCall {
    pub(crate) fn segments(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }
}

/// A query string or a form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    /// A browser sends each line break of a text area with a carriage return.
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        form_urlencoded::parse(encoded)
            .map(|(name, value)| (name.into_owned(), value.replace("\r\n", "\n")))
            .collect()
    }

    /// This value comes before any other of its name.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.0.insert(0, (name.to_owned(), value.to_owned()));
        self
    }

    /// A misspelt name, or a cluster from an unset variable, must not pass as no filter.
    pub(crate) fn allow_only(&self, known: &[&str]) -> Result<(), Failure> {
        let next = match known {
            [] => "this route takes no parameters".to_owned(),
            _ => format!("its parameters are: {}", known.join(", ")),
        };
        for (position, (name, value)) in self.0.iter().enumerate() {
            let problem = if !known.contains(&name.as_str()) {
                format!("there is no parameter {name}")
            } else if self.0[..position].iter().any(|(earlier, _)| earlier == name) {
                format!("the parameter {name} is given twice")
            } else if name == "cluster" && value.trim().is_empty() {
                format!("the parameter {name} is empty")
            } else {
                continue;
            };
            return Err(Failure::usage(problem, next));
        }
        Ok(())
    }

    /// The first value of a name; an empty field counts as absent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }
}

impl FromIterator<(String, String)> for Params {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(fields: I) -> Self {
        Self(fields.into_iter().collect())
    }
}

pub(crate) type HttpReply = Response<Bytes>;

pub(crate) fn reply(status: StatusCode, media: &'static str, body: impl Into<Bytes>) -> HttpReply {
    let mut reply = Response::new(body.into());
    *reply.status_mut() = status;
    let headers = reply.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(media));
    reply
}
