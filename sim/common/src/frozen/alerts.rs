//! The alerts that a dump has saved, each in the form of Prometheus's `/api/v1/alerts`.

use std::path::Path;

use serde_json::{Value, json};
use windlass_input::InputError;
use windlass_input::limits::SNAPSHOT;

/// Insights keeps no more.
const INSIGHTS_LIMIT: usize = 1000;

/// `None` if the file has something else.
pub(super) fn read(file: &Path, text: &str) -> Result<Option<Vec<Value>>, InputError> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    // The silenced ones are among the others too.
    let is_list = name.ends_with("alerts.json") && name != "silenced_alerts.json";
    if !is_list && name != "rules.json" {
        return Ok(None);
    }
    let answer: Value = SNAPSHOT.json(text)?;
    if let Some(alerts) = answer.as_array() {
        if alerts.len() == INSIGHTS_LIMIT {
            return Err(InputError::new("it has only the first 1,000 alerts", "check the cluster"));
        }
        return Ok(Some(alerts.iter().map(of_alertmanager).collect()));
    }
    if answer["status"] != "success" {
        return Ok(None);
    }
    let data = &answer["data"];
    let rules = items(&data["groups"]).flat_map(|group| items(&group["rules"]));
    let alerts = rules.chain([data]).flat_map(|it| items(&it["alerts"]));
    Ok(Some(alerts.cloned().collect()))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Alertmanager is sent only the alerts that fire.
fn of_alertmanager(alert: &Value) -> Value {
    json!({
        "labels": alert["labels"],
        "annotations": alert["annotations"],
        "state": "firing",
        "activeAt": alert["startsAt"].as_str().unwrap_or_default(),
    })
}
