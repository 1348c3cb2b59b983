//! Where a cluster's nodes look for an image by digest. upstream: mirror-rules

use windlass_cluster::views::{ContentSourcePolicy, DigestMirrorSet, MirrorRule};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_common::rbac::{CONFIG, OPERATOR_GROUP, Permission, on};

use super::Repository;

pub const READ_RULES: &[Permission] = &[
    on("list", CONFIG, "imagedigestmirrorsets"),
    on("list", OPERATOR_GROUP, "imagecontentsourcepolicies"),
];

const VENDOR_HOST: &str = "quay.io";
const VENDOR_RELEASES: &str = "quay.io/openshift-release-dev";

#[derive(Clone, PartialEq, Debug, Default)]
pub struct MirrorRules {
    pub sets: Vec<DigestMirrorSet>,
    pub policies: Vec<ContentSourcePolicy>,
}

impl MirrorRules {
    pub async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        Ok(Self {
            sets: cluster.list_if_served(&Query::default()).await?,
            policies: cluster.list_if_served(&Query::default()).await?,
        })
    }

    pub fn of(rules: Vec<MirrorRule>) -> Self {
        let mut set = DigestMirrorSet::default();
        set.spec.image_digest_mirrors = rules;
        Self { sets: vec![set], policies: Vec::new() }
    }

    /// Those that have an effect.
    pub fn all(&self) -> impl Iterator<Item = &MirrorRule> {
        let new = self.sets.iter().flat_map(|it| &it.spec.image_digest_mirrors);
        let old = self.policies.iter().flat_map(|it| &it.spec.repository_digest_mirrors);
        new.chain(old).filter(|rule| has_effect(rule))
    }

    /// The repositories that are tried before this one, in order.
    pub fn mirrors(&self, repository: &Repository) -> Vec<Repository> {
        let mut found = Vec::new();
        for rule in self.matching(repository) {
            let rest = repository.after(&rule.source).unwrap_or_default();
            let names = rule.mirrors.iter().map(|mirror| format!("{mirror}{rest}"));
            for mirror in names.filter_map(|name| name.parse().ok()) {
                if !found.contains(&mirror) {
                    found.push(mirror);
                }
            }
        }
        found
    }

    /// Whether the repository itself is never tried.
    pub fn is_source_blocked(&self, repository: &Repository) -> bool {
        self.all().any(|rule| {
            rule.mirror_source_policy == "NeverContactSource" && repository.is_within(&rule.source)
        })
    }

    /// Whether this repository is on the host of some mirror. On the vendor's host, which is
    /// public, it must be in the same organization.
    pub fn is_in_mirror(&self, repository: &Repository) -> bool {
        let depth = 1 + usize::from(repository.host() == VENDOR_HOST);
        let owner = repository.as_str().split('/').take(depth);
        let mut mirrors = self.all().flat_map(|rule| &rule.mirrors);
        !repository.is_within(VENDOR_RELEASES)
            && mirrors.any(|mirror| mirror.split('/').take(depth).eq(owner.clone()))
    }

    /// The rule by tag whose source is longer than that of each rule by digest. Nodes then use none
    /// of [`Self::mirrors`].
    pub fn hidden_by<'a>(
        &self,
        by_tag: &'a [MirrorRule],
        repository: &Repository,
    ) -> Option<&'a MirrorRule> {
        let longest = self.matching(repository).first().map_or(0, |it| it.source.len());
        by_tag
            .iter()
            .filter(|rule| has_effect(rule) && repository.is_within(&rule.source))
            .filter(|rule| rule.source.len() > longest)
            .max_by_key(|rule| rule.source.len())
    }

    /// Only the rules with the longest matching source count.
    fn matching(&self, repository: &Repository) -> Vec<&MirrorRule> {
        let matches = self.all().filter(|rule| repository.is_within(&rule.source));
        let mut rules: Vec<&MirrorRule> = matches.collect();
        let longest = rules.iter().map(|rule| rule.source.len()).max();
        rules.retain(|rule| Some(rule.source.len()) == longest);
        rules
    }
}

/// A rule whose only mirror is its source has none.
fn has_effect(rule: &MirrorRule) -> bool {
    rule.mirrors.iter().any(|mirror| *mirror != rule.source)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_mirror_on_the_vendors_host_is_only_its_organization() {
        let rules = json!([{"source": "r.example.com/acm", "mirrors": [
            "quay.io/acme/acm", "quay.io/openshift-release-dev/acm", "m.example.com/acm",
        ]}]);
        let rules = MirrorRules::of(serde_json::from_value(rules).unwrap());
        let has = |name: &str| rules.is_in_mirror(&name.parse().unwrap());
        assert!(has("quay.io/acme/releases") && has("m.example.com/ocp/releases"));
        assert!(!has("quay.io/okd/release") && !has("quay.io/openshift-release-dev/ocp-release"));
    }

    #[test]
    fn the_longest_source_decides_and_its_mirrors_keep_the_rest_of_the_name() {
        let set = json!({"spec": {"imageDigestMirrors": [
            {"source": "q.example.com", "mirrors": ["m.example.com/all"]},
            {"source": "q.example.com/dev/release", "mirrors": ["m.example.com/a"],
             "mirrorSourcePolicy": "NeverContactSource"},
            {"source": "q.example.com/dev/art", "mirrors": ["q.example.com/dev/art"]},
            {"source": "*.example.org", "mirrors": ["m.example.com/org"]},
        ]}});
        let policy = json!({"spec": {"repositoryDigestMirrors": [
            {"source": "q.example.com/dev/release",
             "mirrors": ["m.example.com/a", "n.example.com:5000/b"]},
        ]}});
        let rules = MirrorRules {
            sets: vec![serde_json::from_value(set).unwrap()],
            policies: vec![serde_json::from_value(policy).unwrap()],
        };
        let check = |name: &str, expected: &[&str], is_blocked: bool| {
            let repository = name.parse().unwrap();
            let mirrors = rules.mirrors(&repository);
            let mirrors: Vec<&str> = mirrors.iter().map(Repository::as_str).collect();
            assert_eq!(mirrors, expected);
            assert_eq!(rules.is_source_blocked(&repository), is_blocked);
        };
        let both = ["m.example.com/a", "n.example.com:5000/b"];
        check("q.example.com/dev/release", &both, true);
        let nightly = ["m.example.com/all/dev/release-nightly"];
        check("q.example.com/dev/release-nightly", &nightly, false);
        check("q.example.com/dev/art", &["m.example.com/all/dev/art"], false);
        check("a.b.example.org/c", &["m.example.com/org/c"], false);
        check("example.org/c", &[], false);
    }
}
