//! Hazards of the operators that OLM manages: F112 to F125.

use windlass_sim_common::world::shape::OlmTrouble;

use super::{Hazard, no_faults};

macro_rules! hazards {
    ($($number:literal $trouble:ident $title:literal,)*) => {
        &[$(Hazard {
            number: $number,
            title: $title,
            apply: |shape| *shape = shape.clone().with_olm_trouble(OlmTrouble::$trouble),
            scenario: no_faults,
        }),*]
    };
}

pub(super) const ALL: &[Hazard] = hazards![
    112 NoEdge "an operator's next channel has no edge from the installed version",
    113 MissingChannel "the catalog of the second hop has no channel that an operator can use",
    114 StalePlan "an old InstallPlan waits for a version that has been withdrawn",
    115 SupersededPlan "a subscription refers to a superseded InstallPlan, which would downgrade its neighbour",
    116 NeverReady "the pod of a new operator version never becomes ready",
    117 FailedPlan "an InstallPlan fails although its operator runs",
    118 FailedUnpack "the Job that unpacks a bundle fails",
    119 DeadCatalog "an unrelated catalog is unreachable, which stops all resolution",
    120 Veto "an operator forbids its own update for hours",
    121 GeneratedBy "deleting a waiting InstallPlan would silently stop a namespace",
    122 FirstHopLimit "an operator must be updated before the first hop",
    123 CustomCatalogLimit "an operator from a custom catalog does not support the second hop",
    124 SlowCatalog "the next release's catalog can't be pulled for two hours",
    125 SriovPause "SR-IOV has paused a pool, and unpauses it later",
];
