//! Finds and parses `clouds.yaml` as OpenStack's tools do.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use windlass_engine::ActivityError;
use windlass_engine::secrets::remember;
use windlass_input::SAVE_AS_UTF8;
use windlass_input::limits::LOGIN;

/// OpenStack's standard variable for the file's path.
const VARIABLE: &str = "OS_CLIENT_CONFIG_FILE";

/// Even a hundred clouds take only tens of kilobytes.
const LARGEST: u64 = 1024 * 1024;

/// A string that is never displayed.
#[derive(Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub(super) fn reveal(&self) -> &str {
        &self.0
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(not shown)")
    }
}

/// Cloud connection settings and credentials.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CloudAccess {
    /// Keystone's address: `https://cloud.example.com:5000/v3`.
    pub auth_url: String,
    pub login: CloudLogin,
    /// For clouds with several regions.
    pub region: Option<String>,
    /// The endpoint type: `public`, `internal`, `admin`.
    pub interface: String,
    /// A CA bundle to use instead of the system's.
    pub ca_file: Option<PathBuf>,
}

impl CloudAccess {
    /// Uses an application credential and the public endpoints of any region.
    pub fn application(auth_url: &str, id: &str, secret: Secret) -> Self {
        let login = CloudLogin::Application { id: id.to_owned(), secret };
        Self {
            auth_url: auth_url.to_owned(),
            login,
            region: None,
            interface: "public".to_owned(),
            ca_file: None,
        }
    }
}

/// Cloud credentials.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CloudLogin {
    /// An application credential.
    Application { id: String, secret: Secret },
    /// A user, in a project.
    Password { user: KeystoneRef, password: Secret, project: KeystoneRef },
}

