//! Where a run has put its backups. No replica has their files, so the caller says which of
//! them this machine lacks.

use windlass_activities::backup::{CopyEtcdBackup, UploadEtcdBackup};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::hosted::backup::AwaitBackup;
use windlass_activities::hosted::etcd::restore::CopyEtcdDatabase;
use windlass_activities::hosted::etcd::{EtcdFile, EtcdSnapshot, SaveEtcdSnapshot};
use windlass_activities::network::backup::{BackUpNetwork, NetworkCopy};
use windlass_activities::network::policies::{BackUpHostPolicies, PoliciesCopy};
use windlass_activities::ovn_central::backup::{BackUpDatabase, DatabaseCopy};
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{Json, RunEnd};

use crate::report::result::follow_up;

/// Tells whether the machine that shows a report lacks the file at a path.
pub type IsMissing = fn(&str) -> bool;

/// The activities that finish a backup.
#[derive(Clone, Copy)]
pub(super) enum BackupKind {
    Etcd,
    EtcdUpload,
    Network,
    HostPolicies,
    Ovn,
    Velero,
    HostedSnapshot,
    HostedDatabase,
}

pub(super) struct Backup {
    place: String,
    /// The first names the place. A command has a line of its own.
    pub(super) lines: Vec<String>,
    /// Whether it is a file that this machine lacks.
    is_missing: bool,
}

impl BackupKind {
    pub(super) fn of(activity: &str) -> Option<Self> {
        let kinds = [
            (CopyEtcdBackup::NAME, Self::Etcd),
            (UploadEtcdBackup::NAME, Self::EtcdUpload),
            (BackUpNetwork::NAME, Self::Network),
            (BackUpHostPolicies::NAME, Self::HostPolicies),
            (BackUpDatabase::NAME, Self::Ovn),
            (AwaitBackup::NAME, Self::Velero),
            (SaveEtcdSnapshot::NAME, Self::HostedSnapshot),
            (CopyEtcdDatabase::NAME, Self::HostedDatabase),
        ];
        let found = kinds.into_iter().find(|(name, _)| name.as_str() == activity);
        found.map(|(_, kind)| kind)
    }

    /// `None` if the step has left none.
    pub(super) fn read(self, input: &Json, output: &Json, is_missing: IsMissing) -> Option<Backup> {
        let file = |what: &str, place: String| Backup::at(what, is_missing(&place), place);
        Some(match self {
            Self::Etcd => {
                let settings = input.to::<CopyEtcdBackup>().ok()?.settings;
                // The upload deletes this copy.
                if settings.dir.is_none() && settings.upload.is_some() {
                    return None;
                }
                file("etcd", output.to().ok()?)
            }
            Self::EtcdUpload => {
                let UploadEtcdBackup { copy, program } = input.to().ok()?;
                let place = copy.backup.name;
                Backup {
                    lines: vec![format!("backup of etcd: {place}, uploaded with {program}")],
                    place,
                    is_missing: false,
                }
            }
            Self::Network => {
                let copy: NetworkCopy = output.to().ok()?;
                file("the network's configuration", copy.path)
            }
            Self::HostPolicies => {
                let copy: PoliciesCopy = output.to().ok()?;
                file("the host network policies", copy.path)
            }
            Self::Ovn => {
                let step: BackUpDatabase = input.to().ok()?;
                let database = step.database;
                let copy: DatabaseCopy = output.to().ok()?;
                let mut backup = file(&format!("the {database} database"), copy.path);
                if !backup.is_missing {
                    // Earlier releases recorded a command after the source, which does not work.
                    let source = copy.evidence.split(';').next();
                    backup.lines.extend(source.map(str::to_owned));
                    backup.lines.extend(step.restore_lines(&backup.place));
                }
                backup
            }
            Self::Velero => {
                let place: String = output.to().ok()?;
                Backup { lines: vec![place.clone()], place, is_missing: false }
            }
            Self::HostedSnapshot => {
                let snapshot: EtcdSnapshot = output.to().ok()?;
                let mut backup = file("etcd", snapshot.path.clone());
                if !backup.is_missing {
                    backup.lines = vec![snapshot.summary()];
                }
                backup
            }
            Self::HostedDatabase => {
                let copy: EtcdFile = output.to().ok()?;
                file("etcd's database", copy.path)
            }
        })
    }
}

