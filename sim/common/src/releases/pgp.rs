//! The simulated vendor's GPG key and signatures, in the format of RFC 4880. Ed25519 is
//! deterministic, so a signature is checked by making it again.

use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

use super::RELEASES;

/// It guards nothing: only the simulator trusts this key.
const SEED: &[u8; 32] = b"the simulated vendor's own seed.";
const USER: &[u8] = b"Simulated releases <releases@example.com>";
const CREATED: [u8; 4] = 1_700_000_000_u32.to_be_bytes();

/// The numbers of the algorithms.
const EDDSA: u8 = 22;
const HASH: u8 = 8;
const CURVE: [u8; 10] = [9, 0x2b, 6, 1, 4, 1, 0xda, 0x47, 0x0f, 1];
/// The header of a deflated packet that lasts to the end.
const COMPRESSED: [u8; 2] = [0xa3, 1];

/// The packet tags.
const SIGNATURE: u8 = 2;
const ONE_PASS: u8 = 4;
const PUBLIC_KEY: u8 = 6;
const LITERAL: u8 = 11;
const USER_ID: u8 = 13;

/// The keyring that verifies the signatures.
pub fn public_key() -> Vec<u8> {
    let key = key_packet();
    let user = [&[0xb4, 0, 0][..], &length(USER), USER].concat();
    let certified = sign(0x13, &[&key[..], &user].concat());
    [key, packet(USER_ID, USER), certified].concat()
}

pub(crate) fn armored_key() -> String {
    let key = public_key();
    let checksum = key.iter().fold(0x00b7_04ce_u32, |sum, byte| {
        (0..8).fold(sum ^ (u32::from(*byte) << 16), |sum, _| {
            (sum << 1) ^ (((sum >> 23) & 1) * 0x0186_4cfb)
        })
    });
    let lines: Vec<String> = key.chunks(48).map(|it| STANDARD.encode(it)).collect();
    format!(
        "-----BEGIN PGP PUBLIC KEY BLOCK-----\nComment: simulated\n\n{}\n={}\n\
         -----END PGP PUBLIC KEY BLOCK-----\n",
        lines.join("\n"),
        STANDARD.encode(&checksum.to_be_bytes()[1..])
    )
}

/// The signature of a release's digest, as a store or a ConfigMap holds it.
pub fn signature(digest: &str) -> Vec<u8> {
    let claim = claim(digest);
    let announced = [&[3, 0, HASH, EDDSA][..], &fingerprint()[12..], &[1]].concat();
    let literal = [&[b'b', 0][..], &CREATED, claim.as_bytes()].concat();
    let packets =
        [packet(ONE_PASS, &announced), packet(LITERAL, &literal), sign(0, claim.as_bytes())];
    let mut deflated = DeflateEncoder::new(COMPRESSED.to_vec(), Compression::default());
    let written = deflated.write_all(&packets.concat());
    // Writing to memory does not fail.
    written.and_then(|()| deflated.finish()).unwrap_or_default()
}

/// The signed claim, if the signature is good.
pub fn verify(message: &[u8]) -> Option<String> {
    let mut packets = Vec::new();
    let deflated = DeflateDecoder::new(message.strip_prefix(&COMPRESSED)?);
    deflated.take(4096).read_to_end(&mut packets).ok()?;
    let text = String::from_utf8_lossy(&packets);
    let digest = text[text.find("sha256:")?..].split('"').next()?;
    (signature(digest) == message).then(|| claim(digest))
}

fn claim(digest: &str) -> String {
    let critical = json!({
        "type": "atomic container signature",
        "image": { "docker-manifest-digest": digest },
        "identity": { "docker-reference": RELEASES },
    });
    json!({ "critical": critical, "optional": { "creator": "windlass sim" } }).to_string()
}

/// `None` only if the seed had another length.
fn key_pair() -> Option<Ed25519KeyPair> {
    Ed25519KeyPair::from_seed_unchecked(SEED).ok()
}

fn key_packet() -> Vec<u8> {
    let point = key_pair().map(|pair| [&[0x40][..], pair.public_key().as_ref()].concat());
    let point = number(&point.unwrap_or_default());
    let body = [&[4][..], &CREATED, &[EDDSA], &CURVE, &point].concat();
    packet(PUBLIC_KEY, &body)
}

fn fingerprint() -> Vec<u8> {
    let sum = digest(&SHA1_FOR_LEGACY_USE_ONLY, &key_packet());
    sum.as_ref().to_vec()
}

/// A signature packet of a type.
fn sign(kind: u8, data: &[u8]) -> Vec<u8> {
    let fingerprint = fingerprint();
    let covered = [&[5, 2][..], &CREATED, &[22, 33, 4], &fingerprint].concat();
    let head = [&[4, kind, EDDSA, HASH][..], &length(&covered), &covered].concat();
    let hashed = [data, &head, &[4, 0xff, 0, 0], &length(&head)].concat();
    let hash = digest(&SHA256, &hashed);
    let issuer = [&[0, 10, 9, 16][..], &fingerprint[12..]].concat();
    let mut body = [&head[..], &issuer, &hash.as_ref()[..2]].concat();
    if let Some(pair) = key_pair() {
        let signed = pair.sign(hash.as_ref());
        body.extend(signed.as_ref().chunks(32).flat_map(number));
    }
    packet(SIGNATURE, &body)
}

fn packet(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[0x81 | (tag << 2)][..], &length(body), body].concat()
}

fn length(bytes: &[u8]) -> [u8; 2] {
    u16::try_from(bytes.len()).unwrap_or(u16::MAX).to_be_bytes()
}

/// A big number: its length in bits, then its bytes.
fn number(bytes: &[u8]) -> Vec<u8> {
    let bytes = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
    let unused = bytes.first().map_or(0, |byte| byte.leading_zeros());
    let bits = u32::from(u16::from_be_bytes(length(bytes))) * 8 - unused;
    [&bits.to_be_bytes()[2..], bytes].concat()
}
