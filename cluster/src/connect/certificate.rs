//! Explains why a server certificate was rejected, and what to do.

use std::error::Error;

use rustls::CertificateError;
use rustls::pki_types::UnixTime;

/// Prefixes of date and name errors; `advice` matches on them.
const EXPIRED: &str = "its certificate expired on ";
const NOT_YET: &str = "its certificate is not valid before ";
const OTHER_NAME: &str = "its certificate is for ";

/// The cause of a failed request if naming the server's CA would help.
pub const UNKNOWN_AUTHORITY: &str = "its certificate is signed by an authority that is not trusted";

/// The certificate problem that caused an error, if any.
pub(crate) fn fault(error: &(dyn Error + 'static)) -> Option<String> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(rustls::Error::InvalidCertificate(fault)) = error.downcast_ref() {
            return described(fault);
        }
        // An I/O error does not expose its inner error as its source, and a TLS error is in two.
        cause = match error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
            Some(inner) => Some(inner),
            None => error.source(),
        };
    }
    None
}

fn described(fault: &CertificateError) -> Option<String> {
    let date = |at: &UnixTime| {
        let at = chrono::DateTime::from_timestamp(i64::try_from(at.as_secs()).ok()?, 0)?;
        Some(at.format("%Y-%m-%d %H:%M UTC").to_string())
    };
    if let CertificateError::ExpiredContext { not_after, .. } = fault {
        return Some(format!("{EXPIRED}{}", date(not_after)?));
    }
    if let CertificateError::NotValidYetContext { not_before, .. } = fault {
        return Some(format!("{NOT_YET}{}", date(not_before)?));
    }
    if let CertificateError::NotValidForNameContext { expected, presented } = fault {
        // rustls formats them as `DnsName("api.example.com")`.
        let names: Vec<&str> =
            presented.iter().map(|name| name.split('"').nth(1).unwrap_or(name)).collect();
        return Some(format!("{OTHER_NAME}{}, not for {}", names.join(", "), expected.to_str()));
    }
    // A CA with the same name but another key is a different CA.
    let is_unknown =
        [CertificateError::UnknownIssuer, CertificateError::BadSignature].contains(fault);
    // rustls has no variant for the self-signed certificate that `openssl req -x509` creates.
    let is_own_ca = fault.to_string().contains("CaUsedAsEndEntity");
    (is_unknown || is_own_ca).then(|| UNKNOWN_AUTHORITY.to_owned())
}

/// The remedy for a certificate problem.
pub(super) fn advice(fault: &str) -> &'static str {
    if fault.starts_with(EXPIRED) {
        "have it renewed, and check this machine's clock"
    } else if fault.starts_with(NOT_YET) {
        "check this machine's clock"
    } else if fault.starts_with(OTHER_NAME) {
        "check the server's address in the kubeconfig, or set tls-server-name to a name in the \
         certificate"
    } else {
        "check the kubeconfig's certificate-authority"
    }
}
