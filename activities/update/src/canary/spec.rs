use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize};
use windlass_cluster::views::LabelQuery;
use windlass_cluster::{NodeName, PoolName};
use windlass_common::parse::{duration, number, one_or_many, read_yaml};
use windlass_openshift::health::HealthProbes;

/// The only valid source pool: a node can be in `worker` and at most one custom pool.
const SOURCE: &str = "worker";

/// Prefix of every wave's pool and label name.
const PREFIX: &str = "workerpool-";

/// The name part of a label may have 63 characters, and `workerpool-` takes eleven of them.
const LONGEST_NAME: usize = 40;

/// Each wave needs its own window and approval, so more would be impractical.
const MAX_WAVES: usize = 20;

/// Pools stay paused during a soak; a week is a sixth of what the vendor allows for the whole
/// update.
const LONGEST_SOAK_MINUTES: u32 = 7 * 24 * 60;

/// Operators, alerts and caches that break after an update mostly do so within half an hour.
const USUAL_SOAK_MINUTES: u32 = 30;

/// Which nodes update first, how long they soak, and what happens if they fail.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CanarySpec {
    /// The source pool, which must be `worker`.
    #[serde(default = "source_pool")]
    pub pool: PoolName,
    /// In rollout order; the rest of the pool follows.
    #[serde(deserialize_with = "one_or_many")]
    pub waves: Vec<WaveSpec>,
    /// How long a wave is monitored before the next one starts; by default 30, and at most a week.
    #[serde(default = "usual_soak", deserialize_with = "minutes")]
    pub soak_minutes: u32,
    /// Checked in addition to cluster health before the next wave starts.
    #[serde(default, skip_serializing_if = "HealthProbes::is_empty")]
    pub probes: HealthProbes,
    /// What happens to a failed wave until you decide.
    #[serde(default)]
    pub on_failure: OnFailure,
}

/// Nodes that update together.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaveSpec {
    /// The pool is named `workerpool-<name>`.
    pub name: String,
    /// How its nodes are chosen.
    pub select: WaveSelect,
    /// Same syntax as in a pool: `1`, `10%`. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
}

/// How a wave's nodes are chosen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaveSelect {
    /// A percentage of the pool, rounded up and spread over zones and machine types.
    Percent(#[serde(deserialize_with = "percent")] u8),
    /// The nodes' names.
    Nodes(#[serde(deserialize_with = "one_or_many")] Vec<NodeName>),
    /// A label selector: `zone=a,!gpu`.
    Labels(String),
}

/// How a failed wave is handled until the user decides.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnFailure {
    /// Nothing: the pods stay where they are.
    #[default]
    Hold,
    /// Its nodes are cordoned and drained, so that the pods run on nodes that were not updated.
    Drain,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SpecError {
    /// The file is malformed.
    #[error("{0}")]
    File(String),
    /// The flag is malformed.
    #[error("{item:?} is not a canary wave: {cause}")]
    Flag { item: String, cause: String },
    /// Well-formed but invalid.
    #[error("the canary waves can't be formed: {}{}", .0, advice(.0))]
    Wrong(String),
}

/// Some causes include their own advice.
fn advice(cause: &str) -> &'static str {
    if cause.contains("; ") { "" } else { "; correct that and plan again" }
}

impl CanarySpec {
    /// For the waves of an earlier run, if this one has no options for them.
    pub fn of_left_waves() -> Self {
        Self {
            pool: source_pool(),
            waves: Vec::new(),
            soak_minutes: usual_soak(),
            probes: HealthProbes::default(),
            on_failure: OnFailure::default(),
        }
    }
}

fn source_pool() -> PoolName {
    PoolName::new(SOURCE)
}

fn usual_soak() -> u32 {
    USUAL_SOAK_MINUTES
}

impl CanarySpec {
    /// Parses and validates a file in the format of docs/reference/keys.md.
    pub fn parse(yaml: &str) -> Result<Self, SpecError> {
        read_yaml::<Self>(yaml).map_err(SpecError::File)?.checked()
    }

