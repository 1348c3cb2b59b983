//! Spares the YAML parser the manifests and descriptions in a catalog's bundles. They are most of
//! its text, and say nothing about updates.

/// How `opm render` begins such a property. One that is written in another way is parsed.
const UNNEEDED: [&str; 2] = ["- type: olm.bundle.object", "- type: olm.csv.metadata"];

#[derive(Clone, Copy)]
enum LinePlace {
    Outside,
    BeforeFirstProperty,
    /// With the indentation of its dash.
    InProperty {
        dash: usize,
        is_needed: bool,
    },
}

/// Empties the lines of those properties in one document. All lines keep their numbers.
pub(crate) fn without_manifests(yaml: &str) -> String {
    let mut kept = String::new();
    let mut place = LinePlace::Outside;
    for line in yaml.split_inclusive('\n') {
        place = place.of_next(line);
        if matches!(place, LinePlace::InProperty { is_needed: false, .. }) {
            kept.push('\n');
        } else {
            kept.push_str(line);
        }
    }
    kept
}

impl LinePlace {
    /// All that belongs to an entry of a list is indented deeper than its dash.
    fn of_next(self, line: &str) -> Self {
        let indent = line.bytes().take_while(|byte| *byte == b' ').count();
        let text = line.trim_ascii();
        if text.is_empty() || text.starts_with('#') {
            return self;
        }
        match self {
            Self::InProperty { dash, .. } if indent > dash => self,
            Self::BeforeFirstProperty | Self::InProperty { .. } if text.starts_with('-') => {
                Self::InProperty { dash: indent, is_needed: !UNNEEDED.contains(&text) }
            }
            _ if indent == 0 && text == "properties:" => Self::BeforeFirstProperty,
            Self::Outside | Self::BeforeFirstProperty | Self::InProperty { .. } => Self::Outside,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines that start with `x` are emptied.
    const MARKED: &str = "\
.description: |
.  properties:
.  - type: olm.csv.metadata
.properties:
x- type: olm.csv.metadata
x  value:
x    description: |
x
x      - type: olm.package
x# a comment
x    keywords:
x    - quay
.- type: olm.maxOpenShiftVersion
.  value:
.  - type: olm.csv.metadata
x- type: olm.bundle.object
x  value: {data: e30=}
.relatedImages:
.- type: olm.bundle.object
.schema: olm.bundle
";

    #[test]
    fn only_the_unneeded_properties_are_emptied() {
        for line_end in ["\n", "\r\n"] {
            let lines: Vec<&str> = MARKED.lines().map(|line| &line[1..]).collect();
            let kept = without_manifests(&lines.join(line_end));
            let expected = MARKED.lines().map(|line| line.strip_prefix('.').unwrap_or(""));
            assert!(kept.lines().eq(expected), "{kept}");
        }
    }
}
