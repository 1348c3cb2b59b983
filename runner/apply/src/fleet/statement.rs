//! What a file says, apart from its comments, layout and order of keys.

use windlass_engine::secrets::scrub;
use windlass_workflows::fleet::AppliedFile;

use super::yaml::YamlNode;
use crate::text_file;

/// The options that name a file of further options. A change of that file is a change of this one.
const INCLUDES: [&str; 5] = ["canary", "hooks", "operator-rules", "probes", "windows"];

/// Keys that change nothing in a run.
const REMARKS: [&str; 2] = ["name", "reason"];

pub(super) fn statement(name: &str, root: &YamlNode) -> AppliedFile {
    let mut lines = Vec::new();
    for entry in sorted(root.entries().unwrap_or_default()) {
        match entry.key.as_str() {
            key if REMARKS.contains(&key) => {}
            key => collect(key, entry, &mut lines),
        }
    }
    lines.sort_by(|a, b| a.split([':', '.', '[']).next().cmp(&b.split([':', '.', '[']).next()));
    AppliedFile { name: name.to_owned(), lines }
}

fn sorted(entries: &[YamlNode]) -> Vec<&YamlNode> {
    let mut sorted: Vec<&YamlNode> = entries.iter().collect();
    sorted.sort_by_key(|entry| entry.key.trim_start_matches("--"));
    sorted
}

fn collect(path: &str, node: &YamlNode, lines: &mut Vec<String>) {
    if let Ok(text) = node.text() {
        // `True` is `true`.
        let flag = node.flag().ok().map(|_| text.to_lowercase());
        let value = flag.as_deref().unwrap_or(text);
        lines.push(scrub(&format!("{path}: {value}")).into_owned());
        let is_include = INCLUDES.contains(&node.key.trim_start_matches("--"));
        if is_include && path.contains("options.") {
            include(path, node, text, lines);
        }
    } else if let Ok(entries) = node.entries() {
        for entry in sorted(entries) {
            let key = entry.key.trim_start_matches("--");
            collect(&format!("{path}.{key}"), entry, lines);
        }
    } else {
        for (index, item) in node.items().unwrap_or_default().iter().enumerate() {
            if item.text().is_ok() {
                collect(path, item, lines);
            } else {
                collect(&format!("{path}[{}]", index + 1), item, lines);
            }
        }
    }
}

/// A file that can't be read or parsed is refused when the options are.
fn include(path: &str, node: &YamlNode, name: &str, lines: &mut Vec<String>) {
    let file = node.place.beside(name);
    let Ok(text) = text_file::read(&file, path) else {
        return;
    };
    let mut content = Vec::new();
    match YamlNode::parse(&file, &text) {
        Ok(root) => collect("", &root, &mut content),
        Err(_) => content.extend(text.lines().map(str::to_owned)),
    }
    let digest = blake3::hash(content.join("\n").as_bytes()).to_hex();
    lines.push(format!("{path}: {name} has the content {}", &digest[..16]));
}
