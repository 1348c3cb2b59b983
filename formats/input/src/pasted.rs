//! What a text picks up in a web page, a chat or an email.

use crate::InputError;

pub(crate) const NO_BREAK: char = '\u{a0}';

/// Refuses a text that was copied with the fence of its code block.
pub fn refuse_fence(text: &str) -> Result<(), InputError> {
    let found = (1..).zip(text.lines()).find(|(_, it)| it.starts_with("```"));
    found.map_or(Ok(()), |(line, _)| Err(fence().at(line)))
}

pub(crate) fn fence() -> InputError {
    InputError::new(
        "this is a Markdown fence",
        "remove the lines with ```, and keep what is between them",
    )
}

pub(crate) fn no_break_space() -> InputError {
    InputError::new("it has a no-break space (U+00A0)", "replace each with a plain space")
}

/// Names the tab in a line.
pub(crate) fn tab(line: &str) -> InputError {
    if indentation(line).contains('\t') {
        InputError::new("it is indented with a tab", "indent with spaces")
    } else {
        InputError::new("a tab is not allowed here", "replace it with a space")
    }
}

/// With the dashes of list entries.
pub(crate) fn indentation(line: &str) -> &str {
    let rest = line.trim_start_matches([' ', '-', '\t', NO_BREAK]);
    &line[..line.len() - rest.len()]
}

/// Whether a no-break space stands in the indentation or after the key.
pub(crate) fn has_misplaced_space(line: &str) -> bool {
    let after_key = line.split_once(':');
    indentation(line).contains(NO_BREAK)
        || after_key.is_some_and(|(key, rest)| !key.contains('#') && rest.starts_with(NO_BREAK))
}

/// Replaces no-break spaces where YAML needs a space: in the indentation and after a colon.
pub fn with_plain_spaces(text: &str) -> String {
    let plain = |line: &str| {
        let (start, rest) = line.split_at(indentation(line).len());
        start.replace(NO_BREAK, " ") + &rest.replace(":\u{a0}", ": ")
    };
    text.split_inclusive('\n').map(plain).collect()
}
