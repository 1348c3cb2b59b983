//! What the runs that were started here do on this machine. A run that inherits the same needs no
//! consent. A run's author does not show that: it may be imported, or come from a shared journal.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;

use windlass_engine::journal::private;

use crate::failure::Failure;
use crate::runner::Runner;

/// Subdirectory of the journal, with an empty file for each use.
const DIRECTORY: &str = "allowed";

impl Runner {
    pub(crate) fn remember_allowed(&self, uses: &[String]) -> Result<(), Failure> {
        let dir = self.unchecked_dir()?.join(DIRECTORY);
        for line in uses {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
            created
                .and_then(|()| private::create(&dir.join(file_name(line))))
                .map_err(|error| Failure::io("writing to", &dir, &error))?;
        }
        Ok(())
    }

    pub(crate) fn was_allowed(&self, line: &str) -> bool {
        let dir = self.unchecked_dir();
        dir.is_ok_and(|dir| dir.join(DIRECTORY).join(file_name(line)).exists())
    }
}

fn file_name(line: &str) -> String {
    blake3::hash(line.as_bytes()).to_string()
}
