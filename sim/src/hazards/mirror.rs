//! Hazards of a disconnected cluster's mirror: F126 to F131.

use serde_json::json;
use windlass_sim_common::releases::{MIRROR_RELEASES, Pruned, RELEASES};
use windlass_sim_common::scenario::{Scenario, When, WorldFault};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::shape::ClusterShape;

use super::{Hazard, no_faults, of, on, overlay};

pub(super) const ALL: &[Hazard] = &[
    Hazard {
        number: 126,
        title: "the mirror lacks a component of the last release",
        apply: disconnected,
        scenario: || pruned(126, Pruned::Component, When::default()),
    },
    Hazard {
        number: 127,
        title: "the mirror has a component's manifest, but not its layer",
        apply: disconnected,
        scenario: || pruned(127, Pruned::Blob, When::default()),
    },
    Hazard {
        number: 128,
        title: "the cluster lacks the GPG signature of the last release",
        apply: disconnected,
        scenario: || pruned(128, Pruned::Signature, When::default()),
    },
    Hazard {
        number: 129,
        title: "the mirror lacks the sigstore signatures that 4.21 requires",
        apply: |shape| {
            if ordinal(&parse(&shape.version)) < 20 {
                *shape = shape.clone().with_version("4.20.8");
            }
            shape.disconnect().without_sigstore = true;
        },
        scenario: no_faults,
    },
    Hazard {
        number: 130,
        title: "a component of the last release is pruned during the first hop",
        apply: disconnected,
        scenario: || pruned(130, Pruned::Component, on(1, 10.0)),
    },
    Hazard {
        number: 131,
        title: "no mirror rule covers the components",
        apply: |shape| {
            shape.disconnect();
            let rules = json!([{ "source": RELEASES, "mirrors": [MIRROR_RELEASES] }]);
            let set = json!({
                "apiVersion": "config.openshift.io/v1",
                "kind": "ImageDigestMirrorSet",
                "metadata": { "name": "idms-release-0" },
                "spec": { "imageDigestMirrors": rules },
            });
            overlay(shape, set);
        },
        scenario: no_faults,
    },
];

fn disconnected(shape: &mut ClusterShape) {
    shape.disconnect();
}

fn pruned(number: u8, what: Pruned, when: When) -> Scenario {
    let fault = WorldFault::MirrorPruned { when, version: None, what, minutes: None };
    of(number, vec![fault])
}
