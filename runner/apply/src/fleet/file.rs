//! The file that describes a maintenance. docs/reference/files.md has its format.

use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;

use windlass_cluster::views::LabelQuery;
use windlass_cluster::{Connection, HubInventory};
use windlass_history::report::format;
use windlass_runner::rollout::{
    ClusterSelection, ClusterSource, HUB_WAVE, LAST_WAVE, Labels, NamePattern, SourceKind, WaveRule,
};
use windlass_runner::{Failure, PreparedRun};
use windlass_workflows::EUS_UPDATE;
use windlass_workflows::fleet::{AppliedFile, ClusterCount, RolloutStrategy, WaveStrategy};

use super::commit::FileOrigin;
use super::keys;
use super::options::{FileOption, FileProcedure, is_an_option, overlay};
use super::statement::statement;
use super::yaml::{FilePlace, YamlNode};
use crate::text_file;

/// Names become part of gates and commands.
const LONGEST_NAME: usize = 63;

const LONGEST_TITLE: usize = 100;

/// Longer times are typing mistakes.
const LONGEST_TIME: Duration = Duration::from_hours(8784);

pub struct FleetFile {
    pub name: String,
    pub procedure: FileProcedure,
    pub options: Vec<FileOption>,
    pub sources: Vec<(FilePlace, ClusterSource)>,
    pub(crate) exclude: Vec<(FilePlace, NamePattern)>,
    pub(crate) overrides: Vec<(FilePlace, ClusterSelection, Vec<FileOption>)>,
    pub waves: Vec<(FilePlace, WaveRule)>,
    pub strategy: RolloutStrategy,
    /// The gates that are approved in advance, as name patterns.
    pub approve: Vec<(FilePlace, String)>,
    pub reason: Option<String>,
    pub applied: AppliedFile,
    pub origin: FileOrigin,
}

impl FleetFile {
    /// `kubeconfig` is for the sources that name none.
    pub fn read(path: &Path, kubeconfig: Option<&Path>) -> Result<Self, Failure> {
        Self::parse(path, &text_file::read(path, "the maintenance")?, kubeconfig)
    }

    pub fn parse(path: &Path, text: &str, own: Option<&Path>) -> Result<Self, Failure> {
        let root = YamlNode::parse(path, text)?;
        refuse_misplaced(&root)?;
        let [
            name,
            reason,
            workflow,
            options,
            approve,
            clusters,
            exclude,
            overrides,
            waves,
            strategy,
        ] = root.fields(&keys::FILE)?;
        let workflow = workflow.ok_or_else(|| {
            let next = "start from an example: windlass apply --example eus-update";
            root.place.refuse("the file needs the key workflow", next)
        })?;
        let procedure = FileProcedure::read(workflow)?;
        let overrides = each(overrides, |node| {
            let [clusters, selector, options] = node.fields(&keys::OVERRIDE)?;
            if clusters.is_none() && selector.is_none() {
                return Err(needs(node, "clusters or selector"));
            }
            let options =
                procedure.options(Some(options.ok_or_else(|| needs(node, "options"))?))?;
            Ok((node.place.clone(), selection(clusters, selector)?, options))
        })?;
        let name = name.map_or_else(|| Ok(procedure.name().to_owned()), title)?;
        let mut file = Self {
            approve: each(approve, |n| Ok((n.place.clone(), n.text()?.to_owned())))?,
            reason: reason.map(YamlNode::text).transpose()?.map(str::to_owned),
            options: procedure.options(options)?,
            sources: each(clusters, |n| Ok((n.place.clone(), source(n, own)?)))?,
            exclude: each(exclude, |node| Ok((node.place.clone(), pattern(node)?)))?,
            overrides,
            waves: wave_rules(waves)?,
            strategy: strategy.map_or_else(|| Ok(RolloutStrategy::default()), rollout_strategy)?,
            procedure,
            origin: FileOrigin { path: path.to_owned(), text: text.to_owned() },
            // Last, so that only a valid file is written out.
            applied: statement(&name, &root),
            name,
        };
        file.explain_accepted_checks(reason)?;
        Ok(file)
    }

