//! A session with one vCenter: calls, faults and properties.

use futures::future::BoxFuture;
use http::{Request, header};
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use windlass_cluster::http_client::Trust;
use windlass_cluster::outside::{Service, ServiceResponse};
use windlass_cluster::{CallError, CallFailure, Cluster};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use crate::login::{Login, VcenterName};
use crate::xml::{Element, Object, envelope, field};

/// The oldest API that has everything we use. Newer servers answer in it.
const ACTION: &str = "urn:vim25/6.7";
const COOKIE: &str = "vmware_soap_session=";

const SESSION_ENDED: &str = "NotAuthenticated";

/// Faults that may be gone a minute later.
const PASSING: [&str; 4] =
    [SESSION_ENDED, "ConcurrentAccess", "HostNotConnected", "TaskInProgress"];

/// The same, but the host may have got the request.
const UNSETTLED: [&str; 2] = ["HostCommunication", "HostNotReachable"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Call {
    Read,
    Write,
    /// See [`Service::rescue`].
    Rescue,
}

pub(crate) struct Session<'a> {
    pub(crate) cx: &'a ActivityContext<Cluster>,
    pub(crate) name: &'a VcenterName,
    service: Service<'a>,
    login: Login,
    /// Names the server's managers.
    content: Element,
    ticket: Mutex<Ticket>,
}

#[derive(Default)]
struct Ticket {
    cookie: Option<String>,
    key: String,
}

