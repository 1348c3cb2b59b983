use std::fmt;
use std::hash::{Hash, Hasher};
use std::iter::successors;
use std::str::FromStr;

use semver::Version;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A minor release such as `4.18`, with its ordering, support status and Kubernetes version.
///
/// 4.23 and 5.0 share their source, and compare equal; each is written as it was read. They are
/// separate releases all the same, so a target picks its versions with [`Self::has`].
#[derive(Clone, Copy, Debug)]
pub struct Minor {
    major: u64,
    minor: u64,
}

/// The minor release of 4.x that is also called 5.0.
const CALLED_5_0: u64 = 23;

impl Minor {
    /// The newest release whose source was read. Beyond it, every rule is a guess.
    const NEWEST_KNOWN: Self = Self::new(5, 0);

    pub const fn new(major: u64, minor: u64) -> Self {
        Self { major, minor }
    }

    pub const fn of(version: &Version) -> Self {
        Self::new(version.major, version.minor)
    }

    /// Its first version: `4.18.0`.
    pub const fn first(self) -> Version {
        Version::new(self.major, self.minor, 0)
    }

    /// Whether a version is of this very release: 4.23 has no version 5.0.3.
    pub const fn has(self, version: &Version) -> bool {
        self.major == version.major && self.minor == version.minor
    }

    /// Whether it is 4.23, with which OpenShift 4 ends.
    pub const fn is_last_of_4(self) -> bool {
        self.major == 4 && self.minor == CALLED_5_0
    }

    /// Whether a channel that is named after this release has versions of `target`.
    pub fn channel_reaches(self, target: Self) -> bool {
        self >= target && (self.major == target.major || target < Self::new(4, CALLED_5_0))
    }

    /// Refuses it as the target of a cluster that has the other one of 4.23 and 5.0.
    pub fn refuse_twin(self, present: &Version) -> Result<(), String> {
        let here = Self::of(present);
        if here == self && !self.has(present) {
            return Err(format!(
                "there is no update from {present} to {self}; use --to {here} for a patch release"
            ));
        }
        Ok(())
    }

    /// The warning for a release that is newer than any whose behaviour windlass knows.
    pub fn unknown_warning(self) -> Option<String> {
        (self > Self::NEWEST_KNOWN).then(|| {
            format!(
                "{self} is newer than {}, the newest release that this windlass knows, so what has \
                 changed since is not checked: use a newer windlass, or read the release notes",
                Self::NEWEST_KNOWN
            )
        })
    }

    /// The next minor that the cluster-version operator allows.
    #[must_use]
    pub fn next(self) -> Self {
        let Self { major, minor } = self.normalized();
        Self::new(major, minor + 1).normalized()
    }

    /// The hop count to a later minor; `None` if it is not later or its major is unknown.
    pub fn hops_to(self, later: Self) -> Option<u64> {
        let here = self.normalized();
        let there = later.normalized();
        match (here.major, there.major) {
            (4, 5) => Some(CALLED_5_0 - here.minor + there.minor),
            (from, to) if from == to => {
                there.minor.checked_sub(here.minor).filter(|hops| *hops > 0)
            }
            _ => None,
        }
    }

    /// The absolute distance in minor releases; the maximum for unknown majors.
    pub fn distance(self, other: Self) -> u64 {
        if self == other {
            0
        } else {
            self.hops_to(other).or_else(|| other.hops_to(self)).unwrap_or(u64::MAX)
        }
    }

    /// The minor releases after this one up to a later one, in order; empty if it is not later.
    pub fn path_to(self, later: Self) -> Vec<Self> {
        let hops = usize::try_from(self.hops_to(later).unwrap_or(0)).unwrap_or(usize::MAX);
        successors(Some(self.next()), |last| Some(last.next())).take(hops).collect()
    }

    /// Whether an EUS-to-EUS update ends at it: the even ones of 4.x, then 5.2, 5.5, 5.8 and so on.
    /// 4.23 has extended support too, but directly follows 4.22.
    pub fn is_eus(self) -> bool {
        let Self { major, minor } = self.normalized();
        if major <= 4 { minor.is_multiple_of(2) } else { minor % 3 == 2 }
    }

    /// The first release after this one with extended update support.
    #[must_use]
    pub fn next_eus(self) -> Self {
        let next = self.next();
        if next.is_eus() { next } else { next.next_eus() }
    }

    /// The releases that an EUS-to-EUS update to this one goes through, itself included.
    pub fn since_last_eus(self) -> Vec<Self> {
        let Self { major, minor } = self.normalized();
        let lag = self.kubelet_lag();
        let before = if major > 4 && minor < lag {
            Self::new(4, CALLED_5_0 + minor - lag)
        } else {
            Self::new(major, minor.saturating_sub(lag))
        };
        before.path_to(self)
    }

    /// The allowed kubelet skew: the number of minors since the last EUS release.
    pub fn kubelet_lag(self) -> u64 {
        let Self { major, minor } = self.normalized();
        if major <= 4 { 2 - minor % 2 } else { minor % 3 + 1 }
    }

    /// Its Kubernetes minor: 31 for 1.31.
    pub fn kubernetes(self) -> u64 {
        let Self { major, minor } = self.normalized();
        if major <= 4 { minor + 13 } else { minor + 36 }
    }

