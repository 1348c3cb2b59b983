//! Registry settings that the machine-config controller rejects. It then keeps the old
//! `registries.conf`, and says so only in its log. After the next hop it renders no pool.
//!
//! upstream: registry-settings-rejected

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde_json::Value;
use windlass_cluster::views::{ApiResource, ClusterVersion, MirrorRule, View as _};
use windlass_cluster::{CallError, Cluster};
use windlass_common::rbac::{CONFIG, Permission, on};
use windlass_common::release::Minor;

use super::restrictions::{TAG_SETS, image_config};
use super::rules::MirrorRules;

pub const READ_IMAGE_POLICIES: [Permission; 2] =
    [on("list", CONFIG, POLICIES[0].1), on("list", CONFIG, POLICIES[1].1)];

const POLICIES: [(&str, &str); 2] =
    [("ClusterImagePolicy", "clusterimagepolicies"), ("ImagePolicy", "imagepolicies")];

/// The first release that checks the form of names in mirror rules, and takes a wildcard source.
const STRICT_SINCE: Minor = Minor::new(4, 16);

const IMAGE_CONFIG: &str = "image.config/cluster";
const ALLOWED: &str = "allowedRegistries";
const BLOCKED: &str = "blockedRegistries";

/// Each rule and scope comes with the kind and name of its object.
#[derive(Clone, Debug, Default)]
pub struct RegistrySettings {
    by_digest: Vec<(String, MirrorRule)>,
    by_tag: Vec<(String, MirrorRule)>,
    /// The scopes of image policies. They matter only beside allowed or blocked registries.
    signed: Vec<(String, String)>,
    /// `spec.registrySources` of the image configuration.
    sources: Value,
}

