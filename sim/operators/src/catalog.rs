//! What each catalog image holds. All versions are relative to the release that a cluster starts at.

use windlass_sim_common::world::graph::{name_of, ordinal, parse, release};
use windlass_sim_common::world::shape::{ClusterShape, OlmOperator, OlmShape, OlmTrouble};

use crate::bundle::{Bundle, Channel, Package, VIRTUALIZATION};

/// The namespace whose catalogs every subscription can use.
pub(crate) const MARKETPLACE: &str = "openshift-marketplace";
/// The namespace of operators that watch all namespaces.
pub(crate) const SHARED: &str = "openshift-operators";
pub(crate) const STORAGE: &str = "openshift-storage";
pub(crate) const ODF: &str = "odf-operator";
pub(crate) const OCS: &str = "ocs-operator";
pub(crate) const SRIOV: &str = "sriov-network-operator";
pub(crate) const ENGINE: &str = "multicluster-engine";

/// How many releases after the first have a catalog.
const RELEASES: u64 = 6;

/// A CatalogSource, and the repository of its images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CatalogIndex {
    pub(crate) name: &'static str,
    repository: &'static str,
}

/// The catalog that follows the cluster's release.
pub(crate) const DEFAULT: CatalogIndex = CatalogIndex {
    name: "redhat-operators",
    repository: "registry.redhat.io/redhat/redhat-operator-index",
};
const CUSTOM: CatalogIndex = CatalogIndex {
    name: "harbour-operators",
    repository: "registry.example.com/harbour/operator-index",
};

impl CatalogIndex {
    /// The image for a release such as `4.17.3`.
    pub(crate) fn image(self, version: &str) -> String {
        let version = parse(version);
        format!("{}:v{}.{}", self.repository, version.major, version.minor)
    }
}

/// A package, and where it is installed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listing {
    pub(crate) operator: OlmOperator,
    pub(crate) package: &'static str,
    pub(crate) namespace: &'static str,
}

const LISTINGS: [(OlmOperator, &str, &str); 14] = [
    (OlmOperator::Anchor, "anchor-operator", "anchor-system"),
    (OlmOperator::Beacon, "beacon-operator", "beacon-system"),
    (OlmOperator::Cargo, "cargo-operator", SHARED),
    (OlmOperator::Crane, "crane-operator", SHARED),
    (OlmOperator::Dredger, "dredger-operator", "dredger-system"),
    (OlmOperator::Ferry, "ferry-operator", "ferry-system"),
    (OlmOperator::Gantry, "gantry-operator", "gantry-system"),
    (OlmOperator::Lantern, "lantern-operator", "lantern-system"),
    (OlmOperator::Virtualization, VIRTUALIZATION, "openshift-cnv"),
    (OlmOperator::Odf, ODF, STORAGE),
    (OlmOperator::Odf, OCS, STORAGE),
    (OlmOperator::Odf, "mcg-operator", STORAGE),
    (OlmOperator::Sriov, SRIOV, "openshift-sriov-network-operator"),
    (OlmOperator::MulticlusterEngine, ENGINE, ENGINE),
];

/// The packages of a cluster.
pub(crate) fn listings(olm: &OlmShape) -> impl Iterator<Item = Listing> {
    let all = LISTINGS.into_iter().filter(|one| olm.has(one.0));
    all.map(|(operator, package, namespace)| Listing { operator, package, namespace })
}

/// The catalogs of a cluster.
pub(crate) fn indexes(olm: &OlmShape) -> impl Iterator<Item = CatalogIndex> {
    let is_used = |index: &CatalogIndex| match *index {
        CUSTOM => olm.has(OlmOperator::Gantry),
        _ => !olm.is_empty(),
    };
    [DEFAULT, CUSTOM].into_iter().filter(is_used)
}

/// The catalog of an image, wherever it is mirrored, and how many releases it is ahead of the
/// cluster's first.
pub(crate) fn identify(shape: &ClusterShape, image: &str) -> Option<(CatalogIndex, u64)> {
    let (repository, tag) = image.rsplit_once(":v")?;
    let index = [DEFAULT, CUSTOM]
        .into_iter()
        .find(|index| index.repository.rsplit('/').next() == repository.rsplit('/').next())?;
    let hops = ordinal(&release(&format!("{tag}.0"))?).checked_sub(first_release(shape))?;
    (hops <= RELEASES).then_some((index, hops))
}

/// What an image holds; `None` if there is no such image.
pub(crate) fn packages(shape: &ClusterShape, image: &str) -> Option<Vec<Package>> {
    let (index, hops) = identify(shape, image)?;
    let listed = listings(&shape.add_ons.olm).filter(|listing| listing.index() == index);
    Some(listed.map(|one| one.offered(shape, hops)).collect())
}

fn first_release(shape: &ClusterShape) -> u64 {
    ordinal(&parse(&shape.version))
}

/// The release of the multicluster engine that runs hosted clusters up to this minor release.
pub(crate) fn engine_for(minor: u64) -> String {
    match minor {
        ..=21 => format!("2.{}", minor.saturating_sub(10)),
        22 => "2.17".to_owned(),
        _ => name_of(minor),
    }
}

impl Listing {
    pub(crate) fn index(self) -> CatalogIndex {
        if self.operator == OlmOperator::Gantry { CUSTOM } else { DEFAULT }
    }

