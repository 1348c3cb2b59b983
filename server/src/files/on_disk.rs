//! The files of `windlass serve --files`, planned and started as `windlass apply` does it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use windlass_apply::application::{Application, ApplySettings, Proposal, ProposedWork};
use windlass_apply::fleet::{FleetFile, discover, is_other_yaml};
use windlass_apply::{ApplyContext, elsewhere, text_file};
use windlass_engine::RunId;
use windlass_engine::control::{Action, Request};
use windlass_input::files_in;
use windlass_runner::{Failure, GatePolicy, ReplicaOptions, Session, Started};

use super::model::{FileAction, FilePlan, FileSettings, FileSummary, MaintenanceFile};

/// What fits beside the page's form.
const WIDTH: usize = 110;

/// Its methods block their thread, so the server gives each call a thread of its own.
pub struct FilesOnDisk {
    context: ApplyContext,
    paths: Vec<PathBuf>,
}

impl FilesOnDisk {
    /// A path that is missing now is a typing mistake. Later it is shown as a bad file.
    pub fn new(context: ApplyContext, paths: &[PathBuf]) -> Result<Self, Failure> {
        let found = |path: &PathBuf| {
            let full_path = path.metadata().and_then(|_| std::path::absolute(path));
            full_path.map_err(|error| Failure::io("reading the maintenance files in", path, &error))
        };
        Ok(Self { context, paths: paths.iter().map(found).collect::<Result<_, _>>()? })
    }

    /// Reads the files as they are now.
    pub fn list(&self) -> Vec<MaintenanceFile> {
        let mut files: BTreeMap<String, MaintenanceFile> = BTreeMap::new();
        for file in self.paths.iter().flat_map(|path| self.entries(path)) {
            let first = files.entry(file.id.clone()).or_insert_with(|| file.clone());
            if first.path != file.path {
                let both = format!("{} and {}", first.path.display(), file.path.display());
                let message = format!("{both} have the same file name");
                first.summary = Err(Failure::usage(message, "rename one of them"));
            }
        }
        files.into_values().collect()
    }

    /// The names of a file's clusters. It may ask a hub, but runs no probe.
    pub(super) async fn clusters(&self, file: &MaintenanceFile) -> Result<Vec<String>, Failure> {
        self.names(&self.parse(&file.path, &file.text)?).await
    }

    /// What `windlass apply` would do: for a person to read, and for [`apply`](Self::apply).
    pub async fn plan(&self, file: &MaintenanceFile) -> Result<(FilePlan, Application), Failure> {
        let file = self.parse(&file.path, &file.text)?;
        let application = Application::of(&self.context, &file, |_| ()).await?;
        Ok((self.describe(&file, &application).await?, application))
    }

    fn parse(&self, path: &Path, text: &str) -> Result<FleetFile, Failure> {
        let kubeconfig = self.context.connections.named.kubeconfig.as_deref();
        FleetFile::parse(path, text, kubeconfig)
    }

    fn entry(&self, path: PathBuf, text: Result<String, Failure>) -> MaintenanceFile {
        let parsed = text.clone().and_then(|text| self.parse(&path, &text));
        let id = path.file_name().unwrap_or(path.as_os_str());
        MaintenanceFile {
            id: id.to_string_lossy().into_owned(),
            summary: parsed.map(|file| FileSummary {
                workflow: file.procedure.name().to_owned(),
                name: file.name,
                reason: file.reason,
            }),
            text: text.unwrap_or_default(),
            path,
        }
    }

    /// A directory may also hold the windows and hooks that its files name.
    fn entries(&self, path: &Path) -> Vec<MaintenanceFile> {
        let read = |path: &Path| text_file::read(path, "the maintenance");
        if !path.is_dir() {
            return vec![self.entry(path.to_owned(), read(path))];
        }
        let of_directory = |path: PathBuf| match read(&path) {
            Ok(text) if is_other_yaml(&path, &text) => None,
            text => Some(self.entry(path, text)),
        };
        match yaml_files(path) {
            Ok(paths) => paths.into_iter().filter_map(of_directory).collect(),
            Err(error) => {
                let failure = Failure::io("reading the maintenance files in", path, &error);
                vec![self.entry(path.to_owned(), Err(failure))]
            }
        }
    }

    async fn names(&self, file: &FleetFile) -> Result<Vec<String>, Failure> {
        let context = &self.context;
        if file.is_for_one_cluster() {
            let planner = context.runner.planner(&context.connections.own()).await?;
            let name = planner.cluster_name().await;
            return Ok(vec![name.unwrap_or_else(|| planner.cluster().id().to_string())]);
        }
        let (clusters, _) = discover(context, file).await?;
        Ok(clusters.into_iter().map(|one| one.name).collect())
    }

