//! The server's certificate.

use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;
use windlass_input::limits::CERTIFICATES;
use windlass_runner::Failure;

use super::options::TlsFiles;

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
pub(super) fn acceptor(TlsFiles { certificate, key }: &TlsFiles) -> Result<TlsAcceptor, Failure> {
    let chain = read("certificate", certificate, |pem| {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
        chain.ok().filter(|chain| !chain.is_empty())
    })?;
    let private_key = read("private key", key, |pem| PrivateKeyDer::from_pem_slice(pem).ok())?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, private_key))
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
fn read<T>(what: &str, path: &Path, parse: fn(&[u8]) -> Option<T>) -> Result<T, Failure> {
    let failed = |error| Failure::io(&format!("reading the {what} in"), path, &error);
    parse(&CERTIFICATES.read(path).map_err(failed)?).ok_or_else(|| {
        Failure::usage(
            format!("{} holds no {what} in PEM format", path.display()),
            "give --tls-cert the certificate chain and --tls-key its key, not encrypted",
        )
    })
}
