//! An HTTP call from this machine. Redirects are not followed.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use windlass_cluster::http_client::Trust;
use windlass_cluster::http_get::{HttpGet, HttpResponse, why_unanswered};
use windlass_cluster::{CallFailure, Cluster, PlainHttp, shell};
use windlass_common::local::url::{check_url, read_url, split_url};
use windlass_engine::{ActivityError, Effect, FailureKind, OrFail as _};

use super::context::{HookOutput, NAMES, Variables, fill, placeholders};

const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HookRequest {
    /// By default POST if there is a body, and otherwise GET.
    method: String,
    /// The address, unless `url_file` has it.
    url: String,
    /// A file with an address that is a secret. Like the other files, it is read for every request.
    #[serde(skip_serializing_if = "Option::is_none")]
    url_file: Option<String>,
    /// A file with a bearer token.
    #[serde(skip_serializing_if = "Option::is_none")]
    token_file: Option<String>,
    /// A PEM CA bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_file: Option<String>,
    headers: BTreeMap<String, String>,
    /// Sent as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<Value>,
    /// The statuses that mean success; by default, any 2xx.
    #[serde(deserialize_with = "statuses")]
    expect_status: Vec<u16>,
    /// Whether the receiver does the work once, however often it gets the request.
    idempotent: bool,
}

fn statuses<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u16>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "this is not a status; write 200, or [200, 409]")]
    enum Statuses {
        One(u16),
        Many(Vec<u16>),
    }
    Ok(match Statuses::deserialize(from)? {
        Statuses::One(status) => vec![status],
        Statuses::Many(statuses) => statuses,
    })
}

impl HookRequest {
    pub(super) fn resolve(&mut self, folder: &Path) {
        let files = [&mut self.url_file, &mut self.token_file, &mut self.ca_file];
        for file in files.into_iter().flatten() {
            *file = folder.join(&*file).display().to_string();
        }
        self.method = match (self.method.as_str(), &self.body) {
            ("", None) => "GET".to_owned(),
            ("", Some(_)) => "POST".to_owned(),
            (method, _) => method.to_uppercase(),
        };
    }

    pub(super) fn check(&self) -> Result<(), String> {
        if !METHODS.contains(&self.method.as_str()) {
            let known = METHODS.join(", ");
            return Err(format!("there is no method {}; use {known}", self.method));
        }
        if self.url.is_empty() == self.url_file.is_none() {
            return Err("http needs either url or url_file".to_owned());
        }
        let body = self.body.as_ref().map_or_default(Value::to_string);
        let mut used = [&self.url, &body].into_iter().flat_map(|it| placeholders(it));
        if let Some(name) = used.find(|name| !NAMES.contains(&name.as_str())) {
            let known = NAMES.join(", ");
            return Err(format!("there is no value {{{{{name}}}}}; known are {known}"));
        }
        if self.url_file.is_none() {
            let [one, other] = ["a", "b"].map(|value| fill(&self.url, |_| value.to_owned()));
            check_url(&one)?;
            if split_url(&one)?.0 != split_url(&other)?.0 {
                return Err("the host can't be a placeholder; write it out".to_owned());
            }
        }
        for (name, value) in &self.headers {
            if HeaderName::try_from(name).is_err() || HeaderValue::try_from(value).is_err() {
                return Err(format!("header {name:?} is not valid; correct it"));
            }
            if !placeholders(value).is_empty() {
                return Err(format!("header {name} has a placeholder; use url or body"));
            }
        }
        match self.expect_status.iter().find(|it| !(100..600).contains(*it)) {
            Some(status) => Err(format!("there is no status {status}; correct it")),
            None => Ok(()),
        }
    }

    pub(super) fn effect(&self) -> Effect {
        match (self.method.as_str(), self.idempotent) {
            ("GET", _) => Effect::Observe,
            (_, true) => Effect::Guarded,
            (_, false) => Effect::Once,
        }
    }

