//! Reading, listing, changing and deleting the cloud's objects, each by its id.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use http::{Method, Request, StatusCode, header};
use serde_json::Value;
use tokio::sync::Mutex;
use windlass_engine::ActivityError;

use super::clouds::CloudAccess;
use super::login::{self, KeystoneSession, TOKEN};
use super::objects::{CloudService, Resource};
use super::wire::{self, CloudResponse};
use crate::client::Cluster;
use crate::error::{ApiCall, CallError, CallFailure};
use crate::external::HttpTransport;
use crate::plain_http::PlainHttp;
use crate::sent::Sending;

/// Objects per page. A service that returns fewer links to the next page.
const PAGE: usize = 500;

/// The logins that a cluster's activities have used.
#[derive(Default)]
pub(crate) struct Clouds {
    /// Supplied for a simulated cluster; otherwise `clouds.yaml` is read.
    pub(crate) given: Option<CloudAccess>,
    open: Mutex<BTreeMap<String, Arc<CloudAccount>>>,
}

impl Clouds {
    pub(crate) fn new(given: Option<CloudAccess>) -> Self {
        Self { given, open: Mutex::default() }
    }
}

/// One login, its token, and the connections to the services.
pub(crate) struct CloudAccount {
    access: CloudAccess,
    plain_http: PlainHttp,
    http: Arc<dyn HttpTransport>,
    session: Mutex<Option<KeystoneSession>>,
    clients: Mutex<BTreeMap<String, kube::Client>>,
}

/// A cloud, as one cluster's activities use it.
pub struct Cloud<'a> {
    cluster: &'a Cluster,
    account: Arc<CloudAccount>,
}

impl Cluster {
    /// The named cloud from `clouds.yaml`. Sends no request yet.
    pub async fn cloud(&self, name: &str) -> Result<Cloud<'_>, ActivityError> {
        let mut open = self.clouds.open.lock().await;
        if let Some(account) = open.get(name) {
            return Ok(Cloud { cluster: self, account: account.clone() });
        }
        let http = self.external.http.clone();
        let access = match &self.clouds.given {
            Some(access) => access.clone(),
            None => http.cloud_access(name).await?,
        };
        let plain_http = self.plain_http().clone();
        let refused = |why| ActivityError::permanent("plain-http", format!("cloud {name}: {why}"));
        http.check_encrypted(&plain_http, &access.auth_url).map_err(refused)?;
        let account = Arc::new(CloudAccount {
            access,
            plain_http,
            http,
            session: Mutex::default(),
            clients: Mutex::default(),
        });
        open.insert(name.to_owned(), account.clone());
        Ok(Cloud { cluster: self, account })
    }
}

impl Cloud<'_> {
    /// Reads one object; `None` if it does not exist.
    pub async fn get<R: Resource>(&self, id: &str) -> Result<Option<R>, ActivityError> {
        let path = format!("{}/{}", R::PATH, checked::<R>(id)?);
        let call = call_on::<R>("get", Some(id));
        match self.call(call, Method::GET, R::SERVICE, &path, None).await {
            Ok(mut body) => Ok(Some(read(body[R::ONE].take())?)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Lists objects, page by page.
    pub async fn list<R: Resource>(&self, query: &[(&str, &str)]) -> Result<Vec<R>, ActivityError> {
        let mut objects: Vec<R> = Vec::new();
        loop {
            let path = format!("{}?{}", R::LIST, page_query(query, objects.last().map(R::id)));
            let mut body =
                self.call(call_on::<R>("list", None), Method::GET, R::SERVICE, &path, None).await?;
            let page: Vec<R> = read(body[R::MANY].take())?;
            let is_last = page.is_empty() || !has_next(&body, R::MANY);
            objects.extend(page);
            if is_last {
                return Ok(objects);
            }
        }
    }

    /// Requests deletion; returns whether the object existed.
    pub async fn delete<R: Resource>(&self, id: &str, query: &str) -> Result<bool, CloudError> {
        let path = format!("{}/{}{query}", R::PATH, checked::<R>(id)?);
        match self
            .call(call_on::<R>("delete", Some(id)), Method::DELETE, R::SERVICE, &path, None)
            .await
        {
            Ok(_) => Ok(true),
            Err(error) if error.is_not_found() => Ok(false),
            Err(error) => Err(CloudError::of(error)),
        }
    }

    /// Invokes a named action on an object: `remove_router_interface`.
    pub async fn change<R: Resource>(
        &self,
        method: Method,
        id: &str,
        change: &str,
        body: &Value,
    ) -> Result<Value, CloudError> {
        let path = format!("{}/{}/{change}", R::PATH, checked::<R>(id)?);
        self.call(call_on::<R>("update", Some(id)), method, R::SERVICE, &path, Some(body))
            .await
            .map_err(CloudError::of)
    }

    /// Reads a subresource: `os-instance-actions`.
    pub async fn look<R: Resource>(&self, id: &str, below: &str) -> Result<Value, ActivityError> {
        let path = format!("{}/{}/{below}", R::PATH, checked::<R>(id)?);
        Ok(self.call(call_on::<R>("get", Some(id)), Method::GET, R::SERVICE, &path, None).await?)
    }

    fn call<'a>(
        &'a self,
        call: ApiCall,
        method: Method,
        service: CloudService,
        path: &'a str,
        body: Option<&'a Value>,
    ) -> BoxFuture<'a, Result<Value, CallError>> {
        let is_write = call.is_write();
        let operation = async move {
            let sending = Sending::start(is_write, || {
                let target = format!("openstack:{path}");
                (method.to_string(), target, body.cloned())
            });
            let answer = self.account.answer(method, service, path, body).await;
            let outcome = answer.and_then(CloudResponse::json);
            sending.answered(&outcome);
            outcome
        };
        Box::pin(self.cluster.fenced(call, None, operation))
    }
}

