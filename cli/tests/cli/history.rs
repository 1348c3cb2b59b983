//! An auditor's questions about an update that took several nights.

use serde_json::{Value, json};
use windlass_engine::{ActivityError, CommandId, Effect, Event, Json};
use windlass_workflows::Plan;

use crate::support::{CliHarness, append, id, open, scheduled, started};

fn succeed(cli: &CliHarness, line: &str) -> String {
    let args = shlex::split(line).expect("it is quoted well");
    let output = cli.windlass(&args.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{line}: {}", output.transcript());
    output.out
}

fn objects(cli: &CliHarness, line: &str) -> Vec<Value> {
    let lines = succeed(cli, &format!("{line} -o json"));
    let object = |line| serde_json::from_str(line).expect("it is JSON");
    lines.lines().map(object).collect()
}

fn html(cli: &CliHarness) -> String {
    let path = cli.path("run.html");
    succeed(cli, &format!("export latest --html {}", path.display()));
    std::fs::read_to_string(path).expect("it is text")
}

#[test]
fn an_update_over_several_nights_answers_each_question() {
    let cli = CliHarness::new();
    let rehearse = "rehearse cluster-update --to latest --pools worker=12";
    let windows = "--window 'daily 22:00-23:30 UTC' --expect-hop 70m --expect-node 12m";
    succeed(&cli, &format!("{rehearse} {windows}"));

    let nodes = objects(&cli, "history --nodes");
    assert_eq!(nodes.len(), 3 + 12);
    let table = succeed(&cli, "history --nodes");
    for node in &nodes {
        let time = |name: &str| &node[name].as_str().expect("it is known")[11..19];
        let name = format!("  {} ", node["node"].as_str().unwrap());
        let row = table.lines().find(|line| line.starts_with(&name)).unwrap();
        assert!(row.contains(time("started_at")), "{row}");
        assert!(row.contains(&format!(" #{} ", node["step"])), "{row}");
        assert!(row.ends_with(" rehearsal") && row.len() <= 100, "{row}");
        assert!(row.contains(time("down_at")) && row.contains(time("back_at")));
        assert_eq!(node["seen"], json!(["drained_at", "uncordoned_at"]));
    }

    let operators = objects(&cli, "history --operators");
    let slowest = operators.iter().max_by_key(|one| one["seconds"].as_u64());
    let slowest = format!("slowest {} (", slowest.unwrap()["operator"].as_str().unwrap());
    assert!(succeed(&cli, "history --operators").contains(&slowest));

    let pause = json!({"spec": {"paused": true}});
    let requests = objects(&cli, "history --requests").into_iter();
    let pauses = requests.filter(|one| one["body"]["spec"] == pause["spec"]).count();
    assert_eq!(pauses, 1, "the pool stays paused through its rounds");
    assert!(succeed(&cli, "history --requests").contains(&pause["spec"].to_string()));

    let steps = succeed(&cli, "history");
    let nights: Vec<&str> = steps.lines().filter(|line| line.contains(" roll pool ")).collect();
    assert!((2..=4).contains(&nights.len()), "{steps}");
    assert!(nights[nights.len() - 1].contains(" 0 left"), "{steps}");
    assert!(!steps.contains("started: "));
    let waits = steps.matches(" wait for the window to ").count();
    assert!(waits >= nights.len(), "{steps}");
    assert_round_is_traced_to_its_approval(&cli, nights[0]);
    let events = succeed(&cli, "history --all");
    for part in
        ["round by round: its next nodes", "node worker-3 is draining", "sent: PATCH /apis/"]
    {
        assert!(events.contains(part) && !steps.contains(part), "{part}");
    }

    let page = html(&cli);
    for node in &nodes {
        assert!(page.contains(&format!(">{}</span>", node["node"].as_str().unwrap())));
    }
    assert!(page.matches("<rect class=\"window\"").count() > nights.len());
    assert!(!page.contains("round by round: its next nodes") && page.contains("Who decided what"));
    let (_, timeline) = page.split_once("id=\"timeline\"").unwrap();
    let labels = timeline.split("<text class=\"idle\" x=\"").skip(1);
    let position = |label: &str| label.split_once('%').unwrap().0.parse().unwrap();
    let labels: Vec<f64> = labels.map(position).collect();
    let has_room = labels.windows(2).all(|pair| pair[1] - pair[0] > 12.0);
    assert!(!labels.is_empty() && has_room, "{labels:?}");

    let other = CliHarness::new();
    let file = other.path("other.jsonl").display().to_string();
    succeed(&other, "rehearse cluster-update --to latest --pools worker=2");
    succeed(&other, &format!("export latest {file}"));
    let comparison = succeed(&cli, &format!("history --compare {file}"));
    let has_row = |words: [&str; 5]| {
        let mut lines = comparison.lines();
        lines.any(|line| line.split_whitespace().eq(words))
    };
    assert!(has_row(["pool", "worker", "nodes", "12", "2"]), "{comparison}");
    let took = comparison.lines().find(|line| line.contains(" took "));
    assert!(took.unwrap().contains("  +"), "{comparison}");
}

/// `line` is a night of rounds in the default history.
fn assert_round_is_traced_to_its_approval(cli: &CliHarness, line: &str) {
    let number = line.split(' ').find(|word| word.starts_with('#')).unwrap();
    let text = succeed(cli, &format!("history --step '{number}'"));
    for part in [
        "rehearsal approved gate release-pool-worker in advance",
        "rehearsal approved the plan ",
        "PATCH /apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker",
        "workflows/src/update/rounds.rs:",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let file = cli.path("run.jsonl").display().to_string();
    succeed(cli, &format!("export latest {file}"));
    let step = succeed(cli, &format!("history {file} --step '{number}' -o json"));
    let step: Value = serde_json::from_str(&step).unwrap();
    assert_eq!(step["approvals"][0]["gate"], "release-pool-worker");
    assert_eq!(step["events"][0]["command"], step["command"]);
    assert_eq!(step["input"]["pool"], "worker");
}

#[test]
fn failures_and_people_have_filters_and_a_step_hides_its_secrets() {
    const SECRET: &str = "sha256~0123456789abcdefghijklmnopqrstuvwxyzABCDEFG";
    let mut login = scheduled(0, "log-in", Effect::Declare, "log in");
    if let Event::ActivityScheduled { input, .. } = &mut login {
        *input = Json::of(&json!({"token": SECRET})).unwrap();
    }
    let failed = Event::ActivityFailed {
        command: CommandId(0),
        attempt: 1,
        error: ActivityError::permanent("forbidden", "no such user"),
    };
    let adopted = Event::RunAdopted {
        from: "a file".to_owned(),
        host: "laptop".to_owned(),
        by: "ben".to_owned(),
        reason: None,
    };
    let paused = Event::RunPaused { by: "ben".to_owned(), reason: "INC-7".to_owned() };
    let cli = CliHarness::new();
    let events = (0..).zip([started(), login, failed, adopted, paused]);
    append(&mut open(&cli.journal()), id(1), 1, events.collect());

    let events = |filter: &str| -> Value {
        let objects = objects(&cli, &format!("history {filter}"));
        objects.iter().map(|one| one["seq"].clone()).collect()
    };
    assert_eq!(events("--failures"), json!([3]));
    assert_eq!(events("--people"), json!([1, 4, 5]));
    assert_eq!(events("--failures --people -n 3"), json!([3, 4, 5]));
    let none = cli.windlass(&["history", "--failures", "--since", "1m"]).transcript();
    assert!(none.contains("has recorded no failure"), "{none}");
    let failures = succeed(&cli, "history --failures");
    assert!(failures.contains("#0 log in") && failures.lines().count() == 2);
    let page = html(&cli);
    for row in ["<b>ben</b> adopted the run", "<b>ben</b> paused the run"] {
        assert!(page.contains(row), "{row}");
    }

    for format in ["table", "json", "yaml"] {
        let step = succeed(&cli, &format!("history --step 0 -o {format}"));
        assert!(step.contains("no such user"), "{step}");
        assert!(step.contains("REDACTED") && !step.contains(SECRET), "{step}");
    }
    assert_eq!(cli.windlass(&["history", "--step", "1"]).code, 4);
}

#[test]
fn a_command_in_a_pod_is_a_request() {
    let cli = CliHarness::new();
    succeed(&cli, "rehearse ovn-central-remove");
    let requests = objects(&cli, "history --requests");
    let is_kick = |one: &&Value| one["body"].to_string().contains("cluster/kick");
    let kicks = requests.iter().filter(is_kick);
    let kicks: Vec<_> = kicks.map(|one| json!([one["method"], one["answer"]])).collect();
    assert_eq!(kicks, vec![json!(["EXEC", "exit 0"]); 2]);
}

#[test]
fn the_reason_of_the_start_and_what_the_cluster_said_stay_text() {
    const HOSTILE: &str = "<script>x</script>\x1b[2J\u{202e}\nFORGED";
    let signal = |name: &str, payload: Value| Event::SignalReceived {
        signal: name.to_owned(),
        payload: Json::of(&payload).unwrap(),
        by: "ana".to_owned(),
    };
    let observed =
        |kind: &str, what| signal("engine/observed", json!({"kind": kind, "what": what}));
    let mut plan = serde_json::to_value(Plan::default()).unwrap();
    plan["approved"] = json!({"reason": format!("CHG-7 {HOSTILE}")});
    let at = crate::support::at(1);
    let changes = json!({
        "at": at,
        "hop": {"from": HOSTILE, "version": HOSTILE, "started_at": at},
        "operators": [{"name": HOSTILE, "done": false}],
        "nodes": [
            {"name": HOSTILE, "pool": HOSTILE, "stage": "draining", "config": "", "boot": ""},
        ],
        "holds": [{"subject": format!("node {HOSTILE}"), "what": HOSTILE}],
    });
    let request = json!({"method": "SSH", "target": HOSTILE, "body": [HOSTILE], "answer": HOSTILE});
    let events = [
        started(),
        signal("plan", plan),
        observed("cluster", changes),
        observed("request", request),
    ];
    let cli = CliHarness::new();
    append(&mut open(&cli.journal()), id(1), 1, (0..).zip(events).collect());
    for view in ["", "--all", "--nodes", "--operators", "--requests", "--compare latest"] {
        let text = succeed(&cli, &format!("history {view}"));
        assert!(text.contains("FORGED") && !text.contains("\nFORGED"), "{text}");
        assert!(!text.contains(['\x1b', '\u{202e}']), "{text}");
    }
    assert!(succeed(&cli, "history").contains("): CHG-7 <script>"));
    let page = html(&cli);
    assert!(page.contains("<dt>Reason</dt><dd>CHG-7 &lt;script&gt;"));
    assert!(!page.contains("<script") && !page.contains(['\x1b', '\u{202e}']));
}
