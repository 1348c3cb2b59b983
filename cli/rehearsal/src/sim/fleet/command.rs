//! From the options to a fleet of invented clusters.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use windlass_apply::Messages;
use windlass_apply::defaults::RunDefaults;
use windlass_apply::fleet::file::{FleetFile, cluster_count};
use windlass_engine::Timestamp;
use windlass_history::local_time;
use windlass_history::report::format;
use windlass_runner::rollout::{
    ClusterSelection, Labels, MOST_CLUSTERS, WaveCandidate, WaveRule, assign_waves,
};
use windlass_runner::{Failure, FailureClass};
use windlass_sim::{Rng, SimClock};
use windlass_workflows::fleet::{ClusterCount, FleetInput, FleetMember, FleetWave};

use super::model::roll_out;
use super::report::RehearsedFleet;
use super::rule::FleetRule;
use super::sample::{SampleRun, SampleSetup};
use crate::sim::cluster::{ShapeArgs, SimulatedTime};

const CLUSTERS: usize = 20;

/// Enough to show how durations spread, in a few seconds.
const SAMPLES: usize = 8;

/// The options that decide when a run works. The others are about the real clusters.
const TIMING: [&str; 6] = ["window", "windows", "blackout", "expect-hop", "expect-node", "hooks"];

/// For a rehearsal without a file.
const USUAL_FLEET: &str = "\
workflow: eus-update
clusters: {contexts: '*'}
waves:
- {name: canary, canary: true, percentage: 1%}
- {name: early, percentage: 10%}
strategy: {maxConcurrency: 10%, maxFailures: 5%, minSuccessTime: 2h}
";

#[derive(clap::Args, Clone, Debug)]
pub struct FleetRehearsalArgs {
    /// Number of clusters
    #[arg(long, value_name = "N", default_value_t = CLUSTERS, value_parser = clusters)]
    clusters: usize,
    /// How many of them fail, at a random point of their run: 6, or 3%
    #[arg(long, value_name = "N|PERCENT", value_parser = |text: &str| cluster_count(text, 0))]
    fail: Option<ClusterCount>,
    /// Take the workflow, waves, strategy and windows from this file; its clusters are not
    /// contacted
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Run every cluster in the simulator [default: 8; the others repeat their times]
    #[arg(long)]
    full: bool,
    /// Approve whenever the fleet stops for failures [default: end there]
    #[arg(long)]
    go_on: bool,
}

fn clusters(text: &str) -> Result<usize, String> {
    let count = text.parse().ok();
    count
        .filter(|count| (1..=MOST_CLUSTERS).contains(count))
        .ok_or_else(|| format!("a fleet has 1 to {MOST_CLUSTERS} clusters"))
}

pub async fn rehearse(
    messages: &dyn Messages,
    args: &FleetRehearsalArgs,
    shape: &ShapeArgs,
    defaults: &RunDefaults,
) -> Result<RehearsedFleet, Failure> {
    let failing = args.failing()?;
    let file = match &args.file {
        Some(path) => FleetFile::read(path, None)?,
        None => FleetFile::parse(Path::new("the usual fleet"), USUAL_FLEET, None)?,
    };
    let mut windows = file.options.clone();
    windows.retain(|option| TIMING.contains(&option.name.as_str()));
    let mut hooks = windows.clone();
    hooks.retain(|option| option.name == "hooks");
    let setup = SampleSetup {
        shape: shape.clone(),
        procedure: file.procedure.parse(&hooks, &RunDefaults::default())?,
        windowed: file.procedure.parse(&windows, defaults)?,
    };
    let input = invented(messages, &file, args.clusters);
    let simulated = args.clusters.min(if args.full { usize::MAX } else { SAMPLES });
    let count = format::count(simulated, "cluster");
    messages.info(&format!("simulating {} on {count}", input.workflow));
    let samples = setup.simulate(simulated)?;
    let rule = FleetRule::of(&setup, &file, &samples, defaults)?;
    let runs = with_failures(&input, &samples, failing, shape.seed());
    crate::sim::pause_time().await;
    let clock = SimulatedTime(SimClock::new(start(messages, &samples[0]).to_datetime(), 1.0));
    let records = roll_out(&input, runs, Arc::new(clock), args.go_on).await?;
    RehearsedFleet::of(&records, simulated, rule).ok_or_else(|| {
        let next = "this is a bug in windlass, please report it";
        Failure::new(FailureClass::Failed, "the rehearsal left no history", next)
    })
}

