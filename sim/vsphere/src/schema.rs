//! Reads a request, and checks it against the schema as strictly as a real server does.
//!
//! A field is `name:type`, in the order that it must have. After the name, `?` marks an optional
//! field, `*` an optional list and `+` a required list. `@Type` is a reference.

use roxmltree::{Document, Node};

use crate::wire::{ENVELOPE, ManagedObject, MethodFault, VIM, XSI};

fn parameters(method: &str) -> Option<&'static str> {
    Some(match method {
        "RetrieveServiceContent" | "CurrentTime" => "_this:@ServiceInstance",
        "Login" => "_this:@SessionManager userName:string password:string locale?:string",
        "Logout" => "_this:@SessionManager",
        "FindByUuid" | "FindAllByUuid" => {
            "_this:@SearchIndex datacenter?:@Datacenter uuid:string vmSearch:boolean \
             instanceUuid?:boolean"
        }
        "FindByInventoryPath" => "_this:@SearchIndex inventoryPath:string",
        "RetrievePropertiesEx" => {
            "_this:@PropertyCollector specSet+:PropertyFilterSpec options:RetrieveOptions"
        }
        "ContinueRetrievePropertiesEx" => "_this:@PropertyCollector token:string",
        "CreateContainerView" => {
            "_this:@ViewManager container:@ManagedEntity type*:string recursive:boolean"
        }
        "DestroyView" => "_this:@ContainerView",
        "QueryConfigOptionDescriptor" => "_this:@EnvironmentBrowser",
        "HasPrivilegeOnEntity" => {
            "_this:@AuthorizationManager entity:@ManagedEntity sessionId:string privId*:string"
        }
        "ShutdownGuest" | "PowerOffVM_Task" | "MarkAsTemplate" => "_this:@VirtualMachine",
        "PowerOnVM_Task" => "_this:@VirtualMachine host?:@HostSystem",
        "UpgradeVM_Task" => "_this:@VirtualMachine version?:string",
        "ReconfigVM_Task" => "_this:@VirtualMachine spec:VirtualMachineConfigSpec",
        "MarkAsVirtualMachine" => "_this:@VirtualMachine pool:@ResourcePool host?:@HostSystem",
        _ => return None,
    })
}

fn fields(kind: &str) -> Option<&'static str> {
    Some(match kind {
        "PropertyFilterSpec" => "propSet+:PropertySpec objectSet+:ObjectSpec",
        "PropertySpec" => "type:string all?:boolean pathSet*:string",
        "ObjectSpec" => "obj:@ManagedObject skip?:boolean selectSet*:SelectionSpec",
        "SelectionSpec" => "name?:string",
        "TraversalSpec" => {
            "name?:string type:string path:string skip?:boolean selectSet*:SelectionSpec"
        }
        "RetrieveOptions" => "maxObjects?:int",
        "VirtualMachineConfigSpec" => "scheduledHardwareUpgradeInfo?:ScheduledHardwareUpgradeInfo",
        "ScheduledHardwareUpgradeInfo" => {
            "upgradePolicy?:string versionKey?:string scheduledHardwareUpgradeStatus?:string"
        }
        _ => return None,
    })
}

/// Whether a type is another one, or extends it.
pub(crate) fn is_a(kind: &str, base: &str) -> bool {
    match (kind, base) {
        (_, "ManagedObject")
        | ("ClusterComputeResource", "ComputeResource")
        | ("TraversalSpec", "SelectionSpec")
        | (
            "Folder"
            | "Datacenter"
            | "ClusterComputeResource"
            | "HostSystem"
            | "ResourcePool"
            | "VirtualMachine",
            "ManagedEntity",
        ) => true,
        _ => kind == base,
    }
}

/// A method call, or a part of one.
#[derive(Clone, Copy)]
pub(crate) struct Argument<'a>(Node<'a, 'a>);

impl<'a> Argument<'a> {
    /// The call in an envelope, before it is checked.
    pub(crate) fn call(document: &'a Document<'a>) -> Option<Self> {
        let envelope = document.root_element();
        let body = envelope.last_element_child()?;
        let is_soap =
            envelope.has_tag_name((ENVELOPE, "Envelope")) && body.has_tag_name((ENVELOPE, "Body"));
        is_soap.then_some(Self(body.first_element_child()?))
    }

