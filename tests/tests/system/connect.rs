//! Connecting to a cluster: kubeconfigs and logins over HTTPS, and planning time on a slow link.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::json;
use windlass_activities::openshift::estimate::Estimates;
use windlass_cluster::views::ClusterVersion;
use windlass_cluster::{Cluster, Connection, Settings};
use windlass_engine::{ActivityError, Json};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Fixture, ServedCluster, TestCluster};
use windlass_workflows::plan::draft;

async fn start() -> Result<ServedCluster> {
    let epoch = chrono::DateTime::from_timestamp(1_762_156_800, 0).context("an epoch")?;
    Ok(Fixture::default().beginning_at(epoch).listening().await)
}

fn read_token(served: &ServedCluster) -> Result<String> {
    Ok(fs::read_to_string(served.path("sim/token"))?)
}

/// Writes a shell script.
fn write_script(served: &ServedCluster, name: &str, text: &str) -> Result<PathBuf> {
    let path = served.path(name);
    windlass_tests::sshd::write_program(&path, &format!("#!/bin/sh\n{text}\n"))?;
    Ok(path)
}

/// A kubeconfig with a custom `user`.
fn write_kubeconfig(served: &ServedCluster, user: &str) -> Result<Connection> {
    let own = fs::read_to_string(served.server.kubeconfig())?;
    let path = served.path("kubeconfig");
    fs::write(&path, own.replace(&format!("token: {}", read_token(served)?), user))?;
    Ok(Connection { kubeconfig: Some(path), context: None })
}

/// Catches: an error leaks the plugin's environment, arguments or output; a recorded error includes
/// its messages.
#[tokio::test]
async fn failing_plugin_shows_only_its_last_message_and_only_at_startup() -> Result<()> {
    let served = start().await?;
    let fail = served.path("fail");
    let answer = format!(
        r#"{{"status":{{"token":"{}","expirationTimestamp":"'$(date -u +%FT%TZ)'"}}}}"#,
        read_token(&served)?
    );
    let text = format!(
        "[ -e {} ] && {{ echo MARK-OUT; echo one moment >&2; echo the session has expired, run: \
         sso login >&2; exit 3; }}\necho '{answer}'",
        fail.display()
    );
    let plugin = write_script(&served, "plugin", &text)?;
    let exec = "{apiVersion: client.authentication.k8s.io/v1, interactiveMode: Never, args: \
         [MARK-ARG], env: [{name: KEY, value: MARK-ENV}]";
    let connection =
        write_kubeconfig(&served, &format!("exec: {exec}, command: {}}}", plugin.display()))?;

    let cluster = Cluster::connect_with(&connection, Settings::default()).await?;
    assert!(cluster.get::<ClusterVersion>(None, "version").await?.is_some());
    fs::write(&fail, "")?;
    let error: ActivityError =
        cluster.get::<ClusterVersion>(None, "version").await.expect_err("the plugin fails").into();
    let named = format!("the login plugin {} failed (exit status: 3)", plugin.display());
    assert_eq!(
        (error.code.as_str(), error.message.as_str()),
        (
            "unauthorized",
            format!(
                "get clusterversions/version: no credentials: {named}; log in again, then retry"
            )
            .as_str()
        )
    );
    let Err(error) = Cluster::connect_with(&connection, Settings::default()).await else {
        panic!("connected")
    };
    assert_eq!(
        error.to_string(),
        format!("{named}: the session has expired, run: sso login; do what it says, then retry")
    );
    assert!(!format!("{error:?}").contains("MARK"), "{error:?}");
    Ok(())
}

