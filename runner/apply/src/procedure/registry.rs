//! `--registry-auth` and `--registry-ca`.

use std::path::{Path, PathBuf};

use windlass_activities::registry::RegistryAccess;
use windlass_runner::Failure;

use super::words::absolute;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct RegistryArgs {
    /// Logins for image registries: a pull secret, or a file of `podman login` [default: the files
    /// that oc reads]
    #[arg(long, value_name = "FILE", alias = "registry-config")]
    registry_auth: Option<PathBuf>,
    /// Certificates to trust for image registries, in PEM
    #[arg(long, value_name = "FILE")]
    registry_ca: Option<PathBuf>,
}

impl RegistryArgs {
    pub fn access(&self) -> Result<RegistryAccess, Failure> {
        let file = |option: &str, path: Option<&Path>| match path {
            Some(path) if !path.is_file() => Err(Failure::usage(
                format!("there is no file {}", path.display()),
                format!("correct --{option}"),
            )),
            Some(_) | None => Ok(path.map(absolute)),
        };
        Ok(RegistryAccess {
            auth_file: file("registry-auth", self.registry_auth.as_deref())?,
            ca_file: file("registry-ca", self.registry_ca.as_deref())?,
        })
    }
}
