//! The work of a cell, as a command line and as a file, and the files that give it a blackout.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::shape::{NetworkPlugin, Timing};

use super::cell::{Cell, No, Way};
use super::scene::{Laptop, Scene};

/// The reason of every no.
pub(super) const WHY: &str = "INC-2041";

/// The name of the fleet.
pub(super) const FLEET: &str = "fleet-work";

const DAY: &str = "2025-11-03";

/// It opens half an hour before a blackout of the day is over.
const WINDOW: &str = "daily 23:30-07:00 UTC";
pub(super) const SHORTER_WINDOW: &str = "daily 00:00-07:00 UTC";

/// A time of that day, such as `23:30`.
pub(super) fn at(time: &str) -> DateTime<Utc> {
    format!("{DAY}T{time}:00Z").parse().unwrap()
}

pub(super) fn blackout() -> String {
    format!("{DAY}..{DAY} {WHY}")
}

impl Cell {
    /// The smallest cluster that has the work to do.
    pub(super) fn shape(self) -> ClusterShape {
        let shape = ClusterShape {
            workloads_per_node: 0,
            timing: Timing {
                operators_minutes: 5.0,
                write_minutes: 0.5,
                reboot_minutes: 1.0,
                ..Timing::default()
            },
            ..ClusterShape::default()
        };
        let mut shape = shape.with_pools("worker=2").unwrap();
        if self.no == No::Rollback {
            shape.network = NetworkPlugin::Sdn;
            return shape;
        }
        // This release has admission policies.
        shape.with_version("4.18.4")
    }

    fn workflow(self) -> &'static str {
        if self.no == No::Rollback { "sdn-to-ovn" } else { "cluster-update" }
    }

    /// Only Ana's options have her blackout.
    fn options(self, scene: &Scene, laptop: Laptop) -> Value {
        let mut options = json!({"alerts": "off"});
        if self.no != No::Rollback {
            options["to"] = "latest".into();
        }
        let is_hers = laptop == Laptop::Ana;
        let has_calendar_file =
            matches!(self.no, No::BlackoutInCalendarFile | No::BlackoutUnderOverride);
        if is_hers && has_calendar_file {
            options["windows"] = write_calendar(scene).into();
        } else if self.no != No::Reject {
            options["window"] = WINDOW.into();
        }
        if is_hers && self.no == No::BlackoutInOptions {
            options["blackout"] = blackout().into();
        }
        options
    }

    /// The workflow and its options on a command line.
    pub(super) fn arguments(self, scene: &Scene, laptop: Laptop) -> String {
        let mut words = vec![self.workflow().to_owned()];
        for (name, value) in self.options(scene, laptop).as_object().unwrap() {
            words.push(format!("--{name} {value}"));
        }
        words.join(" ")
    }

    /// Writes the maintenance file, and returns its path.
    pub(super) fn file(self, scene: &Scene, laptop: Laptop, is_fleet: bool) -> String {
        let name = if is_fleet { FLEET } else { "work" };
        let mut file = json!({"name": name, "reason": "CHG-1", "workflow": self.workflow()});
        file["options"] = self.options(scene, laptop);
        if (self.no, self.way) != (No::Reject, Way::ApplyAgain) {
            file["approve"] = json!(["*"]);
        }
        if is_fleet {
            file["clusters"] = json!([{"contexts": ["sim-1"]}]);
        }
        if laptop == Laptop::Ana && self.no.is_in_fleet_file() {
            let options = if self.no == No::BlackoutInOverride {
                json!({"blackout": blackout()})
            } else {
                json!({"window": WINDOW})
            };
            file["overrides"] = json!([{"clusters": ["sim-1"], "options": options}]);
        }
        scene.write_file(&format!("{name}-of-{laptop:?}.yaml"), &file)
    }

    /// Writes Ana's config file, if her blackout is there.
    pub(super) fn write_config(self, scene: &Scene) {
        let config = if self.no == No::BlackoutInConfig {
            json!({"blackout": blackout()})
        } else if self.no == No::BlackoutInConfigCalendar {
            json!({"windows": write_calendar(scene)})
        } else {
            return;
        };
        std::fs::write(scene.machine(Laptop::Ana).config(), config.to_string()).unwrap();
    }
}

fn write_calendar(scene: &Scene) -> String {
    let calendar = json!({
        "zone": "UTC",
        "slots": [{"days": ["mon", "tue"], "from": "23:30", "until": "07:00"}],
        "blackouts": [{"day": DAY, "reason": WHY}],
    });
    scene.write_file("calendar.yaml", &calendar)
}
