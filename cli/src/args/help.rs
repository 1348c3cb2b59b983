//! Help pages. `-h` shows the everyday commands and options; `--help` shows those first, then all
//! the others.

use clap::builder::styling::Style;
use clap::{Arg, Command};
use windlass_apply::procedure::needed::needed_options;

use crate::args::headings;
use crate::args::root::{self, DRIVING};

/// The top-level page. The first group is in the order in which an update uses its commands.
const GROUPS: [(&str, &[&str]); 8] = [
    (
        "An ordinary update",
        &[
            "rehearse",
            "preflight",
            "plan",
            "start",
            "status",
            "approve",
            "explain",
            "resume",
            "freeze",
            "cancel",
            "history",
        ],
    ),
    (
        "Inspect and control a run",
        &["list", "leftovers", "reject", "pause", "unpause", "reschedule", "note"],
    ),
    ("Fix a stuck step", &["retry", "skip", "mark-done", "set-timeout"]),
    ("Other ways to work", &["apply", "serve", "watch"]),
    ("Prepare and practise", &["rbac", "snapshot", "sim"]),
    ("Take over", &["adopt", "adopt-procedure"]),
    (
        "Journal",
        &[
            "check",
            "verify",
            "repair",
            "recover",
            "export",
            "bug-report",
            "replay",
            "import",
            "journal",
        ],
    ),
    ("This program", &["config", "completion", "man", "version", HELP]),
];

/// Commands that are easily confused. The page of each says how they differ.
const ALIKE: [&[(&str, &str)]; 4] = [
    &[
        ("resume", "continues a run, and offers to adopt one from another machine"),
        ("adopt", "takes over a run that windlass began on another machine"),
        ("adopt-procedure", "takes over a migration that people began without windlass"),
    ],
    &[
        ("preflight", "tests the cluster: is it ready for the work?"),
        ("check", "tests this version of windlass: can it continue the open runs?"),
        ("verify", "tests the journal or an export: is it intact?"),
    ],
    &[
        ("repair", "is for a journal that is damaged"),
        ("recover", "is for a journal that was restored from a backup"),
    ],
    &[
        ("pause", "stops one run and its work, until you unpause it"),
        ("freeze", "stops the disruptions of every run on a cluster, from any machine"),
        ("reschedule --blackout", "keeps one run from working on certain days"),
    ],
];

/// The workflows that lead each list of them.
const EVERYDAY_WORKFLOWS: [&str; 5] =
    ["eus-update", "cluster-update", "hosted-update", "sdn-to-ovn", "ovn-to-sdn"];

/// The global options that `-h` shows.
const EVERYDAY_GLOBALS: [&str; 4] = ["journal", "context", "output", "verbose"];

const EXIT_CODES: &str = "Exit codes: 0 done; 1 the run failed or the cluster did not answer; 2 \
     usage; 3 a person must decide, or interrupted and resumable; 4 not found; 5 another runner \
     holds the journal or the cluster; 6 the journal is damaged.";

/// Heading for ungrouped commands.
const OTHERS: &str = "More";

/// clap adds this command after the page is built.
const HELP: &str = "help";
const HELP_ABOUT: &str = "Show the help of a command: windlass help plan eus-update";