/// A user or project: by id, or by a name in a domain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeystoneRef {
    Id(String),
    Name { name: String, domain: Domain },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Domain {
    Id(String),
    Name(String),
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct CloudsFile {
    clouds: BTreeMap<String, CloudEntry>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct CloudEntry {
    auth: CloudAuth,
    auth_type: Option<String>,
    region_name: Option<String>,
    interface: Option<String>,
    cacert: Option<PathBuf>,
    verify: Option<bool>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct CloudAuth {
    auth_url: Option<String>,
    username: Option<String>,
    user_id: Option<String>,
    password: Option<Secret>,
    project_name: Option<String>,
    project_id: Option<String>,
    user_domain_name: Option<String>,
    user_domain_id: Option<String>,
    project_domain_name: Option<String>,
    project_domain_id: Option<String>,
    domain_name: Option<String>,
    domain_id: Option<String>,
    application_credential_id: Option<String>,
    application_credential_secret: Option<Secret>,
}

/// Finds a cloud's login in the file named by the variable, or else in the working, home or system
/// directory.
pub(crate) async fn find(name: &str) -> Result<CloudAccess, ActivityError> {
    let named = std::env::var_os(VARIABLE).map(PathBuf::from);
    let home = std::env::var_os("HOME").map(PathBuf::from);
    let places: Vec<PathBuf> = match &named {
        Some(path) => vec![path.clone()],
        None => [
            Some(PathBuf::from(".")),
            home.map(|home| home.join(".config/openstack")),
            Some("/etc/openstack".into()),
        ]
        .into_iter()
        .flatten()
        .map(|folder| folder.join("clouds.yaml"))
        .collect(),
    };
    for path in &places {
        match tokio::fs::metadata(path).await {
            Ok(found) if found.len() > LARGEST => {
                return Err(unusable(path, "it is larger than 1 MiB"));
            }
            Ok(_) => return read(path, name).await,
            Err(_) => {}
        }
    }
    let looked: Vec<String> = places.iter().map(|path| path.display().to_string()).collect();
    let message = format!("there is no {}; set {VARIABLE}=FILE, then retry", looked.join(", "));
    Err(ActivityError::permanent("no-clouds", message))
}

/// Passwords may be in an adjacent `secure.yaml`.
async fn read(path: &Path, name: &str) -> Result<CloudAccess, ActivityError> {
    let clouds = LOGIN.text_async(path).await;
    let clouds = clouds.map_err(|error| unusable(path, &error.to_string()))?;
    let secure = path.with_file_name("secure.yaml");
    let secrets = match LOGIN.text_async(&secure).await {
        Ok(text) => Some(text),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(unusable(&secure, &error.to_string())),
    };
    let base = path.parent().unwrap_or(Path::new("."));
    parse(&clouds, secrets.as_deref(), name, base).map_err(|why| unusable(path, &why))
}

fn unusable(path: &Path, why: &str) -> ActivityError {
    let advice = if why.ends_with(SAVE_AS_UTF8) { "" } else { "; fix it, then retry" };
    ActivityError::permanent(
        "bad-clouds",
        format!("{} can't be used: {why}{advice}", path.display()),
    )
}

fn parse(
    text: &str,
    secrets: Option<&str>,
    name: &str,
    base: &Path,
) -> Result<CloudAccess, String> {
    let file: CloudsFile = LOGIN.yaml(text)?;
    let there: Vec<&str> = file.clouds.keys().map(String::as_str).collect();
    let there = if there.is_empty() { "none".to_owned() } else { there.join(", ") };
    let mut clouds = file.clouds;
    let mut entry = clouds
        .remove(name)
        .ok_or_else(|| format!("it has no cloud {name:?}, only: {there}; choose one of these"))?;
    if let Some(secrets) = secrets {
        let file: CloudsFile =
            LOGIN.yaml(secrets).map_err(|error| format!("secure.yaml {}", String::from(error)))?;
        if let Some(more) = { file.clouds }.remove(name) {
            entry.auth.password = entry.auth.password.or(more.auth.password);
            let secret = entry
                .auth
                .application_credential_secret
                .or(more.auth.application_credential_secret);
            entry.auth.application_credential_secret = secret;
        }
    }
    let auth = &entry.auth;
    for secret in auth.password.iter().chain(&auth.application_credential_secret) {
        remember(secret.reveal());
    }
    if entry.verify == Some(false) {
        return Err(format!(
            "cloud {name} has `verify: false`, which could send the password to the wrong server; \
             set cacert to its CA certificate instead"
        ));
    }
    let auth_url = entry
        .auth
        .auth_url
        .clone()
        .filter(|url| !url.is_empty())
        .ok_or(format!("cloud {name} has no auth_url"))?;
    if !auth_url.starts_with("https://") && !auth_url.starts_with("http://") {
        return Err(format!("the auth_url of cloud {name} does not begin with https://"));
    }
    Ok(CloudAccess {
        auth_url,
        login: entry.login(name)?,
        region: entry.region_name.clone().filter(|region| !region.is_empty()),
        // Older files use `publicURL`.
        interface: entry
            .interface
            .as_deref()
            .map_or("public", |text| text.trim_end_matches("URL"))
            .to_owned(),
        ca_file: entry.cacert.map(|path| base.join(path)),
    })
}

impl CloudEntry {
    fn login(&self, name: &str) -> Result<CloudLogin, String> {
        let auth = &self.auth;
        let kind = self.auth_type.as_deref().unwrap_or(match auth.application_credential_id {
            Some(_) => "v3applicationcredential",
            None => "password",
        });
        match kind {
            "v3applicationcredential" => {
                let missing =
                    |what: &str| format!("cloud {name} has no application_credential_{what}");
                let id = auth.application_credential_id.clone().ok_or_else(|| missing("id"))?;
                let secret =
                    auth.application_credential_secret.clone().filter(|secret| !secret.is_empty());
                Ok(CloudLogin::Application { id, secret: secret.ok_or_else(|| missing("secret"))? })
            }
            "password" | "v3password" => {
                let domain = |id: &Option<String>, name: &Option<String>| {
                    let id = id.as_ref().or(auth.domain_id.as_ref());
                    let name = name.as_ref().or(auth.domain_name.as_ref());
                    match (id, name) {
                        (Some(id), _) => Domain::Id(id.clone()),
                        (None, Some(name)) => Domain::Name(name.clone()),
                        (None, None) => Domain::Id("default".to_owned()),
                    }
                };
                let named = |id: &Option<String>, name: &Option<String>, domain| match (id, name) {
                    (Some(id), _) => Some(KeystoneRef::Id(id.clone())),
                    (None, Some(name)) => Some(KeystoneRef::Name { name: name.clone(), domain }),
                    (None, None) => None,
                };
                let user = named(
                    &auth.user_id,
                    &auth.username,
                    domain(&auth.user_domain_id, &auth.user_domain_name),
                );
                let project = named(
                    &auth.project_id,
                    &auth.project_name,
                    domain(&auth.project_domain_id, &auth.project_domain_name),
                );
                Ok(CloudLogin::Password {
                    user: user.ok_or(format!("cloud {name} has no username"))?,
                    password: auth
                        .password
                        .clone()
                        .filter(|p| !p.is_empty())
                        .ok_or(format!("cloud {name} has no password"))?,
                    project: project.ok_or(format!("cloud {name} has no project_name"))?,
                })
            }
            other => Err(format!(
                "cloud {name} has auth_type {other}; only password and v3applicationcredential \
                 are supported"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, secrets: Option<&str>, expect: Result<CloudAccess, &str>) {
        let found = parse(text, secrets, "prod", Path::new("/base"));
        assert_eq!(found, expect.map_err(str::to_owned), "{text}");
    }

    fn access(login: CloudLogin) -> CloudAccess {
        let auth_url = "https://cloud.example.com:5000/v3".to_owned();
        CloudAccess { auth_url, login, region: None, interface: "public".to_owned(), ca_file: None }
    }

    #[test]
    fn logins_are_read_as_openstacks_own_tools_read_them() {
        let application = "clouds:\n  prod:\n    auth_type: v3applicationcredential\n    \
             region_name: west\n    interface: internalURL\n    cacert: ca.pem\n    auth:\n      \
             auth_url: https://cloud.example.com:5000/v3\n      application_credential_id: a1\n";
        let login = CloudLogin::Application { id: "a1".to_owned(), secret: Secret::new("s3cret") };
        let expect = CloudAccess {
            region: Some("west".to_owned()),
            interface: "internal".to_owned(),
            ca_file: Some("/base/ca.pem".into()),
            ..access(login)
        };
        let secret = "clouds:\n  prod:\n    auth:\n      application_credential_secret: s3cret\n";
        check(application, Some(secret), Ok(expect.clone()));
        check(application, None, Err("cloud prod has no application_credential_secret"));
        check(
            &format!("{application}      application_credential_secret: s3cret\n"),
            None,
            Ok(expect),
        );
    }

    #[test]
    fn password_login_is_read_and_validated() {
        let password = "clouds:\n  prod:\n    auth:\n      auth_url: \
             https://cloud.example.com:5000/v3\n      username: ops\n      password: \
             hunter2\n      project_name: clusters\n      user_domain_name: Default\n";
        let user = KeystoneRef::Name {
            name: "ops".to_owned(),
            domain: Domain::Name("Default".to_owned()),
        };
        let project = KeystoneRef::Name {
            name: "clusters".to_owned(),
            domain: Domain::Id("default".to_owned()),
        };
        check(
            password,
            None,
            Ok(access(CloudLogin::Password { user, password: Secret::new("hunter2"), project })),
        );
        check(
            &password.replace("prod", "test"),
            None,
            Err("it has no cloud \"prod\", only: test; choose one of these"),
        );
        check(
            &password.replace("    auth:", "    verify: false\n    auth:"),
            None,
            Err("cloud prod has `verify: false`, which could send the password to the wrong \
                 server; set cacert to its CA certificate instead"),
        );
        check(
            &password.replace("https", "ftp"),
            None,
            Err("the auth_url of cloud prod does not begin with https://"),
        );
        check(&password.replace("username", "user"), None, Err("cloud prod has no username"));
        check(
            &password.replace("    auth:", "    auth_type: v3token\n    auth:"),
            None,
            Err("cloud prod has auth_type v3token; only password and v3applicationcredential are \
                 supported"),
        );
    }

    #[test]
    fn a_secret_is_shown_nowhere() {
        let login = CloudLogin::Application { id: "a1".to_owned(), secret: Secret::new("s3cret") };
        assert!(!format!("{:?}", access(login)).contains("s3cret"));
        let error = parse("clouds: [hunter2", None, "prod", Path::new("/")).unwrap_err();
        assert!(!error.contains("hunter2"), "{error}");
        check(
            "clouds:\n  prod:\n    auth: hunter2\n",
            None,
            Err("line 3: `auth` must have fields of its own; write them as in `name: value`"),
        );
    }
}
