//! A `chromedriver` process with one session.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::served::{Daemon, HttpRequest};

/// If set, as by `tests/run`, tests fail instead of skipping when the browser is unavailable.
const MUST: &str = "WINDLASS_REAL_BROWSER";

const FLAGS: [&str; 13] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    // Its own toolbar is a set of pages, which cost more than those under test.
    "--disable-features=InitialWebUI,PreloadTopChromeWebUI,WebUIReloadButton,\
     WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup",
    // Names under .test and .localhost lead to loopback, and all others nowhere.
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, \
     EXCLUDE localhost, EXCLUDE *.localhost",
    // Containers have a small /dev/shm.
    "--disable-dev-shm-usage",
    // Chromium exits when this pipe closes, so it can't outlive the driver.
    "--remote-debugging-pipe",
    "--window-size=1280,1000",
];

/// Below the HTTP client's limit, so that the driver reports what hangs.
const PAGE_LIMIT_MILLIS: u32 = 50_000;

pub(super) struct WebDriver {
    address: SocketAddr,
    session: String,
    _process: Daemon,
    _profile: tempfile::TempDir,
}

impl WebDriver {
    pub(super) fn start() -> Option<Self> {
        let Some((chromium, driver)) = on_path("chromium").zip(on_path("chromedriver")) else {
            let missing = "there is no Chromium (apt-get install chromium chromium-driver)";
            assert!(std::env::var_os(MUST).is_none(), "{missing}");
            eprintln!("skipped, {missing}");
            return None;
        };
        let profile = tempfile::tempdir().expect("a temporary directory");
        let (process, line) = launch(&driver, profile.path());
        let port = line.trim_end_matches('.').rsplit(' ').next();
        let port = port.and_then(|port| port.parse::<u16>().ok());
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port.expect("it names its port")));
        let wanted = capabilities(&chromium, profile.path());
        let created = send(address, "POST", "/session", &wanted)
            .unwrap_or_else(|error| panic!("Chromium does not start: {error}\n{}", process.log()));
        let session = created["sessionId"].as_str().expect("a session has an id");
        Some(Self {
            address,
            session: format!("/session/{session}"),
            _process: process,
            _profile: profile,
        })
    }

    pub(super) fn get(&self, path: &str) -> Result<Value, String> {
        self.call("GET", path, &Value::Null)
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Result<Value, String> {
        self.call("POST", path, body)
    }

    pub(super) fn script(&self, body: &str, args: &Value) -> Result<Value, String> {
        self.post("/execute/sync", &json!({"script": body, "args": args}))
    }

    pub(super) fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let path = format!("{}{path}", self.session);
        send(self.address, method, &path, body)
    }
}

/// The driver, and the line with its port. It takes a free port of IPv6, and exits if the same port
/// of IPv4 is in use.
fn launch(driver: &Path, home: &Path) -> (Daemon, String) {
    let mut attempt = 1;
    loop {
        let mut command = Command::new(driver);
        command.arg("--port=0");
        for name in ["HOME", "TMPDIR", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"] {
            command.env(name, home);
        }
        let mut process = Daemon::spawn(command, &home.join(format!("driver-{attempt}")));
        match process.await_line("started successfully on port") {
            Err(log) if attempt < 5 && log.contains("port not available") => attempt += 1,
            line => return (process, line.expect("chromedriver starts")),
        }
    }
}

impl Drop for WebDriver {
    fn drop(&mut self) {
        if let Err(error) = self.call("DELETE", "", &Value::Null) {
            eprintln!("Chromium did not close, and ends with its driver: {error}");
        }
    }
}

fn send(address: SocketAddr, method: &str, path: &str, body: &Value) -> Result<Value, String> {
    let mut request = HttpRequest::new(address, method, path);
    if !body.is_null() {
        request = request.json(body);
    }
    let answer = request.try_send().map_err(|e| format!("{path}: {e}"))?;
    let mut reply: Value = serde_json::from_str(&answer.body).map_err(|e| e.to_string())?;
    match answer.status {
        200 => Ok(reply["value"].take()),
        _ => Err(reply["value"]["message"].to_string()),
    }
}

fn capabilities(chromium: &Path, profile: &Path) -> Value {
    let mut args = FLAGS.map(str::to_owned).to_vec();
    let data = profile.join("data");
    args.push(format!("--user-data-dir={}", data.display()));
    // The sandbox starts neither as root nor where user namespaces are restricted, as on Ubuntu
    // 24.04. The browser loads only our own pages.
    args.push("--no-sandbox".to_owned());
    json!({"capabilities": {"alwaysMatch": {
        "goog:chromeOptions": {"binary": chromium, "args": args},
        "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"},
        "timeouts": {"pageLoad": PAGE_LIMIT_MILLIS, "script": PAGE_LIMIT_MILLIS},
    }}})
}

fn on_path(program: &str) -> Option<PathBuf> {
    which::which(program).ok()
}
