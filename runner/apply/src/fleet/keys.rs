//! The keys of the file. The parser and the JSON schema both read these tables.

pub(super) struct FileKey {
    pub(super) name: &'static str,
    pub(super) value: ValueShape,
    /// Shown by editors.
    pub(super) about: &'static str,
}

#[derive(Clone, Copy)]
pub(super) enum ValueShape {
    Text,
    /// One text, or a list of them.
    Texts,
    /// Text that matches this regular expression.
    Matching(&'static str),
    /// A whole number from this one up, or a percentage.
    Count(u32),
    Duration,
    Flag,
    Workflow,
    /// The workflow's options.
    Options,
    Labels,
    Map(&'static [FileKey]),
    /// One map, or a list of them. Each has one of the keys that follow.
    Maps(&'static [FileKey], &'static [&'static str]),
}

use ValueShape::{
    Count, Duration, Flag, Labels, Map, Maps, Matching, Options, Text, Texts, Workflow,
};

const fn key(name: &'static str, value: ValueShape, about: &'static str) -> FileKey {
    FileKey { name, value, about }
}

const PLAIN_NAME: ValueShape = Matching("^[A-Za-z0-9._-]{1,63}$");

pub(super) const FILE: [FileKey; 10] = [
    key(
        "name",
        Matching("^.{1,100}$"),
        "Identifies this maintenance and its open run [default: the workflow]",
    ),
    key("reason", Text, "Why, for the record, such as a ticket"),
    key("workflow", Workflow, "What to do"),
    key("options", Options, "The workflow's options, without the dashes"),
    key("approve", Texts, "Gates that are approved in advance; * stands for any text"),
    key(
        "clusters",
        Maps(&SOURCE, &["contexts", "folder", "acm", "hive", "clusterApi"]),
        "Where the clusters come from [default: the current context]",
    ),
    key("exclude", Texts, "Names of clusters to leave out"),
    key("overrides", Maps(&OVERRIDE, &["options"]), "Options for some of the clusters"),
    key("waves", Maps(&WAVE, &["name"]), "The order of the clusters; those in no wave go last"),
    key("strategy", Map(&STRATEGY), "How many clusters go at once, and how many may fail"),
];

/// The keys of [`FILE`] that need `clusters`.
pub(super) const OF_A_FLEET: [&str; 4] = ["exclude", "overrides", "waves", "strategy"];

const CLUSTERS: FileKey = key("clusters", Texts, "Chooses clusters by name; * stands for any text");

const SELECTOR: FileKey = key("selector", Text, "Chooses clusters by label, as for kubectl get -l");

pub(super) const SOURCE: [FileKey; 11] = [
    key("labels", Labels, "Labels for these clusters"),
    key("prefix", PLAIN_NAME, "A prefix for their names"),
    key("kubeconfig", Text, "The kubeconfig file that has the contexts"),
    SELECTOR,
    key("serviceAccount", PLAIN_NAME, "The ManagedServiceAccount that logs in, for acm"),
    key("namespace", PLAIN_NAME, "Only this namespace of the hub, for hive and clusterApi"),
    key("contexts", Texts, "Kubeconfig contexts; * stands for any text"),
    key("folder", Text, "A directory of kubeconfig files"),
    key("acm", Text, "The context of a hub with ManagedClusters; in a pod also in-cluster"),
    key("hive", Text, "The context of a hub with ClusterDeployments"),
    key("clusterApi", Text, "The context of a management cluster of Cluster API"),
];

pub(super) const OVERRIDE: [FileKey; 3] = [
    CLUSTERS,
    SELECTOR,
    key("options", Options, "They replace the same options above; blackouts add up"),
];

pub(super) const WAVE: [FileKey; 10] = [
    key("name", PLAIN_NAME, "The wave's name"),
    key("canary", Flag, "None of its clusters may fail; canary waves come first"),
    CLUSTERS,
    SELECTOR,
    key("percentage", Count(1), "At most this share of the chosen clusters, rounded up"),
    key("count", Count(1), "At most this many of them"),
    key(
        "soak",
        Duration,
        "Time from the end of its last run until all its clusters are checked again",
    ),
    key(
        "maxConcurrency",
        Count(1),
        "Its clusters at once: 5, or 10% of the wave [default: as in strategy]",
    ),
    key(
        "maxFailures",
        Count(0),
        "A limit for its own failures, which then don't count against that of strategy",
    ),
    key(
        "progressDeadline",
        Duration,
        "Time from the start of each of its runs until it counts as failed [default: as in strategy]",
    ),
];

pub(super) const STRATEGY: [FileKey; 6] = [
    key("maxConcurrency", Count(1), "Clusters at once: 5, or 10% [default: a whole wave]"),
    key("maxFailures", Count(0), "Failures that the fleet goes on after: 2, or 5% [default: 0]"),
    key(
        "minSuccessTime",
        Duration,
        "Soak time after a cluster's run; then its health is checked again",
    ),
    key(
        "progressDeadline",
        Duration,
        "Time from the start of a cluster's run until it counts as failed",
    ),
    key(
        "softFailureLimit",
        Flag,
        "Use all of maxConcurrency, even if more than allowed may then fail",
    ),
    key("approveWaves", Flag, "Ask at the gate wave-NAME before each later wave"),
];
