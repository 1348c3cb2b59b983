//! The tokens that may log in. No message quotes a line of their file.

use std::fs::File;
use std::io;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ring::rand::{SecureRandom as _, SystemRandom};
use secrecy::{ExposeSecret as _, SecretString};
use windlass_cluster::shell::quote;
use windlass_engine::journal::{FileKind, private, replace_file};
use windlass_engine::secrets::remember;
use windlass_input::limits::LOGIN;
use windlass_input::{decode, refuse_fence};
use windlass_runner::approval::fingerprint;
use windlass_runner::{Failure, FailureClass};

/// The default token file, in the journal directory.
const TOKEN_FILE: &str = "serve.token";

/// Attempts are not throttled, so a token must be too long to guess.
const SHORTEST_TOKEN: usize = 16;

const LONGEST_NAME: usize = 128;

const READ_ONLY: &str = "read-only";

/// Write access for the group, and any access for others. A service manager may let a group read.
const TOO_OPEN: u32 = 0o027;

pub(crate) struct AccessTokens {
    path: PathBuf,
    tokens: Vec<AccessToken>,
    /// The journal's own token, if it names no one.
    shared: Option<SecretString>,
    is_saved: bool,
}

pub(super) struct AccessToken {
    /// Compares in constant time.
    hash: blake3::Hash,
    /// What the journal may know of it.
    pub(super) fingerprint: String,
    /// `None` for a token that is alone in its file.
    pub(super) name: Option<String>,
    pub(super) may_steer: bool,
}

