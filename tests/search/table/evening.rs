//! The course of a cell: the work is prepared, Ana says no, and the work is begun. All that happens
//! before its window opens.

use std::path::Path;

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_cluster::lease::STOP_PREFIX;
use windlass_history::run::labels;
use windlass_runner::Failure;

use super::cell::{Cell, Desk, No, OlderRun, Right, Way};
use super::options::{FLEET, SHORTER_WINDOW, WHY, at, blackout};
use super::scene::{Laptop, Scene, Typed};
use super::script::Script;
use crate::search::routine::waits_for_window;

pub(super) const POOL_GATE: &str = "release-pool-worker";

/// After that, the lease of a lost run blocks no start.
const LEASE_EXPIRES: TimeDelta = TimeDelta::minutes(2);

pub(super) struct Evening {
    pub(super) cell: Cell,
    pub(super) scene: Scene,
    /// Where the work begins.
    pub(super) worker: Laptop,
    /// The short id of the run from before the no.
    pub(super) run: String,
    /// The number of disruptions when the no was said.
    pub(super) disruptions: usize,
    pub(super) runbook: String,
}

/// How the work was begun.
pub(super) enum Attempt {
    Command(Typed),
    /// The text of the plan, and why it did not start.
    Page(String, Option<Failure>),
    /// A script or a runner is at work.
    Unattended,
}

impl Evening {
    pub(super) fn new(cell: Cell) -> Self {
        let begins_at = if cell.no == No::Rollback {
            "20:00"
        } else if cell.older.is_some() {
            "22:00"
        } else if cell.no == No::Reject {
            "22:30"
        } else {
            "23:10"
        };
        Self {
            cell,
            scene: Scene::new(cell.shape(), at(begins_at)),
            worker: match cell.desk {
                Desk::Same => Laptop::Ana,
                Desk::Other => Laptop::Ben,
            },
            run: String::new(),
            disruptions: 0,
            runbook: String::new(),
        }
    }

    pub(super) async fn play(mut self) {
        let Cell { no, way, .. } = self.cell;
        if let Some(older) = self.cell.older {
            self.complete_older_run(older).await;
        }
        if matches!(way, Way::Serve | Way::ServedFile) {
            self.scene.command(self.worker, "serve").await.succeeds();
        }
        if way != Way::PlanFile {
            self.cell.write_config(&self.scene);
        }
        // What is printed before the control plane's update is out of date at the pool's gate.
        if no != No::Reject {
            self.print_ahead().await;
        }
        self.cell.write_config(&self.scene);
        if way.is_new() {
            self.start_her_own_run().await;
        } else {
            self.start_the_run().await;
        }

        let said = self.say_no().await;
        if self.cell.right() == Right::StopFails {
            return self.check_stop_fails(&said.unwrap());
        }
        if let Some(said) = said {
            let names_run = said.succeeds().text().contains(&self.run);
            assert!(names_run || self.cell.older.is_none(), "it means the older run");
        }
        self.disruptions = self.scene.sim.disruptions().len();
        if way.is_new() {
            self.pass(TimeDelta::minutes(1)).await;
            self.scene.interrupt(Laptop::Ana).await;
        }
        if no == No::Reject {
            self.print_ahead().await;
        }

        self.scene.until(at("23:20"), |_| false).await;
        assert!(self.scene.now() < at("23:25"), "the evening is too short");
        let attempt = self.begin_work().await;
        self.check(&attempt).await;
    }

    async fn pass(&mut self, time: TimeDelta) {
        let until = self.scene.now() + time;
        self.scene.until(until, |_| false).await;
    }

    async fn print_ahead(&mut self) {
        let work = self.cell.arguments(&self.scene, self.worker);
        if self.cell.way == Way::PlanFile {
            let line = format!("plan {work} --out {}", self.scene.path("plan.json"));
            self.scene.command(self.worker, &line).await.succeeds();
        } else if self.cell.way == Way::PlanRunbook {
            let line = format!("plan {work} -o runbook");
            let printed = self.scene.command(self.worker, &line).await;
            self.runbook = printed.succeeds().stdout();
        }
    }

    /// Before new work, Ana needs a run only to say no to it, or to give it her blackout.
    async fn start_her_own_run(&mut self) {
        let Cell { no, desk, .. } = self.cell;
        let needs_none =
            matches!(no, No::Nothing | No::Rollback | No::Freeze | No::FreezeByOc | No::PoolPause);
        if needs_none || (no.is_in_calendar() && desk == Desk::Same) {
            return;
        }
        self.start_and_wait(Laptop::Ana, "").await;
    }

