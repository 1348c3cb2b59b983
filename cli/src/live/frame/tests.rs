use console::Style;
use windlass_activities::condition::{
    Finding, NodePhase, NodeRollout, PoolRollout, Severity, WaitReport,
};
use windlass_engine::view::RunView;
use windlass_engine::{
    ActivityError, CommandId, Effect, Event, Json, ParkReason, Progress, Record, RunId,
};
use windlass_history::report::person;
use windlass_history::run::plan_signal::PLAN_SIGNAL;
use windlass_workflows::{Plan, PlannedStep};

use super::*;

fn plain(width: usize, height: usize) -> Canvas {
    let none = || Style::new().force_styling(false);
    Canvas { width, height, head: none(), good: none(), bad: none(), now: none(), dim: none() }
}

fn seconds(at: i64) -> Timestamp {
    Timestamp::from_micros(at * 1_000_000)
}

/// A board of a run; each event comes ten seconds after the one before.
fn board(events: Vec<Event>) -> RunModel {
    let run = RunId::from_bytes([0xab; 16]);
    let started = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(&serde_json::json!({"target": "4.18"})).expect("it is JSON"),
        cluster: Some("5a2c0f6e-0000-4000-8000-000000000001".to_owned()),
        by: "ana@bastion".to_owned(),
    };
    let mut records = (1..).zip(std::iter::once(started).chain(events)).map(|(seq, event)| {
        let at = seconds(i64::try_from(seq).unwrap_or(0) * 10 - 10);
        Record { global: seq, run, seq, at, event }
    });
    let first = records.next().expect("a run has a first event");
    let mut board = RunModel::new(RunView::begin(&first).expect("it is RunStarted"));
    records.for_each(|record| assert!(board.apply(&record)));
    board
}

fn begin(command: u32, summary: &str) -> Event {
    Event::ActivityScheduled {
        command: CommandId(command),
        activity: "act".to_owned(),
        class: Effect::Observe,
        input: Json::null(),
        summary: summary.to_owned(),
        site: "eus.rs:1".to_owned(),
        approval: None,
    }
}

fn done(command: u32) -> Event {
    Event::ActivityCompleted {
        command: CommandId(command),
        attempt: 1,
        output: Json::null(),
        evidence: None,
    }
}

fn gate(name: &str) -> Event {
    let gate = name.to_owned();
    let text = "shall it?".to_owned();
    Event::GateOpened { command: CommandId(0), gate, text, site: "eus.rs:2".to_owned() }
}

const WAIT: &str = "wait until every node of pool worker is updated and back";

fn plan() -> Event {
    let step = |summary: &str, gate: Option<&str>, p50: u64| PlannedStep {
        gate: gate.map(str::to_owned),
        p50_seconds: p50,
        p90_seconds: p50 * 2,
        ..PlannedStep::from_summary(summary)
    };
    let steps = vec![
        step("pause pool worker", None, 1),
        step(WAIT, None, 4860),
        step("gate release-infra", Some("release-infra"), 0),
        step("unpause pool infra", Some("release-infra"), 120),
    ];
    let plan = Plan {
        workflow: "eus-update".to_owned(),
        cluster: "c".to_owned(),
        steps,
        digest: "d".to_owned(),
        ..Plan::default()
    };
    Event::SignalReceived {
        signal: PLAN_SIGNAL.to_owned(),
        payload: Json::of(&plan).expect("a plan is JSON"),
        by: "ana@bastion".to_owned(),
    }
}

/// A wait report for pool worker, whose first node has failed to drain from second `since` on.
fn blocked_drain(nodes: usize, since: i64) -> WaitReport {
    let finding = |severity: Severity, text: &str, look: Option<&str>| Finding {
        severity,
        text: text.to_owned(),
        since: Some(seconds(since)),
        look: look.map(str::to_owned),
        remedy: None,
        is_silent_node: false,
        may_yield: false,
    };
    let drain = "node worker-0 does not drain: PDB legacy/till-worker-0 allows no eviction of pod \
                 legacy/till-worker-0-eda3a1596-x7k2p (1 healthy, 1 required)";
    let node = |number: usize| NodeRollout {
        name: format!("worker-{number}"),
        phase: if number == 0 { NodePhase::Draining } else { NodePhase::Waiting },
        since: (number == 0).then(|| seconds(since)),
        may_be_older: false,
        trouble: (number == 0).then(|| drain["node worker-0 ".len()..].to_owned()),
    };
    let nodes_listed = (0..nodes.min(12)).map(node).collect();
    WaitReport {
        budget_delay: windlass_activities::condition::BudgetDelay::default(),
        findings: vec![
            finding(Severity::Problem, drain, Some("oc -n legacy get pdb,pods -o wide")),
            finding(Severity::Waiting, "pool worker is moving to r1: 0 of 4 nodes updated", None),
        ],
        more: 0,
        rollouts: vec![PoolRollout {
            pool: "worker".to_owned(),
            total: nodes,
            updated: 0,
            waiting: nodes - 1,
            nodes: nodes_listed,
        }],
    }
}

