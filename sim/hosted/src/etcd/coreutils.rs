//! The file commands in an etcd image, with GNU's messages and exit codes.

use std::{fs, io};

use data_encoding::HEXLOWER;
use windlass_sim_common::containers::Output;
use windlass_sim_common::machine_daemon::frame;

use super::disks::{ContainerFiles, MountedPath, strerror, usage};

/// Programs that change no file.
pub(super) const READERS: [&str; 9] =
    ["cat", "df", "du", "ls", "sha256sum", "sleep", "stat", "sync", "test"];

/// The most that one read from an exec stream returns.
const READ_BYTES: u64 = 32 << 10;

/// A command's single-letter options and its paths.
struct FileArguments {
    options: String,
    paths: Vec<MountedPath>,
}

impl FileArguments {
    /// `None` if an option is not among the known ones.
    fn parse(words: &[&str], known: &str, files: &ContainerFiles) -> Option<Self> {
        let end = words.iter().position(|word| *word == "--");
        let (mixed, rest) = words.split_at(end.unwrap_or(words.len()));
        let (options, paths): (Vec<&str>, Vec<&str>) =
            mixed.iter().partition(|word| word.starts_with('-'));
        let options: String = options.iter().map(|word| &word[1..]).collect();
        let paths = paths.iter().chain(rest.iter().skip(1));
        let paths = paths.map(|path| files.find(path)).collect();
        let is_known = options.chars().all(|option| known.contains(option));
        is_known.then_some(Self { options, paths })
    }

    fn has(&self, option: char) -> bool {
        self.options.contains(option)
    }

    /// Applies an action to each path, continuing after errors. `failure` is the message's start,
    /// with `{}` for the path.
    fn each(
        &self,
        code: i32,
        failure: &str,
        action: impl Fn(&MountedPath) -> io::Result<Vec<u8>>,
    ) -> Output {
        let mut output = Output::default();
        for path in &self.paths {
            match action(path) {
                Ok(bytes) => output.stdout.extend(bytes),
                Err(error) => {
                    let start = failure.replace("{}", &path.shown);
                    let line = format!("{start}: {}\n", strerror(&error));
                    output.stderr.extend(line.bytes());
                    output.code = code;
                }
            }
        }
        output
    }
}

/// Runs a command; `None` if it or one of its options is not simulated.
pub(super) fn run(words: &[&str], input: &[u8], files: &ContainerFiles) -> Option<Output> {
    let (program, words) = words.split_first()?;
    let parse = |known: &str| FileArguments::parse(words, known, files);
    Some(match *program {
        "cat" => parse("")?.each(1, "cat: {}", |path| fs::read(&path.local)),
        "sha256sum" => parse("")?.each(1, "sha256sum: {}", sha256sum),
        "dd" => dd(words, input, files)?,
        "df" => df(&parse("Pk")?),
        "du" => {
            let arguments = parse("sk").filter(|arguments| arguments.has('s'))?;
            arguments.each(1, "du: cannot access '{}'", |path| {
                Ok(format!("{}\t{}\n", usage(&path.local)? >> 10, path.shown).into())
            })
        }
        "ls" => {
            let arguments = parse("1A").filter(|arguments| arguments.paths.len() == 1)?;
            arguments.each(2, "ls: cannot access '{}'", |path| ls(path, arguments.has('A')))
        }
        "mkdir" => {
            let arguments = parse("p")?;
            arguments.each(1, "mkdir: cannot create directory '{}'", |path| {
                mkdir(path, arguments.has('p'))
            })
        }
        "mv" => mv(&parse("Tnf")?)?,
        "rm" => {
            let arguments = parse("rRf")?;
            arguments.each(1, "rm: cannot remove '{}'", |path| rm(path, &arguments))
        }
        "stat" => stat(words, files)?,
        "sync" => parse("f")?
            .each(1, "sync: error opening '{}'", |path| fs::metadata(&path.local).map(|_| vec![])),
        "test" => Output::failed(i32::from(!test(words, files)?), ""),
        "touch" => parse("")?.each(1, "touch: cannot touch '{}'", touch),
        _ => return None,
    })
}

