//! The vCenter handle used by tests and the cluster's controllers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use chrono::TimeDelta;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use parking_lot::{Mutex, MutexGuard};
use windlass_sim_common::api::{ApiService, ConnectionLost, ResponseBody};
use windlass_sim_common::ingress::Ingress;
use windlass_sim_common::machine_daemon::Units;
use windlass_sim_common::outside::OutsideServer;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::ApiError;
use windlass_sim_common::store::resources::NODES;
use windlass_sim_common::world::json::name;
use windlass_sim_common::world::shape::ClusterShape;

use crate::inventory::{EsxHost, Vm};
use crate::methods::changes_vm;
use crate::objects::{self, VcenterAddress, machine_of};
use crate::state::{VcenterCall, VcenterState, VmLeftover};
use crate::{PASSWORD, SERVER, USER};

/// The cluster's vCenter; clones share state.
///
/// A virtual machine is named by its [node](Vm::node). A change of one that does not exist panics.
#[derive(Clone)]
pub struct Vcenter {
    state: Arc<Mutex<VcenterState>>,
    /// Wakes the cluster's controllers.
    units: Arc<Units>,
}

impl fmt::Debug for Vcenter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Vcenter")
    }
}

/// A vCenter's port on loopback. Dropping it closes the port.
#[derive(Debug)]
pub struct ServedVcenter {
    pub address: SocketAddr,
    /// The certificate of its CA, in PEM.
    pub authority: String,
    _ingress: Ingress,
}

impl OutsideServer for Vcenter {
    fn is_act(&self, request: &Request<String>) -> bool {
        changes_vm(request)
    }

    fn answer(&self, request: &Request<String>) -> Option<Response<Vec<u8>>> {
        let response = self.lock().respond(request);
        if changes_vm(request) {
            self.units.changed.notify_one();
        }
        Some(response)
    }
}

impl Vcenter {
    /// Moves a populated cluster to vSphere, if its shape says so.
    pub fn install(
        service: &ApiService,
        shape: &ClusterShape,
        units: Arc<Units>,
    ) -> Result<Option<Self>, ApiError> {
        let on_openshift = shape.kube_ovn.is_none();
        let Some(vsphere) = shape.add_ons.vsphere.as_ref().filter(|_| on_openshift) else {
            return Ok(None);
        };
        if vsphere.hosts.is_empty() {
            return Err(ApiError::bad_request("vSphere needs at least one host"));
        }
        let store = service.store();
        let infra = objects::install(store, &shape.version, vsphere.legacy)?;
        if let Some(folder) = &vsphere.datacenter_folder {
            objects::move_into(store, folder)?;
        }
        let rng = Rng::new(shape.seed).fork("vsphere");
        let mut state = VcenterState::new(store, &infra, vsphere, rng);
        for node in store.list(&NODES) {
            state.add_vm(machine_of(&node), name(&node));
        }
        let state = Arc::new(Mutex::new(state));
        let vcenter = Self { state, units };
        service.outside().serve(SERVER, Arc::new(vcenter.clone()));
        Ok(Some(vcenter))
    }

    /// The state, with everything applied that is due.
    pub(crate) fn lock(&self) -> MutexGuard<'_, VcenterState> {
        let mut state = self.state.lock();
        state.settle();
        state
    }

    /// Serves it over TLS on loopback, for [`USER`] and [`PASSWORD`] only. The cluster's objects
    /// then name that address.
    pub async fn serve(&self) -> io::Result<ServedVcenter> {
        let vcenter = self.clone();
        let answer = move |request: Request<Incoming>| {
            let vcenter = vcenter.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.map_err(|_| ConnectionLost::Reset)?;
                let body = String::from_utf8_lossy(&body.to_bytes()).into_owned();
                let response = vcenter.answer(&Request::from_parts(head, body));
                let response = response.map(|response| response.map(ResponseBody::whole));
                response.ok_or(ConnectionLost::Reset)
            }
        };
        let mut ingress = Ingress::new()?;
        let address = ingress.listen(|| true, answer).await?;
        let mut state = self.lock();
        state.login = (USER, PASSWORD);
        let moved = VcenterAddress { server: &address.ip().to_string(), port: address.port() };
        objects::move_to(&state.store, moved).map_err(io::Error::other)?;
        Ok(ServedVcenter { address, authority: ingress.authority.clone(), _ingress: ingress })
    }

    pub fn vm(&self, node: &str) -> Option<Vm> {
        self.lock().of_node(node).cloned()
    }

    /// The cluster's virtual machines, and its template.
    pub fn vms(&self) -> Vec<Vm> {
        let mut all = self.lock().vms.clone();
        all.retain(|vm| !vm.node.is_empty());
        all
    }

    /// Every call so far, in order.
    pub fn calls(&self) -> Vec<VcenterCall> {
        self.lock().calls.clone()
    }

    pub fn open_sessions(&self) -> usize {
        self.lock().sessions.len()
    }

    pub fn leftovers(&self) -> Vec<VmLeftover> {
        self.lock().leftovers()
    }

    /// Changes a virtual machine directly.
    pub fn change_vm(&self, node: &str, change: impl FnOnce(&mut Vm)) {
        self.with_vm(node, |state, index| change(&mut state.vms[index]));
    }

    pub fn change_host(&self, index: usize, change: impl FnOnce(&mut EsxHost)) {
        change(&mut self.lock().hosts[index]);
    }

    /// Cuts the power, as another administrator.
    pub fn power_off(&self, node: &str) {
        self.with_vm(node, |state, index| state.power_off(index, false));
    }

    /// Powers it on, as another administrator. Returns whether that worked.
    pub fn power_on(&self, node: &str) -> bool {
        self.with_vm(node, |state, index| state.power_on(index, None).is_ok())
    }

    /// Registers a copy with the same BIOS UUID, as a restored backup has.
    pub fn copy_vm(&self, node: &str) {
        self.with_vm(node, |state, index| {
            let Vm { name, uuid, .. } = state.vms[index].clone();
            state.add_vm(&format!("{name}-copy"), "").uuid = uuid;
        });
    }

    /// Takes a privilege from the login, on all objects.
    pub fn deny(&self, privilege: &str) {
        self.lock().faults.denied.insert(privilege.to_owned());
    }

    /// Ends the next call of a method, or its task, in a fault.
    pub fn fail_next(&self, method: &str) {
        self.lock().faults.failing.insert(method.to_owned());
    }

    /// Executes the next call of a method but returns 503 for it.
    pub fn lose_reply(&self, method: &str) {
        self.lock().faults.unanswered.insert(method.to_owned());
    }

    /// Restarts the vCenter: it returns 503 for the next `minutes`, and forgets its sessions.
    pub fn be_unavailable(&self, minutes: i64) {
        let mut state = self.lock();
        state.faults.away_until = Some(state.now + TimeDelta::minutes(minutes));
        state.sessions.clear();
    }

    fn with_vm<T>(&self, node: &str, change: impl FnOnce(&mut VcenterState, usize) -> T) -> T {
        let mut state = self.lock();
        let index = state.vms.iter().position(|vm| vm.node == node);
        let outcome = change(&mut state, index.expect("the node has a virtual machine"));
        drop(state);
        self.units.changed.notify_one();
        outcome
    }
}
