//! What applying a file would do, from the state of its clusters and of the journal. `apply`,
//! `plan -f` and the server all decide here.

mod change;
mod proposal;
mod render;
mod review;
mod served;

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::OpenRun;
use windlass_runner::rollout::Labels;
use windlass_runner::{ClusterStanding, Failure, FailureClass, FileRun, FileRuns};

pub(crate) use change::FileChange;
pub(crate) use proposal::{ApplyTerms, Proposal, ProposedWork};
pub(crate) use served::FilesOnDisk;

use crate::app::App;
use crate::args::config::Config;
use crate::fleet::{FleetFile, FleetPlan};
use crate::output::progress::ReadProgress;

pub(crate) enum Application {
    /// The goal is reached: a sentence for each cluster, by name.
    Nothing(BTreeMap<String, String>),
    /// The file's run is open.
    Open {
        run: Box<OpenRun>,
        /// The clusters with work left that the file has come to match since.
        outside: Vec<String>,
    },
    /// The file's run is open, but was started from other content.
    Changed(Box<FileChange>),
    Start(Box<Proposal>),
}

impl Application {
    /// Reads the clusters and the journal; changes nothing.
    pub(crate) async fn of(app: &App, file: &FleetFile) -> Result<Self, Failure> {
        if file.is_for_one_cluster() {
            Box::pin(Self::of_one(app, file)).await
        } else {
            Box::pin(Self::of_fleet(app, file)).await
        }
    }

    async fn of_one(app: &App, file: &FleetFile) -> Result<Self, Failure> {
        let options = file.options_of("", &Labels::new());
        let procedure = file.procedure.parse(&options, &Config::load()?)?;
        let input = procedure.input();
        let input = input.map_err(|failure| file.procedure.locate(&options, &failure))?;
        let access = app.cluster_access();
        let id = app
            .runner
            .planner(&access)
            .await?
            .cluster()
            .id()
            .to_string();
        let runs = app.runner.file_runs(|other, _| other == id)?;
        if let Some(open) = runs.open(&file.name) {
            return Self::of_open(app, file, open, Vec::new());
        }
        let starter = app.runner.starter(&access).await?;
        starter.refuse_open_run(&input)?;
        let _reading = ReadProgress::of(starter.planner().cluster(), &app.ui);
        let prepared = match procedure.standing(starter.planner()).await? {
            ClusterStanding::Work(prepared) => *prepared,
            ClusterStanding::Done(why) => {
                let name = app.runner.cluster_label(Some(&id));
                return Ok(Self::Nothing([(name, why)].into()));
            }
        };
        starter.refuse_plain_http(&prepared)?;
        let work = ProposedWork::One { starter, prepared };
        Self::of_work(file, &runs, &[id.as_str()].into(), work)
    }

    async fn of_fleet(app: &App, file: &FleetFile) -> Result<Self, Failure> {
        let plan = FleetPlan::of_fleet(app, file).await?;
        let is_blocked = |name: &str| plan.blocked.iter().any(|one| one.name == name);
        let runs =
            (app.runner).file_runs(|id, name| plan.members.contains_key(id) || is_blocked(name))?;
        if let Some(open) = runs.open(&file.name) {
            let members = plan.input.members().map(|(_, member)| member);
            let outside = members.filter(|one| !open.clusters.contains_key(&one.id));
            let outside = outside.map(|one| one.name.clone()).collect();
            return Self::of_open(app, file, open, outside);
        }
        let ids: Vec<String> = plan.members.keys().cloned().collect();
        let ids = ids.iter().map(String::as_str).collect();
        Self::of_work(file, &runs, &ids, ProposedWork::Fleet(plan))
    }

    fn of_open(
        app: &App,
        file: &FleetFile,
        open: &FileRun,
        outside: Vec<String>,
    ) -> Result<Self, Failure> {
        if open.file != file.applied {
            return Ok(Self::Changed(Box::new(FileChange::of(app, open, file)?)));
        }
        let run = Box::new(open.state.clone());
        Ok(Self::Open { run, outside })
    }

    fn of_work(
        file: &FleetFile,
        runs: &FileRuns,
        clusters: &BTreeSet<&str>,
        work: ProposedWork,
    ) -> Result<Self, Failure> {
        if let Some((rival, cluster)) = runs.rival(&file.name, clusters)? {
            let run = rival.state.run;
            let name = &rival.file.name;
            return Err(Failure::new(
                FailureClass::Busy,
                format!("fleet {name}, run {run:#}, is open and has not finished {cluster}"),
                format!(
                    "if this is its file, keep `name: {name}`; else wait, or leave the cluster \
                     out there: windlass skip {run:#} {cluster} --reason '…'"
                ),
            ));
        }
        let stops = runs.stops(&file.applied, clusters)?;
        Ok(Self::Start(Box::new(Proposal::new(file, work, stops))))
    }

    /// What `--digest` must be for it to go ahead; `None` if it needs no consent.
    pub(crate) fn digest(&self) -> Option<String> {
        match self {
            Self::Nothing(_) | Self::Open { .. } => None,
            Self::Changed(change) => Some(change.digest.clone()),
            Self::Start(proposal) => Some(proposal.digest()),
        }
    }
}

fn digest_of(content: &serde_json::Value) -> String {
    blake3::hash(content.to_string().as_bytes()).to_hex()[..16].to_owned()
}
