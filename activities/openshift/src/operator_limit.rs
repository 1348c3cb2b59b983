//! `olm.maxOpenShiftVersion`: the last release that an operator supports.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use windlass_cluster::views::{InstalledOperator, View as _};
use windlass_common::release::Minor;

pub const PROPERTY: &str = "olm.maxOpenShiftVersion";

/// The properties that OLM evaluates, written at installation.
const KEPT: &str = "operatorframework.io/properties";
/// The author's properties: the source of the above, and the only ones for operators not installed
/// from a catalog.
pub const WRITTEN: &str = "olm.properties";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    #[default]
    None,
    Unknown,
    UpTo(Minor),
    /// OLM refuses every minor update.
    Invalid(String),
}

/// The value may be a string or a number, and `4.20` must not become 4.2.
#[derive(Deserialize)]
struct Property<'a> {
    #[serde(rename = "type", borrow)]
    kind: Cow<'a, str>,
    #[serde(borrow)]
    value: &'a RawValue,
}

#[derive(Deserialize)]
struct Properties<'a> {
    #[serde(default, borrow)]
    properties: Vec<Property<'a>>,
}

impl Limit {
    pub fn of(operator: &InstalledOperator) -> Self {
        Self::written_on(operator).map_or(Self::None, |text| Self::parse(&text))
    }

    /// The limit as its author wrote it.
    pub fn written_on(operator: &InstalledOperator) -> Option<String> {
        let kept = operator.annotation(KEPT);
        let kept = kept.and_then(|text| serde_json::from_str::<Properties<'_>>(text).ok());
        kept.and_then(|kept| among(&kept.properties))
            .or_else(|| Self::written_in(operator.annotation(WRITTEN)?))
    }

    /// The limit in the annotation [`WRITTEN`].
    pub fn written_in(annotation: &str) -> Option<String> {
        among(&serde_json::from_str::<Vec<Property<'_>>>(annotation).ok()?)
    }

    /// OLM takes `4.17`, `v4.17` and `4.17.0`, but no other patch release.
    pub fn parse(text: &str) -> Self {
        let text = text.trim_matches('"');
        let plain = text.trim().trim_start_matches('v');
        let minor = match plain.split('.').collect::<Vec<_>>()[..] {
            [major] => format!("{major}.0").parse().ok(),
            [major, minor] | [major, minor, "0"] => format!("{major}.{minor}").parse().ok(),
            _ => None,
        };
        minor.map_or_else(|| Self::Invalid(text.to_owned()), Self::UpTo)
    }

    /// Whether it is known to keep the cluster from going to this release.
    pub fn blocks(&self, release: Minor) -> bool {
        match self {
            Self::None | Self::Unknown => false,
            Self::UpTo(last) => *last < release,
            Self::Invalid(_) => true,
        }
    }

    pub fn is_none(&self) -> bool {
        *self == Self::None
    }
}

fn among(properties: &[Property<'_>]) -> Option<String> {
    let limit = properties.iter().find(|it| it.kind == PROPERTY)?;
    Some(limit.value.get().trim_matches('"').to_owned())
}

/// Follows the name of a version.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("has no limit"),
            Self::Unknown => f.write_str("has an unknown limit"),
            Self::UpTo(last) => write!(f, "supports up to {last}"),
            Self::Invalid(text) => write!(f, "has the invalid {PROPERTY} {text:?}"),
        }
    }
}
