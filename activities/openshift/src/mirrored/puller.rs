//! Asks the mirrors for every image of a release, in the order in which a node would.

use windlass_cluster::Cluster;
use windlass_cluster::views::{ClusterVersion, Conditions as _, Status};
use windlass_common::release::{Minor, Release};
use windlass_common::text::list::and_more;
use windlass_common::text::plural::count;

use crate::preflight::CheckFindings;
use crate::registry::{
    Contents, Digest, Image, MirrorRules, Missing, Payload, PullRestrictions, Registries,
    RegistryAccess, RegistryError, RegistryErrorKind, Repository,
};

const MOST_NAMED: usize = 4;
/// Stands beside the names of components.
const RELEASE_IMAGE: &str = "the release image";
pub(super) const PIN: &str = "pin every release now, with --graph FILE or --to-image";

/// The nodes that pull a release, and where they can get it.
pub struct ImagePuller {
    rules: MirrorRules,
    pub restrictions: PullRestrictions,
    /// Whether they can be expected to reach the vendor's registry and signature stores.
    pub(super) reaches_source: bool,
    /// Whether they follow the image policy of the release.
    pub verifies: bool,
}

/// The answers of the mirrors so far.
pub struct MirrorSurvey<'a> {
    /// After an error, nothing more is asked.
    registries: Result<Registries<'a>, RegistryError>,
    is_required: bool,
    found: CheckFindings,
    pub(super) sigstore: Vec<String>,
}

/// Whether the cluster gets an answer from the vendor's update service, if it asks there.
pub fn reaches_vendor(version: &ClusterVersion) -> Option<bool> {
    let upstream = version.spec.upstream.as_deref().unwrap_or_default();
    if !upstream.is_empty() && !upstream.starts_with("https://api.openshift.com/") {
        return None;
    }
    let retrieved = version.condition("RetrievedUpdates")?;
    match retrieved.status {
        Status::True => Some(true),
        Status::False if retrieved.reason == "VersionNotFound" => Some(true),
        Status::False if retrieved.reason == "RemoteFailed" => Some(false),
        Status::False | Status::Unknown => None,
    }
}

pub(super) fn not_pinned(minor: Minor) -> String {
    format!("{minor} is not pinned, so its release is left out until its hop")
}

pub(super) fn not_read(why: &str) -> String {
    format!("the mirror was not read: {why}")
}

impl ImagePuller {
    /// `current` is the release image that the nodes run. Without a mirror, they got it from its
    /// source.
    pub fn new(rules: MirrorRules, version: &ClusterVersion, current: &str) -> Self {
        let mut puller = Self {
            rules,
            restrictions: PullRestrictions::default(),
            reaches_source: true,
            verifies: true,
        };
        // A hosted cluster may name it by tag.
        let name = current.split_once('@').map_or(current, |it| it.0);
        let tagged = name.rsplit_once(':').filter(|it| !it.1.contains('/'));
        let current = tagged.map_or(name, |it| it.0).parse::<Repository>().ok();
        let is_direct = current.is_none_or(|it| puller.places(&it).is_empty());
        puller.reaches_source = reaches_vendor(version).unwrap_or(is_direct);
        puller
    }

    /// Whether a mirror has a part in this release. Its components lie beside its repository.
    pub fn is_concerned(&self, release: &Release) -> bool {
        let Ok(Image { repository, .. }) = release.image.parse() else {
            return false;
        };
        let above = repository.as_str().rsplit_once('/').unwrap_or_default().0;
        let is_beside = |source: &str| source.rsplit_once('/').is_some_and(|it| it.0 == above);
        !self.reaches_source
            || !self.places(&repository).is_empty()
            || self.rules.all().any(|rule| is_beside(&rule.source))
    }

    /// The mirrors of a repository. An update service names releases by their mirror.
    fn places(&self, repository: &Repository) -> Vec<Repository> {
        let mut places = self.rules.mirrors(repository);
        if self.rules.is_in_mirror(repository) && !places.contains(repository) {
            places.push(repository.clone());
        }
        places
    }

