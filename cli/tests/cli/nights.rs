//! The plan of an update with windows is a calendar.

use crate::borders::expect;
use crate::rehearse::NIGHTS;
use crate::served::Served;
use crate::support::{CliHarness, CommandOutput};

fn windlass(cli: &CliHarness, sim: &Served, line: &str, window: &[&str]) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').collect();
    cli.windlass(&[&["--kubeconfig", &sim.kubeconfig()], &*words, window].concat())
}

/// Catches: the pool waits for the one night a year that is an hour longer.
#[test]
fn a_large_pool_is_spread_over_nights_and_the_plan_says_how_to_save_some() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--nodes", "3+59"]);
    let plan = |options: &str, window: &str| {
        let line = format!("plan eus-update --to 4.18 --expect-node 40m{options}");
        windlass(&cli, &sim, &line, &["--window", window])
    };
    let slow = plan("", NIGHTS);
    for text in [
        " windows, ends about ",
        ", pools paused for ",
        "update 22 of the 57 nodes of pool worker",
        "at a time; --max-unavailable worker=",
        "one in four took longer, and a hop can't be stopped",
    ] {
        expect(&slow, 0, text);
    }
    let fast = plan(" --max-unavailable worker=20", NIGHTS);
    expect(&fast, 0, "worker: 57 nodes, 20 at a time");
    expect(&fast, 0, "maxUnavailable of pool worker is changed");
    let weekly = plan(" --pause-days 10", "Sat 22:00-06:00 Europe/Berlin");
    assert_ne!(weekly.code, 0);
    expect(&weekly, weekly.code, "and --pause-days allows 10");
}

#[test]
fn a_plan_learns_from_the_nodes_of_an_earlier_run() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "3000", &[]);
    let plan = || windlass(&cli, &sim, "plan eus-update --to 4.18", &[]);
    expect(&plan(), 0, "measured elsewhere");
    let update = windlass(&cli, &sim, "start cluster-update --to latest --yes", &[]);
    expect(&update, 0, "completed");
    expect(&plan(), 0, "from 6 nodes in earlier runs on this cluster");
}
