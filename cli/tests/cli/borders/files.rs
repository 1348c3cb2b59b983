//! Ownership and permissions of journals and keys.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;

use crate::borders::{TestCluster, expect, run, stored};
use crate::support::{CliHarness, crafted};

const NOTE: &str = "note 22222222 seen";

fn chmod(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
}

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it is there").permissions().mode() & 0o7777
}

fn with_journal() -> CliHarness {
    let cli = CliHarness::new();
    crafted(&cli.journal());
    cli
}

#[test]
fn existing_directory_keeps_its_mode() {
    for (before, code, text) in
        [(0o1777, 1, "other users can write to it"), (0o755, 0, "completed")]
    {
        let cli = CliHarness::new();
        fs::create_dir(cli.journal()).unwrap();
        chmod(&cli.journal(), before);
        expect(&cli.windlass(&["rehearse", "cluster-update"]), code, text);
        assert_eq!(mode(&cli.journal()), before);
        let made: Vec<u32> = fs::read_dir(cli.journal())
            .unwrap()
            .map(|entry| mode(&entry.unwrap().path()) & 0o77)
            .collect();
        assert!(
            made.iter().all(|others| *others == 0) && made.is_empty() == (code == 1),
            "{made:?}"
        );
    }
}

#[test]
fn no_link_in_a_journal_is_followed() {
    for name in [
        "worker.lock",
        "incarnation",
        "journal.id",
        "log",
        "log/00000001.seg",
        "store",
        "store/mark",
    ] {
        let cli = with_journal();
        let link = cli.journal().join(name);
        let mine = cli.path("mine");
        fs::rename(&link, &mine).unwrap();
        symlink(&mine, &link).unwrap();
        let before = stored(&mine);
        expect(&run(&cli, NOTE), 1, "it is a symbolic link");
        assert!(stored(&mine) == before, "{name} was written through");
    }
}

#[test]
fn journal_warns_if_readable_and_fails_if_writable_by_others() {
    let cli = with_journal();
    assert!(!run(&cli, NOTE).err.contains("warning"));
    let segment = cli.journal().join("log/00000001.seg");
    segment.ancestors().take(3).for_each(|path| chmod(path, 0o755));
    expect(&run(&cli, NOTE), 0, "other users can read the journal; fix it with: chmod -R go= ");
    chmod(&segment, 0o666);
    expect(&run(&cli, NOTE), 1, "other users can write to it (mode 0666)");
    expect(&run(&cli, "list"), 0, "other users can write to it");
}

#[test]
fn a_journal_that_can_take_no_key_is_exported_with_a_warning() {
    let cli = with_journal();
    chmod(&cli.journal(), 0o500);
    let exported = run(&cli, "export 11111111");
    chmod(&cli.journal(), 0o700);
    // No mode keeps root from writing.
    let is_root = rustix::process::geteuid().is_root();
    let warning = if is_root { "" } else { "kept nowhere" };
    expect(&exported, 0, warning);
}

#[test]
fn status_names_settings_of_the_replica_that_it_can_not_read() {
    let cli = with_journal();
    fs::write(cli.journal().join("default-mirror.json"), "").unwrap();
    let said = run(&cli, "status 22222222").transcript();
    assert!(said.contains("unknown: ") && said.contains("default-mirror.json"), "{said}");
    assert!(!said.contains("error: "), "{said}");
}

#[test]
fn shared_or_foreign_key_or_journal_is_refused() {
    let cli = with_journal();
    let key = cli.journal().join("signing.key");
    expect(&run(&cli, "export 11111111"), 0, "");
    chmod(&key, 0o644);
    expect(&run(&cli, "export 11111111"), 1, "other users have access to it (mode 0644)");
    chmod(&key, 0o600);
    // Only root can change a file's owner.
    if rustix::process::geteuid().is_root() {
        for (path, command) in [(key, "export 11111111"), (cli.journal(), NOTE)] {
            chown(path, Some(4242), None).unwrap();
            expect(&run(&cli, command), 1, "belongs to another user (uid 4242)");
        }
    }
}

#[test]
fn a_plan_file_is_private_and_not_written_through_a_link() {
    let cluster = TestCluster::new();
    let file = cluster.cli.path("mine");
    cluster.write("mine", "kept");
    chmod(&file, 0o666);
    symlink(&file, cluster.cli.path("link")).unwrap();
    expect(&cluster.run("plan eus-update --to 4.18 --out link"), 1, "it is a symbolic link");
    assert_eq!(stored(&file), "kept");
    expect(&cluster.run("plan eus-update --to 4.18 --out mine"), 0, "");
    assert_eq!(mode(&file), 0o600);
}