fn report(board: &mut RunModel, command: u32, text: &str, at: i64, details: Option<&WaitReport>) {
    let details = details.map(|details| Json::of(details).expect("it is JSON"));
    let run = board.view.state.run;
    board.on_progress(&Progress {
        run,
        command: CommandId(command),
        text: text.to_owned(),
        at: seconds(at),
        details,
    });
}

/// `expect` pairs each line with its right-aligned text.
fn check(board: &RunModel, now: i64, size: (usize, usize), expect: &[(&str, &str)]) {
    let spread = |(left, right): &(&str, &str)| {
        let gap = if right.is_empty() {
            0
        } else {
            size.0 - console::measure_text_width(left) - right.len()
        };
        format!("{left}{}{right}", " ".repeat(gap))
    };
    assert_eq!(lines(board, now, size), expect.iter().map(spread).collect::<Vec<_>>());
}

fn lines(board: &RunModel, now: i64, size: (usize, usize)) -> Vec<String> {
    let lines = frame(board, seconds(now), &plain(size.0, size.1));
    for line in &lines {
        assert!(console::measure_text_width(line) <= size.0, "{line:?} is too wide");
    }
    assert!(lines.len() < size.1, "{} lines on {}", lines.len(), size.1);
    lines.into_iter().map(|line| line.trim_end().to_owned()).collect()
}

#[test]
fn frame_shows_past_current_and_upcoming_steps() {
    let mut board = board(vec![plan(), begin(0, "pause pool worker"), done(0), begin(1, WAIT)]);
    report(&mut board, 1, "27 of 33 operators done\nwaiting for network", 100, None);
    board.status = Some("pool worker".to_owned());
    check(
        &board,
        460,
        (79, 24),
        &[
            ("eus-update to 4.18  run abababab  cluster 5a2c0f6e", "7 min 40 s"),
            ("pool worker", &ends_about(seconds(5020))),
            (" ✓ pause pool worker", "10 s"),
            (" ▸ wait until every node of pool worker is updated", "7 min of about 1 h 21 min"),
            ("   and back", ""),
            ("   27 of 33 operators done", ""),
            ("   waiting for network", ""),
            ("   (nothing new for 6 min)", ""),
            (" · gate release-infra: asks for approval", ""),
            (" · unpause pool infra", "about 2 min"),
        ],
    );
}

#[test]
fn finished_steps_fold_and_the_last_two_are_named() {
    let steps = (0..9).flat_map(|n| [begin(n, &format!("step {n}")), done(n)]);
    let board = board(steps.chain([begin(9, "step 9")]).collect());
    check(
        &board,
        200,
        (44, 12),
        &[
            ("eus-update to 4.18  run abababab", "3 min 20 s"),
            (" ✓ 7 steps done", ""),
            (" ✓ step 7", "10 s"),
            (" ✓ step 8", "10 s"),
            (" ▸ step 9", "10 s"),
        ],
    );
}

/// On-call must see this at once, at any window size.
#[test]
fn blocked_drain_is_shown_in_full_at_every_size() {
    for (size, nodes) in
        [((59, 24), 4), ((79, 24), 4), ((79, 24), 60), ((110, 34), 12), ((79, 16), 60)]
    {
        let mut board = board(vec![plan(), begin(0, "pause pool worker"), done(0), begin(1, WAIT)]);
        report(&mut board, 1, "…", 100, Some(&blocked_drain(nodes, 40)));
        let lines = lines(&board, 9100, size);
        let text = lines.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ");
        for part in [
            "!! node worker-0 does not drain: PDB legacy/till-worker-0 allows no eviction of pod \
             legacy/till-worker-0-eda3a1596-x7k2p",
            "(for 2 h 31 min)",
            "oc -n legacy get pdb,pods -o wide",
            "overdue by 1 h 10 min",
            &format!("pool worker: 0 of {nodes} nodes updated"),
        ] {
            assert!(text.contains(part), "{part:?} at {size:?}:\n{}", lines.join("\n"));
        }
        assert!(!text.contains("left") && !text.contains("is moving to"), "{}", lines.join("\n"));
    }
}

