//! Commands in the pods.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, AttachParams};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use windlass_sim::hosted::etcd::{EtcdShape, EtcdVersion};

use super::support::{CONNECT, EtcdAdmin, NS, text, unattended};

#[tokio::test(start_paused = true)]
async fn dd_ends_with_its_count_or_with_the_stream() {
    let admin = EtcdAdmin::new(unattended());
    let bytes: Vec<u8> = (0..=250).cycle().take(200_001).collect();
    let counted = "dd of=/tmp/f bs=65536 count=200001 iflag=count_bytes,fullblock conv=fsync";
    for (line, close) in [(counted, false), ("dd of=/tmp/f", true)] {
        let output = admin.try_exec("etcd-0", line, Some((&bytes, close))).await.unwrap();
        assert!(text(&output.stderr).contains("200001 bytes"), "{output:?}");
        assert_eq!(admin.exec("etcd-0", "cat /tmp/f").await.stdout, bytes);
        admin.run("etcd-0", "rm /tmp/f").await;
    }
    // Without `fullblock`, short reads use up the count.
    let short = "dd of=/tmp/f bs=65536 count=2";
    admin.try_exec("etcd-0", short, Some((&bytes[..66_000], false))).await.unwrap();
    assert_eq!(admin.run("etcd-0", "stat -c %s /tmp/f").await, "65536\n");
    assert_eq!(admin.exec("etcd-1", "test -e /tmp/f").await.code, 1);
}

#[tokio::test(start_paused = true)]
async fn a_broken_upload_leaves_a_part_that_is_no_snapshot() {
    let admin = EtcdAdmin::new(unattended());
    let snapshot = admin.etcd.snapshot().unwrap();
    let pods: Api<Pod> = Api::namespaced(kube::Client::new(admin.sim.service(), NS), NS);
    let how = AttachParams::default().stdin(true);
    let mut upload = pods.exec("etcd-0", ["dd", "of=/tmp/s"], &how).await.unwrap();
    let mut stdin = upload.stdin().unwrap();
    stdin.write_all(&snapshot[..3000]).await.unwrap();
    admin.pass(1).await;
    upload.abort();
    admin.pass(1).await;
    assert_eq!(admin.exec("etcd-0", "cat /tmp/s").await.stdout, snapshot[..3000]);
    let restore = "etcdctl snapshot restore /tmp/s --data-dir /tmp/r";
    let refusal = "Error: snapshot missing hash but --skip-hash-check=false".to_owned();
    assert_eq!(admin.failure("etcd-0", restore).await, (1, refusal));
}

#[tokio::test(start_paused = true)]
async fn file_commands_stay_inside_the_container_and_fail_like_coreutils() {
    let admin = EtcdAdmin::new(unattended());
    admin.run("etcd-0", "mkdir -p /var/lib/a/b").await;
    admin.run("etcd-0", "touch /var/lib/../../../tmp/empty").await;
    assert_eq!(admin.run("etcd-0", "ls -1 /var/lib").await, "a\ndata\n");
    let sum = admin.run("etcd-0", "sha256sum /tmp/empty").await;
    assert!(sum.starts_with("e3b0c44298fc1c14") && sum.ends_with("  /tmp/empty\n"));
    for (line, code, end) in [
        ("mkdir /var/lib/a", 1, "'/var/lib/a': File exists"),
        ("mv -T /var/lib/a /var/lib/data", 1, "Directory not empty"),
        ("rm /var/lib/a", 1, "Is a directory"),
        ("touch /etc/x", 1, "Read-only file system"),
        ("cat /../../../../etc/passwd", 1, "No such file or directory"),
        ("ls /var/lib/none", 2, "No such file or directory"),
        ("rm --frobnicate /tmp/empty", 126, "does not support this command"),
    ] {
        let failure = admin.failure("etcd-0", line).await;
        assert!(failure.0 == code && failure.1.ends_with(end), "{line}: {failure:?}");
    }
    assert_eq!(admin.etcd.violations(), [""; 0]);
    admin.run("etcd-0", "rm -rf /var/lib/data").await;
    assert!(admin.etcd.violations()[0].ends_with("took the data of running etcd-0"));
}

