//! Finds a machine that a run has switched off in steps that its history has lost. The cordon of its
//! node still names the run.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::minutes;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError, RunId};
use windlass_openshift::cordon::is_cordoned_by;

use crate::find::{NoVm, Vcenters};
use crate::login::VcenterName;
use crate::power::power_on;
use crate::vm::POLL;

/// How long a command waits for a silent guest, which may be shutting down.
const PATIENCE: Duration = minutes(3);

/// Returns the nodes whose machines were off.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StartLeftVms {
    pub run: RunId,
    pub vcenters: Vec<VcenterName>,
}

impl ClusterActivity for StartLeftVms {
    card!("start-left-vms", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<NodeName>;

    fn summary(&self) -> String {
        "start the VMs of the nodes that the run has cordoned".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let mut started = Vec::new();
        for node in nodes.iter().filter(|it| is_cordoned_by(it, self.run)) {
            let was_off = async {
                let vcenters = Vcenters::open(&cx, &self.vcenters).await?;
                vcenters.close_after(Box::pin(start(&vcenters, node))).await
            };
            let was_off = was_off.await.map_err(|error| ActivityError {
                message: format!("the VM of node {} may be off: {error}", node.name()),
                ..error
            })?;
            started.extend(was_off.then(|| NodeName::new(node.name())));
        }
        Ok(started)
    }
}

async fn start(vcenters: &Vcenters<'_>, node: &Node) -> Result<bool, ActivityError> {
    let unknown = |why: String| Err(ActivityError::permanent("vm-not-ready", why));
    let (session, mut vm) = match vcenters.vm_of(node).await? {
        Ok(found) => found,
        Err(NoVm::Missing(why) | NoVm::Ambiguous(why)) => return unknown(why),
    };
    let began = session.cx.now();
    while !vm.is_off() {
        if vm.runs_tools() {
            return Ok(false);
        }
        if session.cx.now().since(began) >= PATIENCE {
            return unknown("its guest is silent; start the VM if it stops".to_owned());
        }
        session.cx.sleep(POLL).await;
        vm = session.vm(&vm.reference).await?;
    }
    power_on(session, &vm.reference).await.map(|()| true)
}
