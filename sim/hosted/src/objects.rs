//! What administrators created on the management clusters: the operator, HostedClusters, NodePools
//! and Agents. Controllers derive everything else.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{
    AGENTS, CONFIGMAPS, DEPLOYMENTS, HOSTED, HOSTEDCLUSTERS, INFRAENVS, NAMESPACES, NODEPOOLS,
    SECRETS,
};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::graph::{Release, name_of};
use windlass_sim_common::world::shape::hosted::{
    HostedClusterShape, HostedPlatform, NodePoolShape, UpgradeType,
};

use crate::context::{AGENT_NAMESPACE, FINALIZER, OPERATOR_NAMESPACE};
use crate::state::{ClusterKey, HostedState};
use crate::{admission, storage};

/// The oldest minor release that the operator supports.
pub(crate) const OLDEST_SUPPORTED: u64 = 14;
/// The Secret in a control plane's namespace that holds the administrator's kubeconfig.
pub(crate) const ADMIN_KUBECONFIG: &str = "admin-kubeconfig";
const REGION: &str = "us-east-2";

pub(crate) fn install(state: &HostedState) -> Result<(), ApiError> {
    for (index, site) in state.sites.iter().enumerate() {
        operator(state, index)?;
        storage::install(site.store(), state.shape.storage)?;
    }
    let store = state.sites[0].store();
    for cluster in &state.shape.clusters {
        hosted_cluster(state, store, cluster)?;
    }
    agents(state, store)
}

pub(crate) fn ensure_namespace(store: &Store, name: &str) -> Result<(), ApiError> {
    if store.get(&NAMESPACES, None, name).is_none() {
        let metadata = json!({ "name": name, "labels": { "kubernetes.io/metadata.name": name } });
        store.create(
            &NAMESPACES,
            json!({ "metadata": metadata, "status": { "phase": "Active" } }),
        )?;
    }
    Ok(())
}

/// A Deployment whose pods have the label `app`.
pub(crate) fn deployment(ns: &str, name: &str, replicas: usize, image: &str) -> Value {
    let labels = json!({ "app": name });
    let resources = json!({ "requests": { "cpu": "50m", "memory": "100Mi" } });
    let pod = json!({
        "containers": [{ "name": name, "image": image, "resources": resources }],
        "terminationGracePeriodSeconds": 10,
    });
    json!({
        "metadata": { "name": name, "namespace": ns, "labels": labels },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": pod },
        },
    })
}

/// A Secret with one key.
pub(crate) fn secret(ns: &str, name: &str, key: &str, value: &str) -> Value {
    json!({
        "metadata": { "name": name, "namespace": ns },
        "type": "Opaque",
        "data": { key: BASE64.encode(value) },
    })
}

/// Replaces the kubeconfig in a cluster's Secrets, where they exist.
pub(crate) fn rewrite_kubeconfig(store: &Store, key: &ClusterKey, kubeconfig: &str) {
    let copy = format!("{}-{ADMIN_KUBECONFIG}", key.name);
    for (ns, name) in [(&key.control_plane(), ADMIN_KUBECONFIG), (&key.namespace, &copy)] {
        let written = store.modify(&SECRETS, Some(ns), name, |secret| {
            secret["data"]["kubeconfig"] = json!(BASE64.encode(kubeconfig));
        });
        if let Err(error) = written {
            tracing::debug!(%error, "this management cluster has no such kubeconfig");
        }
    }
}

fn operator(state: &HostedState, site: usize) -> Result<(), ApiError> {
    let store = state.sites[site].store();
    store.serve_also(HOSTED);
    store.set_admission(if state.shape.validates_pause {
        admission::newer
    } else {
        admission::older
    });
    ensure_namespace(store, OPERATOR_NAMESPACE)?;
    let image = "registry.example.com/multicluster-engine/hypershift-operator:latest";
    let mut operator = deployment(OPERATOR_NAMESPACE, "operator", 2, image);
    if site == 0 && state.shape.clusters.iter().any(|cluster| cluster.private) {
        operator["spec"]["template"]["spec"]["containers"][0]["env"] = json!([
            { "name": "AWS_REGION", "value": REGION },
            { "name": "AWS_SHARED_CREDENTIALS_FILE", "value": "/etc/provider/credentials" },
        ]);
    }
    store.create(&DEPLOYMENTS, operator)?;
    let versions: Vec<String> =
        (OLDEST_SUPPORTED..=state.operator_release(site)).rev().map(name_of).collect();
    let supported = json!({
        "metadata": {
            "name": "supported-versions",
            "namespace": OPERATOR_NAMESPACE,
            "labels": { "hypershift.openshift.io/supported-versions": "true" },
        },
        "data": {
            "supported-versions": json!({ "versions": versions }).to_string(),
            "server-version": blake3::hash(image.as_bytes()).to_hex()[..40],
        },
    });
    store.create(&CONFIGMAPS, supported).map(drop)
}