    /// Parses and validates a flag: `canary=10%,second=worker-3+worker-4,third=zone=b`, or `10%`
    /// for one wave.
    pub fn from_flag(text: &str) -> Result<Self, SpecError> {
        let waves =
            text.split(',').map(|item| wave_of_flag(item.trim())).collect::<Result<Vec<_>, _>>()?;
        let spec = Self {
            pool: source_pool(),
            waves,
            soak_minutes: USUAL_SOAK_MINUTES,
            probes: HealthProbes::default(),
            on_failure: OnFailure::default(),
        };
        spec.checked()
    }

    /// Wave names become pool names, which are lowercase.
    fn checked(mut self) -> Result<Self, SpecError> {
        for wave in &mut self.waves {
            wave.name = wave.name.trim().to_lowercase();
        }
        self.check()?;
        Ok(self)
    }

    /// Validates everything that does not need the cluster.
    pub fn check(&self) -> Result<(), SpecError> {
        if self.pool.as_str() != SOURCE {
            let cause = format!(
                "nodes can only be taken from pool {SOURCE}, not from {}: a node may not be in \
                 two custom pools",
                self.pool
            );
            return Err(SpecError::Wrong(cause));
        }
        if self.waves.is_empty() || self.waves.len() > MAX_WAVES {
            return Err(SpecError::Wrong(format!(
                "there are {} waves, 1 to {MAX_WAVES} are allowed",
                self.waves.len()
            )));
        }
        if self.soak_minutes > LONGEST_SOAK_MINUTES {
            let minutes = self.soak_minutes;
            let cause = format!(
                "a soak of {minutes} min is too long, at most {LONGEST_SOAK_MINUTES} min are \
                 allowed"
            );
            return Err(SpecError::Wrong(cause));
        }
        let mut names = BTreeSet::new();
        let mut nodes = BTreeSet::new();
        for wave in &self.waves {
            wave.check()
                .map_err(|cause| SpecError::Wrong(format!("wave {:?}: {cause}", wave.name)))?;
            if !names.insert(&wave.name) {
                return Err(SpecError::Wrong(format!("there are two waves named {}", wave.name)));
            }
            if let Some(twice) = wave.listed().iter().find(|node| !nodes.insert(*node)) {
                return Err(SpecError::Wrong(format!("node {twice} is listed twice")));
            }
        }
        let share: u32 = self.waves.iter().map(WaveSpec::share).sum();
        if share > 100 {
            return Err(SpecError::Wrong(format!("the waves ask for {share}% of the pool")));
        }
        self.probes.check().map_err(SpecError::Wrong)
    }
}

impl WaveSpec {
    /// The pool that the wave's nodes are put into.
    pub fn pool(&self) -> PoolName {
        PoolName::new(format!("{PREFIX}{}", self.name))
    }

    fn listed(&self) -> &[NodeName] {
        if let WaveSelect::Nodes(nodes) = &self.select { nodes } else { &[] }
    }

    fn share(&self) -> u32 {
        if let WaveSelect::Percent(share) = self.select { share.into() } else { 0 }
    }

    fn check(&self) -> Result<(), String> {
        check_name(&self.name)?;
        if let Some(limit) = &self.max_unavailable {
            check_limit(limit)?;
        }
        match &self.select {
            WaveSelect::Percent(share) if (1..=100).contains(share) => Ok(()),
            WaveSelect::Percent(share) => {
                Err(format!("{share}% is not a share of a pool; write 1% to 100%"))
            }
            WaveSelect::Nodes(nodes) if nodes.is_empty() => Err("it lists no nodes".to_owned()),
            WaveSelect::Nodes(_) => Ok(()),
            WaveSelect::Labels(selector) => match selector.parse::<LabelQuery>() {
                Ok(_) => Ok(()),
                Err(why) => Err(format!(
                    "{why}; write key=value, key!=value, key in (a,b), key or !key, with commas \
                     between"
                )),
            },
        }
    }
}

