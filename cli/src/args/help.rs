//! Help pages: commands grouped by task, each with an example, and options under headings.

use clap::builder::styling::Style;
use clap::{Arg, Command, CommandFactory as _};

use crate::args::root::Cli;

/// The top-level page, in the order a maintenance uses the commands.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Prepare", &["preflight", "plan", "rbac"]),
    (
        "Start and resume",
        &[
            "apply",
            "start",
            "resume",
            "serve",
            "adopt",
            "adopt-procedure",
        ],
    ),
    (
        "Inspect",
        &["list", "status", "explain", "history", "leftovers"],
    ),
    (
        "Control",
        &["approve", "reject", "pause", "unpause", "cancel", "note"],
    ),
    (
        "Fix a stuck step",
        &["retry", "skip", "mark-done", "set-timeout"],
    ),
    ("Try it out", &["rehearse", "sim", "snapshot"]),
    (
        "Journal",
        &[
            "check", "verify", "repair", "recover", "export", "replay", "import", "journal",
        ],
    ),
    (
        "This program",
        &["config", "completion", "man", "version", HELP],
    ),
];

/// Heading for ungrouped commands.
const OTHERS: &str = "More";

/// clap adds this command after the page is built.
const HELP: &str = "help";
const HELP_ABOUT: &str = "Show the help of a command: windlass help plan eus-update";

/// Shown at the end of each command's page.
const EXAMPLES: &[(&str, &str)] = &[
    ("preflight", "windlass preflight eus-update --to 4.18"),
    (
        "plan",
        "windlass plan eus-update --to 4.18 --out plan.json\nwindlass plan -f update.yaml -o \
         markdown",
    ),
    (
        "rbac",
        "windlass rbac eus-update --to-user ana | oc apply -f -",
    ),
    (
        "apply",
        "windlass apply -f update.yaml\nwindlass apply -f update.yaml --yes --detach",
    ),
    (
        "start",
        "windlass start eus-update --to 4.18\nwindlass start --plan plan.json --reason CHG-4711",
    ),
    (
        "resume",
        "windlass resume\nwindlass resume 708192a3 --now --reason 'agreed with the shop'",
    ),
    (
        "serve",
        "windlass serve\nwindlass serve --listen 0.0.0.0:8642 --tls-cert tls.crt --tls-key tls.key",
    ),
    ("adopt", "windlass adopt --from /mnt/share/windlass"),
    ("list", "windlass list --open"),
    (
        "status",
        "windlass status\nwindlass status 708192a3 -o json",
    ),
    ("explain", "windlass explain"),
    (
        "history",
        "windlass history --follow\nwindlass history 708192a3 --nodes",
    ),
    ("leftovers", "windlass leftovers"),
    (
        "approve",
        "windlass approve 708192a3 release-pool-worker --reason 'graphs are quiet'",
    ),
    (
        "reject",
        "windlass reject 708192a3 release-pool-worker --reason 'big sale tonight'",
    ),
    (
        "pause",
        "windlass pause 708192a3 --reason 'incident INC-12'",
    ),
    ("unpause", "windlass unpause 708192a3"),
    ("cancel", "windlass cancel 708192a3 --reason 'window over'"),
    (
        "note",
        "windlass note 708192a3 'replaced the fan of worker-3'",
    ),
    (
        "retry",
        "windlass retry 708192a3 21 --reason 'the registry is back'",
    ),
    ("skip", "windlass skip 708192a3 21 --reason 'done by hand'"),
    (
        "mark-done",
        "windlass mark-done 708192a3 21 --evidence 'oc get mcp worker' --reason 'done by hand'",
    ),
    (
        "set-timeout",
        "windlass set-timeout 708192a3 21 6h --reason 'slow disks'",
    ),
    (
        "rehearse",
        "windlass rehearse eus-update\nwindlass rehearse eus-update --from cluster.yaml --faults \
         harsh",
    ),
    (
        "sim",
        "windlass sim --speed 600\nwindlass sim --speed 60 --faults F1",
    ),
    ("snapshot", "windlass snapshot > cluster.yaml"),
    ("check", "windlass check"),
    ("verify", "windlass verify\nwindlass verify run.jsonl"),
    ("repair", "windlass repair"),
    (
        "recover",
        "windlass recover\nwindlass recover 708192a3 --end --reason 'INC-12'",
    ),
    ("export", "windlass export 708192a3 run.jsonl"),
    ("replay", "windlass replay run.jsonl"),
    ("import", "windlass import run.jsonl --signer KEY"),
    (
        "journal",
        "windlass journal copy ~/.local/state/windlass etcd://etcd-1:2379/windlass\nwindlass \
         journal prune --older-than 90d --export-to exports",
    ),
    ("config", "windlass config\nwindlass config init"),
    (
        "completion",
        "source <(windlass completion bash)      in ~/.bashrc\nwindlass completion fish | \
         source       in ~/.config/fish/config.fish",
    ),
    ("man", "windlass man ~/.local/share/man/man1"),
];

