//! How the command starts, refuses to start, and stops.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;
use windlass_engine::Event;
use windlass_tests::command::{Running, in_environment_of};
use windlass_tests::served::{HttpRequest, Served, WAIT_LIMIT, poll, synthetic};

use crate::guards::write_with_mode;
use crate::notifications::{configure, types};
use crate::receiver::HookReceiver;

const TOKEN: &str = "secret-0123456789abcdef";

#[track_caller]
fn check_refused(served: &Served, options: &str, code: i32, message: &str) {
    let mut command = served.command(&["serve"]);
    command.args(options.split(' ')).stdout(Stdio::piped()).stderr(Stdio::piped());
    if !options.starts_with("--listen") {
        command.args(["--listen", "127.0.0.1:0"]);
    }
    let mut child = command.spawn().expect("the binary runs");
    // A server that starts prints its address; one that refuses closes stdout.
    let stdout = BufReader::new(child.stdout.take().expect("it is piped"));
    if stdout.lines().next().is_some() {
        child.kill().expect("it is our child");
    }
    let output = child.wait_with_output().expect("it ends");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{options}: {printed}");
    assert!(printed.contains(message), "{options}: {printed}");
    assert!(printed.contains("\nnext: "), "{options}: {printed}");
    assert!(!printed.contains("secret-"), "{options}: {printed}");
}

#[test]
fn bad_options_are_refused_before_the_journal_is_touched() {
    let served = Served::new();
    let issue =
        || rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("it is made");
    write_with_mode(&served, "a.crt", &issue().cert.pem(), 0o644);
    write_with_mode(&served, "b.key", &issue().signing_key.serialize_pem(), 0o600);
    for (options, code, message) in [
        ("--listen 0.0.0.0:0", 2, "needs TLS"),
        ("--tls-cert a.crt", 2, "--tls-key"),
        ("--tls-cert a.crt --tls-key b.key", 2, "can't use a.crt with the key"),
        ("--tls-cert b.key --tls-key b.key", 2, "holds no certificate"),
        ("--tls-cert a.crt --tls-key a.crt", 2, "holds no private key"),
        ("--tls-cert none --tls-key b.key", 1, "reading the certificate"),
        ("--url https://windlass.example/ops", 2, "--url takes"),
        ("--url https://ana:secret-1@windlass.example", 2, "--url takes"),
        ("--proxy-listen 0.0.0.0:0 --proxy-header X-User", 2, "neither a loopback"),
        ("--proxy-listen ./a.crt --proxy-header X-User", 5, "can't listen on ./a.crt"),
        ("--proxy-listen 127.0.0.1:0 --proxy-header X:", 2, "name of a header"),
    ] {
        check_refused(&served, options, code, message);
    }
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let listen = format!("--listen {}", taken.local_addr().expect("it is bound"));
    check_refused(&served, &listen, 5, "can't listen on 127.0.0.1");
    assert!(!served.journal().exists());
    assert!(served.path("a.crt").is_file());
}

#[test]
fn a_bad_token_file_is_refused_without_quoting_it() {
    let served = Served::new();
    for (text, mode, message) in [
        (format!("ana {TOKEN}"), 0o644, "other users have access"),
        ("# empty".to_owned(), 0o600, "has no token"),
        ("ana secret-1".to_owned(), 0o600, "line 1: a token needs at least 16"),
        (format!("{TOKEN} ana"), 0o600, "line 1: a token needs at least 16"),
        (format!("ana {TOKEN} readonly"), 0o600, "line 1: only `read-only`"),
        (format!("ana {TOKEN}\nben {TOKEN}"), 0o600, "line 2: an earlier line"),
        (format!("ana {TOKEN}\n{TOKEN}2"), 0o600, "line 2: one of several"),
    ] {
        write_with_mode(&served, "tokens", &text, mode);
        check_refused(&served, "--token-file tokens", 2, message);
    }
    assert!(!served.journal().exists());
}

