//! Suggested commands work as they are printed.

use crate::borders::expect;
use crate::contexts::TwoClusters;
use crate::support::CommandOutput;

/// The first suggested command that has this word.
#[track_caller]
pub(crate) fn suggested(output: &CommandOutput, word: &str) -> String {
    let text = output.transcript();
    let lines = text.lines().map(|line| line.trim().trim_start_matches("next: "));
    let mut commands =
        lines.filter(|line| line.starts_with("windlass ") || line.starts_with("oc "));
    let found = commands.find(|line| line.split(' ').any(|one| one == word));
    let line = found.unwrap_or_else(|| panic!("no command with {word}: {text}"));
    line.split("    ").next().unwrap().to_owned()
}

/// Catches: a pasted command goes to the default journal, or to the current context.
#[test]
fn commands_carry_the_journal_and_the_context_of_their_run() {
    let both = TwoClusters::new();
    let journal = format!("--journal '{}'", both.cli.path("my runs").display());
    let options = format!("windlass {journal} --context sim-2 ");
    let show = |command: &str| both.paste(&format!("windlass --journal 'my runs' {command}"));
    let config = both.cli.path(".config/windlass");
    std::fs::create_dir_all(&config).unwrap();
    let notify = "notify:\n  command: echo $WINDLASS_NEXT >> notified\n";
    std::fs::write(config.join("config.yaml"), notify).unwrap();
    let started = both.start("--journal 'my runs' --context sim-2", "");
    let notified = std::fs::read_to_string(both.cli.path("notified")).unwrap();
    assert!(notified.starts_with(&options), "{notified}");
    for output in [&started, &show("status"), &show("explain"), &show("approve")] {
        assert!(suggested(output, "approve").starts_with(&options));
    }
    expect(&show("leftovers"), 0, &format!("`{options}cancel "));

    let reject = suggested(&show("explain"), "reject").replace('…', "oc get nodes shows trouble");
    let rejected = both.paste(&reject);
    let ended = both.paste(&suggested(&rejected, "resume"));
    for (output, what) in [
        (&ended, "--rest-of"),
        (&show("status"), "cluster-update"),
        (&show("explain"), "--rest-of"),
        (&show("history"), "cluster-update"),
    ] {
        let text = output.transcript();
        assert!(text.contains(&format!("{options}start {what}")), "{text}");
        assert!(text.contains(": oc get nodes shows trouble"), "{text}");
        assert!(!text.contains("oc patch"), "{text}");
    }
    let patch = suggested(&show("leftovers"), "patch");
    assert!(patch.starts_with("oc --context sim-2 patch mcp/"), "{patch}");
    let recorded = show("status -o json").out;
    assert!(recorded.contains(": windlass start cluster-update"), "{recorded}");
}

#[test]
fn a_kubeconfig_is_named_where_a_command_needs_it() {
    let both = TwoClusters::new();
    both.start("--kubeconfig sim/sim-2/kubeconfig", "");
    let run = both.runs("").remove(0);
    let reject = suggested(&both.paste("windlass explain"), "reject");
    assert!(reject.starts_with(&format!("windlass reject {run} ")), "{reject}");
    both.paste(&suggested(&both.paste(&reject), "resume"));
    let file = both.cli.path("sim/sim-2/kubeconfig");
    for (command, word, program) in [("explain", "start", "windlass"), ("status", "patch", "oc")] {
        let hint = suggested(&both.paste(&format!("windlass {command}")), word);
        let start = format!("{program} --kubeconfig {} {word} ", file.display());
        assert!(hint.starts_with(&start), "{hint}");
    }
}

/// Catches: the plan shows another probe command than the one that runs.
#[test]
fn a_plan_completes_its_advice_and_shows_probes_verbatim() {
    let both = TwoClusters::new();
    let probes = "commands: [{program: /bin/sh, args: [-c, 'date; oc get nodes']}]";
    std::fs::write(both.cli.path("probes"), probes).unwrap();
    let plan = both.paste("windlass -v --context sim-2 plan eus-update --to 4.18 --probes probes");
    expect(&plan, 0, "run /bin/sh -c 'date; oc get nodes'");
    expect(&plan, 0, "oc --context sim-2 patch mcp/worker");
}
