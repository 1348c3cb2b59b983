//! `--workloads` and `--protect`.

use windlass_activities::openshift::workloads::{WorkloadMode, WorkloadSettings};
use windlass_runner::Failure;

use super::words::listed;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct WorkloadArgs {
    /// Compare the workloads with those before the work; `block` asks if many fail, or one is down
    /// before a step that can't be undone [default: block]
    #[arg(long, value_name = "block|warn|off", hide_possible_values = true)]
    workloads: Option<WorkloadOption>,
    /// Also ask if one workload of this namespace fails on updated nodes; `*` matches any
    /// characters; may be repeated
    #[arg(long, value_name = "NAMESPACE-GLOB")]
    protect: Vec<String>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum WorkloadOption {
    Block,
    Warn,
    Off,
}

impl WorkloadArgs {
    pub(super) fn settings(&self) -> Result<WorkloadSettings, Failure> {
        let protect = listed(&self.protect);
        let is_allowed = |it: char| matches!(it, 'a'..='z' | '0'..='9' | '-' | '*');
        let is_empty = protect.is_empty() && !self.protect.is_empty();
        let wrong = protect.iter().find(|it| !it.chars().all(is_allowed));
        if let Some(wrong) = wrong.map(String::as_str).or(is_empty.then_some("")) {
            return Err(Failure::usage(
                format!("--protect {wrong:?} can match no namespace"),
                "use lower-case letters, digits, - and *, such as --protect 'shop-*'",
            ));
        }
        let mode = self.workloads.map(|mode| match mode {
            WorkloadOption::Block => WorkloadMode::Block,
            WorkloadOption::Warn => WorkloadMode::Warn,
            WorkloadOption::Off => WorkloadMode::Off,
        });
        Ok(WorkloadSettings { mode, protect })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a workload's name, or an unset variable, silently protects nothing.
    #[test]
    fn a_glob_that_can_match_no_namespace_is_refused() {
        for (glob, is_valid) in [("shop-*,db", true), ("shop/cart", false), ("", false)] {
            let args = WorkloadArgs { workloads: None, protect: vec![glob.to_owned()] };
            assert_eq!(args.settings().is_ok(), is_valid, "{glob}");
        }
    }
}
