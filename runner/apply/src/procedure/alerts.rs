//! `--alerts` and `--silence`.

use windlass_activities::alerts::{AlertMode, AlertSettings, WATCHDOG};
use windlass_runner::Failure;

use super::words::listed;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct AlertArgs {
    /// Read the platform's critical alerts. `warn` asks about a new one before a step that can't be
    /// undone, and `block` about any before each disruptive step [default: warn for eus-update,
    /// cluster-update, sdn-to-ovn and kuryr-to-ovn, otherwise off]
    #[arg(long, value_name = "warn|block|off", hide_possible_values = true)]
    alerts: Option<AlertOption>,
    /// Never warn or stop for this alert; may be repeated
    #[arg(long, value_name = "NAME")]
    accept_alert: Vec<String>,
    /// Also stop for this alert, of any severity and namespace; implies --alerts block; may be
    /// repeated
    #[arg(long, value_name = "NAME")]
    block_alert: Vec<String>,
    /// Silence the platform's warnings while a disruptive step makes progress
    #[arg(long)]
    silence: bool,
    /// Also silence this alert, of any severity and namespace; implies --silence; may be repeated
    #[arg(long, value_name = "NAME")]
    silence_alert: Vec<String>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum AlertOption {
    Warn,
    Block,
    Off,
}

impl AlertArgs {
    /// `None` if no option was given.
    pub(super) fn settings(&self) -> Result<Option<AlertSettings>, Failure> {
        let block = listed(&self.block_alert);
        let silenced = listed(&self.silence_alert);
        let accept = listed(&self.accept_alert);
        let mode = self.alerts.map(|mode| match mode {
            AlertOption::Warn => AlertMode::Warn,
            AlertOption::Block => AlertMode::Block,
            AlertOption::Off => AlertMode::Off,
        });
        let mode = mode.or((!block.is_empty()).then_some(AlertMode::Block));
        let refuse = |why: String| Err(Failure::usage(why, "leave that option out"));
        if block.iter().chain(&silenced).any(|name| name == WATCHDOG) {
            return refuse(format!(
                "{WATCHDOG} always fires, to show that paging works: it can't block or be silenced"
            ));
        }
        if !block.is_empty() && mode != Some(AlertMode::Block) {
            return refuse("--block-alert needs --alerts block".to_owned());
        }
        if let Some(name) = block.iter().find(|name| accept.contains(name)) {
            return refuse(format!("--accept-alert {name} contradicts --block-alert"));
        }
        let settings = AlertSettings {
            mode,
            accept,
            block,
            silence: (self.silence || !silenced.is_empty()).then_some(silenced),
        };
        Ok(Some(settings).filter(|settings| *settings != AlertSettings::default()))
    }
}
