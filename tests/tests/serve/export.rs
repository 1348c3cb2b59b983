//! `windlass export RUN --html FILE`

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use windlass_tests::served::{Served, synthetic};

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
    let lines = history
        .lines()
        .filter(|line| line.starts_with(char::is_numeric));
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
