//! Reads full objects of kinds without a view. For cluster snapshots, never for decisions.

use serde_json::Value;

use crate::api::{Projection, Query};
use crate::client::Cluster;
use crate::error::CallError;
use crate::transport::ApiResponse;
use crate::views::{ApiResource, ListPage};

impl Cluster {
    /// Streams all objects of a kind, holding at most one page. Yields nothing if the kind is not
    /// served.
    pub async fn each_object(
        &self,
        served: ApiResource<'_>,
        labels: Option<&str>,
        mut take: impl FnMut(Value) + Send,
    ) -> Result<(), CallError> {
        let query = Query {
            labels: labels.map(str::to_owned),
            ..Query::default()
        };
        let mut on_page = |response: &ApiResponse| {
            let page: ListPage<Value> = response.parse(|text| serde_json::from_str(text))?;
            page.items.into_iter().for_each(&mut take);
            Ok(page.metadata.continue_token)
        };
        match self
            .send_list(served, &query, Projection::Full, &mut on_page)
            .await
        {
            Err(error) if error.is_not_found() => Ok(()),
            outcome => outcome,
        }
    }

    /// Reads one object, or only its metadata, so that the rest of it does not leave the server;
    /// `None` if it does not exist.
    pub async fn one_object(
        &self,
        served: ApiResource<'_>,
        (namespace, name): (&str, &str),
        only_metadata: bool,
    ) -> Result<Option<Value>, CallError> {
        let projection = if only_metadata {
            Projection::Metadata
        } else {
            Projection::Full
        };
        let response = self
            .send_get(served, Some(namespace), name, projection)
            .await?;
        response
            .map(|response| response.parse(str::parse))
            .transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeApiServer, OPERATORS};

    #[tokio::test(start_paused = true)]
    async fn every_page_is_read_and_an_unserved_kind_is_empty() {
        let server = FakeApiServer::healthy();
        server.page(2);
        let cluster = server.cluster().await;
        let count = async |api_version, plural| {
            let mut seen = 0_usize;
            cluster
                .each_object(
                    ApiResource {
                        api_version,
                        plural,
                    },
                    None,
                    |_| seen += 1,
                )
                .await
                .map(|()| seen)
        };
        let operators = count("config.openshift.io/v1", "clusteroperators")
            .await
            .unwrap();
        assert!(operators > 2, "{operators}");
        let asked = server
            .requests()
            .iter()
            .filter(|request| request.contains(OPERATORS))
            .count();
        assert_eq!(asked, operators.div_ceil(2), "{:?}", server.requests());
        assert_eq!(count("example.com/v1", "unicorns").await.unwrap(), 0);
    }
}