    pub(crate) fn name(self) -> &'a str {
        self.0.tag_name().name()
    }

    pub(crate) fn all(self, name: &'static str) -> impl Iterator<Item = Self> {
        let children = self.0.children();
        children.filter(move |child| child.has_tag_name((VIM, name))).map(Self)
    }

    pub(crate) fn get(self, name: &'static str) -> Option<Self> {
        self.all(name).next()
    }

    pub(crate) fn text(self) -> &'a str {
        self.0.text().unwrap_or_default()
    }

    /// Empty if the field is not set.
    pub(crate) fn string(self, name: &'static str) -> &'a str {
        self.get(name).map_or("", Self::text)
    }

    pub(crate) fn is_true(self, name: &'static str) -> bool {
        matches!(self.string(name), "true" | "1")
    }

    pub(crate) fn reference(self, name: &'static str) -> Option<ManagedObject> {
        self.get(name)?.as_reference()
    }

    /// This element and all that are in it.
    pub(crate) fn parts(self) -> impl Iterator<Item = Self> {
        self.0.descendants().filter(Node::is_element).map(Self)
    }

    pub(crate) fn as_reference(self) -> Option<ManagedObject> {
        Some(ManagedObject::new((self.type_in(None)?, self.text())))
    }

    /// The attribute `type` of exactly this namespace.
    fn type_in(self, namespace: Option<&str>) -> Option<&'a str> {
        let mut all = self.0.attributes();
        let found = all.find(|it| it.name() == "type" && it.namespace() == namespace);
        found.map(|attribute| attribute.value())
    }

    /// Checks a call.
    pub(crate) fn check(self) -> Result<(), MethodFault> {
        let method = self.name();
        let known = parameters(method).filter(|_| self.0.tag_name().namespace() == Some(VIM));
        let unknown = || invalid(format!("Unable to resolve WSDL method name {method}"));
        self.check_fields(known.ok_or_else(unknown)?)
    }

    fn check_fields(self, schema: &str) -> Result<(), MethodFault> {
        let mut children = self.0.children().filter(Node::is_element).peekable();
        let owner = self.name();
        for (field, kind) in schema.split(' ').filter_map(|it| it.split_once(':')) {
            let name = field.trim_end_matches(['?', '*', '+']);
            let mut is_satisfied = field.ends_with(['?', '*']);
            while let Some(child) = children.next_if(|it| it.has_tag_name((VIM, name))) {
                Self(child).check_value(kind)?;
                is_satisfied = true;
                if !field.ends_with(['*', '+']) {
                    break;
                }
            }
            if !is_satisfied {
                return Err(invalid(format!(
                    "Required parameter {name} is missing\n\nwhile parsing {owner}"
                )));
            }
        }
        children.next().map_or(Ok(()), |child| {
            let tag = child.tag_name().name();
            Err(invalid(format!("Unexpected element tag \"{tag}\" seen\n\nwhile parsing {owner}")))
        })
    }

    fn check_value(self, kind: &str) -> Result<(), MethodFault> {
        let name = self.name();
        let wrong = || invalid(format!("Error parsing {name} as a value of type {kind}"));
        if fields(kind).is_some() {
            let stated = self.type_in(Some(XSI)).unwrap_or(kind);
            let (prefix, stated) = match stated.split_once(':') {
                Some((prefix, local)) => (Some(prefix), local),
                None => (None, stated),
            };
            let is_vim = self.type_in(Some(XSI)).is_none()
                || self.0.lookup_namespace_uri(prefix) == Some(VIM);
            let schema = fields(stated).filter(|_| is_vim && is_a(stated, kind));
            return self.check_fields(schema.ok_or_else(wrong)?);
        }
        let is_valid = match (kind, kind.strip_prefix('@')) {
            (_, Some(base)) => self.type_in(None).is_some_and(|it| is_a(it, base)),
            ("boolean", _) => matches!(self.text(), "true" | "false" | "1" | "0"),
            ("int", _) => self.text().parse::<i32>().is_ok(),
            _ => true,
        };
        if !is_valid {
            return Err(wrong());
        }
        self.check_fields("")
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> MethodFault {
    MethodFault::new("InvalidRequest", message)
}