impl RegistrySettings {
    pub async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        let mut found = Self {
            sources: image_config(cluster).await?["spec"]["registrySources"].clone(),
            ..Self::default()
        };
        let rules = MirrorRules::read(cluster).await?;
        for set in rules.sets {
            let object = format!("ImageDigestMirrorSet {}", set.name());
            found.by_digest.extend(of_object(object, set.spec.image_digest_mirrors));
        }
        for policy in rules.policies {
            let object = format!("ImageContentSourcePolicy {}", policy.name());
            found.by_digest.extend(of_object(object, policy.spec.repository_digest_mirrors));
        }
        for set in cluster.list_untyped(TAG_SETS, None).await? {
            let object = format!("ImageTagMirrorSet {}", set.name());
            let rules = set.spec["imageTagMirrors"].as_array().into_iter().flatten();
            found.by_tag.extend(of_object(object, rules.flat_map(MirrorRule::deserialize)));
        }
        if found.scopes(ALLOWED).is_empty() && found.scopes(BLOCKED).is_empty() {
            return Ok(found);
        }
        for (kind, plural) in POLICIES {
            let served = ApiResource { api_version: "config.openshift.io/v1", plural };
            for policy in cluster.list_untyped(served, None).await? {
                let scopes = texts(&policy.spec["scopes"]).into_iter().map(str::to_owned);
                found.signed.extend(of_object(format!("{kind} {}", policy.name()), scopes));
            }
        }
        Ok(found)
    }

    /// For the steps of a run. Its preflight has said "not checked" if the login may not read them.
    pub async fn read_if_allowed(cluster: &Cluster) -> Result<Self, CallError> {
        match Box::pin(Self::read(cluster)).await {
            Err(error) if error.is_forbidden() => Ok(Self::default()),
            read => read,
        }
    }

    /// What the controller rejects now, or will at `target`.
    pub fn rejected(&self, version: &ClusterVersion, target: Option<Minor>) -> Vec<String> {
        let release = &version.status.desired;
        let here = release.version.parse().ok().map(|it| Minor::of(&it));
        let payload = release.image.split('@').next().unwrap_or_default();
        let causes = [
            self.contradictions(),
            self.malformed(here, target.max(here)),
            self.conflicting_lists(payload),
        ];
        let line =
            |cause| format!("the machine-config controller rejects the registry settings: {cause}");
        causes.into_iter().flatten().map(line).collect()
    }

    fn scopes(&self, list: &str) -> Vec<&str> {
        texts(&self.sources[list])
    }

    fn contradictions(&self) -> Vec<String> {
        let mut found = Vec::new();
        let mut first = BTreeMap::new();
        for (object, rule) in self.by_digest.iter().chain(&self.by_tag) {
            let source = &rule.source;
            let is_closed = rule.mirror_source_policy == "NeverContactSource";
            let (other, was_closed) = *first.entry(source).or_insert((object, is_closed));
            if was_closed != is_closed {
                found.push(format!(
                    "{other} and {object} differ in the mirrorSourcePolicy of {source}"
                ));
            }
            if is_closed && rule.mirrors.contains(source) {
                found.push(format!(
                    "{object} has NeverContactSource for {source}, which is its own mirror"
                ));
            }
        }
        found
    }

    fn malformed(&self, here: Option<Minor>, last: Option<Minor>) -> Vec<String> {
        let is_strict = |minor: Option<Minor>| minor >= Some(STRICT_SINCE);
        let mut found = Vec::new();
        for (object, rule) in self.by_digest.iter().chain(&self.by_tag) {
            let domain = rule.source.strip_prefix("*.");
            let is_wildcard = is_strict(here) && domain.is_some_and(is_host);
            let source = (!is_wildcard).then_some(&rule.source);
            for name in source.into_iter().chain(&rule.mirrors) {
                if name.is_empty() || name.contains('*') {
                    found.push(format!("{object} has the invalid name {name:?}"));
                } else if is_strict(last) && !is_location(name) {
                    found.push(format!(
                        "{object} has {name:?}, but from {STRICT_SINCE} a name must be HOST[:PORT][/path]"
                    ));
                }
            }
        }
        for list in ["insecureRegistries", BLOCKED, ALLOWED] {
            for scope in self.scopes(list).into_iter().filter(|it| !is_scope(it)) {
                found.push(format!("{list} of {IMAGE_CONFIG} has the invalid entry {scope:?}"));
            }
        }
        found
    }

    /// The controller first changes both lists, so that the release stays available.
    fn conflicting_lists(&self, payload: &str) -> Vec<String> {
        let mut allowed = self.scopes(ALLOWED);
        let mut blocked = self.scopes(BLOCKED);
        let is_mirrored = self.by_digest.iter().any(|(_, rule)| {
            is_within(payload, &rule.source)
                && rule.mirrors.iter().any(|mirror| !is_in_any(mirror, &blocked))
        });
        if is_mirrored {
            let covering = blocked.iter().filter(|it| is_within(payload, it));
            allowed.extend(covering.map(|_| payload));
            blocked.retain(|it| *it != payload);
        } else {
            blocked.retain(|it| !is_within(payload, it));
        }
        let mut found = Vec::new();
        if !blocked.is_empty() && !allowed.is_empty() && allowed != [payload] {
            found.push(if self.scopes(ALLOWED).is_empty() {
                format!("several {BLOCKED} of {IMAGE_CONFIG} cover {payload}")
            } else {
                format!("{IMAGE_CONFIG} has both {ALLOWED} and {BLOCKED}")
            });
        }
        for (object, scope) in &self.signed {
            if is_in_any(scope, &blocked) || !allowed.is_empty() && !is_in_any(scope, &allowed) {
                found.push(format!(
                    "{object} has the scope {scope}, which {IMAGE_CONFIG} does not allow"
                ));
            }
        }
        found
    }
}

fn of_object<T>(object: String, items: impl IntoIterator<Item = T>) -> Vec<(String, T)> {
    std::iter::repeat(object).zip(items).collect()
}

fn texts(list: &Value) -> Vec<&str> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).collect()
}

fn is_in_any(name: &str, scopes: &[&str]) -> bool {
    scopes.iter().any(|scope| is_within(name, scope))
}

/// `name` may itself be a host or a wildcard, and so no repository.
fn is_within(name: &str, scope: &str) -> bool {
    let host = name.split(['/', ':']).next().unwrap_or_default();
    match scope.strip_prefix('*') {
        Some(domain) => host.ends_with(domain),
        None => {
            name.strip_prefix(scope).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        }
    }
}

fn is_scope(scope: &str) -> bool {
    match scope.strip_prefix("*.") {
        Some(domain) => !domain.contains(['/', '@', ':', '*']),
        None => !scope.is_empty() && !scope.contains('*'),
    }
}

