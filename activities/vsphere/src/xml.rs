//! The XML of vSphere's SOAP API.

use std::fmt::Display;

const SCHEMA_INSTANCE: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// Deeper elements are left out. What we read is at most ten levels down.
const MAX_DEPTH: usize = 16;

/// An element of a response. One that is absent reads as an empty one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Element {
    pub(crate) name: String,
    /// The type of the object that it refers to, or else its own.
    pub(crate) kind: String,
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

static ABSENT: Element =
    Element { name: String::new(), kind: String::new(), text: String::new(), children: Vec::new() };

impl Element {
    /// The response or the fault in an envelope.
    pub(crate) fn in_envelope(body: &[u8]) -> Option<Self> {
        let document = roxmltree::Document::parse(std::str::from_utf8(body).ok()?).ok()?;
        let mut parts = document.root_element().children();
        let body = parts.find(|part| part.tag_name().name() == "Body")?;
        Some(Self::of(body.first_element_child()?, MAX_DEPTH))
    }

    fn of(node: roxmltree::Node<'_, '_>, depth: usize) -> Self {
        let kind = |namespace: Option<&str>| {
            let mut all = node.attributes();
            all.find(|it| it.name() == "type" && it.namespace() == namespace)
        };
        let kind = kind(None).or_else(|| kind(Some(SCHEMA_INSTANCE)));
        let kind = kind.and_then(|it| it.value().rsplit(':').next());
        let children = node.children().filter(|it| it.is_element() && depth > 0);
        Self {
            name: node.tag_name().name().to_owned(),
            kind: kind.unwrap_or_default().to_owned(),
            text: node.text().unwrap_or_default().trim().to_owned(),
            children: children.map(|it| Self::of(it, depth - 1)).collect(),
        }
    }

    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |it| it.name == name)
    }

    pub(crate) fn get(&self, name: &'static str) -> &Self {
        self.all(name).next().unwrap_or(&ABSENT)
    }

    pub(crate) fn first(&self) -> &Self {
        self.children.first().unwrap_or(&ABSENT)
    }

    pub(crate) fn is_true(&self) -> bool {
        matches!(self.text.as_str(), "true" | "1")
    }

    pub(crate) fn object(&self) -> Object {
        Object::new(&self.kind, &self.text)
    }
}

/// A managed object of one vCenter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Object {
    pub(crate) kind: String,
    /// Empty for none.
    pub(crate) id: String,
}

impl Object {
    pub(crate) fn new(kind: &str, id: &str) -> Self {
        Self { kind: kind.to_owned(), id: id.to_owned() }
    }

    /// As the argument `name`.
    pub(crate) fn named(&self, name: &str) -> String {
        let kind = escaped(&self.kind);
        let id = escaped(&self.id);
        format!("<{name} type=\"{kind}\">{id}</{name}>")
    }
}

/// A plain argument.
pub(crate) fn field(name: &str, value: impl Display) -> String {
    format!("<{name}>{}</{name}>", escaped(&value.to_string()))
}

/// `arguments` are XML, in the order of the schema.
pub(crate) fn envelope(method: &str, this: &Object, arguments: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<soapenv:Envelope \
         xmlns:soapenv=\"http://schemas.xmlsoap.org/soap/envelope/\" \
         xmlns:xsi=\"{SCHEMA_INSTANCE}\"><soapenv:Body><{method} xmlns=\"urn:vim25\">{}{arguments}\
         </{method}></soapenv:Body></soapenv:Envelope>",
        this.named("_this")
    )
}

pub(crate) fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('"', "&quot;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_and_a_reference_keeps_its_type() {
        let odd = "</password>&amp;\"é";
        let this = Object::new("Session\"Manager", "<m>");
        let typed = r#"<val xsi:type="ManagedObjectReference" type="HostSystem">host-1</val>"#;
        let sent = envelope("Login", &this, &(field("password", odd) + typed));
        let read = Element::in_envelope(sent.as_bytes()).unwrap();
        assert_eq!(read.name, "Login");
        assert_eq!(read.get("password").text, odd);
        assert_eq!(read.get("_this").object(), this);
        assert_eq!(read.get("val").kind, "HostSystem");
        assert_eq!(Element::in_envelope(b"<html>503</html>"), None);
    }
}
