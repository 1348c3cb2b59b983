//! Where a run has put its backups.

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
use crate::run::recorded::restore_lines;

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
        let found = kinds
            .into_iter()
            .find(|(name, _)| name.as_str() == activity);
        found.map(|(_, kind)| kind)
    }

    /// `None` if the step has left none.
    pub(super) fn read(self, input: &Json, output: &Json) -> Option<Backup> {
        Some(match self {
            Self::Etcd => {
                let settings = input.to::<CopyEtcdBackup>().ok()?.settings;
                // The upload deletes this copy.
                if settings.dir.is_none() && settings.upload.is_some() {
                    return None;
                }
                Backup::at("etcd", output.to().ok()?)
            }
            Self::EtcdUpload => {
                let UploadEtcdBackup { copy, program } = input.to().ok()?;
                let place = copy.backup.name;
                Backup {
                    lines: vec![format!("backup of etcd: {place}, uploaded with {program}")],
                    place,
                }
            }
            Self::Network => {
                let copy: NetworkCopy = output.to().ok()?;
                Backup::at("the network's configuration", copy.path)
            }
            Self::HostPolicies => {
                let copy: PoliciesCopy = output.to().ok()?;
                Backup::at("the host network policies", copy.path)
            }
            Self::Ovn => {
                let database = input.to::<BackUpDatabase>().ok()?.database;
                let copy: DatabaseCopy = output.to().ok()?;
                let mut backup = Backup::at(&format!("the {database} database"), copy.path);
                backup.lines.extend(restore_lines(&copy.evidence));
                backup
            }
            Self::Velero => {
                let place: String = output.to().ok()?;
                Backup {
                    lines: vec![place.clone()],
                    place,
                }
            }
            Self::HostedSnapshot => {
                let snapshot: EtcdSnapshot = output.to().ok()?;
                Backup {
                    lines: vec![snapshot.summary()],
                    place: snapshot.path,
                }
            }
            Self::HostedDatabase => {
                let file: EtcdFile = output.to().ok()?;
                Backup::at("etcd's database", file.path)
            }
        })
    }
}

impl Backup {
    fn at(what: &str, place: String) -> Self {
        Self {
            lines: vec![format!("backup of {what}: {place}")],
            place,
        }
    }
}

/// The backups of a run, line by line, except those that its result or its error names.
pub fn lines(view: &RunView) -> Vec<String> {
    let mut named = match &view.state.ended {
        Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => vec![error.clone()],
        Some(RunEnd::Completed(_)) | None => follow_up(&view.state),
    };
    let mut lines = Vec::new();
    for step in &view.steps {
        if let StepKind::Activity { name, input, .. } = &step.kind
            && let Some(kind) = BackupKind::of(name)
            && let Some(output) = &step.output
            && let Some(backup) = kind.read(input, output)
            && !named.iter().any(|text| text.contains(&backup.place))
        {
            named.push(backup.lines.join("\n"));
            lines.extend(backup.lines);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_activities::ovn_central::Database;

    use super::*;
    use crate::report::logbook::Logbook;
    use crate::report::scene::{done, records, step};
    use crate::report::short_history::shorten;
    use crate::report::step_lines::step_lines;

    #[test]
    fn the_short_history_and_the_result_name_each_backup() {
        let mut events = Vec::new();
        for number in 0..3 {
            let input = json!({"database": Database::Northbound, "folder": "f"});
            let copy = json!({"path": format!("/copies/{number}.db"), "bytes": 1, "sha256": "",
                "evidence": "copied from pod a; to restore it: ovsdb-client restore < x"});
            events.extend([
                step(number, "back-up-ovn-database", &input),
                done(number, &copy),
            ]);
        }
        let copy = json!({"path": "/copies/network.json", "sha256": "", "evidence": ""});
        events.extend([step(3, "back-up-network", &json!({})), done(3, &copy)]);
        for number in 4..40 {
            events.extend([step(number, "read", &json!({})), done(number, &Value::Null)]);
        }
        let records = records("w", &json!({}), &events);
        let mut short = step_lines(&mut Logbook::plain(), &records);
        assert!(shorten(&mut short, &records).is_some());
        let short: Vec<String> = short.into_iter().map(|line| line.text).collect();
        let result = lines(&RunView::fold(&records).unwrap());
        for text in [short.join("\n"), result.join("\n")] {
            for place in ["0.db", "1.db", "2.db", "network.json"] {
                assert!(text.contains(&format!(": /copies/{place}")), "{text}");
            }
            assert_eq!(text.matches("\novsdb-client restore < x").count(), 3);
        }
    }
}
