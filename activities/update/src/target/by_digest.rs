//! Releases that are given by digest, and that no list of updates has. Their payloads say what they
//! are, and which releases may update to them.

use crate::path::{Hop, ResolvePath, UpdatePath, architecture};
use windlass_cluster::views::{ClusterVersion, Conditions as _, Node, Status};
use windlass_cluster::{Cluster, Query};
use windlass_common::release::{Minor, Release};
use windlass_engine::ActivityError;
use windlass_openshift::graph::saved;
use windlass_openshift::mirrored::ImagePuller;
use windlass_openshift::preflight::OptionalRead;
use windlass_openshift::registry::{
    Image, MirrorRules, Payload, Registries, RegistryAccess, RegistryErrorKind,
};

use super::choose::choose;
use super::offers::{AvailableUpdates, Offer, of_cluster, of_graph};
use super::{Risk, Wanted};

/// The image does not list the previous release as a starting point, so the vendor has not tested
/// the update. upstream: release-payload
const NO_PATH: &str = "NoUpdatePath";
/// The image makes the cluster multi-architecture.
const TO_MULTI: &str = "BecomesMultiArch";
const MULTI: &str = "multi";
pub(super) const PAYLOADS: &str = "the release images";
pub(super) const RISKS_UNKNOWN: &str = "a release image does not name the risks that were found \
     after it was built; to see them, save the update graph and add --graph FILE";

/// Reads a payload where the nodes would pull it. The inner error says why that was not possible.
pub(super) async fn read_payload(
    cluster: &Cluster,
    version: &ClusterVersion,
    access: &RegistryAccess,
    image: &str,
) -> Result<Result<Payload, String>, ActivityError> {
    let image: Image = match image.parse() {
        Ok(image) => image,
        Err(why) => return Ok(Err(why)),
    };
    let rules = OptionalRead::of(MirrorRules::read(cluster).await)?;
    let rules = rules.seen().cloned().unwrap_or_default();
    let puller = ImagePuller::new(rules, version, &version.status.desired.image);
    let read = match Registries::new(cluster, access) {
        Ok(registries) => Box::pin(puller.payload(&registries, &image)).await,
        Err(error) => Err(error),
    };
    match read {
        Ok(Some(payload)) => Ok(Ok(payload)),
        Ok(None) => {
            let places = puller.describe(&image.repository);
            let advice = "check the digest, or mirror it with `windlass start release-mirror`";
            Ok(Err(format!("it is not in {places}; {advice}")))
        }
        Err(error) if error.kind == RegistryErrorKind::Invalid => Err(error.into()),
        Err(error) => Ok(Err(error.message)),
    }
}

/// That of the release that the cluster runs. upstream: payload-architecture
pub(super) async fn own_architecture(
    cluster: &Cluster,
    version: &ClusterVersion,
) -> Result<String, ActivityError> {
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let own = architecture(version, &nodes);
    let accepted = version.condition("ReleaseAccepted");
    let accepted_text = accepted.map_or_else(String::new, |it| it.whole_message().to_lowercase());
    let mut of_nodes = nodes.iter().map(|it| &it.status.node_info.architecture);
    let is_multi = accepted_text.contains("architecture=\"multi\"")
        || of_nodes.any(|it| !it.is_empty() && *it != own);
    Ok(if is_multi { MULTI.to_owned() } else { own })
}

/// Refuses a release that some nodes could not run. One for all architectures is a risk.
fn change_of_architecture(own: &str, payload: &Payload) -> Result<Option<Risk>, ActivityError> {
    let Payload { version, architecture, .. } = payload;
    if architecture.is_empty() || architecture == own {
        return Ok(None);
    } else if architecture == MULTI {
        let message = format!(
            "This image of {version} is for all architectures, but the cluster is {own}. It would \
             become a multi-architecture cluster, which can't be undone."
        );
        return Ok(Some(risk(TO_MULTI, message)));
    }
    let message = format!(
        "this image of {version} is for {architecture}, but the cluster is {own}; name the release \
         of its architecture"
    );
    Err(ActivityError::permanent("wrong-architecture", message))
}

/// One that applies.
fn risk(name: &str, message: String) -> Risk {
    Risk {
        name: name.to_owned(),
        message,
        url: String::new(),
        state: Status::False,
        accepted: false,
    }
}

/// Adds the release, with a risk if its payload does not name `from`, whose architecture is `own`.
pub(super) fn offer(
    market: &mut AvailableUpdates,
    from: &Release,
    own: &str,
    image: &str,
    payload: &Payload,
) -> Result<(), ActivityError> {
    let here = Minor::of(&from.version);
    let nearest = payload.previous.iter().filter(|it| Minor::of(it) == here);
    let advice = nearest
        .filter(|it| **it > from.version)
        .min()
        .map(|next| format!("; it does from {next}, which cluster-update can install first"));
    let untested = format!(
        "{} supports no update from {}{}.",
        payload.version,
        from.version,
        advice.unwrap_or_default()
    );
    let mut risks = Vec::from_iter(change_of_architecture(own, payload)?);
    risks.extend((!payload.previous.contains(&from.version)).then(|| risk(NO_PATH, untested)));
    market.offers.push(Offer {
        release: Release { version: payload.version.clone(), image: image.to_owned() },
        risks,
    });
    Ok(())
}

