//! The HTTP side of the registries and of the signature store. Content is served as by
//! docker-registry 2.8, and logins are those of a registry with a token service.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use serde_json::{Value, json};
use windlass_sim_common::outside::{LOGIN, OutsideServer, OutsideWorld};
use windlass_sim_common::releases::images::{
    LIST, MANIFEST, OCI_MANIFEST, StoredBlob, StoredRepository,
};
use windlass_sim_common::releases::{MIRROR, SIGNATURE_STORE, SOURCE, pgp};

use crate::{Access, Quirk, Registries};

/// Serves the source's blobs, to clients that send it no login.
const STORAGE: &str = "cdn.quay.io";
const TOKEN_SECONDS: i64 = 300;
/// What a client gets for a tag if it accepts nothing newer.
const OLD_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v1+prettyjws";

type HttpAnswer = Response<Vec<u8>>;

struct RegistryServer(Registries);

pub(crate) fn install(registries: &Registries, outside: &OutsideWorld) {
    let server = Arc::new(RegistryServer(registries.clone()));
    let store = SIGNATURE_STORE.split('/').nth(2).unwrap_or_default();
    let mirror = MIRROR.split(':').next().unwrap_or_default();
    for host in [SOURCE, STORAGE, store, mirror] {
        outside.serve(host, server.clone());
    }
}

impl OutsideServer for RegistryServer {
    /// An upload can be opened, but only `oc` fills one.
    fn is_act(&self, _: &Request<String>) -> bool {
        false
    }

    fn answer(&self, request: &Request<String>) -> Option<HttpAnswer> {
        let host = request.uri().authority()?.as_str();
        let url = request.uri().to_string();
        let signed = url.strip_prefix(SIGNATURE_STORE);
        let is_vendors = signed.is_some() || host == STORAGE;
        let access = self.0.access(if is_vendors { SOURCE } else { host });
        if access == Access::Unreachable || request.uri().scheme_str() != Some("https") {
            return None;
        }
        let mut answer = match (signed, request.uri().path()) {
            (Some(path), _) => self.signature(path),
            (_, path) if host == STORAGE => self.stored_blob(request, path),
            (_, "/v2/auth")
                if self.0.has_quirk(host, Quirk::TokensOnlyAsJson) && !accepts_json(request) =>
            {
                answer(StatusCode::NOT_ACCEPTABLE, &[], "Not Acceptable")
            }
            (_, "/v2/auth") => self.token(request, access),
            (_, path) => match path.strip_prefix("/v2/") {
                Some(path) => self.api(request, host, path),
                None => not_found(),
            },
        };
        let length = HeaderValue::from(answer.body().len());
        answer.headers_mut().insert(header::CONTENT_LENGTH, length);
        if request.method() == Method::HEAD {
            answer.body_mut().clear();
        }
        Some(answer)
    }
}

impl RegistryServer {
    fn now(&self) -> i64 {
        self.0.0.store.clock().now().timestamp()
    }

    fn signature(&self, path: &str) -> HttpAnswer {
        let mut digests = self.0.0.payloads.values().map(|it| it.digest());
        let signed = digests.find(|it| path == format!("/{}/signature-1", it.replace(':', "=")));
        signed.map_or_else(not_found, |it| Response::new(pgp::signature(it)))
    }

    fn stored_blob(&self, request: &Request<String>, path: &str) -> HttpAnswer {
        if request.headers().contains_key(header::AUTHORIZATION) {
            let text = "Only one auth mechanism allowed";
            return answer(StatusCode::BAD_REQUEST, &[], text);
        }
        let state = self.0.state();
        let digest = path.trim_start_matches('/');
        let mut blobs = state.repositories.values().map(|it| it.blobs.get(digest));
        let blob = blobs.find_map(|it| it);
        blob.map_or_else(not_found, |it| Response::new(it.bytes.clone()))
    }

