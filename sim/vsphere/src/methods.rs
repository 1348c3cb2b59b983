//! Answers HTTP requests: sessions, searches and privileges.

use std::collections::BTreeMap;

use http::header::{CONTENT_TYPE, COOKIE, SET_COOKIE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use roxmltree::Document;

use crate::inventory::{ROOT, Vm};
use crate::operations::{ASSIGN_TO_POOL, PRIVILEGES};
use crate::properties::{API_VERSION, service_content};
use crate::schema::{Argument, invalid, is_a};
use crate::state::{SoapSession, VcenterCall, VcenterState};
use crate::wire::{ManagedObject, MethodFault, VIM, Wire, envelope};

const SESSION_COOKIE: &str = "vmware_soap_session";

/// Whether a request calls a method that changes a virtual machine.
pub(crate) fn changes_vm(request: &Request<String>) -> bool {
    Document::parse(request.body()).is_ok_and(|document| {
        let method = Argument::call(&document).map_or("", Argument::name);
        PRIVILEGES.iter().any(|(name, _)| *name == method)
    })
}

impl VcenterState {
    pub(crate) fn respond(&mut self, request: &Request<String>) -> Response<Vec<u8>> {
        if self.faults.away_until.is_some_and(|until| self.now < until) {
            return unavailable();
        }
        match (request.method(), request.uri().path()) {
            (&Method::POST, "/sdk") => self.respond_to_call(request),
            (&Method::GET, "/sdk/vimServiceVersions.xml") => xml(StatusCode::OK, versions()),
            _ => xml(StatusCode::NOT_FOUND, String::new()),
        }
    }

    fn respond_to_call(&mut self, request: &Request<String>) -> Response<Vec<u8>> {
        let document = Document::parse(request.body()).ok();
        let call = document.as_ref().and_then(Argument::call);
        let method = call.map_or("", Argument::name);
        let sent = cookie_of(request);
        let mut cookie = sent.to_owned();
        let outcome = match call {
            None => Err(invalid("Error parsing the SOAP envelope")),
            // A real server would assume its oldest version, which lacks most of these methods.
            Some(_) if !names_version(request) => Err(invalid("SOAPAction names no version")),
            Some(call) => call.check().and_then(|()| self.call(call, &mut cookie)),
        };
        let this = call.and_then(|call| self.vm_index(&call.reference("_this")?));
        self.calls.push(VcenterCall {
            at: self.now,
            method: method.to_owned(),
            vm: this.map(|index| self.vms[index].node.clone()),
            fault: outcome.as_ref().err().map(|fault| fault.kind),
        });
        if self.faults.unanswered.remove(method) {
            return unavailable();
        }
        let status = match outcome {
            Ok(_) => StatusCode::OK,
            Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let mut response = xml(status, envelope(method, &outcome));
        if cookie != sent {
            let header = format!("{SESSION_COOKIE}=\"{cookie}\"; Path=/; HttpOnly; Secure;");
            let header = header.parse::<HeaderValue>().expect("hexadecimal digits");
            response.headers_mut().insert(SET_COOKIE, header);
        }
        response
    }

    fn call(&mut self, call: Argument<'_>, cookie: &mut String) -> Result<Wire, MethodFault> {
        let method = call.name();
        let this = self.admit(call, cookie)?;
        let scripted = self.faults.failing.remove(method).then(|| {
            let message = "A general system error occurred: scripted fault";
            MethodFault::new("SystemError", message).with("reason", "scripted fault")
        });
        if let Some(index) = self.vm_index(&this) {
            return self.operate(index, call, scripted);
        }
        scripted.map_or(Ok(()), Err)?;
        Ok(match method {
            "RetrieveServiceContent" => service_content(),
            "CurrentTime" => self.now.into(),
            "Login" => self.log_in(call, cookie)?,
            "Logout" => {
                self.sessions.remove(cookie);
                Wire::Unset
            }
            "FindByUuid" => self.with_uuid(call).next().into(),
            "FindAllByUuid" => Wire::list(self.with_uuid(call)),
            "FindByInventoryPath" => self.at_path(call.string("inventoryPath")).into(),
            "RetrievePropertiesEx" => self.retrieve(call, cookie)?,
            "ContinueRetrievePropertiesEx" => self.retrieve_more(call.string("token"), cookie)?,
            "CreateContainerView" => self.create_view(call, cookie).into(),
            "DestroyView" => {
                if let Some(session) = self.sessions.get_mut(cookie) {
                    session.views.remove(&this.id);
                }
                Wire::Unset
            }
            "QueryConfigOptionDescriptor" => self.hardware_descriptors(),
            "HasPrivilegeOnEntity" => self.privileges(call),
            _ => return Err(MethodFault::not_supported()),
        })
    }

    /// Checks the session, and that all named objects exist. Returns the one that is called.
    fn admit(&mut self, call: Argument<'_>, cookie: &str) -> Result<ManagedObject, MethodFault> {
        let is_anonymous = matches!(call.name(), "RetrieveServiceContent" | "Login")
            || call.name().ends_with("RetrievePropertiesEx");
        match self.sessions.get_mut(cookie) {
            Some(session) => session.used = self.now,
            None if is_anonymous => {}
            None => {
                let root = ManagedObject::new(ROOT);
                return Err(MethodFault::not_authenticated(&root, "System.View"));
            }
        }
        for object in call.parts().filter_map(Argument::as_reference) {
            self.properties(&object, self.sessions.get(cookie))?;
        }
        let this = call.reference("_this");
        this.ok_or_else(|| MethodFault::invalid_argument("_this"))
    }

    fn log_in(&mut self, call: Argument<'_>, cookie: &mut String) -> Result<Wire, MethodFault> {
        let is_right = (call.string("userName"), call.string("password")) == self.login;
        // A session can't log in twice.
        if !is_right || self.sessions.contains_key(cookie) {
            let message = "Cannot complete login due to an incorrect user name or password.";
            return Err(MethodFault::new("InvalidLogin", message));
        }
        let session = SoapSession {
            key: self.rng.uuid().to_string(),
            opened: self.now,
            used: self.now,
            views: BTreeMap::new(),
            pages: BTreeMap::new(),
        };
        let described = self.user_session(&session);
        *cookie = self.rng.uuid().simple().to_string();
        self.sessions.insert(cookie.clone(), session);
        Ok(described)
    }

    fn with_uuid(&self, call: Argument<'_>) -> impl Iterator<Item = ManagedObject> + use<> {
        let is_match = |vm: &&Vm| {
            let by_instance = call.is_true("instanceUuid");
            let uuid = if by_instance { &vm.instance_uuid } else { &vm.uuid };
            call.is_true("vmSearch") && uuid == call.string("uuid")
        };
        let found: Vec<_> = self.vms.iter().filter(is_match).map(Vm::object).collect();
        found.into_iter()
    }

    fn create_view(&mut self, call: Argument<'_>, cookie: &str) -> Option<ManagedObject> {
        let mut view = self.children(&call.reference("container")?, call.is_true("recursive"));
        if call.get("type").is_some() {
            view.retain(|object| call.all("type").any(|it| is_a(&object.kind, it.text())));
        }
        let session = self.sessions.get_mut(cookie)?;
        let id = format!("session[{}]{}", session.key, self.rng.uuid());
        let object = ManagedObject::new(("ContainerView", &id));
        session.views.insert(id, view);
        Some(object)
    }

    /// An unknown session has no privilege, and no session has an unknown one.
    fn privileges(&self, call: Argument<'_>) -> Wire {
        let is_open = self.sessions.values().any(|it| it.key == call.string("sessionId"));
        Wire::list(call.all("privId").map(Argument::text).map(|asked| {
            let is_known = PRIVILEGES.iter().any(|(_, known)| *known == asked)
                || [ASSIGN_TO_POOL, "System.Read", "System.View"].contains(&asked);
            is_open && is_known && !self.faults.denied.contains(asked)
        }))
    }
}

/// The session's cookie, without quotes; empty if there is none.
fn cookie_of(request: &Request<String>) -> &str {
    let headers = request.headers().get_all(COOKIE).into_iter();
    let cookies = headers.filter_map(|it| it.to_str().ok()).flat_map(|it| it.split(';'));
    let mut pairs = cookies.filter_map(|cookie| cookie.trim().split_once('='));
    let found = pairs.find(|(name, _)| *name == SESSION_COOKIE);
    found.map_or("", |(_, value)| value.trim_matches('"'))
}

fn names_version(request: &Request<String>) -> bool {
    let action = request.headers().get("soapaction");
    let action = action.and_then(|it| it.to_str().ok()).unwrap_or_default();
    let version = action.trim_matches('"').split_once('/');
    version.is_some_and(|(namespace, version)| namespace == VIM && !version.is_empty())
}

/// The document from which clients choose a version.
fn versions() -> String {
    let prior = ["7.0.3.0", "7.0.0.0", "6.7.3", "6.7.1", "6.7", "6.5"];
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\" ?><namespaces version=\"1.0\"><namespace>\
         <name>{VIM}</name><version>{API_VERSION}</version><priorVersions><version>{}</version>\
         </priorVersions></namespace></namespaces>",
        prior.join("</version><version>")
    )
}

/// What its reverse proxy says, whether or not the call has been executed.
fn unavailable() -> Response<Vec<u8>> {
    let mut response = Response::new(b"upstream connect error or disconnect".to_vec());
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    response
}

fn xml(status: StatusCode, body: String) -> Response<Vec<u8>> {
    let mut response = Response::new(body.into_bytes());
    *response.status_mut() = status;
    let media = HeaderValue::from_static("text/xml; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, media);
    response
}
