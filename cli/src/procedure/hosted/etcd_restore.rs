//! Arguments of `hosted-etcd-restore`.

use windlass_runner::Failure;
use windlass_sim::ClusterShape;
use windlass_workflows::hosted::HostedTerms;
use windlass_workflows::hosted::etcd_restore::HostedEtcdRestore;

use super::terms::{HostedArgs, HostedOptions, HostedTermsArgs};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct HostedEtcdRestoreArgs {
    #[command(flatten)]
    terms: HostedTermsArgs,
}

impl HostedArgs for HostedEtcdRestoreArgs {
    fn name(&self) -> &'static str {
        windlass_workflows::HOSTED_ETCD_RESTORE
    }

    fn terms(&self) -> &HostedTermsArgs {
        &self.terms
    }

    fn input(&self, terms: HostedTerms) -> Result<HostedOptions, Failure> {
        HostedOptions::of(&HostedEtcdRestore { terms })
    }

    fn rehearsal_defaults(&mut self) {
        self.terms.rehearse_on("shop");
    }

    fn suit(&self, _: &mut ClusterShape) {}
}
