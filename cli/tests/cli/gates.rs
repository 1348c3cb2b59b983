//! Prompts on a terminal, and gates that are approved before they open.

use windlass_tests::served::try_until;

use crate::served::Served;
use crate::support::{CliHarness, Terminal};

/// Catches: "n not tonight" ends the maintenance permanently, and "later" leaves the user waiting
/// for another prompt.
#[test]
fn rejecting_a_gate_warns_and_needs_confirmation() {
    let cli = CliHarness::new();
    let output =
        cli.on_terminal(&["rehearse", "eus-update", "--ask"], "perhaps\nn not tonight\nl\n");
    let order = [
        "Approve? [y]es, [n]o (ends the run), [l]ater (exit; resume asks again)",
        "please answer y, n or l",
        "This ends the run permanently",
        "Progress is saved",
    ];
    let mut rest = output.out.as_str();
    for part in order {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in:\n{}", output.out)).1;
    }
    assert_eq!(output.code, 3, "{}", output.out);
    let list = cli.windlass(&["list"]).out;
    assert!(list.contains("waiting"), "{list}");
}

#[test]
fn confirmed_rejection_ends_the_run_with_the_original_reason() {
    let cli = CliHarness::new();
    let output = cli.on_terminal(&["rehearse", "eus-update", "--ask"], "n not tonight\ny\n");
    assert_eq!(output.code, 1, "{}", output.out);
    let history = cli.windlass(&["history"]).out;
    assert!(history.contains("not tonight"), "{history}");
}

/// Catches: a line or half a line that was typed before a gate was shown approves it.
#[test]
fn only_what_is_typed_after_a_gate_answers_it() {
    let cli = CliHarness::new();
    let mut terminal = Terminal::open(&cli, &["rehearse", "eus-update", "--ask"]);
    terminal.press("y too early\n");
    assert!(terminal.await_prompt().contains("gate ack-hop-2 "));
    terminal.press("y seen\ny spare\ny half ");
    let second = terminal.await_prompt();
    assert!(second.contains("approval: gate release-pool-"), "{second}");
    for fact in ["control plane at 4.18.", "the hop to 4.18.", "Observe > Alerting"] {
        assert!(second.contains(fact), "{second}");
    }
    terminal.press("l\n");
    let output = terminal.finish();
    assert_eq!(output.code, 3, "{}", output.out);
    let asked = output.out.matches("approval: gate release-pool-").count();
    assert_eq!(asked, 1, "{}", output.out);
    let history = cli.windlass(&["history"]).out;
    let approvals: Vec<&str> =
        history.lines().filter_map(|line| Some(line.split_once(" approved gate ")?.1)).collect();
    assert_eq!(approvals, ["ack-hop-2: seen"]);
}

/// Catches: the reader of a withdrawn question takes the next answer, or hands on what it was told.
#[test]
fn a_gate_that_is_answered_elsewhere_leaves_nothing_for_the_next() {
    let cli = CliHarness::new();
    let mut terminal = Terminal::open(&cli, &["rehearse", "eus-update", "--ask"]);
    terminal.await_prompt();
    terminal.press("y for the first gate ");
    let approved = cli.windlass(&["approve", "ack-hop-2"]);
    assert_eq!(approved.code, 0, "{}", approved.transcript());
    let second = terminal.await_prompt();
    assert!(second.contains("answered elsewhere"), "{second}");
    terminal.press("l\n");
    let output = terminal.finish();
    assert_eq!(output.code, 3, "{}", output.out);
    let history = cli.windlass(&["history"]).out;
    assert_eq!(history.matches(" approved gate ").count(), 1, "{history}");
}

