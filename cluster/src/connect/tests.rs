use std::path::{Path, PathBuf};
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::*;
use crate::http_client::Trust;
use crate::testing::{FakeApiServer, Fault, clock};
use crate::views::Namespace;

const KUBECONFIG: &str = "
apiVersion: v1
kind: Config
current-context: lab
clusters: [{name: lab, cluster: {server: 'http://127.0.0.1:9'}}]
users: [{name: me, user: {token: sesame}}]
contexts:
- {name: lab, context: {cluster: lab, user: me}}
- {name: prod, context: {cluster: gone, user: me}}
";

#[tokio::test]
async fn invalid_kubeconfig_reports_cause_and_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let check = async |text: Option<&str>, context: Option<&str>, expect: &str| {
        let path = folder.path().join("kubeconfig");
        let _ = std::fs::remove_file(&path);
        if let Some(text) = text {
            std::fs::write(&path, text).unwrap();
        }
        let connection =
            Connection { kubeconfig: Some(path.clone()), context: context.map(str::to_owned) };
        let Err(error) = Cluster::connect(&connection).await else { panic!("connected") };
        let text = error.to_string().replace(&path.display().to_string(), "PATH");
        assert_eq!(text, expect);
        assert_eq!(text.lines().count(), 1);
    };
    check(
        None,
        None,
        "kubeconfig PATH cannot be read: No such file or directory (os error 2); name another one \
         with --kubeconfig",
    )
    .await;
    check(
        Some(KUBECONFIG),
        Some("test"),
        "the kubeconfig has no context \"test\"; choose one of lab, prod with --context",
    )
    .await;
    check(
        Some(&KUBECONFIG.replace("current-context: lab", "")),
        None,
        "the kubeconfig has no current context; choose one of lab, prod with --context",
    )
    .await;
    check(
        Some(KUBECONFIG),
        Some("prod"),
        "the kubeconfig is not usable: context prod names cluster \"gone\", which is not in it; \
         check it with `oc config view`",
    )
    .await;
    for (scheme, cause) in [
        ("http", "Connection refused (os error 111)"),
        ("socks5", "SOCKS error: failed to create underlying connection"),
    ] {
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let proxy = format!("proxy-url: '{scheme}://me:secret@{closed}', server:");
        let expect = format!(
            "the API server http://127.0.0.1:9 cannot be reached: proxy {closed}: {cause}; check \
             the address, the network and the proxy, then retry"
        );
        check(Some(&KUBECONFIG.replace("server:", &proxy)), None, &expect).await;
    }
    check(
        Some(KUBECONFIG),
        None,
        "the API server http://127.0.0.1:9 cannot be reached: Connection refused (os error 111); \
         check the address, the network and the proxy, then retry",
    )
    .await;
}

