//! `--workloads` and `--protect`.

use serde::{Deserialize, Serialize};
use windlass_cluster::glob;

/// An absent field is left out of a run's input, so that plans without these options keep their
/// digests.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkloadSettings {
    /// [`WorkloadMode::Block`] if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<WorkloadMode>,
    /// The namespaces in which one failing workload stops the run. `*` stands for any characters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub protect: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadMode {
    Block,
    Warn,
    Off,
}

impl WorkloadSettings {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub fn reads(&self) -> bool {
        self.mode != Some(WorkloadMode::Off)
    }

    pub fn blocks(&self) -> bool {
        matches!(self.mode, None | Some(WorkloadMode::Block))
    }

    /// Whether a run must not go on without seeing the pods.
    pub fn must_read(&self) -> bool {
        self.blocks() && !self.protect.is_empty()
    }

    /// For a plan. `None` if they act as the defaults do.
    pub fn describe(&self) -> Option<String> {
        match self.mode {
            Some(WorkloadMode::Off) => Some("are not compared with before".to_owned()),
            Some(WorkloadMode::Warn) => Some("that fail are only named".to_owned()),
            Some(WorkloadMode::Block) | None if self.protect.is_empty() => None,
            Some(WorkloadMode::Block) | None => Some(format!(
                "protected in {}: one that fails there stops the run",
                self.protect.join(", ")
            )),
        }
    }

    pub(super) fn protects(&self, namespace: &str) -> bool {
        self.blocks() && self.protect.iter().any(|it| glob::matches(it, namespace))
    }
}