impl AccessTokens {
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let failed = |error| Failure::io("reading the tokens in", path, &error);
        let file = LOGIN.open(path).map_err(failed)?;
        let mode = file.metadata().map_err(failed)?.mode();
        if mode & TOO_OPEN != 0 {
            let cause = format!("other users have access to it (mode {:04o})", mode & 0o7777);
            return Err(exposed(path, &cause));
        }
        Self::parse(path, &text_of(file).map_err(failed)?)
    }

    /// Reads the journal's token, or makes one that [`save`](Self::save) must write.
    pub(crate) fn of_journal(journal: &Path) -> Result<Self, Failure> {
        let path = journal.join(TOKEN_FILE);
        let (text, is_saved) = match private::open_key(&path).and_then(text_of) {
            Ok(text) => (text, true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => (random_token()?, false),
            Err(error) => return Err(exposed(&path, &error.to_string())),
        };
        let parsed = Self::parse(&path, &text)?;
        let shared = lines(&text).next().filter(|(_, words)| words.len() == 1);
        Ok(Self { shared: shared.map(|(_, words)| words[0].into()), is_saved, ..parsed })
    }

    /// Call it with the journal's lock held.
    pub(crate) fn save(&self) -> Result<(), Failure> {
        let Some(token) = self.shared.as_ref().filter(|_| !self.is_saved) else {
            return Ok(());
        };
        replace_file(&self.path, FileKind::Private, |file| {
            writeln!(file, "{}", token.expose_secret())
        })
        .map_err(|error| Failure::io("writing the token to", &self.path, &error))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn shared(&self) -> Option<&SecretString> {
        self.shared.as_ref()
    }

    /// The private host of the journal's own token.
    pub(crate) fn shared_host(&self) -> Option<String> {
        Some(self.find(self.shared()?.expose_secret())?.private_host())
    }

    pub(super) fn all(&self) -> &[AccessToken] {
        &self.tokens
    }

    pub(super) fn are_named(&self) -> bool {
        self.tokens.iter().all(|token| token.name.is_some())
    }

    pub(super) fn find(&self, offered: &str) -> Option<&AccessToken> {
        let hash = blake3::hash(offered.as_bytes());
        self.tokens.iter().find(|token| token.hash == hash)
    }

    /// The token that made a [signature](AccessToken::sign).
    pub(super) fn signer(&self, text: &str, signature: blake3::Hash) -> Option<&AccessToken> {
        self.tokens.iter().find(|token| token.sign(text) == signature)
    }

    fn parse(path: &Path, text: &str) -> Result<Self, Failure> {
        let refuse = |fault: &str| {
            Failure::usage(
                format!("{}{fault}", path.display()),
                "write one `NAME TOKEN` or `NAME TOKEN read-only` per line; `openssl rand -hex 32` \
                 makes a token",
            )
        };
        let is_alone = lines(text).count() == 1;
        let mut tokens: Vec<AccessToken> = Vec::new();
        for (number, words) in lines(text) {
            let token = AccessToken::parse(&words, is_alone)
                .map_err(|fault| refuse(&format!(" line {number}: {fault}")))?;
            if tokens.iter().any(|known| known.hash == token.hash) {
                return Err(refuse(&format!(" line {number}: an earlier line has the same token")));
            }
            tokens.push(token);
        }
        if tokens.is_empty() {
            return Err(refuse(" has no token"));
        }
        Ok(Self { path: path.to_owned(), tokens, shared: None, is_saved: true })
    }
}

impl AccessToken {
    pub(super) fn sign(&self, text: &str) -> blake3::Hash {
        blake3::keyed_hash(self.hash.as_bytes(), text.as_bytes())
    }

    /// The name under which a browser keeps this token's login, if it has no TLS. No one can work
    /// it out without the token.
    pub(super) fn private_host(&self) -> String {
        format!("windlass-{}.localhost", &self.sign("host").to_hex()[..16])
    }

    fn parse(words: &[&str], is_alone: bool) -> Result<Self, String> {
        let (name, token, may_steer) = match *words {
            [token] if is_alone => (None, token, true),
            [_] => return Err("one of several tokens has no name".to_owned()),
            [name, token] => (Some(name), token, true),
            [name, token, READ_ONLY] => (Some(name), token, false),
            _ => return Err(format!("only `{READ_ONLY}` may follow the token")),
        };
        if token.len() < SHORTEST_TOKEN || !token.is_ascii() {
            return Err(format!("a token needs at least {SHORTEST_TOKEN} characters, all ASCII"));
        }
        if name.is_some_and(|name| !is_user_name(name)) {
            return Err(name_rule());
        }
        remember(token);
        Ok(Self {
            hash: blake3::hash(token.as_bytes()),
            fingerprint: fingerprint(token),
            name: name.map(str::to_owned),
            may_steer,
        })
    }
}

pub(super) fn is_user_name(name: &str) -> bool {
    (1..=LONGEST_NAME).contains(&name.len()) && !name.contains(char::is_control)
}

pub(super) fn name_rule() -> String {
    format!("a name has at most {LONGEST_NAME} bytes and no control characters")
}

/// The number and the words of each line that is neither blank nor a comment.
fn lines(text: &str) -> impl Iterator<Item = (usize, Vec<&str>)> {
    let lines = text.lines();
    let words = lines.map(|line| line.split_whitespace().collect::<Vec<_>>());
    (1..).zip(words).filter(|(_, words)| words.first().is_some_and(|word| !word.starts_with('#')))
}

fn text_of(mut file: File) -> io::Result<String> {
    let text = decode(LOGIN.read_from(&mut file)?)?;
    refuse_fence(&text)?;
    Ok(text)
}

fn random_token() -> Result<String, Failure> {
    let mut bytes = [0; blake3::OUT_LEN];
    SystemRandom::new().fill(&mut bytes).map_err(|_| {
        Failure::new(
            FailureClass::Failed,
            "can't create a token: the system gives no random data",
            "check /dev/urandom, then retry",
        )
    })?;
    Ok(blake3::Hash::from_bytes(bytes).to_hex().to_string())
}

fn exposed(path: &Path, cause: &str) -> Failure {
    let name = quote(path.display());
    Failure::usage(
        format!("can't use the tokens in {name}: {cause}"),
        format!("chmod 600 {name}; replace the tokens if someone else may have read them"),
    )
}
