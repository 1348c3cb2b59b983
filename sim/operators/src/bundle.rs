//! What a catalog consists of: packages, channels and bundles.

use semver::{Version, VersionReq};
use serde_json::{Value, json};
use windlass_sim_common::world::graph::parse;
use windlass_sim_common::world::json::put;
use windlass_sim_common::world::shape::OlmTrouble;

/// The only package whose CSVs have another name.
pub(crate) const VIRTUALIZATION: &str = "kubevirt-hyperconverged";

#[derive(Clone, Debug)]
pub(crate) struct Package {
    pub(crate) name: &'static str,
    /// The last is the default.
    pub(crate) channels: Vec<Channel>,
}

#[derive(Clone, Debug)]
pub(crate) struct Channel {
    pub(crate) name: String,
    /// The last is the head.
    pub(crate) entries: Vec<Bundle>,
}

/// One version of an operator, with the edges that lead to it.
#[derive(Clone, Debug)]
pub(crate) struct Bundle {
    pub(crate) package: &'static str,
    pub(crate) name: String,
    pub(crate) version: Version,
    pub(crate) replaces: Option<String>,
    pub(crate) skip_range: Option<String>,
    /// `olm.maxOpenShiftVersion`.
    pub(crate) limit: Option<String>,
    /// How its installation fails.
    pub(crate) flaw: Option<OlmTrouble>,
}

impl Package {
    pub(crate) fn default_channel(&self) -> &str {
        self.channels.last().map_or("", |channel| &channel.name)
    }

    pub(crate) fn bundles(&self) -> impl Iterator<Item = &Bundle> {
        self.channels.iter().flat_map(|channel| &channel.entries)
    }
}

impl Channel {
    /// A channel in which each entry replaces the one before it.
    pub(crate) fn chain(name: &str, bundles: impl IntoIterator<Item = Bundle>) -> Self {
        let mut entries: Vec<Bundle> = vec![];
        for mut bundle in bundles {
            if let Some(previous) = entries.last() {
                bundle.replaces = Some(previous.name.clone());
            }
            entries.push(bundle);
        }
        Self { name: name.to_owned(), entries }
    }

    /// The entry nearest to the head that has an edge from the installed CSV.
    pub(crate) fn successor(&self, name: &str, version: &Version) -> Option<&Bundle> {
        self.entries.iter().rfind(|one| one.follows(name, version))
    }
}

impl Bundle {
    pub(crate) fn new(package: &'static str, version: &str) -> Self {
        let suffix = if package == VIRTUALIZATION { "-operator" } else { "" };
        Self {
            package,
            name: format!("{package}{suffix}.v{version}"),
            version: parse(version),
            replaces: None,
            skip_range: None,
            limit: None,
            flaw: None,
        }
    }

    /// Adds an edge from every version since this one.
    pub(crate) fn skipping(mut self, since: &str) -> Self {
        self.skip_range = Some(format!(">={since} <{}", self.version));
        self
    }

    /// Whether an edge leads here from that CSV.
    pub(crate) fn follows(&self, name: &str, version: &Version) -> bool {
        self.replaces.as_deref() == Some(name)
            || self.skip_range.as_deref().is_some_and(|range| in_range(range, version))
    }

    pub(crate) fn image(&self) -> String {
        let digest = blake3::hash(self.name.as_bytes()).to_hex();
        format!("registry.example.com/harbour/{}-bundle@sha256:{digest}", self.package)
    }

    /// The properties that its author declares.
    fn declared(&self) -> Vec<Value> {
        let property = |max| json!({ "type": "olm.maxOpenShiftVersion", "value": max });
        self.limit.iter().map(property).collect()
    }

    pub(crate) fn properties(&self) -> Vec<Value> {
        let mut all = self.declared();
        all.push(json!({
            "type": "olm.package",
            "value": { "packageName": self.package, "version": self.version.to_string() },
        }));
        all
    }

    /// The annotations that its author wrote on the CSV.
    pub(crate) fn annotations(&self) -> Value {
        let mut all = json!({ "capabilities": "Seamless Upgrades" });
        put(&mut all, "olm.skipRange", json!(self.skip_range));
        if self.limit.is_some() {
            all["olm.properties"] = json!(json!(self.declared()).to_string());
        }
        all
    }
}

/// Whether a version is in a range such as `>=1.2.0 <2.0.0 || 3.1.4`. Nothing is in an invalid one.
pub(crate) fn in_range(range: &str, version: &Version) -> bool {
    range.split("||").any(|alternative| {
        let mut comparisons: Vec<String> = vec![];
        let words = alternative.split([' ', ',']);
        for word in words.filter(|word| !word.is_empty()) {
            match comparisons.last_mut() {
                Some(operator) if operator.ends_with(['<', '>', '=', '~', '^']) => {
                    operator.push_str(word);
                }
                // Here a bare version means itself, not its successors as in Cargo.
                _ if word.starts_with(|c: char| c.is_ascii_digit()) => {
                    comparisons.push(format!("={word}"));
                }
                _ => comparisons.push(word.to_owned()),
            }
        }
        VersionReq::parse(&comparisons.join(",")).is_ok_and(|wanted| wanted.matches(version))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_olm_writes_them() {
        for (range, expected) in [
            ("1.2.3", true),
            ("1.2.0", false),
            ("1.2.x", true),
            (">=1.0.0 <1.2.3", false),
            (">= 1.0.0, <= 1.2.3", true),
            ("0.9.0 || ~1.2", true),
            ("soon", false),
        ] {
            assert_eq!(in_range(range, &parse("1.2.3")), expected, "{range}");
        }
    }
}