#[tokio::test]
async fn kubeconfig_parse_error_is_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("kubeconfig");
    std::fs::write(&path, "clusters: [what: {").unwrap();
    let Err(error) = Cluster::connect(&Connection { kubeconfig: Some(path), context: None }).await
    else {
        panic!("connected")
    };
    let text = error.to_string();
    assert!(
        text.starts_with("the kubeconfig is not usable: ") && text.lines().count() == 1,
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn each_rejection_reports_what_is_missing() {
    let check = async |server: FakeApiServer, expect: &str| {
        let settings = Settings::simulated(clock());
        let Err(error) = Cluster::from_client(server.client(), settings).await else {
            panic!("connected")
        };
        assert_eq!(error.to_string(), expect);
    };
    let failing = |fault: Fault| {
        let server = FakeApiServer::healthy();
        server.fail_all(Some(fault));
        server
    };
    check(
        FakeApiServer::default(),
        "memory:// has no cluster id: its namespace kube-system is missing; choose another \
         context with --context",
    )
    .await;
    check(
        failing(Fault::Code(401)),
        "the login at memory:// has ended; run `oc login memory://`, then retry",
    )
    .await;
    check(
        failing(Fault::Code(403)),
        "permission missing at memory://: get clusterversions.config.openshift.io; ask for it, \
         then retry",
    )
    .await;
    check(
        failing(Fault::Silence),
        "the API server memory:// cannot be reached: no answer within 30 s; check the address, \
         the network and the proxy, then retry",
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn cluster_without_cluster_version_is_identified_by_kube_system() {
    let server = FakeApiServer::default();
    let mut namespace = Namespace::default();
    (namespace.metadata.name, namespace.metadata.uid) =
        (Some("kube-system".to_owned()), Some("f0e1".to_owned()));
    server.put(&namespace);
    let cluster =
        Cluster::from_client(server.client(), Settings::simulated(clock())).await.unwrap();
    assert_eq!(cluster.id().as_str(), "f0e1");
    assert_eq!(
        cluster.check_openshift().unwrap_err().to_string(),
        "memory:// is not an OpenShift cluster: it has no ClusterVersion; choose another context \
         with --context"
    );
}

/// Catches: every token is assumed to be validated by pods.
#[tokio::test]
async fn only_tokens_of_oc_login_need_pods() {
    let check = async |server: &str, user: &str, expected: bool| {
        let folder = tempfile::tempdir().unwrap();
        let text = KUBECONFIG.replace("http://127.0.0.1:9", server);
        let path = folder.path().join("config");
        std::fs::write(&path, text.replace("{token: sesame}", user)).unwrap();
        let access = Connection { kubeconfig: Some(path), context: None }.access().unwrap();
        assert_eq!(access.needs_pods().await, expected, "{server} {user}");
    };
    check("https://api", "{token: sha256~Vw7d0dkD}", true).await;
    check("https://api", "{token: eyJhbGciOi}", false).await;
    check("http://api", "{token: sha256~Vw7d0dkD}", false).await;
}

fn written(folder: &Path, name: &str, text: &[u8]) -> PathBuf {
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    path
}

/// upstream: kubeconfig-as-kubectl
#[test]
fn files_are_merged_as_kubectl_merges_them() {
    let folder = tempfile::tempdir().unwrap();
    let one = folder.path().join("one");
    let two = folder.path().join("two");
    for folder in [&one, &two] {
        std::fs::create_dir(folder).unwrap();
    }
    let first = written(
        &one,
        "config",
        b"contexts: [{name: lab, context: {cluster: lab, user: me}}]\nusers: [{name: me, user: {tokenFile: token}}]",
    );
    let second = written(
        &two,
        "config",
        b"current-context: lab\nclusters: [{name: lab, cluster: {server: 'https://two', certificate-authority: ca.pem}}]\n\
          users: [{name: me, user: {token: other, exec: {command: ./plugin}}}, {name: you, user: {exec: {command: ./plugin}}}]\n\
          contexts: [{name: lab, context: {cluster: other, user: you}}, {name: yours, context: {cluster: lab, user: you}}]",
    );
    let missing = folder.path().join("missing");
    let empty = written(folder.path(), "empty", b"");
    let merged = Kubeconfig::merged(&[missing.clone(), empty.clone(), first, second]).unwrap();

    let lab = merged.target(None).unwrap();
    assert_eq!(
        (lab.cluster.server.as_deref(), lab.user.token.as_deref()),
        (Some("https://two"), None)
    );
    assert!(lab.user.exec.is_none(), "nothing of the second `me` is taken");
    let path = |path: &Path| Some(path.display().to_string());
    assert_eq!(
        (lab.user.token_file, lab.cluster.certificate_authority),
        (path(&one.join("token")), path(&two.join("ca.pem")))
    );
    let yours = merged.target(Some("yours")).unwrap().user.exec.unwrap();
    assert_eq!(yours.command, path(&two.join("./plugin")));

    assert!(
        matches!(Kubeconfig::merged(std::slice::from_ref(&missing)), Err(ConnectError::NoKubeconfig { path, .. }) if path == missing)
    );
    assert!(matches!(
        Kubeconfig::merged(&[missing, empty]).unwrap().target(None),
        Err(ConnectError::NoContext { .. })
    ));
}

#[test]
fn a_kubeconfig_is_read_anew_when_its_content_or_its_folder_differs() {
    let token_file = |folder: &Path, name: &str| {
        let text = format!(
            "contexts: [{{name: lab, context: {{cluster: lab, user: me}}}}]\n\
             clusters: [{{name: lab}}]\nusers: [{{name: me, user: {{tokenFile: {name}}}}}]"
        );
        let merged = Kubeconfig::merged(&[written(folder, "config", text.as_bytes())]);
        merged.unwrap().target(Some("lab")).unwrap().user.token_file
    };
    let one = tempfile::tempdir().unwrap();
    let two = tempfile::tempdir().unwrap();
    for (folder, name) in [(&one, "old"), (&one, "new"), (&two, "new"), (&one, "old")] {
        let expected = folder.path().join(name).display().to_string();
        assert_eq!(token_file(folder.path(), name), Some(expected));
    }
    let read = |text: &[u8]| Kubeconfig::merged(&[written(one.path(), "config", text)]).unwrap();
    let earlier = std::sync::Arc::downgrade(&read(b"current-context: a"));
    read(b"current-context: b");
    assert_eq!(earlier.strong_count(), 0, "the old version is forgotten");
}

#[test]
fn a_kubeconfig_from_windows_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let text = "current-context: lab\r\ncontexts: [{name: lab, context: {cluster: lab}}]\r\n\
         clusters: [{name: lab, cluster: {server: a}}]\r\n";
    let wide = |unit: fn(u16) -> [u8; 2]| {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect::<Vec<u8>>()
    };
    for bytes in
        [wide(u16::to_le_bytes), wide(u16::to_be_bytes), format!("\u{feff}{text}").into_bytes()]
    {
        let path = written(folder.path(), "config", &bytes);
        assert_eq!(
            Kubeconfig::merged(&[path]).unwrap().target(None).unwrap().cluster.server.as_deref(),
            Some("a")
        );
    }
}

/// upstream: kubeconfig-as-kubectl
#[test]
fn a_servers_certificate_may_be_its_own_authority() {
    let names = || vec!["api.lab.example".to_owned()];
    let made = |is_ca: IsCa| {
        let mut params = CertificateParams::new(names()).unwrap();
        params.is_ca = is_ca;
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    };
    // `openssl req -x509` creates a CA certificate, which is also used as the server certificate.
    let authority = made(IsCa::Ca(BasicConstraints::Unconstrained));
    let leaf = made(IsCa::NoCa);
    let check = |trusted: &[u8], shown: &[u8], name: &str, now: UnixTime| {
        let trust = Trust::Certificates(vec![trusted.to_vec().into()]).verifier().unwrap();
        trust
            .verify_server_cert(
                &CertificateDer::from(shown),
                &[],
                &ServerName::try_from(name).unwrap(),
                &[],
                now,
            )
            .is_ok()
    };
    let name = "api.lab.example";
    let now = UnixTime::now();
    assert!(check(&authority, &authority, name, now) && check(&leaf, &leaf, name, now));
    assert!(!check(&authority, &authority, "api.prod.example", now), "another name");
    assert!(
        !check(&authority, &leaf, name, now) && !check(&leaf, &authority, name, now),
        "another certificate"
    );
    assert!(
        !check(
            &authority,
            &authority,
            name,
            UnixTime::since_unix_epoch(Duration::from_secs(1 << 40))
        ),
        "it has ended"
    );
}

/// Catches: an expired certificate is reported as having an unknown CA.
#[test]
fn a_refused_certificate_is_explained() {
    let mut params = CertificateParams::new(vec!["api.lab.example".to_owned()]).unwrap();
    (params.not_before, params.not_after) =
        (rcgen::date_time_ymd(2026, 1, 1), rcgen::date_time_ymd(2026, 12, 20));
    let shown = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
    let check = |trusted: &[u8], name: &str, now: (i32, u8, u8), expect: &str| {
        let now = Duration::from_secs(
            rcgen::date_time_ymd(now.0, now.1, now.2).unix_timestamp().cast_unsigned(),
        );
        let trust = Trust::Certificates(vec![trusted.to_vec().into()]).verifier().unwrap();
        let name = ServerName::try_from(name).unwrap();
        let now = UnixTime::since_unix_epoch(now);
        let refused = trust
            .verify_server_cert(&CertificateDer::from(shown.as_slice()), &[], &name, &[], now)
            .unwrap_err();
        // Wrapped as the connection would wrap it.
        let fault = certificate::fault(&std::io::Error::other(refused)).unwrap();
        assert_eq!(format!("{fault}; {}", certificate::advice(&fault)), expect);
    };
    let api = "api.lab.example";
    let june = (2026, 6, 1);
    let expired = "its certificate expired on 2026-12-20 00:00 UTC; have it renewed, and check \
         this machine's clock";
    check(&shown, api, (2026, 12, 22), expired);
    check(
        &shown,
        api,
        (2025, 1, 1),
        "its certificate is not valid before 2026-01-01 00:00 UTC; check this machine's clock",
    );
    check(
        &shown,
        "api.prod.example",
        june,
        "its certificate is for api.lab.example, not for api.prod.example; check the server's \
         address in the kubeconfig, or set tls-server-name to a name in the certificate",
    );
    let other = rcgen::generate_simple_self_signed(vec![api.to_owned()]).unwrap();
    check(
        other.cert.der(),
        api,
        june,
        "its certificate is signed by an authority that is not trusted; check the kubeconfig's \
         certificate-authority",
    );
}

/// Catches: a tenant's kubeconfig runs a program here, or sends a local file as its token.
#[test]
fn a_foreign_kubeconfig_names_nothing_on_this_machine() {
    let text = KUBECONFIG
        .replace(
            "token: sesame",
            "token: sesame, tokenFile: /x, client-key: /x, exec: {command: x}",
        )
        .replace("server:", "proxy-url: 'http://x', certificate-authority: /x, server:");
    let context = Kubeconfig::foreign(text.as_bytes()).unwrap();
    let user = context.user;
    assert_eq!(user.token.as_deref(), Some("sesame"));
    assert!(user.token_file.is_none() && user.client_key.is_none() && user.exec.is_none());
    let cluster = context.cluster;
    assert!(cluster.proxy_url.is_none() && cluster.certificate_authority.is_none());
}
