use windlass_workflows::Plan;

use super::*;

const NOW: Timestamp = Timestamp::from_micros(1_700_000_000_000_000);

/// The content is covered by `tests/tests/bytes.rs`.
#[test]
fn plan_file_is_owner_only_and_round_trips() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("plan.json");
    let key = SigningKey::of(home.path()).unwrap();
    let mut plan = Plan { workflow: "eus-update".to_owned(), ..Plan::default() };
    plan.digest = plan.digest_of_content();
    let file = PlanFile::new(
        plan.clone(),
        &Json::null(),
        "ana@bastion".to_owned(),
        NOW,
        std::time::Duration::from_secs(1),
    );
    write(file, &path, &key).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(read(&path, NOW, &[key.public()]).unwrap().plan, plan);
    // As an editor on Windows saves it.
    let text = format!("\u{feff}{}", std::fs::read_to_string(&path).unwrap().replace('\n', "\r\n"));
    std::fs::write(&path, text).unwrap();
    assert_eq!(read(&path, NOW, &[key.public()]).unwrap().plan, plan);
}