    /// As on the command line, the run's reason is also the reason for an accepted check.
    fn explain_accepted_checks(&mut self, reason: Option<&YamlNode>) -> Result<(), Failure> {
        let overrides = self.overrides.iter().flat_map(|(_, _, options)| options);
        let all = || self.options.iter().chain(overrides.clone());
        let Some(accepted) = all().find(|option| option.name == "accept-check") else {
            return Ok(());
        };
        match reason {
            Some(_) if self.options.iter().any(|option| option.name == "reason") => {}
            Some(node) => self.options.push(FileOption::reason(&node.place, node.text()?)),
            None if all().any(|option| option.name == "reason") => {}
            None => {
                let fault = "accepting a check needs a reason, for the record";
                let next = "add this line at the top: reason: why it is safe here";
                return Err(accepted.place().refuse(fault, next));
            }
        }
        Ok(())
    }

    /// Whether it leaves the cluster to the command line and the kubeconfig.
    pub fn is_for_one_cluster(&self) -> bool {
        self.sources.is_empty()
    }

    pub(crate) fn approves(&self, gate: &str) -> bool {
        self.approve.iter().any(|(_, name)| NamePattern(name.clone()).matches(gate))
    }

    /// Whether an approved gate stands for a later hop in this plan than the file may mean, and the
    /// file does not approve that one too.
    pub(crate) fn mistakes(&self, gate: &str, run: &PreparedRun) -> bool {
        // The first release is the one that the cluster has.
        let releases = run.plan.scope.releases().count();
        let is_half_way = run.plan.workflow == EUS_UPDATE && releases < 3;
        let meant = match gate.strip_suffix("hop-1") {
            Some(stem) => format!("{stem}hop-2"),
            None if gate == "operators-before" => "operators-hop-1".to_owned(),
            None => return false,
        };
        is_half_way && run.plan.gates().iter().any(|own| own == gate) && !self.approves(&meant)
    }

    /// The options of one cluster.
    pub fn options_of(&self, name: &str, labels: &Labels) -> Vec<FileOption> {
        let mut options = self.options.clone();
        for (_, selection, own) in &self.overrides {
            if selection.matches(name, labels) {
                overlay(&mut options, own);
            }
        }
        options
    }
}

/// Keys that exist, but not there.
fn refuse_misplaced(root: &YamlNode) -> Result<(), Failure> {
    let entries = root.entries()?;
    let has = |key: &str| entries.iter().any(|entry| entry.key == key);
    let is_known = |key: &str| keys::FILE.iter().any(|known| known.name == key);
    // `cluster` is an option, but more often a mistyped `clusters`.
    let is_option = |key: &str| !is_known(key) && key != "cluster" && is_an_option(key);
    if let Some(YamlNode { key, place, .. }) = entries.iter().find(|one| is_option(&one.key)) {
        let fault = format!("{key} is an option of a workflow, not a key of the file");
        return Err(place.refuse(fault, "indent it under options:"));
    }
    let of_a_fleet = |entry: &&YamlNode| keys::OF_A_FLEET.contains(&entry.key.as_str());
    match entries.iter().find(of_a_fleet) {
        // An unknown key is the better message.
        Some(entry) if !has("clusters") && entries.iter().all(|one| is_known(&one.key)) => {
            let fault = format!("{} needs clusters, and the file names none", entry.key);
            let next = match entry.key.as_str() {
                "waves" => "add clusters; for waves of nodes, use the option canary",
                _ => "add clusters, or remove it: the file is then for the current context",
            };
            Err(entry.place.refuse(fault, next))
        }
        Some(_) | None => Ok(()),
    }
}

fn needs(node: &YamlNode, key: &str) -> Failure {
    node.wrong(&format!("needs the key {key}"))
}

fn each<T>(
    list: Option<&YamlNode>,
    read: impl Fn(&YamlNode) -> Result<T, Failure>,
) -> Result<Vec<T>, Failure> {
    let items = list.map_or(Ok(&[][..]), YamlNode::items)?;
    items.iter().map(read).collect()
}

fn text(node: Option<&YamlNode>) -> Result<Option<String>, Failure> {
    node.map(|node| node.text().map(str::to_owned)).transpose()
}

fn flag(node: Option<&YamlNode>) -> Result<bool, Failure> {
    node.map_or(Ok(false), YamlNode::flag)
}

fn pattern(node: &YamlNode) -> Result<NamePattern, Failure> {
    Ok(NamePattern(node.text()?.to_owned()))
}

fn title(node: &YamlNode) -> Result<String, Failure> {
    node.parsed("Q1 patch night", |text| {
        if text.chars().count() > LONGEST_TITLE || text.contains(char::is_control) {
            return Err(format!("the name must be one line of at most {LONGEST_TITLE} characters"));
        }
        Ok(text.to_owned())
    })
}

