//! Certificates that work with etcdctl and not with the JSON gateway.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
};
use windlass_tests::etcd::{EtcdMembers, EtcdSetup};
use windlass_tests::served::try_until;

use super::support::{connect_with, directory_of, variables_of};

/// Restarts the member with certificates that have a common name.
fn reissue(etcd: &mut EtcdMembers, server_usages: &[ExtendedKeyUsagePurpose]) {
    etcd.kill(0);
    let dir = directory_of(etcd);
    let authority_key = KeyPair::generate().unwrap();
    let mut authority = CertificateParams::new([]).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let certificate = authority.self_signed(&authority_key).unwrap();
    std::fs::write(dir.join("ca.crt"), certificate.pem()).unwrap();
    let issuer = Issuer::from_params(&authority, &authority_key);
    let client_usages = [ExtendedKeyUsagePurpose::ClientAuth];
    for (name, usages) in [("server", server_usages), ("client", &client_usages)] {
        let host = etcd.addresses()[0].ip().to_string();
        let mut params = CertificateParams::new([host]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = usages.to_vec();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &issuer).unwrap();
        std::fs::write(dir.join(format!("{name}.crt")), certificate.pem()).unwrap();
        std::fs::write(dir.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
    etcd.restart(0);
    etcd.await_healthy();
}

fn await_error(etcd: &EtcdMembers, phrase: &str) {
    let mut options = variables_of(etcd);
    options.time_limit = Duration::from_millis(1);
    let store = connect_with(&etcd.journal("p"), &options);
    try_until(phrase, || {
        let error = store.journal_id().unwrap_err().to_string();
        error.contains(phrase).then_some(()).ok_or(error)
    });
}

#[test]
fn the_gateways_demands_on_certificates_are_named() {
    use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let setup = EtcdSetup { client_certificates: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    reissue(&mut etcd, &[ServerAuth]);
    await_error(&etcd, "needs the usage clientAuth");
    reissue(&mut etcd, &[ServerAuth, ClientAuth]);
    etcd.add_user("ada", "secret", "/p/");
    await_error(&etcd, "has a common name");
}