/// Handwritten and generated kubeconfigs that kubectl accepts must all authenticate.
///
/// upstream: kubeconfig-as-kubectl
#[tokio::test]
async fn every_kubeconfig_that_kubectl_accepts_authenticates() -> Result<()> {
    let served = start().await?;
    let own = fs::read_to_string(served.server.kubeconfig())?;
    let address = served.server.address();
    let token = read_token(&served)?;
    let field = |name: &str| {
        own.lines()
            .find_map(|line| Some(line.trim().strip_prefix(name)?.trim().to_owned()))
            .context("a field")
    };
    let authority = field("certificate-authority-data:")?;
    let pem = String::from_utf8(BASE64.decode(&authority)?)?;
    fs::write(
        served.path("ca.pem"),
        format!("the lab's\n{pem}\n-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"),
    )?;
    fs::write(served.path("token"), format!("{token}\n"))?;
    write_script(&served, "json", &format!(r#"echo '{{"status": {{"token": "{token}"}}}}'"#))?;
    write_script(
        &served,
        "yaml",
        &format!("printf 'apiVersion: v1\\nstatus:\\n  token: {token}\\n'"),
    )?;
    write_script(
        &served,
        "curious",
        &format!(
            r#"case $KUBERNETES_EXEC_INFO in *"{address}"*) exec "$(dirname "$0")/json";; esac; exit 1"#
        ),
    )?;

    let ca = format!("certificate-authority-data: {authority}");
    let cases = [
        token_cases(&served, &ca, &token),
        cluster_cases(&ca, &authority, &token),
        plugin_cases(&ca, &token),
    ]
    .concat();
    for (name, cluster, user) in cases {
        let text = format!(
            "preferences: {{}}\ncurrent-context: lab\ncontexts:\n- {{name: old, context: \
             {{cluster: gone}}}}\n- {{name: lab, context: {{cluster: lab, user: me}}}}\n\
             clusters:\n- name: lab\n  cluster:\n    server: https://{address}\n    {cluster}\n\
             users:\n- name: me\n  user:\n    {user}\n"
        );
        let path = served.path("kubeconfig");
        fs::write(&path, text)?;
        let connected =
            Cluster::connect(&Connection { kubeconfig: Some(path), context: None }).await;
        assert!(
            connected.is_ok(),
            "{name}: {}",
            connected.err().map_or_default(|error| error.to_string())
        );
    }
    Ok(())
}

/// A description, the kubeconfig's `cluster` fields, and its `user` fields.
type KubeconfigCase = (&'static str, String, String);

fn token_cases(served: &ServedCluster, ca: &str, token: &str) -> Vec<KubeconfigCase> {
    vec![
        ("as oc login writes it", ca.to_owned(), format!("token: {token}")),
        (
            "a token file with a newline",
            ca.to_owned(),
            format!("tokenFile: {}", served.path("token").display()),
        ),
        ("a token file beside the kubeconfig", ca.to_owned(), "tokenFile: token".to_owned()),
        (
            "a token until its file is there",
            ca.to_owned(),
            format!("{{token: {token}, tokenFile: later}}"),
        ),
    ]
}

fn cluster_cases(ca: &str, authority: &str, token: &str) -> Vec<KubeconfigCase> {
    let (head, tail) = authority.split_at(64);
    vec![
        (
            "wrapped base64",
            format!("certificate-authority-data: |\n      {head}\n      {tail}"),
            format!("token: {token}"),
        ),
        (
            "a bundle with a remark and a broken certificate",
            "certificate-authority: ca.pem".to_owned(),
            format!("token: {token}"),
        ),
        (
            "data wins over a file",
            format!("{ca}\n    certificate-authority: none.pem"),
            format!("token: {token}"),
        ),
        (
            "empty fields",
            format!("{ca}\n    tls-server-name: ''\n    proxy-url: ''"),
            format!("{{token: {token}, tokenFile: ''}}"),
        ),
        (
            "fields without a value",
            format!("{ca}\n    proxy-url:\n    extensions:"),
            format!("{{token: {token}, exec: null}}"),
        ),
        (
            "a key twice",
            format!("certificate-authority: none.pem\n    {ca}\n    {ca}"),
            format!("token: {token}"),
        ),
        (
            "another name in the certificate",
            format!("{ca}\n    tls-server-name: localhost"),
            format!("token: {token}"),
        ),
        (
            "no look at the certificate",
            "insecure-skip-tls-verify: true".to_owned(),
            format!("token: {token}"),
        ),
    ]
}

fn plugin_cases(ca: &str, token: &str) -> Vec<KubeconfigCase> {
    let exec = "apiVersion: client.authentication.k8s.io/v1beta1";
    vec![
        (
            "a plugin beside the kubeconfig",
            ca.to_owned(),
            format!("exec: {{{exec}, command: ./json, args: null, env: null}}"),
        ),
        (
            "a plugin that answers in YAML",
            ca.to_owned(),
            format!("exec: {{{exec}, command: ./yaml, interactiveMode: Always}}"),
        ),
        (
            "a plugin that wants to know the cluster",
            ca.to_owned(),
            format!("exec: {{{exec}, command: ./curious, provideClusterInfo: true}}"),
        ),
        (
            "a token spares the plugin",
            ca.to_owned(),
            format!("{{token: {token}, exec: {{{exec}, command: none}}}}"),
        ),
    ]
}

#[tokio::test]
async fn a_plugin_that_is_missing_is_named_with_how_to_install_it() -> Result<()> {
    let served = start().await?;
    let check = async |hint: &str, expect: &str| {
        let user = format!(
            "exec: {{apiVersion: client.authentication.k8s.io/v1, command: sso-login{hint}}}"
        );
        let connection = write_kubeconfig(&served, &user)?;
        let Err(error) = Cluster::connect(&connection).await else { panic!("connected") };
        assert_eq!(
            error.to_string(),
            format!("the login plugin sso-login is not installed; {expect}")
        );
        anyhow::Ok(())
    };
    check(
        ", installHint: \"get it with\\n  brew install sso-login\"",
        "get it with brew install sso-login",
    )
    .await?;
    check("", "install it, or choose another context with --context").await
}

/// Catches: a plan is throttled by its own rate limit.
#[tokio::test(start_paused = true)]
async fn a_plan_for_sixty_nodes_over_a_slow_line_takes_under_three_seconds() -> Result<()> {
    let shape = ClusterShape::default().with_pools("worker=57").map_err(anyhow::Error::msg)?;
    let test_cluster = TestCluster::new("eus-update", shape, Scenario::calm());
    test_cluster
        .sim
        .faults()
        .add(serde_json::from_value(json!({"api": [{"effect": {"delay": {"seconds": 0.02}}}]}))?);
    let settings = Settings::simulated(test_cluster.clock().clone());
    let start = tokio::time::Instant::now();
    let client = kube::Client::new(test_cluster.sim.service(), "default");
    let cluster = Arc::new(Cluster::from_client(client, settings).await?);
    let input = Json::of(&json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60}))?;
    let draft =
        draft(&cluster, test_cluster.clock(), "eus-update", &input, &Estimates::default()).await;
    assert!(
        draft.is_ok_and(|draft| !draft.preflight.checks.is_empty()),
        "the plan has a preflight in it"
    );
    assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    Ok(())
}
