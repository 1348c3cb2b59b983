//! Builds complete clusters from the short descriptions in `tests/clusters/`.
//!
//! `common.yaml` has the shared objects and explains the syntax; each description lists its
//! differences.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use chrono::{DateTime, SecondsFormat, TimeDelta, Utc};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// Template variables by name.
type Scope = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Common {
    defaults: Scope,
    lists: BTreeMap<String, Vec<Value>>,
    objects: Vec<Value>,
}

#[derive(Deserialize)]
struct Description {
    release: semver::Version,
    pools: Vec<PoolDescription>,
    #[serde(default)]
    objects: Vec<Value>,
    /// Overrides for the defaults.
    #[serde(flatten)]
    values: Scope,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PoolDescription {
    name: String,
    nodes: usize,
    #[serde(default)]
    paused: bool,
    /// The release that its nodes run, if it is not the cluster's.
    release: Option<semver::Version>,
}

/// The folder of the descriptions.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clusters")
}

/// A described cluster's objects at `now`. `upstream` is its update service's URL.
pub fn objects(name: &str, now: DateTime<Utc>, upstream: Option<&str>) -> Result<Vec<Value>> {
    let common: Common = read("common")?;
    let description: Description = read(name)?;
    let mut scope = common.defaults;
    scope.extend(description.values);
    scope.insert("now".to_owned(), json!(now.timestamp()));
    scope.insert("upstream".to_owned(), json!(upstream));
    scope.extend(of_release(&description.release));
    let masters = description
        .pools
        .iter()
        .filter(|pool| pool.name == "master")
        .map(|pool| pool.nodes)
        .sum::<usize>();
    scope.insert("masters".to_owned(), json!(masters));
    scope.insert("masters_but_one".to_owned(), json!(masters - 1));
    let cluster = Template {
        scope,
        pools: description.pools,
        release: description.release,
        lists: common.lists,
    };
    let mut objects: Vec<Value> = Vec::new();
    let mut places = BTreeMap::new();
    for entry in common.objects.iter().chain(&description.objects) {
        for object in cluster.write(entry).with_context(|| format!("{name}: {entry}"))? {
            let key = ["/apiVersion", "/kind", "/metadata/namespace", "/metadata/name"]
                .map(|at| object.pointer(at).cloned());
            let place = *places.entry(format!("{key:?}")).or_insert(objects.len());
            if place == objects.len() {
                objects.push(object);
            } else {
                merge(&mut objects[place], object);
            }
        }
    }
    Ok(objects)
}

fn read<T: serde::de::DeserializeOwned>(name: &str) -> Result<T> {
    let path = folder().join(name).with_extension("yaml");
    let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    serde_saphyr::from_str(&text).with_context(|| path.display().to_string())
}

/// A release's image, with a stable fake digest.
pub fn image(release: &semver::Version) -> String {
    format!(
        "quay.io/openshift-release-dev/ocp-release@sha256:{}",
        blake3::hash(release.to_string().as_bytes()).to_hex()
    )
}

/// The releases offered after this one: a patch and the next two minors.
pub fn successors(release: &semver::Version) -> [semver::Version; 3] {
    let minor = |minors, patch| semver::Version::new(release.major, release.minor + minors, patch);
    [minor(0, release.patch + 3), minor(1, 11), minor(2, 5)]
}

