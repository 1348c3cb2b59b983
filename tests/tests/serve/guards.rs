//! Who gets in: tokens, cookies, hosts, origins, TLS and the proxy's listener.

use std::io::Read as _;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::json;
use windlass_engine::{Event, RunId};
use windlass_tests::served::{HttpAnswer, HttpRequest, Served, WAIT_LIMIT, poll, synthetic};

const BEN: &str = "ben-0123456789abcdef";
const VIEWER: &str = "viewer-0123456789abcdef";

fn with_run() -> (Served, RunId) {
    let served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0];
    (served, run)
}

pub(crate) fn write_with_mode(served: &Served, name: &str, text: &str, mode: u32) {
    std::fs::write(served.path(name), text).expect("it can be written");
    let mode = std::fs::Permissions::from_mode(mode);
    std::fs::set_permissions(served.path(name), mode).expect("it is ours");
}

pub(crate) fn proxy_address(served: &Served) -> SocketAddr {
    let log = served.log();
    let found = log.lines().find_map(|line| line.strip_prefix("listening for the proxy on "));
    found.expect("it is logged").parse().expect("it is an address")
}

fn note(address: SocketAddr, run: RunId) -> HttpRequest {
    HttpRequest::new(address, "POST", &format!("/api/v1/runs/{run}/note"))
        .json(&json!({"text": "hi"}))
}

fn note_authors(served: &Served, run: RunId) -> Vec<String> {
    let mut authors = Vec::new();
    for record in served.records(run) {
        if let Event::NoteAdded { by, .. } = record.event {
            authors.push(by);
        }
    }
    authors
}

pub(crate) fn cookie_of(answer: &HttpAnswer) -> String {
    let cookie = answer.header("set-cookie").expect("it sets a cookie");
    cookie.split(';').next().unwrap_or_default().to_owned()
}

pub(crate) fn curl(served: &Served, args: &[&str]) -> std::process::Output {
    let mut curl = Command::new("/usr/bin/curl");
    curl.env_clear().current_dir(served.path("."));
    curl.args(["--silent", "--show-error", "--include", "--max-time", "60"]);
    curl.args(args).output().expect("curl is installed")
}

