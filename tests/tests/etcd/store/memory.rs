//! What a machine remembers of a journal.

use std::path::Path;

use windlass_engine::RunId;
use windlass_engine::journal::Journal as _;
use windlass_etcd::{EtcdError, EtcdStore, JournalChange};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::poll;

use super::support::{assert_steps, connect, started, step};

/// A new process on the machine with this directory, and the sign of a restore that it finds.
fn process(address: &str, dir: &Path) -> (EtcdStore, Option<String>) {
    let store = connect(address);
    let sign = store.recall(store.create().unwrap(), Some(dir)).unwrap();
    (store, sign)
}

/// As after `--bump-revision --mark-compacted`, or on an etcd that others write to.
#[test]
fn a_restore_is_noticed_although_the_revision_has_passed_the_old_one() {
    let Some(mut etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("night");
    let [writer, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [kept, lost] = ["kept", "lost"].map(|key| RunId::of_key("test", key));
    let (before, _) = process(&address, writer.path());
    let mut journal = before.journal().unwrap();
    journal.append(&[started(kept)]).unwrap();
    let mut bystander = process(&address, other.path()).0.journal().unwrap();
    step(&mut bystander, kept, 2).unwrap();
    let snapshot = other.path().join("snapshot.db");
    etcd.save(&snapshot);
    journal.append(&[started(lost)]).unwrap();
    etcd.compact();
    assert_eq!(process(&address, writer.path()).1, None);

    let old = etcd.revision();
    etcd.restore(&snapshot);
    let sign = process(&address, writer.path()).1.unwrap();
    assert!(sign.contains("revision went back"), "{sign}");
    while etcd.revision() <= old {
        etcd.etcdctl(&["put", "/another-program", ""]);
    }
    etcd.compact();
    let refusal = step(&mut journal, kept, 3).unwrap_err().to_string();
    assert!(refusal.contains("was restored"), "{refusal}");
    let (after, sign) = process(&address, writer.path());
    assert!(sign.unwrap().contains("has lost what was written"));

    // The other machine has lost nothing, and learns of the restore from the notice.
    let (watcher, sign) = process(&address, other.path());
    assert_eq!(sign, None);
    let mut watch = watcher.watch().unwrap();
    assert!(after.record_restore("notice").unwrap());
    assert!(!watcher.record_restore("a second one").unwrap());
    poll("the watch to end", || {
        let change = watch.try_recv().ok()?;
        matches!(change, JournalChange::Failed(EtcdError::Restored(_))).then_some(())
    });
    let refusal = step(&mut bystander, kept, 3).unwrap_err().to_string();
    assert!(refusal.contains("another process"), "{refusal}");

    // What a stale process remembers is covered by that notice.
    before.remember_loss("late");
    for (seq, machine) in [(3, &writer), (4, &other)] {
        let (store, sign) = process(&address, machine.path());
        assert_eq!(sign, None);
        step(&mut store.journal().unwrap(), kept, seq).unwrap();
    }
    assert_steps(&after, kept, 4);
    assert_eq!(after.restore_notice().unwrap().as_deref(), Some("notice"));
}
