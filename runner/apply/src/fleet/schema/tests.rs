use std::path::Path;

use super::*;
use crate::defaults::RunDefaults;
use crate::fleet::example;
use crate::fleet::file::FleetFile;

/// Validates by the keywords that the schema uses.
fn is_valid(root: &Value, schema: &Value, value: &Value) -> bool {
    let holds = |schema: &Value, value: &Value| is_valid(root, schema, value);
    let entries = || value.as_object().into_iter().flatten();
    let has_all = |keys: &Value| {
        let mut keys = keys.as_array().unwrap().iter();
        !value.is_object() || keys.all(|key| value.get(key.as_str().unwrap()).is_some())
    };
    schema.as_object().unwrap().iter().all(|(keyword, rule)| {
        let list = rule.as_array().map_or(std::slice::from_ref(rule), Vec::as_slice);
        let passed = || list.iter().filter(|one| holds(one, value)).count();
        let number = value.as_f64().zip(rule.as_f64());
        match keyword.as_str() {
            "$schema" | "title" | "description" | "definitions" | "then" => true,
            "$ref" => holds(root.pointer(&rule.as_str().unwrap()[1..]).unwrap(), value),
            "type" => list.iter().any(|name| is_a(name.as_str().unwrap(), value)),
            "enum" | "const" => list.contains(value),
            "allOf" => passed() == list.len(),
            "anyOf" => passed() > 0,
            "oneOf" => passed() == 1,
            "not" => passed() == 0,
            "if" => passed() == 0 || holds(&schema["then"], value),
            "required" => has_all(rule),
            "properties" => entries().all(|(key, one)| rule.get(key).is_none_or(|s| holds(s, one))),
            "additionalProperties" => entries()
                .filter(|(key, _)| schema["properties"].get(key).is_none())
                .all(|(_, one)| rule.is_object() && holds(rule, one)),
            "dependencies" => entries().all(|(key, _)| match rule.get(key) {
                Some(keys) if keys.is_array() => has_all(keys),
                other => other.is_none_or(|schema| holds(schema, value)),
            }),
            "items" => value.as_array().into_iter().flatten().all(|item| holds(rule, item)),
            "minItems" => value.as_array().is_none_or(|items| !items.is_empty()),
            "minimum" => number.is_none_or(|(number, least)| number >= least),
            "maximum" => number.is_none_or(|(number, most)| number <= most),
            "pattern" => value.as_str().is_none_or(|text| {
                let pattern = regex::Regex::new(rule.as_str().unwrap());
                pattern.unwrap().is_match(text)
            }),
            other => unreachable!("add the keyword {other}"),
        }
    })
}

fn is_a(name: &str, value: &Value) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}

fn committed() -> Value {
    serde_json::from_str(include_str!("../../../../../packaging/windlass.schema.json")).unwrap()
}

/// Editors read YAML 1.2, where `off` is text.
fn editors_accept(schema: &Value, text: &str) -> bool {
    let mut options = serde_saphyr::Options::default();
    options.strict_booleans = true;
    let value = serde_saphyr::from_str_with_options(text, options).unwrap();
    is_valid(schema, schema, &value)
}

fn parsed(text: &str) -> Result<crate::procedure::Procedure, windlass_runner::Failure> {
    parsed_in(Path::new(""), text)
}

fn parsed_in(
    directory: &Path,
    text: &str,
) -> Result<crate::procedure::Procedure, windlass_runner::Failure> {
    let file = FleetFile::parse(&directory.join("update.yaml"), text, None)?;
    file.procedure.parse(&file.options, &RunDefaults::default())
}

#[test]
fn the_committed_schema_is_current() {
    assert!(
        committed() == serde_json::from_str::<Value>(&schema()).unwrap(),
        "run: windlass apply --schema > packaging/windlass.schema.json"
    );
}