/// Shown at the end of each command's page.
const EXAMPLES: &[(&str, &str)] = &[
    (
        "preflight",
        "windlass preflight eus-update --to 4.18\nwindlass preflight eus-update --to 4.18 --from \
         must-gather.tar.gz\nwindlass preflight",
    ),
    (
        "plan",
        "windlass plan eus-update --to 4.18 --out plan.json\nwindlass plan -f update.yaml -o \
         markdown",
    ),
    ("rbac", "windlass rbac eus-update --to-user ana | oc apply -f -"),
    ("apply", "windlass apply -f update.yaml\nwindlass apply -f update.yaml --yes --detach"),
    (
        "start",
        "windlass start eus-update --to 4.18\nwindlass start --plan plan.json --reason CHG-4711",
    ),
    ("resume", "windlass resume\nwindlass resume 708192a3 --now --reason 'agreed with the shop'"),
    (
        "serve",
        "windlass serve\nwindlass serve --listen 0.0.0.0:8642 --tls-cert tls.crt --tls-key tls.key",
    ),
    ("adopt", "windlass adopt --reason 'night shift'"),
    ("watch", "windlass watch --context prod --reason CHG-4711"),
    ("list", "windlass list --open"),
    ("status", "windlass status\nwindlass status 708192a3 -o json"),
    ("explain", "windlass explain"),
    (
        "history",
        "windlass history --follow\nwindlass history --failures\nwindlass history 708192a3 --step 34",
    ),
    ("leftovers", "windlass leftovers"),
    ("approve", "windlass approve 708192a3 release-pool-worker --reason 'graphs are quiet'"),
    ("reject", "windlass reject 708192a3 release-pool-worker --reason 'big sale tonight'"),
    ("pause", "windlass pause 708192a3 --reason 'incident INC-12'"),
    ("unpause", "windlass unpause 708192a3"),
    ("freeze", "windlass freeze --reason 'incident INC-12'"),
    (
        "reschedule",
        "windlass reschedule 708192a3 --blackout '2026-12-24..2027-01-02 freeze' --reason CHG-4712",
    ),
    ("cancel", "windlass cancel 708192a3 --reason 'window over'"),
    ("note", "windlass note 708192a3 'replaced the fan of worker-3'"),
    ("retry", "windlass retry 708192a3 21 --reason 'the registry is back'"),
    ("skip", "windlass skip 708192a3 21 --reason 'done by hand'"),
    (
        "mark-done",
        "windlass mark-done 708192a3 21 --evidence 'oc get mcp worker' --reason 'done by hand'",
    ),
    ("set-timeout", "windlass set-timeout 708192a3 21 6h --reason 'slow disks'"),
    (
        "rehearse",
        "windlass rehearse eus-update\nwindlass rehearse eus-update --from cluster.yaml --faults \
         harsh",
    ),
    ("sim", "windlass sim --speed 600\nwindlass sim --speed 60 --faults F1"),
    ("snapshot", "windlass snapshot > cluster.yaml"),
    ("check", "windlass check"),
    ("verify", "windlass verify\nwindlass verify run.jsonl"),
    ("repair", "windlass repair"),
    ("recover", "windlass recover\nwindlass recover 708192a3 --end --reason 'INC-12'"),
    ("export", "windlass export 708192a3 run.jsonl"),
    ("bug-report", "windlass bug-report 708192a3 --out report.json"),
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

/// How much a page shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Everyday,
    All,
}

/// The command line with its pages. It takes the same words as [`root::command`].
///
/// clap's own split into `-h` and `--help` would give each option of `--help` three lines or more.
pub(crate) fn pages(extent: Extent) -> Command {
    let command = root::command()
        .mut_args(|arg| {
            let is_everyday = EVERYDAY_GLOBALS.contains(&arg.get_id().as_str());
            // To clap, a command is not bare if the environment sets one of its options.
            arg.env(None).hide(extent == Extent::Everyday && !is_everyday)
        })
        .mut_subcommands(|command| page(command, extent));
    first_page(command, extent)
}

fn first_page(command: Command, extent: Extent) -> Command {
    let heading = command.get_styles().get_header();
    let about = |name: &str| match command.find_subcommand(name) {
        Some(found) if found.is_hide_set() => None,
        Some(found) => found.get_about().map(ToString::to_string),
        None => (name == HELP).then(|| HELP_ABOUT.to_owned()),
    };
    let grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    let all = command.get_subcommands().map(Command::get_name);
    let others: Vec<&str> = all.filter(|name| !grouped(name)).collect();
    let groups = GROUPS.into_iter().chain([(OTHERS, others.as_slice())]);
    let mut page = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    let mut left_out = Vec::new();
    for (index, (group, names)) in groups.enumerate() {
        if index > 0 && extent == Extent::Everyday {
            left_out.extend(names.iter().copied().filter(|name| about(name).is_some()));
            continue;
        }
        let lines: String = names
            .iter()
            .filter_map(|name| about(name).map(|about| format!("  {name:<15}  {about}\n")))
            .collect();
        if !lines.is_empty() {
            page.extend(["\n", &headed(heading, group), &lines]);
        }
    }
    page.extend(["\n", &headed(heading, "Global options"), "{options}{after-help}"]);
    let end = match extent {
        Extent::Everyday => format!(
            "Other commands: {}\n\nAll commands and options: windlass --help",
            left_out.join(", ")
        ),
        Extent::All => EXIT_CODES.to_owned(),
    };
    command.help_template(page).after_help(end)
}

