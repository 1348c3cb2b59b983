use std::process::Stdio;
use std::time::Duration;

use windlass_cluster::{Cluster, own_secrets};
use windlass_common::local::command::run_in_group;
use windlass_common::local::environment::CommandEnvironment;
use windlass_engine::RunId;

use super::finding::ProbeFinding;
use super::spec::CommandProbe;

/// Runs a command and checks its exit status. Output is ignored: it may contain secrets, and
/// findings are recorded.
pub(super) async fn look(
    probe: &CommandProbe,
    cluster: &Cluster,
    run: RunId,
    step: &str,
) -> ProbeFinding {
    let who = format!("command {}", probe.program);
    let environment = match CommandEnvironment::new(cluster, run, step) {
        Ok(environment) => environment,
        Err(error) => {
            let why = format!("its kubeconfig can't be written: {error}; check TMPDIR");
            return ProbeFinding::unknown(who, why);
        }
    };
    let mut command = own_secrets::command(&probe.program);
    command
        .args(&probe.args)
        .envs(environment.variables.clone())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let limit = Duration::from_secs(probe.timeout_seconds.into());
    match run_in_group(command, limit).await {
        Err(why) => ProbeFinding::unhealthy(who, why),
        Ok(status) if status.success() => ProbeFinding::healthy(who, "succeeded"),
        Ok(status) => {
            ProbeFinding::unhealthy(who, format!("ended with {status} (run it by hand to see why)"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn finding(probe: &CommandProbe) -> ProbeFinding {
        let run = RunId::from_bytes([1; 16]);
        look(probe, &Cluster::absent(), run, "before hop-1").await
    }

    async fn shell(script: &str, timeout_seconds: u32) -> String {
        let args = vec!["-c".to_owned(), script.to_owned()];
        finding(&CommandProbe { program: "/bin/sh".to_owned(), args, timeout_seconds })
            .await
            .to_string()
    }

    #[tokio::test]
    async fn exit_status_decides_the_result() {
        let check = async |script: &str, expect: &str| {
            assert_eq!(shell(script, 20).await, format!("command /bin/sh: {expect}"));
        };
        check("exit 0", "succeeded").await;
        check("echo all; echo well", "succeeded").await;
        check(
            "echo fine; echo lost >&2; exit 3",
            "ended with exit status: 3 (run it by hand to see why)",
        )
        .await;
        check("kill -9 $$", "ended with signal: 9 (SIGKILL) (run it by hand to see why)").await;
    }

    #[tokio::test]
    async fn missing_command_is_reported() {
        let probe = CommandProbe {
            program: "/nowhere/check".to_owned(),
            args: Vec::new(),
            timeout_seconds: 5,
        };
        let text = finding(&probe).await.to_string();
        assert!(
            text.starts_with("command /nowhere/check: cannot be started: No such file"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn timeout_kills_the_whole_process_group() {
        let folder = tempfile::tempdir().unwrap();
        let mark = folder.path().join("mark");
        let script = format!("(sleep 2; touch {}) & sleep 30", mark.display());
        assert_eq!(
            shell(&script, 1).await,
            "command /bin/sh: did not end within 1 s and was killed"
        );
        tokio::time::sleep(Duration::from_millis(1500)).await;
        assert!(!mark.exists());
    }
}
