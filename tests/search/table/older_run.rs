//! The update of earlier that evening, which Ana's journal still has when she says no to Ben's run.

use chrono::TimeDelta;

use super::cell::OlderRun;
use super::evening::Evening;
use super::options::at;
use super::scene::{Laptop, Scene};

/// It leaves a newer release for the cell's own work.
const START: &str = "start cluster-update --to 4.18.6 --alerts off --yes";

impl Evening {
    /// Returns when it has completed, at the time at which other cells begin.
    pub(super) async fn complete_older_run(&mut self, older: OlderRun) {
        let scene = &mut self.scene;
        scene.command(Laptop::Ana, START).await.succeeds();
        let mut owner = Laptop::Ana;
        if older == OlderRun::HandedOver {
            let later = scene.now() + TimeDelta::minutes(2);
            scene.until(later, |_| false).await;
            scene.interrupt(Laptop::Ana).await;
            owner = Laptop::Ben;
            let adopt = "adopt --from cluster --reason CHG-0";
            scene.command(owner, adopt).await.succeeds();
        }
        let is_over = |scene: &Scene| scene.open_run(owner).is_none();
        assert!(scene.until(at("23:05"), is_over).await, "the older run hangs");
        scene.until(at("23:10"), |_| false).await;
    }
}
