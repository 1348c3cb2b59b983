//! The operators that OLM manages, and what is wrong with them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Without operators, no OLM runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OlmShape {
    pub operators: BTreeSet<OlmOperator>,
    pub troubles: BTreeSet<OlmTrouble>,
}

/// An invented operator, or a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OlmOperator {
    /// Takes two edges in each release.
    Anchor,
    /// Skips to the head of its channel.
    Beacon,
    /// Shares its namespace with `Crane`.
    Cargo,
    Crane,
    /// Supports only the release after its catalog's.
    Dredger,
    /// Has a channel for each release.
    Ferry,
    /// Comes from a custom catalog.
    Gantry,
    /// A ClusterExtension, on a cluster that starts with OLM v1.
    Lantern,
    Virtualization,
    Odf,
    Sriov,
    MulticlusterEngine,
}

/// The hazards' titles say what each is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OlmTrouble {
    NoEdge,
    MissingChannel,
    StalePlan,
    SupersededPlan,
    NeverReady,
    FailedPlan,
    FailedUnpack,
    DeadCatalog,
    Veto,
    GeneratedBy,
    FirstHopLimit,
    CustomCatalogLimit,
    SlowCatalog,
    SriovPause,
}

impl OlmOperator {
    /// What `--with operators` installs.
    pub const INVENTED: [Self; 8] = [
        Self::Anchor,
        Self::Beacon,
        Self::Cargo,
        Self::Crane,
        Self::Dredger,
        Self::Ferry,
        Self::Gantry,
        Self::Lantern,
    ];
}

impl OlmTrouble {
    /// The operators that it needs.
    pub(super) fn operators(self) -> &'static [OlmOperator] {
        match self {
            Self::NoEdge | Self::MissingChannel => &[OlmOperator::Ferry],
            Self::StalePlan
            | Self::NeverReady
            | Self::FailedPlan
            | Self::FailedUnpack
            | Self::Veto => &[OlmOperator::Anchor],
            Self::SupersededPlan => &[OlmOperator::Cargo, OlmOperator::Crane],
            Self::DeadCatalog | Self::SlowCatalog => &[],
            Self::GeneratedBy => &[OlmOperator::Odf],
            Self::FirstHopLimit => &[OlmOperator::Dredger],
            Self::CustomCatalogLimit => &[OlmOperator::Gantry],
            Self::SriovPause => &[OlmOperator::Sriov],
        }
    }
}

impl OlmShape {
    pub fn is_empty(&self) -> bool {
        self.operators.is_empty()
    }

    pub fn has(&self, operator: OlmOperator) -> bool {
        self.operators.contains(&operator)
    }

    pub fn suffers(&self, trouble: OlmTrouble) -> bool {
        self.troubles.contains(&trouble)
    }
}