#[tokio::test(start_paused = true)]
async fn a_client_needs_certificates_and_a_name_that_the_server_has() {
    let admin = EtcdAdmin::new(unattended());
    let timeout = (1, "Error: context deadline exceeded".to_owned());
    for line in [
        "etcdctl member list --endpoints=https://localhost:2379".to_owned(),
        format!("etcdctl member list {CONNECT} --endpoints=https://127.0.0.1:2379"),
    ] {
        let before = admin.sim.clock().elapsed();
        assert_eq!(admin.failure("etcd-0", &line).await, timeout);
        assert_eq!(admin.sim.clock().elapsed().saturating_sub(before).as_secs(), 5);
    }
    let line = format!("etcdctl member list {CONNECT} --key=/none");
    assert_eq!(admin.failure("etcd-0", &line).await.0, 128);
    let line = format!("env ETCDCTL_API=3 etcdctl {CONNECT} --endpoints=etcd-client:2379 get a");
    assert_eq!(admin.run("etcd-0", &line).await, "");
    assert_eq!(admin.sim.audit().records(), []);
}

#[tokio::test(start_paused = true)]
async fn from_3_6_only_etcdutl_reads_snapshots() {
    for version in [None, Some(EtcdVersion::V3_6)] {
        let admin = EtcdAdmin::new(EtcdShape { version, ..unattended() });
        admin.run("etcd-0", &format!("etcdctl snapshot save /tmp/s {CONNECT}")).await;
        let is_new = version.is_some();
        assert_eq!(admin.exec("etcd-0", "test -x /usr/bin/etcdutl").await.code == 0, is_new);
        for (tool, works) in [("etcdctl", !is_new), ("etcdutl", is_new)] {
            let output =
                admin.exec("etcd-0", &format!("{tool} snapshot status /tmp/s -w json")).await;
            let status = serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default();
            assert_eq!(status["revision"].is_u64(), works, "{tool} of {version:?}");
            // The new etcdctl prints its usage and reports success.
            assert_eq!(output.code == 0, works || is_new);
            let help = admin.exec("etcd-0", &format!("{tool} snapshot restore --help")).await;
            assert_eq!(text(&help.stdout).contains("--bump-revision"), works);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn f82_a_snapshot_does_not_fit_beside_a_large_database() {
    let admin = EtcdAdmin::with_hazard(82);
    let status = admin.json("etcd-1", "endpoint status").await;
    assert_eq!(status[0]["Status"]["dbSize"], 5_u64 << 30);
    let df = admin.run("etcd-1", "df -Pk /var/lib").await;
    let free: u64 = df.split_whitespace().rev().nth(2).unwrap().parse().unwrap();
    assert!((3_000_000..3 << 20).contains(&free), "{df}");
    admin.run("etcd-1", &format!("etcdctl snapshot save /tmp/s {CONNECT}")).await;
    assert_eq!(admin.etcd.violations(), [""; 0]);

    let save = format!("etcdctl snapshot save /var/lib/s {CONNECT}");
    let failure = "Error: write /var/lib/s.part: no space left on device".to_owned();
    assert_eq!(admin.failure("etcd-1", &save).await, (5, failure));
    admin.pass(60).await;
    assert_eq!(admin.pod_status("etcd-1")["containerStatuses"][0]["restartCount"], 1);
    assert!(admin.etcd.violations()[0].ends_with("filled the volume of etcd-1"));
}

#[tokio::test(start_paused = true)]
async fn an_upload_may_run_below_a_shell() {
    let admin = EtcdAdmin::new(unattended());
    let pods: Api<Pod> = Api::namespaced(kube::Client::new(admin.sim.service(), NS), NS);
    let script = "dd of=/tmp/f bs=65536 count=5 iflag=count_bytes,fullblock; exit $?";
    let how = AttachParams::default().stdin(true);
    let mut upload = pods.exec("etcd-0", ["sh", "-c", script], &how).await.unwrap();
    let mut stdin = upload.stdin().unwrap();
    stdin.write_all(b"12345").await.unwrap();
    let status = upload.take_status().unwrap().await.unwrap();
    assert_eq!(status.status.as_deref(), Some("Success"));
    assert_eq!(admin.run("etcd-0", "cat /tmp/f").await, "12345");
}
