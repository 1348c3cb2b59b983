//! The file's JSON schema, for editors. It is made from the parser's keys and clap's options.

use clap::builder::PossibleValue;
use clap::{Arg, ArgAction, Command};
use serde_json::{Map, Value, json};

use super::keys::{self, FileKey, ValueShape};
use super::options::{file_arguments, workflows};

/// Draft 7, which the YAML language server reads.
pub fn schema() -> String {
    let all = workflows();
    let names: Vec<&str> = all.get_subcommands().map(Command::get_name).collect();
    let mut definitions = Map::new();
    definitions.insert("workflow".to_owned(), json!({"enum": names}));
    let mut rules = vec![needs("workflow")];
    for workflow in all.get_subcommands() {
        let name = workflow.get_name();
        let options = options_of(workflow, &mut definitions);
        definitions.insert(name.to_owned(), options);
        let names_it = |key: &str| json!({"properties": {key: {"const": name}}, "required": [key]});
        let one = json!({"options": reference(name)});
        rules.push(json!({
            "if": names_it("workflow"),
            "then": {"properties": {
                "options": reference(name),
                "overrides": {"properties": one, "items": {"properties": one}},
            }},
        }));
    }
    let of_a_fleet = keys::OF_A_FLEET.map(|key| (key, ["clusters"]));
    let mut schema = map(&keys::FILE);
    schema["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    schema["title"] = json!("A maintenance for windlass apply");
    schema["dependencies"] = of_a_fleet.into_iter().collect();
    schema["allOf"] = rules.into();
    schema["definitions"] = definitions.into();
    format!("{schema:#}\n")
}

fn needs(key: &str) -> Value {
    json!({"required": [key]})
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/definitions/{name}")})
}

fn map(keys: &[FileKey]) -> Value {
    let properties = keys.iter().map(|key| {
        let mut schema = shape(key.value);
        schema["description"] = key.about.into();
        (key.name, schema)
    });
    closed(&properties.collect())
}

fn closed(properties: &Value) -> Value {
    json!({"type": ["object", "null"], "properties": properties, "additionalProperties": false})
}

fn one_or_many(one: &Value) -> Value {
    json!({"anyOf": [one, {"type": "array", "minItems": 1, "items": one}]})
}

fn shape(value: ValueShape) -> Value {
    // To an editor, `4.18` is a number.
    let text = json!({"type": ["string", "number"]});
    match value {
        ValueShape::Text => text,
        ValueShape::Texts => one_or_many(&text),
        ValueShape::Matching(pattern) => json!({"type": ["string", "number"], "pattern": pattern}),
        ValueShape::Count(least) => json!({
            "type": ["integer", "string"],
            "minimum": least,
            "pattern": "^([0-9]+|(100|[0-9]{1,2}) *%)$",
        }),
        // A number other than 0 lacks its unit.
        ValueShape::Duration => json!({"type": ["string", "integer"], "maximum": 0}),
        ValueShape::Flag => json!({
            "type": ["boolean", "string"],
            "pattern": "^(true|false|yes|no|on|off)$",
        }),
        ValueShape::Workflow => json!({"allOf": [reference("workflow")]}),
        ValueShape::Options => json!({"type": ["object", "null"]}),
        ValueShape::Labels => json!({
            "type": ["object", "null"],
            "additionalProperties": {"type": ["string", "number", "boolean"]},
        }),
        ValueShape::Map(keys) => map(keys),
        ValueShape::Maps(keys, needed) => {
            let mut one = map(keys);
            one["type"] = "object".into();
            one["oneOf"] = needed.iter().copied().map(needs).collect();
            one_or_many(&one)
        }
    }
}

/// An option that several workflows share is defined once.
fn options_of(workflow: &Command, definitions: &mut Map<String, Value>) -> Value {
    let mut properties = Map::new();
    let mut conflicts = Map::new();
    for argument in file_arguments(workflow) {
        let Some(long) = argument.get_long() else {
            continue;
        };
        let schema = option(argument);
        let same = definitions.iter().find(|(_, known)| **known == schema);
        let own = || format!("{}.{long}", workflow.get_name());
        let name = same.map_or_else(own, |(name, _)| name.clone());
        properties.insert(long.to_owned(), reference(&name));
        definitions.insert(name, schema);
        let others = workflow.get_arg_conflicts_with(argument).into_iter();
        let others: Vec<Value> = others.filter_map(Arg::get_long).map(needs).collect();
        if !others.is_empty() {
            conflicts.insert(long.to_owned(), json!({"not": {"anyOf": others}}));
        }
    }
    let mut schema = closed(&properties.into());
    schema["dependencies"] = conflicts.into();
    schema
}

fn option(argument: &Arg) -> Value {
    let choices = argument.get_possible_values();
    let choices: Vec<&str> = choices.iter().map(PossibleValue::get_name).collect();
    let mut schema = if !argument.get_action().takes_values() {
        shape(ValueShape::Flag)
    } else if choices.is_empty() {
        shape(ValueShape::Text)
    } else {
        json!({"enum": choices})
    };
    if matches!(argument.get_action(), ArgAction::Append) {
        schema = one_or_many(&schema);
    }
    let help = argument.get_help().map(ToString::to_string);
    schema["description"] = help.unwrap_or_default().into();
    schema
}

#[cfg(test)]
mod tests;
