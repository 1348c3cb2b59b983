//! A client of the registry API, version 2, that stores nothing. upstream: registry-api

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Method, StatusCode, header};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use windlass_cluster::http_client::{Trust, UNKNOWN_AUTHORITY};
use windlass_cluster::http_get::why_unanswered;
use windlass_cluster::outside::{Service, ServiceResponse};
use windlass_cluster::{CallFailure, Cluster};
use windlass_common::local::url::split_url;
use windlass_engine::ActivityError;

use super::access::Logins;
use super::challenge::{Challenge, token_of};
use super::helper::{Credentials, HelperFailure};
use super::request::{RegistryRead, request};
use super::{Digest, Manifest, RegistryAccess, Repository};

/// Requests in flight.
pub(super) const AT_ONCE: usize = 8;
const MOST_REDIRECTS: usize = 5;
/// A check takes a thousand requests, so one lost answer must not end it. There is one more try
/// for each of these pauses.
const PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

/// All registries, for one attempt of an activity. It keeps connections and tokens.
pub struct Registries<'a> {
    cluster: &'a Cluster,
    access: &'a RegistryAccess,
    logins: Logins,
    requests: Semaphore,
    known: Mutex<Known<'a>>,
}

#[derive(Default)]
struct Known<'a> {
    /// By the origin that was asked for.
    services: BTreeMap<String, Service<'a>>,
    authorizations: BTreeMap<Repository, String>,
    /// Images share their base layers.
    blobs: BTreeSet<(Repository, Digest)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RegistryError {
    pub kind: RegistryErrorKind,
    /// It has no login, and no text of a server.
    pub message: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RegistryErrorKind {
    Unreachable,
    Denied,
    /// What the registry has is damaged, or not what was asked for.
    Invalid,
}

impl RegistryError {
    fn new(kind: RegistryErrorKind, message: String) -> Self {
        Self { kind, message }
    }

    pub(super) fn invalid(message: String) -> Self {
        Self::new(RegistryErrorKind::Invalid, message)
    }

    fn denied(message: String) -> Self {
        Self::new(RegistryErrorKind::Denied, message)
    }

    fn unreachable(origin: &str, cause: &str) -> Self {
        let host = origin.split_once("://").map_or(origin, |(_, host)| host);
        // A CA does not help with a certificate that has expired, or that is for another name.
        let lacks_ca = cause.contains(UNKNOWN_AUTHORITY);
        let advice = if lacks_ca { "; name its CA with --registry-ca FILE" } else { "" };
        let message = format!("{host} can't be reached from this machine: {cause}{advice}");
        Self::new(RegistryErrorKind::Unreachable, message)
    }
}

impl fmt::Display for RegistryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<HelperFailure> for RegistryError {
    fn from(HelperFailure { message, timed_out }: HelperFailure) -> Self {
        // A helper that was too slow might answer at the next attempt.
        let kind =
            if timed_out { RegistryErrorKind::Unreachable } else { RegistryErrorKind::Denied };
        Self::new(kind, message)
    }
}

impl From<RegistryError> for ActivityError {
    fn from(RegistryError { kind, message }: RegistryError) -> Self {
        match kind {
            RegistryErrorKind::Unreachable => Self::transient("registry-unreachable", message),
            RegistryErrorKind::Denied => Self::permanent("registry-denied", message),
            RegistryErrorKind::Invalid => Self::permanent("registry-invalid", message),
        }
    }
}

impl<'a> Registries<'a> {
    /// Reads the logins. Nothing is sent yet.
    pub fn new(cluster: &'a Cluster, access: &'a RegistryAccess) -> Result<Self, RegistryError> {
        let outside = cluster.outside();
        let named = access.auth_file.clone().or_else(|| outside.variable("REGISTRY_AUTH_FILE"));
        let files = match named {
            Some(file) if !outside.has_file(Path::new(&file)) => {
                let message = format!("there is no auth file {file} on this machine");
                return Err(RegistryError::denied(message));
            }
            Some(file) => vec![file],
            None => super::access::default_files(|name| outside.variable(name)),
        };
        let mut logins = Logins::default();
        for file in files {
            let text = outside.login_file(Path::new(&file));
            if let Some(text) = text.map_err(RegistryError::denied)? {
                logins.add(&file, &text).map_err(RegistryError::denied)?;
            }
        }
        Ok(Self {
            cluster,
            access,
            logins,
            requests: Semaphore::new(AT_ONCE),
            known: Mutex::default(),
        })
    }

    /// By tag or by digest; `None` if it is not there.
    pub async fn manifest(
        &self,
        repository: &Repository,
        reference: &str,
    ) -> Result<Option<Manifest>, RegistryError> {
        let path = format!("manifests/{reference}");
        let Some(bytes) = self.fetch(RegistryRead::Manifest, repository, path).await? else {
            return Ok(None);
        };
        let invalid = |why: &str| {
            RegistryError::invalid(format!(
                "manifest {reference} in {repository} is damaged: {why}"
            ))
        };
        if reference.parse::<Digest>().is_ok_and(|digest| digest != Digest::of(&bytes)) {
            return Err(invalid("it has another digest"));
        }
        let manifest = Manifest::parse(&bytes);
        manifest.map(Some).map_err(|why| invalid(&why))
    }

    pub async fn has_blob(
        &self,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<bool, RegistryError> {
        let key = (repository.clone(), digest.clone());
        if self.known().blobs.contains(&key) {
            return Ok(true);
        }
        // A proxy cache asks its source only for a GET.
        for read in [RegistryRead::Head, RegistryRead::FirstByte] {
            let found = self.fetch(read, repository, format!("blobs/{digest}"));
            if found.await?.is_some() {
                self.known().blobs.insert(key);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// For one of a few megabytes; `None` if it is not there.
    pub async fn blob(
        &self,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<Option<Vec<u8>>, RegistryError> {
        let found = self.fetch(RegistryRead::Plain, repository, format!("blobs/{digest}"));
        match found.await? {
            Some(bytes) if Digest::of(&bytes) != *digest => Err(RegistryError::invalid(format!(
                "blob {digest} in {repository} is damaged: it has another digest"
            ))),
            found => Ok(found),
        }
    }

    /// Starts an upload and cancels it, which shows whether the login may push.
    pub async fn try_push(&self, repository: &Repository) -> Result<(), ActivityError> {
        let (origin, path) = split(&url_of(repository, "blobs/uploads/"))?;
        // A read finds the way to the server, and gets its challenge.
        let first = self.send(&origin, RegistryRead::Plain, "/v2/", None).await?;
        let mut authorization = None;
        if first.status == StatusCode::UNAUTHORIZED {
            authorization = Some(self.log_in(repository, &first, "pull,push").await?);
        }
        let service = self.known().services.get(&origin).cloned();
        let service = service.ok_or_else(|| RegistryError::unreachable(&origin, "no answer"))?;
        let write = async |method: Method, path: &str| {
            let mut request = request(method, path);
            if let Some(authorization) = &authorization {
                service.check_encrypted().map_err(RegistryError::denied)?;
                request = request.header(header::AUTHORIZATION, authorization);
            }
            let request = request.header(header::CONTENT_LENGTH, 0).body(Vec::new());
            let request =
                request.map_err(|_| RegistryError::unreachable(&origin, "bad address"))?;
            Ok::<_, ActivityError>(service.write(request, serde_json::Value::Null).await?)
        };
        let started = write(Method::POST, &path).await?;
        if started.status.is_server_error() {
            return Err(self.refusal(repository, started.status).await.into());
        } else if started.status != StatusCode::ACCEPTED {
            let message = format!(
                "this machine may not push to {repository} ({}); create the repository, or name a \
                 login that may write with --registry-auth FILE",
                started.status
            );
            return Err(RegistryError::denied(message).into());
        }
        let upload = started.headers.get(header::LOCATION);
        let upload = upload.and_then(|value| value.to_str().ok()?.parse::<http::Uri>().ok());
        if let Some(upload) = upload.as_ref().and_then(http::Uri::path_and_query) {
            // A registry that refuses this purges the empty upload by itself.
            write(Method::DELETE, upload.as_str()).await?;
        }
        Ok(())
    }

    /// Never held across an await.
    fn known(&self) -> MutexGuard<'_, Known<'a>> {
        self.known.lock()
    }

    /// The body of what is at `path` below a repository.
    fn fetch<'b>(
        &'b self,
        read: RegistryRead,
        repository: &'b Repository,
        path: String,
    ) -> BoxFuture<'b, Result<Option<Vec<u8>>, RegistryError>> {
        Box::pin(async move {
            // The semaphore is never closed.
            let _permit = self.requests.acquire().await;
            let url = url_of(repository, &path);
            let earlier = self.known().authorizations.get(repository).cloned();
            let mut response = self.follow(read, &url, earlier.as_deref()).await?;
            if response.status == StatusCode::UNAUTHORIZED {
                let authorization = self.log_in(repository, &response, "pull").await?;
                response = self.follow(read, &url, Some(&authorization)).await?;
                self.known().authorizations.insert(repository.clone(), authorization);
            }
            match response.status {
                StatusCode::OK | StatusCode::PARTIAL_CONTENT => Ok(Some(response.body)),
                StatusCode::NOT_FOUND => Ok(None),
                status => Err(self.refusal(repository, status).await),
            }
        })
    }

    async fn refusal(&self, repository: &Repository, status: StatusCode) -> RegistryError {
        if !matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return RegistryError::unreachable(repository.host(), &format!("it answers {status}"));
        }
        match self.logins.of(repository).await {
            Ok(credentials) => self.denial(repository, credentials.as_ref()),
            Err(failure) => failure.into(),
        }
    }

    fn denial(&self, repository: &Repository, credentials: Option<&Credentials>) -> RegistryError {
        let host = repository.host();
        let why = match credentials {
            Some(Credentials::Basic(_)) => {
                format!("{host} refuses this machine's login for {repository}")
            }
            Some(Credentials::IdentityToken) => format!(
                "the credentials for {repository} are an identity token, but windlass needs a user \
                 and a password"
            ),
            None if self.logins.is_in_docker_store(host) => format!(
                "the credentials for {host} are in Docker's credsStore, but windlass and oc only \
                 run a credential helper that credHelpers names"
            ),
            None => format!("this machine has no login for {repository}"),
        };
        RegistryError::denied(format!(
            "{why}; run `podman login {host}`, or name a pull secret with --registry-auth FILE"
        ))
    }

    /// Answers a challenge. Returns the value of the `Authorization` header.
    pub async fn log_in(
        &self,
        repository: &Repository,
        challenged: &ServiceResponse,
        actions: &str,
    ) -> Result<String, RegistryError> {
        let credentials = self.logins.of(repository).await?;
        let basic = match &credentials {
            Some(Credentials::Basic(login)) => Some(format!("Basic {login}")),
            // A public repository gives a token without credentials.
            Some(Credentials::IdentityToken) | None => None,
        };
        let refused = || self.denial(repository, credentials.as_ref());
        let scope = format!("repository:{}:{actions}", repository.path());
        match Challenge::of(&challenged.headers, &scope).ok_or_else(refused)? {
            Challenge::Basic => basic.ok_or_else(refused),
            Challenge::Bearer { url } => {
                let response = self.follow(RegistryRead::Plain, &url, basic.as_deref()).await?;
                if response.status != StatusCode::OK {
                    return Err(self.refusal(repository, response.status).await);
                }
                let token = token_of(&response.body).ok_or_else(refused)?;
                Ok(format!("Bearer {token}"))
            }
        }
    }

    /// Follows redirects. Only the first server gets the authorization.
    async fn follow(
        &self,
        read: RegistryRead,
        url: &str,
        authorization: Option<&str>,
    ) -> Result<ServiceResponse, RegistryError> {
        let (first, mut path) = split(url)?;
        let mut origin = first.clone();
        for _ in 0..MOST_REDIRECTS {
            let authorization = authorization.filter(|_| origin == first);
            let mut response = self.send(&origin, read, &path, authorization).await?;
            let is_refused = matches!(response.status.as_u16(), 401 | 403);
            if is_refused && origin != first {
                // An address of the storage may be signed for GET only. Its challenge is not ours.
                response.status =
                    if read == RegistryRead::Head { StatusCode::OK } else { StatusCode::FORBIDDEN };
            }
            let location = response.headers.get(header::LOCATION);
            let location = location.and_then(|value| value.to_str().ok());
            match location.filter(|_| response.status.is_redirection()) {
                None => return Ok(response),
                Some(next) if next.starts_with('/') => next.clone_into(&mut path),
                Some(next) => (origin, path) = split(next)?,
            }
        }
        Err(RegistryError::unreachable(&first, "too many redirects"))
    }

    async fn send(
        &self,
        origin: &str,
        read: RegistryRead,
        path: &str,
        authorization: Option<&str>,
    ) -> Result<ServiceResponse, RegistryError> {
        let known = self.known().services.get(origin).cloned();
        let services = match known {
            Some(service) => vec![service],
            None => self.ways_to(origin).await?,
        };
        let mut first_cause = None;
        for service in services {
            if authorization.is_some() {
                service.check_encrypted().map_err(RegistryError::denied)?;
            }
            match send_patiently(self.cluster, &service, read, path, authorization).await {
                Ok(response) => {
                    self.known().services.insert(origin.to_owned(), service);
                    return Ok(response);
                }
                Err(cause) => _ = first_cause.get_or_insert(cause),
            }
        }
        let cause = first_cause.unwrap_or_default();
        Err(RegistryError::unreachable(origin, &cause))
    }

    /// With the user's certificates, with the system's, and unencrypted if the user allowed that.
    async fn ways_to(&self, origin: &str) -> Result<Vec<Service<'a>>, RegistryError> {
        let plain = origin.replacen("https://", "http://", 1);
        let is_allowed = plain != origin && self.cluster.plain_http().check(&plain).is_ok();
        let own = self.access.ca_file.as_ref().map(|file| (origin, Trust::File(file.into())));
        let usual = [Some((origin, Trust::System)), is_allowed.then_some((&*plain, Trust::System))];
        let ways: Vec<_> = [own].into_iter().chain(usual).flatten().collect();
        let mut services = Vec::new();
        for (url, trust) in ways {
            let service = self.cluster.outside().service(url, trust).await;
            services.push(service.map_err(RegistryError::denied)?);
        }
        Ok(services)
    }
}

fn url_of(repository: &Repository, path: &str) -> String {
    format!("https://{}/v2/{}/{path}", repository.host(), repository.path())
}

/// The error does not quote the address, which may be signed.
fn split(url: &str) -> Result<(String, String), RegistryError> {
    let is_web = url.starts_with("https://") || url.starts_with("http://");
    let parts = split_url(url).ok().filter(|_| is_web);
    let (server, path) = parts.ok_or_else(|| {
        let message = "a registry names an address that is not valid".to_owned();
        RegistryError::new(RegistryErrorKind::Unreachable, message)
    })?;
    Ok((server.to_string().trim_end_matches('/').to_owned(), path))
}

async fn send_patiently(
    cluster: &Cluster,
    service: &Service<'_>,
    read: RegistryRead,
    path: &str,
    authorization: Option<&str>,
) -> Result<ServiceResponse, String> {
    let mut pauses = PAUSES.into_iter();
    loop {
        let mut request = read.request(path);
        if let Some(authorization) = authorization {
            let mut value =
                HeaderValue::try_from(authorization).map_err(|_| "its login is not valid")?;
            value.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, value);
        }
        let request = request.body(Vec::new());
        let request = request.map_err(|_| "it names an address that is not valid")?;
        let outcome = service.read(request).await;
        let is_busy = |it: StatusCode| it.is_server_error() || it == StatusCode::TOO_MANY_REQUESTS;
        match (outcome, pauses.next()) {
            (Ok(response), Some(pause)) if is_busy(response.status) => {
                tokio::time::sleep(pause.div_f64(cluster.clock_speed())).await;
            }
            (Err(error), Some(_)) if matches!(error.failure, CallFailure::Lost(_)) => {}
            (outcome, _) => return outcome.map_err(|error| why_unanswered(&error.failure)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ca_is_suggested_only_if_it_could_help() {
        for (cause, suggests_ca) in [
            (UNKNOWN_AUTHORITY, true),
            ("its certificate expired on 2020-12-31 00:00 UTC", false),
            ("its certificate is for other.test, not for mirror", false),
        ] {
            let message = RegistryError::unreachable("https://mirror", cause).message;
            assert_eq!(message.contains("--registry-ca"), suggests_ca, "{message}");
        }
    }
}