fn plain_name(node: &YamlNode) -> Result<String, Failure> {
    node.parsed("europe-1", |text| {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if text.len() <= LONGEST_NAME && text.chars().all(is_plain) {
            return Ok(text.to_owned());
        }
        Err(format!(
            "{text:?} is not a name of at most {LONGEST_NAME} letters, digits, dots and dashes"
        ))
    })
}

fn label_selector(node: Option<&YamlNode>) -> Result<Option<LabelQuery>, Failure> {
    let parse = |node: &YamlNode| node.parsed("env=prod,region in (eu,us)", str::parse);
    node.map(parse).transpose()
}

fn selection(
    clusters: Option<&YamlNode>,
    selector: Option<&YamlNode>,
) -> Result<ClusterSelection, Failure> {
    Ok(ClusterSelection { names: each(clusters, pattern)?, selector: label_selector(selector)? })
}

/// The keys that name a kind of source, each with the further keys that apply to it.
const SOURCE_KINDS: [(&str, &[&str]); 5] = [
    ("contexts", &["kubeconfig"]),
    ("folder", &[]),
    ("acm", &["kubeconfig", "selector", "serviceAccount"]),
    ("hive", &["kubeconfig", "selector", "namespace"]),
    ("clusterApi", &["kubeconfig", "selector", "namespace"]),
];

fn source(node: &YamlNode, own: Option<&Path>) -> Result<ClusterSource, Failure> {
    if let Ok(name) = node.text() {
        let next = format!("for a context, write: - contexts: [{name}]");
        return Err(node.place.refuse("clusters takes sources, not bare names", next));
    }
    let [labels, prefix, kubeconfig, selector, account, namespace, kinds @ ..] =
        node.fields(&keys::SOURCE)?;
    let mut named = kinds.into_iter().zip(SOURCE_KINDS).filter_map(|(n, k)| Some((n?, k.1)));
    let (Some((main, keys)), None) = (named.next(), named.next()) else {
        return Err(node.wrong("needs one of contexts, folder, acm, hive, clusterApi in each item"));
    };
    let mut given = [kubeconfig, selector, account, namespace].into_iter().flatten();
    if let Some(other) = given.find(|one| !keys.contains(&one.key.as_str())) {
        return Err(other.wrong(&format!("does not apply to {}", main.key)));
    }
    let kubeconfig = text(kubeconfig)?.map(|path| node.place.beside(&path));
    let kubeconfig = kubeconfig.or(own.map(Path::to_owned));
    let hub = |inventory| {
        Ok::<_, Failure>(SourceKind::Hub {
            hub: Connection { kubeconfig: kubeconfig.clone(), context: text(Some(main))? },
            inventory,
            namespace: namespace.map(plain_name).transpose()?,
            selector: label_selector(selector)?,
        })
    };
    let kind = match main.key.as_str() {
        "contexts" => SourceKind::Contexts {
            kubeconfig: kubeconfig.clone(),
            names: each(Some(main), pattern)?,
        },
        "folder" => SourceKind::Folder(node.place.beside(main.text()?)),
        "acm" => hub(HubInventory::Acm {
            account: plain_name(account.ok_or_else(|| needs(main, "serviceAccount"))?)?,
        })?,
        "hive" => hub(HubInventory::Hive)?,
        _ => hub(HubInventory::ClusterApi)?,
    };
    let labels = labels.map_or(Ok(&[][..]), YamlNode::entries)?.iter();
    let labels = labels.map(|label| Ok((label.key.clone(), label.text()?.to_owned())));
    Ok(ClusterSource {
        kind,
        labels: labels.collect::<Result<_, Failure>>()?,
        prefix: prefix.map(plain_name).transpose()?.unwrap_or_default(),
    })
}