/// A conflict or other call failure.
#[derive(Debug)]
pub enum CloudError {
    /// The object is in use or being changed; carries the service's message.
    Conflict(String),
    Other(ActivityError),
}

impl CloudError {
    fn of(error: CallError) -> Self {
        let conflict = match &error.failure {
            CallFailure::Answered { status, .. } if status.code == 409 => {
                Some(status.message.clone())
            }
            CallFailure::Answered { .. }
            | CallFailure::NotSent(_)
            | CallFailure::Lost(_)
            | CallFailure::TimedOut(_)
            | CallFailure::NoCredentials(_)
            | CallFailure::Fenced(_)
            | CallFailure::Unreadable(_) => None,
        };
        conflict.map_or_else(|| Self::Other(error.into()), Self::Conflict)
    }
}

impl From<ActivityError> for CloudError {
    fn from(error: ActivityError) -> Self {
        Self::Other(error)
    }
}

impl From<CloudError> for ActivityError {
    fn from(failed: CloudError) -> Self {
        match failed {
            CloudError::Conflict(said) => Self::transient("in-use", said),
            CloudError::Other(error) => error,
        }
    }
}

impl CloudAccount {
    /// Sends one request. With an expired token it has no effect, and is retried once with a new
    /// one.
    async fn answer(
        &self,
        method: Method,
        service: CloudService,
        path: &str,
        body: Option<&Value>,
    ) -> Result<CloudResponse, CallFailure> {
        let mut is_second = false;
        loop {
            let session = self.session(is_second).await?;
            let (server, base) = session.place(service, &self.access)?;
            let mut request =
                Request::builder().method(method.clone()).uri(format!("{base}/{path}"));
            request = request
                .header(TOKEN, session.token.clone())
                .header(header::ACCEPT, "application/json");
            if body.is_some() {
                request = request.header(header::CONTENT_TYPE, "application/json");
            }
            let text = body.map_or_default(|body| body.to_string().into_bytes());
            let request =
                request.body(text).map_err(|error| CallFailure::NotSent(error.to_string()))?;
            let answer = wire::send(self.client(server).await?, request).await?;
            if answer.status == StatusCode::UNAUTHORIZED && !is_second {
                is_second = true;
                continue;
            }
            return Ok(answer);
        }
    }

    async fn session(&self, renew: bool) -> Result<KeystoneSession, CallFailure> {
        let mut session = self.session.lock().await;
        match &*session {
            Some(session) if !renew => Ok(session.clone()),
            Some(_) | None => {
                let (server, request) = login::request(&self.access)?;
                let answer =
                    wire::send(self.client(&server).await?, request).await.map_err(not_sent)?;
                let new = login::session(&self.access, &answer).map_err(not_sent)?;
                *session = Some(new.clone());
                Ok(new)
            }
        }
    }

    async fn client(&self, server: &str) -> Result<kube::Client, CallFailure> {
        // The catalogue may name unencrypted services behind an encrypted login.
        self.http.check_encrypted(&self.plain_http, server).map_err(CallFailure::NotSent)?;
        let mut clients = self.clients.lock().await;
        if let Some(client) = clients.get(server) {
            return Ok(client.clone());
        }
        let ca_file: Option<PathBuf> = self.access.ca_file.clone();
        let client = wire::client(self.http.as_ref(), server, ca_file).await?;
        clients.insert(server.to_owned(), client.clone());
        Ok(client)
    }
}

/// After any login failure, the actual request was not sent.
fn not_sent(failure: CallFailure) -> CallFailure {
    match failure {
        CallFailure::NoCredentials(_) | CallFailure::NotSent(_) => failure,
        CallFailure::Answered { status, .. } => CallFailure::NotSent(format!(
            "the login failed with {}: {}",
            status.code, status.message
        )),
        CallFailure::Lost(why) | CallFailure::Unreadable(why) | CallFailure::Fenced(why) => {
            CallFailure::NotSent(format!("the login: {why}"))
        }
        CallFailure::TimedOut(limit) => {
            CallFailure::NotSent(format!("the login: no answer within {} s", limit.as_secs()))
        }
    }
}

/// Validates an ID for use in a path. An empty one would address the whole collection.
fn checked<R: Resource>(id: &str) -> Result<&str, ActivityError> {
    let is_id = !id.is_empty()
        && id.len() <= 64
        && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let bad = || {
        ActivityError::permanent(
            "no-id",
            format!("{id:?} is not a valid ID for {}; nothing was requested", R::PATH),
        )
    };
    if is_id { Ok(id) } else { Err(bad()) }
}

fn call_on<R: Resource>(verb: &'static str, id: Option<&str>) -> ApiCall {
    let resource = R::PATH.rsplit('/').next().unwrap_or(R::PATH).to_owned();
    ApiCall {
        verb,
        group: "openstack".to_owned(),
        resource,
        namespace: None,
        name: id.map(str::to_owned),
    }
}

fn read<T: serde::de::DeserializeOwned>(value: Value) -> Result<T, ActivityError> {
    serde_json::from_value(value).map_err(|error| {
        ActivityError::permanent("unreadable", format!("unexpected answer from the cloud: {error}"))
    })
}

fn page_query(query: &[(&str, &str)], marker: Option<&str>) -> String {
    let mut pairs = form_urlencoded::Serializer::new(String::new());
    pairs.extend_pairs(query).append_pair("limit", &PAGE.to_string());
    if let Some(marker) = marker {
        pairs.append_pair("marker", marker);
    }
    pairs.finish()
}

fn has_next(body: &Value, many: &str) -> bool {
    body[format!("{many}_links")].as_array().into_iter().flatten().any(|link| link["rel"] == "next")
}
