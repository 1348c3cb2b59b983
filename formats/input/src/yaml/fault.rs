//! Describes the YAML parser's errors in the file's terms.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the library has over a hundred kinds of errors"
)]

use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::granit_parser::ErrorKind;
use serde_saphyr::{Error, ExternalMessageSource};

use crate::error::quoted;
use crate::limits::Origin;
use crate::pasted::{NO_BREAK, fence, has_misplaced_space, indentation, no_break_space, tab};
use crate::{InputError, Limit};

/// How the messages of serde, chrono and semver begin. They arrive in the same way as our own.
const FOREIGN: [&str; 9] = [
    "data did not",
    "empty ",
    "expected ",
    "input ",
    "invalid ",
    "premature ",
    "trailing ",
    "unexpected ",
    "value of ",
];

const SEE_DOCS: &str = "the pages in docs/ show how it is written";

impl Limit {
    pub(super) fn yaml_fault(self, text: &str, error: &Error) -> InputError {
        let place = YamlPlace::of(error, text);
        let fault = match error {
            Error::AliasError { error, .. } => return self.yaml_fault(text, error),
            Error::Eof { .. } => return InputError::empty(),
            Error::ExternalMessage { source, .. } => match &**source {
                ExternalMessageSource::Parser(scan) => {
                    return syntax_fault(scan.kind(), text, place.number);
                }
                _ => not_yaml(),
            },
            Error::UnknownAnchor { .. } | Error::FoldedBlockScalarMustIndentContent { .. } => {
                not_yaml()
            }
            Error::MultipleDocuments { .. } => InputError::second_document(),
            Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => InputError::too_deep(),
            Error::Budget { .. } if self.origin == Origin::Generated => InputError::new(
                format!("{} can't have anchors or aliases", self.name),
                "write the value out",
            ),
            Error::Budget { .. }
            | Error::AliasReplayLimitExceeded { .. }
            | Error::AliasExpansionLimitExceeded { .. }
            | Error::AliasReplayStackDepthExceeded { .. } => {
                InputError::new("its aliases repeat too much", "write the values out")
            }
            _ => {
                let fault = data_fault(error, &place, self.origin != Origin::Secret);
                if fault.fault.contains(NO_BREAK) || has_misplaced_space(place.line) {
                    no_break_space()
                } else {
                    fault
                }
            }
        };
        fault.at(place.number)
    }
}

fn not_yaml() -> InputError {
    InputError::new(
        "this is not YAML",
        "check the indentation, and the values: one that starts with * or !, or has a colon and a \
         space, needs quotes",
    )
}

/// The parser may notice an invisible character one line late.
fn syntax_fault(kind: &ErrorKind, text: &str, number: u64) -> InputError {
    let from = |first: u64| (1..).zip(text.lines()).skip_while(move |it| it.0 < first);
    let is_tab = matches!(
        kind,
        ErrorKind::TabNotAllowed
            | ErrorKind::TabInBlockIndentation
            | ErrorKind::TabAtBlockScalarStart
            | ErrorKind::TabInIndentation
            | ErrorKind::TabInPlainScalar
    );
    let is_separator = matches!(
        kind,
        ErrorKind::InvalidBlockEntryWhitespace | ErrorKind::InvalidMappingValueWhitespace
    );
    let is_indented = |line: &str| indentation(line).contains('\t');
    let near = || from(number.saturating_sub(1)).take_while(|it| it.0 <= number);
    let tabbed = if is_tab || is_separator {
        from(number).find(|(_, line)| line.contains('\t'))
    } else {
        near().find(|(_, line)| is_indented(line))
    };
    if let Some((number, line)) = tabbed {
        return tab(line).at(number);
    }
    if let Some((number, _)) = near().find(|(_, line)| has_misplaced_space(line)) {
        return no_break_space().at(number);
    }
    // An indented fence is only a fault where the parser stops: texts in a file may have some.
    if let Some((number, _)) = near().find(|(_, line)| line.trim_start().starts_with("```")) {
        return fence().at(number);
    }
    let fault = match kind {
        ErrorKind::RecursionLimitExceeded => InputError::too_deep(),
        ErrorKind::UnclosedQuotedScalar
        | ErrorKind::DocumentIndicatorInQuotedScalar
        | ErrorKind::InvalidQuotedScalarIndent => {
            InputError::new("a quote is not closed", "close it")
        }
        ErrorKind::UnclosedFlowCollection { .. }
        | ErrorKind::MismatchedFlowCollectionEnd { .. }
        | ErrorKind::UnexpectedEofFlowSequence
        | ErrorKind::UnexpectedEofFlowMapping => {
            InputError::new("a bracket is not closed", "close it, or put the value in quotes")
        }
        ErrorKind::UnknownQuotedScalarEscape | ErrorKind::InvalidQuotedScalarHexEscape => {
            InputError::new("a backslash in double quotes starts an escape", "use single quotes")
        }
        _ => not_yaml(),
    };
    fault.at(number)
}

