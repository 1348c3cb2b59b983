//! Where a kind is served, and the shape of its lists.

use serde::Deserialize;

use crate::error::ApiCall;

/// A kind of object, and where it is served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ApiResource<'a> {
    /// Group and version, as in `apiVersion`.
    pub api_version: &'a str,
    /// The resource name in paths.
    pub plural: &'a str,
}

impl ApiResource<'_> {
    /// The URL path of the collection.
    pub fn path(&self, namespace: Option<&str>) -> String {
        let root = if self.api_version.contains('/') {
            "apis"
        } else {
            "api"
        };
        match namespace {
            Some(namespace) => format!(
                "/{root}/{}/namespaces/{namespace}/{}",
                self.api_version, self.plural
            ),
            None => format!("/{root}/{}/{}", self.api_version, self.plural),
        }
    }

    pub(crate) fn call(
        &self,
        verb: &'static str,
        namespace: Option<&str>,
        name: Option<&str>,
    ) -> ApiCall {
        let group = self
            .api_version
            .split_once('/')
            .map_or("", |(group, _)| group);
        ApiCall {
            verb,
            group: group.to_owned(),
            resource: self.plural.to_owned(),
            namespace: namespace.map(str::to_owned),
            name: name.map(str::to_owned),
        }
    }
}

/// One page of a list. Its items lack `kind` and `apiVersion`.
#[derive(Deserialize)]
#[serde(bound = "K: Deserialize<'de>")]
pub struct ListPage<K> {
    #[serde(default)]
    pub(crate) metadata: ListMetadata,
    #[serde(default = "Vec::new", deserialize_with = "super::nullable")]
    pub(crate) items: Vec<K>,
}

#[derive(Default, Deserialize)]
pub(crate) struct ListMetadata {
    #[serde(rename = "continue")]
    pub(crate) continue_token: Option<String>,
}
