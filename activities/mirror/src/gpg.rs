//! Just enough OpenPGP to read what a signature claims. `gpgv` judges whether it is good.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::{DeflateDecoder, ZlibDecoder};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::outside::Program;
use windlass_common::card::minutes;
use windlass_engine::ActivityError;
use windlass_openshift::registry::Digest;

use crate::disk::unwritable;

pub(crate) const GPGV: &str = "gpgv";

/// A signature takes less than a kilobyte.
pub(crate) const MAX_SIGNATURE_BYTES: u64 = 50 << 10;

const COMPRESSED: u8 = 8;
const LITERAL: u8 = 11;

/// Whether the signed text names this digest.
///
/// upstream: release-signature-claim
pub(crate) fn claims(signature: &[u8], digest: &Digest) -> bool {
    let claim = literal(signature, true).and_then(|text| serde_json::from_slice(&text).ok());
    claim.is_some_and(|claim: Value| {
        let critical = &claim["critical"];
        critical["type"] == "atomic container signature"
            && critical["image"]["docker-manifest-digest"] == digest.as_str()
    })
}

/// The text of a message.
fn literal(mut message: &[u8], may_inflate: bool) -> Option<Vec<u8>> {
    loop {
        match packet(&mut message)? {
            (COMPRESSED, body) if may_inflate => {
                let reader: Box<dyn std::io::Read> = match body.split_first()? {
                    (0, data) => Box::new(data),
                    (1, data) => Box::new(DeflateDecoder::new(data)),
                    (2, data) => Box::new(ZlibDecoder::new(data)),
                    _ => return None,
                };
                let mut inner = Vec::new();
                reader.take(MAX_SIGNATURE_BYTES).read_to_end(&mut inner).ok()?;
                return literal(&inner, false);
            }
            // A format, a file name with its length, and a date come first.
            (LITERAL, body) => return Some(body.get(6 + usize::from(*body.get(1)?)..)?.to_vec()),
            _ => {}
        }
    }
}

/// Takes the next packet, and returns its tag and body.
fn packet(input: &mut &[u8]) -> Option<(u8, Vec<u8>)> {
    fn number(input: &mut &[u8], width: usize) -> Option<usize> {
        let bytes = input.split_off(..width)?.iter();
        Some(bytes.fold(0, |sum, byte| (sum << 8) | usize::from(*byte)))
    }
    let header = *input.split_off_first().filter(|it| **it & 0x80 != 0)?;
    if header & 0x40 == 0 {
        let length = match header & 3 {
            3 => input.len(),
            width => number(input, 1 << width)?,
        };
        return Some(((header >> 2) & 15, input.split_off(..length)?.to_vec()));
    }
    let mut body = Vec::new();
    loop {
        let (length, is_last) = match number(input, 1)? {
            first @ ..192 => (first, true),
            first @ 192..224 => (((first - 192) << 8) + number(input, 1)? + 192, true),
            255 => (number(input, 4)?, true),
            partial => (1 << (partial & 31), false),
        };
        body.extend(input.split_off(..length)?);
        if is_last {
            return Some((header & 63, body));
        }
    }
}

/// `gpgv` reads only binary keys. One text may have several blocks.
fn dearmor(text: &str) -> Vec<u8> {
    let blocks = text.split("-----BEGIN PGP PUBLIC KEY BLOCK-----").skip(1);
    let decoded = blocks.filter_map(|block| {
        let lines = block.lines().map(str::trim);
        let lines = lines.take_while(|line| !line.starts_with(['=', '-']));
        let data: String = lines.filter(|line| !line.contains(':')).collect();
        STANDARD.decode(data).ok()
    });
    decoded.flatten().collect()
}

/// Whether this armored key has made the signature.
pub(crate) async fn is_signed_by(
    cluster: &Cluster,
    key: &str,
    signature: &[u8],
) -> Result<bool, ActivityError> {
    let dir = tempfile::tempdir().map_err(|error| unwritable(&std::env::temp_dir(), &error))?;
    let write = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        std::fs::write(&path, bytes).map_err(|error| unwritable(&path, &error))?;
        Ok::<_, ActivityError>(path.display().to_string())
    };
    let arguments =
        ["--keyring".to_owned(), write("key.gpg", &dearmor(key))?, write("signature", signature)?];
    let program = Program {
        name: GPGV,
        arguments: &arguments,
        dir: None,
        variables: &[],
        log: &dir.path().join("log"),
        effect: CommandEffect::Read,
        outlives: false,
    };
    let mut running = cluster.outside().start(&program).await?;
    let end = running.ended_within(minutes(1)).await?;
    let end = end.ok_or_else(|| ActivityError::transient("gpgv", "gpgv did not end"))?;
    Ok(end.code == 0)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn body(digest: &Digest) -> Vec<u8> {
        let claim = json!({"critical": {"type": "atomic container signature",
            "image": {"docker-manifest-digest": digest}, "identity": {"docker-reference": "r"}}});
        [b"b\x01n\0\0\0\0", claim.to_string().as_bytes()].concat()
    }

    #[test]
    fn a_claim_is_read_from_each_form_of_packet() {
        let digest = Digest::of(b"release");
        let body = body(&digest);
        let length = u16::try_from(body.len()).unwrap().to_be_bytes();
        let old = [b"\x90\x02..\xad".as_slice(), &length, &body].concat();
        let rest = u8::try_from(body.len() - 128).unwrap();
        let partial = [b"\xcb\xe7", &body[..128], &[rest], &body[128..]].concat();
        let mut zip =
            flate2::write::DeflateEncoder::new(vec![0xa3, 1], flate2::Compression::best());
        zip.write_all(&old).unwrap();
        for message in [old, partial, zip.finish().unwrap()] {
            assert!(claims(&message, &digest));
            assert!(!claims(&message, &Digest::of(b"another")));
            assert!(!claims(&message[..message.len() / 2], &digest));
        }
        assert!(!claims(b"", &digest));
    }

    #[test]
    fn every_block_of_a_key_is_decoded() {
        let block = |data: &str| {
            format!(
                "-----BEGIN PGP PUBLIC KEY BLOCK-----\nComment: x\n\n{data}\n=GmdY\n\
                 -----END PGP PUBLIC KEY BLOCK-----\n"
            )
        };
        assert_eq!(dearmor(&(block("b25l\nIQ==") + &block("dHdv"))), b"one!two");
    }

    proptest! {
        #[test]
        fn no_bytes_cause_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            prop_assert!(!claims(&bytes, &Digest::of(b"")));
        }
    }
}