fn sha256sum(path: &MountedPath) -> io::Result<Vec<u8>> {
    let sum = HEXLOWER.encode(&frame::checksum(&fs::read(&path.local)?));
    Ok(format!("{sum}  {}\n", path.shown).into())
}

fn operand<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    let mut words = words.iter().rev();
    words.find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

fn number(words: &[&str], name: &str) -> Option<u64> {
    operand(words, name)?.parse().ok()
}

/// The bytes that `dd` reads before it stops. Without `fullblock`, a short read counts as a block.
pub(super) fn dd_limit(words: &[&str]) -> u64 {
    let Some(count) = number(words, "count") else {
        return u64::MAX;
    };
    let block = number(words, "bs").unwrap_or(512).max(1);
    let flags = operand(words, "iflag").unwrap_or_default();
    let read = if flags.contains("fullblock") { block } else { block.min(READ_BYTES) };
    if flags.contains("count_bytes") {
        count / block * read + (count % block).min(read)
    } else {
        count.saturating_mul(read)
    }
}

fn dd(words: &[&str], input: &[u8], files: &ContainerFiles) -> Option<Output> {
    let known = ["of=", "bs=", "count=", "iflag=", "conv=fsync", "status="];
    let is_known = |word: &&str| known.iter().any(|start| word.starts_with(start));
    let target = operand(words, "of").filter(|_| words.iter().all(is_known))?;
    // Sizes with a suffix, such as `64K`, are not simulated.
    let has_suffix = |name| operand(words, name).is_some() && number(words, name).is_none();
    if has_suffix("bs") || has_suffix("count") {
        return None;
    }
    let path = files.find(target);
    let failed = |what: &str, error: io::Error| {
        Output::failed(1, format!("dd: {what} '{target}': {}\n", strerror(&error)))
    };
    if let Err(error) = path.admit(0).and_then(|()| fs::write(&path.local, b"")) {
        return Some(failed("failed to open", error));
    }
    let room = path.admit(frame::weight(input));
    if let Err(error) = room.and_then(|()| fs::write(&path.local, input)) {
        return Some(failed("error writing", error));
    }
    if operand(words, "status") == Some("none") {
        return Some(Output::default());
    }
    let bytes = input.len() as u64;
    let block = number(words, "bs").unwrap_or(512).max(1);
    let records = format!("{}+{}", bytes / block, (bytes % block).min(1));
    let report = format!("{records} records in\n{records} records out\n{bytes} bytes copied\n");
    Some(Output::failed(0, report))
}

fn df(arguments: &FileArguments) -> Output {
    let mut output = arguments.each(1, "df: {}", |path| {
        fs::metadata(&path.local)?;
        let mount = &path.mount;
        let device = mount.claim.as_ref().map_or("/dev/sda4", |_| "/dev/sdb");
        let size = mount.capacity >> 10;
        let free = mount.free()? >> 10;
        let used = size - free;
        let percent = (used * 100).div_ceil(size.max(1));
        let at = &mount.at;
        Ok(format!("{device:<14} {size:>11} {used:>9} {free:>9} {percent:>7}% {at}\n").into())
    });
    let heading = if arguments.has('P') {
        "Filesystem     1024-blocks      Used Available Capacity Mounted on\n"
    } else {
        "Filesystem       1K-blocks      Used Available     Use% Mounted on\n"
    };
    if !output.stdout.is_empty() {
        output.stdout.splice(..0, heading.bytes());
    }
    output
}

fn ls(path: &MountedPath, hidden_too: bool) -> io::Result<Vec<u8>> {
    if path.local.is_file() {
        return Ok(format!("{}\n", path.shown).into());
    }
    let entries = fs::read_dir(&path.local)?;
    let mut lines: Vec<String> = entries
        .map(|entry| Ok(format!("{}\n", entry?.file_name().display())))
        .collect::<io::Result<_>>()?;
    lines.retain(|line| hidden_too || !line.starts_with('.'));
    lines.sort_unstable();
    Ok(lines.concat().into())
}

