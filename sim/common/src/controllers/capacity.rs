//! CPU and memory accounting for pods and nodes.

use serde_json::Value;

use crate::quantity::quantity;

const MIB: f64 = 1024.0 * 1024.0;
/// This is more than any node has, and small enough that the sum over a node's pods can't overflow.
const TOO_MUCH: u32 = u32::MAX;

/// CPU and memory: a pod's requests or a node's capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) cpu_millis: u64,
    pub(super) memory_mib: u64,
}

impl Amount {
    /// The total requests of a pod's containers. A pod with an invalid request fits on no node.
    pub(super) fn requested(pod: &Value) -> Self {
        let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
        containers
            .map(|c| Self::parse(&c["resources"]["requests"], TOO_MUCH))
            .fold(Self::default(), Self::plus)
    }

    /// A node's allocatable resources. A node has none of a resource whose quantity is invalid.
    pub(super) fn read(resources: &Value) -> Self {
        Self::parse(resources, 0)
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a quantity is not negative, and the cast saturates at `TOO_MUCH`"
    )]
    fn parse(resources: &Value, if_invalid: u32) -> Self {
        let read = |name: &str, convert: fn(f64) -> f64| {
            let field = &resources[name];
            let Some(value) = quantity(field) else {
                tracing::warn!("the simulator can't read the {name} quantity {field}");
                return u64::from(if_invalid);
            };
            u64::from(convert(value) as u32)
        };
        Self {
            cpu_millis: read("cpu", |cores| (cores * 1000.0).round()),
            memory_mib: read("memory", |bytes| bytes / MIB),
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_quantity_never_makes_a_pod_fit() {
        let resources = json!({ "cpu": "x", "memory": "7Xi" });
        let pod = json!({ "spec": { "containers": [{ "resources": { "requests": resources } }] } });
        let too_much = u64::from(TOO_MUCH);
        assert_eq!(Amount::requested(&pod), Amount { cpu_millis: too_much, memory_mib: too_much });
        assert_eq!(Amount::read(&resources), Amount::default());
    }

    #[test]
    fn quantities_are_read() {
        for (text, expected) in [("2", 2000), ("1500m", 1500), ("0.29", 290), ("1m", 1)] {
            assert_eq!(Amount::read(&json!({ "cpu": text })).cpu_millis, expected, "{text}");
        }
        for (text, expected) in [
            ("1Gi", 1024),
            ("1.5Gi", 1536),
            ("128Mi", 128),
            ("2048Ki", 2),
            ("1073741824", 1024),
            ("500G", 476_837),
        ] {
            assert_eq!(Amount::read(&json!({ "memory": text })).memory_mib, expected, "{text}");
        }
        let container =
            |cpu: &str| json!({ "resources": { "requests": { "cpu": cpu, "memory": "1Gi" } } });
        let pod = json!({ "spec": { "containers": [container("100m"), container("1"), {}] } });
        assert_eq!(Amount::requested(&pod), Amount { cpu_millis: 1100, memory_mib: 2048 });
    }
}
