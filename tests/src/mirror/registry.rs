//! Debian's `docker-registry`, with TLS and a login.

use std::fs::File;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Child;

use super::{PASSWORD, USER, Workstation};
use crate::TIMEOUT;

/// bcrypt of [`PASSWORD`].
const HASH: &str = "$2y$04$24FlU3/hzfG9uiZO7u6HZeRAehAzZa.pOM55qzFT4iIIWBumKH8WG";

/// Killed when it is dropped.
pub struct RealRegistry {
    /// With its port.
    pub host: String,
    _server: Child,
}

/// What a client relies on in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryReply {
    pub status: u16,
    pub media: String,
    pub digest: String,
    pub location: String,
    pub body: Vec<u8>,
}

impl RealRegistry {
    pub async fn start(site: &Workstation, name: &str) -> Self {
        site.write("htpasswd", format!("{USER}:{HASH}\n"));
        let config = json!({
            "version": "0.1",
            "storage": { "filesystem": { "rootdirectory": name }, "delete": { "enabled": true } },
            "http": {
                "addr": "127.0.0.1:0",
                "tls": { "certificate": "server.crt", "key": "server.key" },
            },
            "auth": { "htpasswd": { "realm": name, "path": "htpasswd" } },
        });
        let file = format!("{name}.yml");
        site.write(&file, config.to_string());
        let log = site.path(&format!("{name}.log"));
        let mut command = site.command("docker-registry");
        command.args(["serve", &file]).stdout(std::process::Stdio::null());
        command.stderr(File::create(&log).expect("a file can be made"));
        let mut server = command.spawn().expect("it is installed");
        let listening = async {
            loop {
                let output = std::fs::read_to_string(&log).expect("it is text");
                let rest = output.split_once("listening on ");
                if let Some((host, _)) = rest.and_then(|it| it.1.split_once(',')) {
                    return host.to_owned();
                }
                let end = server.try_wait().expect("a child can be asked");
                assert!(end.is_none(), "the registry has ended: {output}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let host = tokio::time::timeout(TIMEOUT, listening).await;
        Self { host: host.expect("the registry listens"), _server: server }
    }

    /// Sends a request below `/v2/` with curl, and these further options of it.
    pub async fn send(&self, site: &Workstation, options: &str, path: &str) -> RegistryReply {
        site.write("reply", "");
        let line = format!(
            "curl -sS --cacert ca.crt -u {USER}:{PASSWORD} -o reply -w %{{http_code}}%{{header_json}} \
             {options} https://{}/v2/{path}",
            self.host
        );
        let output = site.run(&line).await;
        let (status, headers) = output.split_at(3);
        let headers: Value = serde_json::from_str(headers).expect("curl writes JSON");
        let header = |name: &str| headers[name][0].as_str().unwrap_or_default().to_owned();
        RegistryReply {
            status: status.parse().expect("it is a number"),
            media: header("content-type"),
            digest: header("docker-content-digest"),
            location: header("location"),
            body: std::fs::read(site.path("reply")).expect("it was written"),
        }
    }
}
