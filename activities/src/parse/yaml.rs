//! Parses YAML, with errors phrased in the file's terms.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeOwned, Deserializer, Error as _, IntoDeserializer, MapAccess, SeqAccess, Visitor,
};
use serde_saphyr::{Error, Options};

use crate::text::spelling::close_to;

/// Parses a YAML file. The error gives the line, the field and, after the last semicolon, a
/// suggestion.
pub(crate) fn read_yaml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let mut options = Options::default();
    options.with_snippet = false;
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let line = error.location().map_or(1, |at| at.line());
        let error = error.without_snippet();
        if matches!(error, Error::Eof { .. }) {
            return "it is empty; write something into it, or leave it out".to_owned();
        }
        format!(
            "line {line}: {}",
            describe(error, &YamlLocation::of(error, text))
        )
    })
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the library has sixty kinds of errors, and words for the others"
)]
fn describe(error: &Error, place: &YamlLocation) -> String {
    let YamlLocation { field, value } = place;
    match error {
        Error::SerdeUnknownField {
            field, expected, ..
        } => {
            format!(
                "there is no field `{field}` here; {}",
                instead(field, expected)
            )
        }
        Error::SerdeUnknownVariant {
            variant, expected, ..
        } => {
            format!(
                "{variant:?} is not known here; {}",
                instead(variant, expected)
            )
        }
        Error::SerdeMissingField { field, .. } => format!("`{field}` is missing; add it"),
        Error::NullIntoString { .. } => format!("{field} is empty; fill it in, or remove the line"),
        Error::InvalidScalar { .. } => {
            format!("{field} can't be {value}; write a whole number that makes sense there")
        }
        Error::DuplicateMappingKey { .. } => format!("{field} is there twice; keep one of them"),
        Error::MultipleDocuments { .. } => "a second document begins here; keep one".to_owned(),
        Error::Unexpected {
            expected: "sequence start",
            ..
        } => format!("{field} must be a list; begin each entry with a dash"),
        Error::Unexpected {
            expected: "mapping start",
            ..
        } => {
            format!("{field} must have fields of its own; write them as in `name: value`")
        }
        Error::Unexpected {
            expected: "string scalar",
            ..
        } => format!("{field} must be one text; write it without brackets"),
        Error::SerdeInvalidType { .. } | Error::SerdeInvalidValue { .. } => {
            format!("{field} can't be {value}; the pages in docs/ show how it is written")
        }
        Error::Message { msg, .. } if msg.contains("; ") => msg.clone(),
        Error::Message { msg, .. } => format!("{msg}; correct that"),
        other => {
            let text = other.to_string();
            let cause = text.split(" at line ").next().unwrap_or_default();
            format!("this is not YAML: {cause}; check the indentation, the quotes and the colons")
        }
    }
}

/// Suggests the closest known name, or all if none is close.
fn instead(name: &str, known: &[&str]) -> String {
    match close_to(name, known.iter().copied()).first() {
        Some(close) => format!("did you mean `{close}`?"),
        None => format!("known are {}", known.join(", ")),
    }
}

/// An error location for display.
struct YamlLocation {
    /// The quoted field name, or a generic term.
    field: String,
    value: String,
}

impl YamlLocation {
    fn of(error: &Error, text: &str) -> Self {
        let (line, column) = error
            .location()
            .map_or((1, 1), |at| (at.line(), at.column()));
        let line = text
            .lines()
            .nth(usize::try_from(line).unwrap_or(1).saturating_sub(1))
            .unwrap_or_default();
        let split = line
            .char_indices()
            .nth(usize::try_from(column).unwrap_or(1).saturating_sub(1))
            .map_or(line.len(), |(at, _)| at);
        let (before, at) = line.split_at(split);
        // The error points at either a field or its value.
        let named = |text: &str| {
            let name = text
                .trim_end()
                .strip_suffix(':')?
                .rsplit([' ', '{', ',', '-'])
                .next()?
                .trim_matches(['"', '\'']);
            (!name.is_empty()).then(|| format!("`{name}`"))
        };
        // A missing value is located at its colon.
        let own = at
            .find(':')
            .and_then(|colon| named(&line[..=split + colon]));
        let field = named(before).or(own).unwrap_or_else(|| "this".to_owned());
        let value = at
            .split([',', '}', ']', '#'])
            .next()
            .unwrap_or_default()
            .trim();
        let value = value
            .split_once(": ")
            .map_or(value, |(_, value)| value.trim());
        Self {
            field,
            value: value.to_owned(),
        }
    }
}