/// The name becomes part of a pool's name and of a label.
fn check_name(name: &str) -> Result<(), String> {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let edge = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    let ends_well = edge(name.chars().next()) && edge(name.chars().last());
    if name.len() > LONGEST_NAME || !ends_well || !name.chars().all(allowed) {
        return Err(format!(
            "its name must be up to {LONGEST_NAME} lowercase letters, digits and inner dashes"
        ));
    }
    Ok(())
}

fn check_limit(limit: &str) -> Result<(), String> {
    let (number, most) = limit.strip_suffix('%').map_or((limit, u32::MAX), |number| (number, 100));
    match number.parse::<u32>() {
        Ok(number) if (1..=most).contains(&number) => Ok(()),
        Ok(_) | Err(_) => Err(format!(
            "max_unavailable {limit:?} is neither a count of nodes nor a share up to 100%"
        )),
    }
}

/// The default wave name, as in `--canary 10%`.
const USUAL_NAME: &str = "canary";

fn wave_of_flag(item: &str) -> Result<WaveSpec, SpecError> {
    let wrong = |cause: String| SpecError::Flag { item: item.to_owned(), cause };
    let (name, which) = match item.split_once('=') {
        Some((name, which)) => (name.trim(), which.trim()),
        None if item.ends_with('%') => (USUAL_NAME, item),
        None => {
            return Err(wrong(format!(
                "it does not say which nodes; write {USUAL_NAME}={item}, and + between nodes of \
                 one wave"
            )));
        }
    };
    let select = if which.ends_with('%') {
        WaveSelect::Percent(share(which).map_err(wrong)?)
    } else if !which.is_empty() && which.chars().all(|c| c.is_ascii_digit()) {
        return Err(wrong(format!(
            "{which} is not the name of a node; write {name}={which}% for a share of the pool"
        )));
    } else if which.contains('=') {
        WaveSelect::Labels(which.to_owned())
    } else {
        WaveSelect::Nodes(
            which
                .split('+')
                .map(str::trim)
                .filter(|node| !node.is_empty())
                .map(NodeName::from)
                .collect(),
        )
    };
    Ok(WaveSpec { name: name.to_owned(), select, max_unavailable: None })
}

/// Parses `10` or `10%`. The range is checked later, where the wave's name is known.
fn share(text: &str) -> Result<u8, String> {
    let number = text.trim_end_matches(['%', ' ']);
    number.parse().map_err(|_| format!("{text} is not a share of a pool; write 1% to 100%"))
}

fn percent<'de, D: Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
    number(from, share)
}

