//! The reads that a registry gets, with their methods and headers.
//!
//! upstream: registry-accept, registry-proxy-cache

use http::request::Builder;
use http::{Method, Request, header};
use windlass_cluster::outside::SkipBody;

use super::manifest::MEDIA_TYPES;

const AGENT: &str = concat!("windlass/", env!("CARGO_PKG_VERSION"));

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RegistryRead {
    Manifest,
    /// A blob or a token. A token service may refuse the media types of manifests.
    Plain,
    Head,
    /// A cache may ignore the range, and send a whole layer.
    FirstByte,
}

impl RegistryRead {
    pub(super) fn request(self, path: &str) -> Builder {
        let get = request(Method::GET, path);
        match self {
            Self::Manifest => get.header(header::ACCEPT, MEDIA_TYPES),
            Self::Plain => get,
            Self::Head => get.method(Method::HEAD),
            Self::FirstByte => get.header(header::RANGE, "bytes=0-0").extension(SkipBody),
        }
    }
}

pub(super) fn request(method: Method, path: &str) -> Builder {
    Request::builder().method(method).uri(path).header(header::USER_AGENT, AGENT)
}
