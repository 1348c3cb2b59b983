//! Trusting a plan for the cluster is not letting its author run programs here: that is asked for separately, before anything is used.

use windlass_cluster::Cluster;
use windlass_engine::OpenRun;
use windlass_workflows::local::LocalUse;

use crate::failure::{Failure, Kind};
use crate::procedure::typed;
use crate::render::essentials;
use crate::ui::Ui;

/// The answer in advance, for scripts.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct LocalConsent {
    /// Allow what someone else's plan or run does on this machine, by the digest printed with that list; --yes does not
    #[arg(long, value_name = "DIGEST", overrides_with = "allow_local")]
    allow_local: Option<String>,
}

impl LocalConsent {
    /// Shows what `source` would do on this machine, and returns only if the person allows exactly that.
    pub(crate) async fn require(&self, ui: &Ui, source: &str, uses: &[String]) -> Result<(), Failure> {
        if uses.is_empty() {
            return Ok(());
        }
        ui.insist(&format!("{source} would do this on this machine, as you:"));
        ui.page(&essentials::local(uses));
        let digest = blake3::hash(serde_json::Value::from(uses).to_string().as_bytes()).to_hex()[..32].to_owned();
        if self.allow_local.as_ref() == Some(&digest) || (ui.asks && ui.agrees("Allow this on your machine? [y/N]").await) {
            return Ok(());
        }
        if ui.asks {
            return Err(Failure::new(
                Kind::NeedsPerson,
                "not allowed: nothing was run, sent or changed",
                "ask its author about the list above",
            ));
        }
        let command = typed(std::env::args().chain(["--allow-local".to_owned(), digest]));
        Err(Failure::new(Kind::NeedsPerson, "nothing was run, sent or changed: the list above needs your permission", command))
    }
}

/// Probes that may not be sent would park the run in the middle of a window.
pub(crate) fn refuse_plain_http(uses: &LocalUse, cluster: &Cluster) -> Result<(), Failure> {
    let refused = |why| Failure::with_advice(Kind::Usage, &format!("probes: {why}"), "fix this, then retry");
    uses.check_transport(cluster.plain_http()).map_err(refused)
}

/// An open run continues all the same: it may have no probe left, or be on its way to a cancellation.
pub(crate) fn warn_of_plain_http(ui: &Ui, run: &OpenRun, cluster: &Cluster) {
    if let Err(why) = LocalUse::of(&run.workflow, &run.input).check_transport(cluster.plain_http()) {
        ui.insist(&format!("warning: run {:#} will park at its next probe: {why}", run.run));
    }
}
