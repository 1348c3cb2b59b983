//! The field that a workflow drives, such as a cluster's release.

use std::net::IpAddr;

use crate::release::Release;

/// A value of the driven field. Git may name a release by either part, so one match is enough.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldValue {
    pub name: String,
    digest: String,
}

impl FieldValue {
    pub fn named(name: &str) -> Self {
        Self::release(name, name)
    }

    /// Without a version, the image's tag or the image names it.
    pub fn release(version: &str, image: &str) -> Self {
        let tag = image.rsplit_once(':').and_then(|it| it.1.rsplit_once('-'));
        let name = match (version, tag) {
            ("", Some((version, _architecture))) => version,
            ("", None) => image,
            (version, _) => version,
        };
        Self { name: name.to_owned(), digest: Release::unnamed(image).digest().to_owned() }
    }

    pub fn members(mut addresses: Vec<IpAddr>) -> Self {
        addresses.sort();
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        Self::named(&addresses.join(","))
    }

    pub fn has_member(&self, address: IpAddr) -> bool {
        self.name.split(',').any(|it| it.parse() == Ok(address))
    }

    pub fn matches(&self, other: &Self) -> bool {
        self.name == other.name || (!self.digest.is_empty() && self.digest == other.digest)
    }
}

impl From<Release> for FieldValue {
    fn from(release: Release) -> Self {
        Self::release(&release.title(), &release.image)
    }
}

/// What a step has read of the driven field.
pub struct FieldReading {
    /// The field has one of these.
    pub values: Vec<FieldValue>,
    /// Whether the reading counts only as a run's first. A run repeats its checks, and a repeat must
    /// not accept what someone else has done meanwhile.
    pub is_first_only: bool,
    /// The namespace of the field's object, if only the step can tell.
    pub namespace: Option<String>,
}

impl FieldReading {
    /// What the check at a run's start has found.
    pub fn first(values: impl IntoIterator<Item = FieldValue>) -> Self {
        Self { is_first_only: true, ..Self::latest(values) }
    }

    /// What the run goes on from, whatever it has expected before.
    pub fn latest(values: impl IntoIterator<Item = FieldValue>) -> Self {
        Self { values: values.into_iter().collect(), is_first_only: false, namespace: None }
    }
}