impl<'a> Session<'a> {
    pub(crate) fn open(
        cx: &'a ActivityContext<Cluster>,
        name: &'a VcenterName,
    ) -> BoxFuture<'a, Result<Self, ActivityError>> {
        Box::pin(async move {
            let outside = cx.world().outside();
            let refused = |why| ActivityError::permanent("vcenter-login", why);
            let trust = Trust::file_or_system(outside.variable("GOVC_TLS_CA_CERTS"));
            let service = outside.service(&format!("https://{name}"), trust).await;
            let unusable = |why| refused(format!("vCenter {name}: {why}"));
            let mut session = Self {
                cx,
                name,
                service: service.map_err(unusable)?,
                login: Login::read(outside, name).map_err(refused)?,
                content: Element::default(),
                ticket: Mutex::default(),
            };
            let root = Object::new("ServiceInstance", "ServiceInstance");
            let found = session.exchange(Call::Read, "RetrieveServiceContent", &root, "");
            let content = found.await?.get("returnval").clone();
            session.content = content;
            session.log_in().await?;
            Ok(session)
        })
    }

    /// Does the work, and logs out.
    pub(crate) async fn close_after<T>(&self, work: impl Future<Output = T>) -> T {
        let done = work.await;
        self.close().await;
        done
    }

    pub(crate) async fn close(&self) {
        let manager = self.manager("sessionManager");
        // The work is done, and a session that is left expires by itself.
        drop(self.exchange(Call::Read, "Logout", &manager, "").await);
    }

    pub(crate) fn manager(&self, name: &'static str) -> Object {
        self.content.get(name).object()
    }

    fn ticket(&self) -> MutexGuard<'_, Ticket> {
        self.ticket.lock()
    }

    async fn log_in(&self) -> Result<(), ActivityError> {
        *self.ticket() = Ticket::default();
        let manager = self.manager("sessionManager");
        let login = self.login.arguments();
        let answer = self.exchange(Call::Read, "Login", &manager, &login).await?;
        let key = &answer.get("returnval").get("key").text;
        self.ticket().key.clone_from(key);
        Ok(())
    }

    /// Returns the response. If the session has ended, the next call has a new one.
    pub(crate) async fn call(
        &self,
        call: Call,
        method: &str,
        this: &Object,
        arguments: &str,
    ) -> Result<Element, ActivityError> {
        let answer = self.exchange(call, method, this, arguments).await;
        self.renewing(answer).await
    }

    async fn renewing<T>(&self, answer: Result<T, ActivityError>) -> Result<T, ActivityError> {
        if answer.as_ref().is_err_and(|it| it.code == SESSION_ENDED) {
            self.log_in().await?;
        }
        answer
    }

    fn exchange<'b>(
        &'b self,
        call: Call,
        method: &'b str,
        this: &'b Object,
        arguments: &'b str,
    ) -> BoxFuture<'b, Result<Element, ActivityError>> {
        Box::pin(async move {
            let cookie = self.ticket().cookie.clone();
            let request = || {
                let mut request = Request::post("/sdk")
                    .header(header::CONTENT_TYPE, "text/xml; charset=\"utf-8\"")
                    .header("SOAPAction", ACTION);
                if let Some(cookie) = &cookie {
                    request = request.header(header::COOKIE, cookie);
                }
                let request = request.body(envelope(method, this, arguments).into_bytes());
                request.map_err(|it| ActivityError::permanent("invalid", it.to_string()))
            };
            let shown = || json!({"call": method, "on": this.id, "with": arguments});
            let sent = match call {
                Call::Read => self.service.read(request()?).await,
                Call::Write => self.service.write(request()?, shown()).await,
                Call::Rescue => self.service.rescue(request()?, shown()).await,
            };
            let response = sent.map_err(|error| self.unanswered(call, method, error))?;
            self.answer(call, method, &response)
        })
    }

    fn unanswered(&self, call: Call, method: &str, error: CallError) -> ActivityError {
        let name = self.name;
        if let CallFailure::NotSent(cause) = &error.failure
            && cause.contains("certificate")
            && call == Call::Read
        {
            let message = format!(
                "vCenter {name} is not trusted: {cause}; check its name, and set \
                 GOVC_TLS_CA_CERTS to the PEM file of its authority (GOVC_INSECURE has no effect)"
            );
            return ActivityError::permanent("vcenter-untrusted", message);
        }
        let mut error = ActivityError::from(error);
        error.message = format!("vCenter {name}, {method}: {}", error.message);
        error
    }

    fn answer(
        &self,
        call: Call,
        method: &str,
        response: &ServiceResponse,
    ) -> Result<Element, ActivityError> {
        let cookies = response.headers.get_all(header::SET_COOKIE).iter();
        let mut cookies = cookies.filter_map(|it| it.to_str().ok()?.split(';').next());
        if let Some(cookie) = cookies.find(|it| it.starts_with(COOKIE)) {
            self.ticket().cookie = Some(cookie.to_owned());
        }
        let status = response.status;
        let mut error = match Element::in_envelope(&response.body) {
            Some(fault) if fault.name == "Fault" => {
                let detail = fault.get("detail").first();
                let fault_text = fault.get("faultstring");
                self.fault(method, detail, &fault_text.text)
            }
            Some(answer) if status.is_success() => return Ok(answer),
            Some(_) | None => {
                let name = self.name;
                let code = status.as_u16();
                let message = format!("vCenter {name} answered {method} with {code} and no SOAP");
                if !status.is_server_error() && call == Call::Read {
                    let message = format!("{message}; check its name");
                    return Err(ActivityError::permanent("not-a-vcenter", message));
                }
                ActivityError::unknown("vcenter-unavailable", message)
            }
        };
        if call == Call::Read && error.kind == FailureKind::Unknown {
            error.kind = FailureKind::Transient;
        }
        Err(error)
    }

    /// The error's code is the fault's type.
    pub(crate) fn fault(&self, what: &str, fault: &Element, fault_text: &str) -> ActivityError {
        let kind = match fault.kind.as_str() {
            "" => fault.name.trim_end_matches("Fault"),
            kind => kind,
        };
        let advice = match kind {
            "InvalidLogin" => "; check GOVC_USERNAME and GOVC_PASSWORD".to_owned(),
            "NoPermission" => format!("; ask for the privilege {}", fault.get("privilegeId").text),
            _ => String::new(),
        };
        let name = self.name;
        let fault_text = self.login.hide_in(fault_text);
        let message = format!("vCenter {name} failed {what} with {kind}: {fault_text}{advice}");
        if PASSING.contains(&kind) {
            ActivityError::transient(kind, message)
        } else if UNSETTLED.contains(&kind) {
            ActivityError::unknown(kind, message)
        } else {
            ActivityError::permanent(kind, message)
        }
    }

    /// Each result has the object as its kind and text, and a child for each property that is set.
    /// `objects` are the specifications of objects of this kind.
    pub(crate) async fn retrieve(
        &self,
        kind: &str,
        paths: &[&str],
        objects: &str,
    ) -> Result<Vec<Element>, ActivityError> {
        let paths: String = paths.iter().map(|it| field("pathSet", it)).collect();
        let kind = field("type", kind);
        let mut method = "RetrievePropertiesEx";
        let mut arguments =
            format!("<specSet><propSet>{kind}{paths}</propSet>{objects}</specSet><options/>");
        let collector = self.manager("propertyCollector");
        let mut found = Vec::new();
        loop {
            let page = self.call(Call::Read, method, &collector, &arguments).await?;
            let page = page.get("returnval");
            let objects = page.all("objects").map(|it| self.with_properties(it));
            let objects: Result<Vec<Element>, ActivityError> = objects.collect();
            found.extend(self.renewing(objects).await?);
            let token = &page.get("token").text;
            if token.is_empty() {
                return Ok(found);
            }
            (method, arguments) = ("ContinueRetrievePropertiesEx", field("token", token));
        }
    }

    /// An ended session shows here, and not as a fault.
    fn with_properties(&self, content: &Element) -> Result<Element, ActivityError> {
        if let Some(missing) = content.all("missingSet").next() {
            let what = format!("to read {}", missing.get("path").text);
            return Err(self.localized(&what, missing.get("fault")));
        }
        let property =
            |it: &Element| Element { name: it.get("name").text.clone(), ..it.get("val").clone() };
        Ok(Element {
            children: content.all("propSet").map(property).collect(),
            ..content.get("obj").clone()
        })
    }

    /// The error of a task or of a property.
    pub(crate) fn localized(&self, what: &str, error: &Element) -> ActivityError {
        let fault_text = &error.get("localizedMessage").text;
        self.fault(what, error.get("fault"), fault_text)
    }

    /// One object, as [`Self::retrieve`] gives it.
    pub(crate) async fn properties(
        &self,
        object: &Object,
        paths: &[&str],
    ) -> Result<Element, ActivityError> {
        let wanted = format!("<objectSet>{}</objectSet>", object.named("obj"));
        let mut found = self.retrieve(&object.kind, paths, &wanted).await?;
        found.pop().ok_or_else(|| {
            let message = format!("vCenter {} does not show {}", self.name, object.id);
            ActivityError::permanent("ManagedObjectNotFound", message)
        })
    }

    /// Those of these privileges that the login does not have on the object.
    pub(crate) async fn lacking(
        &self,
        object: &Object,
        privileges: &[&'static str],
    ) -> Result<Vec<&'static str>, ActivityError> {
        let key = field("sessionId", &self.ticket().key);
        let wanted: String = privileges.iter().map(|it| field("privId", it)).collect();
        let arguments = format!("{}{key}{wanted}", object.named("entity"));
        let manager = self.manager("authorizationManager");
        let answer = self.call(Call::Read, "HasPrivilegeOnEntity", &manager, &arguments);
        let answer = answer.await?;
        let mut granted = answer.all("returnval").map(Element::is_true);
        let all = privileges.iter().copied();
        Ok(all.filter(|_| granted.next() != Some(true)).collect())
    }
}
