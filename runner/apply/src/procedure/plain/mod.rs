//! Arguments of the workflows whose input is a `PlainInput`.

mod release_mirror;
mod settings;
mod vsphere;

use settings::PlainArgs;

#[derive(clap::Subcommand, Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum PlainProcedure {
    /// Copy the releases of an update into a mirror registry, directly or by disk
    ReleaseMirror(release_mirror::ReleaseMirrorArgs),
    /// Upgrade the virtual hardware of the nodes and templates on vSphere, one node at a time
    VsphereHardware(vsphere::VsphereHardwareArgs),
}

impl PlainProcedure {
    pub(super) fn args(&self) -> &dyn PlainArgs {
        match self {
            Self::ReleaseMirror(args) => args,
            Self::VsphereHardware(args) => args,
        }
    }
}
