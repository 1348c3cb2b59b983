//! The commands that a screen offers, as a person would copy them.

use windlass_engine::RunId;

const PROGRAM: &str = "windlass ";

/// What follows a command on its line.
const ENDS: [&str; 4] = ["`", "    ", "; ", " ("];

/// With these words, the text does not claim that the command works as things are.
const CONDITIONS: [&str; 3] = ["if ", "at a terminal", "when it is done"];

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Offer {
    /// From its verb on, and then `--context`. A story gives each command its machine's journal and
    /// kubeconfig.
    pub(super) words: Vec<String>,
    pub(super) needs_new_journal: bool,
}

impl Offer {
    /// Those that are about a run. Of `a && b`, the second is offered by the next screen.
    pub(super) fn all_in(screen: &str) -> Vec<Self> {
        let mut offers = Vec::new();
        for line in screen.lines() {
            for (start, _) in line.match_indices(PROGRAM) {
                let offer = Self::at(&line[..start], &line[start + PROGRAM.len()..]);
                offers.extend(offer.filter(|offer| !offers.contains(offer)));
            }
        }
        offers
    }

    fn at(before: &str, rest: &str) -> Option<Self> {
        let ends = ENDS.iter().filter_map(|end| rest.find(end));
        let (command, after) = rest.split_at(ends.min().unwrap_or(rest.len()));
        let clause = after.split(", or ").next()?.split("; ").next()?;
        let lead = before.rsplit(", or ").next()?;
        let is_conditional = |text: &str| CONDITIONS.iter().any(|words| text.contains(words));
        if before.ends_with("&& ") || is_conditional(lead) || is_conditional(clause) {
            return None;
        }
        let command = command.split(" && ").next()?.trim_end_matches('.');
        let mut typed = shlex::split(command)?.into_iter();
        let mut words = Vec::new();
        let mut context = Vec::new();
        let mut needs_new_journal = false;
        while let Some(word) = typed.next() {
            match word.as_str() {
                "--journal" => needs_new_journal |= typed.next()? == "NEW",
                "--kubeconfig" => drop(typed.next()?),
                "--context" => context = vec![word, typed.next()?],
                _ => words.push(word),
            }
        }
        words.extend(context);
        let offer = Self { words, needs_new_journal };
        let is_id = |word: &str| word.len() == 8 && word.chars().all(|it| it.is_ascii_hexdigit());
        let needs_no_run = ["adopt", "leftovers"].contains(&offer.verb()) || offer.has("--lift");
        (is_id(offer.word(1)) || needs_no_run).then_some(offer)
    }

    pub(super) fn verb(&self) -> &str {
        self.word(0)
    }

    /// Empty if it has fewer.
    pub(super) fn word(&self, index: usize) -> &str {
        self.words.get(index).map_or("", String::as_str)
    }

    pub(super) fn names(&self, run: RunId) -> bool {
        self.word(1) == format!("{run:#}")
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.words.iter().any(|word| word == option)
    }
}

#[test]
fn commands_are_copied_without_their_prose_and_conditions() {
    for (screen, expected) in [
        ("workflow w (revision 1, windlass 0.5.0)", ""),
        ("windlass does not repeat the step", ""),
        (
            "  windlass --journal /j --context sim-2 cancel 0a0a0a0a    ends the run",
            "cancel 0a0a0a0a --context sim-2",
        ),
        ("not running; continue with `windlass resume 0a0a0a0a` before 22:00", "resume 0a0a0a0a"),
        ("windlass unpause 0a0a0a0a && windlass resume 0a0a0a0a", "unpause 0a0a0a0a"),
        ("windlass cancel 0a0a0a0a --abandon --reason '…'    if its cluster is gone: ends it", ""),
        (
            "`windlass resume 0a0a0a0a` at a terminal, or `windlass adopt 0a0a0a0a`; or else",
            "adopt 0a0a0a0a",
        ),
        (
            "a takeover: windlass adopt --from cluster --journal NEW --reason '…'",
            "adopt --from cluster --reason …",
        ),
    ] {
        let offers = Offer::all_in(screen).into_iter();
        let offers: Vec<String> = offers.map(|it| it.words.join(" ")).collect();
        assert_eq!(offers.join(" | "), expected, "{screen}");
    }
}
