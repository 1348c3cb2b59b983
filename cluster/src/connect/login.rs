//! Bearer token sources and their errors.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use secrecy::SecretString;
use windlass_input::limits::LOGIN;

use crate::connect::error::{ConnectError, LoginError};
use crate::connect::kubeconfig::{ClusterEntry, UserEntry};
use crate::connect::plugin::{Interactivity, Plugin};
use crate::connect::secret::known_secret;

/// How often a token file is reloaded: the kubelet rotates a pod's token before it expires.
const REREAD: Duration = Duration::from_secs(50);

/// Where tokens come from.
pub(super) enum TokenSource {
    /// Certificate, password or anonymous.
    Tokenless,
    /// Inline in the kubeconfig.
    Token(SecretString),
    /// An externally rotated file.
    File(TokenFile),
    Plugin(Arc<Plugin>),
}

/// An externally rotated token. As in kubectl, the last value is used while the file is unreadable.
pub(super) struct TokenFile {
    path: String,
    last: Mutex<Option<(SecretString, Option<Instant>)>>,
}

impl TokenSource {
    /// The login method of a kubeconfig user. A plugin is the last resort.
    pub(super) fn of(user: &UserEntry, cluster: &ClusterEntry) -> Result<Self, ConnectError> {
        let has_certificate =
            user.client_certificate.is_some() || user.client_certificate_data.is_some();
        let inline = user.token.as_deref().map(|token| known_secret(token.trim()));
        Ok(match (&user.token_file, inline, &user.exec) {
            (Some(path), inline, _) => {
                let last = inline.map(|token| (token, None));
                Self::File(TokenFile { path: path.clone(), last: Mutex::new(last) })
            }
            (None, Some(token), _) => Self::Token(token),
            (None, None, Some(exec)) if !has_certificate && user.username.is_none() => {
                Self::Plugin(Plugin::named(exec, cluster)?)
            }
            (None, None, _) => Self::Tokenless,
        })
    }

    /// The token for a request that is about to be sent.
    pub(super) async fn token(&self) -> Result<Option<SecretString>, LoginError> {
        match self {
            Self::Tokenless => Ok(None),
            Self::Token(token) => Ok(Some(token.clone())),
            Self::File(file) => file.token().map(Some),
            Self::Plugin(plugin) => {
                Ok(plugin.credentials(Interactivity::Unattended).await?.token.clone())
            }
        }
    }
}

impl TokenFile {
    pub(super) fn token(&self) -> Result<SecretString, LoginError> {
        let mut last = self.last.lock();
        if let Some((token, Some(read))) = &*last
            && read.elapsed() < REREAD
        {
            return Ok(token.clone());
        }
        let fault = |fault: String| LoginError::TokenFile { path: self.path.clone(), fault };
        let read = match LOGIN.text(&self.path) {
            // Editors and `oc whoami -t > FILE` end it with a newline.
            Ok(text) if !text.trim().is_empty() => Ok(known_secret(text.trim())),
            Ok(_) => Err(fault("is empty".to_owned())),
            Err(error) => Err(fault(format!("can't be read: {error}"))),
        };
        match (read, &*last) {
            (Err(error), None) => Err(error),
            (Err(_), Some((token, _))) => Ok(token.clone()),
            (Ok(token), _) => {
                *last = Some((token.clone(), Some(Instant::now())));
                Ok(token)
            }
        }
    }
}
