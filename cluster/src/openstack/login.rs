//! Keystone: exchanges a login for a token and the service endpoints.

use std::collections::BTreeMap;

use http::{Request, StatusCode, header};
use serde::Deserialize;
use serde_json::{Value, json};

use super::clouds::{CloudAccess, CloudLogin, Domain, KeystoneRef};
use super::objects::CloudService;
use super::wire::{CloudResponse, split};
use crate::error::CallFailure;

/// The token header.
pub(super) const TOKEN: &str = "X-Auth-Token";
const NEW_TOKEN: &str = "X-Subject-Token";

/// A token and the service endpoints. Kept in memory only, and never displayed.
#[derive(Clone)]
pub(super) struct KeystoneSession {
    pub(super) token: header::HeaderValue,
    /// Each service's server and base path.
    services: BTreeMap<CloudService, (String, String)>,
}

#[derive(Deserialize)]
struct Body {
    token: KeystoneToken,
}

#[derive(Deserialize)]
struct KeystoneToken {
    #[serde(default)]
    catalog: Vec<CatalogEntry>,
}

#[derive(Deserialize)]
struct CatalogEntry {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    endpoints: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    interface: String,
    /// Keystone returns both fields; older versions only this one.
    #[serde(default)]
    region: Option<String>,
    #[serde(default)]
    region_id: Option<String>,
    url: String,
}

/// Keystone's server, and the request for a token.
pub(super) fn request(access: &CloudAccess) -> Result<(String, Request<Vec<u8>>), CallFailure> {
    let bad = || {
        CallFailure::NoCredentials(
            "the auth_url must have the form https://HOST/PATH, without a password".to_owned(),
        )
    };
    let (server, path) = split(&access.auth_url).ok_or_else(bad)?;
    let path = if path.ends_with("/v3") { path } else { format!("{path}/v3") };
    let request = Request::post(format!("{path}/auth/tokens"))
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::ACCEPT, "application/json")
        .body(asked(&access.login).to_string().into_bytes());
    Ok((server, request.map_err(|error| CallFailure::NotSent(error.to_string()))?))
}

fn asked(login: &CloudLogin) -> Value {
    let named = |named: &KeystoneRef| match named {
        KeystoneRef::Id(id) => json!({"id": id}),
        KeystoneRef::Name { name, domain: Domain::Id(id) } => {
            json!({"name": name, "domain": {"id": id}})
        }
        KeystoneRef::Name { name, domain: Domain::Name(domain) } => {
            json!({"name": name, "domain": {"name": domain}})
        }
    };
    match login {
        CloudLogin::Application { id, secret } => json!({
            "auth": {
                "identity": {
                    "methods": ["application_credential"],
                    "application_credential": {"id": id, "secret": secret.reveal()},
                },
            },
        }),
        CloudLogin::Password { user, password, project } => {
            let mut user = named(user);
            user["password"] = json!(password.reveal());
            let identity = json!({"methods": ["password"], "password": {"user": user}});
            json!({"auth": {"identity": identity, "scope": {"project": named(project)}}})
        }
    }
}

/// Parses Keystone's response. A body containing a token is never quoted.
pub(super) fn session(
    access: &CloudAccess,
    answer: &CloudResponse,
) -> Result<KeystoneSession, CallFailure> {
    if answer.status == StatusCode::UNAUTHORIZED {
        return Err(CallFailure::NoCredentials(format!(
            "{} rejects the login in clouds.yaml",
            access.auth_url
        )));
    }
    if !answer.status.is_success() {
        return Err(answer.refusal());
    }
    let unreadable =
        |why: &str| CallFailure::Unreadable(format!("{} returned {why}", access.auth_url));
    let mut token = answer.headers.get(NEW_TOKEN).cloned().ok_or_else(|| unreadable("no token"))?;
    token.set_sensitive(true);
    let body: Body = serde_json::from_slice(&answer.body)
        .map_err(|_| unreadable("a token without a catalogue"))?;
    let address = |service: CloudService| {
        let entry = body.token.catalog.iter().find(|entry| entry.kind == service.kind())?;
        let fits = |endpoint: &&Endpoint| {
            let region = endpoint.region_id.as_deref().or(endpoint.region.as_deref());
            endpoint.interface == access.interface
                && access.region.as_deref().is_none_or(|wanted| region == Some(wanted))
        };
        let (server, path) = split(&entry.endpoints.iter().find(fits)?.url)?;
        Some((service, (server, versioned(&path, service))))
    };
    Ok(KeystoneSession {
        token,
        services: CloudService::ALL.into_iter().filter_map(address).collect(),
    })
}