impl Backup {
    fn at(what: &str, is_missing: bool, place: String) -> Self {
        let line = if is_missing {
            format!("backup of {what}, not on this machine: {place}")
        } else {
            format!("backup of {what}: {place}")
        };
        Self { lines: vec![line], place, is_missing }
    }
}

/// The backups of a run, line by line, except those that its result or its error names rightly.
pub fn lines(view: &RunView, is_missing: IsMissing) -> Vec<String> {
    unnamed(view, is_missing).into_iter().flat_map(|it| it.lines).collect()
}

/// The same without the commands that restore them.
pub fn places(view: &RunView, is_missing: IsMissing) -> Vec<String> {
    let backups = unnamed(view, is_missing).into_iter();
    backups.filter_map(|it| it.lines.into_iter().next()).collect()
}

fn unnamed(view: &RunView, is_missing: IsMissing) -> Vec<Backup> {
    let named = match &view.state.ended {
        Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => vec![error.clone()],
        Some(RunEnd::Completed(_)) | None => follow_up(&view.state),
    };
    let mut backups = backups_of(view, is_missing);
    backups.retain(|it| it.is_missing || !named.iter().any(|text| text.contains(&it.place)));
    backups
}

/// One line for each backup of a run whose file this machine lacks.
pub fn missing(view: &RunView, is_missing: IsMissing) -> Vec<String> {
    let missing = backups_of(view, is_missing).into_iter().filter(|it| it.is_missing);
    missing.flat_map(|it| it.lines).collect()
}

fn backups_of(view: &RunView, is_missing: IsMissing) -> Vec<Backup> {
    let mut backups: Vec<Backup> = Vec::new();
    for step in &view.steps {
        if let StepKind::Activity { name, input, .. } = &step.kind
            && let Some(kind) = BackupKind::of(name)
            && let Some(output) = &step.output
            && let Some(backup) = kind.read(input, output, is_missing)
            && !backups.iter().any(|it| it.place.contains(&backup.place))
        {
            backups.push(backup);
        }
    }
    backups
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_activities::ovn_central::Database;

    use super::*;
    use crate::report::logbook::Logbook;
    use crate::report::rows::short::short_history;
    use crate::report::scene::{done, records, step};

    #[test]
    fn the_short_history_and_the_result_name_each_backup() {
        let path = |name: &str| format!("/backups/{name}");
        let is_missing: IsMissing = |path| path.ends_with("2.db");
        let mut events = Vec::new();
        for number in 0..3 {
            let input = json!({"database": Database::Northbound, "folder": "f"});
            let copy = json!({"path": path(&format!("{number}.db")), "bytes": 1, "sha256": "",
                "evidence": "copied from pod a; to restore it: ovsdb-client restore < x"});
            events.extend([step(number, "back-up-ovn-database", &input), done(number, &copy)]);
        }
        let copy = json!({"path": path("network.json"), "sha256": "", "evidence": ""});
        events.extend([step(3, "back-up-network", &json!({})), done(3, &copy)]);
        for number in 4..40 {
            events.extend([step(number, "read", &json!({})), done(number, &Value::Null)]);
        }
        let records = records("w", &json!({}), &events);
        let (short, folded) = short_history(&mut Logbook::plain().with_files(is_missing), &records);
        assert!(folded.is_some());
        let short: Vec<String> = short.into_iter().map(|line| line.text).collect();
        let result = lines(&RunView::fold(&records).unwrap(), is_missing);
        for text in [short.join("\n"), result.join("\n")] {
            for place in ["0.db", "1.db", "2.db", "network.json"] {
                assert!(text.contains(&format!(": {}", path(place))), "{text}");
            }
            assert_eq!(text.matches("\nkubectl exec -i ").count(), 2);
            assert!(!text.contains("restore < x"), "{text}");
            let missing = format!("not on this machine: {}", path("2.db"));
            assert!(text.contains(&missing), "{text}");
        }
    }
}
