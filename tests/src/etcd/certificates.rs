//! An authority, and certificates for the members and for a client.

use std::net::Ipv4Addr;
use std::path::Path;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair,
};

/// Writes `ca.crt`, `server.crt`, `server.key`, `client.crt` and `client.key`.
pub(crate) fn write(dir: &Path, host: Ipv4Addr) -> anyhow::Result<()> {
    let authority_key = KeyPair::generate()?;
    let mut authority = CertificateParams::new([])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let certificate = authority.self_signed(&authority_key)?;
    std::fs::write(dir.join("ca.crt"), certificate.pem())?;
    let issuer = Issuer::from_params(&authority, &authority_key);
    for name in ["server", "client"] {
        let mut params = CertificateParams::new([host.to_string(), "127.0.0.1".to_owned()])?;
        // Once etcd has users, its gateway refuses a certificate with a common name.
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, name);
        // The gateway is a client of its own member.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &issuer)?;
        std::fs::write(dir.join(format!("{name}.crt")), certificate.pem())?;
        std::fs::write(dir.join(format!("{name}.key")), key.serialize_pem())?;
    }
    Ok(())
}
