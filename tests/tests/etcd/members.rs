//! The disturbances that the other tests rely on do take place.

use std::net::SocketAddr;

use serde_json::json;
use windlass_tests::etcd::{EtcdMembers, EtcdProxy, EtcdSetup};
use windlass_tests::served::{HttpAnswer, HttpRequest, poll};

/// Sets the key `a` to `1`.
fn put(address: SocketAddr) -> std::io::Result<HttpAnswer> {
    let request = HttpRequest::new(address, "POST", "/v3/kv/put");
    request.json(&json!({"key": "YQ==", "value": "MQ=="})).try_send()
}

#[test]
fn the_proxy_loses_one_answer_after_the_write() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    proxy.swallow_answer("/v3/kv/put");
    assert!(put(proxy.address()).is_err());
    assert_eq!(etcd.keys("a"), ["a"]);
    assert_eq!(put(proxy.address()).unwrap().status, 200);
    assert_eq!(proxy.swallowed(), 1);
}

#[test]
fn a_member_that_is_cut_off_misses_writes_until_it_is_healed() {
    let setup = EtcdSetup { members: 3, namespaces: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    let cut = etcd.leader();
    let own_copy = HttpRequest::new(etcd.addresses()[cut], "POST", "/v3/kv/range")
        .json(&json!({"key": "YQ==", "serializable": true}));
    etcd.cut(cut);
    assert_ne!(etcd.leader(), cut);
    etcd.etcdctl(&["put", "a", "1"]);
    assert_eq!(own_copy.send().json().get("kvs"), None);
    etcd.heal(cut);
    etcd.kill(cut);
    etcd.restart(cut);
    poll("the write to arrive", || own_copy.try_send().ok()?.json().get("kvs").cloned());
}

#[test]
fn a_user_with_a_certificate_writes_under_its_prefix_only() {
    let setup = EtcdSetup { client_certificates: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    etcd.add_user("ana", "secret", "/ana");
    for key in ["/ana/a", "/ben/a"] {
        let mut put = etcd.etcdctl_command();
        put.env("ETCDCTL_USER", "ana:secret").args(["put", key, "1"]);
        put.output().unwrap();
    }
    etcd.revoke_leases();
    etcd.free_space();
    assert_eq!(etcd.keys("/"), ["/ana/a"]);
}
