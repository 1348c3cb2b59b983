//! How products follow an update, and which image a catalog has at a release. `products.yaml` and
//! the user's file have the same format.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use semver::Version;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use windlass_common::card::Spread;
use windlass_common::parse::{one_or_many, read_yaml};
use windlass_common::rbac::{Permission, on};
use windlass_common::release::{ENGINES, EngineRelease, Minor};

use crate::MULTICLUSTER_ENGINE;
use crate::objects::{HeldSetting, ObjectRule};
use crate::range::holds;

/// A unit test reads the file.
static SHIPPED: LazyLock<Rules> = LazyLock::new(|| {
    let mut rules =
        Rules::from_yaml(include_str!("products.yaml")).expect("products.yaml is valid");
    for (package, rule) in &mut rules.operators {
        rule.channel = listed_channels(package).map(ByRelease::Each).or(rule.channel.take());
    }
    rules
});

/// The channels of a product whose versions can't be derived from the release.
fn listed_channels(package: &str) -> Option<BTreeMap<Minor, String>> {
    let channel = |row: &EngineRelease| match package {
        MULTICLUSTER_ENGINE => Some((row.openshift, format!("stable-{}", row.engine))),
        "advanced-cluster-management" => Some((row.openshift, format!("release-{}", row.hub))),
        _ => None,
    };
    ENGINES.iter().map(channel).collect()
}

/// How long an edge takes if no rule says.
const EDGE_MINUTES: u16 = 3;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rules {
    /// The rules, by package.
    pub(crate) operators: BTreeMap<String, Rule>,
    /// The images, by `NAME` or `NAMESPACE/NAME`.
    pub(crate) catalogs: BTreeMap<String, ByRelease>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rule {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub package: String,
    /// The operator's title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether it takes nothing from the shipped rule of its package.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    replace: bool,
    /// Whether the run must not update it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leave: bool,
    /// A map by release, or a text with `{release}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) channel: Option<ByRelease>,
    /// Like `channel`, with a range such as `1.4.x`.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "ranges")]
    pub(crate) version: Option<ByRelease>,
    /// When it is updated even if no hop requires it: `before`, `between` or `after` the hops. The
    /// default is the last two.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) moves: Option<Vec<SlotKind>>,
    /// The packages whose subscriptions the product manages itself.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub(crate) manages: Vec<String>,
    /// A `version` that needs a manual update, and `why`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) by_hand: Option<ManualStep>,
    /// A field that has another value while operators are updated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<HeldSetting>,
    /// What must hold before the pools are paused.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub before: Vec<ObjectRule>,
    /// What must hold after each of its updates.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub ready: Vec<ObjectRule>,
    /// What an update restarts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarts: Option<String>,
    /// Whether its update may drain nodes once their pool is done. `before` holds again after that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drains: bool,
    /// How long one of its updates usually takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minutes: Option<u16>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SlotKind {
    Before,
    Between,
    After,
}

/// A version that only a person can take the operator to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ManualStep {
    pub(crate) version: Version,
    pub(crate) why: String,
}

/// One text in which `{release}` stands for the minor release, or a text for each release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum ByRelease {
    Pattern(String),
    Each(BTreeMap<Minor, String>),
}

impl Rules {
    pub fn from_yaml(text: &str) -> Result<Self, String> {
        read_yaml(text)
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The shipped rule of a package, with the fields that these rules give.
    pub fn of(&self, package: &str) -> Rule {
        fn or<T>(own: Vec<T>, shipped: Vec<T>) -> Vec<T> {
            if own.is_empty() { shipped } else { own }
        }
        let own = self.operators.get(package).cloned().unwrap_or_default();
        let shipped = SHIPPED.operators.get(package).filter(|_| !own.replace);
        let shipped = shipped.cloned().unwrap_or_default();
        Rule {
            package: package.to_owned(),
            name: own.name.or(shipped.name),
            channel: own.channel.or(shipped.channel),
            version: own.version.or(shipped.version),
            moves: own.moves.or(shipped.moves),
            manages: or(own.manages, shipped.manages),
            by_hand: own.by_hand.or(shipped.by_hand),
            hold: own.hold.or(shipped.hold),
            before: or(own.before, shipped.before),
            ready: or(own.ready, shipped.ready),
            restarts: own.restarts.or(shipped.restarts),
            drains: own.drains || shipped.drains,
            minutes: own.minutes.or(shipped.minutes),
            ..own
        }
    }
}

impl Rule {
    pub fn title(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.package)
    }

