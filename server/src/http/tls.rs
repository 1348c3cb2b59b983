//! The server's certificate.

use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;
use windlass_runner::Failure;

use super::options::TlsFiles;

pub(super) fn acceptor(TlsFiles { certificate, key }: &TlsFiles) -> Result<TlsAcceptor, Failure> {
    let chain = CertificateDer::pem_file_iter(certificate)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .and_then(|chain| {
            if chain.is_empty() {
                Err(PemError::NoItemsFound)
            } else {
                Ok(chain)
            }
        })
        .map_err(|error| unreadable("certificate", certificate, &error))?;
    let private_key = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| unreadable("private key", key, &error))?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|config| {
            config
                .with_no_client_auth()
                .with_single_cert(chain, private_key)
        })
        .map_err(|error| {
            Failure::usage(
                format!(
                    "can't use {} with the key {}: {error}",
                    certificate.display(),
                    key.display()
                ),
                "put the server's certificate first in its file, and name that certificate's key",
            )
        })?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// The parser's own message may quote the file, which may be a key.
fn unreadable(what: &str, path: &Path, error: &PemError) -> Failure {
    if let PemError::Io(error) = error {
        return Failure::io(&format!("reading the {what} in"), path, error);
    }
    Failure::usage(
        format!("{} holds no {what} in PEM format", path.display()),
        "give --tls-cert the certificate chain and --tls-key its key, not encrypted",
    )
}