/// Each workflow's required arguments, for the examples.
const NEEDED: [(&str, &str); 16] = [
    ("eus-update", " --to 4.18"),
    ("cluster-update", " --to latest"),
    (
        "release-mirror",
        " --to 4.18 --registry mirror.example.com:8443",
    ),
    ("hosted-update", " --cluster clusters/shop --to 4.18"),
    (
        "hosted-config",
        " --cluster clusters/shop --changes chrony.yaml",
    ),
    ("hosted-restart", " --cluster clusters/shop"),
    (
        "hosted-pool-replace",
        " --cluster clusters/web --pool web-a --upgrade-type InPlace",
    ),
    (
        "hosted-etcd-replace",
        " --cluster clusters/shop --member etcd-1",
    ),
    ("hosted-etcd-restore", " --cluster clusters/shop"),
    ("hosted-backup", " --cluster clusters/shop"),
    ("hosted-restore", " --cluster clusters/shop --from nightly"),
    (
        "hosted-move",
        " --cluster clusters/shop --to-context target",
    ),
    ("vsphere-hardware", " --to 19 --vcenter vcenter.example.com"),
    ("ovn-central-remove", " --node control-plane-2"),
    ("ovn-central-add", " --node worker-0"),
    (
        "ovn-central-replace",
        " --node control-plane-2 --with worker-0",
    ),
];

/// The headings of the options that several commands share.
const HEADINGS: [(&str, &[&str]); 9] = [
    (
        "When",
        &[
            "window",
            "windows",
            "blackout",
            "expect-hop",
            "expect-node",
            "max-unavailable",
            "pause-days",
            "prepull",
        ],
    ),
    (
        "Safety",
        &[
            "canary",
            "probes",
            "hooks",
            "pause-for",
            "enforce-pause",
            "etcd-backup",
            "etcd-backup-upload",
            "etcd-backup-ssh",
            "accept-check",
            "accept-risk",
        ],
    ),
    (
        "Alerts",
        &[
            "alerts",
            "accept-alert",
            "block-alert",
            "silence",
            "silence-alert",
        ],
    ),
    ("Operators", &["operators", "catalog", "operator-rules"]),
    ("Update service", &["channel", "upstream", "graph"]),
    (
        "Cloud credentials",
        &["credentials-manifests", "credentials-commands", "ccoctl"],
    ),
    ("RHEL nodes", &["rhel-inventory", "rhel-playbooks"]),
    ("Plan file", &["out", "valid", "plan", "signer"]),
    (
        "Approval and records",
        &[
            "digest",
            "yes",
            "approve",
            "reason",
            "mirror",
            "mirror-required",
            "notify",
        ],
    ),
];

/// The commands that drive runs, and so send notifications.
const DRIVING: [&str; 6] = [
    "apply",
    "start",
    "resume",
    "serve",
    "adopt",
    "adopt-procedure",
];

/// The whole command line, with its pages.
pub(crate) fn command() -> Command {
    let command = Cli::command().mut_subcommands(page);
    let first = first_page(&command);
    command.help_template(first)
}

fn first_page(command: &Command) -> String {
    let heading = command.get_styles().get_header();
    let mut page = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    let grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let visible = command
        .get_subcommands()
        .filter(|command| !command.is_hide_set())
        .map(Command::get_name);
    let others: Vec<&str> = visible.filter(|name| !grouped(name)).collect();
    for (group, names) in GROUPS.into_iter().chain([(OTHERS, others.as_slice())]) {
        let about = |name: &str| {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            about
                .map(ToString::to_string)
                .or_else(|| (name == HELP).then(|| HELP_ABOUT.to_owned()))
        };
        let lines: String = names
            .iter()
            .filter_map(|name| about(name).map(|about| format!("  {name:<15}  {about}\n")))
            .collect();
        if !lines.is_empty() {
            page.extend(["\n", &headed(heading, group), &lines]);
        }
    }
    page + "\n" + &headed(heading, "Global options") + "{options}{after-help}"
}

fn headed(style: &Style, text: &str) -> String {
    format!("{style}{text}:{style:#}\n")
}

/// The page of one command, and those of its workflows.
fn page(command: Command) -> Command {
    let name = command.get_name().to_owned();
    let heading = *command.get_styles().get_header();
    let examples = |lines: &str| {
        let lines: String = lines.lines().flat_map(|line| ["  ", line, "\n"]).collect();
        headed(
            &heading,
            if lines.lines().count() == 1 {
                "Example"
            } else {
                "Examples"
            },
        ) + lines.trim_end()
    };
    let command = if DRIVING.contains(&name.as_str()) {
        command.arg(notify())
    } else {
        command
    };
    // Plan file and export options are central to these commands, so they get no heading.
    let command = if ["verify", "import", "approve"].contains(&name.as_str()) {
        command
    } else {
        command.mut_args(under_heading)
    };
    let mut command = command.mut_subcommands(|workflow| {
        if name == "journal" {
            return workflow;
        }
        let line = example_of(&name, workflow.get_name());
        workflow.mut_args(under_heading).after_help(examples(&line))
    });
    let mut end = EXAMPLES
        .iter()
        .find(|(command, _)| *command == name)
        .map(|(_, lines)| examples(lines))
        .unwrap_or_default();
    if takes_workflow(&command) {
        end = format!(
            "Each workflow has options of its own: windlass {name} eus-update --help\n\n{end}"
        );
        if name == "adopt-procedure" {
            end = format!("Each has options of its own: windlass {name} sdn-to-ovn --help");
        }
    }
    if !end.is_empty() {
        command = command.after_help(end);
    }
    command
}