fn wave_rules(list: Option<&YamlNode>) -> Result<Vec<(FilePlace, WaveRule)>, Failure> {
    let waves = each(list, |node| {
        let [
            name,
            canary,
            clusters,
            selector,
            percentage,
            count,
            soak,
            concurrency,
            failures,
            deadline,
        ] = node.fields(&keys::WAVE)?;
        let number = |node: &YamlNode| {
            let wrong = |text: &str| format!("{text:?} is not a number from 1 up");
            node.parsed("3", |text| text.parse().map(NonZeroUsize::get).map_err(|_| wrong(text)))
        };
        let share = |node: &YamlNode| node.parsed("25%", |text| percent(text, 1));
        let rule = WaveRule {
            name: plain_name(name.ok_or_else(|| needs(node, "name in each item"))?)?,
            canary: flag(canary)?,
            selection: selection(clusters, selector)?,
            percentage: percentage.map(share).transpose()?,
            at_most: count.map(number).transpose()?,
            strategy: WaveStrategy {
                soak_seconds: time(soak)?,
                max_concurrency: clusters_from(1, concurrency)?,
                max_failures: clusters_from(0, failures)?,
                progress_deadline_seconds: time(deadline)?,
            },
        };
        if let Some(failures) = failures.filter(|_| rule.canary) {
            let fault = "no cluster of a canary wave may fail, so it takes no maxFailures";
            return Err(failures.place.refuse(fault, "remove maxFailures or canary"));
        }
        if let Some(deadline) =
            deadline.filter(|_| rule.strategy.progress_deadline_seconds.is_none())
        {
            let next = "give it a time, or set progressDeadline only in the waves that need one";
            return Err(deadline.place.refuse("a wave can't switch progressDeadline off", next));
        }
        Ok((node.place.clone(), rule))
    })?;
    for (index, (place, rule)) in waves.iter().enumerate() {
        let name = &rule.name;
        let earlier = || waves[..index].iter().map(|(_, earlier)| earlier);
        let takes_all = rule.selection == ClusterSelection::default()
            && rule.percentage.is_none()
            && rule.at_most.is_none();
        let stem = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        let is_reserved = stem == HUB_WAVE || (name == LAST_WAVE && !takes_all);
        if is_reserved || earlier().any(|earlier| earlier.name == *name) {
            return Err(place.refuse(format!("the wave name {name} is taken"), "rename the wave"));
        }
        if rule.canary && earlier().any(|earlier| !earlier.canary) {
            let fault = format!("the canary wave {name} follows another wave");
            return Err(place.refuse(fault, "put the canary waves first"));
        }
        if takes_all && index + 1 < waves.len() {
            let fault = format!("wave {name} leaves no cluster for the waves after it");
            return Err(
                place.refuse(fault, "give it clusters, a selector, a percentage or a count")
            );
        }
    }
    Ok(waves)
}

fn rollout_strategy(node: &YamlNode) -> Result<RolloutStrategy, Failure> {
    let [concurrency, failures, soak, deadline, soft, approve] = node.fields(&keys::STRATEGY)?;
    Ok(RolloutStrategy {
        max_concurrency: clusters_from(1, concurrency)?,
        max_failures: clusters_from(0, failures)?.unwrap_or_default(),
        min_success_seconds: time(soak)?.unwrap_or_default(),
        progress_deadline_seconds: time(deadline)?,
        soft_failure_limit: flag(soft)?,
        approve_waves: flag(approve)?,
    })
}

fn clusters_from(least: u32, node: Option<&YamlNode>) -> Result<Option<ClusterCount>, Failure> {
    let parse = |node: &YamlNode| node.parsed("5", |text| cluster_count(text, least));
    node.map(parse).transpose()
}

fn time(node: Option<&YamlNode>) -> Result<Option<u64>, Failure> {
    let parse = |node: &YamlNode| node.parsed("12h", seconds);
    node.map(parse).transpose().map(Option::flatten)
}

/// Parses `5` or `10%`.
pub fn cluster_count(text: &str, least: u32) -> Result<ClusterCount, String> {
    if text.ends_with('%') {
        return percent(text, least).map(ClusterCount::Percent);
    }
    let number = text.parse().ok().filter(|number| *number >= least);
    number
        .map(ClusterCount::Number)
        .ok_or_else(|| format!("{text:?} is not a number from {least} up, or a percentage"))
}

fn percent(text: &str, least: u32) -> Result<u32, String> {
    let number = text.strip_suffix('%').unwrap_or(text).trim().parse().ok();
    number
        .filter(|number| (least..=100).contains(number))
        .ok_or_else(|| format!("{text:?} is not a whole percentage from {least} to 100"))
}

fn seconds(text: &str) -> Result<Option<u64>, String> {
    if ["none", "0", "0s", "0m", "0h"].contains(&text.to_lowercase().as_str()) {
        return Ok(None);
    }
    match format::parse_duration(text)? {
        time if time > LONGEST_TIME => Err(format!("{text} is longer than a year")),
        time => Ok(Some(time.as_secs())),
    }
}
