//! The words of a command line: lists, paths, the line itself, and what is wrong with it.

use std::path::Path;

use windlass_cluster::shell;

/// The command line as it was typed, quoted for a shell.
pub fn typed(mut words: impl Iterator<Item = String>) -> String {
    let program = words.next().unwrap_or_default();
    let program = Path::new(&program)
        .file_name()
        .map_or_else(|| "windlass".to_owned(), |name| name.to_string_lossy().into_owned());
    shell::join(std::iter::once(program).chain(words))
}

/// clap's message without its tips, on one line.
pub fn first_paragraph(error: &clap::Error) -> String {
    let text = error.to_string();
    let lines = text.lines().take_while(|line| !line.is_empty()).map(str::trim);
    lines.collect::<Vec<_>>().join(" ").trim_start_matches("error: ").to_owned()
}

/// A run may be resumed from another directory.
pub(super) fn absolute(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// An option that may be repeated, or given a list: `a, b`.
pub(super) fn listed(texts: &[String]) -> Vec<String> {
    let parts = texts.iter().flat_map(|text| text.split(','));
    parts.map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_is_quoted_for_the_shell() {
        let words = [
            "/usr/bin/windlass",
            "start",
            "--to",
            "4.18",
            "--canary",
            "canary=10%",
            "--reason",
            "it's fine",
            "",
        ];
        let shown = typed(words.into_iter().map(str::to_owned));
        assert_eq!(
            shown,
            r"windlass start --to 4.18 --canary canary=10% --reason 'it'\''s fine' ''"
        );
    }
}
