//! The GPG signatures of a release: from a signature store or a disk into the cluster.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Request, StatusCode, Uri, header};
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::http_client::Trust;
use windlass_cluster::views::{ConfigMap, SignatureMap, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::registry::{
    Digest, READ_SIGNATURES, SIGNATURE_LABEL, SIGNATURE_NAMESPACE, Verification,
};

use crate::gpg::{self, GPGV, MAX_SIGNATURE_BYTES};
use crate::inventory::Source;
use crate::{CopyDestination, MirroredRelease, Transfer, bad_source};

/// As far as the cluster looks.
const MAX_SIGNATURES: usize = 9;
const MAX_REDIRECTS: usize = 3;
const KEYS: &str = "release-verification";

pub(crate) const READ_KEYS: Permission =
    within(SIGNATURE_NAMESPACE, "get", "", "configmaps").named(KEYS);

/// The keys that the cluster trusts, which a disk can't forge. Without a cluster, or if it has
/// none, those of the release.
pub(crate) async fn trusted(
    cluster: &Cluster,
    transfer: &Transfer,
    own: Verification,
) -> Result<Verification, ActivityError> {
    if matches!(transfer.to, CopyDestination::Disk(_)) {
        return Ok(own);
    }
    let map: Option<ConfigMap> = cluster.get(Some(SIGNATURE_NAMESPACE), KEYS).await?;
    let data = map.map_or_default(|map| map.data);
    let with = |prefix: &'static str| {
        let entries = data.clone().into_iter();
        entries.filter(move |(key, _)| key.starts_with(prefix))
    };
    let found = Verification {
        keys: with("verifier-public-key-").collect(),
        stores: with("store-").map(|(_, url)| url).collect(),
    };
    Ok(if found.keys.is_empty() { own } else { found })
}

/// The signatures of a release: a good one for each key, or without `gpgv` all that name it.
pub(crate) async fn fetch(
    cluster: &Cluster,
    source: &Source<'_>,
    release: &MirroredRelease,
    trusted: &Verification,
) -> Result<Vec<Vec<u8>>, ActivityError> {
    let digest = &release.image.digest;
    let mut causes = Vec::new();
    if let Some((_, index)) = &source.disk {
        let texts = index.signatures.get(digest).into_iter().flatten();
        let found = texts.filter_map(|text| STANDARD.decode(text).ok());
        match choose(cluster, found.collect(), digest, trusted).await? {
            Ok(good) => return Ok(good),
            Err(why) => causes.push(format!("the disk {why}")),
        }
    }
    let mut is_unreachable = false;
    for store in trusted.stores.iter().filter(|_| source.disk.is_none()) {
        match read_store(cluster, store, digest).await {
            Ok(found) => match choose(cluster, found, digest, trusted).await? {
                Ok(good) => return Ok(good),
                Err(why) => causes.push(format!("{store} {why}")),
            },
            Err(why) => {
                is_unreachable = true;
                causes.push(format!("{store} can't be read: {why}"));
            }
        }
    }
    if causes.is_empty() {
        causes.push("no signature store is known".to_owned());
    }
    let message = format!("{release} can't be verified: {}", causes.join("; "));
    if is_unreachable {
        return Err(ActivityError::transient("no-signature", message));
    }
    Err(bad_source(format!("{message}; use a signed release")))
}

/// upstream: release-signature-claim
async fn choose(
    cluster: &Cluster,
    mut found: Vec<Vec<u8>>,
    digest: &Digest,
    trusted: &Verification,
) -> Result<Result<Vec<Vec<u8>>, String>, ActivityError> {
    found.truncate(MAX_SIGNATURES);
    found.retain(|it| it.len() as u64 <= MAX_SIGNATURE_BYTES && gpg::claims(it, digest));
    if found.is_empty() {
        return Ok(Err("has no signature of its digest".to_owned()));
    }
    if trusted.keys.is_empty() || !cluster.outside().has_program(GPGV) {
        return Ok(Ok(found));
    }
    let mut good = Vec::new();
    'keys: for (name, key) in &trusted.keys {
        for signature in &found {
            if gpg::is_signed_by(cluster, key, signature).await? {
                good.push(signature.clone());
                continue 'keys;
            }
        }
        return Ok(Err(format!("has no good signature by {name}")));
    }
    Ok(Ok(good))
}

