//! An activity that emits a word, and hand-built histories.

use serde::{Deserialize, Serialize};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, CommandId, Effect, Event, Json, Record,
    RunId, Timestamp,
};

#[derive(Clone, Serialize, Deserialize)]
pub struct Echo {
    pub word: String,
}

impl Activity for Echo {
    const NAME: ActivityName = ActivityName::new("say");
    const EFFECT: Effect = Effect::Observe;
    type World = ();
    type Output = String;

    fn summary(&self) -> String {
        format!("say {}", self.word)
    }

    async fn run(self, _: ActivityContext<()>) -> Result<String, ActivityError> {
        Ok(self.word)
    }
}

pub fn echo(word: &str) -> Echo {
    Echo { word: word.to_owned() }
}

/// Builds a history by hand, one event per second.
pub struct History(pub Vec<Record>);

impl History {
    pub fn of(workflow: &str) -> Self {
        let input = Json::null();
        let workflow = workflow.to_owned();
        let build = "test".to_owned();
        let by = "tester".to_owned();
        Self(Vec::new()).then(Event::RunStarted {
            workflow,
            revision: 1,
            build,
            input,
            cluster: None,
            by,
        })
    }

    pub fn then(mut self, event: Event) -> Self {
        let seq = self.0.len() as u64 + 1;
        let at = Timestamp::from_micros(1_000_000 * i64::try_from(seq).unwrap());
        self.0.push(Record { global: seq, run: RunId::from_bytes([1; 16]), seq, at, event });
        self
    }

    /// Records that the word was scheduled at `old.rs:7`.
    pub fn asked(self, command: u32, word: &str) -> Self {
        self.then(Event::ActivityScheduled {
            command: CommandId(command),
            activity: "say".to_owned(),
            class: Effect::Observe,
            input: Json::of(&echo(word)).unwrap(),
            summary: format!("say {word}"),
            site: "old.rs:7".to_owned(),
            approval: None,
        })
    }

    pub fn answered(self, command: u32, word: &str) -> Self {
        let output = Json::of(word).unwrap();
        self.then(Event::ActivityCompleted {
            command: CommandId(command),
            attempt: 1,
            output,
            evidence: None,
        })
    }
}

/// Source locations change with every edit, and lack `engine/` outside the workspace.
pub fn without_lines(message: &str) -> String {
    let message = message.replace("engine/tests/", "tests/").replace("tests/engine/", "tests/");
    let mut parts = message.split(".rs:");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let old = out.ends_with("old");
        out.push_str(".rs:");
        out.push_str(if old {
            part
        } else {
            part.trim_start_matches(|c: char| c.is_ascii_digit())
        });
    }
    out
}