#[test]
fn every_example_is_valid_as_printed_and_with_its_settings_uncommented() {
    let schema = committed();
    let directory = tempfile::tempdir().unwrap();
    let change = "apiVersion: machineconfiguration.openshift.io/v1\nkind: KubeletConfig\n\
                  metadata: {name: max-pods}\nspec: {kubeletConfig: {maxPods: 500}}\n";
    std::fs::write(directory.path().join("chrony.yaml"), change).unwrap();
    for workflow in workflows().get_subcommands().map(Command::get_name) {
        let printed = example(workflow).unwrap();
        let is_setting = |rest: &&str| !rest.starts_with(' ') || rest.starts_with("  ");
        let lines = printed.lines();
        let whole = lines.map(|line| line.strip_prefix('#').filter(is_setting).unwrap_or(line));
        let whole = whole.collect::<Vec<_>>().join("\n");
        assert!(whole.contains("\nclusters:") && whole.contains("\n  hooks:"));
        let procedure = parsed_in(directory.path(), &printed).unwrap();
        assert_eq!(procedure.input().err(), None, "{printed}");
        assert_eq!(parsed(&whole).err(), None, "{whole}");
        assert!(editors_accept(&schema, &printed), "{printed}");
        assert!(editors_accept(&schema, &whole), "{whole}");
    }
}

#[test]
fn every_file_in_the_manual_is_valid() {
    let schema = committed();
    let mut count = 0;
    for page in windlass_tests::manual::pages() {
        let page = std::fs::read_to_string(page).unwrap();
        for rest in page.split("```yaml\n").skip(1) {
            let block = rest.split("```").next().unwrap();
            let has = |key: &str| block.lines().any(|line| line.starts_with(key));
            let text = match (has("workflow:"), has("clusters:")) {
                (true, _) => block.to_owned(),
                (false, true) => format!("workflow: eus-update\n{block}"),
                (false, false) => continue,
            };
            assert_eq!(parsed(&text).err(), None, "{text}");
            assert!(editors_accept(&schema, &text), "{text}");
            count += 1;
        }
    }
    assert!(count >= 3, "{count}");
}

#[test]
fn schema_and_parser_agree_on_what_people_write() {
    let schema = committed();
    let check = |text: &str, is_right: bool| {
        assert_eq!(parsed(text).is_ok(), is_right, "the parser: {text}");
        assert_eq!(editors_accept(&schema, text), is_right, "schema: {text}");
    };
    check("workflow: eus-update", true);
    check("procedure: eus-update", false);
    check("workflow: eus-update\noptions: {node: a}", false);
    check("workflow: eus-updat", false);
    check("name: a", false);
    let one = |more: &str| format!("workflow: eus-update\n{more}");
    let fleet = |more: &str| one(&format!("clusters: {{contexts: '*'}}\n{more}"));
    for right in [
        one("name: Mise à jour, T1\nreason: 4711\napprove: ack-hop-2"),
        one("options: {to: 4.20, alerts: off, silence: yes, accept-risk: [A, B]}"),
        fleet("waves: {name: a, percentage: 50}\nstrategy: {minSuccessTime: 0}"),
        fleet("overrides: {selector: a=b, options: {prepull: false}}"),
    ] {
        check(&right, true);
    }
    for wrong in [
        one("procedure: eus-update"),
        one("to: 4.18"),
        one("waves: [{name: a}]"),
        one("approve: []"),
        one("clusters: [sim-1]"),
        one("clusters: {contexts: a, folder: b}"),
        one("options: {windw: x}"),
        one("options: {to: [4.18, 4.20]}"),
        one("options: {alerts: loud}"),
        one("options: {silence: maybe}"),
        one("options: {hooks: [{name: a}]}"),
        one("options: {window: x, windows: y}"),
        fleet("waves: [{canary: true}]"),
        fleet("waves: [{name: first wave}]"),
        fleet("strategy: {max_failures: 1}"),
        fleet("strategy: {maxConcurrency: 0}"),
        fleet("strategy: {maxFailures: 120%}"),
        fleet("strategy: {minSuccessTime: 4}"),
        fleet("overrides: [{clusters: a, options: {node: b}}]"),
    ] {
        check(&wrong, false);
    }
}

#[test]
fn the_manual_lists_every_key() {
    let of = |head: &str, listed: &[FileKey]| {
        let row = |key: &FileKey| format!("`{}` | {}", key.name, key.about);
        windlass_tests::manual::table(&format!("{head} | Meaning"), listed.iter().map(row))
    };
    let tables = [
        of("Key", &keys::FILE),
        of("Key of an entry in `clusters`", &keys::SOURCE),
        of("Key of an entry in `overrides`", &keys::OVERRIDE),
        of("Key of an entry in `waves`", &keys::WAVE),
        of("Key of `strategy`", &keys::STRATEGY),
    ];
    windlass_tests::manual::assert_generated("maintenance.md", "Maintenance files", &tables);
}