fn mkdir(path: &MountedPath, parents: bool) -> io::Result<Vec<u8>> {
    if !path.local.exists() {
        path.admit(0)?;
    }
    fs::DirBuilder::new().recursive(parents).create(&path.local)?;
    Ok(vec![])
}

fn touch(path: &MountedPath) -> io::Result<Vec<u8>> {
    path.admit(0)?;
    if !path.local.exists() {
        fs::write(&path.local, b"")?;
    }
    Ok(vec![])
}

/// Fails unless a path may be moved or removed.
fn may_unlink(path: &MountedPath) -> io::Result<()> {
    path.admit(0)?;
    if path.local == path.mount.root {
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    Ok(())
}

fn rm(path: &MountedPath, arguments: &FileArguments) -> io::Result<Vec<u8>> {
    if !path.local.exists() && arguments.has('f') {
        return Ok(vec![]);
    }
    may_unlink(path)?;
    if path.local.is_dir() && (arguments.has('r') || arguments.has('R')) {
        fs::remove_dir_all(&path.local)?;
    } else {
        fs::remove_file(&path.local)?;
    }
    Ok(vec![])
}

fn mv(arguments: &FileArguments) -> Option<Output> {
    let [from, to] = arguments.paths.as_slice() else {
        return None;
    };
    let failed = |what: String, error: io::Error| {
        Output::failed(1, format!("mv: cannot {what}: {}\n", strerror(&error)))
    };
    let bytes = match usage(&from.local) {
        Ok(bytes) if from.mount.root != to.mount.root => bytes,
        Ok(_) => 0,
        Err(error) => return Some(failed(format!("stat '{}'", from.shown), error)),
    };
    let mut target = to.local.clone();
    if target.is_dir() && !arguments.has('T') {
        target.push(from.local.file_name()?);
    }
    // Coreutils 8 skips silently.
    if arguments.has('n') && target.exists() {
        return Some(Output::default());
    }
    let allowed = may_unlink(from).and_then(|()| to.admit(bytes));
    Some(match allowed.and_then(|()| fs::rename(&from.local, target)) {
        Ok(()) => Output::default(),
        Err(error) => failed(format!("move '{}' to '{}'", from.shown, to.shown), error),
    })
}

fn stat(words: &[&str], files: &ContainerFiles) -> Option<Output> {
    let ["-c", format, paths @ ..] = words else {
        return None;
    };
    let mut directives = format.split('%').skip(1);
    if !directives.all(|directive| directive.starts_with(['s', 'F', 'n'])) {
        return None;
    }
    let arguments = FileArguments::parse(paths, "", files)?;
    Some(arguments.each(1, "stat: cannot statx '{}'", |path| {
        let metadata = fs::metadata(&path.local)?;
        let kind = match (metadata.is_dir(), metadata.len()) {
            (true, _) => "directory",
            (false, 0) => "regular empty file",
            (false, _) => "regular file",
        };
        let line = format.replace("%s", &metadata.len().to_string());
        Ok(format!("{}\n", line.replace("%F", kind).replace("%n", &path.shown)).into())
    }))
}

fn test(words: &[&str], files: &ContainerFiles) -> Option<bool> {
    let (question, path) = match words {
        ["!", rest @ ..] => return test(rest, files).map(|answer| !answer),
        [question, path] => (*question, files.find(path)),
        _ => return None,
    };
    let local = &path.local;
    Some(match question {
        "-e" | "-r" => local.exists(),
        "-f" => local.is_file(),
        "-d" => local.is_dir(),
        "-s" => fs::metadata(local).is_ok_and(|metadata| metadata.len() > 0),
        "-w" => local.exists() && path.mount.writable,
        "-x" => local.is_dir() || (local.is_file() && path.shown.starts_with("/usr/bin/")),
        _ => return None,
    })
}
