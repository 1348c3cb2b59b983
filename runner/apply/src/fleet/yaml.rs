//! YAML as text with line numbers. Values stay as they were typed: `4.20` is not the number 4.2.

use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;
use windlass_input::limits::HAND_WRITTEN;
use windlass_runner::Failure;

use super::keys::FileKey;

/// How much of its key each item of a list keeps for messages.
const LONGEST_KEY: usize = 64;

/// A line of a file.
#[derive(Clone, Debug)]
pub struct FilePlace {
    file: Rc<Path>,
    line: u64,
}

impl FilePlace {
    pub fn refuse(&self, fault: impl Into<String>, next: impl Into<String>) -> Failure {
        self.locate(&Failure::usage(fault, next))
    }

    pub(crate) fn locate(&self, failure: &Failure) -> Failure {
        let file = self.file.display();
        Failure {
            message: format!("{file} line {}: {}", self.line, failure.message),
            ..failure.clone()
        }
    }

    /// Resolves a path that the file names.
    pub fn beside(&self, path: &str) -> PathBuf {
        if let Some((rest, home)) = path.strip_prefix("~/").zip(std::env::home_dir()) {
            return home.join(rest);
        }
        let folder = self.file.parent().unwrap_or(Path::new(""));
        // `../ops` must give the same plan as `ops`. Otherwise links stay: a checkout may be one.
        let goes_up = folder.components().any(|part| part == Component::ParentDir);
        let real = goes_up.then(|| folder.canonicalize().ok()).flatten();
        real.as_deref().unwrap_or(folder).join(path)
    }
}

/// Whether a text is valid YAML without any key that marks a maintenance file.
pub fn is_other_yaml(path: &Path, text: &str) -> bool {
    const MARKS: [&str; 3] = ["workflow", "options", "clusters"];
    let is_ours = |entry: &YamlNode| MARKS.contains(&entry.key.as_str());
    YamlNode::parse(path, text)
        .is_ok_and(|root| !root.entries().is_ok_and(|entries| entries.iter().any(is_ours)))
}

/// A value, with the key that it stands under.
#[derive(Clone, Debug)]
pub struct YamlNode {
    pub key: String,
    pub place: FilePlace,
    value: YamlValue,
}

#[derive(Clone, Debug)]
enum YamlValue {
    Empty,
    Text(String),
    List(Vec<YamlNode>),
    Map(Vec<YamlNode>),
}

impl YamlNode {
    pub fn parse(path: &Path, text: &str) -> Result<Self, Failure> {
        // Non-breaking spaces get pasted from web pages and email.
        let text = text.replace("\r\n", "\n").replace('\u{a0}', " ");
        let raw = HAND_WRITTEN
            .yaml::<Spanned<RawYaml>>(&text)
            .map_err(|error| Failure::input(path, &error))?;
        let place = FilePlace { file: path.into(), line: 1 };
        Ok(Self::of("the file".to_owned(), place, raw, &text))
    }

    fn of(key: String, place: FilePlace, raw: Spanned<RawYaml>, file: &str) -> Self {
        let at = |line| FilePlace { file: place.file.clone(), line };
        let value = match raw.value {
            RawYaml::Empty => YamlValue::Empty,
            RawYaml::Text(text) => YamlValue::Text(text),
            RawYaml::Typed(read) => {
                let typed = word_at(file, raw.defined.span().byte_offset());
                YamlValue::Text(typed.unwrap_or(read))
            }
            RawYaml::List(items) => {
                let node = |item: Spanned<RawYaml>| {
                    let key = key.chars().take(LONGEST_KEY).collect();
                    Self::of(key, at(item.referenced.line()), item, file)
                };
                YamlValue::List(items.into_iter().map(node).collect())
            }
            RawYaml::Map(entries) => {
                let node = |(key, value): (Spanned<String>, _)| {
                    Self::of(key.value, at(key.referenced.line()), value, file)
                };
                YamlValue::Map(entries.into_iter().map(node).collect())
            }
        };
        Self { key, place, value }
    }

    pub fn text(&self) -> Result<&str, Failure> {
        match &self.value {
            YamlValue::Text(text) if !text.trim().is_empty() => Ok(text.trim()),
            YamlValue::Text(_) | YamlValue::Empty => Err(self.wrong("has no value")),
            YamlValue::List(_) | YamlValue::Map(_) => Err(self.wrong("takes a single value")),
        }
    }

    /// Reads the value with `parse`. `example` shows a valid one.
    pub fn parsed<T>(
        &self,
        example: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, Failure> {
        let next = format!("write it as in: {}: {example}", self.key);
        parse(self.text()?).map_err(|fault| self.place.refuse(fault, next))
    }

    pub fn flag(&self) -> Result<bool, Failure> {
        self.parsed("true", |text| match text.to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(format!("{text:?} is neither true nor false")),
        })
    }

