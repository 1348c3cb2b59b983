//! The forecast for operators, and its files.

use serde_json::Value;

use crate::borders::expect;
use crate::served::Served;
use crate::support::CliHarness;

#[test]
fn a_dead_end_in_the_second_hop_blocks_the_plan_before_any_write() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--with=sr-iov", "--faults=F113", "--nodes=3+2"]);
    let files = ["4.17", "4.18"].map(|release| {
        let file = cli.path(&format!("sim/catalogs/redhat-operators-v{release}.json"));
        format!("--catalog={}", file.display())
    });
    let run = |command: &str, options: &[&str]| {
        let kubeconfig = sim.kubeconfig();
        let line = ["--kubeconfig", &kubeconfig, command, "eus-update", "--to=4.18"];
        cli.windlass(&[&line, options].concat())
    };
    let update = ["--operators=update", &files[0], &files[1]];
    let dead_end = "ferry-system/ferry-operator at 4.18: no channel for 4.18";

    let blocked = run("start", &[&update[..], &["--yes"]].concat());
    assert_ne!(blocked.code, 0);
    expect(&blocked, blocked.code, dead_end);
    let runs = cli.windlass(&["list"]).transcript();
    assert!(!runs.contains("eus-update"), "{runs}");
    expect(&run("preflight", &update), 1, "BLOCK  installed-operators");

    let blocked = run("plan", &update);
    for text in [&format!("blocks: operators: {dead_end}"), "4.17.0 stable-4.17  dead end"] {
        expect(&blocked, 1, text);
    }
    let accept = ["--accept-check=installed-operators", "--reason=known", "--output=json"];
    let accepted = run("plan", &[&update[..], &accept].concat());
    expect(&accepted, 0, dead_end);
    let plan: Value = serde_json::from_str(&accepted.out).unwrap();
    let ferry = &plan["operators"][0];
    assert_eq!(ferry["package"], "ferry-operator");
    assert_eq!(ferry["slots"][1]["to"]["version"], "4.17.0");

    // Without an option nothing blocks, and the plan says what it does not know.
    expect(&run("plan", &["-v"]), 0, "? is not known without that release's catalog");
}

/// There is no cluster, so the files are read before anything is contacted.
#[test]
fn bad_rules_and_catalogs_are_refused_with_their_line() {
    let cli = CliHarness::new();
    let check = |option: &str, name: &str, text: &str, cause: &str| {
        let file = cli.path(name);
        std::fs::write(&file, text).unwrap();
        let option = format!("--{option}={}", file.display());
        let refused = cli.windlass(&["rehearse", "eus-update", &option]);
        expect(&refused, 2, &format!("{name}{cause}"));
    };
    let rules = "operators:\n  a:\n    leeve: true\n";
    check("operator-rules", "rules.yaml", rules, " line 3: there is no field `leeve`");
    for empty in ["", "# Ours\noperators:\n"] {
        check("operator-rules", "r.yaml", empty, ": there are no rules");
    }
    let cut = "{\"schema\": \"olm.package\"}\n{\"schema\": ";
    check("catalog", "index-v4.17.json", cut, " line 2: it is cut off");
    let other = "schema: olm.package\n---\nname: a\n";
    check("catalog", "index-v4.17.yaml", other, " line 3: `schema` is missing");
    check("catalog", "index.json", cut, " does not say which release it is for");
}
