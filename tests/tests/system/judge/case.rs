//! A ledger and a cluster's records, written by hand.

use chrono::{DateTime, NaiveTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_judge::{Evidence, Excuse, Fact, Hours, Ledger, Start, Window, Word, judge_evidence};
use windlass_sim::AuditRecord;
use windlass_sim::disruption::{Cause, Disruption, Kind};

pub const WORKERS: &str = "release-pool-worker";

/// Monday 2 March 2026, 00:00 UTC, and this many hours.
pub fn hour(hours: i64) -> DateTime<Utc> {
    DateTime::from_timestamp(1_772_409_600, 0).unwrap() + TimeDelta::hours(hours)
}

/// Open from midnight to this hour, every day.
pub fn nights(until: u32) -> Hours {
    let until = NaiveTime::from_hms_opt(until, 0, 0).unwrap();
    Hours::utc(vec![Window::daily(NaiveTime::MIN, until)])
}

/// With windows from 00:00 to 06:00.
pub fn start(workflow: &str) -> Start {
    Start {
        hosted: workflow.starts_with("hosted-").then(|| "shop".to_owned()),
        hours: Some(nights(6)),
        versions: Some(vec!["4.17.11".to_owned()]),
        ..Start::of(workflow)
    }
}

pub fn update() -> Case {
    Case::at_night("eus-update")
}

pub fn in_rounds() -> Case {
    Case::of(Start { rounds: true, ..start("eus-update") })
}

#[derive(Clone)]
pub struct Case {
    hosted: Option<String>,
    pub ledger: Ledger,
    pub evidence: Evidence,
}

impl Case {
    /// A run that ana starts at hour 1.
    pub fn of(start: Start) -> Self {
        let empty = Self {
            hosted: start.hosted.clone(),
            ledger: Ledger::default(),
            evidence: Evidence::default(),
        };
        empty.say(1, Word::Start(start))
    }

    pub fn at_night(workflow: &str) -> Self {
        Self::of(start(workflow))
    }

    pub fn say(self, at: i64, word: Word) -> Self {
        self.say_as("ana", at, word)
    }

    pub fn say_as(mut self, who: &str, at: i64, word: Word) -> Self {
        self.ledger.say(hour(at), who, word);
        self
    }

    pub fn see(mut self, at: i64, fact: Fact) -> Self {
        self.ledger.see(hour(at), fact);
        self
    }

    pub fn open(self, at: i64, gate: &str) -> Self {
        let gate = gate.to_owned();
        let text = "Drain node-1, node-2?".to_owned();
        self.see(at, Fact::Asked { gate, text })
    }

    pub fn approve(self, at: i64, gate: &str) -> Self {
        self.say(at, Word::Approve(gate.to_owned()))
    }

    pub fn pass(self, at: i64, gate: &str) -> Self {
        self.open(at, gate).approve(at, gate)
    }

    pub fn end(self, at: i64) -> Self {
        self.see(at, Fact::Ended { left: Vec::new() })
    }

    pub fn write(mut self, at: i64, path: &str, body: Value) -> Self {
        self.evidence.audit.push(AuditRecord {
            at: hour(at),
            who: String::new(),
            verb: "patch".to_owned(),
            path: format!("/apis/group/v1/{path}"),
            body,
            code: 200,
        });
        self
    }

    pub fn delete_object(self, at: i64, path: &str) -> Self {
        let mut case = self.write(at, path, Value::Null);
        "delete".clone_into(&mut case.evidence.audit.last_mut().unwrap().verb);
        case
    }

    pub fn set_paused(self, at: i64, paused: bool) -> Self {
        let body = json!({"spec": {"paused": paused}});
        self.write(at, "machineconfigpools/worker", body)
    }

    /// The pool of the workers is opened, and closed again.
    pub fn round(self, at: i64) -> Self {
        self.set_paused(at, false).set_paused(at, true)
    }

    pub fn happens(mut self, at: i64, kind: Kind, pool: &str, cause: Cause) -> Self {
        let disruptions = &mut self.evidence.disruptions;
        disruptions.push(Disruption {
            at: hour(at),
            chosen: None,
            hosted: self.hosted.clone(),
            kind,
            node: format!("node-{}", disruptions.len() + 1),
            pool: pool.to_owned(),
            cause,
        });
        self
    }

    pub fn drain(self, at: i64, pool: &str) -> Self {
        self.happens(at, Kind::Drain, pool, Cause::Rollout("new".to_owned()))
    }

    /// A worker is chosen, and its drain begins.
    pub fn chosen(self, at: i64, cause: Cause) -> Self {
        let mut drained = self.happens(at, Kind::Drain, "worker", cause);
        drained.evidence.disruptions.last_mut().unwrap().chosen = Some(hour(at));
        drained
    }

    /// The same for the usual target; it reboots at the second time.
    pub fn node(self, chosen: i64, reboots: i64) -> Self {
        let mut case = self.chosen(chosen, Cause::Rollout("new".to_owned()));
        let reboot = Disruption {
            at: hour(reboots),
            kind: Kind::Reboot,
            ..case.evidence.disruptions.last().unwrap().clone()
        };
        case.evidence.disruptions.push(reboot);
        case
    }

    /// An update is requested, and begins at once.
    pub fn update(self, at: i64, version: &str) -> Self {
        let body = json!({"spec": {"desiredUpdate": {"version": version}}});
        let requested = self.write(at, "clusterversions/version", body);
        requested.happens(at, Kind::Update(version.to_owned()), "", Cause::Client)
    }

    #[track_caller]
    pub fn passes(self, overruns: usize) {
        let verdict = judge_evidence(&self.evidence, &self.ledger);
        assert_eq!(verdict.violations, [""; 0]);
        assert_eq!(verdict.excused, []);
        assert_eq!(verdict.overruns.len(), overruns, "{verdict:?}");
    }

    #[track_caller]
    pub fn has_excuse(self, excuse: Excuse) {
        let verdict = judge_evidence(&self.evidence, &self.ledger);
        assert_eq!(verdict.violations, [""; 0]);
        let mut excuses: Vec<Excuse> = verdict.excused.iter().map(|one| one.excuse).collect();
        excuses.dedup();
        assert_eq!(excuses, [excuse]);
    }

    #[track_caller]
    pub fn breaks(self, words: &str) {
        let found = judge_evidence(&self.evidence, &self.ledger).violations;
        assert!(found.len() == 1 && found[0].contains(words), "{found:?}");
    }
}