    pub(super) fn describe(&self) -> String {
        let in_file = |file| format!("the address in {}", shell::quote(file));
        let address = self.url_file.as_ref().map(in_file);
        let address = address.as_ref().unwrap_or(&self.url);
        format!("send {} to {address}", self.method)
    }

    pub(super) fn local_use(&self) -> String {
        let with = |words: &str, file: &Option<String>| {
            let detail = file.as_ref().map(|it| format!("{words} {}", shell::quote(it)));
            detail.unwrap_or_default()
        };
        let token = with(" with the token in", &self.token_file);
        let trust = with(", trusting", &self.ca_file);
        let body = self.body.as_ref().map(|body| format!(": {body}"));
        let body = body.unwrap_or_default();
        format!("{}{token}{trust}{body}", self.describe())
    }

    /// Refuses to send a token or a secret address unencrypted.
    pub(super) fn check_transport(&self, allowed: &PlainHttp) -> Result<(), String> {
        match (&self.url_file, &self.token_file) {
            (Some(file), _) => allowed.check(&read_url(file)?),
            (None, Some(_)) => allowed.check(&fill(&self.url, |_| String::new())),
            (None, None) => Ok(()),
        }
    }

    pub(super) async fn send(
        &self,
        cluster: &Cluster,
        variables: &Variables,
        limit: Duration,
    ) -> Result<HookOutput, ActivityError> {
        self.check_transport(cluster.plain_http()).permanent("hook-failed")?;
        let url = self.url_file.as_deref().map(read_url);
        let url = url.unwrap_or_else(|| Ok(variables.fill_url(&self.url)));
        let (server, path) = url.and_then(|it| split_url(&it)).permanent("hook-failed")?;
        let body = self.body.as_ref().map(|it| variables.fill_json(it).to_string());
        let get = HttpGet {
            method: self.method.parse::<Method>().permanent("hook-failed")?,
            server,
            path: &path,
            accept: self.header("Accept").unwrap_or("*/*"),
            headers: &self.headers(variables),
            body: body.as_ref().map(String::as_bytes),
            limit,
            trust: Trust::file_or_system(self.ca_file.as_ref()),
            token_file: self.token_file.as_deref(),
            ..HttpGet::default()
        };
        if self.effect() != Effect::Observe {
            cluster.check_lease("an HTTP call").await?;
        }
        match cluster.http_send(&get).await {
            Ok(answer) => self.judge(&answer),
            Err(CallFailure::NotSent(cause)) => {
                Err(ActivityError::transient("hook-not-sent", format!("it was not sent: {cause}")))
            }
            Err(lost) => Err(ActivityError::unknown("hook-unanswered", why_unanswered(&lost))),
        }
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut all = self.headers.iter();
        let found = all.find(|(given, _)| given.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// The file's headers replace ours.
    fn headers<'a>(&'a self, variables: &'a Variables) -> Vec<(&'a str, &'a str)> {
        let mut headers =
            vec![("User-Agent", "windlass"), ("Idempotency-Key", variables.get("key"))];
        let media = ("Content-Type", "application/json");
        headers.extend(self.body.is_some().then_some(media));
        headers.retain(|(name, _)| self.header(name).is_none());
        let given = self.headers.iter();
        let given = given.filter(|(name, _)| !name.eq_ignore_ascii_case("Accept"));
        headers.extend(given.map(|(name, value)| (name.as_str(), value.as_str())));
        headers
    }

    fn judge(
        &self,
        HttpResponse { status, body }: &HttpResponse,
    ) -> Result<HookOutput, ActivityError> {
        // Pages echo the requested path.
        let output = HookOutput::of(if self.url_file.is_some() { &[] } else { body });
        let is_expected = self.expect_status.contains(&status.as_u16());
        if is_expected || self.expect_status.is_empty() && status.is_success() {
            return Ok(output);
        }
        let mut error = output.failure(&format!("it answered {}", status.as_u16()));
        let may_pass = status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS;
        if may_pass && self.effect() != Effect::Once {
            error.kind = FailureKind::Transient;
        }
        Err(error)
    }
}