/// The release that a shape names.
pub(crate) fn named_release<'a>(
    state: &'a HostedState,
    version: &str,
) -> Result<&'a Release, ApiError> {
    state.release_of(version).ok_or_else(|| {
        ApiError::bad_request(format!(
            "the hosted release {version} is not in the update graph; name one that is"
        ))
    })
}

fn hosted_cluster(
    state: &HostedState,
    store: &Store,
    shape: &HostedClusterShape,
) -> Result<(), ApiError> {
    let ns = &shape.namespace;
    let name = &shape.name;
    let release = named_release(state, state.first_version(shape))?;
    ensure_namespace(store, ns)?;
    let mut rng = Rng::new(state.seed).fork(name);
    let auths = json!({ "auths": { "quay.io": { "auth": BASE64.encode("sim:pull") } } });
    store.create(
        &SECRETS,
        secret(ns, &format!("{name}-pull-secret"), ".dockerconfigjson", &auths.to_string()),
    )?;
    let key = rng.uuid().simple().to_string();
    store.create(&SECRETS, secret(ns, &format!("{name}-etcd-encryption-key"), "key", &key))?;
    let mut finalizers = vec![FINALIZER];
    finalizers.extend(
        (shape.platform == HostedPlatform::Aws).then_some("hypershift.io/aws-oidc-discovery"),
    );
    let metadata = json!({ "name": name, "namespace": ns, "finalizers": finalizers });
    let mut spec = cluster_spec(shape, release, &mut rng);
    if state.management.add_ons.mirror.is_some() {
        spec["imageContentSources"] =
            windlass_sim_common::releases::objects::digest_rules(&state.management);
    }
    store.create(&HOSTEDCLUSTERS, json!({ "metadata": metadata, "spec": spec }))?;
    for pool in &shape.pools {
        let release = named_release(state, pool.version.as_ref().unwrap_or(&release.version))?;
        store.create(&NODEPOOLS, node_pool(shape, pool, release))?;
    }
    Ok(())
}

fn cluster_spec(shape: &HostedClusterShape, release: &Release, rng: &mut Rng) -> Value {
    let name = &shape.name;
    let policy = if shape.single_replica { "SingleReplica" } else { "HighlyAvailable" };
    let volume = json!({ "size": "8Gi", "storageClassName": storage::CLASS });
    let mut storage = json!({ "type": "PersistentVolume", "persistentVolume": volume });
    if let Some(url) = shape.etcd.restore_url() {
        storage["restoreSnapshotURL"] = json!([url]);
    }
    let active_key = json!({ "name": format!("{name}-etcd-encryption-key") });
    let mut spec = json!({
        "release": { "image": release.image() },
        "infraID": format!("{name}-{}", rng.suffix()),
        "clusterID": rng.uuid().to_string(),
        "controllerAvailabilityPolicy": policy,
        "infrastructureAvailabilityPolicy": policy,
        "platform": cluster_platform(shape),
        "issuerURL": "https://kubernetes.default.svc",
        "sshKey": {},
        "dns": { "baseDomain": "example.com" },
        "networking": {
            "networkType": "OVNKubernetes",
            "clusterNetwork": [{ "cidr": "10.132.0.0/14" }],
            "serviceNetwork": [{ "cidr": "172.31.0.0/16" }],
        },
        "etcd": { "managementType": "Managed", "managed": { "storage": storage } },
        "secretEncryption": { "type": "aescbc", "aescbc": { "activeKey": active_key } },
        "services": services(shape),
        "pullSecret": { "name": format!("{name}-pull-secret") },
    });
    if shape.proxy {
        spec["configuration"]["proxy"] = json!({ "httpsProxy": "http://proxy.example.com:3128" });
    }
    let stable = format!("stable-{}", name_of(release.ordinal()));
    let channel = shape.channel.as_ref().unwrap_or(&stable);
    if !channel.is_empty() {
        spec["channel"] = json!(channel);
    }
    spec
}

