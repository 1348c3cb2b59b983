//! Lenient forms of values in YAML.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeOwned, Deserializer, Error as _, IntoDeserializer, MapAccess, SeqAccess, Visitor,
};
use windlass_input::limits::HAND_WRITTEN;

/// Parses a YAML file. The error gives the line, the field and, after the last semicolon, a
/// suggestion.
pub fn read_yaml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    Ok(HAND_WRITTEN.yaml(text)?)
}

/// Reads a list, or one entry without its dash.
pub fn one_or_many<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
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
pub fn number<'de, D, T>(from: D, parse: fn(&str) -> Result<T, String>) -> Result<T, D::Error>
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
    }

    #[test]
    fn one_entry_is_a_list_and_a_quoted_number_a_number() {
        let shop: Shop = read_yaml("name: x\ndays: sat\ndoors: \"2\"\n").unwrap();
        assert_eq!((shop.days, shop.doors), (vec!["sat".to_owned()], 2));
        assert_eq!(read_yaml::<Shop>("{name: x, days: [sat, 7]}").unwrap().days, ["sat", "7"]);
        assert!(read_yaml::<Shop>("name: x\ndays:\n").unwrap().days.is_empty());
    }

    #[test]
    fn an_entry_of_another_kind_is_named() {
        assert_eq!(
            read_yaml::<Shop>("name: x\ndays: 1.5\n").unwrap_err(),
            "line 2: `days` can't be 1.5; the pages in docs/ show how it is written"
        );
    }
}
