//! The route to a release that one run can't reach.

use serde_json::Value;
use windlass_sim::snapshot::SnapshotFile;

use crate::served::Served;
use crate::support::{CliHarness, CommandOutput};

const OLD: [&str; 8] = [
    "--version",
    "4.14.30",
    "--network",
    "OpenShiftSDN",
    "--nodes",
    "3+2",
    "--with",
    "bare-metal,operators",
];

fn run(cli: &CliHarness, sim: &Served, line: &str, windows: &[&str]) -> CommandOutput {
    let kubeconfig = sim.kubeconfig();
    let mut words = vec!["--kubeconfig", &kubeconfig];
    words.extend(line.split(' '));
    words.extend(windows.iter().flat_map(|it| ["--window", it]));
    cli.windlass(&words)
}

fn json(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{}", output.transcript()))
}

#[test]
fn a_cluster_with_openshift_sdn_is_told_its_three_runs() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &OLD);
    let line = "plan eus-update --to 4.18 --operators update -o json";

    let output = run(&cli, &sim, line, &["Sat 08:00-20:00 UTC"]);
    assert_eq!(output.code, 2, "{}", output.transcript());
    assert!(output.err.contains("eus-update --to 4.16 --operators"));
    let route = json(&output);
    let runs = route["route"]["runs"].as_array().unwrap();
    let commands = [
        "eus-update --to 4.16 --operators update",
        "sdn-to-ovn --live",
        "eus-update --to 4.18 --operators update",
    ];
    assert_eq!(runs.len(), commands.len(), "{route}");
    let mut earlier_end = 0;
    for (run, words) in runs.iter().zip(commands) {
        let words = format!("{words} --window 'Sat 08:00-20:00 UTC'");
        assert!(run["command"].as_str().unwrap().ends_with(&words), "{run}");
        assert!(run["begins"].as_i64().unwrap() > earlier_end, "{route}");
        earlier_end = run["ends"].as_i64().unwrap();
    }
    assert_eq!(runs[1]["blockers"], serde_json::json!([]));

    // A hop fits these nights, and the live migration does not.
    let route = json(&run(&cli, &sim, line, &["daily 22:00-01:20 UTC"]));
    let migration = &route["route"]["runs"][1];
    let blocker = migration["blockers"][0].as_str().unwrap();
    assert!(blocker.contains("plan again with a --window of"), "{route}");
    assert!(route["route"]["runs"][2]["begins"].is_null(), "{route}");

    let output = run(&cli, &sim, "preflight eus-update --to 4.18", &[]);
    assert_eq!(output.code, 1, "{}", output.transcript());
    assert!(output.out.contains("route: 3 runs from 4.14.30 to 4.18"));
    assert!(!output.out.contains("runs kubelet"), "{}", output.out);

    let file = cli.path("plan.json").display().to_string();
    for line in ["plan eus-update --to 4.16 --out", "start --plan"] {
        let text = run(&cli, &sim, &format!("{line} {file}"), &[]).transcript();
        assert!(text.contains("OpenShiftSDN ends with 4.16"), "{text}");
    }
}

#[test]
fn a_snapshot_has_the_network_and_the_operators() {
    let cli = CliHarness::new();
    let mut shape = OLD;
    shape[1] = "4.16.5";
    let sim = Served::start(&cli, &shape);
    let mut snapshot = json(&run(&cli, &sim, "snapshot -o json", &[]));
    let file = cli.path("cluster.json").display().to_string();
    std::fs::write(&file, snapshot.to_string()).unwrap();
    let plan = |line: &str| run(&cli, &sim, &format!("plan {line} -o json"), &[]);
    let from_file = |line: &str| plan(&format!("{line} --from {file}"));

    let summaries = |plan: Value| -> Vec<Value> {
        let steps = plan["steps"].as_array().unwrap().iter();
        steps.map(|step| step["summary"].clone()).collect()
    };
    let live = "sdn-to-ovn --live";
    let migration = from_file(live);
    assert_eq!(migration.code, 0, "{}", migration.transcript());
    assert_eq!(summaries(json(&migration)), summaries(json(&plan(live))));

    let update = "eus-update --to 4.18 --operators update";
    let [of_file, of_cluster] = [from_file(update), plan(update)].map(|it| json(&it));
    assert!(of_file["operators"].is_array(), "{of_file}");
    for key in ["operators", "blockers"] {
        assert_eq!(of_file[key], of_cluster[key]);
    }

    // One operator supports only 4.17, and a simulator has no catalog to update it from.
    let simulated = SnapshotFile::load(file.as_ref()).unwrap();
    let has_limit = |it: &Value| it.to_string().contains("maxOpenShiftVersion");
    assert!(has_limit(&snapshot) && !simulated.objects.iter().any(has_limit));

    // Snapshots of 0.7 have no network.
    let objects = snapshot["objects"].as_array_mut().unwrap();
    objects.retain(|object| object["kind"] != "Network");
    std::fs::write(&file, snapshot.to_string()).unwrap();
    for (line, code) in [(update, 1), (live, 2)] {
        let output = from_file(line);
        assert_eq!(output.code, code, "{}", output.transcript());
        assert!(output.transcript().contains("take a new dump"));
    }
}