fn headed(style: &Style, text: &str) -> String {
    format!("{style}{text}:{style:#}\n")
}

/// The page of one command, and those of its workflows.
fn page(mut command: Command, extent: Extent) -> Command {
    let name = command.get_name().to_owned();
    let mut more = None;
    if takes_workflow(&command) {
        let globals = command.get_arguments().filter(|arg| arg.is_global_set());
        let globals: Vec<Arg> = globals.cloned().collect();
        command =
            command.mut_subcommands(|workflow| workflow_page(&name, workflow, &globals, extent));
        let is_there = |workflow: &&str| command.find_subcommand(workflow).is_some();
        more = EVERYDAY_WORKFLOWS.into_iter().find(is_there).map(|first| {
            let flag = match extent {
                Extent::Everyday => "-h",
                Extent::All => "--help",
            };
            format!("Each workflow has options of its own: windlass {name} {first} {flag}")
        });
    }
    // In other commands the same names are central, or mean something else.
    if more.is_some() || DRIVING.contains(&name.as_str()) {
        command = headings::arrange(command, "");
    }
    let examples = EXAMPLES.iter().find(|(command, _)| *command == name);
    let examples = examples.map(|(_, lines)| examples_text(&command, lines));
    let paragraphs = [examples, differences(&command), more];
    finish(command, &name, paragraphs.into_iter().flatten(), extent)
}

/// How a command differs from those that sound like it.
fn differences(command: &Command) -> Option<String> {
    let is_it = |(typed, _): &(&str, &str)| typed.split(' ').next() == Some(command.get_name());
    let alike = ALIKE.into_iter().find(|group| group.iter().any(is_it))?;
    let width = alike.iter().map(|(typed, _)| typed.len()).max()?;
    let lines = alike.iter();
    let lines: Vec<String> =
        lines.map(|(typed, what)| format!("  {typed:<width$}  {what}")).collect();
    Some(headed(command.get_styles().get_header(), "Similar commands") + &lines.join("\n"))
}

/// `globals` are the options that the command above passes down. clap would add them last.
fn workflow_page(above: &str, mut workflow: Command, globals: &[Arg], extent: Extent) -> Command {
    let name = workflow.get_name().to_owned();
    for global in globals {
        if workflow.get_arguments().all(|own| own.get_id() != global.get_id()) {
            workflow = workflow.arg(global);
        }
    }
    let order = EVERYDAY_WORKFLOWS.iter().position(|one| *one == name);
    let order = order.unwrap_or(EVERYDAY_WORKFLOWS.len() + workflow.get_display_order());
    let example = example_of(above, &name);
    let workflow = headings::arrange(workflow, &example).display_order(order);
    let example = examples_text(&workflow, &example);
    finish(workflow, &format!("{above} {name}"), [example], extent)
}

/// Ends a page with these paragraphs. For `-h`, hides the options that have a heading.
fn finish(
    mut command: Command,
    path: &str,
    paragraphs: impl IntoIterator<Item = String>,
    extent: Extent,
) -> Command {
    let mut paragraphs = Vec::from_iter(paragraphs);
    if extent == Extent::Everyday {
        paragraphs.push(format!("All options: windlass {path} --help"));
        command = command.mut_args(|arg| {
            let is_hidden = arg.is_hide_set() || arg.get_help_heading().is_some();
            arg.hide(is_hidden)
        });
    }
    if paragraphs.is_empty() {
        return command;
    }
    command.after_help(paragraphs.join("\n\n"))
}