/// Some catalogues name the version, some do not; Nova's may be followed by the project.
fn versioned(path: &str, service: CloudService) -> String {
    let is_version = |part: &str| {
        part.strip_prefix('v').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    if path.split('/').any(is_version) {
        path.to_owned()
    } else {
        format!("{path}{}", service.version())
    }
}

impl KeystoneSession {
    /// A service's server and base path.
    pub(super) fn place(
        &self,
        service: CloudService,
        access: &CloudAccess,
    ) -> Result<(&str, &str), CallFailure> {
        let (server, path) = self.services.get(&service).ok_or_else(|| {
            let region =
                access.region.as_deref().map_or_default(|region| format!(" in region {region}"));
            let kind = service.kind();
            let interface = &access.interface;
            CallFailure::NotSent(format!(
                "the cloud has no {kind} service with {interface} addresses{region}"
            ))
        })?;
        Ok((server, path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::openstack::clouds::Secret;

    fn access(region: Option<&str>) -> CloudAccess {
        CloudAccess {
            auth_url: "https://cloud.example.com:5000".to_owned(),
            login: CloudLogin::Application { id: "a1".to_owned(), secret: Secret::new("s3cret") },
            region: region.map(str::to_owned),
            interface: "public".to_owned(),
            ca_file: None,
        }
    }

    #[test]
    fn token_request_targets_the_keystone_url() {
        let (server, request) = request(&access(None)).unwrap();
        assert_eq!(
            (server.as_str(), request.uri().path()),
            ("https://cloud.example.com:5000", "/v3/auth/tokens")
        );
        let body: Value = serde_json::from_slice(request.body()).unwrap();
        assert_eq!(
            body["auth"]["identity"]["application_credential"],
            json!({"id": "a1", "secret": "s3cret"})
        );
        let user =
            KeystoneRef::Name { name: "ops".to_owned(), domain: Domain::Id("default".to_owned()) };
        let login = CloudLogin::Password {
            user,
            password: Secret::new("hunter2"),
            project: KeystoneRef::Id("p1".to_owned()),
        };
        let body = asked(&login);
        assert_eq!(body["auth"]["identity"]["password"]["user"]["domain"]["id"], "default");
        assert_eq!(body["auth"]["scope"]["project"], json!({"id": "p1"}));
    }

    #[test]
    fn the_services_are_found_by_region_and_interface() {
        let endpoints = |url: &str| {
            json!([{"interface": "internal", "region": "west", "url": "http://10.0.0.1/"},
                {"interface": "public", "region_id": "east", "url": format!("{url}east")},
                {"interface": "public", "region": "west", "region_id": "west", "url": url}])
        };
        let body = json!({"token": {"catalog": [
            {"type": "network", "endpoints": endpoints("https://net.example.com/")},
            {"type": "compute", "endpoints": endpoints("https://nova.example.com/v2.1/p1/")},
        ]}});
        let mut answer = CloudResponse {
            status: StatusCode::CREATED,
            headers: header::HeaderMap::new(),
            body: body.to_string().into_bytes(),
        };
        assert!(matches!(session(&access(None), &answer), Err(CallFailure::Unreadable(_))));
        answer.headers.insert(NEW_TOKEN, header::HeaderValue::from_static("t1"));
        let access = access(Some("west"));
        let found = session(&access, &answer).ok().unwrap();
        assert_eq!(
            found.place(CloudService::Network, &access).unwrap(),
            ("https://net.example.com", "/v2.0")
        );
        assert_eq!(
            found.place(CloudService::Compute, &access).unwrap(),
            ("https://nova.example.com", "/v2.1/p1")
        );
        assert!(found.place(CloudService::LoadBalancer, &access).is_err());
        answer.status = StatusCode::UNAUTHORIZED;
        assert!(matches!(session(&access, &answer), Err(CallFailure::NoCredentials(_))));
    }
}
