//! What a run takes from the run that it continues, and from the config file.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Event, Json};

use crate::borders::expect;
use crate::contexts::TwoClusters;
use crate::hints::suggested;
use crate::served::Served;
use crate::support::{CliHarness, append, held, id, open};

/// Open now. The longest window is a later one, and does not shrink.
fn open_window() -> String {
    let day = |days| (chrono::Utc::now() + chrono::Days::new(days)).date_naive();
    let soon = day(30);
    let late = day(600);
    format!("--window 'Mon-Sun 00:00-24:00 Europe/Berlin' --blackout {soon} --blackout {late}")
}

/// Catches: the suggested command reboots nodes at any hour, without probes.
#[test]
fn the_suggested_command_keeps_windows_probes_and_waves() {
    let both = TwoClusters::new();
    std::fs::write(both.cli.path("probes"), "commands: [{program: /bin/true}]").unwrap();
    both.start("--context sim-2", &format!("{} --probes probes --canary 25%", open_window()));
    let run = both.runs("").remove(0);
    let reject = both.paste(&suggested(&both.paste("windlass explain"), "reject"));
    let rest = suggested(&both.paste(&suggested(&reject, "resume")), "start");
    let continued = both.paste(&rest);
    for text in ["Europe/Berlin", "/bin/true", "workerpool-canary"] {
        expect(&continued, 3, text);
    }
    let start = rest.replace(&format!("--rest-of {run}"), "cluster-update --to 4.16.25");
    let with = |options: &str| both.paste(&format!("{start} {options}"));

    let plan = with("");
    for text in [&format!("windows, probes, waves of run {run}"), "Europe/Berlin", "/bin/true"] {
        expect(&plan, 3, text);
    }
    let other = with("--window 'Mon-Sun 00:00-24:00 Asia/Tokyo'");
    expect(&other, 3, &format!("  blackouts, probes, waves of run {run}"));
    expect(&other, 3, "(Europe/Berlin time)");
    assert!(!other.err.contains(":00 Europe/Berlin"), "{}", other.err);
    let frozen = with("--blackout '2099-12-24 shops'");
    expect(&frozen, 3, "Europe/Berlin");
    expect(&frozen, 3, "(shops)");
    for bare in [with("--no-inherit"), both.paste(&start.replace("sim-2", "sim-1"))] {
        expect(&bare, 3, "plan digest");
        assert!(!bare.err.contains("Berlin") && !bare.err.contains("/bin/true"));
    }

    // As on a machine where the earlier run was not started.
    std::fs::remove_dir_all(both.cli.journal().join("allowed")).unwrap();
    let asked = with("--yes");
    expect(&asked, 3, "the list above needs your permission");
    assert_eq!(both.runs("").len(), 1);
    expect(&both.paste(&(suggested(&asked, "--allow-local") + " -v")), 0, "run the health probes");

    let next = both.paste("windlass --context sim-2 preflight eus-update --to 4.18");
    assert!(!next.err.contains("inherits"), "{}", next.err);
}

#[test]
fn the_blackouts_of_the_config_file_outlast_other_windows_and_a_plan_file() {
    let both = TwoClusters::new();
    let plan = "windlass plan cluster-update --to latest --window 'daily 00:00-24:00 UTC' --out";
    expect(&both.paste(&format!("{plan} old.json")), 0, "");
    let day = (chrono::Utc::now() + chrono::Days::new(90)).date_naive();
    let slots = "slots: [{days: [sat], from: '01:00', until: '05:00'}]";
    let calendar = format!("{{zone: UTC, {slots}, blackouts: [{{day: {day}, reason: fair}}]}}");
    let config = both.cli.path(".config/windlass");
    std::fs::create_dir_all(&config).unwrap();
    std::fs::write(config.join("calendar.yaml"), calendar).unwrap();
    std::fs::write(config.join("config.yaml"), "windows: calendar.yaml").unwrap();

    let refused = both.paste("windlass start --plan old.json --yes");
    expect(&refused, 2, &format!("lacks the blackout {day} (fair)"));
    let planned = both.paste(&format!("{plan} new.json"));
    expect(&planned, 0, "blackouts of: calendar.yaml");
    let started = both.paste("windlass start --plan new.json");
    expect(&started, 3, "(fair)");
    expect(&started, 3, "no terminal to confirm on");
}

/// Returns the output of `command`, after a run on the cluster that failed and left a change.
fn after_failed(sim: &[&str], workflow: &str, input: &Value, command: &str) -> String {
    let cli = CliHarness::new();
    let served = Served::start(&cli, sim);
    let kubeconfig = served.kubeconfig();
    let run = |line: &str| {
        let words = ["--kubeconfig", &kubeconfig].into_iter().chain(line.split(' '));
        cli.windlass(&words.collect::<Vec<_>>())
    };
    let plan: Value =
        serde_json::from_str(&run("plan cluster-update --to latest -o json").out).unwrap();
    let started = Event::RunStarted {
        workflow: workflow.to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(input).unwrap(),
        cluster: plan["cluster"].as_str().map(str::to_owned),
        by: "bo@bastion".to_owned(),
    };
    let error = "it ended early".to_owned();
    let events = vec![(0, started), (1, held(0)), (2, Event::RunFailed { error })];
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, events);
    Box::new(journal).close().unwrap();
    command.lines().map(|line| run(line).transcript()).collect()
}

fn windows() -> Value {
    json!({"zone": "UTC", "slots": [{"days": ["sat"], "from": "02:00", "until": "23:00"}]})
}

#[test]
fn a_pool_that_was_unpaused_by_hand_passes_nothing_on() {
    let input = json!({"wanted": "newest", "pause_days": 9, "terms": {"windows": windows()}});
    let text = after_failed(&[], "cluster-update", &input, "plan cluster-update --to latest");
    assert!(text.contains("plan digest") && !text.contains("inherits"), "{text}");
}

#[test]
fn only_an_adopted_migration_inherits_the_windows() {
    let input = json!({"windows": windows()});
    let commands = "adopt-procedure sdn-to-ovn -o json\nplan sdn-to-ovn -o json";
    let text = after_failed(&["--network", "OpenShiftSDN"], "sdn-to-ovn", &input, commands);
    assert!(text.starts_with("--- stderr\ninherits the windows of run 11111111"), "{text}");
    assert_eq!(text.matches("inherits the").count(), 1, "{text}");
}

#[test]
fn a_hosted_update_inherits_from_one_to_the_same_minor_release() {
    let input = json!({
        "terms": {"cluster": "clusters/shop", "windows": windows()},
        "to": "4.18",
        "probes": {"commands": [{"program": "/bin/true"}]},
    });
    let plan = |to: &str| {
        let command = format!("plan hosted-update --cluster shop --to {to}");
        after_failed(&["--with", "hosted"], "hosted-update", &input, &command)
    };
    let same = plan("4.18");
    assert!(same.contains("The probes of run 11111111") && same.contains("/bin/true"), "{same}");
    let other = plan("4.17");
    assert!(other.contains("plan digest") && !other.contains("11111111"), "{other}");
}
