//! A commented file to start from. After `#`, a comment has one space and a setting has none, or
//! its indentation.

use windlass_history::report::format::PushLine as _;
use windlass_history::report::wrap::wrap;
use windlass_runner::Failure;

use super::options::workflow_named;
use crate::procedure::needed::needed_options;

/// The options that most teams add, for the workflows that have them.
const USUAL: [(&str, &str, &str); 7] = [
    ("window", "Sat,Sun 22:00-06:00 Europe/Berlin", "when work is allowed"),
    ("blackout", "2026-12-24..2027-01-02 year end", "days without work"),
    ("canary", "10%", "the nodes that go first"),
    ("operators", "update", "update OLM's operators too"),
    ("alerts", "block", "stop for critical alerts"),
    ("etcd-backup", "~/etcd-backups", "they hold every Secret: keep them out of git"),
    ("hooks", "hooks.yaml", "your own steps: docs/update/hooks.md"),
];

const REST: &str = "
# Gates to approve in advance, as the plan names them; '*' stands for all.
#approve: ['*']

# Without clusters, the file is for the current context. docs/teams/fleet.md has more.
#clusters:
#  - contexts: [staging, prod-*]
#waves:
#  - {name: canary, canary: true, count: 1}
#strategy:
#  maxConcurrency: 2
#  maxFailures: 1
#  minSuccessTime: 1h
";

pub fn example(workflow: &str) -> Result<String, Failure> {
    let command = workflow_named(workflow)?;
    let option = |name: &str| command.get_arguments().find(|one| one.get_long() == Some(name));
    let mut text = String::new();
    let about = command.get_about().map(ToString::to_string);
    text.line(format!("# {}.", about.unwrap_or_default()));
    text.line("# Review with `windlass plan -f FILE`, then run `windlass apply -f FILE`.");
    text.line(format!("name: {workflow}"));
    text.line("#reason: CHG-4711");
    text.line(format!("workflow: {workflow}"));
    text.push('\n');
    text.line(format!(
        "# All options: windlass plan {workflow} --help. Paths are relative to this file."
    ));
    text.line("options:");
    let needed = needed_options(workflow).split(" --");
    for (name, value) in needed.filter_map(|words| words.split_once(' ')) {
        let help = option(name).and_then(clap::Arg::get_help);
        for line in wrap(&help.map_or_default(ToString::to_string), 96, 0) {
            text.line(format!("  # {line}"));
        }
        text.line(format!("  {name}: {value}"));
    }
    for (name, value, about) in USUAL.into_iter().filter(|one| option(one.0).is_some()) {
        text.line(format!("#  {:<43} # {about}", format!("{name}: {value}")));
    }
    Ok(text + REST)
}
