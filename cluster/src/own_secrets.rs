//! The variables that hold passwords. No program that windlass starts inherits windlass's own, and
//! none can print any into a journal.

use std::path::Path;

use parking_lot::Mutex;
use tokio::process::Command;
use windlass_engine::secrets::{remember, remember_for_output};
use windlass_input::limits::LOGIN;

/// A person's token of `windlass serve`.
pub const TOKEN_VARIABLE: &str = "WINDLASS_TOKEN";

/// The file that has it.
pub const TOKEN_FILE_VARIABLE: &str = "WINDLASS_TOKEN_FILE";

/// Each has a password, or the absolute path of a file with one.
const PASSWORDS: [&str; 4] =
    ["GOVC_PASSWORD", "ETCDCTL_PASSWORD", TOKEN_VARIABLE, TOKEN_FILE_VARIABLE];

/// windlass reads `clouds.yaml` instead, so these are there for other programs. They often have the
/// same value.
const OF_OTHER_PROGRAMS: [&str; 2] = ["OS_PASSWORD", "OS_APPLICATION_CREDENTIAL_SECRET"];

/// How the names of other programs' secrets end.
const SECRET_ENDINGS: [&str; 7] =
    ["TOKEN", "PASSWORD", "PASSWD", "PASSPHRASE", "SECRET", "KEY", "CREDENTIALS"];

/// Those that the config file names.
static CONFIGURED: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Has the passwords in the environment removed from all text, also those that no step has used.
pub fn remember_environment() {
    for (name, value) in std::env::vars_os() {
        let value = value.to_string_lossy();
        if may_be_secret(&name.to_string_lossy(), &value) {
            remember_for_output(&value);
        }
    }
    for name in PASSWORDS.into_iter().chain(OF_OTHER_PROGRAMS) {
        let Ok(value) = std::env::var(name) else {
            continue;
        };
        let path = Path::new(&value);
        let is_path = name == TOKEN_FILE_VARIABLE || (path.is_absolute() && path.exists());
        if !is_path {
            remember(&value);
        } else if path.is_file()
            // The step that needs the file reports why it can't be read.
            && let Ok(password) = LOGIN.value(&value, "login")
        {
            remember(&password);
        }
    }
    for (_, password) in logins_with_password() {
        remember(&password);
    }
}

/// Whether the variable is named like a secret, and holds neither a switch nor the path of a file.
fn may_be_secret(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let last_word = name.rsplit('_').next().unwrap_or_default();
    let is_named = SECRET_ENDINGS.iter().any(|it| name.ends_with(it))
        || ["PASS", "PAT", "AUTH"].contains(&last_word);
    let is_switch = ["true", "false"].contains(&value.to_ascii_lowercase().as_str());
    let path = Path::new(value);
    is_named && !is_switch && !(path.is_absolute() && path.exists())
}

/// Keeps one more variable from programs.
pub fn add_variable(name: &str) {
    let mut names = CONFIGURED.lock();
    if !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
    }
}

/// Every program that windlass starts is made here.
pub fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    let configured = CONFIGURED.lock();
    let logins = logins_with_password().into_iter().map(|(name, _)| name);
    for name in PASSWORDS.into_iter().chain(logins) {
        command.env_remove(name);
    }
    for name in configured.iter() {
        command.env_remove(name);
    }
    command
}

/// The variables that may have `USER:PASSWORD`, if they do, with that password.
fn logins_with_password() -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    if let Ok(login) = std::env::var("ETCDCTL_USER")
        && let Some((_, password)) = login.split_once(':')
    {
        found.push(("ETCDCTL_USER", password.to_owned()));
    }
    if let Ok(url) = std::env::var("GOVC_URL")
        && let Some((login, _)) = url.trim_start_matches("https://").rsplit_once('@')
        && let Some((_, password)) = login.split_once(':')
    {
        found.push(("GOVC_URL", password.to_owned()));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_a_secret_by_its_name_unless_it_holds_a_switch_or_a_path() {
        for (name, value, is_secret) in [
            ("TICKET_API_TOKEN", "q7Zk2mVx", true),
            ("PGPASSWORD", "hunter2", true),
            ("aws_secret_access_key", "q7Zk2mVx", true),
            ("DB_PASS", "/no/such/file", true),
            ("USE_TOKEN", "True", false),
            ("SSH_KEY", "/", false),
            ("PROXY_BYPASS", "example.com", false),
            ("TOKEN_URL", "https://example.com", false),
        ] {
            assert_eq!(may_be_secret(name, value), is_secret, "{name}");
        }
    }
}
