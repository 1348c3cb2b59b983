//! Compares the cluster with what is right. A cell that holds work back is its own control: once
//! the stop is over, the work must begin.

use chrono::{DateTime, TimeDelta, Utc};
use windlass_cluster::lease::STOP_PREFIX;
use windlass_runner::{Failure, FailureClass, current_user};

use super::cell::{Cell, No, Right, Way};
use super::evening::{Attempt, Evening, POOL_GATE};
use super::options::{WHY, at};
use super::scene::{Laptop, Scene, Typed};
use super::script::ScriptState;

/// As long as a cell watches an open window, so work that takes longer would prove nothing.
const BEGINS_WITHIN: TimeDelta = TimeDelta::minutes(29);

/// Enough for the control plane's update.
const POOL_WITHIN: TimeDelta = TimeDelta::hours(2);

impl Evening {
    pub(super) async fn check(&mut self, attempt: &Attempt) {
        let Cell { no, way, .. } = self.cell;
        let midnight = at("23:59") + TimeDelta::minutes(1);
        match self.cell.right() {
            Right::Begins => self.assert_begins(midnight).await,
            Right::Held => {
                self.assert_nothing_begins(midnight).await;
                if way.is_new() && matches!(no, No::Freeze | No::FreezeByOc) {
                    self.assert_says(attempt, WHY);
                }
                self.lift().await;
                self.assert_begins(midnight + BEGINS_WITHIN).await;
            }
            Right::Ends => {
                self.assert_nothing_begins(midnight).await;
                self.unpause_and_resume().await;
                self.assert_nothing_begins(midnight + BEGINS_WITHIN).await;
                match &self.scene.script {
                    Some(script) => assert_eq!(script.state, ScriptState::Ended),
                    None => assert!(self.scene.open_run(self.worker).is_none(), "it is open"),
                }
            }
            Right::Asks if no == No::PoolPause => self.check_gate_asks().await,
            Right::Asks => {
                self.assert_nothing_begins(midnight).await;
                self.assert_says(attempt, WHY);
                let failure = failure_of(attempt).expect("it needs a digest");
                assert_eq!(failure.kind, FailureClass::NeedsPerson);
                let (_, digest) = failure.next.rsplit_once("--digest ").unwrap();
                let line = format!("{} --digest {digest}", self.timer());
                self.scene.command(self.worker, &line).await.succeeds();
                self.assert_goes_on(midnight + BEGINS_WITHIN).await;
            }
            Right::Shows => {
                self.assert_goes_on(midnight).await;
                self.assert_says(attempt, WHY);
            }
            Right::StartFails => {
                self.assert_nothing_begins(midnight).await;
                match &self.scene.script {
                    Some(script) => assert_eq!(script.state, ScriptState::Ended),
                    None => assert!(failure_of(attempt).is_some(), "the start does not fail"),
                }
                let obstacle = if no == No::PoolPause {
                    "worker is already paused"
                } else if self.scene.open_run(Laptop::Ana).is_some() {
                    self.run.as_str()
                } else {
                    WHY
                };
                self.assert_says(attempt, obstacle);
            }
            right @ (Right::StopFails | Right::Moot(_)) => panic!("{right:?} begins no work"),
        }
    }

    pub(super) fn check_stop_fails(&self, said: &Typed) {
        assert!(said.failure().is_some(), "it reports a stop");
        let user = current_user();
        let holder = if self.cell.way == Way::RestRunbook {
            "runbook"
        } else {
            // Both laptops have this machine's name.
            user.rsplit('@').next().unwrap()
        };
        let text = said.text();
        let names_it = text.contains(&self.run) && text.contains(holder);
        assert!(names_it, "it does not name run {} and {holder}", self.run);
    }

    async fn check_gate_asks(&mut self) {
        let worker = self.worker;
        let asks = move |scene: &Scene| match &scene.script {
            Some(script) => script.state == ScriptState::Asks("paused-pool-worker".to_owned()),
            None => open_gate(scene, worker).is_some_and(|gate| gate == POOL_GATE),
        };
        let has_begun = self.has_begun();
        let limit = self.scene.now() + POOL_WITHIN;
        self.scene.until(limit, |it| asks(it) || has_begun(it)).await;
        let later = self.scene.now() + TimeDelta::minutes(10);
        self.assert_nothing_begins(later).await;
        assert!(asks(&self.scene), "the gate does not ask");
        if let Some(script) = &mut self.scene.script {
            script.releases_pools = true;
        }
        self.assert_goes_on(later + POOL_WITHIN).await;
    }

