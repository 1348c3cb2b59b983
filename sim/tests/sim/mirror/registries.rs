//! The simulated registries and programs, as a client sees them.

use http::{Request, Response};
use serde_json::Value;
use windlass_sim::Sim;
use windlass_sim::containers::Output;
use windlass_sim::graph::{digest, release_images};
use windlass_sim::mirror::{
    Access, MIRROR, MIRROR_COMPONENTS, MIRROR_RELEASES, Pruned, Quirk, SIGNATURE_STORE, SOURCE,
    public_key, signature,
};
use windlass_sim::outside::ProgramExit;

use crate::mirror::disconnected::{disconnected, registries};
use crate::support::advance_minutes;

fn send(sim: &Sim, method: &str, url: &str, token: &str) -> Option<Response<Vec<u8>>> {
    let mut request = Request::builder().method(method).uri(url);
    if !token.is_empty() {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let request = request.body(String::new()).expect("a request");
    let server = sim.service().outside().server(request.uri().host()?)?;
    server.answer(&request)
}

fn token(sim: &Sim, host: &str, scope: &str) -> String {
    let url = format!("https://{host}/v2/auth?scope=repository:{scope}");
    let answer = send(sim, "GET", &url, "").expect("it is reachable");
    let body: Value = serde_json::from_slice(answer.body()).expect("JSON");
    body["token"].as_str().unwrap_or_default().to_owned()
}

async fn run(sim: &Sim, name: &str, line: &str) -> Output {
    let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let end = ProgramExit::default();
    let program = sim.service().outside().program(name).expect("it is played");
    program.start(&arguments, end.clone());
    advance_minutes(sim, 1).await;
    end.get().expect("it has ended").clone()
}

#[tokio::test(start_paused = true)]
async fn a_token_is_for_one_repository_and_action_and_expires() {
    let sim = disconnected("disconnected");
    let status = |method: &str, path: &str, token: &str| {
        let url = format!("https://{MIRROR}/v2/openshift/{path}");
        send(&sim, method, &url, token).map(|answer| answer.status().as_u16())
    };
    let reader = token(&sim, MIRROR, "openshift/release:pull");
    assert_eq!(status("GET", "release/tags/list", ""), Some(401));
    assert_eq!(status("GET", "release/tags/list", &reader), Some(200));
    assert_eq!(status("GET", "release-images/tags/list", &reader), Some(401));
    assert_eq!(status("POST", "release/blobs/uploads/", &reader), Some(401));
    advance_minutes(&sim, 6).await;
    assert_eq!(status("GET", "release/tags/list", &reader), Some(401));
    for (access, expected) in [(Access::Open, 202), (Access::ReadOnly, 401), (Access::Denied, 401)]
    {
        registries(&sim).set_access(MIRROR, access);
        let writer = token(&sim, MIRROR, "openshift/release:pull,push");
        assert_eq!(status("POST", "release/blobs/uploads/", &writer), Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn the_vendor_is_reachable_only_beside_a_stale_mirror() {
    for (add_ons, is_reachable) in [("disconnected", false), ("stale-mirror", true)] {
        let sim = disconnected(add_ons);
        let image = registries(&sim).release("4.17.11");
        let signed = digest(&image).replace(':', "=");
        let read = |number: u8| {
            let url = format!("{SIGNATURE_STORE}/{signed}/signature-{number}");
            send(&sim, "GET", &url, "")
        };
        let expected = is_reachable.then(|| signature(digest(&image)));
        assert_eq!(read(1).map(Response::into_body), expected);
        assert_eq!(read(2).is_some_and(|it| it.status() == 404), is_reachable);
        let root = send(&sim, "GET", &format!("https://{SOURCE}/v2/"), "");
        assert_eq!(root.is_some(), is_reachable);
        let mirrored = format!("{MIRROR_RELEASES}@{}", digest(&image));
        assert_eq!(registries(&sim).has(&mirrored), !is_reachable);
    }
}

/// upstream: oc-image-mirror
#[tokio::test(start_paused = true)]
async fn oc_copies_nothing_if_a_source_is_missing_and_repairs_only_by_force() {
    let sim = disconnected("stale-mirror,multi-arch");
    let all = registries(&sim);
    let components = release_images(&all.release("4.17.11"));
    let (_, image) = components.iter().find(|it| it.0 == "ovn-kubernetes").unwrap();
    let copy = format!("image mirror {image}={MIRROR_COMPONENTS}:ovn");
    let mirrored = format!("{MIRROR_COMPONENTS}@{}", digest(image));
    let code = async |more: &str| run(&sim, "oc", &format!("{copy}{more}")).await.code;

    assert_eq!(code(&format!(" {SOURCE}/none:1={MIRROR}/none:1")).await, 1);
    assert!(all.copied().is_empty());
    assert_eq!(code("").await, 0);
    assert!(!all.has(&mirrored), "only a child of the list is copied");
    assert_eq!(code(" --keep-manifest-list=true").await, 0);
    assert!(all.has(&mirrored));
    all.prune("4.17.11", Pruned::Blob);
    assert_eq!(code(" --keep-manifest-list").await, 1);
    assert!(!all.has(&mirrored));
    assert_eq!(code(" --keep-manifest-list --force").await, 0);
    assert!(all.has(&mirrored));
}

#[tokio::test(start_paused = true)]
async fn gpgv_gives_the_claim_of_a_good_signature_only() {
    let sim = disconnected("stale-mirror");
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().display();
    let line = format!("--keyring {dir}/key --output {dir}/claim {dir}/signature");
    let good = signature("sha256:5e");
    for (key, message, code) in [
        (b"another".to_vec(), good.clone(), 2),
        (public_key(), good[..good.len() - 9].to_vec(), 2),
        (public_key(), good, 0),
    ] {
        std::fs::write(folder.path().join("key"), key).unwrap();
        std::fs::write(folder.path().join("signature"), message).unwrap();
        assert_eq!(run(&sim, "gpgv", &line).await.code, code);
    }
    let claim = std::fs::read_to_string(folder.path().join("claim")).unwrap();
    assert!(claim.contains(r#""docker-manifest-digest":"sha256:5e""#));
}

#[tokio::test(start_paused = true)]
async fn a_registry_with_quirks_refuses_what_no_pull_asks() {
    let sim = disconnected("disconnected");
    let reader = token(&sim, MIRROR, "openshift/release-images:pull");
    let repository = format!("https://{MIRROR}/v2/openshift/release-images");
    let image = registries(&sim).release("4.17.11");
    let manifest = format!("{repository}/manifests/{}", digest(&image));
    let manifest = send(&sim, "GET", &manifest, &reader).unwrap();
    let manifest: Value = serde_json::from_slice(manifest.body()).unwrap();
    let config = manifest["config"]["digest"].as_str().unwrap();
    let blob = format!("{repository}/blobs/{config}");
    let auth = format!("https://{MIRROR}/v2/auth");
    let login = format!("Bearer {reader}");
    let requests = [
        Request::head(&blob).header("authorization", &login),
        Request::get(&blob).header("authorization", &login).header("range", "bytes=0-0"),
        Request::get(&auth).header("accept", "application/vnd.oci.image.index.v1+json"),
        Request::get(&auth).header("accept", "application/json"),
    ]
    .map(|request| request.body(String::new()).unwrap());
    let server = sim.service().outside().server(requests[0].uri().host().unwrap()).unwrap();
    let codes = || requests.each_ref().map(|it| server.answer(it).unwrap().status().as_u16());
    assert_eq!(codes(), [200, 206, 200, 200]);
    for quirk in [Quirk::BlobsOnlyByGet, Quirk::TokensOnlyAsJson] {
        registries(&sim).add_quirk(MIRROR, quirk);
    }
    assert_eq!(codes(), [404, 206, 406, 200]);
}