#[test]
fn rollout_nodes_are_shown_in_a_table() {
    let mut board = board(vec![plan(), begin(0, "pause pool worker"), done(0), begin(1, WAIT)]);
    report(&mut board, 1, "…", 100, Some(&blocked_drain(60, 40)));
    insta::assert_snapshot!(lines(&board, 9100, (79, 23)).join("\n"));
}

#[test]
fn trouble_is_marked_and_explained() {
    let error = ActivityError::transient("conflict", "the pool changed meanwhile");
    let retry = Event::ActivityRetryScheduled {
        command: CommandId(0),
        attempt: 1,
        error,
        due_at: seconds(75),
    };
    check(
        &board(vec![begin(0, "pause pool worker"), retry]),
        40,
        (60, 12),
        &[
            ("eus-update to 4.18  run abababab  cluster 5a2c0f6e", "40 s"),
            (" ! pause pool worker", "30 s"),
            ("   attempt 1 failed, the next one is in 35 s", ""),
            ("   the pool changed meanwhile", ""),
        ],
    );
    check(
        &board(vec![gate("go")]),
        40,
        (60, 12),
        &[
            ("eus-update to 4.18  run abababab  cluster 5a2c0f6e", "40 s"),
            ("waiting for approval", ""),
            (" ? gate go", "30 s"),
        ],
    );
}

fn call(board: &RunModel, now: Timestamp) -> Option<String> {
    Some(person::call(board, &board.first_need(now)?))
}

#[test]
fn gates_parking_lasting_problems_and_late_steps_need_attention() {
    let check = |board: &RunModel, now: i64, expect: Option<&str>| {
        let expect = expect.map(|why| format!("eus-update abababab: {why}"));
        assert_eq!(call(board, seconds(now)), expect);
    };
    check(&board(vec![gate("go")]), 40, Some("waiting for approval at gate go"));
    let parked = ParkReason::InDoubt {
        command: CommandId(0),
        summary: "kick".to_owned(),
        evidence: "no leader".to_owned(),
    };
    let parked = board(vec![begin(0, "kick"), Event::RunParked { why: parked }]);
    assert!(call(&parked, seconds(40)).is_some_and(|why| why.contains("parked: ")));
    let mut rolling = board(vec![plan(), begin(1, WAIT)]);
    check(&rolling, 4000, None);
    check(&rolling, 9000, None);
    check(&rolling, 9800, Some(&format!("taking longer than its P90 estimate: {WAIT}")));
    let mut slow = blocked_drain(4, 100);
    slow.findings.truncate(1);
    slow.findings[0].severity = Severity::Slow;
    "pod db stops".clone_into(&mut slow.findings[0].text);
    report(&mut rolling, 1, "…", 100, Some(&slow));
    let named = format!("taking longer than its P90 estimate: {WAIT}: pod db stops");
    check(&rolling, 9800, Some(&named));
    report(&mut rolling, 1, "…", 100, Some(&blocked_drain(4, 100)));
    check(&rolling, 400, None);
    let why = call(&rolling, seconds(800)).expect("the drain is blocked");
    assert!(
        why.starts_with(
            "eus-update abababab: stuck: node worker-0 does not drain: PDB legacy/till"
        ),
        "{why}"
    );
    assert_eq!(call(&rolling, seconds(5000)), Some(why), "the words stay the same");
}

#[test]
fn a_problem_lasts_from_the_start_of_its_step_or_from_its_first_report() {
    let mut rolling = board(vec![plan(), begin(1, WAIT)]);
    let mut old = blocked_drain(4, -9000);
    report(&mut rolling, 1, "…", 21, Some(&old));
    assert_eq!(call(&rolling, seconds(22)), None);
    assert!(call(&rolling, seconds(620)).is_some());
    old.findings.iter_mut().for_each(|it| it.since = None);
    report(&mut rolling, 1, "undated", 1000, Some(&old));
    assert_eq!(call(&rolling, seconds(1599)), None);
    assert!(call(&rolling, seconds(1600)).is_some());
}

#[test]
fn a_wait_that_is_blind_or_has_no_news_does_not_say_that_nothing_is_wrong() {
    let doubt = |text: &str, now: i64| {
        let mut rolling = board(vec![plan(), begin(1, WAIT)]);
        report(&mut rolling, 1, text, 100, None);
        let situation = rolling.at(seconds(now));
        situation.doubt(situation.steps()[0]).unwrap_or_default()
    };
    assert_eq!(doubt("pool worker is moving", 200), "");
    let quiet = doubt("pool worker is moving", 760);
    assert_eq!(quiet, "with nothing new for 11 min");
    let blind = doubt("the API server does not answer: reset", 101);
    assert!(blind.starts_with("without a view of the cluster"), "{blind}");
}

