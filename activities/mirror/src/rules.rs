//! Adds mirror rules to an object of our own. They stay when the run ends.

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{
    ApiResource, ClusterVersion, Conditions as _, ContentSourcePolicy, DigestMirrorSet,
    MachineConfigPool, MachineOsConfig, MirrorRule, View,
};
use windlass_cluster::{Cluster, Patch, PoolName, Query, RenderedConfig, retry_on_conflict};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::rbac::{
    CONFIG, LIST_OS_CONFIGS, LIST_POOLS, OPERATOR_GROUP, Permission, READ_VERSION, on,
};
use windlass_common::release::{Minor, present};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::estimate::ReadEstimates;
use windlass_openshift::pool::{AwaitPool, PoolState, rollout_limit, side_by_side};
use windlass_openshift::preflight::{CheckIds, OptionalRead, PlanFindings, shared};
use windlass_openshift::registry::{
    MirrorRules, READ_IMAGE_POLICIES, READ_RESTRICTIONS, READ_RULES, RegistrySettings, Repository,
    image_config, tag_rules,
};
use windlass_openshift::rendering::{FailedSettings, LIST_SETTINGS, WAITS_SINCE, obstacles};

use crate::{MIRROR_CHECKS, MirrorRegistry, MirroredRelease, PAUSED_POOLS};

/// The mapping would take precedence over a wider ImageTagMirrorSet.
pub(crate) const TAG_MIRRORS: &str = "tag-mirrors";

const NAME: &str = "windlass-releases";
const NEVER: &str = "NeverContactSource";
const SETS: &str = "imagedigestmirrorsets";
const POLICIES: &str = "imagecontentsourcepolicies";

const MACHINE_CONFIGURATION: ApiResource<'_> =
    ApiResource { api_version: "operator.openshift.io/v1", plural: "machineconfigurations" };

/// What a mirror rule changes on a node.
const FILES: [&str; 2] = ["/etc/containers/registries.conf", "/etc/containers/registries.d"];

fn reads() -> Vec<Permission> {
    let own = [
        READ_VERSION,
        LIST_POOLS,
        LIST_OS_CONFIGS,
        on("get", OPERATOR_GROUP, "machineconfigurations").named("cluster"),
    ];
    [READ_RULES, READ_RESTRICTIONS, &READ_IMAGE_POLICIES, &LIST_SETTINGS, &own].concat()
}

/// A source, and its mirror.
type Route = (Repository, Repository);

/// Finds the rules that the cluster lacks for these releases, and what adding them does to nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRules {
    pub routes: BTreeSet<Route>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RuleChange {
    /// The cluster's release.
    pub version: Version,
    /// Entries for our object; none if the cluster has all that it needs.
    pub rules: Vec<Value>,
    /// Whether the object is an ImageContentSourcePolicy.
    pub is_legacy: bool,
    /// Why nodes would drain.
    pub drains: Option<String>,
    /// Those with nodes that are not paused.
    pub pools: Vec<PoolState>,
    /// How long the slowest pool takes, if nodes drain. Reports from before 0.8 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Spread>,
    pub findings: PlanFindings,
}

impl FindRules {
    pub fn new(mirror: &MirrorRegistry, releases: &[MirroredRelease]) -> Self {
        let mut routes = BTreeSet::new();
        for release in releases {
            routes.insert((release.image.repository.clone(), mirror.releases.clone()));
            let components = release.repositories.iter().cloned();
            routes.extend(components.map(|source| (source, mirror.components.clone())));
        }
        routes.retain(|(source, to)| source != to);
        Self { routes }
    }

    /// Only the rule with the longest source counts, and all rules of one source must have one
    /// policy. So ours repeats the mirrors and the policy that are in effect.
    ///
    /// upstream: mirror-rules-add
    fn lacking(&self, present: &MirrorRules, by_tag: &[MirrorRule]) -> Vec<Value> {
        let routes = self.routes.iter();
        let routes = routes.filter(|route| !is_in_effect(route, present, by_tag));
        let rule = |(source, to): &Route| {
            let mut mirrors = present.mirrors(source);
            mirrors.retain(|mirror| mirror != to);
            mirrors.insert(0, to.clone());
            let mut rule = json!({"source": source, "mirrors": mirrors});
            let same = present.all().chain(by_tag).filter(|it| it.source == source.as_str());
            let is_blocked = same.map(|it| it.mirror_source_policy == NEVER).max();
            if is_blocked.unwrap_or_else(|| present.is_source_blocked(source)) {
                rule["mirrorSourcePolicy"] = NEVER.into();
            }
            rule
        };
        routes.map(rule).collect()
    }

