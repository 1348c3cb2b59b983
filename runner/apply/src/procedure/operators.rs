//! `--operators` and its files.

use std::collections::BTreeMap;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use windlass_activities::operators::{Catalog, OperatorSettings, Rules};
use windlass_activities::release::Minor;
use windlass_input::limits::CATALOG;
use windlass_runner::Failure;

use crate::text_file;

/// The catalogs read so far, by argument. Every cluster of a fleet names the same large files.
static CATALOGS: Mutex<BTreeMap<String, Catalog>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum OperatorMode {
    Ask,
    Update,
}

#[derive(clap::Args, Clone, Debug, Default)]
pub struct OperatorArgs {
    /// Who updates OLM's operators: you, when the run asks, or the run itself [default: ask]
    #[arg(long, value_name = "ask|update", hide_possible_values = true)]
    pub(super) operators: Option<OperatorMode>,
    /// A later release's catalog from `opm render`, for the forecast: index-v4.17.json, or
    /// [CATALOG@][RELEASE=]FILE; may be repeated
    #[arg(long, value_name = "FILE", num_args = 1..)]
    pub(super) catalog: Vec<String>,
    /// Channels, versions and checks of operators, and images of catalogs: a YAML file
    #[arg(long, value_name = "FILE")]
    pub(super) operator_rules: Option<PathBuf>,
}

impl OperatorArgs {
    /// Lets the run update the operators, unless the user has said who does.
    pub fn update_by_default(&mut self) {
        self.operators.get_or_insert(OperatorMode::Update);
    }

    /// `None` if no option was given.
    pub(super) fn settings(&self) -> Result<Option<OperatorSettings>, Failure> {
        let rules = self.operator_rules.as_deref().map(read_rules).transpose()?;
        let catalogs = self.catalog.iter().map(|typed| read_catalog(typed));
        let catalogs: Vec<Catalog> = catalogs.collect::<Result<_, _>>()?;
        let is_given = self.operators.is_some() || rules.is_some() || !catalogs.is_empty();
        Ok(is_given.then(|| OperatorSettings {
            update: self.operators == Some(OperatorMode::Update),
            rules: rules.unwrap_or_default(),
            catalogs,
        }))
    }
}

fn read_rules(path: &Path) -> Result<Rules, Failure> {
    let text = text_file::read(path, "the operators' rules")?;
    let rules = Rules::from_yaml(&text).map_err(|cause| text_file::wrong(path, &cause))?;
    // A truncated file would lose each `leave`.
    if rules.is_empty() {
        return Err(Failure::usage(
            format!("{}: there are no rules in it", path.display()),
            "add one, or leave --operator-rules out",
        ));
    }
    Ok(rules)
}

fn read_catalog(typed: &str) -> Result<Catalog, Failure> {
    let mut known = CATALOGS.lock();
    if let Some(catalog) = known.get(typed) {
        return Ok(catalog.clone());
    }
    let (name, release, path) = parts(typed);
    let file = CATALOG.open(path).map_err(|e| Failure::io("reading the catalog in", path, &e))?;
    let release = release.or_else(|| release_in(path)).ok_or_else(|| {
        Failure::usage(
            format!("the name of {} does not say which release it is for", path.display()),
            format!("put the release before it, as in: --catalog 4.17={}", path.display()),
        )
    })?;
    let shown = path.file_name().unwrap_or_default().display().to_string();
    let mut catalog = Catalog::read(shown, release, BufReader::new(file))
        .map_err(|cause| text_file::wrong(path, &cause))?;
    catalog.name = name.map(str::to_owned);
    known.insert(typed.to_owned(), catalog.clone());
    Ok(catalog)
}

/// `[CATALOG@][RELEASE=]FILE`. A file may have these signs in its name.
fn parts(typed: &str) -> (Option<&str>, Option<Minor>, &Path) {
    let named = typed.split_once('@');
    let named = named.filter(|(name, _)| !name.contains('=') && !Path::new(typed).exists());
    let (name, rest) = named.map_or((None, typed), |(name, rest)| (Some(name), rest));
    let release = rest.split_once('=');
    match release.and_then(|(release, path)| Some((release.parse().ok()?, path))) {
        Some((release, path)) => (name, Some(release), Path::new(path)),
        None => (name, None, Path::new(rest)),
    }
}

/// The one release in the file's name, or else in its directory's.
fn release_in(path: &Path) -> Option<Minor> {
    let of_part = |part: &std::ffi::OsStr| {
        let numbers = part.to_str()?.split(|c: char| !c.is_ascii_digit() && c != '.');
        let numbers = numbers.map(|number| number.trim_matches('.'));
        let releases = numbers.filter(|it| it.starts_with("4.") || it.starts_with("5."));
        let releases: Vec<Minor> = releases.flat_map(str::parse).collect();
        (!releases.is_empty()).then_some(releases)
    };
    match path.iter().rev().take(2).find_map(of_part)?[..] {
        [only] => Some(only),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_catalog_is_for_the_release_that_its_argument_or_its_path_names() {
        let check = |typed: &str, expect: &str| {
            let (name, release, path) = parts(typed);
            let release = release.or_else(|| release_in(path));
            let release = release.map_or("?".to_owned(), |it| it.to_string());
            let found = format!("{} {release} {}", name.unwrap_or("?"), path.display());
            assert_eq!(found, expect);
        };
        check("index-v4.20.json", "? 4.20 index-v4.20.json");
        check("4.16/4.17/index.yaml", "? 4.17 4.16/4.17/index.yaml");
        check("4.18=index-4.17.json", "? 4.18 index-4.17.json");
        check("ns/mirror@5.0=a.json", "ns/mirror 5.0 a.json");
        check("mirror@v4.17.json", "mirror 4.17 v4.17.json");
        check("4.17=me@home/a.json", "? 4.17 me@home/a.json");
        check("4.16-to-4.18.json", "? ? 4.16-to-4.18.json");
        check("index-1.2.json", "? ? index-1.2.json");
    }
}
