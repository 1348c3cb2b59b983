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

/// Splits `apps/v1`. The core API, `v1`, has an empty group.
pub(crate) fn group_and_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

impl ApiResource<'_> {
    /// The URL path of the collection.
    pub fn path(&self, namespace: Option<&str>) -> String {
        let root = if self.api_version.contains('/') { "apis" } else { "api" };
        match namespace {
            Some(namespace) => {
                format!("/{root}/{}/namespaces/{namespace}/{}", self.api_version, self.plural)
            }
            None => format!("/{root}/{}/{}", self.api_version, self.plural),
        }
    }

    pub(crate) fn call(
        &self,
        verb: &'static str,
        namespace: Option<&str>,
        name: Option<&str>,
    ) -> ApiCall {
        let (group, _) = group_and_version(self.api_version);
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
    metadata: ListMetadata,
    #[serde(default = "Vec::new", deserialize_with = "super::nullable")]
    items: Vec<K>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListMetadata {
    #[serde(rename = "continue")]
    continue_token: Option<String>,
    remaining_item_count: Option<usize>,
}

/// What is left of a page without its objects.
pub(crate) struct PageSummary {
    pub(crate) objects: usize,
    /// The objects on later pages, if the server counts them.
    pub(crate) remaining: Option<usize>,
    /// The token of the next page.
    pub(crate) next: Option<String>,
}

impl<K> ListPage<K> {
    pub(crate) fn hand_over(self, take: impl FnMut(K)) -> PageSummary {
        let objects = self.items.len();
        self.items.into_iter().for_each(take);
        PageSummary {
            objects,
            remaining: self.metadata.remaining_item_count,
            next: self.metadata.continue_token.filter(|token| !token.is_empty()),
        }
    }
}