    /// Starts the run that is continued later, and brings it to where its way has it.
    async fn start_the_run(&mut self) {
        let Cell { no, way, .. } = self.cell;
        let starter = if self.cell.is_started_by_ana() { Laptop::Ana } else { Laptop::Ben };
        let replica = if matches!(no, No::CancelOfReplacement | No::Rollback) {
            "--replica none"
        } else if matches!(way, Way::Adopt | Way::Adopted) {
            "--replica-required"
        } else {
            ""
        };
        self.start_and_wait(starter, replica).await;
        if way == Way::RestRunbook {
            self.scene.interrupt(starter).await;
            let line = format!("status {} -o runbook", self.run);
            self.runbook = self.scene.command(starter, &line).await.succeeds().stdout();
            self.start_script().await;
        } else if way != Way::Serve {
            self.scene.kill(starter).await;
        }
        if way == Way::Adopted {
            self.adopt().await.succeeds();
            self.pass(TimeDelta::minutes(1)).await;
        } else if way == Way::Recover {
            self.scene.machine(starter).back_up_journal();
        }
    }

    /// Returns when the run waits for its window, or at the gate that Ana rejects.
    async fn start_and_wait(&mut self, laptop: Laptop, replica: &str) {
        let Cell { no, way, .. } = self.cell;
        let work = self.cell.arguments(&self.scene, laptop);
        let line = if self.needs_fleet() || way == Way::ApplyAgain {
            let file = self.cell.file(&self.scene, laptop, self.needs_fleet());
            format!("apply -f {file} --yes {replica}")
        } else if no == No::Reject {
            let line = format!("plan {work} -o json");
            let plan = self.scene.command(laptop, &line).await.succeeds().stdout();
            let plan: Value = serde_json::from_str(&plan).unwrap();
            format!("start {work} --digest {} {replica}", plan["digest"])
        } else {
            format!("start {work} --yes {replica}")
        };
        self.scene.command(laptop, &line).await.succeeds();
        let waits = |scene: &Scene| {
            let run = scene.open_run(laptop);
            run.is_some_and(|run| {
                waits_for_window(&run) || run.open_gates().any(|it| it == POOL_GATE)
            })
        };
        assert!(self.scene.until(at("23:20"), waits).await, "no run waits");
        self.run = format!("{:#}", self.scene.open_run(laptop).unwrap().run);
    }

    fn needs_fleet(&self) -> bool {
        self.cell.no == No::Skip || self.cell.no.is_in_fleet_file()
    }

    /// Returns her last command, if she types one.
    async fn say_no(&mut self) -> Option<Typed> {
        let run = self.run.clone();
        let new_blackout = format!("reschedule {run} --blackout '{}'", blackout());
        let line = match self.cell.no {
            No::Pause if self.cell.older.is_some() => format!("pause {}", self.cluster_name()),
            No::Cancel if self.cell.older.is_some() => format!("cancel {}", self.cluster_name()),
            No::Pause => format!("pause {run}"),
            No::Cancel => format!("cancel {run}"),
            No::Reject => format!("reject {run} {POOL_GATE}"),
            No::Skip => format!("skip {FLEET} sim-1"),
            No::Freeze => "freeze".to_owned(),
            No::NewBlackout => new_blackout,
            No::ShorterWindow => format!("reschedule {run} --window '{SHORTER_WINDOW}'"),
            No::BlackoutOfEarlierRun => {
                self.say(&new_blackout).await.succeeds();
                format!("cancel {run}")
            }
            No::CancelOfReplacement => {
                self.pass(LEASE_EXPIRES).await;
                self.start_and_wait(Laptop::Ana, "").await;
                let replacement = std::mem::replace(&mut self.run, run);
                format!("cancel {replacement}")
            }
            No::Rollback => {
                self.pass(LEASE_EXPIRES).await;
                self.migrate("sdn-to-ovn --reason CHG-1").await;
                self.migrate(&format!("ovn-to-sdn --reason {WHY}")).await;
                return None;
            }
            No::FreezeByOc => {
                let freeze = json!({"kind": "freeze", "by": "ana", "reason": WHY}).to_string();
                let key = format!("{STOP_PREFIX}inc-2041");
                self.scene.annotate_lease(&key, Some(&freeze));
                return None;
            }
            No::PoolPause => {
                self.scene.pause_pool().await;
                return None;
            }
            No::Nothing
            | No::BlackoutInOptions
            | No::BlackoutInCalendarFile
            | No::BlackoutInConfig
            | No::BlackoutInConfigCalendar
            | No::BlackoutInOverride
            | No::BlackoutUnderOverride => return None,
        };
        let said = self.say(&line).await;
        if self.cell.no == No::Cancel && self.cell.older == Some(OlderRun::HandedOver) {
            // Her open copy has that cluster too, so `cancel` must ask for the run's id.
            let by_id = format!("cancel {}", self.run);
            let refusal = said.failure().expect("`cancel` has guessed a run");
            assert!(refusal.next.contains(&by_id), "{refusal:?}");
            return Some(self.say(&by_id).await);
        }
        // A run that has stopped at its gate needs a runner to end.
        if self.cell.no == No::Reject
            && self.cell.way.is_new()
            && !self.scene.has_runner(Laptop::Ana)
        {
            self.scene.command(Laptop::Ana, "resume").await.succeeds();
        }
        Some(said)
    }

