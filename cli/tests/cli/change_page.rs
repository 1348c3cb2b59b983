//! The page for a change board, before and after a run, and the notes of a run that has ended.

use serde_json::Value;

use crate::borders::expect;
use crate::served::Served;
use crate::stops::as_person;
use crate::support::CliHarness;

/// The page without its times, which depend on when the plan was made.
fn without_digits(page: &str) -> Vec<String> {
    let lines = page.lines().filter(|line| !line.contains(" expires: "));
    let is_time = |word: &&str| {
        word.contains(char::is_numeric) || word.len() == 3 && word.starts_with(char::is_uppercase)
    };
    let words = |line: &str| {
        let words: Vec<&str> = line.split(' ').filter(|word| !is_time(word)).collect();
        words.join(" ")
    };
    lines.map(words).collect()
}

#[test]
fn a_change_goes_from_its_page_to_its_record_and_takes_a_note_afterwards() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "3000", &["--nodes", "3+2"]);
    let ana = |line: &str| as_person(&cli, &sim, "ana", line);
    let [file, export] = ["plan.json", "run.jsonl"].map(|it| cli.path(it).display().to_string());
    let update = "cluster-update --to latest-patch --reason CHG-1@all";
    let before = ana(&format!("plan {update} -o markdown --out {file}"));
    for part in ["- Ticket: `CHG-1@all`", "- The plan file expires: ", "The file expires on "] {
        expect(&before, 0, part);
    }
    let digest = before.out.split("- Digest: `").nth(1).unwrap();
    let digest = digest.split('`').next().unwrap();
    expect(&ana(&format!("start --plan {file} --digest {digest}")), 3, "release-pool");

    for command in ["approve", "note hello"] {
        let refused = as_person(&cli, &sim, "ben", command);
        expect(&refused, 4, "or use the page of a server there");
    }
    expect(&ana("resume --yes"), 0, "completed");
    let again = ana("history --plan -o markdown").out;
    assert_eq!(without_digits(&again), without_digits(&before.out));
    expect(&ana("history --plan"), 0, digest);
    expect(&ana("history --nodes -o markdown"), 2, "a whole run");

    expect(&ana(&format!("export latest {export}")), 0, "written");
    let events = ana("history -o json").out;
    expect(&ana("note latest INC-7"), 0, "the run has ended");
    expect(&ana(&format!("verify {export}")), 0, "");
    let all = ana("history -o json").out;
    let note: Value = serde_json::from_str(all.strip_prefix(&events).unwrap()).unwrap();
    assert!(note["type"] == "NoteAfterEnd" && note["text"] == "INC-7" && note["seq"].is_null());
    expect(&ana("history --people"), 0, "not a part of the run: ");

    let after = ana("history -o markdown");
    for part in [
        "- Ticket: `CHG-1@all`",
        "- Result: completed on ",
        "control plane updated to 4.16.",
        "approved gate release-pool-",
        "| clusterversions: version | `spec.desiredUpdate.image` is ",
        "the namespace windlass with the Lease windlass",
        "### Notes added afterwards",
    ] {
        expect(&after, 0, part);
    }
    assert_eq!(ana(&format!("history {export} -o markdown")).out, after.out);
}

#[test]
fn the_record_sets_each_night_beside_its_plan_in_the_zone_of_the_calendar() {
    let cli = CliHarness::new();
    let window = "Tue,Thu 22:00-01:00 Europe/Berlin";
    let update = ["rehearse", "eus-update", "--pools", "worker=18", "--window", window];
    expect(&cli.windlass(&update), 0, "completed");
    let page = cli.windlass(&["history", "-o", "markdown"]);
    for part in [
        "| 1 | Tue 4 Nov 22:00 to 01:00 | Tue 4 Nov 22:00 to 23:",
        ": update the control plane to 4.17.11 | Tue 4 Nov 22:0",
        ": control plane updated to 4.17.11; 3 nodes of pool master rebooted |",
        "| 3 | Tue 11 Nov 22:00 to 01:00 | nothing | Tue 11 Nov 22:0",
        "**Night 3 was not in the plan.**",
        " nodes of pool worker took ",
    ] {
        expect(&page, 0, part);
    }
    assert!(!page.out.contains("000Z"), "{}", page.out);
}

#[test]
fn the_night_of_a_live_migration_is_named_after_it() {
    let cli = CliHarness::new();
    let shape = ["--version", "4.16.5", "--network", "OpenShiftSDN", "--nodes", "3+2"];
    let sim = Served::start(&cli, &shape);
    let kubeconfig = sim.kubeconfig();
    let mut words: Vec<&str> = "plan sdn-to-ovn --live -o markdown".split(' ').collect();
    words.extend(["--window", "Sat 08:00-20:00 UTC"]);
    words.extend(["--kubeconfig", &kubeconfig]);
    let page = cli.windlass(&words);
    let night = page.out.lines().find(|line| line.starts_with("| 1 | "));
    let work = ": start the live migration from OpenShift SDN to OVN-Kubernetes |";
    assert!(night.is_some_and(|it| it.ends_with(work)), "{}", page.transcript());
}
