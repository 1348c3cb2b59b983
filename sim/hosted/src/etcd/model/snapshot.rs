//! The `snapshot` commands.

use std::{fs, io};

use serde_json::json;
use windlass_sim_common::containers::Output;
use windlass_sim_common::machine_daemon::frame;
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::database::KeyDatabase;
use super::disk::MemberDisk;
use crate::etcd::backend::DATABASE_FILE;
use crate::etcd::command::{BAD_ARGUMENTS, EtcdCommand, tool_error};
use crate::etcd::disks::{MountedPath, strerror, write_file};
use crate::etcd::objects::{DEFAULT_PEER_URL, TOKEN, parse_peers};

/// The exit code of a failed `snapshot save`.
pub(super) const INTERRUPTED: i32 = 5;

/// A file error as Go words it.
fn path_error(operation: &str, path: &str, error: &io::Error) -> String {
    format!("{operation} {path}: {}", strerror(error).to_lowercase())
}

pub(super) fn save(database: &KeyDatabase, path: &MountedPath, version: EtcdVersion) -> Output {
    let mut file = database.encode();
    file.extend(frame::checksum(&file));
    let room = path.admit(frame::weight(&file));
    if let Err(error) = room.and_then(|()| fs::write(&path.local, file)) {
        let part = format!("{}.part", path.shown);
        let why = if error.kind() == io::ErrorKind::StorageFull {
            path_error("write", &part, &error)
        } else {
            format!("could not open {part} ({})", path_error("open", &part, &error))
        };
        return tool_error(INTERRUPTED, why);
    }
    let server = if version >= EtcdVersion::V3_6 { "Server version 3.6.0\n" } else { "" };
    Output::success(format!("Snapshot saved at {}\n{server}", path.shown))
}

pub(super) fn status(command: &EtcdCommand, path: &MountedPath) -> Result<Output, Output> {
    let file = fs::read(&path.local)
        .map_err(|error| tool_error(1, path_error("stat", &path.shown, &error)))?;
    let database = KeyDatabase::decode(&file).ok_or_else(|| tool_error(1, "invalid database"))?;
    let revision = database.revision;
    let hash = database.hash(revision);
    let keys = database.entries();
    let size = database.size();
    if command.flag("write-out") != Some("json") {
        let line = format!("{hash:x}, {revision}, {keys}, {} kB\n", size / 1000);
        return Ok(Output::success(line));
    }
    let mut status =
        json!({ "hash": hash, "revision": revision, "totalKey": keys, "totalSize": size });
    if command.version >= EtcdVersion::V3_6 {
        status["version"] = json!("3.6.0");
    }
    Ok(Output::success(format!("{status}\n")))
}

/// The member that the flags describe.
fn founder(command: &EtcdCommand) -> Result<MemberDisk, String> {
    let name = command.flag("name").unwrap_or("default");
    let url = command.flag("initial-advertise-peer-urls");
    let url = url.unwrap_or(DEFAULT_PEER_URL);
    let default = format!("default={DEFAULT_PEER_URL}");
    let peers = parse_peers(command.flag("initial-cluster").unwrap_or(&default));
    let (_, listed) = peers.iter().find(|peer| peer.0 == name).ok_or_else(|| {
        format!("couldn't find local name {name:?} in the initial cluster configuration")
    })?;
    if listed != url {
        return Err(format!(
            "--initial-cluster has {name}={listed} but missing from \
             --initial-advertise-peer-urls={url}"
        ));
    }
    let token = command.flag("initial-cluster-token").unwrap_or(TOKEN);
    Ok(MemberDisk::found(url, &peers, token))
}

/// Copies the database and then verifies it, so a bad snapshot leaves its copy behind.
fn copy(
    command: &EtcdCommand,
    from: &MountedPath,
    to: &MountedPath,
) -> Result<KeyDatabase, String> {
    let occupied = fs::read_dir(&to.local).map(|mut entries| entries.next().is_some());
    if command.version == EtcdVersion::V3_4 && to.local.exists() {
        return Err(format!("data-dir {:?} exists", to.shown));
    }
    if occupied.unwrap_or_else(|_| to.local.exists()) {
        let shown = &to.shown;
        return Err(format!("data-dir {shown:?} not empty or could not be read"));
    }
    let file = fs::read(&from.local).map_err(|error| path_error("open", &from.shown, &error))?;
    let (bytes, checksum) = frame::split_checksum(&file);
    let target = to.local.join(DATABASE_FILE);
    let write = || {
        to.admit(0)?;
        write_file(&target, b"")?;
        to.admit(frame::weight(bytes))?;
        write_file(&target, bytes)
    };
    let shown = format!("{}/{DATABASE_FILE}", to.shown);
    write().map_err(|error| path_error("write", &shown, &error))?;
    if !command.is_set("skip-hash-check") {
        let expected = checksum.ok_or("snapshot missing hash but --skip-hash-check=false")?;
        let actual = frame::checksum(bytes);
        if expected != actual {
            let [expected, actual] =
                [expected, &actual].map(|sum| format!("{sum:?}").replace(',', ""));
            return Err(format!("expected sha256 {expected}, got {actual}"));
        }
    }
    KeyDatabase::decode(bytes).ok_or_else(|| "failed to open database: invalid database".to_owned())
}

pub(super) fn restore(
    command: &EtcdCommand,
    from: &MountedPath,
    to: &MountedPath,
) -> Result<Output, Output> {
    let bump = command.number("bump-revision")?;
    if (bump > 0) != command.is_set("mark-compacted") {
        let why = "--mark-compacted required if --revision-bump > 0";
        return Err(tool_error(BAD_ARGUMENTS, why));
    }
    let mut disk = founder(command).map_err(|why| tool_error(1, why))?;
    disk.database = copy(command, from, to).map_err(|why| tool_error(1, why))?;
    if bump > 0 {
        disk.database.bump_and_compact(bump);
    }
    disk.save(&to.local).map_err(|error| tool_error(1, error))?;
    Ok(Output::default())
}