    /// From the first mirror that has it, or from its source if it has no mirror.
    pub async fn payload(
        &self,
        registries: &Registries<'_>,
        image: &Image,
    ) -> Result<Option<Payload>, RegistryError> {
        let mut places = self.places(&image.repository);
        if places.is_empty() {
            places.push(image.repository.clone());
        }
        let mut outcome = Ok(None);
        for place in places {
            match registries.payload(&place.at(&image.digest)).await {
                Ok(None) => {}
                Err(error) if error.kind != RegistryErrorKind::Invalid => outcome = Err(error),
                decided => return decided,
            }
        }
        outcome
    }

    /// Where it was looked for, in words.
    pub fn describe(&self, repository: &Repository) -> String {
        match &self.places(repository)[..] {
            [] => repository.to_string(),
            places => and_more(places, MOST_NAMED),
        }
    }

    fn falls_back(&self, repository: &Repository) -> bool {
        self.reaches_source
            && !self.rules.is_source_blocked(repository)
            && !self.restrictions.blocks(repository)
    }
}

/// The images of a release in one repository, by name.
struct ImageGroup<'a> {
    title: &'a str,
    repository: &'a Repository,
    images: Vec<(&'a str, &'a Digest)>,
    is_signed: bool,
}

impl<'a> MirrorSurvey<'a> {
    /// A user who names a login or a CA means the mirror to be read.
    pub fn new(cluster: &'a Cluster, access: &'a RegistryAccess) -> Self {
        Self {
            registries: Registries::new(cluster, access),
            is_required: !access.is_default(),
            found: CheckFindings::default(),
            sigstore: Vec::new(),
        }
    }

    /// Why the mirrors could not be read.
    pub fn unread(&self) -> Option<String> {
        self.registries.as_ref().err().map(ToString::to_string)
    }

    pub fn into_findings(self) -> CheckFindings {
        let line = self.unread().as_deref().map(not_read);
        let mut found = self.found;
        match line {
            Some(line) if !self.is_required => found.unknown(
                line,
                "plan on a machine that reaches the mirror, with --registry-auth and \
                 --registry-ca if need be",
            ),
            line => found.block(line),
        }
        found
    }

    /// Notes the restrictions that the login may not read.
    pub fn note_unread(&mut self, restrictions: &PullRestrictions) {
        self.found.unread("the mirror rules by tag", &restrictions.by_tag);
        self.found.unread("the allowed registries", &restrictions.config);
    }

    /// For a hop whose release is not known.
    pub(super) fn leave_out(&mut self, minor: Minor) {
        let line = not_pinned(minor);
        if self.is_required {
            self.found.block([format!("{line}; {PIN}")]);
        } else {
            self.found.unknown(&line, PIN);
        }
        self.sigstore.push(line);
    }

    /// `title` stands before each finding.
    pub async fn ask(&mut self, puller: &ImagePuller, release: &Release, title: &str) {
        let Ok(image) = release.image.parse::<Image>() else {
            return;
        };
        let has_way = puller.reaches_source || !puller.places(&image.repository).is_empty();
        let mut payload = None;
        if let (Ok(registries), true) = (&self.registries, has_way) {
            let read = puller.payload(registries, &image).await;
            payload = read.unwrap_or_else(|error| {
                self.fail(title, error);
                None
            });
        }
        let groups = groups(title, &image, payload.as_ref(), puller.verifies);
        let mut is_complete = payload.is_some();
        for group in &groups {
            is_complete &= self.ask_for(puller, group).await;
        }
        if payload.is_none() {
            self.guess_components(puller, release, title);
        }
        if is_complete {
            let images = count(groups.iter().map(|it| it.images.len()).sum(), "image");
            self.found.fine(format!("{title}: nodes can pull all {images}"));
            self.sigstore.push(sigstore_line(puller, title, &groups));
        } else {
            let line = format!("{title}: NOT all of it is in the mirror, see the check `mirror`");
            self.sigstore.push(line);
        }
    }

    /// Without a payload, a missing rule for the usual repository is only likely to matter.
    fn guess_components(&mut self, puller: &ImagePuller, release: &Release, title: &str) {
        let major = release.version.major.max(4);
        let usual = format!("quay.io/openshift-release-dev/ocp-v{major}.0-art-dev");
        let lacks = |it: &Repository| !puller.reaches_source && puller.places(it).is_empty();
        let line =
            |it| format!("{title}: no mirror rule covers {it}, the usual home of components");
        self.found.warn(usual.parse().ok().filter(lacks).map(line));
    }

