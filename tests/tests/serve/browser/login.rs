//! A login without TLS stays at its private address, and the addresses of the manual lead there.

use std::io::Read as _;
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};

use serde_json::json;
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, synthetic, team};
use windlass_tests::sshd::Sshd;

use super::support::log_in;

const STEP: &str = "pause pool infra";
const BASTION: &str = "bastion";

/// Starts `ssh -L`, and returns its port once it listens. Without its input, the process ends.
fn tunnel(sshd: &Sshd, to: SocketAddr) -> (Child, u16) {
    // Another process may take a free port before ssh binds it.
    for _ in 0..5 {
        let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
        let port = free.unwrap().port();
        let mut ssh = Command::new(sshd.ssh())
            .args(["-o", "ExitOnForwardFailure=yes", "-L"])
            .arg(format!("127.0.0.1:{port}:{to}"))
            .args([BASTION, "echo; cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        if ssh.stdout.as_mut().unwrap().read_exact(&mut [0]).is_ok() {
            return (ssh, port);
        }
        ssh.wait().unwrap();
    }
    panic!("ssh forwards no port");
}

/// As from a notification in a chat.
fn follow_link(browser: &Browser, address: &str) {
    browser.open("data:text/html,another site");
    browser.script(&format!("location.href = '{address}'"));
}

fn type_token(browser: &Browser, token: &str) {
    browser.find("textbox", "Token").type_text(token);
    browser.find("button", "Log in").click();
}

fn cookie_hosts(browser: &Browser) -> Vec<String> {
    let all = browser.devtools("Network.getAllCookies", &json!({}));
    let cookies = all["cookies"].as_array().unwrap().iter();
    cookies.map(|it| it["domain"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn links_and_tunnels_lead_to_the_private_address_also_after_a_restart() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("login") else {
        return;
    };
    let Some(sshd) = Sshd::start(&[BASTION.to_owned()], None).unwrap() else {
        return;
    };
    let run = synthetic::parked(&served.journal(), 1)[0];
    served.serve(&[]);
    log_in(&browser, &served);
    let host = browser.script("return location.hostname");
    let host = host.as_str().unwrap();
    assert!(host.ends_with(".localhost") && served.login_url().contains(host), "{host}");
    let path = format!("/runs/{run}/logbook?kind=all");
    let arrives = |port: u16| {
        browser.await_text(STEP);
        assert_eq!(browser.url(), format!("http://{host}:{port}{path}"));
    };

    served.kill();
    served.restart();
    follow_link(&browser, &served.url(&path));
    arrives(served.address().port());

    let (mut ssh, port) = tunnel(&sshd, served.address());
    follow_link(&browser, &format!("http://localhost:{port}{path}"));
    browser.await_true("location.pathname == '/login' && document.readyState == 'complete'");
    type_token(&browser, "0123456789abcdef");
    browser.await_text("this token is not valid");
    type_token(&browser, served.token());
    arrives(port);
    browser.open(&format!("http://127.0.0.1:{port}{path}&token={}", served.token()));
    arrives(port);
    assert_eq!(cookie_hosts(&browser), [host; 2]);
    ssh.kill().unwrap();
    ssh.wait().unwrap();

    // A login without a role can be replaced on the page that says so.
    served.kill();
    team::serve(&mut served, "ana viewer *\n", &[]);
    browser.open(&served.url(&format!("{path}&token={}", team::token("cy"))));
    browser.await_text("cy has no role");
    assert!(!browser.text().contains("prints") && !browser.find("textbox", "Name").exists());
    browser.screenshot("login-without-role");
    type_token(&browser, &team::token("ana"));
    browser.await_text(STEP);
    follow_link(&browser, &served.url("/runs"));
    browser.await_true("document.querySelector('.user')?.textContent == 'ana'");
}