fn cluster_platform(shape: &HostedClusterShape) -> Value {
    match shape.platform {
        HostedPlatform::Agent => {
            json!({ "type": "Agent", "agent": { "agentNamespace": AGENT_NAMESPACE } })
        }
        HostedPlatform::KubeVirt => json!({ "type": "KubeVirt", "kubevirt": {} }),
        HostedPlatform::Aws => {
            let access = if shape.private { "PublicAndPrivate" } else { "Public" };
            json!({
                "type": "AWS",
                "aws": { "region": REGION, "endpointAccess": access, "rolesRef": aws_roles(shape) },
            })
        }
    }
}

fn aws_roles(shape: &HostedClusterShape) -> Value {
    let mut roles = json!({});
    for role in [
        "controlPlaneOperator",
        "imageRegistry",
        "ingress",
        "kubeCloudController",
        "network",
        "nodePoolManagement",
        "storage",
    ] {
        let arn = format!("arn:aws:iam::123456789012:role/{}-{role}", shape.name);
        roles[format!("{role}ARN")] = json!(arn);
    }
    roles
}

fn services(shape: &HostedClusterShape) -> Value {
    let published = |service: &str, host: &str, (kind, field): (&str, &str)| {
        let hostname = format!("{host}.{}.example.com", shape.name);
        let strategy = json!({ "type": kind, field: { "hostname": hostname } });
        json!({ "service": service, "servicePublishingStrategy": strategy })
    };
    let route = ("Route", "route");
    let api = if shape.unnamed_api {
        json!({ "service": "APIServer", "servicePublishingStrategy": { "type": "LoadBalancer" } })
    } else if shape.platform == HostedPlatform::Aws {
        published("APIServer", "api", route)
    } else {
        published("APIServer", "api", ("LoadBalancer", "loadBalancer"))
    };
    json!([
        api,
        published("OAuthServer", "oauth", route),
        published("Konnectivity", "konnectivity", route),
        published("Ignition", "ignition", route),
    ])
}

fn node_pool(cluster: &HostedClusterShape, pool: &NodePoolShape, release: &Release) -> Value {
    let mut management = json!({
        "upgradeType": "Replace",
        "replace": admission::rolling_update(),
        "autoRepair": pool.auto_repair,
    });
    match pool.upgrade {
        UpgradeType::InPlace => management["upgradeType"] = json!("InPlace"),
        UpgradeType::OnDelete => management["replace"] = json!({ "strategy": "OnDelete" }),
        UpgradeType::Replace => {}
    }
    let platform = match cluster.platform {
        HostedPlatform::Agent => {
            let selector = json!({ "matchLabels": { "size": "medium" } });
            json!({ "type": "Agent", "agent": { "agentLabelSelector": selector } })
        }
        HostedPlatform::KubeVirt => {
            let compute = json!({ "cores": 4, "memory": "16Gi" });
            json!({ "type": "KubeVirt", "kubevirt": { "compute": compute } })
        }
        HostedPlatform::Aws => {
            let subnet = json!({ "id": "subnet-0123456789abcdef0" });
            json!({ "type": "AWS", "aws": { "instanceType": "m6i.xlarge", "subnet": subnet } })
        }
    };
    json!({
        "metadata": { "name": pool.name, "namespace": cluster.namespace },
        "spec": {
            "clusterName": cluster.name,
            "replicas": pool.nodes,
            "arch": "amd64",
            "release": { "image": release.image() },
            "management": management,
            "platform": platform,
        },
    })
}

/// One Agent for each node on that platform, and the spare ones.
fn agents(state: &HostedState, store: &Store) -> Result<(), ApiError> {
    let mut clusters = state
        .shape
        .clusters
        .iter()
        .filter(|cluster| cluster.platform == HostedPlatform::Agent)
        .peekable();
    if clusters.peek().is_none() {
        return Ok(());
    }
    let nodes: usize = clusters.flat_map(|cluster| &cluster.pools).map(|pool| pool.nodes).sum();
    ensure_namespace(store, AGENT_NAMESPACE)?;
    let metadata = json!({ "name": "hosts", "namespace": AGENT_NAMESPACE });
    store.create(
        &INFRAENVS,
        json!({ "metadata": metadata, "spec": { "cpuArchitecture": "x86_64" } }),
    )?;
    let mut rng = Rng::new(state.seed).fork("agents");
    let labels = json!({ "infraenvs.agent-install.openshift.io": "hosts", "size": "medium" });
    for index in 0..nodes + state.shape.spare_agents {
        let name = rng.uuid().to_string();
        let agent = json!({
            "metadata": { "name": name, "namespace": AGENT_NAMESPACE, "labels": labels },
            "spec": { "approved": true, "hostname": format!("host-{index}"), "role": "" },
        });
        store.create(&AGENTS, agent)?;
    }
    Ok(())
}
