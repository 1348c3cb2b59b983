//! The limit of every input. A test writes them into docs/reference/limits.md.

use crate::InputError;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// How much of one kind of input is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limit {
    /// A plural, for messages.
    pub name: &'static str,
    pub bytes: u64,
    /// Keys and values of JSON or YAML. A list or mapping with entries counts as ten. Zero for
    /// other formats.
    pub values: usize,
    pub(crate) origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Origin {
    /// A no-break space counts as a space.
    Typed,
    /// No message quotes it.
    Secret,
    /// It has no aliases, and its text may have any character.
    Generated,
}

/// What a list or mapping with entries counts as. One value takes up to 64 bytes of memory.
pub(crate) const COLLECTION: usize = 10;

/// Settings, maintenance files, calendars, probes, hooks, roles and the like.
pub const HAND_WRITTEN: Limit = limit("hand-written files", 256 * KIB, 500_000, Origin::Typed);
/// Files of tokens and passwords, and what a login plugin prints.
pub const LOGIN: Limit = limit("logins", 256 * KIB, 500_000, Origin::Secret);
/// A system's bundle has a few hundred kilobytes.
pub const CERTIFICATES: Limit = limit("certificates and keys", 4 * MIB, 0, Origin::Secret);
/// A context with its certificates has up to 25 kB, and counts as 90 values.
pub const KUBECONFIG: Limit = limit("kubeconfigs", 64 * MIB, 500_000, Origin::Secret);
pub const MANIFEST: Limit = limit("manifests", MIB, 500_000, Origin::Secret);
pub const GRAPH: Limit = limit("update graphs", 32 * MIB, 4_000_000, Origin::Generated);
/// It is read as a stream of [`CATALOG_OBJECT`]s.
pub const CATALOG: Limit = limit("catalogs", 4096 * MIB, 0, Origin::Generated);
pub const CATALOG_OBJECT: Limit = limit("catalog objects", 64 * MIB, 2_000_000, Origin::Generated);
/// The index, a manifest, or a layer with a payload. Other layers are only copied.
pub const MIRROR_FILE: Limit = limit("mirror metadata", 64 * MIB, 2_000_000, Origin::Generated);
pub const SNAPSHOT: Limit = limit("snapshots", 256 * MIB, 10_000_000, Origin::Generated);
pub const PLAN: Limit = limit("plans", 16 * MIB, 4_000_000, Origin::Generated);
/// Only where its events are kept in memory. The engine limits each line.
pub const EXPORT: Limit = limit("exports", 256 * MIB, 0, Origin::Generated);
pub const REQUEST: Limit = limit("requests", 64 * KIB, 500_000, Origin::Generated);
/// A terminal takes no longer line.
pub const ANSWER: Limit = limit("answers", 4 * KIB, 0, Origin::Typed);

pub const ALL: [Limit; 14] = [
    HAND_WRITTEN,
    LOGIN,
    CERTIFICATES,
    KUBECONFIG,
    MANIFEST,
    GRAPH,
    CATALOG,
    CATALOG_OBJECT,
    MIRROR_FILE,
    SNAPSHOT,
    PLAN,
    EXPORT,
    REQUEST,
    ANSWER,
];

/// One text in JSON or YAML. A parser holds it up to three times.
pub const STRING_BYTES: u64 = 16 * MIB;
/// In a directory of manifests, kubeconfigs or maintenance files.
pub const DIRECTORY_FILES: usize = 2000;
pub const HOOKS: usize = 50;
/// More would be unmanageable.
pub const CALENDAR_SLOTS: usize = 30;
/// In a day, of all slots together. A search goes through two years of them.
pub const CALENDAR_OPENINGS: usize = 100;
/// Single windows, and blackouts: one per day for two years, with a margin.
pub const CALENDAR_DATES: usize = 1000;
/// A channel has a few hundred. A search for a path may read all edges for each.
pub const GRAPH_RELEASES: usize = 2000;
/// The names and edges that stay in memory.
pub const CATALOG_KEPT_BYTES: u64 = 128 * MIB;
pub const MIRROR_RELEASES: usize = 32;
/// Both in the file and generated from it.
pub const SNAPSHOT_OBJECTS: usize = 500_000;

const fn limit(name: &'static str, bytes: u64, values: usize, origin: Origin) -> Limit {
    Limit { name, bytes, values, origin }
}

/// A limit in bytes, in its largest whole unit: `256 KiB`.
pub fn size_text(bytes: u64) -> String {
    match bytes.trailing_zeros() {
        30.. => format!("{} GiB", bytes >> 30),
        20.. => format!("{} MiB", bytes >> 20),
        10.. => format!("{} KiB", bytes >> 10),
        _ => format!("{bytes} bytes"),
    }
}

/// A limit on a number: `500,000`.
pub fn count_text(count: usize) -> String {
    match count / 1000 {
        0 => count.to_string(),
        thousands => format!("{},{:03}", count_text(thousands), count % 1000),
    }
}

impl Limit {
    /// The refusal of more than `amount`: `2,000 releases`.
    pub fn exceeded(self, amount: &str) -> InputError {
        InputError::new(
            format!("it has more than {amount}, the limit for {}", self.name),
            "check that this is the file you meant",
        )
    }

    pub fn too_large(self) -> InputError {
        self.exceeded(&size_text(self.bytes))
    }

    pub(crate) fn too_many_values(self) -> InputError {
        self.exceeded(&format!("{} values", count_text(self.values)))
    }

    pub(crate) fn check_string(self, bytes: usize) -> Result<(), InputError> {
        if bytes as u64 > STRING_BYTES {
            return Err(self.exceeded(&format!("{} in one value", size_text(STRING_BYTES))));
        }
        Ok(())
    }

    /// Whether the text is long enough to be worth counting.
    pub(crate) fn may_have_too_many_values(self, text: &str) -> bool {
        text.len() > self.values / COLLECTION
    }
}
