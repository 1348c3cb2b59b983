//! A runbook, and its Markdown.

use std::collections::BTreeSet;

use windlass_history::report::rows::key_steps::without_digest;

use super::text::{prose, sh, shown};

/// What a person types to do the work of a run.
#[derive(Default)]
pub struct Runbook {
    pub(super) title: String,
    pub(super) cluster_name: Option<String>,
    pub(super) facts: Vec<String>,
    /// Why it must not be used. The script then stops before its first step.
    pub(super) blockers: Vec<String>,
    /// Shell assignments that the functions need.
    pub(super) variables: Vec<String>,
    pub(super) libraries: BTreeSet<ShellLibrary>,
    pub(super) cluster_check: String,
    pub(super) steps: Vec<RunbookStep>,
}

/// A file of shell functions. Each may use those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ShellLibrary {
    TakeOver,
    Nodes,
    Update,
    Rounds,
    Network,
    Ovn,
}

impl ShellLibrary {
    fn text(self) -> &'static str {
        match self {
            Self::TakeOver => include_str!("shell/take_over.sh"),
            Self::Nodes => include_str!("shell/nodes.sh"),
            Self::Update => include_str!("shell/update.sh"),
            Self::Rounds => include_str!("shell/rounds.sh"),
            Self::Network => include_str!("shell/network.sh"),
            Self::Ovn => include_str!("shell/ovn.sh"),
        }
    }
}

#[derive(Default)]
pub(super) struct RunbookStep {
    pub(super) title: String,
    pub(super) when: String,
    /// Markdown, in our own words only.
    pub(super) note: &'static str,
    pub(super) commands: Vec<String>,
    /// These return when the step is done.
    pub(super) done: Vec<String>,
    pub(super) back: WayBack,
    /// What windlass would send, if the step can't be printed.
    pub(super) unprinted: Option<Vec<String>>,
}