    fn fail(&mut self, title: &str, error: RegistryError) {
        if error.kind == RegistryErrorKind::Invalid {
            self.found.block([format!("{title}: {error}")]);
        } else {
            self.registries = Err(error);
        }
    }

    /// Returns whether the rules by digest decide where nodes pull this repository.
    fn check_restrictions(
        &mut self,
        puller: &ImagePuller,
        title: &str,
        repository: &Repository,
    ) -> bool {
        let ImagePuller { rules, restrictions, .. } = puller;
        if !restrictions.allows(repository) {
            self.found.block([format!(
                "{title}: nodes refuse {repository}, also from a mirror; add it to \
                 allowedRegistries of image.config/cluster"
            )]);
            return false;
        }
        let Some(rule) = rules.hidden_by(restrictions.by_tag.all(), repository) else {
            return true;
        };
        let is_closed = rule.mirror_source_policy == "NeverContactSource";
        if !is_closed && rules.mirrors(repository).is_empty() {
            return true;
        }
        let line = format!(
            "{title}: nodes use no mirror for {repository}, because its closest rule is in an \
             ImageTagMirrorSet; add the source {} to an ImageDigestMirrorSet too",
            rule.source
        );
        if puller.reaches_source && !is_closed && !restrictions.blocks(repository) {
            self.found.warn([line]);
        } else {
            self.found.block([line]);
        }
        false
    }

    /// Returns whether all of the group is there.
    async fn ask_for(&mut self, puller: &ImagePuller, group: &ImageGroup<'_>) -> bool {
        let ImageGroup { title, repository, .. } = *group;
        if !self.check_restrictions(puller, title, repository) {
            return false;
        }
        let places = puller.places(repository);
        if places.is_empty() {
            let line = || format!("{title}: no mirror rule covers {repository}");
            self.found.block((!puller.reaches_source).then(line));
            return puller.reaches_source;
        }
        let Ok(registries) = &self.registries else {
            return false;
        };
        let (absent, damaged) = match search(registries, group, &places).await {
            Ok(found) => found,
            Err(error) => {
                self.fail(title, error);
                return false;
            }
        };
        let is_complete = absent.is_empty() && damaged.is_empty();
        self.found.block(damaged);
        if !absent.is_empty() {
            let names = and_more(&absent, MOST_NAMED);
            let line = format!("{title}: {} lacks {names}", puller.describe(repository));
            if puller.falls_back(repository) {
                self.found.warn([format!("{line}; nodes then pull from {repository}")]);
            } else {
                self.found.block([line]);
            }
        }
        is_complete
    }
}

/// The release image first.
fn groups<'a>(
    title: &'a str,
    image: &'a Image,
    payload: Option<&'a Payload>,
    verifies: bool,
) -> Vec<ImageGroup<'a>> {
    let components = payload.into_iter().flat_map(|it| &it.components);
    let components = components.map(|(name, image)| (name.as_str(), image));
    let mut groups: Vec<ImageGroup<'_>> = Vec::new();
    for (name, Image { repository, digest }) in
        [(RELEASE_IMAGE, image)].into_iter().chain(components)
    {
        match groups.iter_mut().find(|it| it.repository == repository) {
            Some(group) => group.images.push((name, digest)),
            None => groups.push(ImageGroup {
                title,
                repository,
                images: vec![(name, digest)],
                is_signed: verifies && payload.is_some_and(|it| it.needs_signature(repository)),
            }),
        }
    }
    groups
}

