//! Arguments of the workflows whose input is a `PlainInput`.

mod terms;
mod vsphere;

use terms::PlainArgs;

#[derive(clap::Subcommand, Clone, Debug)]
pub(crate) enum PlainProcedure {
    /// Upgrade the virtual hardware of the nodes and templates on vSphere, one node at a time
    VsphereHardware(vsphere::VsphereHardwareArgs),
}

impl PlainProcedure {
    pub(super) fn args(&self) -> &dyn PlainArgs {
        match self {
            Self::VsphereHardware(args) => args,
        }
    }

    pub(super) fn args_mut(&mut self) -> &mut dyn PlainArgs {
        match self {
            Self::VsphereHardware(args) => args,
        }
    }
}
