//! Reads addresses from a container's environment, and patches them with the old value as
//! precondition.

use std::net::IpAddr;

use serde_json::{Value, json};
use windlass_cluster::views::PodSpec;

/// An environment variable that lists addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AddressVariable {
    /// The addresses, in order.
    pub(crate) addresses: Vec<IpAddr>,
    container: (usize, String),
    variable: (usize, String),
    text: String,
}

impl AddressVariable {
    /// Reads the variable; fails with a reason if it is missing or invalid.
    pub(crate) fn read(spec: &PodSpec, container: &str, variable: &str) -> Result<Self, String> {
        let found = spec.containers.iter().enumerate().find(|(_, one)| one.name == container);
        let (at, found) = found.ok_or_else(|| format!("there is no container {container}"))?;
        let last = found.env.iter().enumerate().rev().find(|(_, one)| one.name == variable);
        let (index, last) =
            last.ok_or_else(|| format!("container {container} has no {variable}"))?;
        let text = last.value.clone().ok_or_else(|| {
            format!("{variable} of container {container} comes from another object")
        })?;
        let addresses = addresses(&text).map_err(|word| {
            format!("{variable} of container {container} has {word:?}, which is not an address")
        })?;
        Ok(Self {
            addresses,
            container: (at, container.to_owned()),
            variable: (index, variable.to_owned()),
            text,
        })
    }

    /// JSON patch operations that test the old value and set the new one.
    pub(crate) fn change(&self, to: &[IpAddr]) -> Vec<Value> {
        let container = format!("/spec/template/spec/containers/{}", self.container.0);
        let variable = format!("{container}/env/{}", self.variable.0);
        vec![
            json!({"op": "test", "path": format!("{container}/name"), "value": self.container.1}),
            json!({
                "op": "test",
                "path": variable,
                "value": {"name": self.variable.1, "value": self.text},
            }),
            json!({"op": "replace", "path": format!("{variable}/value"), "value": crate::list(to)}),
        ]
    }
}

/// The same as a plan and a runbook show it, with names for the indexes. The API server does not
/// take this form, so a dry run uses [`ExactRequests`](crate::ExactRequests).
pub(crate) fn describe_change(container: &str, variable: &str, to: &[IpAddr]) -> Value {
    let path = format!("/spec/template/spec/containers/[{container}]/env/[{variable}]/value");
    json!({"op": "replace", "path": path, "value": crate::list(to)})
}

/// Parses comma-separated addresses; the error is the first invalid entry.
fn addresses(text: &str) -> Result<Vec<IpAddr>, String> {
    let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
    words.map(|word| word.parse().map_err(|_| word.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(env: &Value) -> PodSpec {
        serde_json::from_value(
            json!({"containers": [{"name": "init"}, {"name": "main", "env": env}]}),
        )
        .unwrap()
    }

    #[test]
    fn addresses_are_read_from_the_container_that_is_named() {
        let check = |env: Value, expect: Result<&str, &str>| {
            let read = AddressVariable::read(&spec(&env), "main", "IPS")
                .map(|it| crate::list(&it.addresses));
            assert_eq!(read, expect.map(str::to_owned).map_err(str::to_owned), "{env}");
        };
        check(json!([{"name": "IPS", "value": "10.0.0.1, fd00::2"}]), Ok("10.0.0.1,fd00::2"));
        check(
            json!([{"name": "IPS", "value": "10.0.0.1"}, {"name": "IPS", "value": "10.0.0.2"}]),
            Ok("10.0.0.2"),
        );
        check(json!([{"name": "IPS", "value": ""}]), Ok(""));
        check(
            json!([{"name": "IPS", "value": "10.0.0.1,node-b"}]),
            Err("IPS of container main has \"node-b\", which is not an \
                                                                         address"),
        );
        check(
            json!([{"name": "IPS", "valueFrom": {"fieldRef": {}}}]),
            Err("IPS of container main comes from another object"),
        );
        check(json!([{"name": "OTHER", "value": "10.0.0.1"}]), Err("container main has no IPS"));
        assert_eq!(
            AddressVariable::read(&spec(&json!([])), "else", "IPS").unwrap_err(),
            "there is no container else"
        );
    }

    /// Catches: the `test` uses normalized text, without the original's space.
    #[test]
    fn patch_tests_the_exact_original_value() {
        let configured = AddressVariable::read(
            &spec(&json!([{"name": "A"}, {"name": "IPS", "value": "10.0.0.1, 10.0.0.2"}])),
            "main",
            "IPS",
        )
        .unwrap();
        let expect = json!([
            {"op": "test", "path": "/spec/template/spec/containers/1/name", "value": "main"},
            {
                "op": "test",
                "path": "/spec/template/spec/containers/1/env/1",
                "value": {"name": "IPS", "value": "10.0.0.1, 10.0.0.2"},
            },
            {
                "op": "replace",
                "path": "/spec/template/spec/containers/1/env/1/value",
                "value": "10.0.0.1",
            },
        ]);
        assert_eq!(Value::from(configured.change(&["10.0.0.1".parse().unwrap()])), expect);
    }
}
