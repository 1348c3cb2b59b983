//! The simulator's registry, payloads and signatures, compared with the real programs.

use http::Request;
use serde_json::Value;
use windlass_sim::graph::{digest, release_images};
use windlass_sim::mirror::{MIRROR, public_key, signature};
use windlass_sim::store::resources::CONFIGMAPS;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::mirror::{PASSWORD, RealRegistry, RegistryReply, Workstation};

use super::RELEASES;

const SINGLE: &str = "application/vnd.docker.distribution.manifest.v2+json";
const LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
const OCI: &str = "application/vnd.oci.image.manifest.v1+json";
const TAG: &str = "4.17.11-multi";

fn disconnected() -> Sim {
    let shape = ClusterShape::default().with_add_ons("disconnected,multi-arch");
    let shape = shape.and_then(|it| it.with_nodes("3+1")).expect("a shape");
    let clock = SimClock::new(chrono::Utc::now(), 1.0);
    Sim::start(shape, Scenario::calm(), clock).expect("the shape can be built")
}

fn simulated(sim: &Sim, accept: &str, path: &str) -> RegistryReply {
    let get = |path: &str, token: &str| {
        let request = Request::get(format!("https://{MIRROR}/v2/{path}")).header("accept", accept);
        let request = match token {
            "" => request,
            token => request.header("authorization", format!("Bearer {token}")),
        };
        let request = request.body(String::new()).expect("it is a request");
        let server = sim.service().outside().server(request.uri().host()?)?;
        server.answer(&request)
    };
    let token = get(&format!("auth?scope=repository:{RELEASES}:pull"), "").expect("it answers");
    let token = json(token.body())["token"].as_str().map(str::to_owned);
    let reply = get(path, &token.expect("it has one")).expect("it answers");
    let header = |name: &str| {
        let value = reply.headers().get(name).and_then(|it| it.to_str().ok());
        value.unwrap_or_default().to_owned()
    };
    RegistryReply {
        status: reply.status().as_u16(),
        media: header("content-type"),
        digest: header("docker-content-digest"),
        location: header("location"),
        body: reply.body().clone(),
    }
}

fn json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).expect("it is JSON")
}

/// Pushes a simulated manifest and its blobs. The real registry checks each digest and size.
async fn push(sim: &Sim, site: &Workstation, real: &RealRegistry, reference: &str) {
    let path = format!("{RELEASES}/manifests/{reference}");
    let manifest = simulated(sim, &[SINGLE, LIST, OCI].join(","), &path);
    let parsed = json(&manifest.body);
    let layers = parsed["layers"].as_array().into_iter().flatten();
    for blob in layers.chain([&parsed["config"]]).filter_map(|it| it["digest"].as_str()) {
        site.write("upload", simulated(sim, "", &format!("{RELEASES}/blobs/{blob}")).body);
        let opened = real.send(site, "-X POST", &format!("{RELEASES}/blobs/uploads/")).await;
        let (_, place) = opened.location.split_once("/v2/").expect("it names a place");
        let place = format!("{place}&digest={blob}");
        assert_eq!(real.send(site, "-T upload", &place).await.status, 201);
    }
    site.write("upload", &manifest.body);
    let options = format!("-T upload -H Content-Type:{}", manifest.media);
    let stored = real.send(site, &options, &path).await;
    assert_eq!((stored.status, stored.digest), (201, manifest.digest));
}

/// What is left once the wording of errors, and the signature of an old manifest, are dropped.
fn essence(mut reply: RegistryReply) -> RegistryReply {
    if reply.status != 200 {
        reply.body = json(&reply.body)["errors"][0]["code"].to_string().into();
    } else if reply.media.contains("prettyjws") {
        reply.body = json(&reply.body)["schemaVersion"].to_string().into();
        reply.digest.clear();
    }
    reply
}

/// upstream: registry-accept
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_simulated_registry_answers_as_the_real_one_and_oc_reads_its_release() {
    let Some(site) = Workstation::new() else {
        return;
    };
    let real = RealRegistry::start(&site, "real").await;
    let sim = disconnected();
    let image = sim.registries().unwrap().release("4.17.11");
    let list = json(&simulated(&sim, LIST, &format!("{RELEASES}/manifests/{TAG}")).body);
    let [child, other] = [0, 1].map(|index| list["manifests"][index]["digest"].as_str().unwrap());
    let signed = format!("{}.sig", digest(&image).replace(':', "-"));
    for reference in [child, other, TAG, &signed] {
        push(&sim, &site, &real, reference).await;
    }

    let absent = format!("sha256:{}", "5e".repeat(32));
    let manifest = simulated(&sim, SINGLE, &format!("{RELEASES}/manifests/{child}"));
    let layer = super::layer_of(&manifest.body);
    let all = [SINGLE, LIST, OCI].join(",");
    let mut requests = vec![("*/*", format!("blobs/{layer}")), ("*/*", format!("blobs/{absent}"))];
    for reference in [TAG, digest(&image), child, &signed, "none", &absent] {
        let path = format!("manifests/{reference}");
        requests.extend(["*/*", SINGLE, &all].map(|accept| (accept, path.clone())));
    }
    for (accept, path) in requests {
        let path = format!("{RELEASES}/{path}");
        let expected = real.send(&site, &format!("-H Accept:{accept}"), &path).await;
        let found = simulated(&sim, accept, &path);
        assert_eq!(essence(found), essence(expected), "{path} as {accept}");
    }

    site.log_in("auth.json", &[&real], PASSWORD);
    let line = format!("oc adm release info -o json {}/{RELEASES}:{TAG}", real.host);
    let info = json(site.run(&line).await.as_bytes());
    assert_eq!(info["listDigest"], digest(&image));
    assert_eq!(info["metadata"]["version"], "4.17.11");
    let first = &info["references"]["spec"]["tags"][0]["from"]["name"];
    assert_eq!(*first, release_images(&image)[0].1);
}

#[tokio::test]
async fn real_gpg_takes_the_simulated_key_and_signatures() {
    let Some(site) = Workstation::new() else {
        return;
    };
    let sim = disconnected();
    let namespace = Some("openshift-config-managed");
    let keys = sim.store().get(&CONFIGMAPS, namespace, "release-verification").unwrap();
    site.write("key.asc", keys["data"]["verifier-public-key-redhat"].as_str().unwrap());
    site.run("gpg --batch --homedir . --output key.gpg --dearmor key.asc").await;
    assert_eq!(std::fs::read(site.path("key.gpg")).unwrap(), public_key());
    let image = sim.registries().unwrap().release("4.17.11");
    site.write("signature", signature(digest(&image)));
    let claim = site.run("gpgv --homedir . --keyring ./key.gpg --output - signature").await;
    let signed = &json(claim.as_bytes())["critical"]["image"]["docker-manifest-digest"];
    assert_eq!(signed, digest(&image));
}