    /// A source that gets its first rule no longer follows a wider one by tag.
    fn hidden(&self, present: &MirrorRules, by_tag: &[MirrorRule]) -> Vec<String> {
        let new = self.routes.iter().filter(|route| {
            let (source, _) = route;
            !is_in_effect(route, present, by_tag)
                && present.all().chain(by_tag).all(|rule| rule.source != source.as_str())
        });
        let line = |(source, _): &Route| {
            let wider = by_tag.iter().find(|rule| source.is_within(&rule.source))?;
            Some(format!(
                "a rule for {source} would hide the mirrors by tag of {}; first add {source} to \
                 that ImageTagMirrorSet",
                wider.source
            ))
        };
        new.filter_map(line).collect()
    }

    pub(crate) async fn read(&self, cluster: &Cluster) -> Result<RuleChange, ActivityError> {
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let rejected = RegistrySettings::read_if_allowed(cluster).await?.rejected(&version, None);
        let version = present(&version)?.version;
        let present = MirrorRules::read(cluster).await?;
        let mut pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        pools.retain(|pool| pool.status.machine_count > 0);
        pools.sort_by(|a, b| a.name().cmp(b.name()));
        let by_tag = tag_rules(cluster).await?;
        let rules = self.lacking(&present, &by_tag);
        let mut drains = None;
        if !rules.is_empty() {
            let built: Vec<MachineOsConfig> = cluster.list_if_served(&Query::default()).await?;
            let images = image_config(cluster).await?;
            let machines = cluster.get_value(MACHINE_CONFIGURATION, None, "cluster");
            let machines = machines.await?.unwrap_or_default();
            let why = why_drains(&rules, &images, &machines);
            let why = why.or_else(|| shared_with_tags(&rules, &present, &by_tag));
            drains = why.or_else(|| {
                let name = built.first()?.name();
                Some(format!("MachineOSConfig {name} builds their image"))
            });
        }
        let mut failed = OptionalRead::Absent;
        if Minor::of(&version) >= WAITS_SINCE {
            failed = OptionalRead::of(FailedSettings::list(cluster).await)?;
        }
        let mut findings = judge_pools(&pools, &failed, rejected, !rules.is_empty());
        findings.merge(MIRROR_CHECKS.blocked(TAG_MIRRORS, &self.hidden(&present, &by_tag)));
        let unpaused = pools.iter().filter(|pool| !pool.spec.paused);
        Ok(RuleChange {
            is_legacy: is_legacy(Minor::of(&version), &present, &rules),
            version,
            pools: unpaused.map(PoolState::of).collect(),
            rollout: None,
            findings,
            rules,
            drains,
        })
    }
}

/// The older kind has no field for a policy.
fn is_legacy(release: Minor, present: &MirrorRules, rules: &[Value]) -> bool {
    let has_sets = release >= Minor::new(4, 13);
    let has_policy = rules.iter().any(|rule| rule["mirrorSourcePolicy"] == NEVER);
    present.sets.is_empty() && !has_policy && (!has_sets || !present.policies.is_empty())
}

fn is_in_effect((source, to): &Route, present: &MirrorRules, by_tag: &[MirrorRule]) -> bool {
    present.mirrors(source).contains(to) && present.hidden_by(by_tag, source).is_none()
}