/// The simulator's time begins on a fixed day in the past. So the wait for a start date says nothing
/// about the fleet, and its whole weeks are left out.
fn start(messages: &dyn Messages, sample: &SampleRun) -> Timestamp {
    const WEEK: u64 = 7 * 24 * 3600;
    let weeks = sample.lead.as_secs() / WEEK;
    // A monthly window can be five weeks away.
    if weeks <= 5 {
        return sample.began;
    }
    let start = sample.began.plus(Duration::from_secs(weeks * WEEK));
    let day = local_time::day(start);
    messages.info(&format!("note: times count from {day}, in the week before the first window"));
    start
}

impl FleetRehearsalArgs {
    pub fn of_file(path: &Path) -> Self {
        Self {
            clusters: CLUSTERS,
            fail: None,
            file: Some(path.to_owned()),
            full: false,
            go_on: false,
        }
    }

    fn failing(&self) -> Result<usize, Failure> {
        let failing = match self.fail.unwrap_or_default() {
            ClusterCount::Number(number) => number as usize,
            ClusterCount::Percent(percent) => (self.clusters * percent as usize).div_ceil(100),
        };
        if failing > self.clusters {
            let message = format!("{failing} of {} clusters can't fail", self.clusters);
            return Err(Failure::usage(message, "lower --fail, or raise --clusters"));
        }
        Ok(failing)
    }
}

/// The file's waves over clusters that have neither its names nor its labels.
fn invented(messages: &dyn Messages, file: &FleetFile, count: usize) -> FleetInput {
    let names: Vec<String> = (1..=count).map(|n| format!("cluster-{n}")).collect();
    let candidate = |name: &String| WaveCandidate {
        names: vec![name.clone()],
        labels: Labels::new(),
        is_hub: false,
    };
    let candidates: Vec<_> = names.iter().map(candidate).collect();
    let mut rules = Vec::new();
    for (_, rule) in &file.waves {
        let mut invented = WaveRule { selection: ClusterSelection::default(), ..rule.clone() };
        let ClusterSelection { names, selector } = &rule.selection;
        if selector.is_some() || names.iter().any(|name| name.0.contains('*')) {
            let waves = u32::try_from(file.waves.len()).unwrap_or(u32::MAX);
            let equal = if rule.canary { 1 } else { (100 / waves).max(1) };
            let share = *invented.percentage.get_or_insert(equal);
            let name = &rule.name;
            messages.info(&format!("note: wave {name} gets {share}% of the clusters here"));
        } else if !names.is_empty() {
            invented.at_most.get_or_insert(names.len());
        }
        rules.push(invented);
    }
    let member = |index: usize| FleetMember {
        name: names[index].clone(),
        id: names[index].clone(),
        login: "simulated".to_owned(),
        ..FleetMember::default()
    };
    let waves = assign_waves(&rules, &candidates).into_iter();
    let waves = waves.filter(|(_, taken)| !taken.is_empty());
    let waves = waves.map(|(rule, taken)| FleetWave {
        name: rule.name,
        canary: rule.canary,
        strategy: rule.strategy,
        clusters: taken.into_iter().map(member).collect(),
        done: Vec::new(),
    });
    FleetInput {
        name: file.name.clone(),
        workflow: file.procedure.name().to_owned(),
        strategy: file.strategy.clone(),
        waves: waves.collect(),
        ..FleetInput::default()
    }
}

/// Each cluster's run, by its name. The seed chooses those that fail, and when.
fn with_failures(
    input: &FleetInput,
    samples: &[SampleRun],
    mut failing: usize,
    seed: u64,
) -> BTreeMap<String, SampleRun> {
    let mut rng = Rng::new(seed).fork("fleet");
    let mut left = input.members().count();
    let mut runs = BTreeMap::new();
    for ((_, member), sample) in input.members().zip(samples.iter().cycle()) {
        let mut run = sample.clone();
        if rng.range(0..left as u64) < failing as u64 {
            run.work = run.work.mul_f64(rng.uniform());
            run.failure = Some("injected by --fail".to_owned());
            failing -= 1;
        }
        left -= 1;
        runs.insert(member.name.clone(), run);
    }
    runs
}
