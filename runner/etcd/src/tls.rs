//! The TLS configuration that the variables describe.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsConnector;
use windlass_cluster::http_client::{TlsSettings, Trust, certificates, key_pair};
use windlass_input::limits::CERTIFICATES;

use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::options::EtcdTls;

pub(crate) fn connector(tls: &EtcdTls) -> EtcdResult<TlsConnector> {
    let trust = if tls.skips_verification {
        Trust::Unverified
    } else {
        Trust::file_or_system(tls.authorities.as_ref())
    };
    let identity = tls.identity.as_ref().map(|(certificate, key)| identity(certificate, key));
    let config = TlsSettings { trust, identity: identity.transpose()? }.config();
    let advice =
        if tls.authorities.is_some() { "check ETCDCTL_CACERT" } else { "set ETCDCTL_CACERT" };
    let config = config.map_err(|fault| EtcdError::Settings(ErrorText::advised(fault, advice)))?;
    Ok(TlsConnector::from(Arc::new(config)))
}

fn identity(certificate: &Path, key: &Path) -> EtcdResult<CertifiedKey> {
    let chain: Vec<_> = certificates(&read("ETCDCTL_CERT", certificate)?).collect();
    if chain.is_empty() {
        return Err(unusable("ETCDCTL_CERT", certificate, "it contains no certificate"));
    }
    // The parser's errors can quote the key.
    let secret = PrivateKeyDer::from_pem_slice(&read("ETCDCTL_KEY", key)?)
        .map_err(|_| unusable("ETCDCTL_KEY", key, "it is not the expected kind of PEM file"))?;
    key_pair(chain, secret).map_err(|error| unusable("ETCDCTL_KEY", key, error))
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
