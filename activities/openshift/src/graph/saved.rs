//! Graphs saved on a machine that can reach the update service.

use std::collections::{BTreeSet, HashSet};

use serde_json::Value;
use windlass_common::release::Release;
use windlass_engine::ActivityError;
use windlass_input::limits;

use super::{ConditionalEdges, UpdateGraph};

/// Merges saved graphs; returns the result and its source.
pub async fn read(
    files: &[String],
    from: &Release,
) -> Result<(UpdateGraph, String), ActivityError> {
    let refuse = |file: &str, why: &str| {
        let message = format!(
            "the saved graph {file} {why}; save it with: curl -H 'Accept: application/json' \
             'https://api.openshift.com/api/upgrades_info/v1/graph?channel=CHANNEL&arch=ARCHITECTURE' \
             -o FILE"
        );
        Err(ActivityError::permanent("saved-graph", message))
    };
    let mut whole = UpdateGraph::default();
    for file in files {
        let text = match limits::GRAPH.text_async(file.as_ref()).await {
            Ok(text) => text,
            Err(error) => return refuse(file, &format!("can't be read: {error}")),
        };
        let graph = match parse(&text) {
            Ok(graph) => graph,
            Err(why) => return refuse(file, &why),
        };
        if let Some(here) = graph.nodes.iter().find(|node| node.version == from.version)
            && !graph.has(from)
        {
            let found = Release { version: here.version.clone(), image: here.payload.clone() };
            let why = format!(
                "is for another architecture: it has {} as {}, the cluster runs {}",
                from.version,
                found.digest(),
                from.digest()
            );
            return refuse(file, &why);
        }
        whole.join(graph);
    }
    let source = if files.len() == 1 { "the saved graph" } else { "the saved graphs" };
    Ok((whole, format!("{source} {}", files.join(", "))))
}

/// Parses a saved graph, tolerating what surrounds it, such as HTTP headers.
fn parse(text: &str) -> Result<UpdateGraph, String> {
    let (before, json) = text.split_at(text.find('{').ok_or("is not JSON")?);
    let json = json.rfind('}').map_or(json, |end| &json[..=end]);
    let graph = UpdateGraph::parse(json).map_err(|mut error| {
        error.line = error.line.map(|line| line + before.matches('\n').count() as u64);
        format!("is not an update graph: {error}")
    })?;
    if !graph.nodes.is_empty() {
        return Ok(graph);
    }
    let value: Value = limits::GRAPH.json(json).unwrap_or_default();
    Err(match (value["kind"].as_str(), value["value"].as_str()) {
        (Some(kind), Some(said)) => format!("is an error from the update service ({kind}: {said})"),
        _ => "has no releases: is the channel's name right?".to_owned(),
    })
}

impl UpdateGraph {
    /// Merges another channel's graph, deduplicating edges.
    fn join(&mut self, other: UpdateGraph) {
        let places: Vec<usize> = other
            .nodes
            .into_iter()
            .map(|node| {
                self.index_of(&node.version).unwrap_or_else(|| {
                    self.nodes.push(node);
                    self.nodes.len() - 1
                })
            })
            .collect();
        let mut known: HashSet<_> = self.edges.iter().copied().collect();
        for (from, to) in other.edges {
            if let (Some(&from), Some(&to)) = (places.get(from), places.get(to))
                && known.insert((from, to))
            {
                self.edges.push((from, to));
            }
        }
        let known: BTreeSet<_> =
            self.conditional_edges.iter().flat_map(|group| group.edges.clone()).collect();
        self.conditional_edges.extend(other.conditional_edges.into_iter().map(|group| {
            let edges = group.edges.into_iter().filter(|edge| !known.contains(edge)).collect();
            ConditionalEdges { edges, risks: group.risks }
        }));
    }
}

#[cfg(test)]
mod tests {
    use windlass_common::testing::release;

    use super::*;

    const GRAPH: &str = r#"{"version": 1, "nodes": [{"version": "4.16.20", "payload": "registry.example.com/release@sha256:4.16.20"},
        {"version": "4.17.9", "payload": "registry.example.com/release@sha256:4.17.9"}], "edges": [[0, 1]],
        "conditionalEdges": [{"edges": [{"from": "4.16.20", "to": "4.17.9"}], "risks": [{"name": "SlowBoot"}]}]}"#;

    #[test]
    fn parses_common_saved_graph_formats() {
        let wide: Vec<u8> = GRAPH.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [
            GRAPH.as_bytes().to_vec(),
            [b"\xef\xbb\xbf".as_slice(), GRAPH.as_bytes()].concat(),
            [[0xff, 0xfe].as_slice(), &wide].concat(),
            format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{GRAPH}\r\n")
                .into_bytes(),
        ] {
            assert!(
                parse(&windlass_input::decode(bytes).unwrap()).unwrap().has(&release("4.17.9"))
            );
        }
    }

    #[test]
    fn error_describes_a_file_without_a_graph() {
        let check = |text: &str, expect: &str| assert_eq!(parse(text).unwrap_err(), expect);
        check("<html>log in</html>", "is not JSON");
        check(
            r#"{"kind": "invalid_params", "value": "mandatory client parameters missing: channel"}"#,
            "is an error from the update service (invalid_params: mandatory client parameters \
             missing: channel)",
        );
        check(r#"{"nodes": [], "edges": []}"#, "has no releases: is the channel's name right?");
        check(&GRAPH[..100], "is not an update graph: line 1: it is cut off");
        check(
            &format!("HTTP/1.1 200 OK\n\n{GRAPH}\n{GRAPH}"),
            "is not an update graph: line 6: a second document begins here",
        );
        let nodes = vec![serde_json::json!({"version": "4.16.0", "payload": ""}); 2001];
        check(
            &serde_json::json!({"nodes": nodes}).to_string(),
            "is not an update graph: it has more than 2,000 releases, the limit for update graphs",
        );
    }

    #[tokio::test]
    async fn merges_channels_and_rejects_another_architecture() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name).display().to_string();
            std::fs::write(&path, text).unwrap();
            path
        };
        let later = GRAPH.replace("4.17.9", "4.18.3").replace("4.16.20", "4.17.9");
        let files = [write("one", GRAPH), write("again", GRAPH), write("later", &later)];
        let (graph, source) = read(&files, &release("4.16.20")).await.unwrap();
        assert_eq!(source, format!("the saved graphs {}", files.join(", ")));
        // An edge present in both files still counts once, with its risk.
        assert_eq!(graph.successors(&"4.16.20".parse().unwrap())[0].risks.len(), 1);
        assert_eq!(graph.successors(&"4.17.9".parse().unwrap()).len(), 1);

        let other = write("other", &GRAPH.replace("sha256:4.16.20", "sha256:arm"));
        let error = read(&[other], &release("4.16.20")).await.unwrap_err();
        assert!(
            error.message.contains("it has 4.16.20 as sha256:arm, the cluster runs sha256:4.16.20"),
            "{error}"
        );
    }
}