#[test]
fn only_health_checks_need_no_login() {
    let (mut served, run) = with_run();
    served.serve(&[]);
    let page = format!("/runs/{run}");
    for path in ["/", "/runs", &page, "/api/v1/runs", "/events", "/metrics", "/assets/../runs"] {
        let bare = served.request("GET", path);
        let wrong = bare.clone().bearer(&served.token()[1..]);
        let named = bare.clone().header("X-Forwarded-User", "ben");
        for answer in [bare.send(), wrong.send(), named.send()] {
            assert_eq!(answer.status, 401, "{path}");
            // The login form repeats the address that was asked for.
            let body = answer.body.replace(&page, "");
            assert!(!body.contains(&format!("{run:#}")), "{path}");
        }
    }
    assert_eq!(note(served.address(), run).send().status, 401);
    for path in ["/healthz", "/readyz"] {
        let answer = served.request("GET", path).send();
        assert_eq!((answer.status, answer.body.as_str()), (200, "ok\n"));
    }
    for answer in [served.get("/"), served.get("/api/v1/x"), served.request("PUT", "/").send()] {
        let policy = answer.header("content-security-policy").unwrap_or_default();
        assert!(policy.starts_with("default-src 'none'"), "{answer:?}");
        assert_eq!(answer.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(answer.header("cache-control"), Some("no-store"));
    }
    assert!(served.get("/metrics").body.contains("windlass_build_info"));
}

#[test]
fn a_token_in_the_address_becomes_a_cookie_that_survives_a_restart() {
    let (mut served, _) = with_run();
    served.serve(&[]);
    let token = served.token().to_owned();
    let answer = served.request("GET", &format!("/runs?token={token}&state=parked")).send();
    assert_eq!((answer.status, answer.header("location")), (303, Some("/runs?state=parked")));
    let set = answer.header("set-cookie").unwrap_or_default();
    assert!(set.starts_with(&format!("windlass-{}=", served.address().port())), "{set}");
    assert!(set.ends_with("; HttpOnly; SameSite=Strict"), "{set}");
    assert!(!set.contains(&token));
    let wrong = served.request("GET", "/?token=0123456789abcdef").send();
    assert_eq!((wrong.status, wrong.header("set-cookie")), (401, None));
    let old_browser = served.request("GET", &format!("/?token={token}"));
    let led_on = old_browser.header("Accept", "text/html,*/*").send();
    assert_eq!((led_on.status, led_on.header("set-cookie")), (200, None));

    served.kill();
    served.restart();
    assert_eq!(served.token(), token);
    let cookie = cookie_of(&answer);
    let with = |cookie: &str| served.request("GET", "/api/v1/runs").header("Cookie", cookie).send();
    assert_eq!(with(&format!("other=é; {cookie}")).status, 200);
    assert_eq!(with(&cookie.replacen("=.", "=YmVu.", 1)).status, 401, "another name");
    assert_eq!(with(&cookie.replacen("=.", "=.9", 1)).status, 401, "a later expiry");
    let (_, value) = cookie.split_once('=').expect("it has a value");
    let as_ticket = served.request("GET", &format!("/?ticket={value}")).send();
    assert_eq!(as_ticket.status, 401);
    let logout = served.request("POST", "/logout").send();
    assert_eq!(with(&cookie_of(&logout)).status, 401);
    let file = served.journal().join("serve.token").metadata().expect("it exists");
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
    assert!(!served.log().contains(&token));
}

#[test]
fn a_login_returns_only_to_our_own_pages() {
    let (mut served, _) = with_run();
    served.serve(&[]);
    for (next, location) in [
        ("/runs?state=parked", "/runs?state=parked"),
        ("//other.example", "/"),
        ("/\\other.example", "/"),
        ("/\t/other.example", "/"),
        ("https://other.example", "/"),
    ] {
        let login = served.request("POST", "/login");
        let answer = login.form(&[("token", served.token()), ("next", next)]).send();
        assert_eq!(answer.header("location"), Some(location), "{next}");
    }
    let linked = served.request("GET", "/runs").header("Sec-Fetch-Site", "cross-site").send();
    assert_eq!(linked.header("refresh"), Some("0; url=/login?next=%2Fruns"));
}

/// The browser's own way is in `browser/login.rs`.
#[test]
fn a_browser_gets_no_cookie_for_a_host_that_other_servers_share() {
    let public = "https://windlass.example";
    for (url, host, origin, has_cookie) in [
        ("http://127.0.0.1:9000", "127.0.0.1:9000", None, false),
        ("http://localhost:9000", "LOCALHOST:9000", None, false),
        (public, "[::1]:9000", None, false),
        (public, "windlass-00.localhost:9000", None, false),
        (public, "windlass.example", None, true),
        (public, "127.0.0.1:9000", Some(public), true),
        ("http://bastion:9000", "bastion:9000", None, true),
        ("https://localhost:9000", "localhost:9000", None, true),
    ] {
        let mut served = Served::new();
        served.serve(&["--url", url]);
        let is_private = served.login_url().contains(".localhost:9000/?token=");
        assert_eq!(is_private, url.starts_with("http:") && !has_cookie, "{url}");
        let own = format!("http://{host}");
        let login = served.request("POST", "/login").header("Host", host);
        let login = login.header("Origin", origin.unwrap_or(&own));
        let answer = login.form(&[("token", served.token())]).send();
        assert_eq!(answer.header("set-cookie").is_some(), has_cookie, "{url} {host}");
        assert_eq!(answer.header("refresh").is_none(), has_cookie, "{url} {host}");
        // Only a login learns the private host.
        assert!(!served.request("GET", "/").send().body.contains(".localhost"));
    }
}

#[test]
fn a_change_must_come_from_our_own_origin() {
    let (mut served, run) = with_run();
    served.serve(&[]);
    let login = served.request("POST", "/login");
    let login = login.form(&[("token", served.token()), ("name", "Zoë B")]);
    let cookie = cookie_of(&login.send());
    let own = format!("http://{}", served.address());
    let change = note(served.address(), run).header("Cookie", &cookie);
    for (header, value, status) in [
        ("Sec-Fetch-Site", "cross-site", 403),
        ("Sec-Fetch-Site", "same-site", 403),
        ("Origin", "http://other.example", 403),
        ("Origin", "http://127.0.0.1:1", 403),
        ("Origin", "null", 403),
        ("Accept", "*/*", 403),
        ("Sec-Fetch-Site", "same-origin", 200),
        ("Origin", &own, 200),
    ] {
        let answer = change.clone().header(header, value).send();
        assert_eq!(answer.status, status, "{header}: {value}");
    }
    for request in [login, change.bearer(served.token())] {
        assert_eq!(request.header("Sec-Fetch-Site", "cross-site").send().status, 403);
    }
    assert_eq!(note_authors(&served, run), ["Zoë B", "Zoë B"]);
}

#[test]
fn only_our_own_host_names_are_answered() {
    let mut served = Served::new();
    served.serve(&["--url", "https://Windlass.example:443/"]);
    for (host, status) in [
        ("windlass.example", 200),
        ("LOCALHOST:9000", 200),
        ("[::1]:9000", 200),
        ("other.example", 403),
        ("localhost.other.example", 403),
        ("127.0.0.1.other.example", 403),
        ("other.example@localhost", 403),
        ("192.0.2.1", 403),
        ("", 403),
    ] {
        let answer = served.request("GET", "/healthz").header("Host", host).send();
        assert_eq!(answer.status, status, "{host}");
    }
}

#[test]
fn a_token_file_names_people_and_limits_viewers() {
    let (mut served, run) = with_run();
    let viewer = format!("# the team\n\ngrafana {VIEWER} read-only\n");
    write_with_mode(&served, "tokens", &format!("{viewer}ben {BEN}\n"), 0o600);
    served.serve(&["--token-file", "tokens"]);
    let address = served.address();
    let login = served.request("POST", "/login").form(&[("token", BEN), ("name", "not ben")]);
    let by_cookie = note(address, run).header("Cookie", &cookie_of(&login.send()));
    let by_cookie = by_cookie.header("Sec-Fetch-Site", "same-origin");
    assert_eq!(by_cookie.send().status, 200);
    assert_eq!(note(address, run).bearer(BEN).send().status, 200);
    assert_eq!(note(address, run).bearer(VIEWER).send().status, 403);
    let form = served.request("POST", &format!("/runs/{run}/cancel")).form(&[]);
    assert_eq!(form.bearer(VIEWER).send().status, 403);
    assert_eq!(served.request("GET", "/api/v1/runs").bearer(VIEWER).send().status, 200);
    assert!(!served.journal().join("serve.token").exists());

    served.kill();
    write_with_mode(&served, "tokens", &viewer, 0o600);
    served.restart();
    assert_eq!(by_cookie.send().status, 401);
    assert_eq!(note_authors(&served, run), ["ben", "ben"]);
}

#[test]
fn the_proxy_header_counts_only_on_the_proxy_listener() {
    let (mut served, run) = with_run();
    served.serve(&["--proxy-listen", "127.0.0.1:0", "--proxy-header", "X-User"]);
    let proxied = note(proxy_address(&served), run);
    let named = proxied.clone().header("X-User", "cy");
    for (request, status) in [
        (note(served.address(), run).header("X-User", "cy"), 401),
        (proxied.clone(), 401),
        (proxied.header("X-User", ""), 401),
        (named.clone().header("Origin", "http://other.example"), 403),
        (named.clone().header("Content-Type", "text/plain"), 403),
        (named, 200),
    ] {
        assert_eq!(request.send().status, status, "{request:?}");
    }
    assert_eq!(note_authors(&served, run), ["cy"]);
}

#[test]
fn the_proxy_socket_is_private_and_replaced_after_a_crash() {
    let mut served = Served::new();
    served.serve(&["--proxy-listen", "./proxy.sock", "--proxy-header", "X-User"]);
    served.kill();
    served.restart();
    let socket = served.path("proxy.sock");
    assert_eq!(socket.metadata().expect("it exists").permissions().mode() & 0o777, 0o660);
    let once = ["--unix-socket", "proxy.sock", "http://localhost/api/v1/runs", "-H", "X-User: cy"];
    assert!(curl(&served, &once).stdout.starts_with(b"HTTP/1.1 200"));
    let twice = [&once[..], &["-H", "X-User: ben"]].concat();
    assert!(curl(&served, &twice).stdout.starts_with(b"HTTP/1.1 401"));
    assert!(served.terminate().success());
    assert!(!socket.exists());
}

#[test]
fn tls_is_served_with_a_secure_cookie() {
    let mut served = Served::new();
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("it is made");
    write_with_mode(&served, "tls.crt", &issued.cert.pem(), 0o644);
    write_with_mode(&served, "tls.key", &issued.signing_key.serialize_pem(), 0o600);
    served.serve(&["--tls-cert", "tls.crt", "--tls-key", "tls.key"]);
    assert!(served.request("GET", "/healthz").try_send().is_err());
    assert!(served.login_url().starts_with("https://127.0.0.1:"));
    let port = served.address().port();
    let link = format!("https://localhost:{port}/?token={}", served.token());
    let output = curl(&served, &["--cacert", "tls.crt", "-H", "Sec-Fetch-Site: none", &link]);
    let answer = String::from_utf8_lossy(&output.stdout);
    assert!(answer.contains("SameSite=Strict; Secure\r\n"), "{output:?}");
}

#[test]
fn bodies_streams_and_silent_clients_are_limited() {
    let (mut served, run) = with_run();
    served.serve(&[]);
    let mut silent = TcpStream::connect(served.address()).expect("it listens");
    let large = note(served.address(), run).bearer(served.token());
    assert_eq!(large.body(vec![b' '; 64 * 1024 + 1]).send().status, 413);

    let events = served.request("GET", "/events").bearer(served.token());
    let streams: Vec<_> = (0..128).map(|_| events.stream()).collect();
    assert!(streams.iter().all(|stream| stream.status == 200));
    assert_eq!(events.stream().status, 503);
    assert_eq!(served.get("/api/v1/runs").status, 200);
    drop(streams);
    poll("a free stream", || (events.stream().status == 200).then_some(()));

    silent.set_read_timeout(Some(WAIT_LIMIT)).expect("it is a socket");
    silent.read_to_end(&mut Vec::new()).expect("the server hangs up");
}
