//! Image registries, read-only, and how a cluster uses them: its mirror rules and its signatures.

mod access;
mod challenge;
mod client;
mod contents;
mod helper;
mod manifest;
mod payload;
mod reference;
mod request;
mod restrictions;
mod rules;
mod signatures;
mod validation;

pub use access::RegistryAccess;
pub use client::{Registries, RegistryError, RegistryErrorKind};
pub use contents::{Contents, Missing};
pub use manifest::{Blob, Manifest};
pub use payload::{Payload, Verification};
pub use reference::{Digest, Image, Repository};
pub use restrictions::{PullRestrictions, READ_RESTRICTIONS, image_config, tag_rules};
pub use rules::{MirrorRules, READ_RULES};
pub use signatures::{READ_SIGNATURES, SIGNATURE_LABEL, SIGNATURE_NAMESPACE, find_signature};
pub use validation::{READ_IMAGE_POLICIES, RegistrySettings};