/// Minutes, as a number or as a duration: `45`, `45m`, `1 hour`.
fn minutes<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    let read = |text: &str| match text.parse() {
        Ok(minutes) => Ok(minutes),
        Err(_) => {
            u32::try_from(duration(text)?.as_secs() / 60).map_err(|_| format!("{text} is too long"))
        }
    };
    number(from, read)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_sets_every_field_and_defaults_match_the_flag() {
        let spec = CanarySpec::parse(
            "
soak_minutes: 45
on_failure: drain
waves:
- {name: canary, select: {percent: 10}, max_unavailable: 20%}
- {name: second, select: {nodes: [worker-3, worker-4]}}
- {name: third, select: {labels: 'topology.kubernetes.io/zone in (b, c),!gpu'}}
probes:
  prometheus: {url: 'https://prometheus.example.com', token_file: /run/token, allow: [TargetDown]}
  http: [{url: 'https://shop.example.com/healthz', contains: ok}]
  commands: [{program: /usr/local/bin/check-shop, args: [--all]}]
",
        )
        .unwrap();
        assert_eq!(
            (spec.pool.as_str(), spec.soak_minutes, spec.on_failure),
            ("worker", 45, OnFailure::Drain)
        );
        assert_eq!(spec.waves[0].pool().as_str(), "workerpool-canary");
        assert_eq!(spec.waves[0].max_unavailable.as_deref(), Some("20%"));
        assert_eq!(
            (spec.probes.http[0].expect_status, spec.probes.commands[0].timeout_seconds),
            (200, 60)
        );
        let again: CanarySpec =
            serde_json::from_value(serde_json::to_value(&spec).unwrap()).unwrap();
        assert_eq!(again, spec);
        let flag =
            CanarySpec::from_flag("canary=10%,second=worker-3+worker-4,third=zone=b").unwrap();
        assert_eq!(flag.waves[1].select, spec.waves[1].select);
        assert_eq!(flag.waves[2].select, WaveSelect::Labels("zone=b".to_owned()));
        assert_eq!((flag.soak_minutes, flag.on_failure), (30, OnFailure::Hold));
    }

    #[test]
    fn invalid_spec_is_rejected_with_its_cause() {
        let check = |flag: &str, expect: &str| {
            let error = CanarySpec::from_flag(flag).unwrap_err().to_string();
            assert!(error.contains(expect), "{flag}: {error}");
        };
        check(
            "worker-3",
            "\"worker-3\" is not a canary wave: it does not say which nodes; write \
             canary=worker-3, and + between nodes of one wave",
        );
        check(
            "canary=10",
            "10 is not the name of a node; write canary=10% for a share of the pool",
        );
        check("canary=300%", "300% is not a share of a pool; write 1% to 100%");
        check("canary=0%", "0% is not a share of a pool");
        check("canary=101%", "101% is not a share of a pool");
        check("a=60%,b=50%", "the waves ask for 110% of the pool");
        check("a=10%,a=20%", "there are two waves named a");
        check("a=n1+n2,b=n2", "node n2 is listed twice");
        check("a=", "it lists no nodes");
        check("my canary=10%", "lowercase letters");
        check("-a=10%", "lowercase letters");
        check("a=zone=(b", "label selector");
    }

    #[test]
    fn flag_accepts_common_spellings() {
        let check = |text: &str, expect: &str| {
            assert_eq!(CanarySpec::from_flag(text), CanarySpec::from_flag(expect), "{text}");
        };
        check("canary = 10%, second = 30 %", "canary=10%,second=30%");
        check("10%", "canary=10%");
        check("Canary=10%", "canary=10%");
        check("a = worker-3 + worker-4", "a=worker-3+worker-4");
    }

    #[test]
    fn file_accepts_common_spellings() {
        let expect = CanarySpec::parse(
            "soak_minutes: 45\nwaves:\n- {name: a, select: {percent: 10}}\n- {name: b, select: \
             {nodes: [x]}}",
        );
        let lenient = "soak_minutes: 45 min\nwaves:\n- {name: A, select: {percent: 10%}}\n- \
             {name: b, select: {nodes: x}}";
        assert_eq!(CanarySpec::parse(lenient), expect);
        let one = CanarySpec::parse("waves: {name: canary, select: {percent: '10'}}");
        assert_eq!(one, CanarySpec::from_flag("canary=10%"));
    }

    #[test]
    fn file_with_a_typo_is_rejected() {
        let check = |yaml: &str, expect: &str| {
            let error = CanarySpec::parse(yaml).unwrap_err().to_string();
            assert!(error.contains(expect), "{yaml}: {error}");
        };
        check(
            "waves: [{name: a, select: {percent: 10}}]\nsoak_minute: 5",
            "line 2: there is no field `soak_minute` here; did you mean `soak_minutes`?",
        );
        check(
            "waves: [{name: a, select: {percent: 300}}]",
            "line 1: 300 is not a share of a pool; write 1% to 100%",
        );
        check(
            "waves: [{name: a, select: {share: 30}}]",
            "\"share\" is not known here; known are percent, nodes, labels",
        );
        check("", "it is empty");
        check("waves: []", "there are 0 waves");
        check(
            "pool: infra\nwaves: [{name: a, select: {percent: 10}}]",
            "may not be in two custom pools",
        );
        check("waves: [{name: a, select: {percent: 10}, max_unavailable: 0}]", "max_unavailable");
        check(
            "waves: [{name: a, select: {percent: 10}, max_unavailable: 120%}]",
            "max_unavailable \"120%\"",
        );
        check(
            "soak_minutes: 20000\nwaves: [{name: a, select: {percent: 10}}]",
            "a soak of 20000 min",
        );
        check("waves: [{name: a, select: {percent: 10}}]\nprobes: {http: [{url: shop}]}", "shop");
    }
}
