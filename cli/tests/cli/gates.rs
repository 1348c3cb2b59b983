//! Gate prompts on a terminal.

use crate::support::CliHarness;

/// Catches: "n not tonight" ends the maintenance permanently, and "later" leaves the user waiting
/// for another prompt.
#[test]
fn rejecting_a_gate_warns_and_needs_confirmation() {
    let cli = CliHarness::new();
    let output = cli.on_terminal(
        &["rehearse", "eus-update", "--ask"],
        "perhaps\nn not tonight\nl\n",
    );
    let order = [
        "Approve? [y]es, [n]o (ends the run), [l]ater (exit; resume asks again)",
        "please answer y, n or l",
        "This ends the run permanently",
        "Progress is saved",
    ];
    let mut rest = output.out.as_str();
    for part in order {
        rest = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("no {part:?} in:\n{}", output.out))
            .1;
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