    /// The package in the catalog of the release after this many hops. In the first catalog, the
    /// first entry of its first channel is the one installed.
    pub(crate) fn offered(self, shape: &ClusterShape, hops: u64) -> Package {
        let offer = PackageOffer {
            package: self.package,
            olm: &shape.add_ons.olm,
            first: first_release(shape),
            hops,
        };
        let stable = |bundles: Vec<Bundle>| vec![Channel::chain("stable", bundles)];
        let is_bound = offer.olm.suffers(OlmTrouble::CustomCatalogLimit);
        let channels = match self.operator {
            OlmOperator::Anchor => stable(offer.anchor()),
            OlmOperator::Beacon => stable(offer.beacon()),
            OlmOperator::Cargo => stable(offer.numbered(3, 0, 2, false)),
            OlmOperator::Crane => stable(offer.numbered(0, 5, 1, false)),
            OlmOperator::Dredger => stable(offer.dredger()),
            OlmOperator::Ferry => offer.ferry(),
            OlmOperator::Gantry => stable(offer.numbered(1, 0, 1, is_bound)),
            OlmOperator::Lantern => stable(offer.numbered(1, 0, 2, true)),
            OlmOperator::Virtualization => stable(offer.named_as_releases(2)),
            OlmOperator::Odf => offer.odf(),
            OlmOperator::Sriov => stable(offer.named_as_releases(1)),
            OlmOperator::MulticlusterEngine => {
                let supported = shape.hosted.as_ref().and_then(|one| one.newest_supported);
                let first = supported.unwrap_or(offer.first);
                let channel = |minor| offer.release_channel(minor, engine_for);
                (first..=first + 3).map(channel).collect()
            }
        };
        Package { name: self.package, channels }
    }
}

/// Builds one package of one catalog.
struct PackageOffer<'a> {
    package: &'static str,
    olm: &'a OlmShape,
    /// The ordinal of the cluster's first release.
    first: u64,
    hops: u64,
}

impl PackageOffer<'_> {
    /// The hop and patch number of each bundle: the installed one, then `patches` for each hop.
    fn steps(&self, patches: u64) -> impl Iterator<Item = (u64, u64)> {
        let later = (1..=self.hops).flat_map(move |hop| (0..patches).map(move |z| (hop, z)));
        [(0, 0)].into_iter().chain(later)
    }

    /// One minor version for each hop. A bound one supports only the release after its own.
    fn numbered(&self, major: u64, minor: u64, patches: u64, is_bound: bool) -> Vec<Bundle> {
        let bundle = |(hop, z): (u64, u64)| Bundle {
            limit: is_bound.then(|| name_of(self.first + hop + 1)),
            ..Bundle::new(self.package, &format!("{major}.{}.{z}", minor + hop))
        };
        self.steps(patches).map(bundle).collect()
    }

    fn named_as_releases(&self, patches: u64) -> Vec<Bundle> {
        let bundle = |(hop, z): (u64, u64)| {
            Bundle::new(self.package, &format!("{}.{z}", name_of(self.first + hop)))
        };
        self.steps(patches).map(bundle).collect()
    }

    /// The channel of one release, which can be entered only from the release before it.
    fn release_channel(&self, minor: u64, name: fn(u64) -> String) -> Channel {
        let bundle = Bundle::new(self.package, &format!("{}.0", name(minor)))
            .skipping(&format!("{}.0", name(minor.saturating_sub(1))));
        Channel::chain(&format!("stable-{}", name(minor)), [bundle])
    }

    /// The channels of the catalog's release and of the one before, with their ordinals.
    fn release_channels(&self) -> impl Iterator<Item = (u64, Channel)> {
        let minors = self.first + self.hops.saturating_sub(1)..=self.first + self.hops;
        minors.map(|minor| (minor, self.release_channel(minor, name_of)))
    }

    fn anchor(&self) -> Vec<Bundle> {
        let mut all = self.numbered(1, 0, 2, false);
        let flaws = [OlmTrouble::NeverReady, OlmTrouble::FailedPlan, OlmTrouble::FailedUnpack];
        if let Some(next) = all.get_mut(1) {
            next.flaw = flaws.into_iter().find(|flaw| self.olm.suffers(*flaw));
        }
        all
    }

    fn beacon(&self) -> Vec<Bundle> {
        let skipping = |bundle: Bundle| match bundle.version.minor.checked_sub(1) {
            Some(previous) => bundle.skipping(&format!("2.{previous}.0")),
            None => bundle,
        };
        let all = self.numbered(2, 0, 3, false).into_iter();
        all.map(skipping).collect()
    }

    fn dredger(&self) -> Vec<Bundle> {
        let mut all = self.numbered(5, 0, 1, true);
        if self.olm.suffers(OlmTrouble::FirstHopLimit) {
            let mut fixed = Bundle::new(self.package, "5.0.1");
            fixed.limit = all[0].limit.replace(name_of(self.first));
            all.insert(1, fixed);
        }
        all
    }

    fn ferry(&self) -> Vec<Channel> {
        if self.hops >= 2 && self.olm.suffers(OlmTrouble::MissingChannel) {
            let rewrite = Bundle::new(self.package, "9.0.0");
            return vec![Channel::chain("preview", [rewrite])];
        }
        let channel = |(minor, mut channel): (u64, Channel)| {
            if minor == self.first + 1 && self.olm.suffers(OlmTrouble::NoEdge) {
                channel.entries[0].skip_range = None;
            }
            channel
        };
        self.release_channels().map(channel).collect()
    }

    fn odf(&self) -> Vec<Channel> {
        let channel = |(minor, Channel { name, mut entries }): (u64, Channel)| {
            if minor == self.first && self.olm.suffers(OlmTrouble::GeneratedBy) {
                entries.push(Bundle::new(self.package, &format!("{}.1", name_of(minor))));
            }
            for entry in &mut entries {
                entry.limit = (self.package == ODF).then(|| name_of(minor + 1));
            }
            Channel::chain(&name, entries)
        };
        self.release_channels().map(channel).collect()
    }
}
