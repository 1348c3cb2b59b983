//! Lists a kind again and again, and parses only the objects that have changed.

use serde_json::value::RawValue;

use crate::api::Query;
use crate::client::Cluster;
use crate::error::CallError;
use crate::transport::Projection;
use crate::views::{ListPage, PageSummary, View};

/// The objects of the last list, each with the text that it was parsed from.
pub struct LastList<K> {
    texts: Vec<Box<str>>,
    objects: Vec<K>,
}

impl<K> Default for LastList<K> {
    fn default() -> Self {
        Self { texts: Vec::new(), objects: Vec::new() }
    }
}

impl<K: View> LastList<K> {
    /// A server lists in the same order each time, so an object is only looked for at its position.
    fn put(&mut self, position: usize, text: &str) -> serde_json::Result<()> {
        match self.texts.get_mut(position) {
            Some(known) if **known == *text => {}
            Some(known) => {
                self.objects[position] = K::from_json(text)?;
                *known = text.into();
            }
            None => {
                self.objects.push(K::from_json(text)?);
                self.texts.push(text.into());
            }
        }
        Ok(())
    }
}

impl Cluster {
    /// Like [`Cluster::list`] for all objects of a kind. Every one is read from the server.
    pub async fn list_again<'a, K: View>(
        &self,
        last: &'a mut LastList<K>,
    ) -> Result<&'a [K], CallError> {
        let mut count = 0;
        let all = Query::default();
        self.send_list(K::RESOURCE, &all, Projection::Full, &mut |page| {
            page.parse(|page| {
                let (texts, summary) = split(page)?;
                for text in texts {
                    last.put(count, text)?;
                    count += 1;
                }
                Ok(summary)
            })
        })
        .await?;
        last.texts.truncate(count);
        last.objects.truncate(count);
        Ok(&last.objects)
    }
}

fn split(page: &str) -> serde_json::Result<(Vec<&str>, PageSummary)> {
    let page: ListPage<&RawValue> = serde_json::from_str(page)?;
    let mut texts = Vec::new();
    let summary = page.hand_over(|item| texts.push(item.get()));
    Ok((texts, summary))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{FakeApiServer, NODES};
    use crate::views::Node;

    /// Catches: an object from an earlier list stands in for one that has changed, moved or gone.
    #[tokio::test(start_paused = true)]
    async fn it_equals_a_plain_list_after_each_kind_of_change() {
        let mut last = LastList::<Node>::default();
        let mut check = async |server: &FakeApiServer| {
            server.page(2);
            let cluster = server.cluster().await;
            let plain: Vec<Node> = cluster.list(&Query::default()).await.unwrap();
            assert!(plain.len() > 2);
            assert_eq!(cluster.list_again(&mut last).await.unwrap(), plain);
        };
        let server = FakeApiServer::healthy();
        check(&server).await;
        check(&server).await;
        server.edit(NODES, "worker-0", |node| {
            node["spec"]["unschedulable"] = json!(true);
        });
        check(&server).await;
        let mut first = Node::default();
        first.metadata.name = Some("a".to_owned());
        server.put(&first);
        check(&server).await;
        check(&FakeApiServer::healthy()).await;
    }
}