    /// The oldest kubelet minor that this control plane supports.
    pub fn oldest_kubelet(self) -> u64 {
        self.kubernetes() - self.kubelet_lag()
    }

    /// The canonical name, from which later releases are numbered.
    const fn normalized(self) -> Self {
        match self {
            Self { major: 4, minor: CALLED_5_0.. } => Self::new(5, self.minor - CALLED_5_0),
            other => other,
        }
    }

    fn key(self) -> (u64, u64) {
        let Self { major, minor } = self.normalized();
        (major, minor)
    }
}

impl PartialEq for Minor {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Minor {}

impl PartialOrd for Minor {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Minor {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.key().cmp(&other.key())
    }
}

impl Hash for Minor {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl fmt::Display for Minor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

impl FromStr for Minor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('.').map(|(major, minor)| (major.parse(), minor.parse()));
        match parts {
            Some((Ok(major), Ok(minor))) => Ok(Self { major, minor }),
            _ => Err(format!("{text:?} is not a minor release; write it as 4.18")),
        }
    }
}

impl Serialize for Minor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Minor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minor(text: &str) -> Minor {
        text.parse().unwrap()
    }

    /// upstream: `releases-after-4.22`
    #[test]
    fn releases_count_on_from_4_22_to_5_0() {
        // Release, Kubernetes minor, kubelet skew, EUS status and successors.
        let check =
            |text: &str, kubernetes: u64, lag: u64, eus: bool, next: &str, next_eus: &str| {
                let here = minor(text);
                assert_eq!(
                    (here.kubernetes(), here.kubelet_lag(), here.is_eus()),
                    (kubernetes, lag, eus),
                    "{text}"
                );
                assert_eq!(
                    (here.next().to_string(), here.next_eus().to_string()),
                    (next.to_owned(), next_eus.to_owned()),
                    "{text}"
                );
            };
        check("4.16", 29, 2, true, "4.17", "4.18");
        check("4.21", 34, 1, false, "4.22", "4.22");
        check("4.22", 35, 2, true, "5.0", "5.2");
        check("4.23", 36, 1, false, "5.1", "5.2");
        check("5.0", 36, 1, false, "5.1", "5.2");
        check("5.1", 37, 2, false, "5.2", "5.2");
        check("5.2", 38, 3, true, "5.3", "5.5");
        check("5.3", 39, 1, false, "5.4", "5.5");
        assert_eq!(minor("5.2").oldest_kubelet(), minor("4.22").kubernetes());
    }

    /// upstream: `releases-after-4.22`
    #[test]
    fn a_path_crosses_the_major_release() {
        let check = |from: &str, to: &str, expect: &[&str]| {
            let path: Vec<String> =
                minor(from).path_to(minor(to)).iter().map(Minor::to_string).collect();
            assert_eq!(path, expect, "{from} to {to}");
            assert_eq!(
                minor(from).hops_to(minor(to)),
                (!expect.is_empty()).then_some(expect.len() as u64),
                "{from} to {to}"
            );
        };
        check("4.16", "4.18", &["4.17", "4.18"]);
        check("4.22", "5.2", &["5.0", "5.1", "5.2"]);
        check("4.23", "5.1", &["5.1"]);
        check("4.23", "5.0", &[]);
        check("4.18", "4.16", &[]);
        check("5.2", "6.0", &[]);
        let since = |text: &str| {
            minor(text).since_last_eus().iter().map(Minor::to_string).collect::<Vec<_>>()
        };
        assert_eq!(since("4.18"), ["4.17", "4.18"]);
        assert_eq!(since("5.2"), ["5.0", "5.1", "5.2"]);
        assert_eq!(since("5.5"), ["5.3", "5.4", "5.5"]);
        assert!(
            minor("4.22") < minor("5.0")
                && minor("4.23") == minor("5.0")
                && minor("4.23") < minor("5.1")
        );
    }

    #[test]
    fn a_minor_is_journaled_as_it_was_written() {
        for text in ["4.18", "4.23", "5.0"] {
            assert_eq!(serde_json::to_string(&minor(text)).unwrap(), format!("{text:?}"));
            assert_eq!(serde_json::from_str::<Minor>(&format!("{text:?}")).unwrap(), minor(text));
        }
        assert_eq!(
            "4".parse::<Minor>().unwrap_err(),
            "\"4\" is not a minor release; write it as 4.18"
        );
    }

    /// upstream: `releases-after-4.22`
    #[test]
    fn a_target_keeps_its_major_version() {
        for (target, own, twin) in [("4.23", "4.23.1", "5.0.1"), ("5.0", "5.0.1", "4.23.1")] {
            let [own, twin] = [own, twin].map(|it| it.parse::<Version>().unwrap());
            let target = minor(target);
            assert!(target.has(&own) && !target.has(&twin));
            assert!(target.refuse_twin(&own).is_ok() && target.refuse_twin(&twin).is_err());
        }
        for (channel, target, expected) in [
            ("5.0", "4.23", false),
            ("5.2", "4.23", false),
            ("4.23", "5.0", false),
            ("4.22", "4.23", false),
            ("4.23", "4.23", true),
            ("5.0", "4.22", true),
            ("5.2", "5.0", true),
        ] {
            let reaches = minor(channel).channel_reaches(minor(target));
            assert_eq!(reaches, expected, "{target} in channel {channel}");
        }
    }
}
