//! Upgrades that vSphere applies by itself, at a machine's next clean restart.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::client::{Call, Session};
use crate::find::{HardwareGoal, Vcenters};
use crate::vm::{Vm, VmRef, is_final, is_gone, version_key};
use crate::xml::field;

/// `always` would also apply after a crash.
const POLICY: &str = "onSoftPowerOff";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ScheduleUpgrades {
    pub goal: HardwareGoal,
    /// Whose machines they are: `pool worker`.
    pub of: String,
    pub vms: Vec<VmRef>,
}

impl ClusterActivity for ScheduleUpgrades {
    card!("schedule-upgrades", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["of"];
    type Output = ();

    fn summary(&self) -> String {
        let version = self.goal.version;
        let of = &self.of;
        format!("schedule hardware version {version} for the next reboot of {of}")
    }

    fn requests(&self) -> Vec<String> {
        let key = version_key(self.goal.version);
        vec![format!("SOAP on each older VM: ReconfigVM_Task {POLICY} {key}")]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let version = self.goal.version;
        let wanted = field("upgradePolicy", POLICY) + &field("versionKey", version_key(version));
        let is_set = |vm: &Vm| vm.version >= version || self.is_on(vm);
        self.set(&cx, &wanted, &is_set).await
    }
}

impl ScheduleUpgrades {
    fn is_on(&self, vm: &Vm) -> bool {
        let key = vm.schedule().get("versionKey").text.as_str();
        vm.schedule().get("upgradePolicy").text == POLICY
            && (key.is_empty() || key == version_key(self.goal.version))
    }

    /// A machine that refuses holds back no other, and one that is gone needs nothing.
    async fn set(
        &self,
        cx: &ActivityContext<Cluster>,
        schedule: &str,
        goal: &(dyn Fn(&Vm) -> bool + Sync),
    ) -> Result<(), ActivityError> {
        if self.vms.is_empty() {
            return Ok(());
        }
        let spec = format!(
            "<spec><scheduledHardwareUpgradeInfo>{schedule}</scheduledHardwareUpgradeInfo></spec>"
        );
        let vcenters = Vcenters::open(cx, &self.goal.vcenters).await?;
        let work = async {
            let mut outcome = Ok(());
            for vm in &self.vms {
                let is_its = |session: &&Session<'_>| *session.name == vm.vcenter;
                let Some(session) = vcenters.0.iter().find(is_its) else {
                    continue;
                };
                match session.reach(vm, Call::Write, "ReconfigVM_Task", &spec, goal).await {
                    Err(error) if is_gone(&error) => {}
                    Err(error) if !is_final(&error) => return Err(error),
                    set => outcome = outcome.and(set),
                }
            }
            outcome
        };
        vcenters.close_after(Box::pin(work)).await
    }
}

/// Takes back those of these schedules that are still set.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResetSchedules(pub ScheduleUpgrades);

impl ClusterActivity for ResetSchedules {
    card!("reset-schedules", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["of"];
    type Output = ();

    fn summary(&self) -> String {
        format!("reset the pending hardware upgrades of {}", self.0.of)
    }

    fn requests(&self) -> Vec<String> {
        vec!["SOAP on each VM that still has it: ReconfigVM_Task never".to_owned()]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let never = field("upgradePolicy", "never");
        self.0.set(&cx, &never, &|vm| !self.0.is_on(vm)).await
    }
}
