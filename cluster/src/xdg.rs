//! The user's XDG base directories.

use std::env;
use std::path::PathBuf;

/// `$XDG_CONFIG_HOME`, or `~/.config`.
pub fn config_home() -> Option<PathBuf> {
    base_directory(env::var_os("XDG_CONFIG_HOME").map(PathBuf::from), env::home_dir(), ".config")
}

/// `$XDG_STATE_HOME`, or `~/.local/state`.
pub fn state_home() -> Option<PathBuf> {
    base_directory(
        env::var_os("XDG_STATE_HOME").map(PathBuf::from),
        env::home_dir(),
        ".local/state",
    )
}

/// A relative path is ignored, because its meaning would depend on the working directory.
fn base_directory(
    chosen: Option<PathBuf>,
    home: Option<PathBuf>,
    below_home: &str,
) -> Option<PathBuf> {
    chosen.into_iter().chain(home.map(|home| home.join(below_home))).find(|path| path.is_absolute())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_overrides_the_home_directory_and_relative_paths_are_ignored() {
        let path = |text: Option<&str>| text.map(PathBuf::from);
        for (chosen, home, expected) in [
            (Some("/etc/ana"), Some("/home/ana"), Some("/etc/ana")),
            (None, Some("/home/ana"), Some("/home/ana/.config")),
            (Some(""), Some("/home/ana"), Some("/home/ana/.config")),
            (Some("relative"), Some("/home/ana"), Some("/home/ana/.config")),
            (None, Some("relative"), None),
            (None, None, None),
        ] {
            assert_eq!(base_directory(path(chosen), path(home), ".config"), path(expected));
        }
    }
}
