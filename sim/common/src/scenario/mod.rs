//! Fault scenarios for a simulated cluster.

mod fault;
mod log;
mod names;
mod parameters;
mod workloads;

pub use fault::{BackupFailure, MonitoringFailure, PayloadFailure, Pressure, When, WorldFault};
pub use log::FaultLog;
pub(crate) use log::FaultSpan;
pub use names::UnknownName;
pub(crate) use names::pod_named;
pub use parameters::FaultParameters;
pub use workloads::{AffectedPods, ContainerProbe, PodFailure};

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;
use windlass_input::InputError;
use windlass_input::limits::HAND_WRITTEN;

use crate::api::Verb;
use crate::faults::{self, ApiFault, FaultEffect, Match};

/// All scripted API server and cluster faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Scenario {
    pub name: String,
    /// Faults of the API server and the network in front of it.
    pub api: Vec<ApiFault>,
    /// Faults of the cluster itself.
    pub world: Vec<WorldFault>,
}

/// A scenario that could not be loaded.
#[derive(Debug, Error)]
pub enum ScenarioError {
    /// The file could not be read.
    #[error(
        "read the scenario {}: check the path, or name a built-in scenario ({}) or a hazard (F1 \
         to F153)",
        path.display(),
        BUILT_IN.map(|(name, _)| name).join(", ")
    )]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is not a scenario.
    #[error("read the scenario {}; {}", error.of_file(path), error.advice)]
    Parse { path: PathBuf, error: InputError },
    /// No simulated hazard has this number.
    #[error("show hazard F{number}: {why}")]
    Hazard {
        number: u8,
        /// The reason, or the valid numbers.
        why: String,
    },
    /// The scenario references something the cluster lacks.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
}

/// The built-in scenarios, with descriptions.
pub const BUILT_IN: [(&str, &str); 4] = [
    ("calm", "nothing goes wrong"),
    ("busy", "ordinary life by day and by night, drawn from the seed: none of it needs a person"),
    (
        "harsh",
        "slow disks, slow and degraded operators, a late release, a blocked drain, lost replies: \
         all of it passes",
    ),
    ("clock-jump", "the machine that runs windlass is suspended for a day, twice"),
];

/// Length of the suspend in the `clock-jump` scenario.
const SUSPENDED_HOURS: f64 = 24.0;

impl Scenario {
    /// Nothing goes wrong.
    pub fn calm() -> Self {
        Self { name: "calm".into(), ..Self::default() }
    }

    /// Ordinary life, for as long as the cluster runs.
    pub fn busy() -> Self {
        Self {
            name: "busy".into(),
            world: vec![WorldFault::Busy { when: When::default() }],
            ..Self::default()
        }
    }

    /// Many faults, all transient: slow disks, a slow and a degraded operator, a release that loads
    /// late, a drain blocked for over an hour, a manual cordon, a slow reboot, a machine config
    /// added midway.
    pub fn harsh() -> Self {
        let on =
            |update, after_minutes| When { update: Some(update), after_minutes, ..When::default() };
        let world = vec![
            WorldFault::UpdateRefused {
                when: When::default(),
                reason: PayloadFailure::RetrievePayload,
                version: None,
                minutes: Some(12.0),
            },
            WorldFault::EtcdSlow { when: on(1, 0.0), factor: 1.5, minutes: Some(30.0) },
            WorldFault::OperatorSlow {
                when: on(1, 0.0),
                operator: "kube-apiserver".into(),
                minutes: 35.0,
            },
            WorldFault::NodeStuck {
                when: on(1, 0.0),
                node: "master/1".into(),
                minutes: Some(19.0),
            },
            WorldFault::OperatorDegraded {
                when: on(2, 5.0),
                operator: "monitoring".into(),
                reason: "UpdatingPrometheusFailed".into(),
                message:
                    "UpdatingPrometheus: waiting for Prometheus object changes failed: waiting \
                     for Prometheus openshift-monitoring/k8s: expected 2 replicas, got 1 \
                     available replicas"
                        .into(),
                minutes: Some(25.0),
            },
            WorldFault::NodeCordoned {
                when: on(2, 30.0),
                node: "worker/1".into(),
                minutes: Some(240.0),
            },
            WorldFault::DrainBlocked {
                when: on(2, 40.0),
                node: "worker/0".into(),
                minutes: Some(300.0),
            },
            WorldFault::MachineConfigAdded { when: on(2, 20.0), pool: "worker".into() },
        ];
        Self { name: "harsh".into(), api: harsh_api(), world }
    }

    /// The machine is suspended for a day, during the first update and a drain.
    pub fn clock_jump() -> Self {
        let jump = |update, after_minutes| WorldFault::ClockJump {
            when: When { update: Some(update), after_minutes, ..When::default() },
            hours: SUSPENDED_HOURS,
        };
        Self {
            name: "clock-jump".into(),
            world: vec![jump(1, 25.0), jump(2, 95.0)],
            ..Self::default()
        }
    }