fn of_release(release: &semver::Version) -> Scope {
    let [patch, next, _] = successors(release);
    let offered = [&next, &patch].map(
        |to| json!({ "version": to.to_string(), "image": image(to), "channels": channels(to) }),
    );
    let installed = semver::Version::new(release.major, release.minor - 1, 7);
    [
        ("release", json!(release.to_string())),
        ("image", json!(image(release))),
        ("channels", json!(channels(release))),
        ("installed", json!(installed.to_string())),
        ("installed_image", json!(image(&installed))),
        ("kubernetes", json!(kubernetes(release))),
        ("updates", json!(offered)),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .into()
}

/// The channels that have a release: those of its minor and of the next, and of EUS releases up to
/// two later.
fn channels(release: &semver::Version) -> Vec<String> {
    let here = release.minor;
    let next = release.minor + 1;
    let of = |kind: &str, minor: u64| format!("{kind}-{}.{minor}", release.major);
    let eus = [here, next, next + 1]
        .into_iter()
        .filter(|minor| minor.is_multiple_of(2))
        .map(|minor| of("eus", minor));
    let plain = ["candidate", "fast", "stable"]
        .into_iter()
        .flat_map(|kind| [of(kind, here), of(kind, next)]);
    let mut all: Vec<String> = plain.chain(eus).collect();
    all.sort();
    all
}

fn kubernetes(release: &semver::Version) -> String {
    format!("1.{}.6", release.minor + 13)
}

/// The template for objects.
struct Template {
    scope: Scope,
    pools: Vec<PoolDescription>,
    release: semver::Version,
    lists: BTreeMap<String, Vec<Value>>,
}

impl Template {
    /// Expands an entry into objects.
    fn write(&self, entry: &Value) -> Result<Vec<Value>> {
        let mut object = entry.clone();
        let fields = object.as_object_mut().context("an object is a mapping")?;
        let repeated = fields.remove("for").as_ref().map_or_default(names);
        let conditions = fields.remove("when").as_ref().map_or_default(names);
        let mut scopes = vec![self.scope.clone()];
        for what in &repeated {
            let inner: Result<Vec<Vec<Scope>>> =
                scopes.iter().map(|scope| self.repeat(what, scope)).collect();
            scopes = inner?.concat();
        }
        let mut objects = Vec::new();
        for scope in scopes {
            let wanted = |condition: &String| {
                Ok(!matches!(fill_text(condition, &scope)?, Value::Null | Value::Bool(false)))
            };
            if conditions
                .iter()
                .map(wanted)
                .collect::<Result<Vec<bool>>>()?
                .into_iter()
                .all(|wanted| wanted)
            {
                objects.push(fill(&object, &scope)?);
            }
        }
        Ok(objects)
    }

    /// A scope for each pool, node or entry of a list.
    fn repeat(&self, what: &str, outer: &Scope) -> Result<Vec<Scope>> {
        let inner: Vec<Scope> = match what {
            "pool" => self.pools.iter().map(|pool| self.of_pool(pool)).collect(),
            "node" => self.nodes(|_| true)?,
            "replica" => self.replicas(outer)?,
            list if self.lists.contains_key(list) => {
                self.lists[list].iter().map(|entry| self.of_entry(list, entry)).collect()
            }
            pool => {
                ensure!(
                    self.pools.iter().any(|known| known.name == pool),
                    "there is neither a list nor a pool {pool}"
                );
                self.nodes(|name| name == pool)?
            }
        };
        Ok(inner
            .into_iter()
            .map(|inner| outer.clone().into_iter().chain(inner).collect())
            .collect())
    }

    fn of_entry(&self, list: &str, entry: &Value) -> Scope {
        let Some(fields) = entry.as_object() else {
            return [(list.to_owned(), entry.clone())].into();
        };
        let mut scope: Scope = fields.clone().into_iter().collect();
        if let Some(replicas) = fields.get("replicas").and_then(Value::as_u64) {
            let replicas = replicas.min(self.homes(&fields["role"]) as u64);
            scope.insert("replicas".to_owned(), json!(replicas));
            scope.insert("replicas_but_one".to_owned(), json!(replicas - 1));
        }
        scope
    }

    fn of_pool(&self, pool: &PoolDescription) -> Scope {
        let release = pool.release.as_ref().unwrap_or(&self.release);
        let rendered = |release: &semver::Version| {
            let hash = blake3::hash(format!("{} {release}", pool.name).as_bytes()).to_hex();
            format!("rendered-{}-{}", pool.name, &hash[..32])
        };
        let builtin = matches!(pool.name.as_str(), "master" | "worker" | "arbiter");
        [
            ("pool", json!(pool.name)),
            ("role", json!(if builtin { &pool.name } else { "worker" })),
            ("nodes", json!(pool.nodes)),
            ("paused", json!(pool.paused)),
            ("builtin", json!(builtin)),
            ("custom", json!(!builtin)),
            ("rendered", json!(rendered(release))),
            ("target", json!(rendered(&self.release))),
            ("kubelet", json!(kubernetes(release))),
            ("os", json!(format!("{}{}.94.202607", release.major, release.minor))),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }

    /// The nodes of the selected pools, numbered across all pools.
    fn nodes(&self, wanted: impl Fn(&str) -> bool) -> Result<Vec<Scope>> {
        let mut nodes = Vec::new();
        let all =
            self.pools.iter().flat_map(|pool| (0..pool.nodes).map(move |index| (pool, index)));
        for (number, (pool, index)) in all.enumerate().filter(|(_, (pool, _))| wanted(&pool.name)) {
            let mut scope: Scope =
                self.scope.clone().into_iter().chain(self.of_pool(pool)).collect();
            scope.insert("index".to_owned(), json!(index));
            scope.insert("ordinal".to_owned(), json!(index + 1));
            scope.insert("number".to_owned(), json!(format!("{:02}", number + 10)));
            scope.insert("letter".to_owned(), json!(["a", "b", "c"][index % 3]));
            scope.insert("address".to_owned(), json!(format!("10.0.0.{}", number + 10)));
            let taint =
                json!([{ "key": "node-role.kubernetes.io/master", "effect": "NoSchedule" }]);
            scope.insert("taints".to_owned(), if self.is_compact() { json!([]) } else { taint });
            for derived in ["node_name", "provider"] {
                let value = fill(&self.scope[derived], &scope)?;
                scope.insert(
                    if derived == "node_name" { "node" } else { derived }.to_owned(),
                    value,
                );
            }
            nodes.push(scope);
        }
        Ok(nodes)
    }

    /// Whether a component of a role runs on the nodes of a pool. Without workers the control plane
    /// runs everything.
    fn is_home(&self, role: &Value, pool: &str) -> bool {
        if role == "master" || self.is_compact() {
            pool == "master"
        } else {
            !matches!(pool, "master" | "arbiter")
        }
    }

    fn is_compact(&self) -> bool {
        !self
            .pools
            .iter()
            .any(|pool| pool.nodes > 0 && !matches!(pool.name.as_str(), "master" | "arbiter"))
    }

    fn homes(&self, role: &Value) -> usize {
        self.pools.iter().filter(|pool| self.is_home(role, &pool.name)).map(|pool| pool.nodes).sum()
    }

    /// The nodes on which the replicas of a component run.
    fn replicas(&self, component: &Scope) -> Result<Vec<Scope>> {
        let replicas = component["replicas"]
            .as_u64()
            .and_then(|replicas| usize::try_from(replicas).ok())
            .context("replicas")?;
        let nodes = self.nodes(|pool| self.is_home(&component["role"], pool))?;
        let replica = |(index, mut scope): (usize, Scope)| {
            scope.insert("replica".to_owned(), json!(index));
            scope
        };
        Ok(nodes.into_iter().take(replicas).enumerate().map(replica).collect())
    }
}

/// One name, or a list of them.
fn names(value: &Value) -> Vec<String> {
    let names = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    names.iter().filter_map(|name| name.as_str().map(str::to_owned)).collect()
}

fn fill(value: &Value, scope: &Scope) -> Result<Value> {
    Ok(match value {
        Value::String(text) => fill_text(text, scope)?,
        Value::Array(items) => {
            items.iter().map(|item| fill(item, scope)).collect::<Result<Vec<Value>>>()?.into()
        }
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| {
                Ok((as_text(&fill_text(key, scope)?), fill(value, scope)?))
            };
            fields.iter().map(field).collect::<Result<Map<String, Value>>>()?.into()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    })
}

/// Substitutes variables in a text. A text that is just one variable becomes the value itself.
fn fill_text(text: &str, scope: &Scope) -> Result<Value> {
    let named =
        text.strip_prefix('$').filter(|name| *name != "now").and_then(|name| scope.get(name));
    if let Some(value) = named {
        return fill(value, scope);
    }
    let mut parts = text.split('$');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|c: char| !c.is_ascii_lowercase() && c != '_').unwrap_or(part.len());
        let (name, rest) = part.split_at(end);
        let value = scope.get(name).with_context(|| format!("nothing is called ${name}"))?;
        if name == "now" {
            let (moment, rest) = moment(value.as_i64().unwrap_or_default(), rest)?;
            filled += &(moment + rest);
        } else {
            filled += &(as_text(&fill(value, scope)?) + rest);
        }
    }
    Ok(filled.into())
}

