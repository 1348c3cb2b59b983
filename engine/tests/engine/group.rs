//! Several workers on one journal: a request is recorded once, with or without a worker for its run.

use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::{Action, Request};
use windlass_engine::journal::{Journal as _, MemoryJournal};
use windlass_engine::{
    ActivityContext, Clock, Effect, Event, GroupEvent, Json, Registry, RunId, StepDef, Timestamp,
    TokioClock, Until, Worker, WorkerGroup, WorkerHandle, WorkerOptions, WorkflowContext,
};

const WRITE: StepDef<(), String> = StepDef::new("write", Effect::Declare);

/// Its step takes two seconds, and returns the name of the system that it ran on.
fn registry(system: &str) -> Registry {
    let write = |cx: ActivityContext<String>, ()| async move {
        cx.sleep(Duration::from_secs(2)).await;
        Ok(cx.world().clone())
    };
    let job = |ctx: WorkflowContext, ()| async move { ctx.call(&WRITE, ()).await };
    Registry::new().step(&WRITE, &Arc::new(system.to_owned()), write).workflow("job", 1, job)
}

struct TestGroup {
    group: WorkerGroup,
    journal: MemoryJournal,
    clock: Arc<dyn Clock>,
}

impl TestGroup {
    fn new() -> Self {
        let journal = MemoryJournal::new();
        let clock: Arc<dyn Clock> = Arc::new(TokioClock::starting_at(Timestamp::from_micros(0)));
        let shared = clock.clone();
        let clock_of = move |_: Option<&str>| shared.clone();
        let group = WorkerGroup::new(Box::new(journal.reopen()), registry("none"), clock_of);
        Self { group: group.unwrap(), journal, clock }
    }

    /// Serves the group until the request is answered, and returns what it reported.
    async fn send(&mut self, run: RunId, what: Action) -> Vec<GroupEvent> {
        let handle = self.group.handle();
        let request = Request { run, by: "ana".to_owned(), reason: None, what };
        let mut answer = std::pin::pin!(handle.send(request));
        let mut events = Vec::new();
        loop {
            tokio::select! {
                biased;
                answer = &mut answer => break answer.unwrap().unwrap(),
                event = self.group.next() => events.extend(event.unwrap()),
            }
        }
        events
    }

    async fn start(&mut self, system: &str) -> (RunId, WorkerHandle) {
        let run = RunId::from_bytes([system.as_bytes()[0]; 16]);
        let start = Action::Start {
            workflow: "job".to_owned(),
            revision: 1,
            build: "test".to_owned(),
            input: Json::null(),
            cluster: Some(system.to_owned()),
            approvals: Vec::new(),
            plan: None,
        };
        let events = self.send(run, start).await;
        assert!(matches!(&events[..], [GroupEvent::Offered(state)] if state.run == run));
        let options = WorkerOptions { until: Until::Ended, ..WorkerOptions::default() };
        let make = |journal| Worker::new(journal, registry(system), self.clock.clone(), options);
        (run, self.group.spawn(system, &[run], make))
    }

    fn events(&self, run: RunId) -> Vec<Event> {
        let mut events = Vec::new();
        let mut keep = |record: windlass_engine::Record| {
            events.push(record.event);
            std::ops::ControlFlow::Continue(())
        };
        self.journal.clone().replay(run, &mut keep).unwrap();
        events
    }
}

#[tokio::test(start_paused = true)]
async fn each_run_acts_on_its_own_system() {
    let mut test = TestGroup::new();
    let runs = [("a", test.start("a").await.0), ("b", test.start("b").await.0)];
    while !test.group.is_idle() {
        test.group.next().await.unwrap();
    }
    for (system, run) in runs {
        let output = Json::of(&system).unwrap();
        assert_eq!(test.events(run).pop(), Some(Event::RunCompleted { output }));
    }
}

/// Catches: the group appends while the stopping worker still records its last result.
#[tokio::test(start_paused = true)]
async fn a_request_waits_for_a_worker_that_is_stopping() {
    let mut test = TestGroup::new();
    let (run, worker) = test.start("a").await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    worker.stop();
    let reported = test.send(run, Action::Note { text: "seen".to_owned() }).await;
    assert!(matches!(reported[..], [GroupEvent::WorkerEnded { .. }, GroupEvent::Changed(_)]));
    let events = test.events(run);
    let is_in_order = matches!(
        events[2..],
        [Event::ActivityScheduled { .. }, Event::ActivityCompleted { .. }, Event::NoteAdded { .. }]
    );
    assert!(is_in_order, "{events:?}");
}