    /// A single value counts as a list of one.
    pub fn items(&self) -> Result<&[Self], Failure> {
        match &self.value {
            YamlValue::List(items) if !items.is_empty() => Ok(items),
            YamlValue::List(_) | YamlValue::Empty => Err(self.wrong("is empty")),
            YamlValue::Text(_) | YamlValue::Map(_) => Ok(std::slice::from_ref(self)),
        }
    }

    pub fn entries(&self) -> Result<&[Self], Failure> {
        match &self.value {
            YamlValue::Map(entries) => Ok(entries),
            YamlValue::Empty => Ok(&[]),
            YamlValue::Text(_) | YamlValue::List(_) => Err(self.wrong("takes `key: value` lines")),
        }
    }

    /// The entries under these keys, in their order. Any other key is refused.
    pub(super) fn fields<const N: usize>(
        &self,
        keys: &[FileKey; N],
    ) -> Result<[Option<&Self>; N], Failure> {
        let keys = keys.each_ref().map(|key| key.name);
        let entries = self.entries()?;
        if let Some(other) = entries.iter().find(|one| !keys.contains(&&*one.key)) {
            let fault = format!("there is no key {} in {}", other.key, self.key);
            return Err(other.place.refuse(fault, suggestion(&other.key, &keys)));
        }
        Ok(keys.map(|key| entries.iter().find(|entry| entry.key == key)))
    }

    pub fn wrong(&self, fault: &str) -> Failure {
        let fault = format!("{} {fault}", self.key);
        self.place.refuse(fault, "docs/reference/files.md describes the file")
    }
}

/// What to type instead of `word`.
pub fn suggestion(word: &str, known: &[&str]) -> String {
    correction(word, known).unwrap_or_else(|| match known.len() {
        ..=40 => format!("use one of: {}", known.join(", ")),
        _ => "correct the name".to_owned(),
    })
}

/// Asks about the known word that this one is a slip away from.
pub fn correction(word: &str, known: &[&str]) -> Option<String> {
    let plain = |text: &str| text.to_lowercase().replace(['-', '_'], "");
    let slips = |name: &str| strsim::damerau_levenshtein(&plain(word), &plain(name));
    let nearest = known.iter().min_by_key(|name| slips(name))?;
    (slips(nearest) * 3 <= word.len()).then(|| format!("did you mean {nearest}?"))
}

fn word_at(file: &str, offset: Option<u64>) -> Option<String> {
    let rest = file.get(usize::try_from(offset?).ok()?..)?.chars();
    let is_part = |c: &char| c.is_ascii_alphanumeric() || "+-._".contains(*c);
    Some(rest.take_while(is_part).collect::<String>()).filter(|word| !word.is_empty())
}

enum RawYaml {
    Empty,
    Text(String),
    /// A number or a truth value, as the parser understood it.
    Typed(String),
    List(Vec<Spanned<Self>>),
    Map(Vec<(Spanned<String>, Spanned<Self>)>),
}

impl<'de> Deserialize<'de> for RawYaml {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RawYamlVisitor)
    }
}

struct RawYamlVisitor;

impl<'de> Visitor<'de> for RawYamlVisitor {
    type Value = RawYaml;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text, a list or `key: value` lines")
    }

    fn visit_unit<E>(self) -> Result<RawYaml, E> {
        Ok(RawYaml::Empty)
    }

    fn visit_none<E>(self) -> Result<RawYaml, E> {
        Ok(RawYaml::Empty)
    }

    fn visit_bool<E>(self, value: bool) -> Result<RawYaml, E> {
        Ok(RawYaml::Typed(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<RawYaml, E> {
        Ok(RawYaml::Typed(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<RawYaml, E> {
        Ok(RawYaml::Typed(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<RawYaml, E> {
        Ok(RawYaml::Typed(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<RawYaml, E> {
        Ok(RawYaml::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<RawYaml, A::Error> {
        let items = std::iter::from_fn(|| seq.next_element().transpose());
        items.collect::<Result<_, _>>().map(RawYaml::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RawYaml, A::Error> {
        let entries = std::iter::from_fn(|| map.next_entry().transpose());
        entries.collect::<Result<_, _>>().map(RawYaml::Map)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::FleetFile;

    #[test]
    fn only_valid_yaml_without_a_key_of_a_maintenance_is_ignored() {
        for (text, is_other) in [
            ("workflow: eus-update", false),
            ("options: {to: '4.18'}", false),
            ("clusters: [east]", false),
            ("windows: [", false),
            ("windows: []", true),
            ("- workflow: eus-update", true),
        ] {
            assert_eq!(is_other_yaml(Path::new("a.yaml"), text), is_other, "{text}");
        }
    }

    #[test]
    fn a_file_that_says_procedure_gets_its_error() {
        let (path, text) = (Path::new("a.yaml"), "procedure: eus-update\nclusters: [a]\n");
        assert!(!is_other_yaml(path, text));
        let failure = FleetFile::parse(path, text, None).err().unwrap();
        let fault = "a.yaml line 1: there is no key procedure in the file";
        assert_eq!(failure.message, fault);
        assert!(failure.next.contains("workflow"), "{}", failure.next);
    }
}
