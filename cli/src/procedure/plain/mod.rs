//! Arguments of the workflows whose input is a `PlainInput`.

mod terms;

use terms::PlainArgs;

#[derive(clap::Subcommand, Clone, Debug)]
pub(crate) enum PlainProcedure {}

impl PlainProcedure {
    pub(super) fn args(&self) -> &dyn PlainArgs {
        match *self {}
    }

    pub(super) fn args_mut(&mut self) -> &mut dyn PlainArgs {
        match *self {}
    }
}
