//! Runs a credential helper, which an auth file names in `credHelpers`.
//! upstream: registry-credential-helpers

use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use windlass_cluster::command::{find, within};
use windlass_cluster::own_secrets;
use windlass_cluster::shell::quote;
use windlass_input::limits::LOGIN;

/// A helper might call a cloud's API. One that takes longer is probably waiting for a passphrase.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// What a helper prints, with a failing exit status, if it has nothing for the registry.
const NOT_FOUND: &str = "credentials not found in native keychain";

/// The user name that marks the secret as an identity token.
const TOKEN_USER: &str = "<token>";

/// What an auth file or a helper has for a registry. It has no `Debug`, on purpose.
#[derive(Clone)]
pub(super) enum Credentials {
    /// `USER:PASSWORD` in base64.
    Basic(String),
    /// An OAuth refresh token, which windlass does not support.
    IdentityToken,
}

/// Why a helper gave no answer. The message never quotes the helper's output.
#[derive(Clone, Debug)]
pub(super) struct HelperFailure {
    pub(super) message: String,
    pub(super) timed_out: bool,
}

/// `None` means that the helper has no credentials for the registry.
pub(super) type HelperAnswer = Result<Option<Credentials>, HelperFailure>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct HelperOutput {
    // Go ignores the case of field names, and some helpers rely on that.
    #[serde(alias = "username")]
    username: String,
    #[serde(alias = "secret")]
    secret: String,
}

/// Runs `docker-credential-NAME get` from the PATH.
pub(super) async fn ask(name: &str, host: &str) -> HelperAnswer {
    let program = format!("docker-credential-{name}");
    // With a slash in the name, an auth file could run a program outside the PATH.
    let Some(path) = find(&program).filter(|_| !name.contains('/')) else {
        let message = format!(
            "the credential helper {} for {host} is not on the PATH; install it, or name a pull \
             secret with --registry-auth FILE",
            quote(&program)
        );
        return Err(HelperFailure { message, timed_out: false });
    };
    ask_program(&path, host, TIME_LIMIT).await
}

async fn ask_program(path: &Path, host: &str, limit: Duration) -> HelperAnswer {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let outcome = within(limit, run(path, host)).await;
    let timed_out = outcome.is_none();
    let failure = |problem: String| {
        let name = quote(&name);
        let message = format!(
            "the credential helper {name} {problem}; to see why, run `echo {} | {name} get`",
            quote(host)
        );
        HelperFailure { message, timed_out }
    };
    let (status, output) = outcome
        .ok_or_else(|| failure(format!("did not finish within {} s", limit.as_secs())))?
        .map_err(|error| failure(format!("can't be run: {error}")))?;
    if output.trim() == NOT_FOUND {
        return Ok(None);
    } else if !status.success() {
        return Err(failure(format!("failed ({status})")));
    }
    let HelperOutput { username, secret } =
        LOGIN.json(&output).map_err(|_| failure("did not print valid credentials".to_owned()))?;
    Ok(match username.as_str() {
        "" if secret.is_empty() => None,
        TOKEN_USER => Some(Credentials::IdentityToken),
        _ => Some(Credentials::Basic(STANDARD.encode(format!("{username}:{secret}")))),
    })
}

/// Returns the helper's exit status and stdout. Dropping the future kills the helper.
async fn run(path: &Path, host: &str) -> io::Result<(ExitStatus, String)> {
    let mut child = own_secrets::command(path)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take()
        && let Err(error) = stdin.write_all(host.as_bytes()).await
        // A helper with only one answer can exit without reading its input.
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        return Err(error);
    }
    let mut output = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(LOGIN.bytes).read_to_end(&mut output).await?;
    }
    Ok((child.wait().await?, String::from_utf8_lossy_owned(output)))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::script;

    use super::*;

    #[tokio::test]
    async fn a_helpers_answer_is_read_and_never_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let prints = |json: &str| format!("echo '{json}'");
        let by_host = r#"[ "$1 $(cat)" = 'get mirror.test:5000' ] &&
            echo '{"ServerURL": "x", "Username": "u", "Secret": "p"}'"#;
        for (body, expected) in [
            (by_host.to_owned(), "dTpw"),
            (prints(r#"{"username": "u", "secret": "p"}"#), "dTpw"),
            (prints(r#"{"Username": "<token>", "Secret": "hunter2"}"#), "an identity token"),
            (prints(r#"{"Username": "", "Secret": ""}"#), "nothing"),
            (format!("echo {NOT_FOUND}; exit 1"), "nothing"),
            ("echo hunter2; echo hunter2 >&2; exit 3".to_owned(), "failed (exit status: 3)"),
            (prints(r#""hunter2""#), "did not print valid credentials"),
            ("exec yes hunter2".to_owned(), "failed ("),
        ] {
            let helper = script(folder.path(), "helper", &body);
            let answer = match ask_program(&helper, "mirror.test:5000", TIME_LIMIT).await {
                Ok(Some(Credentials::Basic(encoded))) => encoded,
                Ok(Some(Credentials::IdentityToken)) => "an identity token".to_owned(),
                Ok(None) => "nothing".to_owned(),
                Err(failure) => failure.message,
            };
            assert!(answer.contains(expected) && !answer.contains("hunter2"), "{body}: {answer}");
        }
    }

    #[tokio::test]
    async fn a_helper_that_hangs_times_out() {
        let folder = tempfile::tempdir().unwrap();
        let helper = script(folder.path(), "helper", "exec sleep 600");
        let answer = ask_program(&helper, "mirror.test", Duration::from_millis(50)).await;
        assert!(answer.is_err_and(|failure| failure.timed_out));
    }
}
