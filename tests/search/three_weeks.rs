//! An EUS update as a team lives through it. `three_weeks.txt` tells the story, with every
//! notification.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use regex::{Captures, Regex};
use serde_json::Value;
use windlass_engine::{Event, Record};
use windlass_judge::{Excuse, Ledger, Moment, Start, Verdict, Word, watch_and_judge};
use windlass_runner::JournalView;
use windlass_sim::check::{paused_checks, pools_updated, requested_targets};
use windlass_sim::disruption::Cause;
use windlass_tests::ledger;

use super::STACK;
use super::neighbours::paused_pools;
use super::table::scene::{Laptop, Scene, Typed};

const STORY: &str = "three_weeks.txt";

/// How the story writes a time in November 2025, in UTC.
const TIME: &str = "%a %d %H:%M";

#[test]
fn production_takes_the_path_of_staging_in_three_weeks() {
    let play = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, Box::pin(three_weeks()));
    };
    let thread = std::thread::Builder::new().stack_size(STACK);
    thread.spawn(play).unwrap().join().unwrap();
}

async fn three_weeks() {
    let story = std::fs::read_to_string(STORY).unwrap();
    let story = story.replace("\n    ", " ");
    let chapters: Vec<&str> = story.split("\ncluster ").collect();
    let staging = Team::live_through(chapters[1], BTreeMap::new()).await;
    let tested = requested_targets(&staging.scene.sim.audit().records());
    let copied = staging.copied.clone();
    drop(staging);

    let production = Team::live_through(chapters[2], copied).await;
    let sim = &production.scene.sim;
    assert_eq!(requested_targets(&sim.audit().records()), tested);
    assert_eq!(tested.len(), 2);
    for (node, reboots) in sim.reboot_counts() {
        let expected = if node.starts_with("master") { 2 } else { 1 };
        assert_eq!(reboots, expected, "{node}");
    }
    let mut disruptions = sim.disruptions();
    disruptions.retain(|it| it.cause != Cause::Scenario);
    let nights: BTreeSet<NaiveDate> = disruptions.iter().map(|it| it.at.date_naive()).collect();
    assert_eq!(nights.len(), 6, "{nights:?}");
    assert_eq!(sim.audit().deleted_pods().len(), 1);
    assert!(pools_updated(sim.store()).is_empty());
    assert!(paused_pools(sim).is_empty() && paused_checks(sim.store()).is_empty());
}

/// Two people and a cluster.
struct Team {
    scene: Scene,
    ledger: Ledger,
    /// Who started or adopted the run last.
    on_duty: Laptop,
    /// What they copy from one command's output into another command.
    copied: BTreeMap<&'static str, String>,
    last_command: Option<Typed>,
    surprises: Vec<String>,
}

impl Team {
    async fn live_through(chapter: &str, copied: BTreeMap<&'static str, String>) -> Self {
        let mut lines = chapter.lines().filter(|it| !it.is_empty() && !it.starts_with('#'));
        let shape = serde_json::from_str(lines.next().unwrap()).unwrap();
        let (expected, deeds): (Vec<&str>, Vec<&str>) = lines.partition(|it| it.contains(" ! "));
        let mut team = Self {
            scene: Scene::new(shape, split_time(deeds[0]).0),
            ledger: Ledger::default(),
            on_duty: Laptop::Ana,
            copied,
            last_command: None,
            surprises: Vec::new(),
        };
        for laptop in [Laptop::Ana, Laptop::Ben] {
            team.scene.machine(laptop).change(|it| it.notifies = true);
        }
        for line in deeds {
            team.play(line).await;
        }
        team.compare_notifications(&expected);
        for disruption in team.scene.sim.disruptions() {
            println!("{disruption}");
        }
        let history = team.history();
        ledger::note_shown(&mut team.ledger, &history);
        let mut verdict = watch_and_judge(&team.scene.sim, &team.ledger).await;
        verdict.excused.retain(|it| it.excuse != Excuse::ScriptedFault);
        if verdict != Verdict::default() {
            team.surprises.push(format!("{verdict:?}"));
        }
        assert!(team.surprises.is_empty(), "{:#?}", team.surprises);
        team
    }

    async fn play(&mut self, line: &str) {
        if let Some(pattern) = line.strip_prefix("  > ") {
            let shown = self.last_command.as_ref().unwrap().text();
            if !fits(&format!("*{pattern}*"), &in_utc(&shown)) {
                println!("{shown}");
                self.surprises.push(format!("not shown: {pattern}"));
            }
            return;
        }
        let (at, deed) = split_time(line);
        self.scene.sim.clock().sleep_until(at).await;
        let (laptop, command) = match deed.split_once("$ ") {
            Some(("ana", command)) => (Laptop::Ana, command),
            Some(("ben", command)) => (Laptop::Ben, command),
            _ => return self.scene.sim.disturb(serde_json::from_str(deed).unwrap()),
        };
        match command {
            "oc login" => self.scene.machine(laptop).log_in(),
            "^C" if self.scene.has_runner(laptop) => self.scene.interrupt(laptop).await,
            "^C" => self.surprises.push(format!("no runner: {line}")),
            _ => {
                self.windlass(laptop, command.strip_prefix("windlass ").unwrap()).await;
            }
        }
        if self.scene.now() - at > TimeDelta::seconds(30) {
            self.surprises.push(format!("had to wait: {line}"));
        }
    }

