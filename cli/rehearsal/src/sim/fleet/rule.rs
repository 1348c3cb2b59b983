//! What the judge finds in a fleet's rehearsal.

use serde::Serialize;
use windlass_apply::defaults::RunDefaults;
use windlass_apply::fleet::file::FleetFile;
use windlass_engine::view::RunStatus;
use windlass_history::report::format::PushLine as _;
use windlass_runner::Failure;

use super::sample::{JudgedRun, SampleRun, SampleSetup};

#[derive(Serialize)]
pub(super) struct FleetRule {
    /// One cluster's run with the file's windows and options.
    #[serde(flatten)]
    judged: JudgedRun,
    /// Why that run had only the file's windows and hooks.
    #[serde(skip_serializing_if = "Option::is_none")]
    options_left_out: Option<String>,
    /// The runs without windows, which give the times.
    samples: Vec<JudgedRun>,
    #[serde(skip)]
    pub(super) has_failed_sample: bool,
}

impl FleetRule {
    pub(super) fn of(
        setup: &SampleSetup,
        file: &FleetFile,
        samples: &[SampleRun],
        defaults: &RunDefaults,
    ) -> Result<Self, Failure> {
        // An option may name a release, pool or file that only the real clusters have.
        let whole = file.procedure.parse(&file.options, defaults);
        let (judged, options_left_out) = match whole.and_then(|whole| setup.judge(&whole)) {
            Ok(judged) => (judged, None),
            Err(failure) => (setup.judge(&setup.windowed)?, Some(failure.message)),
        };
        Ok(Self {
            judged,
            options_left_out,
            samples: samples.iter().map(|one| one.judged.clone()).collect(),
            has_failed_sample: samples.iter().any(|one| one.failure.is_some()),
        })
    }

    fn all(&self) -> impl Iterator<Item = &JudgedRun> {
        std::iter::once(&self.judged).chain(&self.samples)
    }

    pub(super) fn holds(&self) -> bool {
        self.all().all(|run| run.violations.is_empty())
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        let mut unclean = None;
        for (number, sample) in (1..).zip(&self.samples) {
            if !(sample.violations.is_empty() && sample.rule.is_clean()) {
                text.line(format!("\ncluster-{number}, without windows: {}", sample.state));
                text.push_str(&lines(sample));
                unclean = Some(&sample.rule);
            }
        }
        let JudgedRun { state, rule, .. } = &self.judged;
        match &self.options_left_out {
            None => text.line(format!("\none cluster with all options and windows: {state}")),
            Some(why) => {
                text.line(format!("\none cluster with only the windows and hooks: {state}"));
                text.line(format!("the other options don't fit the simulator: {why}"));
            }
        }
        text.push_str(&lines(&self.judged));
        if self.holds() && self.all().all(|run| run.state == RunStatus::Completed) {
            text.push_str(unclean.unwrap_or(rule).conclusion());
        }
        text
    }
}

fn lines(run: &JudgedRun) -> String {
    let mut text = String::new();
    for violation in &run.violations {
        text.line(format!("FAILED: {violation}"));
    }
    text + &run.rule.text()
}
