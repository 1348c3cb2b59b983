//! Completes the commands in a text, so that they can be pasted.
//!
//! Workflows know neither the context nor the journal, so their texts are recorded with bare
//! commands. The options are added where a text is shown. Digests are of the recorded text.

use std::fmt;
use std::sync::Arc;

use windlass_activities::condition::recorded::{FOR_GUEST, IN_GUEST};
use windlass_cluster::shell::quote;
use windlass_workflows::recorded::ends_in_reason;

/// The options that a pasted command needs to find the journal and run the same way.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct JournalOptions {
    pub journal: Option<String>,
    pub allow_http: Option<String>,
}

/// The options that lead a pasted command to a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterOptions {
    pub kubeconfig: Option<String>,
    pub context: Option<String>,
    /// Whether a command that names a run gets the context too. The journal finds its cluster
    /// without one.
    pub with_run: bool,
    /// The run was read from its cluster, so no journal leads there.
    pub is_visited: bool,
    /// Other commands in its texts may be about another cluster.
    pub only_find_run: bool,
}

/// Gets the line up to the command. It is only called if there is a command.
type ClusterLookup = dyn Fn(&str) -> ClusterOptions + Send + Sync;

/// The default changes nothing.
#[derive(Clone, Default)]
pub struct Hints(Option<(JournalOptions, Arc<ClusterLookup>)>);

impl fmt::Debug for Hints {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Hints").finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CommandKind {
    /// Works on the whole journal.
    Journal,
    /// Selects runs of the journal.
    Runs,
    /// Needs the journal and a cluster.
    Workflow,
    /// `oc` or `kubectl`.
    Client,
}

const PROGRAMS: [&str; 3] = ["windlass ", "oc ", "kubectl "];

impl Hints {
    pub fn new(
        journal: JournalOptions,
        cluster: impl Fn(&str) -> ClusterOptions + Send + Sync + 'static,
    ) -> Self {
        Self(Some((journal, Arc::new(cluster))))
    }

    /// Adds options to each command, and changes nothing else. A second call adds no more.
    pub fn complete(&self, text: &str) -> String {
        let lines = text.split_inclusive('\n');
        lines.map(|line| self.complete_line(line)).collect()
    }

    fn complete_line(&self, line: &str) -> String {
        let mut completed = String::new();
        let mut copied = 0;
        for (space, _) in line.match_indices(' ') {
            let (start, rest) = line.split_at(space + 1);
            let split = |program| Some((start.strip_suffix(program)?, program));
            if let Some((before, program)) = PROGRAMS.into_iter().find_map(split)
                && starts_command(before)
            {
                completed.push_str(&line[copied..start.len()]);
                completed.extend(self.options(before, program, rest));
                copied = start.len();
            }
        }
        completed + &line[copied..]
    }

    /// What goes between the program and `rest`.
    fn options(&self, before: &str, program: &str, rest: &str) -> Vec<String> {
        let command = rest.split('`').next().unwrap_or_default();
        let mut words = command.split_whitespace();
        let verb = words.next().unwrap_or_default();
        let (Some((journal, lookup)), Some(kind)) = (&self.0, kind(program, verb)) else {
            return Vec::new();
        };
        let is_for_guest =
            rest.contains(FOR_GUEST) || (kind == CommandKind::Client && before.contains(IN_GUEST));
        if is_for_guest || command.contains("--help") {
            return Vec::new();
        }
        let mut cluster = lookup(before);
        let is_for_run = kind == CommandKind::Runs || matches!(verb, "adopt" | "freeze");
        if cluster.only_find_run && !is_for_run {
            cluster = ClusterOptions::default();
        }
        match kind {
            CommandKind::Journal => cluster = ClusterOptions::default(),
            CommandKind::Runs if cluster.is_visited => {}
            CommandKind::Runs if words.take(2).any(is_run_id) => {
                cluster.kubeconfig = None;
                cluster.context = cluster.context.filter(|_| cluster.with_run);
            }
            CommandKind::Runs if cluster.context.is_none() => cluster.kubeconfig = None,
            CommandKind::Runs | CommandKind::Workflow | CommandKind::Client => {}
        }
        let is_ours = kind != CommandKind::Client;
        let connects = kind == CommandKind::Workflow || matches!(verb, "resume" | "serve");
        let options = [
            ("--journal", journal.journal.clone().filter(|_| is_ours)),
            ("--kubeconfig", cluster.kubeconfig),
            ("--context", cluster.context),
            ("--allow-http", journal.allow_http.clone().filter(|_| connects)),
        ];
        let is_given = |name| command.split([' ', '=']).any(|word| word == name);
        let missing = options.into_iter().filter(|(name, _)| !is_given(*name));
        missing.filter_map(|(name, value)| Some(format!("{name} {} ", quote(value?)))).collect()
    }
}

