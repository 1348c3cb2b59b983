//! The simulated vCenter, and what it does to the cluster.

mod api;
mod power;
mod pyvmomi;

use std::time::Duration;

use http::Request;
use windlass_sim::outside::{LOGIN, OutsideServer as _};
use windlass_sim::vsphere::{SERVER, Vcenter, VsphereShape};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{small, start};

fn shape(vsphere: VsphereShape) -> ClusterShape {
    let mut shape = small().with_vsphere();
    shape.add_ons.vsphere = Some(vsphere);
    shape
}

/// The text of the first element with this tag.
fn text_of<'a>(xml: &'a str, tag: &str) -> &'a str {
    let (before, _) = xml.split_once(&format!("</{tag}>")).expect(xml);
    before.rsplit_once('>').expect(xml).1
}

/// A cluster, and a session with its vCenter.
struct Admin {
    sim: Sim,
    cookie: String,
}

impl Admin {
    fn new() -> Self {
        Self::of(shape(VsphereShape::default()))
    }

    fn of(shape: ClusterShape) -> Self {
        let mut admin = Self { sim: start(shape, vec![]), cookie: String::new() };
        admin.log_in();
        admin
    }

    fn log_in(&mut self) {
        let login = format!(
            "<Login xmlns='urn:vim25'><_this type='SessionManager'>SessionManager</_this>\
             <userName>{LOGIN}</userName><password>{LOGIN}</password></Login>"
        );
        let response = self.vcenter().answer(&self.request(&login));
        let response = response.expect("a response");
        let cookie = response.headers()["set-cookie"].to_str().expect("a text");
        cookie.clone_into(&mut self.cookie);
    }

    fn vcenter(&self) -> &Vcenter {
        self.sim.vsphere().expect("a vCenter")
    }

    fn request(&self, call: &str) -> Request<String> {
        let body = format!(
            "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
             xmlns:xsi='http://www.w3.org/2001/XMLSchema-instance'><s:Body>{call}</s:Body>\
             </s:Envelope>"
        );
        Request::post(format!("https://{SERVER}/sdk"))
            .header("soapaction", "urn:vim25/6.7")
            .header("cookie", &self.cookie)
            .body(body)
            .expect("a request")
    }

    fn send(&self, call: &str) -> String {
        let response = self.vcenter().answer(&self.request(call));
        String::from_utf8(response.expect("a response").into_body()).expect("a text")
    }

    fn find(&self, node: &str) -> String {
        let uuid = self.vcenter().vm(node).expect("a virtual machine").uuid;
        let found = self.send(&format!(
            "<FindByUuid xmlns='urn:vim25'><_this type='SearchIndex'>SearchIndex</_this>\
             <uuid>{uuid}</uuid><vmSearch>true</vmSearch></FindByUuid>"
        ));
        text_of(&found, "returnval").to_owned()
    }

    /// Calls a method of a node's virtual machine, and gives its task the time to end.
    async fn call(&self, node: &str, method: &str, arguments: &str) -> String {
        let this = format!("<_this type='VirtualMachine'>{}</_this>", self.find(node));
        let call = format!("<{method} xmlns='urn:vim25'>{this}{arguments}</{method}>");
        let response = self.send(&call);
        self.wait(4).await;
        response
    }

    async fn schedule(&self, node: &str, policy: &str) {
        let spec = format!(
            "<spec><scheduledHardwareUpgradeInfo><upgradePolicy>{policy}</upgradePolicy>\
             <versionKey>vmx-19</versionKey></scheduledHardwareUpgradeInfo></spec>"
        );
        self.call(node, "ReconfigVM_Task", &spec).await;
    }

    async fn wait(&self, seconds: u64) {
        self.sim.clock().sleep(Duration::from_secs(seconds)).await;
    }
}