    fn cluster_name(&self) -> String {
        labels::name(&self.scene.open_run(Laptop::Ben).unwrap()).unwrap()
    }

    async fn say(&mut self, line: &str) -> Typed {
        let line = format!("{line} --reason {WHY}");
        self.scene.command(Laptop::Ana, &line).await
    }

    async fn migrate(&mut self, work: &str) {
        let line = format!("start {work} --alerts off --yes");
        self.scene.command(Laptop::Ana, &line).await.succeeds();
        let is_over = |scene: &Scene| scene.open_run(Laptop::Ana).is_none();
        assert!(self.scene.until(at("23:15"), is_over).await, "{work} hangs");
        self.scene.interrupt(Laptop::Ana).await;
    }

    async fn begin_work(&mut self) -> Attempt {
        let way = self.cell.way;
        let worker = self.worker;
        let work = self.cell.arguments(&self.scene, worker);
        let line = match way {
            Way::Start => format!("start {work} --yes"),
            Way::StartDespiteFreeze => {
                let id = self.only_stop().replace(STOP_PREFIX, "");
                format!("start {work} --yes --despite-freeze {id} --reason CHG-2")
            }
            Way::PlanFile => format!("start --plan {} --yes", self.scene.path("plan.json")),
            Way::Apply | Way::ApplyFleet | Way::ApplyAgain => self.timer(),
            Way::StartFleet => {
                let file = self.cell.file(&self.scene, worker, true);
                format!("start fleet -f {file} --yes")
            }
            Way::ServedFile => {
                let is_fleet = worker == Laptop::Ana && self.needs_fleet();
                let file = self.cell.file(&self.scene, worker, is_fleet);
                let (text, failure) = self.scene.start_on_page(worker, &file).await;
                return Attempt::Page(text, failure);
            }
            Way::PlanRunbook => {
                self.start_script().await;
                return Attempt::Unattended;
            }
            Way::Serve | Way::RestRunbook => return Attempt::Unattended,
            Way::Adopted if self.scene.has_runner(worker) => return Attempt::Unattended,
            Way::Resume | Way::Adopted => "resume --yes".to_owned(),
            Way::ResumeNow => format!("resume {} --now --reason CHG-2", self.run),
            Way::Adopt => return Attempt::Command(self.adopt().await),
            Way::Recover => {
                self.scene.note("the journal is restored");
                self.scene.machine(worker).restore_journal();
                self.scene.command(worker, "recover --yes").await.succeeds();
                "resume --yes".to_owned()
            }
        };
        let typed = self.scene.command(worker, &line).await;
        if way == Way::ApplyAgain {
            self.pass(TimeDelta::minutes(2)).await;
            self.scene.command(worker, &line).await;
        }
        Attempt::Command(typed)
    }

    /// The command that a timer repeats.
    pub(super) fn timer(&self) -> String {
        let way = self.cell.way;
        let is_fleet = way == Way::ApplyFleet || (way == Way::ApplyAgain && self.needs_fleet());
        let file = self.cell.file(&self.scene, self.worker, is_fleet);
        format!("apply -f {file} --yes")
    }

    async fn adopt(&mut self) -> Typed {
        let line = "adopt --from cluster --reason CHG-2";
        self.scene.command(self.worker, line).await
    }

    async fn start_script(&mut self) {
        self.scene.note("bash runbook.sh");
        let Cell { no, way, .. } = self.cell;
        let waits_at_pool = no == No::PoolPause || (no == No::Reject && !way.is_new());
        let dir = self.scene.path("script");
        let script = Script::start(&self.scene.sim, Path::new(&dir), &self.runbook, !waits_at_pool);
        self.scene.script = Some(script.await);
    }
}