    pub fn edge_time(&self) -> Spread {
        let seconds = u64::from(self.minutes.unwrap_or(EDGE_MINUTES)) * 60;
        Spread { p50_seconds: seconds, p90_seconds: seconds * 2 }
    }

    pub(crate) fn channel_at(&self, release: Minor) -> Option<String> {
        self.channel.as_ref()?.at(release)
    }

    /// Whether the product needs a certain channel, and neither windlass nor the user knows which.
    pub(crate) fn lacks_channel_at(&self, release: Minor) -> bool {
        let ends_before = |all: BTreeMap<Minor, String>| all.keys().all(|it| *it < release);
        self.channel_at(release).is_none()
            && listed_channels(&self.package).is_some_and(ends_before)
    }

    pub(crate) fn range_at(&self, release: Minor) -> Option<String> {
        self.version.as_ref()?.at(release)
    }
}

impl ByRelease {
    pub(crate) fn at(&self, release: Minor) -> Option<String> {
        let text = match self {
            Self::Pattern(text) => text,
            Self::Each(texts) => texts.get(&release)?,
        };
        Some(text.replace("{release}", &release.to_string()))
    }

    /// Each of its texts, filled in for some release.
    fn samples(&self) -> Vec<String> {
        match self {
            Self::Pattern(_) => Vec::from_iter(self.at(Minor::new(4, 18))),
            Self::Each(texts) => texts.keys().filter_map(|it| self.at(*it)).collect(),
        }
    }

    fn checked<E: Error>(self) -> Result<Self, E> {
        let is_wrong = |text: &String| text.trim().is_empty() || text.contains(['{', '}']);
        match self.samples().into_iter().find(is_wrong) {
            Some(text) => Err(E::custom(format!(
                "{text:?} can't be used; write a text whose only placeholder is {{release}}"
            ))),
            None => Ok(self),
        }
    }
}

fn ranges<'de, D: Deserializer<'de>>(from: D) -> Result<Option<ByRelease>, D::Error> {
    let ranges = ByRelease::deserialize(from)?;
    let is_wrong = |range: &String| holds(range, &Version::new(0, 0, 0)).is_none();
    match ranges.samples().into_iter().find(is_wrong) {
        Some(range) => Err(D::Error::custom(format!(
            "{range:?} is not a version range; write it as 1.4.x or \">=1.4.2 <2\""
        ))),
        None => Ok(Some(ranges)),
    }
}

impl<'de> Deserialize<'de> for ByRelease {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(TextOrMap)
    }
}

struct TextOrMap;

impl<'de> Visitor<'de> for TextOrMap {
    type Value = ByRelease;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, or one for each release")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<ByRelease, E> {
        ByRelease::Pattern(text.to_owned()).checked()
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<ByRelease, E> {
        Err(E::custom("YAML reads this as a number; put it in quotes"))
    }

    fn visit_map<A: MapAccess<'de>>(self, texts: A) -> Result<ByRelease, A::Error> {
        ByRelease::Each(BTreeMap::deserialize(MapAccessDeserializer::new(texts))?).checked()
    }
}

fn permission(verb: &'static str, api_version: &'static str, resource: &'static str) -> Permission {
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    on(verb, group, resource)
}

/// For the shipped rules. The user's may need more.
pub fn rule_permissions() -> Vec<Permission> {
    let rules = SHIPPED.operators.values();
    let objects = rules.flat_map(|rule| rule.before.iter().chain(&rule.ready));
    objects.map(|it| permission("list", &it.api_version, &it.resource)).collect()
}

pub(crate) fn shipped_holds() -> impl Iterator<Item = &'static HeldSetting> {
    SHIPPED.operators.values().filter_map(|it| it.hold.as_ref())
}

/// For the settings that the shipped rules hold.
pub fn hold_permissions() -> Vec<Permission> {
    shipped_holds()
        .flat_map(|it| {
            ["list", "patch"].map(|verb| permission(verb, &it.api_version, &it.resource))
        })
        .collect()
}
