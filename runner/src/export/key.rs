//! A journal's signing key.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use windlass_cluster::shell::quote;
use windlass_engine::journal::private;
use windlass_input::limits::LOGIN;

use crate::failure::{Failure, FailureClass};

/// The key's file, in the journal directory.
const KEY_FILE: &str = "signing.key";

/// The key with which this journal's owner signs plans and exports.
pub struct SigningKey(Ed25519KeyPair);

impl SigningKey {
    /// Reads the journal's key, creating it if missing.
    pub fn of(journal: &Path) -> Result<Self, Failure> {
        match Self::known(journal)? {
            Some(key) => Ok(key),
            None => Self::parse(&Self::make(journal, &journal.join(KEY_FILE))?, journal),
        }
    }

    /// Reads the journal's key, if any.
    pub fn known(journal: &Path) -> Result<Option<Self>, Failure> {
        let path = journal.join(KEY_FILE);
        match private::open_key(&path).and_then(|mut file| LOGIN.read_from(&mut file)) {
            Ok(bytes) => Self::parse(&bytes, journal).map(Some),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => {
                let name = quote(path.display());
                let next = format!(
                    "if no one else can have read it: chmod 600 {name}; otherwise remove it, and \
                     a new one is created"
                );
                Err(Failure::new(
                    FailureClass::Failed,
                    format!("can't use the signing key {name}: {e}"),
                    next,
                ))
            }
        }
    }

    fn parse(bytes: &[u8], journal: &Path) -> Result<Self, Failure> {
        let key = Ed25519KeyPair::from_pkcs8(bytes).map_err(|e| {
            let name = journal.join(KEY_FILE).display().to_string();
            Failure::usage(
                format!("{name} is not a signing key: {e}"),
                "move it aside, then retry; a new one is created",
            )
        })?;
        Ok(Self(key))
    }

    fn make(journal: &Path, path: &Path) -> Result<Vec<u8>, Failure> {
        private::check(journal)?;
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(journal);
        made.map_err(|e| Failure::io("creating the journal's directory", journal, &e))?;
        let document = Self::generate()?;
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
            .map_err(|e| Failure::io("creating the key in", path, &e))?;
        file.write_all(&document).map_err(|e| Failure::io("creating the key in", path, &e))?;
        file.sync_all().map_err(|e| Failure::io("creating the key in", path, &e))?;
        Ok(document)
    }

    /// A new key that is kept nowhere.
    pub fn unsaved() -> Result<Self, Failure> {
        Self::parse(&Self::generate()?, Path::new(""))
    }

    fn generate() -> Result<Vec<u8>, Failure> {
        let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| {
            Failure::new(
                FailureClass::Failed,
                "can't create a signing key: the system gives no random data",
                "check /dev/urandom, then plan again",
            )
        })?;
        Ok(document.as_ref().to_vec())
    }

    /// A signature in base64.
    pub fn sign(&self, bytes: &[u8]) -> String {
        BASE64.encode(self.0.sign(bytes).as_ref())
    }

    /// The public key, as given on the command line.
    pub fn public(&self) -> String {
        BASE64.encode(self.0.public_key().as_ref())
    }
}