    /// A token says when it expires, and lists what it grants. No login is needed.
    fn token(&self, request: &Request<String>, access: Access) -> HttpAnswer {
        let login = format!("Basic {}", STANDARD.encode(format!("{LOGIN}:{LOGIN}")));
        let given = request.headers().get(header::AUTHORIZATION);
        if access == Access::Denied || given.is_some_and(|it| *it != login) {
            return refusal(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", "Invalid login");
        }
        let query = request.uri().query().unwrap_or_default();
        let mut words = vec![(self.now() + TOKEN_SECONDS).to_string()];
        for (_, scope) in form_urlencoded::parse(query.as_bytes()).filter(|it| it.0 == "scope") {
            let (resource, actions) = scope.rsplit_once(':').unwrap_or_default();
            let actions = actions.split(',');
            let granted = actions.filter(|it| *it == "pull" || access == Access::Open);
            words.extend(granted.map(|action| format!("{resource}:{action}")));
        }
        let token = STANDARD.encode(words.join(" "));
        let body = json!({ "token": token, "expires_in": TOKEN_SECONDS });
        document(StatusCode::OK, &body)
    }

    fn is_granted(&self, request: &Request<String>, needed: Option<&str>) -> Option<()> {
        let given = request.headers().get(header::AUTHORIZATION)?;
        let token = STANDARD.decode(given.as_bytes().strip_prefix(b"Bearer ")?);
        let token = String::from_utf8(token.ok()?).ok()?;
        let mut words = token.split(' ');
        let is_fresh = words.next()?.parse::<i64>().ok()? > self.now();
        (is_fresh && needed.is_none_or(|needed| words.any(|it| it == needed))).then_some(())
    }

    fn api(&self, request: &Request<String>, host: &str, path: &str) -> HttpAnswer {
        let route = ["/manifests/", "/blobs/", "/tags/"].into_iter();
        let mut route = route.filter_map(|kind| Some((kind, path.rsplit_once(kind)?)));
        let (kind, (name, reference)) = route.next().unwrap_or_default();
        let is_read = [Method::GET, Method::HEAD].contains(request.method());
        let [action, actions] = if is_read { ["pull"; 2] } else { ["push", "pull,push"] };
        let needed = (!name.is_empty()).then(|| format!("repository:{name}:{action}"));
        if self.is_granted(request, needed.as_deref()).is_none() {
            let scope = needed.map(|_| format!(",scope=\"repository:{name}:{actions}\""));
            return challenge(host, &scope.unwrap_or_default());
        }
        if kind == "/blobs/"
            && request.method() == Method::HEAD
            && self.0.has_quirk(host, Quirk::BlobsOnlyByGet)
        {
            return not_found();
        }
        let state = self.0.state();
        let empty = StoredRepository::default();
        let known = state.repositories.get(&format!("{host}/{name}"));
        let repository = known.unwrap_or(&empty);
        match (kind, reference) {
            _ if path.is_empty() => document(StatusCode::OK, &json!({})),
            ("/blobs/", "uploads/") if request.method() == Method::POST => {
                let upload = format!("https://{host}/v2/{name}/blobs/uploads/1");
                answer(StatusCode::ACCEPTED, &[("location", &upload)], "")
            }
            ("/blobs/", "uploads/1") if request.method() == Method::DELETE => {
                answer(StatusCode::NO_CONTENT, &[], "")
            }
            _ if !is_read => refusal(StatusCode::METHOD_NOT_ALLOWED, "UNSUPPORTED", "use oc"),
            ("/manifests/", _) => manifest(request, repository, reference),
            ("/blobs/", _) => match repository.blobs.get(reference) {
                None => unknown("BLOB_UNKNOWN", "blob unknown to registry"),
                Some(_) if host == SOURCE && request.method() == Method::GET => {
                    let place = format!("https://{STORAGE}/{reference}");
                    answer(StatusCode::TEMPORARY_REDIRECT, &[("location", &place)], "")
                }
                Some(blob) => blob_content(request, blob),
            },
            ("/tags/", "list") if known.is_none() => {
                unknown("NAME_UNKNOWN", "repository name not known to registry")
            }
            ("/tags/", "list") => {
                let tags: Vec<&String> = repository.tags.keys().collect();
                document(StatusCode::OK, &json!({ "name": name, "tags": tags }))
            }
            _ => not_found(),
        }
    }
}

/// Wildcards in `Accept` do not count. For a tag, the registry falls back to what the client takes.
fn manifest(request: &Request<String>, from: &StoredRepository, reference: &str) -> HttpAnswer {
    let accepts = |media: &str| {
        let all = request.headers().get_all(header::ACCEPT).iter();
        all.filter_map(|it| it.to_str().ok()).any(|it| it.contains(media))
    };
    let Some(image) = from.find(reference) else {
        return unknown("MANIFEST_UNKNOWN", "manifest unknown");
    };
    let media = image.manifest.media;
    if media == OCI_MANIFEST && !accepts(media) {
        let why = "OCI manifest found, but accept header does not support OCI manifests";
        return unknown("MANIFEST_UNKNOWN", why);
    }
    if accepts(media) || reference == image.digest() {
        content(&image.manifest, media)
    } else if media == LIST && accepts(MANIFEST) {
        content(&image.native().manifest, MANIFEST)
    } else {
        let old = json!({ "schemaVersion": 1, "tag": reference }).to_string();
        content(&StoredBlob::new(OLD_MANIFEST, old), OLD_MANIFEST)
    }
}

fn accepts_json(request: &Request<String>) -> bool {
    let all = request.headers().get_all(header::ACCEPT).iter();
    let all: Vec<&str> = all.filter_map(|it| it.to_str().ok()).collect();
    let listed = all.join(",");
    let matching = ["application/json", "application/*", "*/*"];
    all.is_empty() || matching.iter().any(|media| listed.contains(media))
}

fn blob_content(request: &Request<String>, blob: &StoredBlob) -> HttpAnswer {
    if let Some((first, last)) = range_of(request)
        && let Some(part) = blob.bytes.get(first..=last)
    {
        let range = format!("bytes {first}-{last}/{}", blob.bytes.len());
        return answer(StatusCode::PARTIAL_CONTENT, &[("content-range", &range)], part);
    }
    content(blob, "application/octet-stream")
}

/// The first and the last byte that a request asks for.
fn range_of(request: &Request<String>) -> Option<(usize, usize)> {
    let range = request.headers().get(header::RANGE)?.to_str().ok()?;
    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
    Some((first.parse().ok()?, last.parse().ok()?))
}

fn content(blob: &StoredBlob, media: &str) -> HttpAnswer {
    let headers = [("content-type", media), ("docker-content-digest", &blob.digest)];
    answer(StatusCode::OK, &headers, blob.bytes.clone())
}

fn challenge(host: &str, scope: &str) -> HttpAnswer {
    let why = "authentication required";
    let mut answer = refusal(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", why);
    let how = format!("Bearer realm=\"https://{host}/v2/auth\",service=\"{host}\"{scope}");
    if let Ok(how) = HeaderValue::try_from(how) {
        answer.headers_mut().insert(header::WWW_AUTHENTICATE, how);
    }
    answer
}

fn not_found() -> HttpAnswer {
    answer(StatusCode::NOT_FOUND, &[], "404 page not found\n")
}

fn unknown(code: &str, message: &str) -> HttpAnswer {
    refusal(StatusCode::NOT_FOUND, code, message)
}

fn refusal(status: StatusCode, code: &str, message: &str) -> HttpAnswer {
    let errors = json!({ "errors": [{ "code": code, "message": message }] });
    document(status, &errors)
}

fn document(status: StatusCode, body: &Value) -> HttpAnswer {
    let media = [("content-type", "application/json; charset=utf-8")];
    answer(status, &media, body.to_string())
}

fn answer(
    status: StatusCode,
    headers: &[(&'static str, &str)],
    body: impl Into<Vec<u8>>,
) -> HttpAnswer {
    let mut answer = Response::new(body.into());
    *answer.status_mut() = status;
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            answer.headers_mut().insert(*name, value);
        }
    }
    answer
}
