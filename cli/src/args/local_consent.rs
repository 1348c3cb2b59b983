//! Trusting a plan for the cluster does not let its author run programs locally. That needs
//! separate consent up front.

use windlass_apply::procedure::typed;
use windlass_history::report::essentials;
use windlass_runner::{Failure, FailureClass, LocalUseApprover, RunnerFuture};

use crate::output::ui::Ui;

/// The answer in advance, for scripts.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct LocalConsent {
    /// Allow what someone else's plan or run does on this machine, by the digest printed with that
    /// list; --yes does not
    #[arg(long, value_name = "DIGEST", overrides_with = "allow_local", global = true)]
    allow_local: Option<String>,
}

impl LocalConsent {
    /// Shows what `source` would do on this machine, and returns only if the person allows exactly
    /// that.
    pub(crate) async fn require(
        &self,
        ui: &Ui,
        source: &str,
        uses: &[String],
    ) -> Result<(), Failure> {
        if uses.is_empty() {
            return Ok(());
        }
        ui.notice(&format!("{source} will, on this machine and as you:"));
        ui.page(&essentials::local(uses));
        let digest = blake3::hash(serde_json::Value::from(uses).to_string().as_bytes()).to_hex()
            [..32]
            .to_owned();
        if self.allow_local.as_ref() == Some(&digest)
            || (ui.asks && ui.confirm("Allow this on your machine? [y/N]").await)
        {
            return Ok(());
        }
        if ui.asks {
            return Err(Failure::new(
                FailureClass::NeedsPerson,
                "not allowed: nothing was run, sent or changed",
                "ask its author about the list above",
            ));
        }
        let command = typed(std::env::args().chain(["--allow-local".to_owned(), digest]));
        Err(Failure::new(
            FailureClass::NeedsPerson,
            "nothing was run, sent or changed: the list above needs your permission",
            command,
        ))
    }
}

/// Asks on the terminal, unless `--allow-local` has the answer.
pub(crate) struct ConsentPrompt<'a> {
    pub(crate) ui: &'a Ui,
    pub(crate) consent: &'a LocalConsent,
}

impl LocalUseApprover for ConsentPrompt<'_> {
    fn approve<'a>(&'a self, source: &'a str, uses: &'a [String]) -> RunnerFuture<'a, ()> {
        Box::pin(self.consent.require(self.ui, source, uses))
    }
}
