//! A server that is cut off from etcd, or from its cluster.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use windlass_tests::etcd::{EtcdProxy, journal_at};
use windlass_tests::served::{Served, poll};

use super::{FIRST_GATE, SharedSite, await_claimed, await_text};

const POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";

impl SharedSite {
    /// Returns the length of the audit log before that.
    fn unpause_by_hand(&self) -> usize {
        let before = self.laptop.audit(0).len();
        self.call("PATCH", POOL, &json!({"spec": {"paused": false}}));
        before
    }

    /// The successful writes from a position in the audit log on.
    fn writes_from(&self, position: usize) -> Vec<Value> {
        let mut writes = self.laptop.audit(0).split_off(position);
        writes.retain(|write| write["code"].as_u64() < Some(300));
        writes
    }

    /// A machine that reaches the cluster through a relay of its own.
    fn relayed_machine(&self) -> (Served, EtcdProxy) {
        let mut machine = self.machine();
        let mut relay = None;
        self.give_kubeconfig(&mut machine, |file| {
            let server = &mut file["clusters"][0]["cluster"]["server"];
            let address = server.as_str().unwrap().trim_start_matches("https://");
            let relay = relay.insert(EtcdProxy::to(address.parse().unwrap()));
            *server = format!("https://{}", relay.address()).into();
        });
        (machine, relay.unwrap())
    }
}

fn pauses_pool(write: &Value) -> bool {
    write["path"].as_str().unwrap().starts_with(POOL) && write["body"]["spec"]["paused"] == true
}

/// Catches: a waiting append holds up writes, which then leave when it returns.
#[test]
fn a_waiting_append_holds_no_write_back_and_none_leaves_after_a_takeover() {
    let Some(site) = SharedSite::start() else {
        return;
    };
    let link = EtcdProxy::to(site.etcd.addresses()[0]);
    let mut first = site.machine();
    first.env("WINDLASS_JOURNAL", journal_at(&[link.address()], "night"));
    first.serve(&[]);
    let run = site.start_detached();
    site.await_gate(run, FIRST_GATE);

    let events = BASE64_STANDARD.encode("/night/ev");
    link.cut_at(&format!(r#""request_put":{{"key":"{events}"#));
    let note = first.post(&format!("/api/v1/runs/{run}/note"), &json!({"text": "late"}));
    assert_eq!(note.status, 503, "{}", note.body);
    assert!(note.body.contains("does not answer"), "{}", note.body);
    let since = site.unpause_by_hand();
    poll("the pause and a renewal, while the append waits", || {
        let writes = site.writes_from(since);
        let renews = |write: &Value| write["body"]["spec"]["renewTime"].is_string();
        (writes.iter().any(pauses_pool) && writes.iter().any(renews)).then_some(())
    });

    let before = site.resumptions(run);
    site.etcd.revoke_leases();
    let mut second = site.server();
    site.await_resumptions(run, before + 1);
    assert!(second.terminate().success());
    let since = site.unpause_by_hand();
    link.heal();

    // The same process goes on, and writes only after it has taken the Lease again.
    let writes = poll("the pause", || {
        Some(site.writes_from(since)).filter(|writes| writes.iter().any(pauses_pool))
    });
    let takes_lease = |write: &Value| write["body"]["spec"]["leaseTransitions"].is_u64();
    let taken = writes.iter().position(takes_lease).expect("a takeover");
    assert!(Some(taken) < writes.iter().position(pauses_pool), "{writes:#?}");
    site.assert_driven_by(run, &first);
}

#[test]
fn a_server_yields_its_cluster_only_to_one_that_has_reached_it() {
    let Some(mut site) = SharedSite::start() else {
        return;
    };
    let mut laptop = site.machine();
    site.give_kubeconfig(&mut laptop, |_| {});
    let (mut holder, holder_link) = site.relayed_machine();
    let (mut other, other_link) = site.relayed_machine();
    holder.serve(&[]);
    // The first one has the simulator.
    let _simulator = std::mem::replace(&mut site.laptop, laptop);
    let run = site.start_detached();
    site.await_gate(run, FIRST_GATE);
    let claim = || site.store.claims().unwrap().into_values().next();
    let held = claim();

    other_link.cut();
    other.serve(&[]);
    holder_link.cut();
    poll("the other to try", || (other_link.dropped() > 0).then_some(()));
    // The length of the outage is the input: three times what a holder waits at this speed.
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(claim(), held);
    site.assert_driven_by(run, &holder);

    assert!(other.terminate().success());
    other_link.heal();
    other.restart();
    await_claimed(&other, 1);
    await_text("another server reaches it", || holder.log());
}
