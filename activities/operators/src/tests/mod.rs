//! Clusters and catalogs in a few words. A version is written `1.2.0`, followed by `<1.1.0` for the
//! one it replaces, `~RANGE` for its `skipRange` and `!4.17` for its limit.

mod files;
mod forecast;
mod pin;
mod resolution;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use windlass_openshift::preflight::{AcceptChecks as _, Check};

use crate::survey::OlmState;
use crate::{Catalog, Forecast, ForecastOperators, OperatorSettings, Rules};

/// A package, a channel, and its versions from the oldest on.
type ChannelText<'a> = (&'a str, &'a str, &'a [&'a str]);

fn object<T: DeserializeOwned>(value: &Value) -> T {
    serde_json::from_str(&value.to_string()).unwrap()
}

fn part(entry: &str, sign: char) -> Option<&str> {
    entry.split(' ').find_map(|word| word.strip_prefix(sign))
}

fn version(entry: &str) -> &str {
    entry.split(' ').next().unwrap()
}

fn limit(entry: &str) -> Vec<Value> {
    let property = |limit| json!({"type": "olm.maxOpenShiftVersion", "value": limit});
    Vec::from_iter(part(entry, '!').map(property))
}

fn catalog(release: &str, channels: &[ChannelText<'_>]) -> Catalog {
    let mut objects = Vec::new();
    for (package, channel, entries) in channels {
        let name = |version: &str| format!("{package}.v{version}");
        let edges = |entry: &&str| {
            let replaces = part(entry, '<').map(name);
            json!({"name": name(version(entry)), "replaces": replaces, "skipRange": part(entry, '~')})
        };
        let edges: Vec<Value> = entries.iter().map(edges).collect();
        objects.push(json!({"schema": "olm.package", "name": package, "defaultChannel": channel}));
        objects.push(
            json!({"schema": "olm.channel", "package": package, "name": channel, "entries": edges}),
        );
        objects.extend(entries.iter().map(|entry| {
            let name = name(version(entry));
            json!({"schema": "olm.bundle", "package": package, "name": name, "properties": limit(entry)})
        }));
    }
    let text: Vec<String> = objects.iter().map(Value::to_string).collect();
    let file = format!("v{release}.json");
    Catalog::read(file, release.parse().unwrap(), text.join("\n").as_bytes()).unwrap()
}

/// Subscriptions to the default catalog: namespace, package, channel and installed version.
fn cluster(installed: &[(&str, &str, &str, &str)]) -> OlmState {
    let mut state = OlmState::default();
    state.sources.push(object(&json!({
        "metadata": {"namespace": "openshift-marketplace", "name": "redhat-operators",
            "annotations": {"operatorframework.io/managed-by": "marketplace-operator"}},
        "spec": {"image": "registry.redhat.io/redhat/redhat-operator-index:v4.16"},
        "status": {"connectionState": {"lastObservedState": "READY"}},
    })));
    for (namespace, package, channel, entry) in installed {
        let csv = format!("{package}.v{}", version(entry));
        let properties = json!({"properties": limit(entry)}).to_string();
        state.subscriptions.push(object(&json!({
            "metadata": {"namespace": namespace, "name": package},
            "spec": {"name": package, "channel": channel, "source": "redhat-operators",
                "sourceNamespace": "openshift-marketplace"},
            "status": {"installedCSV": csv},
        })));
        state.installed.push(object(&json!({
            "metadata": {"namespace": namespace, "name": csv,
                "annotations": {"operatorframework.io/properties": properties}},
            "spec": {"version": version(entry)},
        })));
    }
    state
}

/// With what the package server shows of these channels: no edges but the head's.
fn serving(mut state: OlmState, channels: &[ChannelText<'_>]) -> OlmState {
    for (package, default, _) in channels {
        let channel = |(_, name, entries): &ChannelText<'_>| {
            let listed = |it: &&str| json!({"name": format!("{package}.v{}", version(it)), "version": version(it)});
            let head = entries.last().unwrap();
            json!({"name": name, "currentCSV": listed(head)["name"],
                "currentCSVDesc": {"version": version(head), "annotations": {
                    "olm.skipRange": part(head, '~').unwrap_or_default(),
                    "olm.properties": json!(limit(head)).to_string()}},
                "entries": entries.iter().rev().map(listed).collect::<Vec<_>>()})
        };
        let own = channels.iter().filter(|it| it.0 == *package);
        state.add(&object(&json!({"status": {
            "packageName": package, "defaultChannel": default,
            "catalogSource": "redhat-operators", "catalogSourceNamespace": "openshift-marketplace",
            "channels": own.map(channel).collect::<Vec<_>>(),
        }})));
    }
    state
}

/// For `--operators update` from 4.16 to 4.18.
fn asking(rules: &str, catalogs: Vec<Catalog>) -> ForecastOperators {
    ForecastOperators {
        settings: OperatorSettings {
            update: true,
            rules: Rules::from_yaml(rules).unwrap(),
            catalogs,
        },
        from: "4.16".parse().unwrap(),
        hops: vec!["4.17".parse().unwrap(), "4.18".parse().unwrap()],
        hosted: false,
    }
}

fn table(forecast: &Forecast) -> Vec<String> {
    let rows = forecast.table().into_iter();
    rows.map(|row| row.cells().join(" | ")).collect()
}

/// Without the remedies that they share.
fn dead_ends(forecast: &Forecast) -> Vec<String> {
    let lines = forecast.findings.blockers(&[]).into_iter();
    let cause = |line: String| line["operators: ".len()..line.rfind("; ").unwrap()].to_owned();
    lines.map(cause).collect()
}

fn warnings(forecast: &Forecast) -> String {
    let report = forecast.findings.report(&[]);
    let lines: Vec<String> = report.warnings().map(Check::line).collect();
    lines.join("\n")
}