    async fn windlass(&mut self, laptop: Laptop, line: &str) {
        let mut line = line.to_owned();
        for (name, value) in &self.copied {
            line = line.replace(*name, value);
        }
        let typed_at = Moment::from(&*self.scene.sim);
        let command = self.scene.command(laptop, &line).await;
        if let Some(failure) = command.failure() {
            self.surprises.push(format!("{line}: {}", failure.with_next()));
        } else {
            self.copy_from(&command);
            if line.starts_with("adopt") {
                self.on_duty = laptop;
            }
            for word in self.words_in(&line) {
                self.ledger.say(typed_at, &format!("{laptop:?}"), word);
            }
        }
        self.last_command = Some(command);
    }

    fn copy_from(&mut self, command: &Typed) {
        let json: Value = serde_json::from_str(&command.stdout()).unwrap_or_default();
        if let Some(digest) = json["digest"].as_str() {
            self.copied.insert("DIGEST", digest.to_owned());
        }
        if let Some(options) = json["repeat"].as_array() {
            let options: Vec<&str> = options.iter().filter_map(Value::as_str).collect();
            self.copied.insert("REPEAT", options.join(" "));
        }
        if let Some((_, rest)) = command.text().split_once("freeze --lift ") {
            let id = rest.split_whitespace().next().unwrap();
            self.copied.insert("FREEZE", id.to_owned());
        }
    }

    /// What a command says to the judge.
    fn words_in(&self, line: &str) -> Vec<Word> {
        let words: Vec<&str> = line.split(' ').collect();
        match words.as_slice() {
            ["start", ..] => vec![Word::Start(self.start())],
            ["approve", _, gate, "--withdraw", ..] => vec![Word::Withdraw((*gate).to_owned())],
            ["approve", _, rest @ ..] => {
                let gates = rest.iter().take_while(|it| !it.starts_with("--"));
                gates.map(|it| Word::Approve((*it).to_owned())).collect()
            }
            ["freeze", "--lift", id, ..] => vec![Word::Lift((*id).to_owned())],
            ["freeze", days, ..] => {
                let (first, last) = days.split_once("..").unwrap();
                vec![Word::Freeze {
                    id: self.copied["FREEZE"].clone(),
                    since: Some(local_midnight(first)),
                    until: Some(local_midnight(last) + TimeDelta::days(1)),
                }]
            }
            _ => Vec::new(),
        }
    }

    fn start(&self) -> Start {
        let Event::RunStarted { workflow, input, .. } = self.history().remove(0).event else {
            panic!("a history begins with its start");
        };
        ledger::start_of(&workflow, &input.to_value())
    }

    fn history(&self) -> Vec<Record> {
        let journal = JournalView::open(&self.scene.machine(self.on_duty).journal()).unwrap();
        let run = journal.runs().runs[0].run;
        journal.records_of(run).map(Result::unwrap).collect()
    }

    fn compare_notifications(&mut self, expected: &[&str]) {
        let mut sent = Vec::new();
        for laptop in [Laptop::Ana, Laptop::Ben] {
            let machine = self.scene.machine(laptop);
            let all = machine.notifications.lock().clone();
            for (at, text) in all {
                sent.push((at.to_datetime(), format!("{} ! {}", machine.name, in_utc(&text))));
            }
        }
        sent.sort_by_key(|(at, _)| *at);
        let mut missing = expected.to_vec();
        for (at, text) in sent {
            let line = format!("{} {text}", at.format(TIME));
            if let Some(index) = missing.iter().position(|pattern| fits(pattern, &line)) {
                missing.remove(index);
            } else {
                self.surprises.push(line);
            }
        }
        self.surprises.extend(missing.iter().map(|it| format!("not sent: {it}")));
    }
}

fn split_time(line: &str) -> (DateTime<Utc>, &str) {
    let (time, rest) = line.split_at("Mon 03 09:00".len());
    let at = NaiveDateTime::parse_from_str(&format!("2025-11 {time}"), &format!("%Y-%m {TIME}"));
    (at.expect(line).and_utc(), rest.trim_start())
}

fn fits(pattern: &str, text: &str) -> bool {
    let pattern = regex::escape(pattern).replace(r"\*", ".*");
    Regex::new(&format!("(?s)^{pattern}$")).unwrap().is_match(text)
}

/// Messages show times in the zone of the machine that runs the test.
fn in_utc(text: &str) -> String {
    let time = r"(?:[A-Z][a-z]{2} )?(\d{4}-\d\d-\d\d \d\d:\d\d) [A-Z]*(?:[+-]\d+(?::\d+)?)?";
    let convert = |found: &Captures<'_>| {
        let local = NaiveDateTime::parse_from_str(&found[1], "%F %R").unwrap();
        from_local(local).format(TIME).to_string()
    };
    Regex::new(time).unwrap().replace_all(text, convert).into_owned()
}

fn local_midnight(day: &str) -> DateTime<Utc> {
    from_local(day.parse::<NaiveDate>().unwrap().and_time(NaiveTime::MIN))
}

fn from_local(time: NaiveDateTime) -> DateTime<Utc> {
    time.and_local_timezone(Local).earliest().unwrap().to_utc()
}
