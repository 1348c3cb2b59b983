//! Releases.

use semver::Version;

use crate::release::Minor;

/// Parses a minor release; a full version yields its minor: `4.18`, `v4.18`, `4.18.x`, `4.18.5`.
pub fn minor(text: &str) -> Result<Minor, String> {
    let wrong = || format!("{text:?} is not a minor release, as in 4.18");
    let mut parts = unprefixed(text).split('.');
    let (Some(major), Some(minor), patch, None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(wrong());
    };
    let is_patch = patch.is_none_or(|patch| {
        ["x", "X", "z", "Z", "*"].contains(&patch) || patch.parse::<u64>().is_ok()
    });
    let minor = format!("{major}.{minor}").parse().map_err(|_| wrong())?;
    if is_patch { Ok(minor) } else { Err(wrong()) }
}

/// Reads a release: `4.16.30`, `v4.16.30`.
pub fn version(text: &str) -> Result<Version, String> {
    unprefixed(text).parse().map_err(|_| match minor(text) {
        Ok(minor) => {
            format!("{text:?} is a minor release; write the whole version, as in {minor}.3")
        }
        Err(_) => format!("{text:?} is not a release, as in 4.16.30"),
    })
}

fn unprefixed(text: &str) -> &str {
    text.trim().trim_start_matches(['v', 'V'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minor_release_has_one_meaning_in_many_spellings() {
        for text in ["4.18", "v4.18", "V4.18", " 4.18 ", "4.18.x", "4.18.z", "4.18.5"] {
            assert_eq!(minor(text).map(|minor| minor.to_string()).as_deref(), Ok("4.18"), "{text}");
        }
        for text in ["4", "", "next", "4.18.5.1", "4.18-rc.1", "4.", "418"] {
            assert_eq!(
                minor(text).unwrap_err(),
                format!("{text:?} is not a minor release, as in 4.18")
            );
        }
    }

    #[test]
    fn release_requires_a_full_version() {
        for text in ["4.16.30", "v4.16.30"] {
            assert_eq!(version(text), Ok(Version::new(4, 16, 30)), "{text}");
        }
        assert_eq!(
            version("4.17").unwrap_err(),
            "\"4.17\" is a minor release; write the whole version, as in 4.17.3"
        );
        assert_eq!(version("newest").unwrap_err(), "\"newest\" is not a release, as in 4.16.30");
    }
}
