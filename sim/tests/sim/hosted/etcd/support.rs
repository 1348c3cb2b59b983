//! An administrator's steps on the etcd of `shop`.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, AttachParams};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use windlass_sim::containers::Output;
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::etcd::{EtcdRecovery, EtcdShape, HostedEtcd};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{HOSTEDCLUSTERS, PODS, STATEFULSETS};
use windlass_sim::{ClusterShape, Sim, hazards};

use crate::support::{patch, send, start};

pub const NS: &str = "clusters-shop";
pub const MEMBERS: [&str; 3] = ["etcd-0", "etcd-1", "etcd-2"];
pub const CONNECT: &str = "--endpoints=https://localhost:2379 \
     --cacert=/etc/etcd/tls/etcd-ca/ca.crt \
     --cert=/etc/etcd/tls/client/etcd-client.crt --key=/etc/etcd/tls/client/etcd-client.key";

pub struct EtcdAdmin {
    pub sim: Sim,
    pub etcd: HostedEtcd,
}

pub fn shape(etcd: EtcdShape) -> ClusterShape {
    let mut hosted = HostedShape::only("shop");
    hosted.clusters[0].etcd = etcd;
    ClusterShape::management(hosted)
}

/// An etcd that the operator does not repair.
pub fn unattended() -> EtcdShape {
    EtcdShape { recovery: EtcdRecovery::Disabled, ..EtcdShape::default() }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub fn peer_url(member: &str) -> String {
    format!("https://{member}.etcd-discovery.{NS}.svc:2380")
}

impl EtcdAdmin {
    pub fn of(shape: ClusterShape) -> Self {
        let sim = start(shape, vec![]);
        let etcd = sim.hosted().expect("a management cluster").etcd().cluster("shop");
        Self { sim, etcd }
    }

    pub fn new(etcd: EtcdShape) -> Self {
        Self::of(shape(etcd))
    }

    pub fn with_hazard(number: u8) -> Self {
        let mut shape = shape(EtcdShape::default());
        (hazards::numbered(number).expect("a hazard").apply)(&mut shape);
        Self::of(shape)
    }

    pub fn get(&self, resource: &ResourceType, name: &str) -> Option<Arc<Value>> {
        self.sim.store().get(resource, Some(NS), name)
    }

    pub fn uid(&self, resource: &ResourceType, name: &str) -> Option<Value> {
        Some(self.get(resource, name)?["metadata"]["uid"].clone())
    }

    pub fn pod_status(&self, name: &str) -> Value {
        self.get(&PODS, name).map_or_default(|pod| pod["status"].clone())
    }

    pub fn ready(&self) -> u64 {
        let set = self.get(&STATEFULSETS, "etcd").expect("the StatefulSet");
        set["status"]["readyReplicas"].as_u64().unwrap_or(0)
    }

    /// A condition of the HostedCluster, as `Status/Reason`.
    pub fn condition(&self, kind: &str) -> Option<String> {
        let cluster = self.sim.store().get(&HOSTEDCLUSTERS, Some("clusters"), "shop")?;
        let all = cluster["status"]["conditions"].as_array()?;
        let found = all.iter().find(|condition| condition["type"] == kind)?;
        Some(format!("{}/{}", found["status"].as_str()?, found["reason"].as_str()?))
    }

    pub async fn pass(&self, seconds: u64) {
        self.sim.clock().sleep(Duration::from_secs(seconds)).await;
    }

    pub async fn until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..3600 {
            if holds(self) {
                return;
            }
            self.pass(1).await;
        }
        assert!(holds(self), "waited an hour until {what}: {:#}", self.pod_status("etcd-2"));
    }

    /// Runs a command in a pod's first container, as `kubectl exec` does.
    pub async fn try_exec(
        &self,
        pod: &str,
        line: &str,
        input: Option<(&[u8], bool)>,
    ) -> anyhow::Result<Output> {
        let pods: Api<Pod> = Api::namespaced(kube::Client::new(self.sim.service(), NS), NS);
        let how = AttachParams::default().stdin(input.is_some());
        let mut process = pods.exec(pod, line.split_whitespace(), &how).await?;
        let status = process.take_status().expect("a status");
        let mut stdin = process.stdin();
        if let (Some((bytes, close)), Some(stdin)) = (input, &mut stdin) {
            stdin.write_all(bytes).await?;
            if close {
                stdin.shutdown().await?;
            }
        }
        let mut output = Output::default();
        let mut stdout = process.stdout().expect("standard output");
        let mut stderr = process.stderr().expect("standard error");
        tokio::try_join!(
            stdout.read_to_end(&mut output.stdout),
            stderr.read_to_end(&mut output.stderr)
        )?;
        let status = serde_json::to_value(status.await)?;
        output.code = status["details"]["causes"][0]["message"].as_str().unwrap_or("0").parse()?;
        Ok(output)
    }

    pub async fn exec(&self, pod: &str, line: &str) -> Output {
        self.try_exec(pod, line, None).await.expect(line)
    }

    /// The output of a command that must succeed.
    pub async fn run(&self, pod: &str, line: &str) -> String {
        let output = self.exec(pod, line).await;
        assert_eq!(output.code, 0, "{line}: {}", text(&output.stderr));
        text(&output.stdout)
    }

    /// The exit code and last error line of a command.
    pub async fn failure(&self, pod: &str, line: &str) -> (i32, String) {
        let output = self.exec(pod, line).await;
        let errors = text(&output.stderr);
        (output.code, errors.lines().last().unwrap_or_default().to_owned())
    }

    pub async fn json(&self, pod: &str, line: &str) -> Value {
        let printed = self.run(pod, &format!("etcdctl {line} {CONNECT} -w json")).await;
        serde_json::from_str(&printed).expect("JSON")
    }

    pub async fn delete(&self, plural: &str, name: &str) {
        let path = format!("/api/v1/namespaces/{NS}/{plural}/{name}");
        send(&self.sim, Method::DELETE, &path, None).await;
    }

    /// Deletes a member's claim and pod, and waits for the new pod to start.
    pub async fn replace(&self, member: &str) {
        let old = self.uid(&PODS, member);
        self.delete("persistentvolumeclaims", &format!("data-{member}")).await;
        self.delete("pods", member).await;
        self.until("a new pod starts", |admin| {
            admin.uid(&PODS, member) != old && admin.pod_status(member)["phase"] == "Running"
        })
        .await;
    }

    pub async fn pause(&self, paused: bool) {
        let path = "/apis/hypershift.openshift.io/v1beta1/namespaces/clusters/hostedclusters/shop";
        let body = json!({ "spec": { "pausedUntil": paused.then_some("true") } });
        patch(&self.sim, path, body).await;
        self.pass(15).await;
    }

    pub async fn scale(&self, workload: &str, replicas: u64) {
        let path = format!("/apis/apps/v1/namespaces/{NS}/{workload}");
        patch(&self.sim, &path, json!({ "spec": { "replicas": replicas } })).await;
    }

    /// Starts the pod `disk` on a member's volume.
    pub async fn mount(&self, member: &str) {
        let set = self.get(&STATEFULSETS, "etcd").expect("the StatefulSet");
        let claim = json!({ "claimName": format!("data-{member}") });
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": { "name": "disk" },
            "spec": {
                "containers": [{
                    "name": "disk",
                    "image": set["spec"]["template"]["spec"]["containers"][0]["image"],
                    "command": ["sleep", "3600"],
                    "volumeMounts": [{ "name": "data", "mountPath": "/var/lib" }],
                }],
                "volumes": [{ "name": "data", "persistentVolumeClaim": claim }],
            },
        });
        send(&self.sim, Method::POST, &format!("/api/v1/namespaces/{NS}/pods"), Some(pod)).await;
        self.until("the pod runs", |admin| admin.pod_status("disk")["phase"] == "Running").await;
    }

    /// Stops etcd, restores a snapshot on these members, empties the others, and starts all.
    pub async fn restore(&self, snapshot: &[u8], restored: &[&str], flags: &str) {
        self.pause(true).await;
        self.scale("deployments/kube-apiserver", 0).await;
        self.scale("statefulsets/etcd", 0).await;
        let is_gone = |admin: &Self| MEMBERS.iter().all(|m| admin.get(&PODS, m).is_none());
        self.until("etcd has stopped", is_gone).await;
        let peers = MEMBERS.map(|member| format!("{member}={}", peer_url(member))).join(",");
        for member in MEMBERS {
            self.mount(member).await;
            self.run("disk", "mv -T /var/lib/data /var/lib/old").await;
            if restored.contains(&member) {
                let upload = self.try_exec("disk", "dd of=/tmp/s", Some((snapshot, true))).await;
                assert_eq!(upload.expect("an upload").code, 0);
                let url = peer_url(member);
                let restore = format!(
                    "etcdctl snapshot restore /tmp/s --data-dir /var/lib/data --name {member} \
                     --initial-cluster {peers} --initial-advertise-peer-urls {url} {flags}"
                );
                self.run("disk", &restore).await;
            }
            self.delete("pods", "disk").await;
            self.until("the pod is gone", |admin| admin.get(&PODS, "disk").is_none()).await;
        }
        self.scale("statefulsets/etcd", 3).await;
        self.until("all members are ready", |admin| admin.ready() == 3).await;
    }

    /// Each member's value of a key.
    pub fn values(&self, key: &str) -> [Option<String>; 3] {
        MEMBERS.map(|member| self.etcd.keys(member).expect("an answer").remove(key))
    }

    pub fn assert_healthy(&self) {
        let members = self.etcd.members();
        assert_eq!(members.len(), 3, "{members:#?}");
        for member in &members {
            assert_eq!(member.listed, MEMBERS);
            assert_eq!(member.hash, members[0].hash, "{members:#?}");
            assert_eq!(member.leader, members[0].leader);
            assert!(member.keys > 0 && member.errors.is_empty(), "{member:#?}");
        }
        assert_eq!(self.etcd.violations(), [""; 0]);
    }
}
