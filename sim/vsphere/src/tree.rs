//! The inventory as a tree of folders.

use crate::inventory::{
    ANNEX, ANNEX_VM_FOLDER, CLUSTER_FOLDER, COMPUTE, COMPUTE_NAME, DATACENTER, DATACENTER_FOLDER,
    DATACENTER_NAME, EsxHost, HOST_FOLDER, POOL, ROOT, VM_FOLDER,
};
use crate::state::VcenterState;
use crate::wire::{ManagedObject, ObjectName};

/// An object of the inventory tree.
pub(crate) struct Entity {
    pub(crate) object: ManagedObject,
    pub(crate) name: String,
    pub(crate) parent: Option<ManagedObject>,
}

impl VcenterState {
    /// Parents come before their children.
    pub(crate) fn entities(&self) -> Vec<Entity> {
        let entity = |object, name: &str, parent: Option<ObjectName<'_>>| Entity {
            object,
            name: name.to_owned(),
            parent: parent.map(ManagedObject::new),
        };
        let mut fixed = vec![(ROOT, "Datacenters", None)];
        match &self.shape.datacenter_folder {
            None => fixed.push((DATACENTER, DATACENTER_NAME, Some(ROOT))),
            Some(folder) => fixed.extend([
                (ANNEX, "annex-dc", Some(ROOT)),
                (ANNEX_VM_FOLDER, "vm", Some(ANNEX)),
                (DATACENTER_FOLDER, folder.as_str(), Some(ROOT)),
                (DATACENTER, DATACENTER_NAME, Some(DATACENTER_FOLDER)),
            ]),
        }
        fixed.extend([
            (VM_FOLDER, "vm", Some(DATACENTER)),
            (HOST_FOLDER, "host", Some(DATACENTER)),
            (CLUSTER_FOLDER, self.infra.as_str(), Some(VM_FOLDER)),
            (COMPUTE, COMPUTE_NAME, Some(HOST_FOLDER)),
            (POOL, "Resources", Some(COMPUTE)),
        ]);
        let fixed = fixed
            .into_iter()
            .map(|(it, name, parent)| entity(ManagedObject::new(it), name, parent));
        let hosts = (0..self.hosts.len()).map(|index| {
            let name = format!("esx-{index}.harbour.example.com");
            entity(EsxHost::object(index), &name, Some(COMPUTE))
        });
        let vms = self.vms.iter().map(|vm| {
            let is_foreign = vm.node.is_empty();
            let folder = if is_foreign && vm.is_template {
                ANNEX_VM_FOLDER
            } else if is_foreign {
                VM_FOLDER
            } else {
                CLUSTER_FOLDER
            };
            entity(vm.object(), &vm.name, Some(folder))
        });
        fixed.chain(hosts).chain(vms).collect()
    }

    /// The entity at a path below the root folder.
    pub(crate) fn at_path(&self, path: &str) -> Option<ManagedObject> {
        let all = self.entities();
        let mut steps = path.split('/').filter(|step| !step.is_empty());
        steps.try_fold(ManagedObject::new(ROOT), |parent, step| {
            let is_it = |it: &&Entity| it.name == step && it.parent.as_ref() == Some(&parent);
            Some(all.iter().find(is_it)?.object.clone())
        })
    }

    pub(crate) fn children(&self, of: &ManagedObject, is_recursive: bool) -> Vec<ManagedObject> {
        let mut found: Vec<ManagedObject> = vec![];
        for Entity { object, parent, .. } in self.entities() {
            if parent.is_some_and(|it| it == *of || (is_recursive && found.contains(&it))) {
                found.push(object);
            }
        }
        found
    }

    pub(crate) fn host_index(&self, object: &ManagedObject) -> Option<usize> {
        (0..self.hosts.len()).find(|index| EsxHost::object(*index) == *object)
    }

    pub(crate) fn vm_index(&self, object: &ManagedObject) -> Option<usize> {
        let mut all = self.vms.iter();
        all.position(|vm| object.name() == ("VirtualMachine", vm.id.as_str()))
    }
}
