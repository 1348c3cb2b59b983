//! Reads the validity period of an X.509 certificate.

use chrono::{DateTime, Utc};
use windlass_engine::Timestamp;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::time::Time;

use crate::http_client::certificates;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CertificateValidity {
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

impl CertificateValidity {
    /// Reads the first certificate in PEM text.
    pub fn of_pem(pem: &str) -> Option<Self> {
        Self::of_der(&certificates(pem.as_bytes()).next()?)
    }

    pub(crate) fn of_der(der: &[u8]) -> Option<Self> {
        let certificate = Certificate::from_der(der).ok()?;
        let validity = certificate.tbs_certificate().validity();
        let timestamp = |time: Time| DateTime::<Utc>::from(time.to_system_time()).into();
        Some(Self {
            not_before: timestamp(validity.not_before),
            not_after: timestamp(validity.not_after),
        })
    }
}
