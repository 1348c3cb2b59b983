//! The commands in an outage.

use windlass_engine::Event;
use windlass_tests::served::synthetic;

use crate::borders::expect;
use crate::support::CliHarness;

const OUTAGE: &str = "The outage is on";

#[test]
fn a_stop_in_an_outage_asks_at_a_terminal_and_warns_a_script() {
    let cli = CliHarness::new();
    synthetic::write(&cli.journal(), [synthetic::outage("east")]);
    let before = cli.windlass(&["history", "-o", "json"]).out;
    for stop in [
        &["cancel"][..],
        &["pause", "--reason", "worried"],
        &["cancel", "--abandon", "--reason", "gone"],
    ] {
        let declined = cli.on_terminal(stop, "n\n");
        assert_eq!(declined.code, 3, "{}", declined.out);
        assert!(declined.out.contains(OUTAGE), "{}", declined.out);
    }
    assert_eq!(cli.windlass(&["history", "-o", "json"]).out, before);
    let paused = cli.on_terminal(&["pause", "--reason", "worried"], "y\n");
    assert_eq!(paused.code, 0, "{}", paused.out);
    expect(&cli.windlass(&["cancel"]), 0, OUTAGE);
}

#[test]
fn a_later_run_does_not_hide_the_outage() {
    let cli = CliHarness::new();
    let error = "cancelled".to_owned();
    let end = Event::RunCancelled { error };
    let mut migration = synthetic::outage("east");
    let later = vec![migration[0].clone(), end.clone()];
    migration.push(end);
    let runs = synthetic::write(&cli.journal(), [migration, later]);
    let later = runs[1].to_string();
    for command in
        [&["status", &later][..], &["explain", &later], &["list", "--open"], &["leftovers"]]
    {
        let said = cli.windlass(command).transcript();
        for part in [OUTAGE, "windlass adopt-procedure sdn-to-ovn"] {
            assert!(said.contains(part), "{command:?}: {said}");
        }
    }
}
