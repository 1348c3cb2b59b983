//! The program that the engine runs in, as messages name it.

use std::sync::Arc;

use crate::ids::RunId;

/// The command that the engine was made for, and the only one known to have `resume`.
const WINDLASS: &str = "windlass";

#[derive(Clone, Default)]
pub(crate) struct Program(Option<Arc<str>>);

impl Program {
    pub(crate) fn named(name: &str) -> Self {
        Self((name != WINDLASS).then(|| name.into()))
    }

    pub(crate) fn name(&self) -> &str {
        self.0.as_deref().unwrap_or(WINDLASS)
    }

    /// Instructions for continuing a run with another build.
    pub(crate) fn resume(&self, run: RunId) -> String {
        self.0.as_ref().map_or_else(
            || format!("`{WINDLASS} resume {run:#}`"),
            |name| format!("restart {name}"),
        )
    }
}

/// The file name of this process's executable.
pub(crate) fn own_name() -> String {
    let path = std::env::current_exe().ok();
    path.as_deref()
        .and_then(std::path::Path::file_name)
        .map_or("the program".into(), |name| name.to_string_lossy().into_owned())
}
