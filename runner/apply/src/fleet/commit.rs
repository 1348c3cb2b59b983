//! Finds the git commit of a fleet's file, for the audit.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use windlass_workflows::fleet::FileCommit;

/// A file as it was read. It may have changed by the time that its plan is approved.
#[derive(Clone)]
pub struct FileOrigin {
    pub(super) path: PathBuf,
    pub(super) text: String,
}

impl FileOrigin {
    /// `None` without git, and if the checked-out commit does not have the file.
    pub(super) fn commit(&self) -> Option<FileCommit> {
        let file = self.path.canonicalize().ok()?;
        let folder = file.parent()?;
        let id = git(folder, &["rev-parse", "--verify", "HEAD"])?;
        let id = id.trim_end();
        let prefix = git(folder, &["rev-parse", "--show-prefix"])?;
        let path = format!("{}{}", prefix.trim_end(), file.file_name()?.to_str()?);
        // Unlike `git status`, this runs no program that the repository names.
        let committed = git(folder, &["cat-file", "blob", &format!("{id}:{path}")])?;
        let committed = committed.trim_start_matches('\u{feff}');
        let applied = self.text.trim_start_matches('\u{feff}');
        Some(FileCommit {
            id: id.to_owned(),
            path,
            is_modified: committed.lines().ne(applied.lines()),
        })
    }
}

fn git(folder: &Path, words: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    command.current_dir(folder).args(words).stdin(Stdio::null());
    // A git hook has this set to its own repository.
    let output = command.env_remove("GIT_DIR").output().ok()?;
    let succeeded = output.status.success();
    succeeded.then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_commit_that_contains_it() {
        let repository = tempfile::tempdir().unwrap();
        let root = repository.path();
        let path = root.join("fleets/autumn.yaml");
        std::fs::create_dir(root.join("fleets")).unwrap();
        std::fs::write(&path, "name: autumn\n").unwrap();
        let commit = |text: &str| {
            let (path, text) = (path.clone(), text.to_owned());
            FileOrigin { path, text }.commit()
        };
        if git(root, &["init"]).is_none() {
            return eprintln!("skipped: git is missing");
        }
        assert_eq!(commit("name: autumn\n"), None);
        git(root, &["add", "."]).unwrap();
        let words =
            "-c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -m a";
        git(root, &words.split(' ').collect::<Vec<_>>()).unwrap();
        let head = git(root, &["rev-parse", "HEAD"]).unwrap();
        let expected = FileCommit {
            id: head.trim().to_owned(),
            path: "fleets/autumn.yaml".to_owned(),
            is_modified: false,
        };
        assert_eq!(commit("name: autumn\n"), Some(expected));
        assert!(commit("name: winter\n").unwrap().is_modified);
    }
}
