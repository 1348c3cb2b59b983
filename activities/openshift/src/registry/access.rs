//! The user's logins for registries, from the files that `oc` and `podman` read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use windlass_cluster::shell::quote;
use windlass_engine::secrets::remember;
use windlass_input::limits::LOGIN;

use super::Repository;
use super::helper::{self, Credentials, HelperAnswer, HelperFailure};

/// How long a helper's answer is reused. A cloud's helper returns a token that can expire during a
/// long copy.
const HELPER_ANSWER_LIFETIME: Duration = Duration::from_mins(5);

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

/// The credentials in the auth files, and those of the helpers that the files name. It has no
/// `Debug`, on purpose.
#[derive(Default)]
pub(super) struct Logins {
    /// The preferred file comes first.
    files: Vec<FileLogins>,
    /// By helper and host. The lock is held while a helper runs, so that parallel requests start
    /// it only once.
    helper_answers: Mutex<BTreeMap<(String, String), (Instant, HelperAnswer)>>,
}

struct FileLogins {
    /// By registry, or by a path on it.
    stored: BTreeMap<String, Credentials>,
    /// The name of the helper, by registry.
    helpers: BTreeMap<String, String>,
    /// The registries whose credentials `docker login` has put into its `credsStore`.
    in_docker_store: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AuthFile {
    auths: BTreeMap<String, AuthEntry>,
    cred_helpers: Option<BTreeMap<String, String>>,
    creds_store: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuthEntry {
    auth: String,
    username: String,
    password: String,
    identitytoken: Option<String>,
}

impl AuthEntry {
    fn credentials(&self) -> Option<Credentials> {
        let login = if self.auth.is_empty() && !self.username.is_empty() {
            STANDARD.encode(format!("{}:{}", self.username, self.password))
        } else {
            self.auth.split_whitespace().collect()
        };
        let has_token = self.identitytoken.as_ref().is_some_and(|token| !token.is_empty());
        if has_token && password_in(&login).is_none_or(|password| password.is_empty()) {
            return Some(Credentials::IdentityToken);
        }
        (!login.is_empty()).then_some(Credentials::Basic(login))
    }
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
        let mut logins = FileLogins {
            stored: BTreeMap::new(),
            helpers: file.cred_helpers.unwrap_or_default(),
            in_docker_store: BTreeSet::new(),
        };
        for (key, entry) in &file.auths {
            let scope = scope_of(key).to_owned();
            if let Some(credentials) = entry.credentials() {
                remember_credentials(&credentials);
                logins.stored.entry(scope).or_insert(credentials);
            } else if file.creds_store.is_some() {
                logins.in_docker_store.insert(scope);
            }
        }
        self.files.push(logins);
        Ok(())
    }

    /// Finds the credentials that `oc` would use, so that a plan and the copy by `oc` agree.
    ///
    /// The longest matching path wins, and then the earliest file. If a file names a helper for the
    /// registry, the helper replaces that file's own entries. upstream: registry-credential-helpers
    pub(super) async fn of(
        &self,
        repository: &Repository,
    ) -> Result<Option<Credentials>, HelperFailure> {
        let host = repository.host();
        let is_match = |scope: &&str| !scope.starts_with('*') && repository.is_within(scope);
        let keys = self.files.iter().flat_map(|file| file.stored.keys().map(String::as_str));
        let scopes: BTreeSet<&str> = keys.filter(is_match).chain([host]).collect();
        for scope in scopes.into_iter().rev() {
            for file in &self.files {
                let found = match file.helpers.get(host) {
                    Some(name) => self.ask_helper(name, host).await?,
                    None => file.stored.get(scope).cloned(),
                };
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    /// Whether Docker's `credsStore` has the registry's credentials. `oc` and podman ignore it.
    pub(super) fn is_in_docker_store(&self, host: &str) -> bool {
        self.files.iter().any(|file| file.in_docker_store.contains(host))
    }

    async fn ask_helper(&self, name: &str, host: &str) -> HelperAnswer {
        let mut answers = self.helper_answers.lock().await;
        let key = (name.to_owned(), host.to_owned());
        if let Some((at, answer)) = answers.get(&key)
            && at.elapsed() < HELPER_ANSWER_LIFETIME
        {
            return answer.clone();
        }
        let answer = helper::ask(name, host).await;
        if let Ok(Some(credentials)) = &answer {
            remember_credentials(credentials);
        }
        answers.insert(key, (Instant::now(), answer.clone()));
        answer
    }
}

/// Registers the secrets for scrubbing. A program might print the encoded form or the password.
fn remember_credentials(credentials: &Credentials) {
    if let Credentials::Basic(login) = credentials {
        remember(login);
        if let Some(password) = password_in(login) {
            remember(&password);
        }
    }
}

fn password_in(login: &str) -> Option<String> {
    let decoded = String::from_utf8_lossy_owned(STANDARD.decode(login).ok()?);
    decoded.split_once(':').map(|(_, password)| password.to_owned())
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

    async fn found(logins: &Logins, repository: &str) -> Option<String> {
        match logins.of(&repository.parse().unwrap()).await {
            Ok(None) => None,
            Ok(Some(Credentials::Basic(login))) => Some(login),
            Ok(Some(Credentials::IdentityToken)) => Some("identity token".to_owned()),
            Err(failure) => Some(failure.message),
        }
    }

    #[tokio::test]
    async fn a_helper_replaces_the_entries_of_its_own_file() {
        let mut logins = Logins::default();
        let first = r#"{"auths": {"a.test/ocp": {"auth": "first"}}, "credHelpers": null}"#;
        let second = r#"{"credHelpers": {"a.test": "lab", "b.test": "lab", "c.test/ocp": "lab",
            "d.test": "../lab"}, "auths": {"a.test/own": {"auth": "no"}, "b.test": {"auth": "no"}}}"#;
        let third = r#"{"credsStore": "lab", "auths": {"b.test": {"auth": "third"}, "c.test": {},
            "e.test": {"auth": "dTo=", "identitytoken": "t"},
            "f.test": {"auth": "dTpw", "identitytoken": "t"}}}"#;
        for text in [first, second, third] {
            logins.add("file", text).unwrap();
        }
        // The helper has credentials for one registry, and none for the other.
        for (host, login) in [("a.test", Some("helper")), ("b.test", None)] {
            let answer = Ok(login.map(|login| Credentials::Basic(login.to_owned())));
            let key = ("lab".to_owned(), host.to_owned());
            logins.helper_answers.get_mut().insert(key, (Instant::now(), answer));
        }
        for (repository, expected) in [
            ("a.test/ocp/release", Some("first")),
            ("a.test/own/release", Some("helper")),
            ("a.test/other", Some("helper")),
            ("b.test/ocp", Some("third")),
            ("c.test/ocp", None),
            ("e.test/ocp", Some("identity token")),
            ("f.test/ocp", Some("dTpw")),
        ] {
            assert_eq!(found(&logins, repository).await.as_deref(), expected, "{repository}");
        }
        assert!(found(&logins, "d.test/ocp").await.unwrap().contains("is not on the PATH"));
        assert!(logins.is_in_docker_store("c.test") && !logins.is_in_docker_store("b.test"));
    }

    #[tokio::test]
    async fn a_login_is_for_its_registry_or_path_only() {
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
            assert_eq!(found(&logins, repository).await.as_deref(), expected);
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
