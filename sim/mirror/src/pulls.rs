//! What CRI-O can pull on a node of a disconnected cluster.

use serde_json::Value;
use windlass_sim_common::releases::MIRROR;
use windlass_sim_common::releases::images::{ImageName, signature_tag};
use windlass_sim_common::releases::rules::RegistriesConf;
use windlass_sim_common::store::resources::{MACHINECONFIGS, NODES};
use windlass_sim_common::world::graph::payload::signed_scopes;
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::annotation;
use windlass_sim_common::world::pools::mco;
use windlass_sim_common::world::render::RELEASE;

use crate::Registries;

impl Registries {
    /// Pulls with the rules and the signature policy of the node's current config.
    pub fn pull(&self, node: &str, image: &str) -> Result<(), String> {
        let node = self.0.store.get(&NODES, None, node);
        let config = node.as_ref().map(|it| annotation(it, &mco("currentConfig")));
        self.pull_with(config.unwrap_or_default(), image)
    }

    /// Pulls with those of a rendered config. The first place that has the manifest must have
    /// everything else too.
    pub(crate) fn pull_with(&self, config: &str, image: &str) -> Result<(), String> {
        let config = self.0.store.get(&MACHINECONFIGS, None, config);
        let config = config.as_deref().unwrap_or(&Value::Null);
        let name = ImageName::parse(image);
        let scopes = signed_scopes(ordinal(&parse(annotation(config, RELEASE))));
        let needs_signature = scopes.iter().any(|scope| scope == name.repository);
        let mut failures = vec![];
        let state = self.state();
        for place in RegistriesConf::of_config(config).places(name.repository, name.is_tag()) {
            let host = ImageName::parse(&place).host();
            if host != MIRROR {
                failures.push(format!("pinging container registry {host}: no such host"));
                continue;
            }
            let reference = name.reference;
            let repository = state.repositories.get(&place);
            let found = repository.and_then(|it| Some((it, it.find(reference)?)));
            let Some((repository, found)) = found else {
                failures.push(format!("reading manifest {reference} in {place}: manifest unknown"));
                continue;
            };
            // Of a list, only the entry that is pulled needs one.
            let signature = repository.find(&signature_tag(found.native().digest()));
            if needs_signature && signature.is_none_or(|it| repository.lacks(it).is_some()) {
                return Err("SignatureValidationFailed: Source image rejected: A signature was \
                     required, but no signature exists"
                    .to_owned());
            }
            return repository.lacks(found.native()).map_or(Ok(()), |digest| {
                Err(format!("reading {digest} in {place}: unknown to registry"))
            });
        }
        Err(format!("initializing source docker://{image}: {}", failures.join("; ")))
    }
}
