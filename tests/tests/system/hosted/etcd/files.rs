//! Which local files count as a snapshot.

use ring::digest::{SHA256, digest};
use windlass_activities::hosted::etcd::EtcdFile;
use windlass_cluster::text::hex;

fn database() -> Vec<u8> {
    let mut bytes = vec![1; 40 * 4096];
    bytes[16..20].copy_from_slice(&[0xED, 0xDA, 0x0C, 0xED]);
    bytes
}

fn snapshot() -> Vec<u8> {
    [&database(), digest(&SHA256, &database()).as_ref()].concat()
}

fn examine(bytes: &[u8]) -> Result<EtcdFile, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    EtcdFile::examine(file.path())
}

#[test]
fn a_snapshot_and_a_database_are_told_apart_and_hashed_whole() {
    for (bytes, has_checksum) in [(snapshot(), true), (database(), false)] {
        let file = examine(&bytes).unwrap();
        assert_eq!(file.has_checksum, has_checksum);
        assert_eq!(file.bytes, bytes.len() as u64);
        assert_eq!(file.sha256, hex(&digest(&SHA256, &bytes)));
    }
}

#[test]
fn damaged_and_foreign_files_are_refused() {
    let mut flipped = snapshot();
    flipped[70_000] ^= 1;
    let cases: [(&[u8], &str); 6] = [
        (&flipped, "is damaged"),
        (&snapshot()[..4096 + 32], "is damaged"),
        (&snapshot()[..5000], "is truncated"),
        (&snapshot()[..32], "is truncated"),
        (b"", "is not an etcd snapshot"),
        (b"<?xml version=\"1.0\"?><Error/>", "URL expired"),
    ];
    for (bytes, expected) in cases {
        let error = examine(bytes).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let folder = tempfile::tempdir().unwrap();
    let error = EtcdFile::examine(folder.path()).unwrap_err();
    assert!(error.contains("is not a regular file"), "{error}");
}
