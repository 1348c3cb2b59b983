//! A server with a roles file, and tokens for ana, ben and cy. Commands run as ana.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};
use windlass_engine::RunId;

use super::client::{HttpAnswer, HttpRequest};
use super::fixture::Served;

pub const OPTIONS: [&str; 4] = ["--token-file", "tokens", "--roles-file", "roles"];

pub fn token(name: &str) -> String {
    format!("{name}-0123456789abcdef")
}

pub fn serve(served: &mut Served, roles: &str, args: &[&str]) {
    let tokens = ["ana", "ben", "cy"].map(|name| format!("{name} {}\n", token(name)));
    write(served, "tokens", &tokens.concat());
    write_roles(served, roles);
    served.serve(&[&OPTIONS, args].concat());
}

pub fn write_roles(served: &Served, roles: &str) {
    write(served, "roles", roles);
}

pub fn request(served: &Served, name: &str, method: &str, path: &str) -> HttpRequest {
    served.request(method, path).bearer(&token(name))
}

/// Sends an action to a run through the API.
#[track_caller]
pub fn act(served: &Served, name: &str, run: RunId, action: &str, body: &Value) -> HttpAnswer {
    let path = format!("/api/v1/runs/{run}/{action}");
    request(served, name, "POST", &path).json(body).send()
}

/// Approves the plan of a held run, as it is now.
#[track_caller]
pub fn approve_plan(served: &Served, name: &str, run: RunId) -> HttpAnswer {
    let status = request(served, name, "GET", &format!("/api/v1/runs/{run}")).send();
    let digest = status.header("windlass-state-digest");
    act(served, name, run, "unpause", &json!({"digest": digest}))
}

fn write(served: &Served, name: &str, text: &str) {
    fs::write(served.path(name), text).expect("it can be written");
    fs::set_permissions(served.path(name), Permissions::from_mode(0o600)).expect("it is ours");
}