    async fn describe(
        &self,
        file: &FleetFile,
        application: &Application,
    ) -> Result<FilePlan, Failure> {
        let context = &self.context;
        let mut plan = FilePlan {
            action: FileAction::Nothing,
            digest: application.digest(),
            text: application.text(context, Some(WIDTH)),
            json: application.value()?,
            clusters: self.names(file).await?,
            approvals: Vec::new(),
            blocked: Vec::new(),
            skips: Vec::new(),
            obstacle: None,
        };
        match application {
            Application::Nothing(_) => {}
            Application::Open { run, .. } => {
                plan.action = FileAction::Continue;
                plan.clusters.extend(context.runner.cluster_names(run));
            }
            Application::Changed(change) => {
                plan.action =
                    if change.reschedules() { FileAction::Reschedule } else { FileAction::Replace };
                plan.clusters.extend(context.runner.cluster_names(&change.run));
                plan.obstacle = change.refuse_under_way().err();
            }
            Application::Start(proposal) => {
                plan.action = FileAction::Start;
                plan.approvals.clone_from(&proposal.approvals);
                plan.obstacle = self.check(proposal).await.err();
                if !proposal.stops.is_empty() {
                    let ids = match &proposal.work {
                        ProposedWork::One { starter, .. } => {
                            [starter.planner().cluster().id().as_str()].into()
                        }
                        ProposedWork::Fleet(fleet) => {
                            fleet.members.keys().map(String::as_str).collect()
                        }
                    };
                    plan.skips = context.runner.file_runs(&file.name)?.skips(&ids)?;
                }
                if let ProposedWork::Fleet(fleet) = &proposal.work {
                    let members = fleet.input.members().map(|(_, one)| one.name.clone());
                    plan.clusters.extend(members);
                    plan.blocked = fleet.blocked.iter().map(|one| one.name.clone()).collect();
                }
            }
        }
        plan.clusters = BTreeSet::from_iter(plan.clusters).into_iter().collect();
        Ok(plan)
    }

    /// The checks of `apply --digest --leave-out-blocked`.
    async fn check(&self, proposal: &Proposal) -> Result<(), Failure> {
        let ProposedWork::One { starter, prepared } = &proposal.work else {
            return proposal.refuse_blocked(true);
        };
        let others = starter.runs_elsewhere(&ReplicaOptions::default()).await;
        let others = elsewhere::or_none(&*self.context.messages, others);
        elsewhere::check(&*self.context.messages, prepared, &others, false)?;
        prepared.refuse_blocked()
    }

    /// Returns the file's open run; `None` if it has only ended one, or had nothing to do.
    pub async fn apply(
        &self,
        application: Application,
        settings: FileSettings,
    ) -> Result<Option<RunId>, Failure> {
        let context = &self.context;
        match application {
            Application::Nothing(_) => Ok(None),
            Application::Open { run, .. } => Ok(Some(run.run)),
            Application::Changed(change) if change.reschedules() => {
                let reason = settings.reason.as_deref();
                change.apply(context, &settings.by, reason, drive).await?;
                Ok(Some(change.run.run))
            }
            Application::Changed(change) => {
                if let Some(text) = settings.reason {
                    let note = Request {
                        run: change.run.run,
                        by: settings.by.clone(),
                        reason: None,
                        what: Action::Note { text },
                    };
                    let clock = context.runner.clock_of_run(&change.run);
                    context.runner.send(note, &clock).await?;
                }
                change.apply(context, &settings.by, None, drive).await.map(|()| None)
            }
            Application::Start(mut proposal) => {
                if !settings.with_approvals {
                    proposal.approvals.clear();
                }
                let settings = ApplySettings {
                    by: Some(settings.by),
                    reason: settings.reason,
                    replica: ReplicaOptions::default(),
                };
                let (run, started) = proposal.start(context, settings).await?;
                // The server's worker has stopped in the meantime.
                if let Started::Here(session) = started {
                    session.close().await?;
                }
                Ok(Some(run))
            }
        }
    }
}

/// Takes a replaced run to its end, if the server's own runner has stopped in the meantime.
async fn drive(session: Session) -> Result<(), Failure> {
    let worker = session.drive(GatePolicy::Stop)?;
    worker.finish_each().await.map(drop)
}

/// The files of a mounted `ConfigMap` are links into a hidden directory.
fn yaml_files(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    files_in(directory, &|path| {
        let name = path.file_name().unwrap_or_default();
        let is_hidden = name.as_encoded_bytes().starts_with(b".");
        let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
        !is_hidden && (ending == "yaml" || ending == "yml") && path.is_file()
    })
}
