//! A journal on disk, accessed as if from another process.

use std::path::Path;

use windlass_engine::journal::Encryption;
use windlass_engine::{
    Client, Clock as _, Engine, EngineError, Filter, Registry, SystemClock, WorkflowDef,
};

const ECHO: WorkflowDef<String, String> = WorkflowDef::new("echo", 1);

fn registry() -> Registry {
    Registry::new().define(&ECHO, async |ctx, text| Ok(text + &ctx.signal::<String>("more").await?))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_works_with_and_without_an_engine_and_waits_through_restarts() {
    let dir = tempfile::tempdir().unwrap();
    assert!(Client::open(&dir).await.unwrap_err().to_string().contains("there is no journal"));
    let engine = Engine::open(&dir, registry()).await.unwrap();
    assert!(matches!(Engine::open(&dir, registry()).await, Err(EngineError::Locked(_))));
    let client = Client::open(&dir).await.unwrap();
    let online = client.start(&ECHO, "online", "a".to_owned()).await.unwrap();
    let waiting = online.clone();
    let waiting = tokio::spawn(async move { waiting.result().await });
    assert_eq!(online.history().await.unwrap().len(), 2);
    engine.shutdown().await.unwrap();

    online.signal("more", "b").await.unwrap();
    let offline =
        client.start(&ECHO, "offline", "c".to_owned()).label("via", "journal").await.unwrap();
    assert!(!client.start(&ECHO, "offline", String::new()).await.unwrap().is_new());
    assert_eq!(
        client.search(Filter::new().label("via", "journal")).await.unwrap()[0].id,
        offline.id()
    );

    let engine = Engine::open(&dir, registry()).await.unwrap();
    offline.signal("more", "d").await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap(), "ab");
    drop(engine);
    // Dropping an engine frees its journal, too.
    Engine::open(&dir, registry()).await.unwrap().shutdown().await.unwrap();
    assert_eq!(offline.result().await.unwrap(), "cd");
}

fn is_on_disk(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| is_on_disk(&entry.path(), text)),
        Err(_) => {
            std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
        }
    }
}

#[tokio::test]
async fn a_pruned_run_leaves_the_disk_and_the_others_continue() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(&dir, registry()).await.unwrap();
    let open = engine.start(&ECHO, "open", "a".to_owned()).await.unwrap();
    engine
        .start(&ECHO, "ended", "card-4711".to_owned())
        .await
        .unwrap()
        .signal("more", "")
        .await
        .unwrap();
    assert!(is_on_disk(dir.path(), "card-4711"));
    assert_eq!(engine.prune(SystemClock.now()).await.unwrap().runs, 1);
    assert!(!is_on_disk(dir.path(), "card-4711"));
    open.signal("more", "b").await.unwrap();
    assert_eq!(open.result().await.unwrap(), "ab");
}

#[tokio::test]
async fn an_encrypted_journal_shows_nothing_and_needs_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let open = |key| Engine::builder(registry()).codec(Encryption::new([key; 32])).open(&dir);
    let engine = open(1).await.unwrap();
    engine
        .start(&ECHO, "private key", "private input".to_owned())
        .label("of", "private label")
        .await
        .unwrap();
    engine.shutdown().await.unwrap();
    assert!(matches!(Engine::open(&dir, registry()).await, Err(EngineError::Setup(_))));
    assert!(matches!(open(2).await, Err(EngineError::Journal(_))));

    let client = Client::open(&dir).await.unwrap();
    assert!(matches!(client.find(&ECHO, "private key").await, Err(EngineError::Setup(_))));
    let run =
        client.codec(Encryption::new([1; 32])).find(&ECHO, "private key").await.unwrap().unwrap();
    run.signal("more", ", private signal").await.unwrap();
    let _engine = open(1).await.unwrap();
    assert_eq!(run.result().await.unwrap(), "private input, private signal");
    assert!(!is_on_disk(dir.path(), "private "));
}