/// The names of the images that no place has, and a line about those that are incomplete. A node
/// takes all of an image from the first mirror that has its manifest. upstream: mirror-rules
async fn search<'a>(
    registries: &Registries<'_>,
    group: &ImageGroup<'a>,
    places: &[Repository],
) -> Result<(Vec<&'a str>, Vec<String>), RegistryError> {
    let mut wanted = group.images.clone();
    let mut damaged = Vec::new();
    let mut unread = None;
    for place in places {
        let images: Vec<(Image, bool)> =
            wanted.iter().map(|(_, digest)| (place.at(digest), group.is_signed)).collect();
        match registries.contents_of(&images).await {
            Ok(answers) => {
                let answers = wanted.into_iter().zip(answers);
                let (absent, there): (Vec<_>, Vec<_>) = answers.partition(|it| it.1.is_absent());
                wanted = absent.into_iter().map(|(image, _)| image).collect();
                let there: Vec<_> = there.into_iter().map(|(it, has)| (it.0, has)).collect();
                damaged.extend(incomplete(group.title, place, &there));
            }
            Err(error) if error.kind == RegistryErrorKind::Invalid => return Err(error),
            Err(error) => unread = Some(error),
        }
    }
    match unread {
        Some(error) if !wanted.is_empty() && damaged.is_empty() => Err(error),
        Some(_) => Ok((Vec::new(), damaged)),
        None => Ok((wanted.into_iter().map(|(name, _)| name).collect(), damaged)),
    }
}

fn incomplete(title: &str, place: &Repository, images: &[(&str, Contents)]) -> Vec<String> {
    let mut unsigned = Vec::new();
    let mut parts = Vec::new();
    for (name, contents) in images {
        let is_part = |missing: &&Missing| !matches!(missing, Missing::Signature(_));
        match contents.missing.iter().find(is_part) {
            Some(part) => parts.push(format!("{part} of {name}")),
            None if contents.missing.is_empty() => {}
            None => unsigned.push((*name).to_owned()),
        }
    }
    let lists = [("", parts), ("the sigstore signature of ", unsigned)];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
    lists
        .map(|(what, names)| {
            format!("{title}: {place} lacks {what}{}", and_more(&names, MOST_NAMED))
        })
        .collect()
}

/// For a release that is complete.
fn sigstore_line(puller: &ImagePuller, title: &str, groups: &[ImageGroup<'_>]) -> String {
    let signed = groups.iter().filter(|it| it.is_signed);
    let places: Vec<Repository> = signed.flat_map(|it| puller.places(it.repository)).collect();
    if places.is_empty() {
        format!("{title}: nodes verify nothing of it that they pull from a mirror")
    } else {
        let places = and_more(&places, MOST_NAMED);
        format!("{title}: every sigstore signature that nodes verify is in {places}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::preflight::{CheckVerdict, OptionalRead};

    /// upstream: allowed-registries
    #[test]
    fn the_source_must_be_an_allowed_registry() {
        let mut puller = ImagePuller::new(MirrorRules::default(), &ClusterVersion::default(), "");
        let repository: Repository = "q.example.com/dev/art".parse().unwrap();
        for (allowed, is_refused) in [
            (json!([]), false),
            (json!(["mirror.example.com"]), true),
            (json!(["q.example.com/dev/release"]), true),
            (json!(["q.example.com/dev/art"]), false),
            (json!(["*.example.com"]), false),
        ] {
            let config = json!({"spec": {"registrySources": {"allowedRegistries": allowed}}});
            puller.restrictions.config = OptionalRead::Seen(config);
            let mut survey = MirrorSurvey {
                registries: Err(RegistryError {
                    kind: RegistryErrorKind::Unreachable,
                    message: String::new(),
                }),
                is_required: false,
                found: CheckFindings::default(),
                sigstore: Vec::new(),
            };
            survey.check_restrictions(&puller, "4.18.5", &repository);
            let verdict = survey.found.conclude("").verdict;
            assert_eq!(verdict == CheckVerdict::Block, is_refused, "{allowed}");
        }
    }

    /// upstream: allowed-registries
    #[test]
    fn a_blocked_source_is_no_fallback() {
        let mut puller = ImagePuller::new(MirrorRules::default(), &ClusterVersion::default(), "");
        let config = json!({"spec": {"registrySources": {"blockedRegistries": ["q.example.com"]}}});
        puller.restrictions.config = OptionalRead::Seen(config);
        assert!(puller.falls_back(&"r.example.com/release".parse().unwrap()));
        assert!(!puller.falls_back(&"q.example.com/release".parse().unwrap()));
    }
}