impl AvailableUpdates {
    pub(super) fn knows(&self, image: &str) -> bool {
        let asked = Release::unnamed(image);
        let offered = self.offers.iter().map(|offer| &offer.release);
        offered.chain(&self.unreachable).any(|release| release.digest() == asked.digest())
    }
}

impl ResolvePath {
    /// One image for each hop, in any order. Those that the cluster has passed are left out, so that
    /// the same command continues an update.
    pub(crate) async fn by_digest(
        self,
        cluster: &Cluster,
        version: &ClusterVersion,
        from: Release,
    ) -> Result<UpdatePath, ActivityError> {
        let graph = match &self.graphs[..] {
            [] => None,
            files => Some(saved::read(files, &from).await?),
        };
        let listed: Vec<Release> = graph.iter().flat_map(|it| it.0.releases()).collect();
        let releases = self.name_images(cluster, version, &from, &listed).await?;
        let mut path = UpdatePath {
            channel: self.channel,
            from: from.clone(),
            hops: Vec::new(),
            source: graph.as_ref().map_or(PAYLOADS, |it| &it.1).to_owned(),
            notes: Vec::new(),
        };
        let mut here = from;
        let mut runs_on = own_architecture(cluster, version).await?;
        for (release, payload) in releases {
            let mut market = AvailableUpdates::default();
            if let Some((graph, source)) = &graph {
                market = of_graph(graph, version, &here, source.clone());
            } else if path.hops.is_empty() {
                market.offers = of_cluster(version);
            }
            if let Some(payload) = payload.filter(|_| !market.knows(&release.image)) {
                offer(&mut market, &here, &runs_on, &release.image, &payload)?;
                if payload.architecture == MULTI {
                    runs_on = payload.architecture;
                }
                path.notes.push(RISKS_UNKNOWN.to_owned());
            }
            let own = market.offers.iter().filter(|it| it.release.digest() == release.digest());
            let risks = own.flat_map(|offer| &offer.risks).map(|it| it.name.clone());
            let accepted: Vec<String> = risks.filter(|it| self.accept_risks.contains(it)).collect();
            let choice = choose(&here, &Wanted::Digest(release.image), &market, &accepted)?;
            let taken = choice.risks.iter().filter(|risk| risk.accepted);
            path.notes.extend(taken.map(|risk| format!("accepted by name: {risk}")));
            here = choice.release;
            path.hops.push(Hop { minor: Minor::of(&here.version), release: Some(here.clone()) });
        }
        path.notes.dedup();
        Ok(path)
    }

    /// The releases that are ahead, in order, each with its payload unless it is `listed`.
    async fn name_images(
        &self,
        cluster: &Cluster,
        version: &ClusterVersion,
        from: &Release,
        listed: &[Release],
    ) -> Result<Vec<(Release, Option<Payload>)>, ActivityError> {
        let mut releases = Vec::new();
        for image in &self.images {
            let mut release = Release::unnamed(image);
            if release.digest() == from.digest() {
                continue;
            }
            let mut payload = None;
            if let Some(known) = listed.iter().find(|it| it.digest() == release.digest()) {
                release.version = known.version.clone();
            } else {
                let read = read_payload(cluster, version, &self.registry, image).await?;
                let read = read.map_err(|why| unknown_version(&release, &why))?;
                release.version = payload.insert(read).version.clone();
            }
            releases.push((release, payload));
        }
        releases.retain(|(release, _)| release.version > from.version);
        releases.sort_by(|a, b| a.0.version.cmp(&b.0.version));
        let given: Vec<&Release> = releases.iter().map(|it| &it.0).collect();
        refuse_gaps(from, self.target, &given)?;
        Ok(releases)
    }
}

fn unknown_version(release: &Release, why: &str) -> ActivityError {
    let message = format!(
        "the release {} can't be read, and no saved graph (--graph FILE) has it: {why}",
        release.short_digest()
    );
    ActivityError::permanent("no-payload", message)
}

fn refuse_gaps(from: &Release, target: Minor, given: &[&Release]) -> Result<(), ActivityError> {
    let needed = Minor::of(&from.version).path_to(target);
    let minors = given.iter().map(|release| Minor::of(&release.version));
    if minors.eq(needed.iter().copied()) {
        return Ok(());
    }
    let needed: Vec<String> = needed.iter().map(ToString::to_string).collect();
    let given: Vec<String> = given.iter().map(|release| release.title()).collect();
    let message = format!(
        "the update from {} needs one release of {}, but the newer ones given are: {}; write \
         --to-image once for each hop",
        from.version,
        needed.join(" and one of "),
        if given.is_empty() { "none".to_owned() } else { given.join(", ") }
    );
    Err(ActivityError::permanent("wrong-hops", message))
}
