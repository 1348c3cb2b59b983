//! The files that clients leave on a host, and GNU's commands for them.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::archive;
use crate::containers::Output;

#[derive(Debug, Default)]
pub(super) struct HostFiles {
    pub(super) files: BTreeMap<String, Vec<u8>>,
    pub(super) directories: BTreeSet<String>,
}

impl HostFiles {
    /// Runs a command; `None` if it is not simulated.
    pub(super) fn run(&mut self, words: &[&str]) -> Option<Output> {
        Some(match *words {
            ["mkdir", "-p", "-m", _, ref paths @ ..] | ["mkdir", "-p", ref paths @ ..] => {
                let paths = paths.iter().map(|path| (*path).to_owned());
                self.directories.extend(paths);
                Output::default()
            }
            ["rm", "-rf", top] => {
                let stays = |path: &String| path != top && below(top, path).is_none();
                self.files.retain(|path, _| stays(path));
                self.directories.retain(stays);
                Output::default()
            }
            ["ls", "-1", path] => self.ls(path),
            ["cat", path] => self.read("cat", path, Output::success),
            ["du", "-b", path] => {
                self.read("du", path, |file| Output::success(format!("{}\t{path}\n", file.len())))
            }
            ["sha256sum", path] => self.read("sha256sum", path, |file| {
                let sum = HEXLOWER.encode(digest(&SHA256, file).as_ref());
                Output::success(format!("{sum}  {path}\n"))
            }),
            ["tar", "-tzf", path] => self.read("tar", path, |file| {
                let refusal = |_| Output::failed(2, "gzip: stdin: not in gzip format\n");
                archive::list(file).map_or_else(refusal, Output::success)
            }),
            ["dd", ref operands @ ..] => self.dd(operands)?,
            _ => return None,
        })
    }

    fn read<'a>(
        &'a self,
        program: &str,
        path: &str,
        show: impl FnOnce(&'a [u8]) -> Output,
    ) -> Output {
        match self.files.get(path) {
            Some(file) => show(file),
            None => Output::failed(1, format!("{program}: {path}: No such file or directory\n")),
        }
    }

    fn ls(&self, directory: &str) -> Output {
        if !self.directories.contains(directory) {
            let why = format!("ls: cannot access '{directory}': No such file or directory\n");
            return Output::failed(2, why);
        }
        let paths = self.files.keys().chain(&self.directories);
        let names = paths.filter_map(|path| below(directory, path)?.split('/').next());
        let names: BTreeSet<&str> = names.collect();
        Output::success(names.into_iter().flat_map(|name| [name, "\n"]).collect::<String>())
    }

    fn dd(&self, operands: &[&str]) -> Option<Output> {
        let operand = |key: &str| operands.iter().find_map(|word| word.strip_prefix(key));
        let number = |key, default: usize| operand(key).map_or(Ok(default), str::parse).ok();
        let block = number("bs=", 512)?;
        let start = number("skip=", 0)?.saturating_mul(block);
        let length = number("count=", usize::MAX)?.saturating_mul(block);
        Some(self.read("dd", operand("if=")?, |file| {
            let rest = file.get(start..).unwrap_or_default();
            Output::success(&rest[..length.min(rest.len())])
        }))
    }
}

/// The rest of a path below a directory.
fn below<'a>(directory: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(directory)?.strip_prefix('/')
}
