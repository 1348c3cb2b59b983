//! `windlass export RUN --html FILE`, and what an auditor gets from the page.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use windlass_engine::RunId;
use windlass_history::report::fleet_audit::runs_of_fleet;
use windlass_tests::served::{Served, synthetic, team};

use crate::html::{SECRET, assert_says, recorded, with_secret, words};

fn export(served: &Served, run: &str, options: &[&str]) -> String {
    let path = served.path("run.html").display().to_string();
    served.succeed(&[&["export", run, "--html", &path], options].concat());
    let metadata = fs::metadata(&path).expect("the file exists");
    assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    let html = fs::read_to_string(&path).expect("it is text");
    fs::remove_file(&path).expect("it can be removed");
    html
}

#[test]
fn the_file_has_the_timeline_and_every_line_of_the_logbook() {
    let served = Served::new();
    recorded(&served, "eus-update-r2-windows-canary-harsh");
    let html = export(&served, "latest", &[]);
    assert_says(
        &html,
        &[
            "Result 4.16.21 to 4.18.5",
            "wait for the window to update the control plane to 4.17.11 waited 4 d 14 h",
            "wait until the cluster is healthy 3 failed attempts done 3 h 28 min",
            "3 quick reads wait until 1 nodes are in pool workerpool-canary",
        ],
    );
    // Four of the run's five days take a narrow band, with their length written above it.
    assert!(html.contains("width=\"9.00%\"") && html.contains(">4 d 14 h</text>"));
    assert!(html.contains("<rect class=\"plan\"") && html.contains("<rect class=\"retry\""));
    let history = served.succeed(&["history", "-v", "latest"]);
    let lines = history.lines().filter(|line| line.starts_with(char::is_numeric));
    assert_eq!(html.matches("id=\"event-").count(), lines.count());
    for outside in ["<script", "<link", "<form", " href=", " src=", "url("] {
        assert!(!html.contains(outside), "{outside}");
    }
}

#[test]
fn nothing_of_a_long_run_is_left_out() {
    let served = Served::new();
    synthetic::long(&served.journal(), 1000);
    let html = export(&served, "latest", &[]);
    assert_eq!(html.matches("id=\"event-").count(), 499 + 2);
    assert_eq!(html.matches("id=\"step-").count(), 499);
}

#[test]
fn secrets_are_redacted_and_markup_stays_text() {
    let served = Served::new();
    let run = with_secret(&served).to_string();
    let text = |options: &[&str]| words(&export(&served, &run, options));
    assert!(text(&[]).contains("bo noted: log in with REDACTED-1 at the console"));
    assert!(text(&["--redact", "console"]).contains("with REDACTED-2 at the REDACTED-1"));
    assert!(text(&["--no-redact"]).contains(SECRET));
    let hostile = synthetic::hostile(&served.journal()).to_string();
    let html = export(&served, &hostile, &[]);
    assert!(!html.contains("<script") && !html.contains('\u{202e}'));
    assert_says(&html, &["&lt;script&gt;"]);
}

#[test]
fn an_existing_file_is_kept() {
    let served = Served::new();
    with_secret(&served);
    let path = served.path("run.html");
    fs::write(&path, "mine").unwrap();
    let output = served.run(&["export", "latest", "--html", path.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("already exists"));
    assert_eq!(fs::read_to_string(&path).unwrap(), "mine");
}

/// Saves the signed history that the tab "Report" offers, and verifies it with the key shown there.
fn verified_download(served: &Served, name: &str, run: RunId) -> String {
    let get = |path: &str| team::request(served, name, "GET", path).send();
    let report = get(&format!("/runs/{run}/report")).body;
    let address = format!("/runs/{run}/export.jsonl");
    assert!(report.contains(&format!("href=\"{address}\"")));
    let (_, key) = report.split_once("--signer ").expect("it shows the key");
    let (key, _) = key.split_once('<').expect("the key ends");
    let file = get(&address);
    assert_eq!(file.status, 200, "{}", file.body);
    // An auditor's machine has neither the journal nor its key.
    let auditor = Served::new();
    let path = auditor.path("run.jsonl").display().to_string();
    fs::write(&path, &file.body).expect("it can be saved");
    auditor.succeed(&["verify", &path, "--signer", key]);
    file.body
}

#[test]
fn the_download_of_a_run_is_the_redacted_export() {
    let mut served = Served::new();
    let run = with_secret(&served);
    team::serve(&mut served, "cy viewer *\nben viewer other\n", &[]);
    let file = verified_download(&served, "cy", run);
    assert!(file.contains("REDACTED-1") && !file.contains(SECRET));
    assert_eq!(file, served.succeed(&["export", &run.to_string()]));
    let hidden = team::request(&served, "ben", "GET", &format!("/runs/{run}/export.jsonl"));
    assert_eq!(hidden.send().status, 404);
}

#[test]
fn the_download_of_a_fleet_has_its_runs_and_takes_a_role_on_all_its_clusters() {
    let mut served = Served::new();
    recorded(&served, "fleet-r1-skipped-and-retried");
    let runs = served.runs();
    let records = served.records(runs[0]);
    let clusters = runs_of_fleet(&records);
    let roles = format!("cy viewer *\nben viewer {}\n", clusters[0].cluster);
    team::serve(&mut served, &roles, &[]);
    let file = verified_download(&served, "cy", runs[0]);
    assert_eq!(file, served.succeed(&["export", &runs[0].to_string()]));
    let address = format!("/runs/{}/export.jsonl", runs[0]);
    let hidden = team::request(&served, "ben", "GET", &address);
    assert_eq!(hidden.send().status, 404);
}

#[test]
fn each_node_has_its_times_its_step_and_its_approver_as_text() {
    let mut served = Served::new();
    recorded(&served, "eus-update-r2-0.7-calm");
    let nodes = served.succeed(&["history", "latest", "--nodes", "-o", "json"]);
    let node: Value = serde_json::from_str(nodes.lines().last().unwrap()).unwrap();
    let [name, by] = [&node["node"], &node["approved_by"][0]].map(|it| it.as_str().unwrap());
    let (step, down) = (&node["step"], &node["down_at"].as_str().unwrap()[11..19]);
    served.serve(&[]);
    let report = served.get("/runs/latest/report").body;
    for html in [&report, &export(&served, "latest", &[])] {
        let (_, row) = html.rsplit_once(&format!("{name}</th>")).unwrap();
        let (row, _) = row.split_once("</tr>").unwrap();
        assert_says(row, &[down, &format!("#{step} {by}")]);
    }
    assert!(report.contains(&format!("href=\"logbook?step={step}\"")));
    let found = served.get(&format!("/runs/latest/logbook?q={name}")).body;
    let begins = format!("#{step} node {name}: cordoned");
    assert_says(&found, &[&begins, down, &format!("approved by {by}")]);
}
