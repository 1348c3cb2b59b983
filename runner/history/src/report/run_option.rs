//! One thing that a person can do about a run.

use std::fmt;

use windlass_engine::CommandId;

use crate::report::hints::Hints;
use crate::report::wrap::wrap;

/// A command with its effect, or advice.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunOption {
    /// The command, or the advice.
    pub text: String,
    pub effect: Option<String>,
    pub purpose: OptionPurpose,
}

/// What an option does, as far as the page chooses by it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OptionPurpose {
    Approve,
    Resume,
    /// It ends an outage or the like.
    Finish,
    RetryStep(CommandId),
    RetryCluster,
    StartRest,
    Other,
}

/// A command and its effect. One of windlass comes from an `Adviser`.
pub(super) fn option(command: &str, effect: &str) -> RunOption {
    RunOption { effect: Some(effect.to_owned()), ..RunOption::plain(command.to_owned()) }
}

impl RunOption {
    /// Advice, or a command whose effect is obvious.
    pub(super) fn plain(text: String) -> Self {
        Self { text, effect: None, purpose: OptionPurpose::Other }
    }

    pub(super) fn with_purpose(self, purpose: OptionPurpose) -> Self {
        Self { purpose, ..self }
    }

    pub(super) fn add_hints(&mut self, hints: &Hints) {
        self.text = hints.complete(&self.text);
    }

    /// The command with its effect as a comment, so that the line can be pasted.
    pub fn commented(&self) -> String {
        let effect = self.effect.as_deref().unwrap_or_default();
        format!("{}    # {effect}", self.text)
    }

    pub fn runs_windlass(&self) -> bool {
        self.text.starts_with("windlass ")
    }

    /// An effect that does not fit next to its command goes below it.
    pub(super) fn lines(&self, width: usize) -> Vec<String> {
        let Some(effect) = &self.effect else {
            return wrap(&self.text, width, 4);
        };
        let line = self.to_string();
        if console::measure_text_width(&line) <= width {
            return vec![line];
        }
        let mut lines = vec![self.text.clone()];
        lines.extend(wrap(&format!("    {effect}"), width, 0));
        lines
    }
}

impl fmt::Display for RunOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.effect {
            Some(effect) => write!(f, "{}    {effect}", self.text),
            None => f.write_str(&self.text),
        }
    }
}