/// Reads a list, or one entry without its dash.
pub(crate) fn one_or_many<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Vec<T>, D::Error> {
    from.deserialize_any(Entries(PhantomData))
}

struct Entries<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Entries<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E>(self) -> Result<Vec<T>, E> {
        Ok(Vec::new())
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        T::deserialize(text.into_deserializer()).map(|entry| vec![entry])
    }

    fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<Vec<T>, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Vec<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields)).map(|entry| vec![entry])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<T>, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = list.next_element()? {
            entries.push(entry);
        }
        Ok(entries)
    }
}

/// Reads a number, or a string converted by `parse`: `10%`, `45 min`.
pub(crate) fn number<'de, D, T>(
    from: D,
    parse: fn(&str) -> Result<T, String>,
) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
{
    let texts: Vec<String> = one_or_many(from)?;
    match texts.as_slice() {
        [text] => parse(text).map_err(D::Error::custom),
        _ => Err(D::Error::custom("one number is needed here")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize, PartialEq, Debug)]
    #[serde(deny_unknown_fields)]
    struct Shop {
        name: String,
        #[serde(default, deserialize_with = "one_or_many")]
        days: Vec<String>,
        #[serde(default)]
        doors: u8,
        #[serde(default)]
        shelves: Vec<String>,
    }

    #[test]
    fn one_entry_is_a_list_and_a_quoted_number_a_number() {
        let shop: Shop = read_yaml("name: x\ndays: sat\ndoors: \"2\"\n").unwrap();
        assert_eq!((shop.days, shop.doors), (vec!["sat".to_owned()], 2));
        assert_eq!(
            read_yaml::<Shop>("{name: x, days: [sat, 7]}").unwrap().days,
            ["sat", "7"]
        );
        assert!(
            read_yaml::<Shop>("name: x\ndays:\n")
                .unwrap()
                .days
                .is_empty()
        );
    }

    #[test]
    fn errors_use_the_files_own_terms() {
        let check = |text: &str, expect: &str| {
            assert_eq!(read_yaml::<Shop>(text).unwrap_err(), expect, "{text}");
        };
        check(
            "days: sat\nname:\n",
            "line 2: `name` is empty; fill it in, or remove the line",
        );
        check("days: sat\n", "line 1: `name` is missing; add it");
        check(
            "name: x\ndoor: 2\n",
            "line 2: there is no field `door` here; did you mean `doors`?",
        );
        check(
            "name: x\nroof: 2\n",
            "line 2: there is no field `roof` here; known are name, days, doors, shelves",
        );
        check(
            "name: x\ndoors: two # or so\n",
            "line 2: `doors` can't be two; write a whole number that makes sense there",
        );
        check(
            "{name: x, doors: 300}",
            "line 1: `doors` can't be 300; write a whole number that makes sense there",
        );
        check(
            "name: x\nshelves: 5\n",
            "line 2: `shelves` must be a list; begin each entry with a dash",
        );
        check(
            "name: x\ndays: 1.5\n",
            "line 2: `days` can't be 1.5; the pages in docs/ show how it is written",
        );
        check(
            "name: [x]\n",
            "line 1: `name` must be one text; write it without brackets",
        );
        check(
            "name: x\nname: y\n",
            "line 2: `name` is there twice; keep one of them",
        );
        check(
            "- x\n",
            "line 1: this must have fields of its own; write them as in `name: value`",
        );
        check(
            "# nothing\n",
            "it is empty; write something into it, or leave it out",
        );
        let said = read_yaml::<Shop>("name: x\n\tdoors: 2\n").unwrap_err();
        assert!(
            said.contains(": this is not YAML: ") && said.contains("tab"),
            "{said}"
        );
    }
}
