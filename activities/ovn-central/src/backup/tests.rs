use std::os::unix::fs::PermissionsExt as _;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde_json::json;
use windlass_cluster::copies::make_folder;
use windlass_cluster::testing::{FakeApiServer, attempt};
use windlass_cluster::text::hex;

use super::*;

fn record(text: &str) -> String {
    let text = format!("{text}\n");
    format!(
        "OVSDB JSON {} {}\n{text}",
        text.len(),
        hex(&digest(&SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes()))
    )
}

fn whole() -> String {
    let schema = json!({"name": "OVN_Northbound", "version": "7.0.0", "tables": {}}).to_string();
    record(&schema) + &record(r#"{"_date":1}"#)
}

/// Catches: record hashes are not compared; a file truncated after the schema is accepted; the name
/// is not compared.
#[tokio::test]
async fn backup_must_be_complete_and_match_the_schema() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("part");
    let check = async |text: &str, expect: Result<(), &str>| {
        std::fs::write(&path, text).unwrap();
        let examined = copy::examine(path.clone(), "OVN_Northbound").await.unwrap();
        match (examined, expect) {
            (Ok(copy), Ok(())) => assert_eq!(copy.bytes, text.len() as u64),
            (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
            (examined, _) => panic!("{examined:?} of {text}"),
        }
    };
    let good = whole();
    check(&good, Ok(())).await;
    check("", Err("it has 0 records")).await;
    let schema_only = &good[..good.rfind("OVSDB").unwrap()];
    check(schema_only, Err("it has 1 records")).await;
    check(&good[..good.len() - 1], Err("record 2 is damaged")).await;
    check(&good.replace("_date\":1", "_date\":2"), Err("record 2 is damaged")).await;
    check(&format!("{good}trailing"), Err("record 3 is damaged")).await;
    check(&good.replace("OVSDB JSON", "OVSDB CLUSTER"), Err("record 1 is damaged")).await;
    let other = record(r#"{"name":"OVN_Southbound"}"#) + &record("{}");
    check(&other, Err("the copy is of the database OVN_Southbound, not OVN_Northbound")).await;
    check(&(record("[]") + &record("{}")), Err("the schema in the copy can't be read")).await;
}

/// Catches: a corrupted existing copy is not replaced.
#[tokio::test]
async fn the_same_copy_is_kept_once_and_privately() {
    let files = tempfile::tempdir().unwrap();
    let back_up = BackUpDatabase {
        database: Database::Northbound,
        folder: "run".to_owned(),
        namespace: OvnNamespace::default(),
    };
    let folder = make_folder(files.path(), &back_up.folder).await.unwrap();
    let source = BackupSource { pod: "c-1".to_owned(), role: "follower" };
    let kept = async || {
        let part = folder.join(".part");
        let mut file = copies::create(&part).await.unwrap();
        std::fs::write(&part, whole()).unwrap();
        copies::sync(&mut file, &part).await.unwrap();
        let copy = copy::examine(part, "OVN_Northbound").await.unwrap().unwrap();
        back_up.keep(&folder, copy, &source).await.unwrap()
    };
    let first = kept().await;
    assert_eq!(
        first.path,
        folder.join(format!("OVN_Northbound-{}.db", &first.sha256[..16])).display().to_string()
    );
    assert_eq!(std::fs::read_to_string(&first.path).unwrap(), whole());
    let inode = || std::os::unix::fs::MetadataExt::ino(&std::fs::metadata(&first.path).unwrap());
    let before = inode();
    assert_eq!(kept().await, first);
    assert_eq!(inode(), before);
    std::fs::write(&first.path, "damaged").unwrap();
    assert_eq!(kept().await, first);
    assert_eq!(std::fs::read_to_string(&first.path).unwrap(), whole());
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&folder), mode(Path::new(&first.path))), (0o700, 0o600));
    assert_eq!(first.evidence, "copied from pod c-1 (follower)");
}

#[tokio::test]
async fn backup_cannot_escape_the_backup_directory() {
    let files = tempfile::tempdir().unwrap();
    for folder in ["/etc", "../other", "a/../../b"] {
        assert_eq!(
            make_folder(files.path(), folder).await.unwrap_err().code,
            "bad-folder",
            "{folder}"
        );
    }
    let cluster = FakeApiServer::healthy().cluster().await;
    let back_up = BackUpDatabase {
        database: Database::Southbound,
        folder: "run".to_owned(),
        namespace: OvnNamespace::default(),
    };
    assert_eq!(back_up.run(attempt(&cluster).0).await.unwrap_err().code, "no-place");
}
