//! What applying a file would do, from the state of its clusters and of the journal. `apply`,
//! `plan -f` and the server all decide here.

mod calendars;
mod change;
mod digest;
mod markdown;
mod past;
mod proposal;
mod render;
mod review;

use std::collections::BTreeMap;

use past::FilePast;
use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_history::run::kind::RunKind;
use windlass_runner::rollout::Labels;
use windlass_runner::{ClusterStanding, Failure, FailureClass, FileRun, LeaseStop};

use crate::context::ApplyContext;
use crate::fleet::{FleetFile, FleetPlan};

pub(crate) use calendars::FileCalendar;
pub use calendars::print_calendars;
pub use change::FileChange;
pub use markdown::PlanReview;
pub use proposal::{ApplySettings, Proposal, ProposedWork};

pub enum Application {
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
    /// Reads the clusters and the journal; changes nothing. If the file is for one cluster,
    /// `show_reads` gets it, and what that returns is kept until the plan is made.
    pub async fn of<T>(
        context: &ApplyContext,
        file: &FleetFile,
        show_reads: impl FnOnce(&Cluster) -> T,
    ) -> Result<Self, Failure> {
        let runs = context.runner.file_runs(&file.name)?;
        let past = FilePast::of(file, runs)?;
        if file.is_for_one_cluster() {
            Self::of_one(context, file, &past, show_reads).await
        } else {
            Self::of_fleet(context, file, &past).await
        }
    }

    async fn of_one<T>(
        context: &ApplyContext,
        file: &FleetFile,
        past: &FilePast,
        show_reads: impl FnOnce(&Cluster) -> T,
    ) -> Result<Self, Failure> {
        let options = file.options_of("", &Labels::new());
        let procedure = file.procedure.parse(&options, &(context.read_defaults)()?)?;
        let input = procedure.input();
        let mut input = input.map_err(|failure| file.procedure.locate(&options, &failure))?;
        let access = context.connections.own().for_input(&input);
        let planner = context.runner.planner(&access).await?;
        let id = planner.cluster().id().to_string();
        drop(planner);
        if let Some(open) = past.runs.open().find(|run| run.clusters.contains_key(&id)) {
            let stated = FileCalendar {
                name: String::new(),
                id: Some(id),
                calendar: input.calendar_mut().take(),
            };
            return Self::of_open(context, file, past, open, vec![stated], Vec::new());
        }
        let done = |why| {
            let name = access.named_context().map(str::to_owned);
            let name = name.unwrap_or_else(|| context.runner.cluster_label(Some(&id)));
            Ok(Self::Nothing([(name, why)].into()))
        };
        if let Some(why) = past.done.get(&id) {
            return done(why.clone());
        }
        let starter = context.runner.starter(&access).await?;
        starter.refuse_open_run(&input)?;
        let _reading = show_reads(starter.planner().cluster());
        let prepared = match procedure.standing(starter.planner()).await? {
            ClusterStanding::Work(prepared) => *prepared,
            ClusterStanding::Done(why) => return done(why),
        };
        starter.refuse_plain_http(&prepared)?;
        let mut stops = past.stops(&[id.as_str()].into())?;
        let name = prepared.outline.cluster_name.as_ref().unwrap_or(&id);
        let position = LeaseStop::read(starter.planner().cluster()).await?;
        stops.extend(past.stops_on_cluster(name, &prepared.overrules, position.as_ref())?);
        let work = ProposedWork::One { starter, prepared };
        let proposal = Proposal::new(file, work, stops, past.runs.ids());
        Ok(Self::Start(Box::new(proposal)))
    }

    async fn of_fleet(
        context: &ApplyContext,
        file: &FleetFile,
        past: &FilePast,
    ) -> Result<Self, Failure> {
        let plan = match FleetPlan::beyond(context, file, &past.done).await {
            Ok(plan) => plan,
            // An open run needs neither its hub nor its canary to be planned again.
            Err(failure) => {
                let same = past.runs.open().find(|run| run.file == file.applied);
                let same = same.filter(|_| failure.kind != FailureClass::Usage);
                let open = same.ok_or_else(|| failure.clone())?;
                context.messages.info(&format!("can't plan again: {}", failure.message));
                return Self::of_open(context, file, past, open, Vec::new(), Vec::new());
            }
        };
        let is_in_file = |(id, name): (&String, &String)| {
            let mut blocked = plan.blocked.iter();
            plan.members.contains_key(id)
                || plan.done.iter().any(|one| one.id == *id)
                || blocked.any(|one| one.id.as_ref().map_or(one.name == *name, |it| it == id))
        };
        // Files without a name of their own are told apart by their clusters.
        let is_named = file.name != file.procedure.name();
        let is_its_run = |run: &&FileRun| {
            (is_named && RunKind::of(&run.state) == RunKind::Fleet)
                || run.clusters.iter().any(is_in_file)
        };
        if let Some(open) = past.runs.open().find(is_its_run) {
            let members = plan.input.members().map(|(_, member)| member);
            let outside = members.filter(|one| !open.clusters.contains_key(&one.id));
            let outside = outside.map(|one| one.name.clone()).collect();
            return Self::of_open(context, file, past, open, plan.calendars, outside);
        }
        if plan.members.is_empty() && plan.blocked.is_empty() {
            let done = plan.done.into_iter().map(|one| (one.name, one.why));
            return Ok(Self::Nothing(done.collect()));
        }
        let mut stops = past.stops(&plan.members.keys().map(String::as_str).collect())?;
        for (_, member) in plan.input.members() {
            let listed = &plan.members[&member.id].prepared.overrules;
            let position = plan.lease_stops.get(&member.id);
            stops.extend(past.stops_on_cluster(&member.name, listed, position)?);
        }
        // The stop of a fleet is only on the leases of the clusters that it has begun.
        for blocked in &plan.blocked {
            if let Some(stop) = blocked.id.as_ref().and_then(|id| plan.lease_stops.get(id)) {
                stops.extend(past.runs.lost_stop(&blocked.name, stop)?);
            }
        }
        let proposal = Proposal::new(file, ProposedWork::Fleet(plan), stops, past.runs.ids());
        Ok(Self::Start(Box::new(proposal)))
    }

    fn of_open(
        context: &ApplyContext,
        file: &FleetFile,
        past: &FilePast,
        open: &FileRun,
        calendars: Vec<FileCalendar>,
        outside: Vec<String>,
    ) -> Result<Self, Failure> {
        if open.file.lines.is_empty() {
            let text =
                "an earlier build started the open run, so the file can't be compared with it";
            context.messages.notice(text);
        } else if open.file != file.applied {
            let change =
                FileChange::of(context, open, file, calendars, past.runs.objections(open)?)?;
            return Ok(Self::Changed(Box::new(change)));
        }
        let run = Box::new(open.state.clone());
        Ok(Self::Open { run, outside })
    }

    /// What `--digest` must be for it to go ahead; `None` if it needs no consent.
    pub fn digest(&self) -> Option<String> {
        match self {
            Self::Nothing(_) | Self::Open { .. } => None,
            Self::Changed(change) => Some(change.digest.clone()),
            Self::Start(proposal) => Some(proposal.digest()),
        }
    }
}