#[derive(Default)]
pub(super) enum WayBack {
    #[default]
    NothingChanges,
    /// With the reason.
    None(&'static str),
    /// When it applies, and the command.
    Command(&'static str, String),
}

impl RunbookStep {
    pub(super) fn run(commands: impl IntoIterator<Item = String>) -> Self {
        Self { commands: commands.into_iter().collect(), ..Self::default() }
    }

    pub(super) fn wait(line: String) -> Self {
        Self::default().done(line)
    }

    /// Runs the commands only if the check is not met, so that the step can be repeated.
    pub(super) fn unless(check: &str, commands: impl IntoIterator<Item = String>) -> Self {
        let mut lines = vec![format!("if ! holds {check}; then")];
        lines.extend(commands.into_iter().map(|line| format!("  {line}")));
        lines.push(sh!("fi"));
        Self::run(lines)
    }

    /// The same, and is done when the check is met.
    pub(super) fn ensure(check: &str, commands: impl IntoIterator<Item = String>) -> Self {
        Self::unless(check, commands).done(format!("await {check}"))
    }

    pub(super) fn done(mut self, line: String) -> Self {
        self.done.push(line);
        self
    }

    pub(super) fn back(mut self, when: &'static str, command: String) -> Self {
        self.back = WayBack::Command(when, command);
        self
    }

    pub(super) fn no_way_back(mut self, why: &'static str) -> Self {
        self.back = WayBack::None(why);
        self
    }

    pub(super) fn note(mut self, note: &'static str) -> Self {
        self.note = note;
        self
    }

    pub(super) fn titled(mut self, title: impl Into<String>) -> Self {
        self.title = title.into();
        self
    }

    fn paragraphs(&self, number: usize) -> Vec<String> {
        let mut parts = vec![format!("### {number}. {}", prose(&self.title))];
        if !self.when.is_empty() {
            parts.push(format!("When: {}", prose(&self.when)));
        }
        parts.push(self.note.to_owned());
        if let Some(requests) = &self.unprinted {
            parts.push("**This step can't be printed. The script stops here.**".to_owned());
            let requests = requests.iter().map(|it| format!("request: {}", shown(it)));
            parts.push(block("text", requests));
            let why = "this step can't be printed. Do it by hand";
            parts.push(self.script(number, &[sh!("stop {} {}", why, number + 1)]));
            return parts;
        }
        let mut lines = self.commands.clone();
        if !self.done.is_empty() {
            lines.push("# Done when this returns:".to_owned());
            lines.extend_from_slice(&self.done);
        }
        if lines.is_empty() {
            lines.push(sh!("echo {}", format!("   {}", self.note)));
        }
        parts.push(self.script(number, &lines));
        parts.push(match &self.back {
            WayBack::NothingChanges => "Way back: none is needed.".to_owned(),
            WayBack::None(why) => format!("There is **no way back**: {why}."),
            WayBack::Command(when, line) => {
                format!("Way back, {when}:\n\n{}", block("text", [line.clone()]))
            }
        });
        parts
    }

    fn script(&self, number: usize, lines: &[String]) -> String {
        let mut all = vec![sh!("if step {} {}; then", number, shown(&self.title))];
        all.extend(lines.iter().map(|line| format!("  {line}")));
        all.push(sh!("fi"));
        block("sh", all)
    }
}

fn usage(file: &str) -> String {
    format!(
        r"The `sh` blocks, in order, are one script. It needs bash, `oc`, `jq` and the rights of a cluster
administrator. It asks at each gate, waits for each night, and stops at the first failure. It reverts nothing then.
Before each disruptive step it reads the cluster's stops: it waits during a freeze, and ends after a cancel.
Save this text as `{file}.md`, and run:

```text
awk '/^`+$/ {{p=0}} p; /^`+sh$/ {{p=1}}' {file}.md > {file}.sh
bash {file}.sh
```

To continue at step 7, run `FIRST_STEP=7 bash {file}.sh` in the same directory.

Unlike a run, it watches no alerts, deadlines or mirror registries, and does not restore a pause that others lift."
    )
}

impl Runbook {
    pub(crate) fn add_fact(&mut self, fact: String) {
        self.facts.push(fact);
    }

    /// A dump may lack a health check, which the script would then not pause.
    pub(crate) fn mark_as_of_dump(&mut self) {
        let why = "a runbook from a dump is only for reading; print it again without --from";
        self.blockers.push(why.to_owned());
    }

    /// The numbers of the steps that can't be printed.
    pub fn unprinted(&self) -> Vec<usize> {
        let numbered = (1..).zip(&self.steps);
        let unprinted = numbered.filter(|(_, step)| step.unprinted.is_some());
        unprinted.map(|(number, _)| number).collect()
    }

    /// It has no control characters but newlines.
    pub fn markdown(&self) -> String {
        let title = match &self.cluster_name {
            Some(name) => format!("{} on cluster {name}", self.title),
            None => self.title.clone(),
        };
        let mut parts = vec![format!("# Runbook: {}", prose(&title)), list(&self.facts)];
        if !self.blockers.is_empty() {
            parts.push("**Blocked. The script stops before its first step.**".to_owned());
            parts.push(list(&self.blockers));
        }
        let gaps = self.unprinted().into_iter();
        let gaps = gaps.map(|number| format!("step {number}: {}", self.steps[number - 1].title));
        let gaps: Vec<String> = gaps.collect();
        if !gaps.is_empty() {
            parts.push("**These steps can't be printed. The script stops at each.**".to_owned());
            parts.push(list(&gaps));
        }
        parts.extend(["## Overview".to_owned(), self.overview(), "## Usage".to_owned()]);
        // The runbook of the whole plan may be in the same directory.
        let is_rest = self.libraries.contains(&ShellLibrary::TakeOver);
        parts.push(usage(if is_rest { "rest" } else { "runbook" }));
        parts.extend(self.setup());
        parts.push("## Steps".to_owned());
        for (number, step) in (1..).zip(&self.steps) {
            parts.extend(step.paragraphs(number));
        }
        parts.retain(|part| !part.is_empty());
        parts.join("\n\n") + "\n"
    }

    /// A table of the steps, for a change ticket.
    fn overview(&self) -> String {
        // A bar ends its cell even inside code.
        let cell = |text: &str| prose(text).replace('|', "¦");
        let mut rows = vec!["| Step | What | When | Way back |\n|---|---|---|---|".to_owned()];
        for (number, step) in (1..).zip(&self.steps) {
            let back = match step.back {
                _ if step.unprinted.is_some() => "unknown",
                WayBack::NothingChanges => "not needed",
                WayBack::None(_) => "**none**",
                WayBack::Command(..) => "yes",
            };
            let what = cell(&without_digest(&step.title));
            rows.push(format!("| {number} | {what} | {} | {back} |", cell(&step.when)));
        }
        rows.join("\n")
    }

    fn setup(&self) -> [String; 6] {
        let mut variables = vec![sh!("set -Eeuo pipefail"), sh!("umask 077")];
        variables.push(sh!("STEPS={}", self.steps.len()));
        variables.extend_from_slice(&self.variables);
        let mut functions = vec![include_str!("shell/common.sh"), include_str!("shell/stops.sh")];
        functions.extend(self.libraries.iter().map(|library| library.text()));
        let mut checks = vec![self.cluster_check.clone()];
        checks.extend(self.blockers.first().map(|why| sh!("stop {}", shown(why))));
        if let Some(first) = self.unprinted().first() {
            let question = format!("The script will stop at step {first}. Begin all the same?");
            checks.push(sh!("((FIRST_STEP > 1)) || STEP=1 gate incomplete {}", question));
        }
        [
            "## Setup".to_owned(),
            block("sh", variables),
            "<details><summary>The shell functions that the steps use</summary>".to_owned(),
            block("sh", [functions.join("\n").trim_end().to_owned()]),
            "</details>".to_owned(),
            block("sh", checks),
        ]
    }
}

fn list(items: &[String]) -> String {
    let lines: Vec<String> = items.iter().map(|it| format!("- {}", prose(it))).collect();
    lines.join("\n")
}

fn block(kind: &str, lines: impl IntoIterator<Item = String>) -> String {
    let lines: Vec<String> = lines.into_iter().collect();
    if lines.is_empty() {
        return String::new();
    }
    format!("```{kind}\n{}\n```", lines.join("\n"))
}
