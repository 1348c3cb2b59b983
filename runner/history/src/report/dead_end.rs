//! Recognises a network outage that can't end by itself: a webhook has lost its network with all
//! other pods, and refuses a request that the reboots need. No retry cures that.

use windlass_activities::meaning::{Harm, WorkMark};
use windlass_cluster::views::{fail_open_command, unreachable_webhook};

use crate::report::run_details::RunDetails;
use crate::report::run_option::{RunOption, option};
use crate::run::cards::marked;
use crate::run::unfinished::{Course, Unfinished, steps};

const LIST_WEBHOOKS: &str = "oc get validatingwebhookconfigurations,mutatingwebhookconfigurations \
     -o 'custom-columns=KIND:.kind,NAME:.metadata.name,WEBHOOKS:.webhooks[*].name'";

pub(super) struct DeadEnd {
    pub(super) sentence: String,
    /// The ways out.
    pub(super) options: Vec<RunOption>,
}

impl DeadEnd {
    pub(super) fn of(details: &RunDetails<'_>) -> Option<Self> {
        let run = details.run;
        // Once every host has its request, the reboots bring the webhook back too.
        let lasts =
            |it: &Unfinished<'_>| it.harm == Harm::NetworkOutage && it.course == Course::Lasts;
        if !Unfinished::of(run).iter().any(lasts) {
            return None;
        }
        let errors = run.view.current().filter_map(|step| step.error.as_ref());
        let webhook = errors
            .map(|error| error.message.as_str())
            .chain(run.obstacle())
            .chain(details.required_replica_error())
            .find_map(unreachable_webhook)?;
        let some_reboot =
            marked(&run.view, WorkMark::Mends(Harm::NetworkOutage)).any(steps::is_done);
        let heals = if some_reboot { "may not" } else { "can't" };
        Some(Self {
            sentence: format!(
                "It {heals} heal by itself: webhook {webhook} has lost its network too, and \
                 refuses what the reboots need."
            ),
            options: vec![
                option(LIST_WEBHOOKS, "shows the KIND and NAME that have this webhook"),
                option(
                    &fail_open_command("KIND/NAME", webhook),
                    "lets it fail open, so that the reboots go on; set it back to Fail afterwards",
                ),
                RunOption::plain(
                    "or reboot every host by hand, over ssh or from its console".to_owned(),
                ),
            ],
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use windlass_engine::{ActivityError, Registry};

    use super::*;
    use crate::report::explain::explain;
    use crate::report::scene::{self, done, step};

    const REFUSAL: &str = "create pods/exec: the server answered 500: Internal error occurred: \
         failed calling webhook \"guard.example.com\": failed to call webhook: no route to host";

    #[test]
    fn a_webhook_is_a_dead_end_only_while_hosts_lack_their_request() {
        let start = |command, name| step(command, name, &json!({}));
        let fails = |command: u32, message: &str| {
            let error = ActivityError::transient("server-error", message);
            json!({"ActivityRetryScheduled":
                {"command": command, "attempt": 1, "error": error, "due_at": 0}})
        };
        let arm = start(0, "arm-reboot");
        let armed = done(0, &Value::Null);
        for (events, expected) in [
            (vec![arm.clone(), fails(0, REFUSAL)], Some("can't")),
            (vec![arm.clone(), fails(0, "no connection")], None),
            (vec![start(0, "pause-pool"), fails(0, REFUSAL)], None),
            (
                vec![arm.clone(), armed.clone(), start(1, "arm-reboot"), fails(1, REFUSAL)],
                Some("may not"),
            ),
            (vec![arm, armed, start(1, "await-reboots"), fails(1, REFUSAL)], None),
        ] {
            let mut run = scene::model("sdn-to-ovn", &json!({}), &events);
            run.is_driven = true;
            let registry = Registry::default();
            let details = RunDetails::new(&run, &registry, scene::minute(60));
            let text = explain(&details, None).text(None);
            let Some(heals) = expected else {
                assert!(!text.contains("heal by itself"), "{text}");
                continue;
            };
            let sentence = format!("It {heals} heal by itself: webhook guard.example.com has");
            let cure = fail_open_command("KIND/NAME", "guard.example.com");
            assert!(text.contains(&sentence) && text.contains(&cure), "{text}");
        }
    }
}
