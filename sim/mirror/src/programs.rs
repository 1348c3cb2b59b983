//! `oc image mirror` between registries, and `gpgv`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use windlass_sim_common::containers::Output;
use windlass_sim_common::outside::{OutsideProgram, OutsideWorld, ProgramExit};
use windlass_sim_common::releases::images::{ImageName, StoredImage};
use windlass_sim_common::releases::{MIRROR_RELEASES, pgp};

use crate::{Access, Registries};

const TIME_PER_IMAGE: Duration = Duration::from_secs(10);

struct Oc(Registries);
struct Gpgv;

pub(crate) fn install(registries: &Registries, outside: &OutsideWorld) {
    outside.play("oc", Arc::new(Oc(registries.clone())));
    outside.play("gpgv", Arc::new(Gpgv));
}

#[derive(Default)]
struct CommandLine<'a> {
    options: BTreeMap<&'a str, &'a str>,
    words: Vec<&'a str>,
}

impl<'a> CommandLine<'a> {
    fn read(arguments: &'a [String], switches: &[&str], valued: &[&str]) -> Result<Self, String> {
        let mut line = Self::default();
        let mut rest = arguments.iter().map(String::as_str);
        while let Some(word) = rest.next() {
            let (name, value) = word.split_once('=').unzip();
            let name = name.unwrap_or(word);
            if switches.contains(&name) {
                line.options.insert(name, value.unwrap_or("true"));
            } else if valued.contains(&name) {
                let value = value.or_else(|| rest.next()).unwrap_or_default();
                line.options.insert(name, value);
            } else if word.starts_with('-') {
                return Err(format!("the simulator does not know the option {name}"));
            } else {
                line.words.push(word);
            }
        }
        Ok(line)
    }

    fn has(&self, switch: &str) -> bool {
        self.options.get(switch) == Some(&"true")
    }
}

/// One image to copy.
struct PlannedCopy {
    image: Arc<StoredImage>,
    destination: String,
    is_forced: bool,
}

impl OutsideProgram for Oc {
    fn is_act(&self, arguments: &[String]) -> bool {
        arguments.first().is_some_and(|word| word == "image")
    }

    fn start(&self, arguments: &[String], end: ProgramExit) {
        let failed = |why: String| Output::failed(1, format!("error: {why}\n"));
        let planned = match arguments {
            [one, two] if one == "version" && two == "--client" => {
                end.get_or_init(|| Output::success("Client Version: v4.20.2\n"));
                return;
            }
            [one, two, rest @ ..] if one == "image" && two == "mirror" => self.plan(rest),
            _ => Err("the simulator plays only oc image mirror".to_owned()),
        };
        let registries = self.0.clone();
        let copy_all = async move {
            let mut written = String::new();
            for copy in planned? {
                registries.0.store.clock().sleep(TIME_PER_IMAGE).await;
                written += &copy.push(&registries)?;
            }
            Ok::<_, String>(written)
        };
        tokio::spawn(async move {
            let outcome = copy_all.await;
            end.get_or_init(|| outcome.map_or_else(failed, Output::success));
        });
    }
}

impl Oc {
    /// One image that can't be read fails them all, before any is written.
    fn plan(&self, arguments: &[String]) -> Result<Vec<PlannedCopy>, String> {
        let switches = ["--keep-manifest-list", "--force", "--insecure"];
        let valued = ["-a", "--registry-config", "--certificate-authority", "--max-per-registry"];
        let line = CommandLine::read(arguments, &switches, &valued)?;
        let plan = |mapping: &&str| {
            let (source, destination) =
                mapping.split_once('=').filter(|_| !mapping.contains("://")).ok_or_else(|| {
                    format!("the simulator copies between registries only: {mapping}")
                })?;
            let name = ImageName::parse(source);
            check_access(&self.0, name, false)?;
            let state = self.0.state();
            let repository = state.repositories.get(name.repository);
            let whole = repository.and_then(|it| {
                let found = it.find(name.reference)?;
                it.lacks(found).is_none().then_some(found)
            });
            let image = whole.ok_or_else(|| {
                format!("unable to retrieve source image {source}: manifest unknown")
            })?;
            let child = image.children.first();
            let child = child.filter(|_| !line.has("--keep-manifest-list"));
            Ok(PlannedCopy {
                image: Arc::clone(child.unwrap_or(image)),
                destination: destination.to_owned(),
                is_forced: line.has("--force"),
            })
        };
        line.words.iter().map(plan).collect()
    }
}

fn check_access(registries: &Registries, name: ImageName<'_>, writes: bool) -> Result<(), String> {
    let repository = name.repository;
    match registries.access(name.host()) {
        Access::Open => Ok(()),
        Access::ReadOnly if !writes => Ok(()),
        Access::ReadOnly | Access::Denied => {
            Err(format!("unable to reach {repository}: unauthorized: authentication required"))
        }
        Access::Unreachable => Err(format!("unable to connect to {repository}: no such host")),
    }
}

impl PlannedCopy {
    /// Returns its line of output.
    fn push(&self, registries: &Registries) -> Result<String, String> {
        let name = ImageName::parse(&self.destination);
        check_access(registries, name, true)?;
        let now = registries.0.store.clock().now();
        let mut state = registries.state();
        let repository = state.repositories.entry(name.repository.to_owned());
        let repository = repository.or_default();
        // The blobs of a manifest that is there are not sent again.
        let is_broken = |image: &Arc<StoredImage>| {
            let is_there = repository.find(image.digest()).is_some();
            is_there && image.children.is_empty() && repository.lacks(image).is_some()
        };
        if !self.is_forced && self.image.children.iter().chain([&self.image]).any(is_broken) {
            return Err(format!(
                "unable to push manifest to {}: manifest blob unknown: blob unknown to registry",
                name.repository
            ));
        }
        repository.push(name.is_tag().then(|| name.reference.into()), &self.image);
        let digest = self.image.digest();
        if name.is_tag() && name.repository == MIRROR_RELEASES {
            state.tagged.entry(digest.to_owned()).or_insert(now);
        }
        state.copied.push(self.destination.clone());
        Ok(format!("{digest} {}\n", self.destination))
    }
}

impl OutsideProgram for Gpgv {
    fn is_act(&self, _: &[String]) -> bool {
        false
    }

    fn start(&self, arguments: &[String], end: ProgramExit) {
        end.get_or_init(|| match verify(arguments) {
            Ok(()) => Output::success("gpgv: Good signature\n"),
            Err(why) => Output::failed(2, format!("gpgv: {why}\n")),
        });
    }
}

/// Reads the client's files, which are on the same machine.
fn verify(arguments: &[String]) -> Result<(), String> {
    let line = CommandLine::read(arguments, &[], &["--homedir", "--keyring", "--output"])?;
    let read = |path: Option<&&str>| {
        let path = path.ok_or("a keyring and a signature are needed")?;
        fs::read(path).map_err(|error| format!("can't open '{path}': {error}"))
    };
    if read(line.options.get("--keyring"))? != pgp::public_key() {
        return Err("Can't check signature: No public key".to_owned());
    }
    let claim = pgp::verify(&read(line.words.first())?).ok_or("BAD signature")?;
    let Some(path) = line.options.get("--output") else {
        return Ok(());
    };
    let written = File::create_new(path).and_then(|mut file| file.write_all(claim.as_bytes()));
    written.map_err(|error| format!("can't create '{path}': {error}"))
}