fn as_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses `-30d`, `+2h` or `-5m`; also returns the remaining text.
fn moment(now: i64, text: &str) -> Result<(String, &str)> {
    let now = DateTime::from_timestamp(now, 0).context("a time")?;
    let unit = text
        .find(|c: char| c.is_ascii_lowercase())
        .with_context(|| format!("$now{text}: write it as in $now-30d"))?;
    let count: i64 = text[..unit].parse().with_context(|| format!("$now{text}"))?;
    let apart = match &text[unit..=unit] {
        "d" => TimeDelta::days(count),
        "h" => TimeDelta::hours(count),
        "m" => TimeDelta::minutes(count),
        other => bail!("{other} is no unit of time"),
    };
    Ok(((now + apart).to_rfc3339_opts(SecondsFormat::Secs, true), &text[unit + 1..]))
}

/// Merges one value into another. List entries with a type or name are merged individually.
fn merge(base: &mut Value, over: Value) {
    let key = |entry: &Value| entry.get("type").or_else(|| entry.get("name")).cloned();
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (field, value) in over {
                merge(base.entry(field).or_insert(Value::Null), value);
            }
        }
        (Value::Array(base), Value::Array(over))
            if over.iter().all(|entry| key(entry).is_some()) =>
        {
            for entry in over {
                match base.iter_mut().find(|known| key(known) == key(&entry)) {
                    Some(known) => merge(known, entry),
                    None => base.push(entry),
                }
            }
        }
        (base, over) => *base = over,
    }
}
