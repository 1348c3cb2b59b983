//! What each workflow needs for a rehearsal: a cluster to work on, and values for its options.

use windlass_activities::hosted::update::HostedTarget;
use windlass_activities::mirror::MirrorTarget;
use windlass_activities::release::Minor;
use windlass_apply::procedure::{
    HostedProcedure, LATEST, PlainProcedure, Procedure, UpdateSettingsArgs,
};
use windlass_cluster::HostedName;
use windlass_runner::{Failure, Planner, PreparedRun};
use windlass_sim::ClusterShape;
use windlass_sim::graph::Release;
use windlass_sim::hosted::etcd::{EtcdRecovery, EtcdState};
use windlass_sim::hosted::shape::target;
use windlass_sim::mirror::{MIRROR, eus_path, newest_patch};
use windlass_sim::shape::{NetworkPlugin, OlmOperator, Platform};
use windlass_sim::vsphere::SERVER;

/// The member of ovn-central that leaves, and the node that joins.
const LEAVES: &str = "control-plane-2";
const JOINS: &str = "worker-0";

/// The hosted cluster that most rehearsals work on.
const SHOP: &str = "shop";

/// The etcd member that the simulator breaks.
const BROKEN_MEMBER: &str = "etcd-2";

/// What `hosted-config` changes by default.
const CHANGES: &str = "\
apiVersion: machineconfiguration.openshift.io/v1
kind: KubeletConfig
metadata: {name: max-pods}
spec: {kubeletConfig: {maxPods: 500}}
---
kind: HostedCluster
spec:
  configuration:
    image: {registrySources: {blockedRegistries: [untrusted.example.com]}}
";

/// Adapts a simulated cluster to a workflow.
pub fn adapt(procedure: &Procedure, shape: &mut ClusterShape) {
    match procedure {
        Procedure::EusUpdate(args) => adapt_to_update(&args.settings, shape),
        Procedure::ClusterUpdate(args) => adapt_to_update(&args.settings, shape),
        Procedure::OvnCentralRemove(_)
        | Procedure::OvnCentralAdd(_)
        | Procedure::OvnCentralReplace(_) => {
            shape.kube_ovn.get_or_insert_default();
        }
        Procedure::SdnToOvn(to_ovn) => {
            shape.network = NetworkPlugin::Sdn;
            // Egress IPs would keep an offline migration from its rounds.
            shape.egress |= to_ovn.live;
            adapt_to_migration(to_ovn.args.common.needs_openstack(), shape);
        }
        Procedure::OvnToSdn(to_sdn) => {
            shape.egress = true;
            adapt_to_migration(to_sdn.args.common.needs_openstack(), shape);
        }
        Procedure::KuryrToOvn(_) => {
            shape.network = NetworkPlugin::Kuryr;
            shape.use_kuryr();
        }
        Procedure::Plain(PlainProcedure::ReleaseMirror(_)) => {
            shape.disconnected = true;
            shape.add_ons.mirror.get_or_insert_default().stale = true;
        }
        Procedure::Plain(PlainProcedure::VsphereHardware(_)) => shape.use_vsphere(),
        Procedure::Hosted(workflow) => adapt_to_hosted(workflow, shape),
    }
}

/// Fills in the options that were left out, and prevents requests outside the simulated cluster.
pub fn fill_in(procedure: &mut Procedure, shape: &ClusterShape) {
    // The default target of an unfinished update is its own.
    let unfinished = shape.copied.as_ref().and_then(|it| it.unfinished_since());
    let from = unfinished.as_ref().unwrap_or(&shape.version);
    let next_eus = from.parse().ok().map(|from| Minor::of(&from).next_eus());
    let by_digest = shape.add_ons.mirror.as_ref().is_some_and(|it| !it.update_service);
    match procedure {
        Procedure::EusUpdate(args) => {
            fill_in_update(&mut args.settings, shape);
            if args.to.is_none() {
                args.to = next_eus.map(|minor| minor.to_string());
            }
            if by_digest && args.to_image.is_empty() {
                args.to_image = eus_path(shape).iter().map(Release::image).collect();
            }
        }
        Procedure::ClusterUpdate(args) => {
            fill_in_update(&mut args.settings, shape);
            if by_digest && args.to.is_none() && args.to_image.is_none() {
                args.to_image = newest_patch(shape).as_ref().map(Release::image);
            }
            if args.to_image.is_none() {
                if unfinished.is_some() {
                    args.to.get_or_insert_with(|| shape.version.clone());
                }
                if args.to.is_none() {
                    args.to = shape.copied.as_ref().and_then(|it| it.repeated.clone());
                }
                default(&mut args.to, LATEST);
            }
        }
        Procedure::OvnCentralRemove(args) => default(&mut args.node, LEAVES),
        Procedure::OvnCentralAdd(args) => default(&mut args.node, JOINS),
        Procedure::OvnCentralReplace(args) => {
            default(&mut args.node, LEAVES);
            default(&mut args.with, JOINS);
        }
        Procedure::SdnToOvn(to_ovn) => to_ovn.args.common.backup.simulated = true,
        Procedure::OvnToSdn(to_sdn) => to_sdn.args.common.backup.simulated = true,
        Procedure::KuryrToOvn(args) => args.to_ovn.common.backup.simulated = true,
        Procedure::Plain(PlainProcedure::ReleaseMirror(args)) => {
            args.simulated = true;
            default(&mut args.registry, MIRROR);
            if args.to.is_none() {
                args.to = next_eus.map(MirrorTarget::Minor);
            }
        }
        Procedure::Plain(PlainProcedure::VsphereHardware(args)) => {
            default(&mut args.to, "19");
            args.vcenters.vcenter = vec![SERVER.to_owned()];
        }
        Procedure::Hosted(workflow) => fill_in_hosted(workflow),
    }
}

