//! Which server certificates a client accepts, and which certificate it presents.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use windlass_input::limits::CERTIFICATES;

use super::tls_sessions::LastTlsSessions;

/// The certificates that a client trusts. Each is accepted as a CA, and as the server's own
/// certificate.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// The system's CAs, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR` if either is set.
    #[default]
    System,
    /// Only the certificates in this PEM file.
    File(PathBuf),
    /// Only these certificates.
    Certificates(Vec<CertificateDer<'static>>),
    /// Every server is accepted, because the user has turned verification off.
    Unverified,
}

impl Trust {
    /// Trusts the file if there is one, and otherwise the system's CAs.
    pub fn file_or_system(file: Option<impl Into<PathBuf>>) -> Self {
        file.map_or_default(|file| Self::File(file.into()))
    }

    /// Returns `None` if the list is empty.
    pub fn only(certificates: Vec<CertificateDer<'static>>) -> Option<Self> {
        (!certificates.is_empty()).then_some(Self::Certificates(certificates))
    }

    pub(crate) fn verifier(self) -> Result<Arc<dyn ServerCertVerifier>, String> {
        let trusted = match self {
            Self::System => system_certificates()?,
            Self::File(path) => certificates_in(&path)?,
            Self::Certificates(certificates) => certificates,
            Self::Unverified => return Ok(Arc::new(AcceptAnyCertificate)),
        };
        Ok(Arc::new(CertificateVerifier::new(trusted)?))
    }
}

pub struct TlsSettings {
    pub trust: Trust,
    /// The client certificate and its key.
    pub identity: Option<CertifiedKey>,
}

impl TlsSettings {
    /// Builds the TLS configuration, and blocks while it reads certificates. It is public for the
    /// etcd client, which manages its own connections.
    pub fn config(self) -> Result<ClientConfig, String> {
        let builder = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| format!("TLS is unavailable: {error}"))?
            .dangerous()
            .with_custom_certificate_verifier(self.trust.verifier()?);
        let mut config = match self.identity {
            Some(pair) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair))),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::store(Arc::new(LastTlsSessions::default()));
        Ok(config)
    }
}

/// The certificates in PEM text. Other sections and malformed ones are skipped.
pub fn certificates(pem: &[u8]) -> impl Iterator<Item = CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem).flatten()
}

/// Combines a client's certificate chain with its key. Fails if they do not belong together.
pub fn key_pair(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<CertifiedKey, Error> {
    CertifiedKey::from_der(chain, key, &crypto_provider())
}

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
pub(super) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn system_certificates() -> Result<Vec<CertificateDer<'static>>, String> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() {
        let why = found.errors.first().map_or_default(|error| format!(" ({error})"));
        return Err(format!("this system has no CA certificates{why}"));
    }
    Ok(found.certs)
}

fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let file = format!("the certificates file {}", path.display());
    let pem = CERTIFICATES.read(path).map_err(|error| format!("{file} cannot be read: {error}"))?;
    let found: Vec<_> = certificates(&pem).collect();
    if found.is_empty() {
        return Err(format!("{file} does not contain a certificate in PEM format"));
    }
    Ok(found)
}

/// Accepts a certificate that a trusted CA has signed and, like Go, a trusted certificate itself.
///
/// rustls alone refuses what `openssl req -x509` creates, because that certificate is marked as a
/// CA. In both cases the certificate must be within its validity period and name the server.
#[derive(Debug)]
struct CertificateVerifier {
    /// The hashes of the trusted certificates. A system has about 150, and a server keeps a client
    /// for each cluster.
    trusted: Vec<blake3::Hash>,
    chains: Arc<WebPkiServerVerifier>,
}

impl CertificateVerifier {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Result<Self, String> {
        let trusted = certificates.iter().map(|der| blake3::hash(der)).collect();
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates);
        let chains = WebPkiServerVerifier::builder_with_provider(store.into(), crypto_provider())
            .build()
            .map_err(|error| format!("none of the CA certificates is valid: {error}"))?;
        Ok(Self { trusted, chains })
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.chains.verify_server_cert(end_entity, intermediates, name, ocsp_response, now) {
            // The validity period is checked before either error is returned.
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::Other(_),
            )) if self.trusted.contains(&blake3::hash(end_entity)) => {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

/// Implements [`Trust::Unverified`]. A signature by an unverified key proves nothing, so it is not
/// checked either. That also admits certificates that rustls can't read, such as X.509 version 1.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = crypto_provider().signature_verification_algorithms.supported_schemes();
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}
