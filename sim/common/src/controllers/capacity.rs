//! CPU and memory accounting for pods and nodes.

use serde_json::Value;

use crate::world::json::text;

/// CPU and memory: a pod's requests or a node's capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) cpu_millis: u64,
    pub(super) memory_mib: u64,
}

impl Amount {
    /// The total requests of a pod's containers.
    pub(super) fn requested(pod: &Value) -> Self {
        let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
        containers
            .map(|c| Self::read(&c["resources"]["requests"]))
            .fold(Self::default(), Self::plus)
    }

    pub(super) fn read(resources: &Value) -> Self {
        Self {
            cpu_millis: cpu_millis(text(resources, "/cpu")),
            memory_mib: memory_mib(text(resources, "/memory")),
        }
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            cpu_millis: self.cpu_millis + other.cpu_millis,
            memory_mib: self.memory_mib + other.memory_mib,
        }
    }
}

/// Totals over a node's pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeLoad {
    pub(super) requested: Amount,
    pub(super) pods: u64,
}

impl NodeLoad {
    pub(super) fn add(&mut self, requests: Amount) {
        self.requested = self.requested.plus(requests);
        self.pods += 1;
    }

    pub(super) fn remove(&mut self, requests: Amount) {
        self.requested.cpu_millis = self.requested.cpu_millis.saturating_sub(requests.cpu_millis);
        self.requested.memory_mib = self.requested.memory_mib.saturating_sub(requests.memory_mib);
        self.pods = self.pods.saturating_sub(1);
    }
}

/// Parses a CPU quantity: `2`, `1500m`.
fn cpu_millis(text: &str) -> u64 {
    match text.strip_suffix('m') {
        Some(millis) => millis.parse().unwrap_or(0),
        None => text.parse::<u64>().unwrap_or(0) * 1000,
    }
}

/// Parses a memory quantity into whole MiB: `1Gi`, `128Mi`, `30981228Ki`, or bytes.
fn memory_mib(text: &str) -> u64 {
    let (number, mib): (&str, fn(u64) -> u64) =
        match text.char_indices().find(|(_, c)| c.is_ascii_alphabetic()) {
            None => (text, |n| n / 1024 / 1024),
            Some((at, _)) => match &text[at..] {
                "Ki" => (&text[..at], |n| n / 1024),
                "Mi" => (&text[..at], |n| n),
                "Gi" => (&text[..at], |n| n * 1024),
                "Ti" => (&text[..at], |n| n * 1024 * 1024),
                _ => ("", |n| n),
            },
        };
    mib(number.parse().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quantities_are_read() {
        for (text, expected) in [("2", 2000), ("1500m", 1500), ("", 0), ("x", 0)] {
            assert_eq!(cpu_millis(text), expected, "{text}");
        }
        for (text, expected) in [
            ("1Gi", 1024),
            ("128Mi", 128),
            ("2048Ki", 2),
            ("1073741824", 1024),
            ("7Xi", 0),
            ("", 0),
        ] {
            assert_eq!(memory_mib(text), expected, "{text}");
        }
        let container =
            |cpu: &str| json!({ "resources": { "requests": { "cpu": cpu, "memory": "1Gi" } } });
        let pod = json!({ "spec": { "containers": [container("100m"), container("1"), {}] } });
        assert_eq!(Amount::requested(&pod), Amount { cpu_millis: 1100, memory_mib: 2048 });
    }
}