/// A new mirror by digest only reloads CRI-O, with these exceptions.
///
/// upstream: mirror-rules-add
fn why_drains(rules: &[Value], images: &Value, machines: &Value) -> Option<String> {
    let list = |value: &'_ Value| value.as_array().cloned().unwrap_or_default();
    let policies = list(&machines["spec"]["nodeDisruptionPolicy"]["files"]);
    let policy = policies.iter().find_map(|policy| {
        let path = policy["path"].as_str()?;
        let is_disruptive =
            |action: &Value| action["type"] == "Drain" || action["type"] == "Reboot";
        (FILES.iter().any(|file| path.starts_with(file))
            && list(&policy["actions"]).iter().any(is_disruptive))
        .then(|| format!("the node disruption policy asks for that when {path} changes"))
    });
    let sources = &images["spec"]["registrySources"];
    let scopes = [&sources["blockedRegistries"], &sources["insecureRegistries"]];
    let scopes = scopes.map(list).concat();
    let entry = scopes.iter().filter_map(Value::as_str).find_map(|scope| {
        let scope: Repository = scope.parse().ok()?;
        let mut sources = rules.iter().filter_map(|rule| rule["source"].as_str());
        sources.any(|source| scope.is_within(source)).then(|| {
            format!("the rule changes the entry that image.config/cluster has for {scope}")
        })
    });
    policy.or(entry)
}

/// The daemon takes such a pair for a changed mirror whenever its source's entry changes.
fn shared_with_tags(
    rules: &[Value],
    present: &MirrorRules,
    by_tag: &[MirrorRule],
) -> Option<String> {
    let changed = by_tag.iter().filter(|it| rules.iter().any(|rule| rule["source"] == it.source));
    let mut pairs = changed.flat_map(|it| it.mirrors.iter().map(move |to| (&it.source, to)));
    let (source, to) = pairs.find(|(source, to)| {
        present.all().any(|rule| rule.source == **source && rule.mirrors.contains(to))
    })?;
    Some(format!("{source} has the mirror {to} both by tag and by digest"))
}

fn judge_pools(
    pools: &[MachineConfigPool],
    failed: &OptionalRead<Vec<FailedSettings>>,
    rejected: Vec<String>,
    adds_rules: bool,
) -> PlanFindings {
    let mut blockers = Vec::new();
    let mut warnings = Vec::new();
    let mut ids = CheckIds::new();
    if let Some(why) = failed.unreadable() {
        warnings.push(format!("not checked: the settings that can stop a pool {why}"));
    }
    let skipped = pools.iter().flat_map(|pool| obstacles(pool, failed.all()));
    for cause in skipped.chain(rejected) {
        if adds_rules {
            blockers.push(format!("{cause}; correct or delete that first"));
        } else {
            warnings.push(format!("{cause}; nodes may lack the mirror rules"));
        }
    }
    for pool in pools {
        let name = pool.name();
        if adds_rules && pool.spec.paused {
            let line = format!(
                "pool {name} is paused, so its nodes would get no mirror rule, and could not pull \
                 the DaemonSets of a new release; unpause it when its nodes may reboot, or pass the \
                 registry that the cluster has rules for"
            );
            ids.insert(line.clone(), PAUSED_POOLS.to_owned());
            blockers.push(line);
        } else if adds_rules && pool.holds("Degraded").is_some() {
            blockers.push(format!(
                "pool {name} is degraded, and can't roll out a mirror rule; `oc describe mcp \
                 {name}` says why"
            ));
        } else if PoolState::of(pool).waits_for_update() {
            warnings.push(format!(
                "pool {name} is paused, so its nodes lack any mirror rule that came after the pause"
            ));
        }
    }
    let passed = if adds_rules {
        "every pool can take the new mirror rules"
    } else {
        "the cluster has the mirror rules"
    };
    MIRROR_CHECKS.findings(&blockers, &ids, &warnings, passed)
}

impl ClusterActivity for FindRules {
    card!("find-mirror-rules", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|found: &mut RuleChange| &mut found.findings);
    type Output = RuleChange;