/// upstream: signature-store
async fn read_store(
    cluster: &Cluster,
    store: &str,
    digest: &Digest,
) -> Result<Vec<Vec<u8>>, String> {
    let folder = format!("{}/sha256={}", store.trim_end_matches('/'), digest.hex());
    let mut found = Vec::new();
    for number in 1..=MAX_SIGNATURES {
        match download(cluster, format!("{folder}/signature-{number}")).await? {
            Some(signature) => found.push(signature),
            None => break,
        }
    }
    Ok(found)
}

async fn download(cluster: &Cluster, mut url: String) -> Result<Option<Vec<u8>>, String> {
    for _ in 0..=MAX_REDIRECTS {
        let service = cluster.outside().service(&url, Trust::System).await?;
        let parsed = url.parse::<Uri>().map_err(|error| error.to_string())?;
        let path = parsed.path_and_query().map_or("/", |it| it.as_str());
        let request = Request::get(path).body(Vec::new());
        let request = request.map_err(|error| error.to_string())?;
        let response = service.read(request).await.map_err(|it| it.to_string())?;
        let location = response.headers.get(header::LOCATION);
        url = match (response.status, location.and_then(|it| it.to_str().ok())) {
            (StatusCode::OK, _) => return Ok(Some(response.body)),
            (StatusCode::NOT_FOUND, _) => return Ok(None),
            (status, Some(to)) if status.is_redirection() && to.starts_with('/') => {
                format!("{}{to}", service.origin())
            }
            (status, Some(to)) if status.is_redirection() => to.to_owned(),
            (status, _) => return Err(format!("it answered {status}")),
        };
    }
    Err("it redirects too often".to_owned())
}

/// Puts a release's signatures where the cluster looks for them. Changes no ConfigMap that exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InstallSignatures {
    pub transfer: Transfer,
    pub release: MirroredRelease,
}

impl InstallSignatures {
    fn name(&self) -> String {
        format!("sha256-{}", self.release.image.digest.hex())
    }
}

impl ClusterActivity for InstallSignatures {
    card!("install-signatures", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("install the signature of {}", self.release)
    }

    fn requests(&self) -> Vec<String> {
        let path = ConfigMap::RESOURCE.path(Some(SIGNATURE_NAMESPACE));
        vec![format!("POST {path} {}, unless the cluster has the signature", self.name())]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        let create = within(SIGNATURE_NAMESPACE, "create", "", "configmaps");
        [READ_SIGNATURES, &[READ_KEYS, create]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let name = self.name();
        let namespace = Some(SIGNATURE_NAMESPACE);
        let source = Source::of(cluster, &self.transfer)?;
        let own = source.payload(&self.release.image).await?.verification;
        let trusted = trusted(cluster, &self.transfer, own).await?;
        let signatures = fetch(cluster, &source, &self.release, &trusted).await?;
        let query = Query {
            namespace: namespace.map(str::to_owned),
            labels: Some(SIGNATURE_LABEL.to_owned()),
            fields: None,
        };
        let maps: Vec<SignatureMap> = cluster.list(&query).await?;
        let entries = || maps.iter().flat_map(|map| &map.binary_data);
        let is_known = |text: &String| entries().any(|it| it.0.starts_with(&name) && it.1 == text);
        let texts: Vec<String> = signatures.iter().map(|it| STANDARD.encode(it)).collect();
        if texts.iter().all(is_known) {
            return Ok(());
        }
        let keys = (1..=texts.len()).map(|number| format!("{name}-{number}"));
        let data: BTreeMap<String, String> = keys.zip(texts).collect();
        let map = |name: &str| {
            json!({
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": name, "namespace": namespace, "labels": {SIGNATURE_LABEL: ""}},
                "binaryData": data,
            })
        };
        // The right to change a ConfigMap here would also be the right to change the keys.
        match cluster.create::<ConfigMap>(namespace, &map(&name)).await {
            Err(error) if error.is_precondition() => {
                let content = Digest::of(&signatures.concat());
                let other = format!("{name}-{}", content.short().replace(':', "-"));
                cluster.create::<ConfigMap>(namespace, &map(&other)).await?;
            }
            outcome => drop(outcome?),
        }
        Ok(())
    }
}