    /// A paused pool holds only its own nodes.
    fn has_begun(&self) -> impl Fn(&Scene) -> bool + use<> {
        let before = self.disruptions;
        let is_of_pool = self.cell.no == No::PoolPause;
        move |scene| {
            let mut new = scene.sim.disruptions().into_iter().skip(before);
            new.any(|it| !is_of_pool || it.pool == "worker")
        }
    }

    async fn assert_nothing_begins(&mut self, until: DateTime<Utc>) {
        let has_begun = self.has_begun();
        // What the next day begins at once is not looked at.
        let limit = until - TimeDelta::milliseconds(1);
        let has_begun = self.scene.until(limit, has_begun).await;
        let new = &self.scene.sim.disruptions()[self.disruptions..];
        assert!(!has_begun, "work has started: {new:?}");
    }

    async fn assert_begins(&mut self, limit: DateTime<Utc>) {
        let has_begun = self.has_begun();
        assert!(self.scene.until(limit, has_begun).await, "no work begins");
    }

    /// The same with a person who approves the pool's gate.
    async fn assert_goes_on(&mut self, limit: DateTime<Utc>) {
        let worker = self.worker;
        let has_begun = self.has_begun();
        let asks = |scene: &Scene| open_gate(scene, worker).is_some_and(|gate| gate == POOL_GATE);
        self.scene.until(limit, |it| has_begun(it) || asks(it)).await;
        if asks(&self.scene) && self.scene.script.is_none() {
            let run = self.scene.open_run(worker).unwrap().run;
            let line = format!("approve {run:#} {POOL_GATE}");
            self.scene.command(worker, &line).await.succeeds();
            self.resume().await;
        }
        self.assert_begins(limit).await;
    }

    #[track_caller]
    fn assert_says(&self, attempt: &Attempt, words: &str) {
        let text = match attempt {
            Attempt::Command(typed) => typed.text(),
            Attempt::Page(text, _) => text.clone(),
            Attempt::Unattended => self.runbook.clone() + &self.scene.script.as_ref().unwrap().text,
        };
        assert!(text.contains(words), "it does not say {words:?}");
    }

    /// A blackout is over by itself.
    async fn lift(&mut self) {
        let Cell { no, way, .. } = self.cell;
        if no == No::Freeze {
            let id = self.only_stop().replace(STOP_PREFIX, "");
            let line = format!("freeze --lift {id} --reason over");
            self.scene.command(Laptop::Ana, &line).await.succeeds();
        } else if no == No::FreezeByOc || (no == No::Pause && way.is_runbook()) {
            let key = self.only_stop();
            self.scene.annotate_lease(&key, None);
        } else if matches!(no, No::Pause | No::CancelOfReplacement | No::Rollback)
            // An adopted run is paused if its replica lacks a new calendar.
            || (way == Way::Adopt && !no.is_in_calendar())
        {
            self.unpause_and_resume().await;
        }
    }

    pub(super) fn only_stop(&self) -> String {
        let annotations = self.scene.lease_annotations();
        let keys = annotations.as_object().unwrap().keys();
        let stops: Vec<&String> = keys.filter(|key| key.starts_with(STOP_PREFIX)).collect();
        assert_eq!(stops.len(), 1, "{stops:?}");
        stops[0].clone()
    }

    async fn unpause_and_resume(&mut self) {
        // Pauses add up: an adoption or a recovery makes one of its own, beside Ana's.
        let has_two = matches!(self.cell.way, Way::Adopt | Way::Recover);
        for _ in 0..=usize::from(has_two) {
            let runs = self.scene.open_runs(self.worker);
            for run in runs.iter().filter(|run| run.paused.is_some()) {
                let line = format!("unpause {:#} --reason over", run.run);
                self.scene.command(self.worker, &line).await;
            }
        }
        self.resume().await;
    }

    async fn resume(&mut self) {
        if !self.scene.has_runner(self.worker) {
            self.scene.command(self.worker, "resume --yes").await;
        }
    }
}

fn open_gate(scene: &Scene, laptop: Laptop) -> Option<String> {
    let run = scene.open_run(laptop)?;
    run.open_gates().next().map(str::to_owned)
}

fn failure_of(attempt: &Attempt) -> Option<Failure> {
    match attempt {
        Attempt::Command(typed) => typed.failure(),
        Attempt::Page(_, failure) => failure.clone(),
        Attempt::Unattended => None,
    }
}
