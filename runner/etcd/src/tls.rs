//! The TLS configuration that the variables describe.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_rustls::TlsConnector;
use windlass_input::limits::CERTIFICATES;

use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::options::EtcdTls;

/// The parser's errors can quote the file, which may be a key.
const NOT_PEM: &str = "it is not the expected kind of PEM file";

#[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
pub(crate) fn connector(tls: &EtcdTls) -> EtcdResult<TlsConnector> {
    let provider = Arc::new(crypto::ring::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| {
            EtcdError::Settings(ErrorText::new(format!("TLS is unavailable: {error}")))
        })?;
    let builder = if tls.skips_verification {
        let verifier = Arc::new(AnyEtcdCertificate(algorithms));
        builder.dangerous().with_custom_certificate_verifier(verifier)
    } else {
        builder.with_root_certificates(authorities(tls.authorities.as_deref())?)
    };
    let config = match &tls.identity {
        None => builder.with_no_client_auth(),
        Some((certificate, key)) => {
            let chain = certificates("ETCDCTL_CERT", certificate)?;
            let secret = PrivateKeyDer::from_pem_slice(&read("ETCDCTL_KEY", key)?)
                .map_err(|_| unusable("ETCDCTL_KEY", key, NOT_PEM))?;
            builder
                .with_client_auth_cert(chain, secret)
                .map_err(|error| unusable("ETCDCTL_KEY", key, error))?
        }
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

fn authorities(named: Option<&Path>) -> EtcdResult<RootCertStore> {
    let file =
        named.map(Path::to_owned).or_else(|| std::env::var_os("SSL_CERT_FILE").map(PathBuf::from));
    let found = match file {
        Some(file) => certificates("ETCDCTL_CACERT", &file)?,
        None => system_authorities()?,
    };
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(found);
    Ok(store)
}

/// The distribution's bundle, or the keychain of macOS.
fn system_authorities() -> EtcdResult<Vec<CertificateDer<'static>>> {
    let found = rustls_native_certs::load_native_certs();
    if found.certs.is_empty() {
        let why = found.errors.first().map(|error| format!(" ({error})"));
        let fault = format!("this system has no CA certificates{}", why.unwrap_or_default());
        return Err(EtcdError::Settings(ErrorText::advised(fault, "set ETCDCTL_CACERT")));
    }
    Ok(found.certs)
}

fn certificates(variable: &str, file: &Path) -> EtcdResult<Vec<CertificateDer<'static>>> {
    let found: Vec<_> = CertificateDer::pem_slice_iter(&read(variable, file)?)
        .collect::<Result<_, _>>()
        .map_err(|_| unusable(variable, file, NOT_PEM))?;
    if found.is_empty() {
        return Err(unusable(variable, file, "it contains no certificate"));
    }
    Ok(found)
}

fn read(variable: &str, file: &Path) -> EtcdResult<Vec<u8>> {
    CERTIFICATES.read(file).map_err(|error| unusable(variable, file, error))
}

fn unusable(variable: &str, file: &Path, why: impl Display) -> EtcdError {
    let file = file.display();
    EtcdError::Settings(ErrorText::advised(
        format!("{file} can't be used: {why}"),
        format!("check {variable}"),
    ))
}

/// `ETCDCTL_INSECURE_SKIP_TLS_VERIFY`: the server only has to own the certificate that it shows.
#[derive(Debug)]
struct AnyEtcdCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyEtcdCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