/// Whether the command takes a workflow subcommand.
pub(crate) fn takes_workflow(command: &Command) -> bool {
    let is_workflow =
        |name: &str| name.contains("-to-") || NEEDED.iter().any(|(workflow, _)| *workflow == name);
    command
        .get_subcommands()
        .any(|workflow| is_workflow(workflow.get_name()))
}

/// An example of the options that a workflow can't do without: ` --to 4.18`.
pub(crate) fn needed_options(workflow: &str) -> &'static str {
    let needed = NEEDED.iter().find(|(name, _)| *name == workflow);
    needed.map_or("", |(_, options)| options)
}

fn example_of(command: &str, workflow: &str) -> String {
    let needed = match (command, workflow) {
        ("rehearse", "fleet") => " --clusters 200 --fail 3%",
        (_, "fleet") => " --file fleet.yaml",
        _ => needed_options(workflow),
    };
    format!("windlass {command} {workflow}{needed}")
}

fn under_heading(arg: Arg) -> Arg {
    let long = arg.get_long().unwrap_or_default();
    match HEADINGS.iter().find(|(_, options)| options.contains(&long)) {
        Some((heading, _)) => arg.help_heading(*heading),
        None => arg,
    }
}

/// The option that sets the notification command.
fn notify() -> Arg {
    Arg::new(crate::live::notify::OPTION)
        .long(crate::live::notify::OPTION)
        .value_name("COMMAND")
        .global(true)
        .help(
            "Run this command when a person is needed, and when the run ends; docs/config.md has \
             examples",
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: an example or a group names a command or an option that does not exist.
    #[test]
    fn every_example_can_be_typed() {
        let lines = EXAMPLES.iter().flat_map(|(_, lines)| lines.lines());
        for line in lines.filter(|line| !line.starts_with("source")) {
            let typed = line
                .split(" | ")
                .next()
                .unwrap()
                .split(" > ")
                .next()
                .unwrap();
            let parsed = command().try_get_matches_from(shlex::split(typed).unwrap());
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }

    /// Catches: the manual shows a command that does not exist.
    #[test]
    fn every_command_in_the_manual_can_be_typed() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let docs = std::fs::read_dir(root.join("docs"))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let pages = docs
            .chain([root.join("README.md")])
            .filter(|path| path.extension().is_some_and(|ending| ending == "md"));
        let mut wrong = Vec::new();
        for page in pages {
            let text = std::fs::read_to_string(&page).unwrap();
            // Every second part is a fenced code block.
            let typed = text.split("\n```").skip(1).step_by(2).flat_map(|block| {
                block
                    .replace("\\\n", " ")
                    .lines()
                    .map(str::to_owned)
                    .collect::<Vec<_>>()
            });
            for line in typed.filter(|line| line.starts_with("windlass ")) {
                let command = [" #", "   ", " | ", " > ", " &", " <"]
                    .iter()
                    .fold(line.as_str(), |line, end| line.split(end).next().unwrap());
                let words = shlex::split(command).unwrap_or_default();
                if command.contains('…') || command.contains(" DIR") || words.is_empty() {
                    continue;
                }
                if let Err(error) = command_line(&words) {
                    wrong.push(format!(
                        "{}: {command}: {error}",
                        page.file_name().unwrap().display()
                    ));
                }
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }

    fn command_line(words: &[String]) -> Result<(), String> {
        let words: Vec<std::ffi::OsString> = words.iter().map(std::ffi::OsString::from).collect();
        match crate::args::usage::parse(&words) {
            Err(error) if error.use_stderr() => Err(error
                .to_string()
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned()),
            _ => Ok(()),
        }
    }

    #[test]
    fn the_first_page_fits_a_narrow_terminal() {
        let mut command = command().term_width(80);
        let page = command.render_help().to_string();
        assert!(
            page.lines().all(|line| line.chars().count() <= 80),
            "{page}"
        );
        assert!(
            !page.contains(OTHERS),
            "a command stands in no group:\n{page}"
        );
        for (_, names) in GROUPS {
            assert!(
                names
                    .iter()
                    .all(|name| page.contains(&format!("\n  {name} "))),
                "{names:?}\n{page}"
            );
        }
    }
}
