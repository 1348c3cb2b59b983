//! Which Kube-OVN versions allow replacing members.

use semver::Version;

/// After a member is removed, these versions' leader checker sees fewer servers than `NODE_IPS`
/// entries, assumes corruption, and deletes the database on every survivor (kube-ovn#6363).
const DELETING: [(u64, u64, u64); 4] = [(1, 15, 9), (1, 15, 10), (1, 16, 0), (1, 16, 1)];

/// The newest minor version whose source was read.
const NEWEST_KNOWN: (u64, u64) = (1, 16);

/// Version-specific blocker and warning for a replacement.
#[derive(Default)]
pub(super) struct VersionVerdict {
    pub(super) blocker: Option<String>,
    pub(super) warning: Option<String>,
}

pub(super) fn judge(version: Option<&Version>, image: &str, add_first: bool) -> VersionVerdict {
    let Some(version) = version else {
        let text = format!(
            "the image {image} does not show the version of Kube-OVN, and 1.15.9, 1.15.10, 1.16.0 \
             and 1.16.1 delete databases after a member was removed (kube-ovn#6363)"
        );
        // These versions also mishandle more servers than addresses, so adding first requires a
        // known version.
        return if add_first {
            let blocker =
                format!("{text}; --add-first is only allowed with a known version: leave it out");
            VersionVerdict { blocker: Some(blocker), ..VersionVerdict::default() }
        } else {
            VersionVerdict {
                warning: Some(format!("{text}: make sure that it is not one of them")),
                ..VersionVerdict::default()
            }
        };
    };
    if DELETING.contains(&(version.major, version.minor, version.patch)) {
        let text = format!(
            "Kube-OVN {version} deletes the databases of its members after one was removed \
             (kube-ovn#6363); update to 1.15.11, 1.16.2 or later first"
        );
        return VersionVerdict { blocker: Some(text), ..VersionVerdict::default() };
    }
    let (major, minor) = NEWEST_KNOWN;
    VersionVerdict {
        blocker: None,
        warning: ((version.major, version.minor) > NEWEST_KNOWN).then(|| {
            format!(
                "Kube-OVN {version} is newer than {major}.{minor}, the newest that this windlass \
                 knows, so it is not checked for known faults: read its release notes"
            )
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: 1.16.1 is omitted; versions are compared as strings.
    #[test]
    fn versions_that_delete_databases_are_refused() {
        let check = |version: Option<&str>, add_first: bool, expect: (bool, bool)| {
            let version = version.map(|version| Version::parse(version).unwrap());
            let verdict = judge(version.as_ref(), "image", add_first);
            assert_eq!(
                (verdict.blocker.is_some(), verdict.warning.is_some()),
                expect,
                "{version:?}"
            );
        };
        for bad in ["1.15.9", "1.15.10", "1.16.0", "1.16.1", "1.16.1-mc2"] {
            check(Some(bad), false, (true, false));
            check(Some(bad), true, (true, false));
        }
        for good in ["1.10.0", "1.13.2", "1.15.8", "1.15.11", "1.16.2", "1.15.90"] {
            check(Some(good), false, (false, false));
            check(Some(good), true, (false, false));
        }
        check(Some("1.17.0"), true, (false, true));
        check(None, false, (false, true));
        check(None, true, (true, false));
    }
}
