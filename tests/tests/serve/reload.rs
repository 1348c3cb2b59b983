//! SIGHUP.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use windlass_tests::command::in_environment_of;
use windlass_tests::served::{Daemon, Served, poll, synthetic, team};

use crate::guards::{cookie_of, curl, write_with_mode};

/// Sends SIGHUP, and waits for a new line in the log that contains `last`.
fn reload(served: &Served, last: &str) -> String {
    let known = served.log().len();
    let pid = Pid::from_raw(served.pid().cast_signed()).expect("it is a process");
    kill_process(pid, Signal::HUP).expect("it takes a signal");
    poll(last, || Some(served.log().split_off(known)).filter(|new| new.contains(last)))
}

#[test]
fn tokens_and_roles_change_without_a_restart() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0];
    team::serve(&mut served, "* viewer *\n", &[]);
    let login = format!("/?token={}", team::token("ben"));
    let cookie = cookie_of(&served.request("GET", &login).send());
    let with_cookie = |path| served.request("GET", path).header("Cookie", &cookie);
    let mut events = with_cookie("/events").stream();
    assert_eq!(events.status, 200);
    let note = || team::act(&served, "ana", run, "note", &json!({"text": "hi"})).status;
    assert_eq!(note(), 403);

    let only_ana = format!("ana {}\n", team::token("ana"));
    write_with_mode(&served, "tokens", &only_ana, 0o600);
    team::write_roles(&served, "* operator\n");
    let log = reload(&served, "kept the old roles: roles line 1");
    assert!(log.contains("reloaded the tokens"), "{log}");
    // A stream that stays open sends a keep-alive, without end.
    while let Some(event) = events.next_event() {
        assert!(!event.contains("keep-alive"));
    }
    assert_eq!(with_cookie("/api/v1/runs").send().status, 401);
    assert_eq!(note(), 403);

    write_with_mode(&served, "tokens", "ana short\n", 0o600);
    team::write_roles(&served, "* operator *\n");
    let log = reload(&served, "reloaded the roles");
    assert!(log.contains("kept the old tokens: tokens line 1"), "{log}");
    assert_eq!(note(), 200);
    assert!(served.terminate().success());
}

#[test]
fn a_renewed_certificate_is_served_once_its_key_is_there() {
    let mut served = Served::new();
    let issue =
        || rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("it is made");
    let old = issue();
    let new = issue();
    let write = |served: &Served, name, text: String| write_with_mode(served, name, &text, 0o600);
    write(&served, "old.crt", old.cert.pem());
    write(&served, "tls.crt", old.cert.pem());
    write(&served, "tls.key", old.signing_key.serialize_pem());
    served.serve(&["--tls-cert", "tls.crt", "--tls-key", "tls.key"]);
    let url = format!("https://{}/healthz", served.address());
    let is_served = |file| curl(&served, &["--cacert", file, &url]).status.success();

    write(&served, "tls.crt", new.cert.pem());
    reload(&served, "kept the old certificate: can't use tls.crt");
    assert_eq!(["old.crt", "tls.crt"].map(is_served), [true, false]);
    write(&served, "tls.key", new.signing_key.serialize_pem());
    reload(&served, "reloaded the certificate");
    assert_eq!(["old.crt", "tls.crt"].map(is_served), [false, true]);
}

#[test]
fn a_server_stops_in_order_when_its_terminal_closes() {
    let served = Served::new();
    let template = served.command(&[]);
    let line = "echo $$ >pid; exec env --default-signal=HUP \"$WINDLASS\" serve \
                --listen 127.0.0.1:0 2>serve.err";
    let mut script = in_environment_of(&template, "/usr/bin/script");
    script
        .args(["--quiet", "--command", line, "/dev/null"])
        .env("WINDLASS", template.get_program())
        .current_dir(served.path(""));
    let terminal = Daemon::spawn(script, &served.path("terminal"));
    let await_log = |text| poll(text, || served.log().contains(text).then_some(()));
    await_log("listening on");
    let pid = std::fs::read_to_string(served.path("pid")).expect("the shell wrote it");
    let pid = pid.trim().parse().ok().and_then(Pid::from_raw);
    kill_process(pid.expect("it is a process"), Signal::HUP).expect("it takes a signal");
    await_log("reloaded the tokens");
    assert_eq!(served.request("GET", "/healthz").send().status, 200);
    assert!(!served.log().contains("stopping"));

    drop(terminal);
    await_log("continues the open runs");
}