#[test]
fn hostile_text_is_escaped_throughout_a_frame() {
    let hostile = "\x1b[2J\u{202e}\nnext: FORGED";
    let mut board = board(vec![begin(0, hostile), done(0), begin(1, hostile), gate(hostile)]);
    board.status = Some(hostile.to_owned());
    let mut details = blocked_drain(2, 0);
    for finding in &mut details.findings {
        (finding.text, finding.look) = (hostile.to_owned(), Some(hostile.to_owned()));
    }
    let pool = &mut details.rollouts[0];
    (pool.pool, pool.nodes[0].name, pool.nodes[0].trouble) =
        (hostile.to_owned(), hostile.to_owned(), Some(hostile.to_owned()));
    report(&mut board, 1, hostile, 60, Some(&details));
    let lines = frame(&board, seconds(70), &plain(110, 40));
    assert!(lines.iter().filter(|line| line.contains("FORGED")).count() >= 6, "{lines:#?}");
    for line in lines {
        assert!(
            !line.contains(['\x1b', '\u{202e}', '\n']) && !line.trim_start().starts_with("next:"),
            "{line:?}"
        );
    }
}

#[test]
fn interference_stands_out_and_an_expired_step_does_not() {
    let expired = Event::ActivityFailed {
        command: CommandId(1),
        attempt: 1,
        error: ActivityError::permanent(ActivityError::EXPIRED, "too late"),
    };
    let undone = serde_json::json!({"key": "k", "what": "pool worker was unpaused by argocd"});
    let undone = Event::SignalReceived {
        signal: windlass_engine::UNDONE_SIGNAL.to_owned(),
        payload: Json::of(&undone).expect("it is JSON"),
        by: "windlass".to_owned(),
    };
    let board = board(vec![begin(1, "unpause pool infra"), expired, undone]);
    let lines = frame(&board, seconds(60), &plain(100, 24));
    assert!(lines[1].starts_with(" ! pool worker was unpaused by argocd"), "{lines:?}");
    assert_eq!(lines[2], " – not started: unpause pool infra: too late");
}

#[test]
fn the_heading_does_not_wait_for_a_window_that_has_opened() {
    let mut board = board(vec![Event::SignalAwaited {
        command: CommandId(0),
        signal: windlass_workflows::WINDOW_SIGNAL.to_owned(),
        site: String::new(),
    }]);
    board.status = Some("waiting for the window to update".to_owned());
    let over = serde_json::json!({"CommandCancelled": {"command": 1, "target": 0, "site": ""}});
    board.apply(&Record {
        global: 3,
        run: board.view.state.run,
        seq: 3,
        at: seconds(20),
        event: serde_json::from_str(&over.to_string()).expect("an event"),
    });
    let lines = frame(&board, seconds(30), &plain(80, 24));
    assert!(!lines.concat().contains("for the window"), "{lines:?}");
}

#[test]
fn the_nodes_of_a_frame_have_their_releases() {
    let mut board = board(vec![begin(0, WAIT)]);
    report(&mut board, 0, "draining", 60, Some(&blocked_drain(2, 20)));
    let releases = BTreeMap::from([("worker-1".to_owned(), "4.17.11".to_owned())]);
    let table = rollouts(&board.at(seconds(80)), &releases, &plain(80, 24), 9);
    let last: Vec<&str> = table[3].split_whitespace().collect();
    assert_eq!(last, ["worker-1", "waiting", "-", "4.17.11"]);
}

#[test]
fn a_frame_names_what_a_recheck_has_found() {
    let budget = serde_json::json!({"step": "pool-a", "check": "budgets", "object": "web",
        "symptom": "full", "text": "PDB web is full"});
    let report = serde_json::json!({"at": seconds(10), "steps": ["pool-a"], "input": {},
        "activity": "find-update-obstacles", "found": {"obstacles": [budget]}});
    let found = Event::SignalReceived {
        signal: "recheck".to_owned(),
        payload: Json::of(&report).unwrap(),
        by: "windlass".to_owned(),
    };
    let board = board(vec![found, gate("despite-1")]);
    let text = frame(&board, seconds(30), &plain(80, 24)).join("\n");
    assert!(text.contains("! the preflight blocks pool-a: PDB web is full"), "{text}");
}
