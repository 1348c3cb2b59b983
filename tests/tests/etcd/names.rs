//! The names of clusters, for runs that have recorded none.

use std::process::Command;

use serde_json::json;
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::Served;

use crate::damaged::write_run;

const CLUSTERS: usize = 60;

/// The reads that the member has served so far.
fn reads(etcd: &EtcdMembers) -> usize {
    let url = format!("http://{}/metrics", etcd.addresses()[0]);
    let mut curl = Command::new("curl");
    let output = curl.args(["-fsS", "--noproxy", "*", &url]).output();
    let metrics = String::from_utf8(output.unwrap().stdout).unwrap();
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix("etcd_mvcc_range_total "));
    count.expect("etcd counts its reads").parse().unwrap()
}

/// Catches: `list` asks etcd for each cluster's context, one after the other.
#[test]
fn a_list_reads_all_names_at_once() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("p");
    let store = EtcdStore::connect(&address.parse().unwrap(), &EtcdOptions::default()).unwrap();
    let runs: Vec<_> = (0..CLUSTERS).map(|_| write_run(&store, true)).collect();
    let cluster = format!("cluster-{:#}", runs[1]);
    let key = &blake3::hash(cluster.as_bytes()).to_hex()[..16];
    let known = json!({
        "cluster": cluster, "kubeconfig": "/none", "context": "shop", "server": "https://shop.test",
    });
    store.put_value(&format!("contexts/{key}"), &known.to_string()).unwrap();
    let mut laptop = Served::new();
    laptop.env("WINDLASS_JOURNAL", address);

    let before = reads(&etcd);
    let list = laptop.succeed(&["list", "--all"]);
    let made = reads(&etcd) - before;
    assert!(made < CLUSTERS / 2, "{made} reads");
    let named: Vec<&str> = list.lines().filter(|row| row.contains("shop")).collect();
    let run = format!("{:#}", runs[1]);
    assert!(matches!(named[..], [row] if row.contains(&run)), "{list}");
}
