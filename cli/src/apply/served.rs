//! The files of `windlass serve --files`, planned and started as `windlass apply` does it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures::future::LocalBoxFuture;
use windlass_engine::RunId;
use windlass_engine::control::{Action, Request};
use windlass_input::files_in;
use windlass_runner::{Failure, ReplicaOptions, Started};
use windlass_server::{
    ApplyPlan, FileAction, FilePlan, FileSettings, FileSummary, MaintenanceFile, MaintenanceFiles,
};

use super::{Application, ApplySettings, Proposal, ProposedWork};
use crate::app::App;
use crate::elsewhere;
use crate::files::text_file;
use crate::fleet::{FleetFile, discover, is_other_yaml};

/// What fits beside the page's form.
const WIDTH: usize = 110;

pub(crate) struct FilesOnDisk {
    app: App,
    paths: Vec<PathBuf>,
}

impl FilesOnDisk {
    /// A path that is missing now is a typing mistake. Later it is shown as a bad file.
    pub(crate) fn new(app: &App, paths: &[PathBuf]) -> Result<Self, Failure> {
        let found = |path: &PathBuf| {
            let full_path = path.metadata().and_then(|_| std::path::absolute(path));
            full_path.map_err(|error| Failure::io("reading the maintenance files in", path, &error))
        };
        Ok(Self {
            app: App {
                ui: app.ui.unattended(),
                ..app.with_runner(app.runner.clone())
            },
            paths: paths.iter().map(found).collect::<Result<_, _>>()?,
        })
    }

    fn parse(&self, path: &Path, text: &str) -> Result<FleetFile, Failure> {
        FleetFile::parse(path, text, self.app.global.kubeconfig.as_deref())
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
        let app = &self.app;
        if file.is_for_one_cluster() {
            let planner = app.runner.planner(&app.cluster_access()).await?;
            let name = planner.cluster_name().await;
            return Ok(vec![
                name.unwrap_or_else(|| planner.cluster().id().to_string()),
            ]);
        }
        let (clusters, _) = discover(app, file).await?;
        Ok(clusters.into_iter().map(|one| one.name).collect())
    }

    async fn describe(
        &self,
        file: &FleetFile,
        application: &Application,
    ) -> Result<FilePlan, Failure> {
        let app = &self.app;
        let mut plan = FilePlan {
            action: FileAction::Nothing,
            digest: application.digest(),
            text: application.text(app, Some(WIDTH)),
            json: application.value()?,
            clusters: self.names(file).await?,
            approvals: Vec::new(),
            blocked: Vec::new(),
            obstacle: None,
        };
        match application {
            Application::Nothing(_) => {}
            Application::Open { run, .. } => {
                plan.action = FileAction::Continue;
                plan.clusters.extend(app.runner.cluster_names(run));
            }
            Application::Changed(change) => {
                plan.action = if change.reschedules() {
                    FileAction::Reschedule
                } else {
                    FileAction::Replace
                };
                plan.clusters.extend(app.runner.cluster_names(&change.run));
                plan.obstacle = change.refuse_under_way().err();
            }
            Application::Start(proposal) => {
                plan.action = FileAction::Start;
                plan.approvals.clone_from(&proposal.approvals);
                plan.obstacle = self.check(proposal).await.err();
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
        let others = elsewhere::or_none(&self.app, others);
        elsewhere::check(&self.app, prepared, &others, false)?;
        prepared.refuse_blocked()
    }

    async fn apply(
        &self,
        application: Application,
        settings: FileSettings,
    ) -> Result<Option<RunId>, Failure> {
        let app = &self.app;
        match application {
            Application::Nothing(_) => Ok(None),
            Application::Open { run, .. } => Ok(Some(run.run)),
            Application::Changed(change) if change.reschedules() => {
                let reason = settings.reason.as_deref();
                change.apply(app, &settings.by, reason).await?;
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
                    let clock = app.runner.clock_of_run(&change.run);
                    app.runner.send(note, &clock).await?;
                }
                change.apply(app, &settings.by, None).await.map(|()| None)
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
                let (run, started) = proposal.start(app, settings).await?;
                // The server's worker has stopped in the meantime.
                if let Started::Here(session) = started {
                    session.close().await?;
                }
                Ok(Some(run))
            }
        }
    }
}

impl MaintenanceFiles for FilesOnDisk {
    fn list(&self) -> Vec<MaintenanceFile> {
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

    fn clusters<'a>(
        &'a self,
        file: &'a MaintenanceFile,
    ) -> LocalBoxFuture<'a, Result<Vec<String>, Failure>> {
        Box::pin(async move { self.names(&self.parse(&file.path, &file.text)?).await })
    }

    fn plan<'a>(
        &'a self,
        file: &'a MaintenanceFile,
    ) -> LocalBoxFuture<'a, Result<(FilePlan, ApplyPlan<'a>), Failure>> {
        Box::pin(async move {
            let file = self.parse(&file.path, &file.text)?;
            let application = Application::of(&self.app, &file).await?;
            let plan = self.describe(&file, &application).await?;
            let apply: ApplyPlan<'a> =
                Box::new(move |settings| Box::pin(self.apply(application, settings)));
            Ok((plan, apply))
        })
    }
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
