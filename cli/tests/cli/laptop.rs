//! A day on a laptop: `start` and `resume` ask for all that the next window needs.

use serde_json::{Value, json};
use windlass_sim::store::resources::PDBS;
use windlass_sim::{ClusterShape, Sim};
use windlass_tests::Fixture;

use crate::support::{CliHarness, Terminal};

const LEFT_ALONE: &str = "Keep this command running";

fn set_budget(sim: &Sim, min_available: &Value) {
    let set = |pdb: &mut Value| {
        pdb["spec"] = json!({"selector": pdb["spec"]["selector"], "minAvailable": min_available});
    };
    let budget = sim.store().modify(&PDBS, Some("shop-0"), "web", set);
    budget.unwrap();
}

#[track_caller]
fn answer(terminal: &mut Terminal<'_>, parts: &[&str], typed: &str) {
    let shown = terminal.await_prompt();
    for part in parts {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(!shown.contains("despite-"), "{shown}");
    terminal.press(typed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resume_checks_at_once_and_asks_for_what_the_next_window_needs() {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let fixture = Fixture::of(shape).beginning_now().speed(100.0);
    let served = fixture.served().await;
    let kubeconfig = served.path("sim/kubeconfig").display().to_string();
    let cli = CliHarness::new();
    let day = chrono::Utc::now() + chrono::Days::new(5);
    // The second hop fits only after a fast first one.
    let window = day.format("%a 00:00-03:15 UTC").to_string();
    let mut start = vec!["--kubeconfig", &kubeconfig];
    start.extend("start eus-update --to 4.18 --window".split(' '));
    start.push(&window);

    let mut terminal = Terminal::open(&cli, &start);
    answer(&mut terminal, &["Start this run?"], "y\n");
    answer(&mut terminal, &["steps are fast", "needs gate ack-hop-2", "does not exist yet"], "y\n");
    answer(&mut terminal, &["needs gate release-pool-worker"], "n\n");
    let left = terminal.interrupt_after(LEFT_ALONE).out;
    assert!(left.contains("will stop at gate release-pool-worker"), "{left}");

    // A fix closes the question, and a no to a gate has not rejected it.
    set_budget(&served.sim, &json!("100%"));
    let blocked = ["pool worker is blocked: PDB shop-0/web", "To fix it: "];
    let mut terminal = Terminal::open(&cli, &["resume"]);
    answer(&mut terminal, &blocked, "");
    set_budget(&served.sim, &json!(1));
    terminal.press("c\n");
    answer(&mut terminal, &["preflight passed", "needs gate release-pool-worker"], "y\n");
    let left = terminal.interrupt_after(LEFT_ALONE).out;
    assert!(left.contains("Next window: ") && !left.contains("will stop"), "{left}");

    // `--yes` accepts no finding.
    set_budget(&served.sim, &json!("100%"));
    let mut terminal = Terminal::open(&cli, &["resume", "--yes"]);
    answer(&mut terminal, &blocked, "y known\n");
    assert_eq!(terminal.interrupt_after(LEFT_ALONE).code, 3);
    let history = cli.windlass(&["history", "--people"]).out;
    for part in [
        "approved gate ack-hop-2 in advance",
        "approved gate release-pool-worker in advance",
        "accepted the preflight's findings",
    ] {
        assert!(history.contains(part), "{history}");
    }
}