    fn summary(&self) -> String {
        "check the mirror rules and the pools".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [
            reads(),
            windlass_openshift::preflight::rbac::before_reboots(),
            ReadEstimates::permissions(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RuleChange, ActivityError> {
        let mut change = self.read(cx.world()).await?;
        if change.drains.is_some() {
            let found = shared::before_reboots(&cx, &[].into(), false).await?;
            change.findings.checks.extend(found.checks);
            let estimates = ReadEstimates {}.run(cx).await?;
            change.rollout = Some(Spread::RECONCILE.plus(side_by_side(&estimates, &change.pools)));
        }
        Ok(change)
    }
}

/// Returns the configuration that each pool had before, if it added any.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AddRules {
    pub wanted: FindRules,
    /// Whether a person has allowed that.
    pub may_drain: bool,
}

impl AddRules {
    /// The code of its error if the cluster has changed since the check, and nodes would drain.
    pub const WOULD_DRAIN: &str = "would-drain";

    /// The request for a dry run, if rules are missing. The plan shows only a description of it.
    pub async fn exact_request(&self, cluster: &Cluster) -> Result<Option<String>, ActivityError> {
        let change = self.wanted.read(cluster).await?;
        Ok(match (change.rules, change.is_legacy) {
            (rules, _) if rules.is_empty() => None,
            (rules, true) => Some(request_line::<ContentSourcePolicy>(cluster, rules).await?),
            (rules, false) => Some(request_line::<DigestMirrorSet>(cluster, rules).await?),
        })
    }
}

impl ClusterActivity for AddRules {
    card!("add-mirror-rules", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = BTreeMap<PoolName, RenderedConfig>;

    fn summary(&self) -> String {
        let effect = if self.may_drain { "each" } else { "no" };
        format!("add the mirror rules: {effect} node drains")
    }

    fn requests(&self) -> Vec<String> {
        let line = |(source, to): &Route| format!("ADD to {NAME}: {source} is mirrored by {to}");
        self.wanted.routes.iter().map(line).collect()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(BTreeMap::new())
    }

    fn permissions() -> Vec<Permission> {
        let writes = [(CONFIG, SETS), (OPERATOR_GROUP, POLICIES)].map(|(group, kind)| {
            let own = |verb| on(verb, group, kind).named(NAME);
            [on("create", group, kind), own("get"), own("patch")]
        });
        [reads(), writes.concat()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let cluster = cx.world();
        let change = self.wanted.read(cluster).await?;
        if let Some(why) = change.drains.filter(|_| !self.may_drain) {
            let message = format!("nodes would drain: {why}");
            return Err(ActivityError::permanent(Self::WOULD_DRAIN, message));
        }
        match (change.rules, change.is_legacy) {
            // An earlier attempt has added them, and only the first knew the configurations.
            (rules, _) if rules.is_empty() => {}
            (rules, true) => append::<ContentSourcePolicy>(cluster, rules).await?,
            (rules, false) => append::<DigestMirrorSet>(cluster, rules).await?,
        }
        let pools = change.pools.into_iter();
        Ok(pools.map(|pool| (pool.name, pool.target)).collect())
    }
}

/// The write that adds rules to our object.
enum RuleWrite {
    Create(Value),
    Append(Patch),
}

impl RuleWrite {
    async fn of<K: View>(cluster: &Cluster, rules: Vec<Value>) -> Result<Self, ActivityError> {
        let (kind, field) = if K::RESOURCE.plural == POLICIES {
            ("ImageContentSourcePolicy", "repositoryDigestMirrors")
        } else {
            ("ImageDigestMirrorSet", "imageDigestMirrors")
        };
        let Some(ours) = cluster.get_value(K::RESOURCE, None, NAME).await? else {
            return Ok(Self::Create(json!({
                "apiVersion": K::RESOURCE.api_version,
                "kind": kind,
                "metadata": {"name": NAME},
                "spec": {field: rules},
            })));
        };
        let known = ours["spec"][field].as_array().cloned().unwrap_or_default();
        let seen = &ours["metadata"]["resourceVersion"];
        let all = [known, rules].concat();
        let patch = json!({"metadata": {"resourceVersion": seen}, "spec": {field: all}});
        Ok(Self::Append(Patch::Merge(patch)))
    }
}

async fn append<K: View>(cluster: &Cluster, rules: Vec<Value>) -> Result<(), ActivityError> {
    let written = match RuleWrite::of::<K>(cluster, rules).await? {
        RuleWrite::Create(object) => cluster.create::<K>(None, &object).await,
        RuleWrite::Append(patch) => cluster.patch::<K>(None, NAME, &patch).await,
    };
    written.map(drop).map_err(retry_on_conflict)
}

async fn request_line<K: View>(
    cluster: &Cluster,
    rules: Vec<Value>,
) -> Result<String, ActivityError> {
    Ok(match RuleWrite::of::<K>(cluster, rules).await? {
        RuleWrite::Create(object) => format!("POST {} {object}", K::RESOURCE.path(None)),
        RuleWrite::Append(patch) => patch_line::<K>(None, NAME, &patch),
    })
}

/// Waits until the nodes of each pool have a newer configuration than this.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitRules {
    pub was: BTreeMap<PoolName, RenderedConfig>,
    /// How many nodes take their turn, one after the other.
    pub turns: u32,
    pub drains: bool,
    /// As the check has found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Spread>,
}

impl AwaitRules {
    /// The wait for the rollout of this change. It has no configurations yet.
    pub fn of(change: &RuleChange) -> Self {
        Self {
            was: BTreeMap::new(),
            turns: change.pools.iter().map(|it| it.nodes).max().unwrap_or(1),
            drains: change.drains.is_some(),
            rollout: change.rollout,
        }
    }

    pub fn time(&self) -> Spread {
        let node = if self.drains { Spread::POD_ROLLOUT.times(3) } else { Spread::POD_RESTART };
        self.rollout.unwrap_or(Spread::RECONCILE.plus(node.times(self.turns.into())))
    }
}

impl ClusterActivity for AwaitRules {
    card!("await-mirror-rules", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "wait until the nodes have the mirror rules".to_owned()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        AwaitPool::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.time()
    }

    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(self.turns))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        for (pool, was) in self.was {
            let was = Some(was);
            let wait = AwaitPool::new(pool, was);
            wait.run(cx.clone()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lacking(existing: &Value, by_tag: &[MirrorRule]) -> Vec<Value> {
        let route = ["q.example.com/dev/release", "new.example.com/release"];
        let wanted: FindRules = serde_json::from_value(json!({"routes": [route]})).unwrap();
        let set = json!({"spec": {"imageDigestMirrors": [existing]}});
        let present =
            MirrorRules { sets: vec![serde_json::from_value(set).unwrap()], policies: Vec::new() };
        wanted.lacking(&present, by_tag)
    }

    /// Catches: our rule hides the mirror that has the running release, or opens the source.
    #[test]
    fn a_new_rule_keeps_the_mirrors_and_the_policy_of_a_wider_one() {
        let wider = json!({"source": "q.example.com/dev", "mirrors": ["old.example.com/dev"],
            "mirrorSourcePolicy": "NeverContactSource"});
        let ours = json!({"source": "q.example.com/dev/release",
            "mirrors": ["new.example.com/release", "old.example.com/dev/release"],
            "mirrorSourcePolicy": "NeverContactSource"});
        assert_eq!(lacking(&wider, &[]), [ours]);
        let covering = json!({"source": "q.example.com/dev", "mirrors": ["new.example.com"]});
        assert!(lacking(&covering, &[]).is_empty());
    }

    #[test]
    fn a_rule_that_one_by_tag_hides_is_lacking() {
        let wider = json!({"source": "q.example.com/dev", "mirrors": ["new.example.com"]});
        let own =
            json!({"source": "q.example.com/dev/release", "mirrors": ["new.example.com/release"]});
        let by_tag = [MirrorRule::deserialize(&own).unwrap()];
        assert!(lacking(&own, &by_tag).is_empty());
        assert_eq!(lacking(&wider, &by_tag), [own]);
    }

    #[test]
    fn a_rule_with_a_policy_needs_a_mirror_set() {
        let present =
            MirrorRules { sets: Vec::new(), policies: vec![ContentSourcePolicy::default()] };
        let fits = |rule| is_legacy(Minor::new(4, 16), &present, &[rule]);
        assert!(fits(json!({})));
        assert!(!fits(json!({"mirrorSourcePolicy": NEVER})));
    }

    #[test]
    fn nodes_drain_only_by_a_policy_or_for_an_entry_that_exists() {
        let rules = [json!({"source": "q.example.com/dev/release"})];
        let drains = |blocked: &str, path: &str, action: &str| {
            let images = json!({"spec": {"registrySources": {"blockedRegistries": [blocked]}}});
            let files = json!([{"path": path, "actions": [{"type": action}]}]);
            let machines = json!({"spec": {"nodeDisruptionPolicy": {"files": files}}});
            why_drains(&rules, &images, &machines).is_some()
        };
        assert!(!drains("q.example.com", FILES[0], "Reload"));
        assert!(!drains("q.example.com/dev", "/etc/motd", "Reboot"));
        assert!(drains("q.example.com", FILES[0], "Drain"));
        assert!(drains("q.example.com/dev/release", "/etc/motd", "None"));
    }
}
