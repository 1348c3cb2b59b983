//! Arguments of `hosted-restore`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::restore::HostedRestore;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedRestoreArgs {
    /// The backup, as `oc -n openshift-adp get backups.velero.io` lists it
    #[arg(long, value_name = "BACKUP")]
    from: Option<String>,
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedRestoreArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_RESTORE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        let from = self.from.clone().ok_or_else(|| {
            Failure::usage(
                "hosted-restore needs a backup",
                "add --from BACKUP; `oc -n openshift-adp get backups.velero.io` lists them",
            )
        })?;
        HostedOptions::of(&HostedRestore { terms, from })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
        self.from.get_or_insert_with(|| "nightly".to_owned());
    }

    fn suit(&self, shape: &mut ClusterShape) {
        shape.hosted.get_or_insert_default().backup.nightly = true;
    }
}
