//! The user's logins for registries, from the files that `oc` and `podman` read.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_engine::secrets::remember;
use windlass_input::limits::LOGIN;

use super::Repository;

/// Paths only, so it can be journaled. The default uses the auth files of `oc`, and the system's
/// certificates.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RegistryAccess {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
}

impl RegistryAccess {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// As on a command line.
    pub fn options(&self) -> impl Iterator<Item = [&str; 2]> {
        let logins = self.auth_file.as_deref().map(|file| ["--registry-auth", file]);
        let trust = self.ca_file.as_deref().map(|file| ["--registry-ca", file]);
        logins.into_iter().chain(trust)
    }

    /// One line for each file, as shown for approval.
    pub fn local_uses(&self) -> Vec<String> {
        let logins = self
            .auth_file
            .iter()
            .map(|file| format!("log in to image registries with {}", quote(file)));
        let trust = self
            .ca_file
            .iter()
            .map(|file| format!("trust the certificates in {} for registries", quote(file)));
        logins.chain(trust).collect()
    }
}

/// Where `oc` looks if no file is named, the preferred one first. upstream: registry-logins
pub(super) fn default_files(variable: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let below = |name: &str, path: &str| variable(name).map(|dir| format!("{dir}/{path}"));
    let user = rustix::process::getuid().as_raw();
    let files = [
        below("XDG_RUNTIME_DIR", "containers/auth.json")
            .or_else(|| Some(format!("/run/containers/{user}/auth.json"))),
        below("XDG_CONFIG_HOME", "containers/auth.json")
            .or_else(|| below("HOME", ".config/containers/auth.json")),
        below("DOCKER_CONFIG", "config.json").or_else(|| below("HOME", ".docker/config.json")),
    ];
    files.into_iter().flatten().collect()
}

/// `USER:PASSWORD` in base64, by registry or by a path on it. Has no `Debug`, on purpose.
#[derive(Default)]
pub(super) struct Logins(BTreeMap<String, String>);

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuthFile {
    auths: BTreeMap<String, AuthEntry>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuthEntry {
    auth: String,
    username: String,
    password: String,
}

impl Logins {
    /// Earlier files win. The error quotes nothing of the text.
    pub(super) fn add(&mut self, path: &str, text: &str) -> Result<(), String> {
        let file: AuthFile = LOGIN.json(text).map_err(|error| {
            format!(
                "the auth file {path} is not valid at {error}; `podman login --authfile FILE HOST` \
                 writes one"
            )
        })?;
        for (key, entry) in file.auths {
            let login = if entry.auth.is_empty() && !entry.username.is_empty() {
                STANDARD.encode(format!("{}:{}", entry.username, entry.password))
            } else {
                entry.auth.split_whitespace().collect()
            };
            // An empty entry stands for a credential helper.
            if !login.is_empty() {
                remember_login(&login);
                self.0.entry(scope_of(&key).to_owned()).or_insert(login);
            }
        }
        Ok(())
    }

    /// The login with the longest matching path.
    pub(super) fn of(&self, repository: &Repository) -> Option<&str> {
        let is_match = |scope: &str| !scope.starts_with('*') && repository.is_within(scope);
        let mut logins = self.0.iter().rev();
        logins.find(|(scope, _)| is_match(scope)).map(|(_, login)| login.as_str())
    }
}

/// A program may print the login as it is stored, or the password in it.
fn remember_login(login: &str) {
    remember(login);
    if let Ok(decoded) = STANDARD.decode(login)
        && let Some((_, password)) = String::from_utf8_lossy(&decoded).split_once(':')
    {
        remember(password);
    }
}

/// `docker login` has written addresses as keys. Only their host counts.
fn scope_of(key: &str) -> &str {
    match key.split_once("://") {
        Some((_, address)) => address.split('/').next().unwrap_or(address),
        None => key.trim_end_matches('/'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_for_its_registry_or_path_only() {
        let mut logins = Logins::default();
        let podman = r#"{"auths": {"a.example.com": {"auth": "host"},
            "a.example.com/ocp": {"auth": "path", "email": "me"}, "b.example.com": {}}}"#;
        let docker = r#"{"credsStore": "pass", "auths": {"a.example.com": {"auth": "second"},
            "https://b.example.com/v1/": {"username": "u", "password": "p"}}}"#;
        logins.add("podman", podman).unwrap();
        logins.add("docker", docker).unwrap();
        for (repository, expected) in [
            ("a.example.com/ocp/release", Some("path")),
            ("a.example.com/ocp4", Some("host")),
            ("b.example.com/ocp", Some("dTpw")),
            ("a.example.com:5000/ocp", None),
            ("a.example.com.example.org/ocp", None),
        ] {
            assert_eq!(logins.of(&repository.parse().unwrap()), expected);
        }
        let error = logins.add("bad", r#"{"auths": "hunter2"}"#).unwrap_err();
        assert!(error.contains("bad") && !error.contains("hunter2"));
    }

    #[test]
    fn variables_move_the_default_files() {
        let set = |name: &str| (name != "XDG_CONFIG_HOME").then(|| format!("${name}"));
        assert_eq!(
            default_files(set),
            [
                "$XDG_RUNTIME_DIR/containers/auth.json",
                "$HOME/.config/containers/auth.json",
                "$DOCKER_CONFIG/config.json"
            ]
        );
    }
}