/// Whether a line is a command, which must not be broken.
pub fn is_command(line: &str) -> bool {
    let line = line.trim_start();
    PROGRAMS.into_iter().any(|program| {
        let word = line.strip_prefix(program).and_then(|rest| rest.split(' ').next());
        word.is_some_and(|word| word.starts_with("--") || kind(program, word).is_some())
    })
}

/// Our commands start a line or follow punctuation. What a person gave as a reason is not ours.
pub(super) fn starts_command(before: &str) -> bool {
    let marks = ["`", "(", ": ", "; ", "| ", "&& ", "{} "];
    !ends_in_reason(before)
        && (before.trim().is_empty() || marks.iter().any(|mark| before.ends_with(mark)))
}

/// `None` for prose, for commands that need neither journal nor cluster, and for plugins of
/// kubectl, which take no options before their name.
fn kind(program: &str, verb: &str) -> Option<CommandKind> {
    let verb = verb.trim_end_matches(['.', ',', ';', ')']);
    match (program == "windlass ", verb) {
        (true, "import" | "repair" | "serve" | "verify") => Some(CommandKind::Journal),
        (
            true,
            "approve" | "cancel" | "check" | "explain" | "history" | "leftovers" | "list"
            | "mark-done" | "note" | "pause" | "recover" | "reject" | "resume" | "retry"
            | "set-timeout" | "skip" | "status" | "unpause",
        ) => Some(CommandKind::Runs),
        (
            true,
            "adopt" | "adopt-procedure" | "freeze" | "plan" | "preflight" | "start" | "watch",
        ) => Some(CommandKind::Workflow),
        (
            false,
            "-n" | "adm" | "annotate" | "apply" | "create" | "debug" | "delete" | "describe"
            | "drain" | "edit" | "exec" | "explain" | "get" | "label" | "logs" | "patch" | "rsh"
            | "scale" | "set",
        ) => Some(CommandKind::Client),
        _ => None,
    }
}

fn is_run_id(word: &str) -> bool {
    word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `J`, `K`, `C` and `H` in `expect` stand for the four options.
    #[track_caller]
    fn check(with_run: bool, expect: &str) {
        let journal = JournalOptions {
            journal: Some("/my journal".to_owned()),
            allow_http: Some("lab".to_owned()),
        };
        let hints = Hints::new(journal, move |_| ClusterOptions {
            kubeconfig: Some("/k".to_owned()),
            context: Some("$(east)".to_owned()),
            with_run,
            is_visited: false,
            only_find_run: false,
        });
        let mut bare = expect.to_owned();
        let mut whole = expect.to_owned();
        for (mark, option) in [
            (" J ", " --journal '/my journal' "),
            (" K ", " --kubeconfig /k "),
            (" C ", " --context '$(east)' "),
            (" H ", " --allow-http lab "),
        ] {
            bare = bare.replace(mark, " ");
            whole = whole.replace(mark, option);
        }
        assert_eq!(hints.complete(&bare), whole);
        assert_eq!(hints.complete(&whole), whole);
        assert_eq!(Hints::default().complete(&bare), bare);
    }

    #[test]
    fn each_command_gets_the_options_that_it_needs() {
        check(true, "To continue: windlass J K C H start eus-update --to 4.18\n");
        check(true, "  windlass J C approve 8a91c0de go");
        check(false, "windlass J unpause 8a91c0de && windlass J H resume 8a91c0de");
        check(true, "`windlass J K C leftovers` or `windlass J verify`");
        check(true, "größer: oc K C label node a b- ; then `kubectl K C -n a get pods`");
        check(true, "windlass J K H start eus-update --context=west");
        check(true, "ana rejected gate go: no To continue: windlass J K C H start x");
    }

    #[test]
    fn a_command_for_a_visited_run_names_its_cluster() {
        let hints = Hints::new(JournalOptions::default(), |_| ClusterOptions {
            kubeconfig: Some("/k".to_owned()),
            is_visited: true,
            only_find_run: true,
            ..ClusterOptions::default()
        });
        assert_eq!(
            hints.complete("windlass cancel 8a91c0de"),
            "windlass --kubeconfig /k cancel 8a91c0de"
        );
        assert_eq!(hints.complete("oc get nodes"), "oc get nodes");
    }

    #[test]
    fn other_text_stays_as_it_is() {
        for text in [
            "windlass does not repeat the step; the doc get lost",
            "run oc adm release extract, writing to /tmp",
            "ana rejected gate go: oc get nodes shows trouble",
            "`kubectl ko sbctl show`, `oc login` and `windlass rehearse eus-update`",
            "oc --kubeconfig <(hcp create kubeconfig --name a) get nodes",
            "oc -n ovn get pods  # in the hosted cluster",
            "windlass start --help",
        ] {
            check(true, text);
        }
    }
}
