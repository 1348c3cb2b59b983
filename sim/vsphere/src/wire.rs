//! Values and faults, and how they are written.

use chrono::{DateTime, SecondsFormat, Utc};

pub(crate) const VIM: &str = "urn:vim25";
pub(crate) const ENVELOPE: &str = "http://schemas.xmlsoap.org/soap/envelope/";
pub(crate) const XSI: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// A reference to an object of the server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ManagedObject {
    pub(crate) kind: String,
    pub(crate) id: String,
}

/// The type and the id of a managed object.
pub(crate) type ObjectName<'a> = (&'a str, &'a str);

impl ManagedObject {
    pub(crate) fn new((kind, id): ObjectName<'_>) -> Self {
        Self { kind: kind.to_owned(), id: id.to_owned() }
    }

    pub(crate) fn name(&self) -> ObjectName<'_> {
        (&self.kind, &self.id)
    }
}

/// The fields of a data object, in the order of its schema.
pub(crate) type WireFields = Vec<(&'static str, Wire)>;

#[derive(Clone, Debug)]
pub(crate) enum Wire {
    Unset,
    /// A type and its text.
    Simple(&'static str, String),
    Reference(ManagedObject),
    List(Vec<Self>),
    Data(&'static str, WireFields),
    /// A value that states its type, because its field allows several.
    Typed(Box<Self>),
}

impl From<&str> for Wire {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<String> for Wire {
    fn from(text: String) -> Self {
        Self::Simple("xsd:string", text)
    }
}

impl From<bool> for Wire {
    fn from(value: bool) -> Self {
        Self::Simple("xsd:boolean", value.to_string())
    }
}

impl From<DateTime<Utc>> for Wire {
    fn from(at: DateTime<Utc>) -> Self {
        let text = at.to_rfc3339_opts(SecondsFormat::Micros, true);
        Self::Simple("xsd:dateTime", text)
    }
}

impl From<ManagedObject> for Wire {
    fn from(object: ManagedObject) -> Self {
        Self::Reference(object)
    }
}

impl From<ObjectName<'_>> for Wire {
    fn from(name: ObjectName<'_>) -> Self {
        ManagedObject::new(name).into()
    }
}

impl<T: Into<Self>> From<Option<T>> for Wire {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Unset, Into::into)
    }
}

impl Wire {
    pub(crate) fn list<T: Into<Self>>(items: impl IntoIterator<Item = T>) -> Self {
        Self::List(items.into_iter().map(Into::into).collect())
    }

    pub(crate) fn typed(self) -> Self {
        Self::Typed(Box::new(self))
    }

    /// The value at a path such as `runtime.host`; `None` if its type has no such path.
    pub(crate) fn at(&self, path: &str) -> Option<&Self> {
        path.split('.').try_fold(self, |value, step| match value {
            Self::Unset => Some(value),
            Self::Data(_, fields) => Some(&fields.iter().find(|(name, _)| *name == step)?.1),
            Self::Simple(..) | Self::Reference(_) | Self::List(_) | Self::Typed(_) => None,
        })
    }

    pub(crate) fn references(&self) -> Vec<ManagedObject> {
        match self {
            Self::Reference(object) => vec![object.clone()],
            Self::List(items) => items.iter().flat_map(Self::references).collect(),
            Self::Unset | Self::Simple(..) | Self::Data(..) | Self::Typed(_) => vec![],
        }
    }

    /// `attributes` begins with a space.
    fn xml(&self, tag: &str, attributes: &str) -> String {
        let element = |content: String| format!("<{tag}{attributes}>{content}</{tag}>");
        match self {
            Self::Unset => String::new(),
            Self::Simple(_, text) => element(escape(text)),
            Self::Reference(ManagedObject { kind, id }) => {
                let [kind, id] = [kind, id].map(|text| escape(text));
                format!("<{tag} type=\"{kind}\"{attributes}>{id}</{tag}>")
            }
            Self::List(items) => items.iter().map(|item| item.xml(tag, attributes)).collect(),
            Self::Data(_, fields) => {
                let fields = fields.iter().map(|(name, value)| value.xml(name, ""));
                element(fields.collect())
            }
            Self::Typed(value) => value.typed_xml(tag, attributes),
        }
    }

    fn typed_xml(&self, tag: &str, attributes: &str) -> String {
        const REFERENCE: &str = "ManagedObjectReference";
        let stating = |kind: &str| format!("{attributes} xsi:type=\"{kind}\"");
        match self {
            Self::Simple(kind, _) | Self::Data(kind, _) => self.xml(tag, &stating(kind)),
            Self::Reference(_) => self.xml(tag, &stating(REFERENCE)),
            // The only lists that are served as properties.
            Self::List(items) => {
                let items = items.iter().map(|item| (REFERENCE, item.clone().typed()));
                Self::Data("ArrayOfManagedObjectReference", items.collect())
                    .typed_xml(tag, attributes)
            }
            Self::Unset | Self::Typed(_) => self.xml(tag, attributes),
        }
    }
}

fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('"', "&quot;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

#[derive(Clone, Debug)]
pub(crate) struct MethodFault {
    pub(crate) kind: &'static str,
    message: String,
    fields: WireFields,
}

impl MethodFault {
    pub(crate) fn new(kind: &'static str, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), fields: vec![] }
    }

    pub(crate) fn with(mut self, field: &'static str, value: impl Into<Wire>) -> Self {
        self.fields.push((field, value.into()));
        self
    }

    pub(crate) fn invalid_argument(name: &str) -> Self {
        let message = format!("A specified parameter was not correct: {name}");
        Self::new("InvalidArgument", message).with("invalidProperty", name)
    }

    pub(crate) fn not_supported() -> Self {
        let message = "The operation is not supported on the object.";
        Self::new("NotSupported", message)
    }

    pub(crate) fn not_authenticated(object: &ManagedObject, privilege: &str) -> Self {
        Self::new("NotAuthenticated", "The session is not authenticated.")
            .with("object", object.clone())
            .with("privilegeId", privilege)
    }

    pub(crate) fn not_found(object: &ManagedObject) -> Self {
        let ManagedObject { kind, id } = object;
        let message = format!(
            "The object 'vim.{kind}:{id}' has already been deleted or has not been completely \
             created"
        );
        Self::new("ManagedObjectNotFound", message).with("obj", object.clone())
    }

    /// The fault as a field of a data object.
    pub(crate) fn localized(&self) -> Wire {
        // A real server leaves this one without a text.
        let is_silent = self.kind == "NotAuthenticated";
        let message = if is_silent { "" } else { &self.message };
        let fields = vec![("fault", self.data()), ("localizedMessage", message.into())];
        Wire::Data("LocalizedMethodFault", fields)
    }

    fn data(&self) -> Wire {
        Wire::Data(self.kind, self.fields.clone()).typed()
    }
}

/// The body of the response to a method.
pub(crate) fn envelope(method: &str, outcome: &Result<Wire, MethodFault>) -> String {
    let namespace = format!(" xmlns=\"{VIM}\"");
    let body = match outcome {
        Ok(value) => format!(
            "<{method}Response{namespace}>{}</{method}Response>",
            value.xml("returnval", "")
        ),
        Err(fault) => format!(
            "<soapenv:Fault><faultcode>ServerFaultCode</faultcode><faultstring>{}</faultstring>\
             <detail>{}</detail></soapenv:Fault>",
            escape(&fault.message),
            fault.data().xml(&format!("{}Fault", fault.kind), &namespace)
        ),
    };
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<soapenv:Envelope \
         xmlns:soapenc=\"http://schemas.xmlsoap.org/soap/encoding/\"\n \
         xmlns:soapenv=\"{ENVELOPE}\"\n xmlns:xsd=\"http://www.w3.org/2001/XMLSchema\"\n \
         xmlns:xsi=\"{XSI}\">\n<soapenv:Body>\n{body}\n</soapenv:Body>\n</soapenv:Envelope>"
    )
}
