//! The property collector. It answers without a session too, with a fault for each property.

use crate::schema::{Argument, is_a};
use crate::state::{SoapSession, VcenterState};
use crate::wire::{ManagedObject, MethodFault, Wire};

/// A server may return fewer objects than were asked for. This one is eager to.
const PAGE: usize = 5;

impl VcenterState {
    pub(crate) fn retrieve(
        &mut self,
        call: Argument<'_>,
        cookie: &str,
    ) -> Result<Wire, MethodFault> {
        let session = self.sessions.get(cookie);
        let limit = call.get("options").and_then(|it| it.get("maxObjects"));
        let size = limit.map_or(Some(PAGE), |limit| limit.text().parse().ok());
        let size = size.filter(|size| *size > 0);
        let size = size.ok_or_else(|| MethodFault::invalid_argument("maxObjects"))?;
        let mut contents = vec![];
        for filter in call.all("specSet") {
            let mut selected = vec![];
            for spec in filter.all("objectSet") {
                let start = spec.reference("obj");
                let start = start.ok_or_else(|| MethodFault::invalid_argument("obj"))?;
                self.select(start, spec, session, &mut selected)?;
            }
            for object in selected {
                contents.extend(self.content(object, filter, session)?);
            }
        }
        // Without a session there is nowhere to keep the rest.
        let size = session.map_or(usize::MAX, |_| size.min(PAGE));
        Ok(self.page(cookie, size, contents))
    }

    pub(crate) fn retrieve_more(&mut self, token: &str, cookie: &str) -> Result<Wire, MethodFault> {
        let session = self.sessions.get_mut(cookie);
        let rest = session.and_then(|session| session.pages.remove(token));
        let (size, contents) = rest.ok_or_else(|| MethodFault::invalid_argument("token"))?;
        Ok(self.page(cookie, size, contents))
    }

    fn page(&mut self, cookie: &str, size: usize, mut contents: Vec<Wire>) -> Wire {
        if contents.is_empty() {
            return Wire::Unset;
        }
        let rest = contents.split_off(size.min(contents.len()));
        let token = (!rest.is_empty()).then(|| self.next_serial().to_string());
        if let (Some(token), Some(session)) = (&token, self.sessions.get_mut(cookie)) {
            session.pages.insert(token.clone(), (size, rest));
        }
        let fields = vec![("token", token.into()), ("objects", Wire::List(contents))];
        Wire::Data("RetrieveResult", fields)
    }

    /// Adds an object unless its spec skips it, and those that the spec's traversals reach.
    fn select(
        &self,
        object: ManagedObject,
        spec: Argument<'_>,
        session: Option<&SoapSession>,
        selected: &mut Vec<ManagedObject>,
    ) -> Result<(), MethodFault> {
        let mut reached = vec![];
        for traversal in spec.all("selectSet") {
            // References to other traversals by name are not simulated.
            let path = traversal.get("path");
            let path = path.ok_or_else(|| MethodFault::invalid_argument("selectSet"))?;
            if is_a(&object.kind, traversal.string("type")) {
                let properties = self.properties(&object, session)?;
                let next = property(&properties, path.text())?.references();
                reached.extend(next.into_iter().map(|next| (next, traversal)));
            }
        }
        if !spec.is_true("skip") && !selected.contains(&object) {
            selected.push(object);
        }
        reached.into_iter().try_for_each(|(next, by)| self.select(next, by, session, selected))
    }

    /// `None` if the filter asks for nothing of this type.
    fn content(
        &self,
        object: ManagedObject,
        filter: Argument<'_>,
        session: Option<&SoapSession>,
    ) -> Result<Option<Wire>, MethodFault> {
        let specs = filter.all("propSet");
        let specs: Vec<_> = specs.filter(|it| is_a(&object.kind, it.string("type"))).collect();
        if specs.iter().any(|spec| spec.is_true("all")) {
            return Err(MethodFault::not_supported());
        }
        let properties = self.properties(&object, session)?;
        let is_public = matches!(&*object.kind, "ServiceInstance" | "SessionManager");
        let mut paths: Vec<&str> =
            specs.iter().flat_map(|spec| spec.all("pathSet")).map(Argument::text).collect();
        // The order is the server's own.
        paths.sort_unstable();
        paths.dedup();
        let mut found = vec![];
        let mut missing = vec![];
        for path in paths {
            let value = property(&properties, path)?;
            if session.is_none() && !is_public {
                let fault = MethodFault::not_authenticated(&object, "System.Read");
                let fields = vec![("path", path.into()), ("fault", fault.localized())];
                missing.push(Wire::Data("MissingProperty", fields));
            } else if !matches!(value, Wire::Unset) {
                let fields = vec![("name", path.into()), ("val", value.clone().typed())];
                found.push(Wire::Data("DynamicProperty", fields));
            }
        }
        let fields = vec![
            ("obj", object.into()),
            ("propSet", Wire::List(found)),
            ("missingSet", Wire::List(missing)),
        ];
        Ok((!specs.is_empty()).then_some(Wire::Data("ObjectContent", fields)))
    }
}

fn property<'a>(properties: &'a Wire, path: &str) -> Result<&'a Wire, MethodFault> {
    let unknown = || MethodFault::new("InvalidProperty", "").with("name", path);
    properties.at(path).ok_or_else(unknown)
}
