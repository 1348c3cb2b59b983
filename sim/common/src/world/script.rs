//! What a container that runs to completion does. Nothing is executed: its command is only read.

use serde_json::{Value, json};

use super::graph::release_images;
use super::json::text;

/// The label of a Job's pods.
pub(crate) const JOB_UID: &str = "batch.kubernetes.io/controller-uid";

/// The file in a release image that lists its components.
const IMAGE_REFERENCES: &str = "/release-manifests/image-references";

/// How long a container runs apart from its `sleep`.
const RUN_SECONDS: u32 = 30;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ContainerScript {
    pub(crate) log: String,
    /// `None` if it never ends.
    pub(crate) seconds: Option<u32>,
    pub(crate) code: u8,
}

/// Whether a pod without a Job ends by itself: it prints a release's images, or is only pulled.
pub(crate) fn runs_once(pod: &Value) -> bool {
    lists_images(pod) || pod["spec"]["containers"][0]["command"][0] == "true"
}

fn lists_images(pod: &Value) -> bool {
    let command = &pod["spec"]["containers"][0]["command"];
    command[0] == "cat" && command[1] == IMAGE_REFERENCES
}

impl ContainerScript {
    /// Reads the first container's command. It knows `echo`, `sleep`, `false` and `exit`; all else
    /// succeeds.
    pub(crate) fn of(pod: &Value) -> Self {
        let container = &pod["spec"]["containers"][0];
        let mut script = Self { log: String::new(), seconds: Some(RUN_SECONDS), code: 0 };
        if lists_images(pod) {
            script.log = image_references(text(container, "/image"));
            return script;
        }
        let parts = ["command", "args"].map(|key| container[key].as_array());
        let words = parts.into_iter().flatten().flatten();
        let line = match words.filter_map(Value::as_str).collect::<Vec<_>>()[..] {
            [shell, "-c" | "-ec", line, ..] if shell.ends_with("sh") => line.to_owned(),
            ref words => words.join(" "),
        };
        for command in line.replace("&&", ";").split([';', '\n']) {
            if !script.run(command.trim()) {
                break;
            }
        }
        script
    }

    /// Returns whether the script goes on.
    fn run(&mut self, command: &str) -> bool {
        let (program, argument) = command.split_once(' ').unwrap_or((command, ""));
        match program.rsplit('/').next().unwrap_or_default() {
            "echo" => {
                self.log += argument.trim_matches(['"', '\'']);
                self.log.push('\n');
            }
            "sleep" => {
                let both = self.seconds.zip(argument.parse().ok());
                self.seconds = both.and_then(|(so_far, more)| so_far.checked_add(more));
            }
            "false" => self.code = 1,
            "exit" => {
                self.code = argument.parse().unwrap_or(0);
                return false;
            }
            _ => {}
        }
        self.code == 0 && self.seconds.is_some()
    }
}

fn image_references(release: &str) -> String {
    let tag = |(name, image): (&str, String)| {
        let from = json!({ "kind": "DockerImage", "name": image });
        json!({ "name": name, "from": from })
    };
    let tags: Vec<Value> = release_images(release).into_iter().map(tag).collect();
    let stream = json!({
        "kind": "ImageStream",
        "apiVersion": "image.openshift.io/v1",
        "spec": { "tags": tags },
    });
    format!("{stream:#}\n")
}
