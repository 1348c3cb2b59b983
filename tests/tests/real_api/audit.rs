//! The API server's audit log.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

/// The login of the command.
pub const WINDLASS: &str = "windlass";
/// The login of the simulated operators and kubelets.
pub const STAND_IN: &str = "stand-in";

const WRITES: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];

/// Logs all requests of windlass, the stand-in's evictions, and the writes of all others.
pub fn policy() -> Value {
    json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived", "ResponseStarted"],
        "rules": [
            {"level": "Metadata", "users": [WINDLASS], "namespaces": ["windlass"]},
            {"level": "Request", "users": [WINDLASS]},
            {"level": "Metadata", "resources": [{"resources": ["pods/eviction"]}]},
            {"level": "None", "users": [STAND_IN]},
            {"level": "Metadata", "verbs": WRITES},
        ],
    })
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AuditEvent {
    pub verb: String,
    #[serde(rename = "requestURI")]
    pub uri: String,
    pub object_ref: AuditedObject,
    pub request_object: Value,
    user: Value,
    response_status: Value,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AuditedObject {
    pub api_group: String,
    pub resource: String,
    pub subresource: String,
    pub namespace: String,
    pub name: String,
}

impl AuditEvent {
    pub fn code(&self) -> u64 {
        self.response_status["code"].as_u64().unwrap_or_default()
    }

    pub fn is_by(&self, user: &str) -> bool {
        self.user["username"] == user
    }

    pub fn is_dry_run(&self) -> bool {
        self.uri.contains("dryRun=All")
    }

    pub fn is_write(&self) -> bool {
        WRITES.contains(&self.verb.as_str()) && !self.is_dry_run()
    }

    /// Whether windlass changed the cluster or asked for a reboot. Its lease, its replica and
    /// questions about its permissions don't count.
    pub fn is_maintenance(&self) -> bool {
        let object = &self.object_ref;
        let is_own = object.namespace == "windlass" || object.api_group.starts_with("auth");
        let is_change = self.is_write() && object.subresource != "exec" && !is_own;
        self.code() < 300 && (is_change || self.uri.contains("systemd-run")) && self.is_by(WINDLASS)
    }

    /// The verb, the path and the body.
    pub fn request(&self) -> String {
        format!("{} {} {}", self.verb, self.path(), self.request_object)
    }

    pub fn path(&self) -> &str {
        self.uri.split('?').next().unwrap_or_default()
    }
}

/// Follows the log as it grows.
pub struct AuditTail {
    file: BufReader<File>,
    line: Vec<u8>,
}

impl AuditTail {
    pub fn open(path: &Path) -> Result<Self> {
        Ok(Self { file: BufReader::new(File::open(path)?), line: Vec::new() })
    }

    /// The events since the last call.
    pub fn read(&mut self) -> Vec<AuditEvent> {
        let mut events = Vec::new();
        loop {
            let read = self.file.read_until(b'\n', &mut self.line);
            read.expect("the audit log can be read");
            if !self.line.ends_with(b"\n") {
                return events;
            }
            events.push(serde_json::from_slice(&self.line).expect("a line is an event"));
            self.line.clear();
        }
    }
}