/// Plans a run whose hooks take their time, and do nothing.
pub async fn prepare_rehearsal(
    procedure: &Procedure,
    planner: &Planner,
) -> Result<PreparedRun, Failure> {
    let mut input = procedure.input()?;
    let hooks = &mut input.extras_mut().hooks;
    hooks.is_rehearsal = !hooks.is_empty();
    planner.plan(input, !procedure.names_layered()).await
}

fn default<T: From<&'static str>>(option: &mut Option<T>, value: &'static str) {
    option.get_or_insert_with(|| value.into());
}

fn adapt_to_update(settings: &UpdateSettingsArgs, shape: &mut ClusterShape) {
    if settings.hardware.vsphere_hardware.is_some() {
        shape.use_vsphere();
    }
}

fn adapt_to_migration(needs_openstack: bool, shape: &mut ClusterShape) {
    if needs_openstack {
        shape.platform = Platform::OpenStack;
    }
}

fn adapt_to_hosted(workflow: &HostedProcedure, shape: &mut ClusterShape) {
    let named = workflow.args().settings().cluster.as_ref();
    let named = named.map(|cluster| cluster.name.as_str());
    let hosted = shape.hosted.get_or_insert_default();
    match workflow {
        HostedProcedure::HostedEtcdReplace(args) => {
            let etcd = &mut target(shape, named.unwrap_or_default()).etcd;
            if etcd.state == EtcdState::Healthy && args.member.as_deref() == Some(BROKEN_MEMBER) {
                etcd.state = EtcdState::MemberBroken;
                etcd.recovery = EtcdRecovery::Failing;
            }
        }
        HostedProcedure::HostedEtcdRestore(_) => {
            let cluster = target(shape, named.unwrap_or_default());
            if cluster.etcd.state == EtcdState::Healthy && !cluster.single_replica {
                cluster.etcd.state = EtcdState::QuorumLost;
            }
        }
        HostedProcedure::HostedRestore(_) => {
            hosted.backup.nightly = true;
            // The simulated backup is of shop, or else of the first hosted cluster.
            if let Some(named) = named.filter(|name| *name != SHOP) {
                hosted.clusters.retain(|cluster| cluster.name != SHOP);
                hosted.clusters.sort_by_key(|cluster| cluster.name != named);
            }
        }
        HostedProcedure::HostedMove(_) => hosted.second_management = true,
        HostedProcedure::HostedUpdate(_)
        | HostedProcedure::HostedConfig(_)
        | HostedProcedure::HostedRestart(_)
        | HostedProcedure::HostedPoolReplace(_)
        | HostedProcedure::HostedBackup(_) => {}
    }
}

fn fill_in_update(settings: &mut UpdateSettingsArgs, shape: &ClusterShape) {
    // Data Foundation blocks the second hop until it is updated, and no person is there to do that.
    if shape.add_ons.olm.has(OlmOperator::Odf) {
        settings.operators.update_by_default();
    }
    settings.simulated = true;
    settings.backup.simulated = true;
    // No person is there to run the playbook, and the simulator takes any inventory.
    default(&mut settings.rhel.rhel_inventory, "/simulated/hosts");
    // A rehearsal has one vCenter, whichever the user has.
    if settings.hardware.vsphere_hardware.is_some() {
        settings.hardware.vcenters.vcenter = vec![SERVER.to_owned()];
    }
}

fn fill_in_hosted(workflow: &mut HostedProcedure) {
    let mut cluster = SHOP;
    let settings = match workflow {
        HostedProcedure::HostedUpdate(args) => {
            let newest = HostedTarget::Newest(Minor::new(4, 18));
            args.to.get_or_insert(newest);
            args.rollout.simulated = true;
            &mut args.settings
        }
        HostedProcedure::HostedConfig(args) => {
            args.default_changes = Some(CHANGES);
            args.rollout.simulated = true;
            &mut args.settings
        }
        HostedProcedure::HostedPoolReplace(args) => {
            cluster = "web";
            default(&mut args.pool, "web-a");
            if args.changes().0.is_empty() {
                default(&mut args.upgrade_type, "InPlace");
            }
            &mut args.settings
        }
        HostedProcedure::HostedEtcdReplace(args) => {
            default(&mut args.member, BROKEN_MEMBER);
            &mut args.settings
        }
        HostedProcedure::HostedRestore(args) => {
            default(&mut args.from, "nightly");
            &mut args.settings
        }
        HostedProcedure::HostedMove(args) => {
            default(&mut args.to_context, "target");
            &mut args.settings
        }
        HostedProcedure::HostedRestart(args) => &mut args.settings,
        HostedProcedure::HostedEtcdRestore(args) => &mut args.settings,
        HostedProcedure::HostedBackup(args) => &mut args.settings,
    };
    let cluster = HostedName::new("clusters", cluster);
    settings.cluster.get_or_insert(cluster);
}