fn examples_text(command: &Command, lines: &str) -> String {
    let title = if lines.contains('\n') { "Examples" } else { "Example" };
    let lines: String = lines.lines().flat_map(|line| ["  ", line, "\n"]).collect();
    headed(command.get_styles().get_header(), title) + lines.trim_end()
}

/// Whether the command takes a workflow subcommand.
pub(crate) fn takes_workflow(command: &Command) -> bool {
    let is_workflow = |name: &str| name.contains("-to-") || !needed_options(name).is_empty();
    command.get_subcommands().any(|workflow| is_workflow(workflow.get_name()))
}

fn example_of(command: &str, workflow: &str) -> String {
    let needed = match (command, workflow) {
        ("rehearse", "fleet") => " --clusters 200 --fail 3%",
        (_, "fleet") => " --file fleet.yaml",
        _ => needed_options(workflow),
    };
    format!("windlass {command} {workflow}{needed}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: an example or a group names a command or an option that does not exist.
    #[test]
    fn every_example_can_be_typed() {
        let lines = EXAMPLES.iter().flat_map(|(_, lines)| lines.lines());
        for line in lines.filter(|line| !line.starts_with("source")) {
            let typed = line.split(" | ").next().unwrap().split(" > ").next().unwrap();
            let parsed = root::command().try_get_matches_from(shlex::split(typed).unwrap());
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }

    #[test]
    fn commands_that_sound_alike_name_each_other() {
        let mut root = pages(Extent::Everyday).term_width(100);
        for group in ALIKE {
            for (typed, _) in group {
                let name = typed.split(' ').next().unwrap();
                let page = root.find_subcommand_mut(name).unwrap().render_help();
                let page = page.to_string();
                assert!(group.iter().all(|(_, what)| page.contains(what)), "{page}");
            }
        }
    }

    /// Catches: the manual shows a command that does not exist.
    #[test]
    fn every_command_in_the_manual_can_be_typed() {
        let mut wrong = Vec::new();
        for page in windlass_tests::manual::pages() {
            let text = std::fs::read_to_string(&page).unwrap();
            // Every second part is a fenced code block.
            let typed = text.split("\n```").skip(1).step_by(2).flat_map(|block| {
                block.replace("\\\n", " ").lines().map(str::to_owned).collect::<Vec<_>>()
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
            Err(error) if error.use_stderr() => {
                Err(error.to_string().lines().next().unwrap_or_default().to_owned())
            }
            _ => Ok(()),
        }
    }

    fn each_page(command: &Command, path: &str, visit: &mut impl FnMut(&str, &Command)) {
        visit(path, command);
        for below in command.get_subcommands().filter(|one| one.get_name() != HELP) {
            each_page(below, &format!("{path} {}", below.get_name()), visit);
        }
    }

    /// Catches: a new option has no heading, and `-h` grows again.
    #[test]
    fn each_short_page_fits_two_screens() {
        let mut root = pages(Extent::Everyday).term_width(100);
        root.build();
        each_page(&root, "windlass", &mut |path, command| {
            let page = command.clone().render_help().to_string();
            assert!(page.lines().count() <= 56, "{path}:\n{page}");
        });
    }

    /// Catches: the layout of a page loses an option, or adds one that the command does not take.
    #[test]
    fn the_long_pages_show_every_option() {
        let options = |mut root: Command| {
            root.build();
            let mut found = std::collections::BTreeSet::new();
            each_page(&root, "windlass", &mut |path, command| {
                let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
                found.extend(shown.map(|arg| format!("{path} {arg}")));
            });
            found
        };
        assert_eq!(options(pages(Extent::All)), options(root::command()));
    }

    #[test]
    fn the_first_page_fits_a_narrow_terminal() {
        let mut command = pages(Extent::All).term_width(80);
        let page = command.render_help().to_string();
        assert!(page.lines().all(|line| line.chars().count() <= 80), "{page}");
        assert!(!page.contains(OTHERS), "a command stands in no group:\n{page}");
        for (_, names) in GROUPS {
            assert!(
                names.iter().all(|name| page.contains(&format!("\n  {name} "))),
                "{names:?}\n{page}"
            );
        }
    }
}
