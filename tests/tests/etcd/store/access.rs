//! Addresses, variables, TLS, logins and the self-test.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use windlass_engine::journal::Journal;
use windlass_etcd::{EtcdAddress, EtcdError, EtcdOptions, EtcdStore, ServerReport};
use windlass_tests::etcd::{EtcdMembers, EtcdSetup, journal_at};

use super::contract::run;
use super::support::{changes, connect, generous, started, step};

fn open(address: &str, variables: &[(&str, &str)]) -> Result<EtcdStore, EtcdError> {
    let options = EtcdOptions::from_variables(&|name| {
        let mut known = variables.iter().rev();
        known.find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
    })?;
    assert!(!format!("{options:?}").contains("secret"));
    EtcdStore::connect(&address.parse()?, &generous(options))
}

#[track_caller]
fn assert_says<T: std::fmt::Debug>(outcome: Result<T, EtcdError>, phrase: &str) {
    let error = outcome.unwrap_err().to_string();
    assert!(error.contains(phrase) && !error.contains("secret"), "{error}");
}

#[test]
fn addresses_are_normalized_or_refused() {
    let address: EtcdAddress = "etcd://One,[::1],two:12379/a/b/".parse().unwrap();
    assert_eq!(address.to_string(), "etcd://one:2379,[::1]:2379,two:12379/a/b");
    for (text, phrase) in [
        ("etcd://ada:secret@one/p", "contains a login"),
        ("etcd://ada:secret/x@one/p", "contains a login"),
        ("etcd://one:2379/", "has no prefix"),
        ("etcd://one/p?password=secret", "has a prefix with"),
        ("etcd://one,/p", "invalid host"),
        ("etcd://::1/p", "invalid host"),
        ("etcd://one:secret/p", "invalid port"),
        ("etcd:/one/p", "does not start with"),
    ] {
        assert_says(text.parse::<EtcdAddress>(), phrase);
    }
}

#[test]
fn bad_variables_are_refused_before_connecting() {
    let check = |variables: &[(&str, &str)], phrase| {
        assert_says(open("etcd://localhost,etcd.invalid/p", variables), phrase);
    };
    check(&[("ETCDCTL_USER", "ada:secret")], "sent unencrypted");
    check(&[("ETCDCTL_USER", "ada")], "set ETCDCTL_PASSWORD");
    check(&[("ETCDCTL_CERT", "a.crt")], "set both");
    check(&[("ETCDCTL_CACERT", "/no/such/file")], "check ETCDCTL_CACERT");
    check(&[("ETCDCTL_INSECURE_TRANSPORT", "no")], "true or false");
}

#[test]
fn certificates_and_logins_work_and_their_failures_are_explained() {
    let setup = EtcdSetup { client_certificates: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    let address = etcd.journal("p");
    let files = etcd.environment();
    let files: Vec<_> = files.iter().map(|(name, file)| (*name, file.to_str().unwrap())).collect();
    let with = |more: &[(&str, &str)]| open(&address, &[&files, more].concat()).unwrap();
    let fails = |variables: &[(&str, &str)], phrase| {
        let lookup = |name: &str| variables.iter().find(|v| v.0 == name).map(|v| v.1.to_owned());
        let mut options = EtcdOptions::from_variables(&lookup).unwrap();
        options.time_limit = Duration::from_millis(1);
        let store = EtcdStore::connect(&address.parse().unwrap(), &options).unwrap();
        // On a loaded machine an attempt can time out first.
        windlass_tests::served::try_until(phrase, || {
            let error = store.journal_id().unwrap_err().to_string();
            if error.contains(phrase) { Ok(()) } else { Err(error) }
        });
    };
    fails(&[], "set ETCDCTL_CACERT");
    fails(&files[..1], "check ETCDCTL_CERT and ETCDCTL_KEY");
    fails(&[("ETCDCTL_CACERT", files[1].1)], "check ETCDCTL_CACERT");
    let unverified = [("ETCDCTL_CACERT", ""), ("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")];
    assert_eq!(with(&unverified).journal_id(), Ok(None));

    // Authentication is enabled, and later the token is invalidated, under a running worker.
    let store = with(&[("ETCDCTL_USER", "ada"), ("ETCDCTL_PASSWORD", "secret")]);
    let mut journal = store.session("a").unwrap().journal();
    etcd.add_user("ada", "secret", "/p/");
    journal.append(&[started(run(1))]).unwrap();
    etcd.etcdctl(&["user", "delete", "ada"]);
    etcd.etcdctl(&["user", "add", "ada:secret"]);
    etcd.etcdctl(&["user", "grant-role", "ada", "ada"]);
    let mut watch = store.watch().unwrap();
    assert_eq!(changes(&mut watch, 1), ["synced"]);
    step(&mut journal, run(1), 2).unwrap();
    assert_eq!(changes(&mut watch, 1), ["01010101 2"]);
    store.session("b").unwrap();
    assert_says(with(&[("ETCDCTL_USER", "ada:secret2")]).journal_id(), "wrong user or password");
    assert_says(with(&[]).journal_id(), "demands a login");
    let elsewhere = [&files[..], &[("ETCDCTL_USER", "ada:secret")]].concat();
    assert_says(open(&etcd.journal("q"), &elsewhere).unwrap().journal_id(), "permission denied");
}

/// Passes requests on with one field misspelt.
fn misspelling_relay(member: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut server = TcpStream::connect(member).unwrap();
            let mut replies = server.try_clone().unwrap();
            let mut back = client.try_clone().unwrap();
            thread::spawn(move || std::io::copy(&mut replies, &mut back));
            thread::spawn(move || {
                let mut buffer = [0; 16_384];
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    let text = String::from_utf8_lossy(&buffer[..length]);
                    server
                        .write_all(text.replace("create_revision", "create_revisiom").as_bytes())?;
                }
                server.shutdown(Shutdown::Both)
            });
        }
    });
    address
}

#[test]
fn a_worker_refuses_a_server_that_ignores_a_comparison() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let report = connect(&etcd.journal("p")).self_test().unwrap();
    assert!(report.version.starts_with("3.") && report.database_bytes > 0);
    let relay = misspelling_relay(etcd.addresses()[0]);
    let refused = connect(&journal_at(&[relay], "p")).session("a");
    assert_says(refused, "does not evaluate comparisons");
    assert_eq!(etcd.keys("/p/test/"), Vec::<String>::new());
}

#[test]
fn old_versions_and_large_databases_get_a_warning() {
    let count = |version: &str, database_bytes| {
        let version = version.to_owned();
        ServerReport { version, database_bytes, quota_bytes: 0 }.warnings().len()
    };
    let old = ["3.4.23", "3.5.22", "3.6.0-rc.1"].map(|version| count(version, 0));
    let good = ["3.4.38", "3.5.23", "3.6.5"].map(|version| count(version, 0));
    assert_eq!((old, good, count("3.6.5", 2 << 30)), ([1; 3], [0; 3], 1));
    assert_eq!(count("3.7.0", 0), 1, "a version beyond the table");
    assert_eq!(count("", 0), 1, "a size that can't be read");
}
