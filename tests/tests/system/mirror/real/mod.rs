//! The real command, `oc` and `gpgv` between two real registries, beside a simulated cluster.

mod agreement;
mod fixture;

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use windlass_sim::store::resources::{CONFIGMAPS, IMAGEDIGESTMIRRORSETS};
use windlass_tests::mirror::{PASSWORD, SignedRelease};

use fixture::{MirrorSite, start_line};

const RELEASES: &str = "openshift/release-images";
const COMPONENTS: &str = "openshift/release";
const ACCEPT: &str = "-H Accept:application/vnd.docker.distribution.manifest.v2+json";

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("it is a folder");
    let paths = entries.map(|entry| entry.expect("it can be read").path());
    let below = |path: PathBuf| {
        if path.is_dir() { files_in(&path) } else { vec![path] }
    };
    paths.flat_map(below).collect()
}

fn on_disk(site: &MirrorSite, digest: &str) -> PathBuf {
    site.path(&format!("disk/blobs/{}", digest.replace(':', "/")))
}

/// The digest of the layer in a manifest.
fn layer_of(manifest: &[u8]) -> String {
    let manifest: Value = serde_json::from_slice(manifest).expect("it is JSON");
    let digest = manifest["layers"][0]["digest"].as_str();
    digest.expect("it has a layer").to_owned()
}

/// Asks the registry, not windlass. `oc` reads the release as a user would.
async fn assert_mirrored(site: &MirrorSite, digest: &str, component: &str) {
    let tagged = format!("{}/{RELEASES}:{}-x86_64", site.mirror.host, SignedRelease::VERSION);
    let info = site.run(&format!("oc adm release info -o json {tagged}")).await;
    assert_eq!(serde_json::from_str::<Value>(&info).expect("it is JSON")["digest"], digest);
    for name in [component.to_owned(), format!("{}.sig", component.replace(':', "-"))] {
        let path = format!("{COMPONENTS}/manifests/{name}");
        let manifest = site.mirror.send(site, ACCEPT, &path).await;
        assert_eq!(manifest.status, 200, "{name}");
        let path = format!("{COMPONENTS}/blobs/{}", layer_of(&manifest.body));
        assert_eq!(site.mirror.send(site, "", &path).await.status, 200, "{name}");
    }
}