#[test]
fn a_second_server_on_the_journal_is_refused() {
    let mut served = Served::new();
    served.serve(&[]);
    check_refused(&served, "--hide-token", 5, &served.pid().to_string());
    assert_eq!(served.get("/api/v1/runs").status, 200);
}

#[test]
fn the_token_stays_out_of_logs() {
    let mut served = Served::new();
    let (log, stdout) = UnixStream::pair().expect("sockets can be made");
    log.set_read_timeout(Some(WAIT_LIMIT)).expect("it is a socket");
    let mut command = served.command(&["serve", "--listen", "127.0.0.1:0"]);
    command.stdout(OwnedFd::from(stdout)).stderr(Stdio::null());
    let service = Running::spawn(&mut command);
    let line = BufReader::new(log).lines().next();
    drop(service);
    let line = line.expect("it prints a line").expect("it is text");
    assert!(line.starts_with("http://127.0.0.1:") && line.ends_with('/'), "{line}");

    served.serve(&["--hide-token", "-vv"]);
    let token = std::fs::read_to_string(served.journal().join("serve.token")).expect("it is saved");
    let token = token.trim();
    assert_eq!(served.request("GET", &format!("/?token={token}")).send().status, 303);
    assert!(served.terminate().success());
    assert!(!served.login_url().contains(token));
    assert!(!served.log().contains(token));
}

#[test]
fn sigterm_releases_the_lease_and_leaves_the_run_resumable() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    let run = served.start_gated(0);
    let gate = served.await_gate(run);
    assert_eq!(served.terminate().code(), Some(0));
    let log = served.log();
    assert!(log.ends_with("continues the open runs\n"), "{log}");
    let mut writes = served.audit(0).into_iter();
    let lease = writes.rfind(|write| write["path"].to_string().contains("/leases"));
    let lease = lease.expect("the lease was written");
    assert_eq!(lease["body"]["spec"]["holderIdentity"], "", "{lease}");

    served.restart();
    let approved = served.records(run).len();
    served.succeed(&["approve", &run.to_string(), &gate]);
    served.await_history("the next step", run, |records| {
        let mut later = records[approved..].iter();
        later.any(|record| matches!(record.event, Event::ActivityCompleted { .. })).then_some(())
    });
}

/// A server that survives SIGXFSZ, so that it sees its writes fail.
fn failing_server(served: &Served) -> Running {
    let command = served.command(&["serve", "--listen", "127.0.0.1:0"]);
    let mut shell = in_environment_of(&command, "/bin/sh");
    shell.args(["-c", "trap '' XFSZ; exec \"$@\"", "sh"]);
    shell.arg(command.get_program()).args(command.get_args());
    let (failing, link) = Running::serving(shell.stderr(Stdio::piped()));
    let host = link.split('/').nth(2).and_then(|it| it.rsplit_once(':'));
    let address = host.and_then(|(_, port)| format!("127.0.0.1:{port}").parse().ok());
    let ready = HttpRequest::new(address.expect("it is an address"), "GET", "/readyz");
    assert_eq!(ready.send().status, 200);
    failing
}

#[test]
fn a_worker_that_fails_ends_the_command_and_calls_a_person() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let hook = json!({"type": "webhook", "url": receiver.url("hook"), "events": ["stopped"]});
    configure(&mut served, &json!({"targets": {"hook": hook}}));
    synthetic::long(&served.journal(), 3);
    let run = synthetic::parked(&served.journal(), 1)[0];
    let mut failing = failing_server(&served);
    let no_room = Rlimit { current: Some(1), maximum: Some(1) };
    prlimit(Some(Pid::from_child(&failing.0)), Resource::Fsize, no_room).expect("it is our child");
    served.run(&["note", &run.to_string(), "one write too many"]);
    let code = poll("the server to exit", || failing.0.try_wait().unwrap()).code();
    let log = std::io::read_to_string(failing.0.stderr.take().unwrap()).unwrap();
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("00000001.seg"), "{log}");
    assert_eq!(types(&receiver.posts("hook")), ["windlass.run.stopped"], "{log}");
}