/// Catches: a `y` that was typed before the plan starts the run; the prompt hides the update.
#[test]
fn the_first_prompt_is_short_says_what_begins_and_takes_no_earlier_answer() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--nodes", "3+24"]);
    let kubeconfig = sim.kubeconfig();
    let update = ["eus-update", "--to", "4.18"];
    try_until("a plan without blockers", || {
        let plan = cli.windlass(&[&["--kubeconfig", &kubeconfig, "plan"], &update[..]].concat());
        (plan.code == 0).then_some(()).ok_or(plan.out)
    });
    let decline = |options: &[&str]| {
        let args = [&["--kubeconfig", &kubeconfig, "start"], &update[..], options].concat();
        let mut terminal = Terminal::with_columns(&cli, 100, &args);
        terminal.press("y\n");
        let shown = terminal.await_prompt();
        terminal.press("n\n");
        let output = terminal.finish();
        assert_eq!(output.code, 3, "{}", output.out);
        assert!(!cli.journal().exists(), "{}", output.out);
        (shown, output.out)
    };
    let (plain, _) = decline(&["-v"]);
    let now = "This updates the control plane to 4.17.11 now, without another question. It also sets \
               the channel, pauses pools, pauses health checks and adds admission policies. The \
               next question is gate ack-hop-2, at about 20";
    assert!(plain.contains(now), "{plain}");
    let gates = "gates, if each is answered at once ack-hop-2 at about 20";
    assert!(plain.contains(gates), "{plain}");

    let (_, screen) = decline(&["--window", "daily 22:00-02:00 Europe/Berlin"]);
    let (before, _) = screen.split_once("Start this run?").unwrap();
    let (_, short) = before.split_once("plan: ").unwrap();
    assert!(short.lines().count() <= 35, "{screen}");

    let day = (chrono::Utc::now() + chrono::Days::new(4)).format("%a");
    let window = format!("{day} 00:00-24:00 UTC");
    let approve =
        ["--approve=ack-hop-2", "--approve=release-pool-infra", "--approve=release-pool-worker"];
    let (later, _) = decline(&[&["--window", &window], &approve[..]].concat());
    for part in [
        "This updates the control plane to 4.17.11 in its window, at about 20",
        "It also updates the control plane to 4.18.5, at about 20",
        "It also drains and reboots the nodes of pool worker, at about 20",
        "No gate will ask",
    ] {
        assert!(later.contains(part), "{part}: {later}");
    }
}

#[test]
fn only_a_planned_gate_that_is_still_to_come_is_approved_ahead() {
    let cli = CliHarness::new();
    cli.on_terminal(&["rehearse", "eus-update", "--ask"], "y\nl\n");
    let status = cli.windlass(&["-o", "json", "status"]).out;
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let open = status["gates"][1]["gate"].as_str().unwrap();
    let check = |args: &[&str], code: i32, parts: &[&str]| {
        let output = cli.windlass(args);
        assert_eq!(output.code, code, "{}", output.transcript());
        for part in parts {
            let text = output.transcript();
            assert!(text.contains(part), "{part}: {text}");
        }
    };
    let gate = "release-pool-worker";
    let choices = "these can be approved ahead: release-pool-worker";
    check(&["approve", gate], 4, &["is not open", "--ahead"]);
    check(&["approve", "undone-1", "--ahead"], 4, &["has no gate undone-1", choices]);
    check(&["approve", "ack-hop-2", "--ahead"], 2, &["has passed gate ack-hop-2", choices]);
    check(&["approve", open, "--ahead"], 2, &["is open now"]);
    let shown = ["The plan expects gate", "pool worker", "(irreversible)"];
    check(&["approve", "release-pool-*", "--ahead"], 0, &shown);
    check(&["status", "-v"], 0, &["release-pool-worker: approved in advance by ana@HOST"]);
    check(&["approve", gate, "--ahead"], 2, &["ana@HOST has already approved"]);
    check(&["reject", gate], 2, &["that still holds", " cancel ", " --withdraw"]);
    let withdrawn = "withdrawn; gate release-pool-worker waits";
    check(&["approve", "release-*", "--withdraw"], 0, &[withdrawn]);
}
