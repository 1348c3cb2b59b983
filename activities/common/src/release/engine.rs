//! The releases of the multicluster engine, and of Advanced Cluster Management, which includes it.

use super::Minor;

/// The versions of both products that belong to one release of OpenShift.
#[derive(Clone, Copy, Debug)]
pub struct EngineRelease {
    /// The newest release that it can host.
    pub openshift: Minor,
    /// The engine's minor version, as in `2.10`.
    pub engine: &'static str,
    /// That of Advanced Cluster Management.
    pub hub: &'static str,
    /// The newest management cluster that it supports; `None` until the vendor has said so.
    pub newest_management: Option<Minor>,
}

const fn of_4(minor: u64, engine: &'static str, hub: &'static str, limit: u64) -> EngineRelease {
    EngineRelease {
        openshift: Minor::new(4, minor),
        engine,
        hub,
        newest_management: Some(Minor::new(4, limit)),
    }
}

/// Oldest first. What is not here is not known, and must be reported as not checked.
///
/// upstream: engine-version-by-release
pub const ENGINES: [EngineRelease; 10] = [
    of_4(14, "2.4", "2.9", 15),
    of_4(15, "2.5", "2.10", 16),
    of_4(16, "2.6", "2.11", 17),
    of_4(17, "2.7", "2.12", 17),
    of_4(18, "2.8", "2.13", 18),
    of_4(19, "2.9", "2.14", 19),
    of_4(20, "2.10", "2.15", 20),
    of_4(21, "2.11", "2.16", 21),
    of_4(22, "2.17", "2.17", 22),
    EngineRelease {
        openshift: Minor::new(5, 0),
        engine: "5.0",
        hub: "5.0",
        newest_management: None,
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a new release of OpenShift is declared known, and this table is forgotten.
    #[test]
    fn there_is_a_row_for_each_release_up_to_the_newest_known_one() {
        let mut expected = ENGINES[0].openshift;
        for row in ENGINES {
            assert_eq!(row.openshift, expected);
            expected = expected.next();
        }
        assert!(expected.unknown_warning().is_some());
    }
}