/// Valid YAML with the wrong content.
fn data_fault(error: &Error, place: &YamlPlace<'_>, may_quote: bool) -> InputError {
    let field = place.field(may_quote);
    let must = |what: &str, advice: &str| InputError::new(format!("{field} {what}"), advice);
    let wrong = |advice: &str| match place.value() {
        value if may_quote && !value.is_empty() => must(&format!("can't be {value}"), advice),
        _ => must("has a value of the wrong kind", advice),
    };
    match error {
        Error::SerdeUnknownField { field, expected, .. } if may_quote => {
            InputError::unknown_field(field, expected)
        }
        Error::SerdeUnknownVariant { variant, expected, .. } if may_quote => {
            InputError::unknown_value(variant, expected)
        }
        Error::SerdeMissingField { field, .. } => InputError::missing(field),
        Error::DuplicateMappingKey { .. } => InputError::twice(&field),
        Error::NullIntoString { .. } => must("is empty", "fill it in, or remove the line"),
        Error::InvalidScalar { ty, .. } if ty.starts_with("bool") => wrong("write true or false"),
        Error::InvalidScalar { ty, .. } if ty.starts_with('f') => wrong("write a number"),
        Error::InvalidScalar { .. } => wrong("write a whole number that makes sense there"),
        Error::Unexpected { expected, .. } => match *expected {
            "sequence start" => must("must be a list", "begin each entry with a dash"),
            "mapping start" => {
                must("must have fields of its own", "write them as in `name: value`")
            }
            "string scalar" => must("must be one text", "write it without brackets"),
            _ => wrong(SEE_DOCS),
        },
        Error::Message { msg, .. } if msg.starts_with("duplicate field") => {
            InputError::twice(&field)
        }
        Error::Message { msg, .. } if may_quote => match msg.rsplit_once("; ") {
            Some((fault, advice)) => InputError::new(fault, advice),
            None if FOREIGN.iter().any(|start| msg.starts_with(start)) => wrong(SEE_DOCS),
            None => InputError::new(msg, "correct that"),
        },
        _ => wrong(SEE_DOCS),
    }
}

/// Where an error is.
struct YamlPlace<'a> {
    number: u64,
    line: &'a str,
    /// Bytes of the line before it.
    offset: usize,
}

impl<'a> YamlPlace<'a> {
    fn of(error: &Error, text: &'a str) -> Self {
        let at = error.location();
        let index = |number: u64| usize::try_from(number.saturating_sub(1)).unwrap_or(0);
        let number = at.map_or(1, |at| at.line()).max(1);
        let line = text.lines().nth(index(number)).unwrap_or_default();
        let letter = line.char_indices().nth(at.map_or(0, |at| index(at.column())));
        Self { number, line, offset: letter.map_or(line.len(), |(offset, _)| offset) }
    }

    /// The key in backquotes, or a generic term. A key after the place may be a misplaced secret.
    fn field(&self, may_quote: bool) -> String {
        let named = |text: &str| {
            let key = text.trim_end().strip_suffix(':')?;
            let mut words = key.rsplit([' ', '{', ',']);
            let name = words.next()?.trim_matches(['"', '\'']);
            (!name.is_empty()).then(|| format!("`{}`", quoted(name)))
        };
        let (before, rest) = self.line.split_at(self.offset);
        // A missing value is located at its colon.
        let colon = rest.find(':').filter(|_| may_quote);
        let own = colon.and_then(|colon| named(&self.line[..=self.offset + colon]));
        named(before).or(own).unwrap_or_else(|| "this".to_owned())
    }

    fn value(&self) -> String {
        let mut parts = self.line[self.offset..].split([',', '}', ']', '#']);
        let value = parts.next().unwrap_or_default();
        quoted(value.split_once(": ").map_or(value, |it| it.1).trim())
    }
}
