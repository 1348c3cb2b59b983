//! The requests that a run sent, as text and JSON.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use windlass_cluster::{SentRequest, shell};
use windlass_engine::{CommandId, Event, Observation, Record, Timestamp};

use crate::local_time;
use crate::report::format::{self, PushLine as _};

/// A request, with the step that sent it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedRequest {
    /// When it was answered, or given up.
    pub at: Timestamp,
    /// `None` if it restored a change that another actor had undone.
    pub step: Option<CommandId>,
    pub summary: String,
    pub request: SentRequest,
}

/// A run's requests, in order.
pub fn requests_in(records: &[Record]) -> Vec<RecordedRequest> {
    let mut summaries = BTreeMap::new();
    let mut requests = Vec::new();
    for record in records {
        if let Event::ActivityScheduled { command, summary, .. } = &record.event {
            summaries.insert(*command, summary.as_str());
        } else if let Some(observation) = Observation::of(&record.event)
            && let Some(request) = observation.read(SentRequest::KIND)
        {
            let summary = observation.step.and_then(|step| summaries.get(&step));
            requests.push(RecordedRequest {
                at: record.at,
                step: observation.step,
                summary: (*summary.unwrap_or(&"restore a temporary change")).to_owned(),
                request,
            });
        }
    }
    requests
}

impl RecordedRequest {
    /// Its JSON body, or the words of its command as a shell takes them.
    pub fn body(&self) -> Option<String> {
        let body = self.request.body.as_ref()?;
        let words = serde_json::from_value::<Vec<String>>(body.clone());
        Some(words.map_or_else(|_| body.to_string(), |words| shell::join(&words)))
    }

    pub fn object(&self) -> Value {
        let SentRequest { method, target, body, answer } = &self.request;
        json!({
            "at": format::rfc3339(self.at),
            // The step's number.
            "step": self.step,
            "summary": self.summary,
            // An HTTP method, or `EXEC` for a command in a pod, or `SSH` for one on a host.
            "method": method,
            "target": target,
            "body": body,
            "answer": answer,
        })
    }
}

/// A line for each request, and its body below. Nothing is cut to the terminal's width.
pub fn table(requests: &[RecordedRequest]) -> String {
    let mut text = String::new();
    let mut last_day = String::new();
    for one in requests {
        let day = format!("{} {}", local_time::day(one.at), local_time::zone(one.at));
        if day != last_day {
            text.line(format!("── {day} ──"));
            last_day = day;
        }
        let SentRequest { method, target, answer, .. } = &one.request;
        let step = one.step.map_or("-".to_owned(), |step| step.to_string());
        let clock = local_time::clock(one.at);
        text.line(format!("{clock}  {step:>5}  {method} {target}  ({answer})"));
        if let Some(body) = one.body() {
            text.line(format!("{:17}{body}", ""));
        }
    }
    text
}