    /// The built-in scenario of this name.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "calm" => Some(Self::calm()),
            "busy" => Some(Self::busy()),
            "harsh" => Some(Self::harsh()),
            "clock-jump" => Some(Self::clock_jump()),
            _ => None,
        }
    }

    /// Loads a scenario by built-in name or from a YAML (or JSON) file.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        if let Some(scenario) = path.to_str().and_then(Self::named) {
            return Ok(scenario);
        }
        let refused = |error| ScenarioError::Parse { path: path.into(), error };
        let text = HAND_WRITTEN.text(path).map_err(|source| match InputError::inside(&source) {
            Some(error) => refused(error.clone()),
            None => ScenarioError::Read { path: path.into(), source },
        })?;
        Self::parse(&text).map_err(refused)
    }

    fn parse(text: &str) -> Result<Self, InputError> {
        let scenario = HAND_WRITTEN.yaml(text).or_else(|error| {
            let mut value: Value = HAND_WRITTEN.yaml(text).unwrap_or_default();
            unquote_numbers(&mut value);
            // The first parse error has the line number.
            serde_json::from_value(value).map_err(|_| error)
        })?;
        if scenario == Self::default() {
            Err(InputError::new("there are no faults in it", "add one, or leave --faults out"))
        } else {
            Ok(scenario)
        }
    }
}

/// Converts quoted times to numbers.
fn unquote_numbers(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let number = field.as_str().and_then(|text| text.trim().parse::<f64>().ok());
                match number.filter(|_| {
                    ["minutes", "hours", "seconds"].iter().any(|unit| name.ends_with(unit))
                }) {
                    Some(number) => *field = number.into(),
                    None => unquote_numbers(field),
                }
            }
        }
        Value::Array(entries) => entries.iter_mut().for_each(unquote_numbers),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// An API server during a control-plane rollout: busy, restarting, and occasionally dropping
/// responses.
fn harsh_api() -> Vec<ApiFault> {
    let now_and_then = |probability, verbs: &[Verb], effect| ApiFault {
        on: Match { verbs: verbs.to_vec(), ..Match::default() },
        when: faults::FaultTrigger {
            probability: Some(probability),
            ..faults::FaultTrigger::default()
        },
        effect,
    };
    let answer = |code, retry_after_seconds, applied| FaultEffect::Status {
        code,
        retry_after_seconds,
        applied,
    };
    let reads = [Verb::Get, Verb::List, Verb::Watch];
    vec![
        now_and_then(0.02, &[], answer(429, Some(1), false)),
        now_and_then(0.02, &reads, answer(503, Some(2), false)),
        now_and_then(0.05, &[Verb::Patch], answer(504, None, true)),
        now_and_then(0.05, &[Verb::Patch], FaultEffect::ResetBefore),
        now_and_then(0.05, &[Verb::Patch], FaultEffect::ResetAfter),
        now_and_then(0.3, &[Verb::Watch], FaultEffect::DropWatch { after_events: 200 }),
        now_and_then(0.05, &[Verb::Watch], FaultEffect::ExpireWatch),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_are_read_from_yaml_and_json() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("faults.yaml");
        let yaml = "name: mine\nworld:\n- kind: drain-blocked\n  node: worker/0\n  when: {update: \
             2, after_minutes: 5}\n- kind: update-refused\n  reason: RetrievePayload\n  minutes: \
             3\n";
        for text in [
            yaml.to_owned(),
            serde_json::to_string(&Scenario::harsh()).expect("scenarios are JSON"),
        ] {
            std::fs::write(&path, &text).expect("a writable file");
            let scenario = Scenario::load(&path).expect("a scenario");
            assert!(scenario.world.len() >= 2, "{text}");
        }
        let minutes = |text: &str| {
            std::fs::write(
                &path,
                format!("world:\n- {{kind: drain-blocked, node: worker/0, minutes: {text}}}\n"),
            )
            .expect("a writable file");
            Scenario::load(&path).expect("a scenario")
        };
        assert_eq!(minutes("\"90\""), minutes("90"));
        for text in ["", "# world:\n", "world:\n"] {
            std::fs::write(&path, text).expect("a writable file");
            let error = Scenario::load(&path).expect_err("nothing goes wrong").to_string();
            assert!(
                error.contains("there are no faults in it") || error.contains("it is empty"),
                "{text}: {error}"
            );
        }
        std::fs::write(&path, "world:\n- kind: earthquake\n").expect("a writable file");
        let error = Scenario::load(&path).expect_err("there is no such fault").to_string();
        assert!(error.contains("earthquake"), "{error}");
    }

    #[test]
    fn built_in_scenarios_need_no_file() {
        for (name, _) in BUILT_IN {
            assert_eq!(Scenario::load(Path::new(name)).expect("built in").name, name);
        }
        let error = Scenario::load(Path::new("no-such-file"))
            .expect_err("there is no such file")
            .to_string();
        assert!(error.contains("calm, busy, harsh, clock-jump"), "{error}");
    }
}
