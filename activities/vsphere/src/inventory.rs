//! Finds objects in a vCenter's inventory by path or by name.

use windlass_engine::ActivityError;

use crate::client::{Call, Session};
use crate::vm::KIND;
use crate::xml::{Element, Object, field};

const DATACENTER: &str = "Datacenter";

/// More folders than any inventory has above a datacenter.
const MAX_DEPTH: usize = 32;

impl Session<'_> {
    pub(crate) async fn find_by_path(&self, path: &str) -> Result<Option<Object>, ActivityError> {
        let index = self.manager("searchIndex");
        let path = field("inventoryPath", path);
        let found = self.call(Call::Read, "FindByInventoryPath", &index, &path);
        Ok(found.await?.all("returnval").next().map(Element::object))
    }

    /// The machines in any folder of the datacenter, or of the whole vCenter if that is not found.
    pub(crate) async fn find_by_name(
        &self,
        datacenter: &str,
        name: &str,
    ) -> Result<Vec<Object>, ActivityError> {
        let path = self.datacenter_path(datacenter).await?;
        let container = self.find_by_path(&path).await?;
        let container = container.unwrap_or_else(|| self.manager("rootFolder"));
        self.find_below(&container, KIND, name).await
    }

    /// A cluster may name its datacenter without the folders above it. Anything but the name of
    /// exactly one is returned as it is.
    ///
    /// upstream: vsphere-template-names
    pub(crate) async fn datacenter_path(&self, name: &str) -> Result<String, ActivityError> {
        let mut path = name.to_owned();
        let direct = self.find_by_path(name).await?;
        if direct.is_some_and(|it| it.kind == DATACENTER) {
            return Ok(path);
        }
        let root = self.manager("rootFolder");
        let found = self.find_below(&root, DATACENTER, name).await?;
        let [datacenter] = found.as_slice() else {
            return Ok(path);
        };
        let mut entity = self.properties(datacenter, &["parent"]).await?;
        for _ in 0..MAX_DEPTH {
            let parent = entity.get("parent").object();
            if parent == root || parent.id.is_empty() {
                break;
            }
            entity = self.properties(&parent, &["name", "parent"]).await?;
            path = format!("{}/{path}", entity.get("name").text);
        }
        Ok(path)
    }

    async fn find_below(
        &self,
        container: &Object,
        kind: &str,
        name: &str,
    ) -> Result<Vec<Object>, ActivityError> {
        let arguments =
            container.named("container") + &field("type", kind) + &field("recursive", true);
        let manager = self.manager("viewManager");
        // The view ends with the session.
        let view = self.call(Call::Read, "CreateContainerView", &manager, &arguments);
        let objects = format!(
            "<objectSet>{}<skip>true</skip><selectSet xsi:type=\"TraversalSpec\">\
             <type>ContainerView</type><path>view</path><skip>false</skip></selectSet></objectSet>",
            view.await?.get("returnval").object().named("obj")
        );
        let all = self.retrieve(kind, &["name"], &objects).await?;
        let named = all.iter().filter(|it| it.get("name").text == name);
        Ok(named.map(Element::object).collect())
    }
}
