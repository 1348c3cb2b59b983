//! Lenient matching and natural sorting of node names.

use windlass_input::spelling::close_to;

/// Maximum names listed; the rest are counted.
const MAX_LISTED: usize = 8;

/// Finds a node case-insensitively, with or without its domain if the match is unique. The error
/// reads on from the name and lists the nodes.
pub fn find_node<'a>(
    typed: &str,
    nodes: impl IntoIterator<Item = &'a str>,
) -> Result<&'a str, String> {
    let mut nodes: Vec<&str> = nodes.into_iter().collect();
    let host = |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
    let is_short = |name: &str| !name.contains('.');
    let fits: [&dyn Fn(&str) -> bool; 3] = [
        &|name| name == typed,
        &|name| name.eq_ignore_ascii_case(typed),
        // Two names with different domains are two nodes.
        &|name| (is_short(name) || is_short(typed)) && host(name) == host(typed),
    ];
    for fits in fits {
        let fitting: Vec<&str> = nodes.iter().copied().filter(|name| fits(name)).collect();
        match fitting.as_slice() {
            [] => {}
            [node] => return Ok(node),
            several => return Err(format!("could be {}", several.join(" or "))),
        }
    }
    // A different number is a different node, not a typo.
    let stem = |name: &str| name.trim_end_matches(|c: char| c.is_ascii_digit()).to_lowercase();
    let close = close_to(typed, nodes.iter().copied().filter(|name| stem(name) != stem(typed)));
    if !close.is_empty() {
        return Err(format!("does not exist; did you mean {}?", close.join(" or ")));
    }
    in_natural_order(&mut nodes);
    match nodes.as_slice() {
        [] => Err("does not exist".to_owned()),
        [first, .., last] if nodes.len() > MAX_LISTED => {
            Err(format!("does not exist; there are {} nodes, {first} to {last}", nodes.len()))
        }
        few => Err(format!("does not exist; there are {}", few.join(", "))),
    }
}

/// Sorts naturally: `worker-9` before `worker-10`.
pub fn in_natural_order<T: AsRef<str>>(names: &mut [T]) {
    names.sort_by_cached_key(|name| natural_key(name.as_ref()));
}

/// Splits a name into text and number pairs.
fn natural_key(name: &str) -> Vec<(String, u64)> {
    let mut rest = name;
    std::iter::from_fn(|| {
        let text = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        let number =
            rest[text..].find(|c: char| !c.is_ascii_digit()).map_or(rest.len(), |end| text + end);
        let part = (!rest.is_empty())
            .then(|| (rest[..text].to_owned(), rest[text..number].parse().unwrap_or(0)));
        rest = &rest[number..];
        part
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_lookup_ignores_case_and_domain() {
        let plain = ["worker-1", "worker-2", "worker-10"];
        let domains =
            ["worker-1.a.example.com", "worker-1.b.example.com", "worker-2.a.example.com"];
        let check = |typed: &str, nodes: &[&'static str], expect: Result<&str, &str>| {
            let found = find_node(typed, nodes.iter().copied());
            assert_eq!(found.as_ref().map(|node| *node).map_err(String::as_str), expect, "{typed}");
        };
        check("worker-1", &plain, Ok("worker-1"));
        check("WORKER-2", &plain, Ok("worker-2"));
        check("worker-2.example.com", &plain, Ok("worker-2"));
        check("Worker-2", &domains, Ok("worker-2.a.example.com"));
        check(
            "worker-1",
            &domains,
            Err("could be worker-1.a.example.com or worker-1.b.example.com"),
        );
        check(
            "worker-2.b.example.com",
            &domains,
            Err(
                "does not exist; did you mean worker-1.b.example.com or worker-2.a.example.com or \
                 worker-1.a.example.com?",
            ),
        );
        check("worker-3", &plain, Err("does not exist; there are worker-1, worker-2, worker-10"));
        check("wroker-1", &plain, Err("does not exist; did you mean worker-1?"));
        check("infra", &plain, Err("does not exist; there are worker-1, worker-2, worker-10"));
        check("infra", &[], Err("does not exist"));
        let many: Vec<String> = (0..12).map(|index| format!("worker-{index}")).collect();
        let error = find_node("infra", many.iter().map(String::as_str)).unwrap_err();
        assert_eq!(error, "does not exist; there are 12 nodes, worker-0 to worker-11");
    }

    #[test]
    fn nodes_are_sorted_naturally() {
        let mut names = ["worker-10", "worker-9", "infra", "worker-9.b", "worker-99", "worker"];
        in_natural_order(&mut names);
        assert_eq!(names, ["infra", "worker", "worker-9", "worker-9.b", "worker-10", "worker-99"]);
    }
}