/// upstream: oc-image-mirror
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signed_release_crosses_an_air_gap_through_kills_and_damage() {
    let Some((site, source, release)) = MirrorSite::start().await else {
        return;
    };
    let digest = release.digest.clone();
    let component = release.component.clone();
    let outside = start_line(&format!("--to-image {} --to-disk disk", release.image));
    site.kill_at("/dev/art@", "outer", &outside).await;
    site.kill_at("/dev/release@", "outer", "resume --yes").await;
    // The components are on the disk by now.
    let layer = on_disk(&site, &layer_of(&std::fs::read(on_disk(&site, &component)).unwrap()));
    let whole = std::fs::read(&layer).unwrap();
    std::fs::write(&layer, &whole[..whole.len() / 2]).unwrap();
    assert!(!site.path("disk/index.json").exists());
    let output = site.succeed("outer", "resume --yes").await;
    assert!(output.contains("was damaged"), "{output}");
    assert_eq!(std::fs::read(&layer).unwrap(), whole);

    // By a path, the same disk needs no copy, and gets the graph. The last command decides.
    let version = SignedRelease::VERSION;
    let graph = serde_json::json!({"nodes": [{"version": version, "payload": release.image}]});
    site.write("graph", graph.to_string());
    let by_path = format!("--from {version} --to latest --graph graph --to-disk disk");
    site.succeed("outer", &start_line(&by_path)).await;
    let saved = std::fs::read_to_string(site.path("disk/graph.json")).unwrap();
    assert!(saved.contains(&digest), "{saved}");
    let index = std::fs::read_to_string(site.path("disk/index.json")).unwrap();
    site.write("disk/index.json", index.replace(&digest, &component));
    let output = site.fail("outer", &outside).await;
    assert!(output.contains("has other releases"), "{output}");
    site.write("disk/index.json", r#"{"format": 2}"#);
    let output = site.fail("outer", &outside).await;
    assert!(output.contains("may have other releases"), "{output}");
    site.write("disk/index.json", index);
    let required = format!("{outside} --replica-required");
    let output = site.fail("outer", &required).await;
    assert!(output.contains("no cluster that could keep"), "{output}");
    // A disk shows no goal, so a file runs once.
    let file = serde_json::json!({"workflow": "release-mirror", "options": {
        "to-image": [release.image], "to-disk": "disk",
        "registry-auth": "auth.json", "registry-ca": "ca.crt",
    }});
    site.write("disk.yaml", file.to_string());
    let output = site.succeed("outer", "apply -f disk.yaml --yes").await;
    assert!(output.contains("without a cluster"), "{output}");
    let output = site.succeed("outer", "apply -f disk.yaml --yes").await;
    assert!(output.contains("another `name` runs it again"), "{output}");

    let signature = STANDARD.encode(&release.signature);
    drop((source, release));
    let inside = start_line(&format!("--from-disk disk --registry {}", site.mirror.host));
    std::fs::write(&layer, &whole[1..]).unwrap();
    let output = site.fail("inner", &inside).await;
    assert!(output.contains("missing or damaged"), "{output}");
    std::fs::write(&layer, &whole).unwrap();
    site.kill_at("/openshift/release:", "inner", &inside).await;
    site.kill_at("release-images:", "inner", "resume --yes").await;
    site.succeed("inner", "resume --yes").await;

    assert_mirrored(&site, &digest, &component).await;
    let name = digest.replace(':', "-");
    let store = site.sim.store();
    let map = store.get(&CONFIGMAPS, Some("openshift-config-managed"), &name);
    assert_eq!(map.unwrap()["binaryData"][format!("{name}-1")], signature);
    assert!(store.get(&IMAGEDIGESTMIRRORSETS, None, "windlass-releases").is_some());
    assert_eq!(site.sim.disruptions(), []);
    site.assert_no_login(PASSWORD, &["outer", "inner"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_real_mirror_has_lost_blocks_the_plan_and_is_copied_again() {
    let Some((site, _source, release)) = MirrorSite::start().await else {
        return;
    };
    let SignedRelease { image, digest, component, .. } = &release;
    let copy = start_line(&format!("--to-image {image} --registry {}", site.mirror.host));
    let plan = format!("plan cluster-update --to-image {image} {}", fixture::ACCESS);
    site.succeed("inner", &copy).await;
    let output = site.succeed("inner", &plan).await;
    assert!(output.contains(SignedRelease::VERSION), "{output}");

    let manifest = format!("{COMPONENTS}/manifests/{component}");
    let layer = layer_of(&site.mirror.send(&site, ACCEPT, &manifest).await.body);
    for lost in [format!("{COMPONENTS}/blobs/{layer}"), manifest] {
        assert_eq!(site.mirror.send(&site, "-X DELETE", &lost).await.status, 202);
        let output = site.fail("inner", &plan).await;
        assert!(output.contains("pod") && output.contains(&site.mirror.host), "{output}");
        site.succeed("inner", &copy).await;
        assert_mirrored(&site, digest, component).await;
    }
    site.assert_no_login(PASSWORD, &["inner"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_login_or_signature_copies_nothing_and_is_not_repeated() {
    let Some((site, source, release)) = MirrorSite::start().await else {
        return;
    };
    let image = &release.image;
    let copy = start_line(&format!("--to-image {image} --to-disk disk"));
    let wrong = "slack-water-2205";
    site.log_in("auth.json", &[&source], wrong);
    let output = site.fail("outer", &copy).await;
    assert!(output.contains("refuses this machine's login"), "{output}");
    site.assert_no_login(wrong, &[]).await;

    // The same claim, signed by a key that the release does not name.
    site.log_in("auth.json", &[&source], PASSWORD);
    site.write("signature", windlass_sim::mirror::signature(&release.digest));
    let output = site.fail("outer", &copy).await;
    assert!(output.contains("has no good signature"), "{output}");
    assert!(!site.path("disk").exists());
}