fn is_location(name: &str) -> bool {
    let mut parts = name.split('/');
    let address = parts.next().unwrap_or_default();
    let (host, port) = address.split_once(':').unwrap_or((address, "443"));
    is_host(host)
        && port.parse::<u32>().is_ok()
        && parts
            .all(|part| is_joined(part, &[".", "_", "__"]) && !part.contains(char::is_uppercase))
}

fn is_host(host: &str) -> bool {
    is_joined(host, &["."])
}

/// Whether it is letters and digits, joined by dashes or by one of `separators`.
fn is_joined(text: &str, separators: &[&str]) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric();
    let is_separator = |gap: &str| separators.contains(&gap) || gap.chars().all(|c| c == '-');
    text.starts_with(is_plain) && text.ends_with(is_plain) && text.split(is_plain).all(is_separator)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PAYLOAD: &str = "q.example.com/dev/release";

    fn rule(object: &str, source: &str, mirror: &str, policy: &str) -> Vec<(String, MirrorRule)> {
        let rule = json!({"source": source, "mirrors": [mirror], "mirrorSourcePolicy": policy});
        vec![(object.to_owned(), serde_json::from_value(rule).unwrap())]
    }

    #[test]
    fn the_rules_of_one_source_must_agree() {
        let check = |mirror, policy, expect: &[&str]| {
            let settings = RegistrySettings {
                by_digest: rule("one", "a.test", "m.test", ""),
                by_tag: rule("two", "a.test", mirror, policy),
                ..RegistrySettings::default()
            };
            assert_eq!(settings.contradictions(), expect);
        };
        let differ = "one and two differ in the mirrorSourcePolicy of a.test";
        let own = "two has NeverContactSource for a.test, which is its own mirror";
        check("a.test", "AllowContactingSource", &[]);
        check("m.test", "NeverContactSource", &[differ]);
        check("a.test", "NeverContactSource", &[differ, own]);
    }

    #[test]
    fn names_are_judged_by_each_release_on_the_path() {
        // The faults at 4.14, on the way from there to 4.16, and at 4.16.
        for (source, mirror, expect) in [
            ("a.test/ocp-v4.0-art__dev", "M-1.test:8443/a--b", [0, 0, 0]),
            ("*.a.test", "m.test", [1, 1, 0]),
            ("", "*.m.test", [2, 2, 2]),
            ("a.test/b:v1", "https://m.test", [0, 2, 2]),
            ("a.test/B", "m.test/", [0, 2, 2]),
        ] {
            let settings = RegistrySettings {
                by_digest: rule("one", source, mirror, ""),
                ..RegistrySettings::default()
            };
            let found = [(14, 14), (14, 16), (16, 16)].map(|(here, last)| {
                settings.malformed(Some(Minor::new(4, here)), Some(Minor::new(4, last))).len()
            });
            assert_eq!(found, expect, "{source} {mirror}");
        }
    }

    #[test]
    fn the_lists_of_registries_must_fit_each_other_and_the_image_policies() {
        let mut version = ClusterVersion::default();
        version.status.desired.image = format!("{PAYLOAD}@sha256:1");
        for (sources, signed, expect) in [
            (json!({ALLOWED: ["*.a.test"]}), Some("b.a.test/c"), None),
            (json!({BLOCKED: ["q.example.com", "a.test"]}), None, None),
            (json!({ALLOWED: ["a.test"], BLOCKED: [PAYLOAD]}), None, None),
            (json!({ALLOWED: ["a.test"], BLOCKED: ["b.test"]}), None, Some("has both")),
            (json!({BLOCKED: ["q.example.com", PAYLOAD]}), None, Some("several")),
            (json!({"insecureRegistries": ["*.a.test:5000"]}), None, Some("invalid entry")),
            (json!({ALLOWED: ["a.test"]}), Some("b.test"), Some("scope b.test")),
            (json!({BLOCKED: ["a.test"]}), Some("a.test/b"), Some("scope a.test/b")),
        ] {
            let settings = RegistrySettings {
                by_digest: rule("one", PAYLOAD, "m.test/release", ""),
                by_tag: Vec::new(),
                signed: of_object("policy".to_owned(), signed.map(str::to_owned)),
                sources,
            };
            let found = settings.rejected(&version, None);
            assert_eq!(found.len(), usize::from(expect.is_some()), "{settings:?}");
            assert!(found.concat().contains(expect.unwrap_or_default()), "{found:?}");
        }
    }
}
