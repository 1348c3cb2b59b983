//! A freeze holds a write that no list names.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_activities::card::{ClusterActivity, Planning, card};
use windlass_activities::rbac::Permission;
use windlass_cluster::Cluster;
use windlass_engine::{
    ActivityContext, ActivityError, Event, Record, Registry, RunId, WorkflowContext, replay,
};

use super::*;
use crate::run::{Change, Rank};

#[derive(Clone, Serialize, Deserialize)]
struct DeleteWidget {}

impl ClusterActivity for DeleteWidget {
    card!("delete-widget", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "delete the widget".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, _: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Purpose {
    NewWork,
    Revert,
    Finishing,
    AfterFinishing,
    FinishingForEarlierRun,
}

async fn tidy_up(ctx: WorkflowContext, purpose: Purpose) -> WorkflowResult<()> {
    let run = Run::new(ctx, crate::Extras::default(), None);
    run.signal::<()>("go").await?;
    match purpose {
        Purpose::NewWork => {}
        Purpose::Revert => {
            let change = Change::new("widget", "a widget exists".to_owned(), Rank::Scratch);
            run.change_undone_by(change, DeleteWidget {})?;
            return run.revert(Rank::Scratch).await;
        }
        Purpose::Finishing => {
            let _finishing = run.finishing();
            return run.step(DeleteWidget {}).await;
        }
        Purpose::AfterFinishing => drop(run.finishing()),
        Purpose::FinishingForEarlierRun => run.finish_earlier_work(),
    }
    run.step(DeleteWidget {}).await
}

/// A history that gets the workflow's commands after each event.
struct Scene(Vec<Record>);

impl Scene {
    fn start(purpose: Purpose) -> Self {
        let mut scene = Self(Vec::new());
        scene.add(&json!({"RunStarted": {
            "workflow": "tidy-up", "revision": 1, "build": "1", "input": purpose, "by": "ana",
        }}));
        scene
    }

    fn push(&mut self, event: Event) {
        let seq = self.0.len() as u64 + 1;
        self.0.push(Record {
            global: seq,
            run: RunId::from_bytes([1; 16]),
            seq,
            at: Timestamp::default(),
            event,
        });
    }

    fn add(&mut self, event: &Value) {
        self.push(serde_json::from_str(&event.to_string()).unwrap());
        let registry = Registry::new().workflow("tidy-up", 1, tidy_up);
        for asked in replay(self.0.clone(), &registry).unwrap().asked {
            self.push(asked);
        }
    }

    fn signal(&mut self, signal: &str, payload: &Value) {
        self.add(&json!({"SignalReceived": {"signal": signal, "payload": payload, "by": "ben"}}));
    }

    fn freeze(&mut self, freezes: &[Stop]) {
        self.signal(STOPS_SIGNAL, &json!({"lease": "", "freezes": freezes}));
    }

    /// The commands of the deletion so far.
    fn deletions(&self) -> Vec<Value> {
        let command = |record: &Record| {
            let Event::ActivityScheduled { command, .. } = &record.event else {
                return None;
            };
            Some(json!(command))
        };
        self.0.iter().filter_map(command).collect()
    }
}

#[test]
fn a_freeze_holds_a_new_deletion_unless_it_reverts_or_finishes() {
    for (purpose, is_held) in [
        (Purpose::NewWork, true),
        (Purpose::Revert, false),
        (Purpose::Finishing, false),
        (Purpose::AfterFinishing, true),
        (Purpose::FinishingForEarlierRun, false),
    ] {
        let mut scene = Scene::start(purpose);
        scene.freeze(&[Stop::default()]);
        scene.signal("go", &Value::Null);
        assert_eq!(scene.deletions().is_empty(), is_held, "{purpose:?}");
        scene.freeze(&[]);
        assert_eq!(scene.deletions().len(), 1, "{purpose:?}");
    }
}

#[test]
fn a_deletion_that_a_freeze_overtakes_waits_for_its_end() {
    let mut scene = Scene::start(Purpose::NewWork);
    scene.signal("go", &Value::Null);
    scene.freeze(&[Stop::default()]);
    let error = ActivityError::permanent(ActivityError::EXPIRED, "a signal");
    let command = scene.deletions().remove(0);
    scene.add(&json!({"ActivityFailed": {"command": command, "attempt": 1, "error": error}}));
    assert_eq!(scene.deletions().len(), 1);
    scene.freeze(&[]);
    assert_eq!(scene.deletions().len(), 2);
}
