//! An untrusted history export.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use windlass_engine::Record;
use windlass_engine::archive::{self, Archive, Export, ReadError, Redactor};
use windlass_engine::journal::JournalReader;

use super::{bounded, corpus};

/// The parsed contents of an export.
type ParsedExport = (Archive, Vec<Record>);

/// The contents that the key signed.
static SIGNED: LazyLock<Vec<ParsedExport>> =
    LazyLock::new(|| seeds().iter().map(|seed| read(seed).unwrap()).collect());

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn public() -> String {
    BASE64.encode(key().public_key().as_ref())
}

/// A history, unmodified and redacted.
pub fn seeds() -> Vec<Vec<u8>> {
    let journal = JournalReader::open(&corpus("eus-update-r2-rejected")).unwrap();
    let run = journal.runs().runs[0].run;
    let key = key();
    let sign = |bytes: &[u8]| BASE64.encode(key.sign(bytes).as_ref());
    let written = |redactor: Option<Redactor>| {
        let mut text = Vec::new();
        let export =
            Export { run, build: "test", journal: None, key: public(), sign: &sign, redactor };
        archive::export(&journal, export, &mut text).unwrap();
        text
    };
    vec![written(None), written(Some(Redactor::new(&["4.16".to_owned()]).unwrap()))]
}

/// Input must parse fully or fail with an error message. Anything verified must be what the key
/// signed.
pub fn verify(bytes: &[u8]) -> Result<(), String> {
    let signed = &*SIGNED;
    match bounded(bytes.len(), 1 << 20, 60, || read(bytes))? {
        Ok(taken) if taken.0.signer == Some(public()) && !signed.contains(&taken) => {
            Err("something was taken that the key has not signed".to_owned())
        }
        Err(error) if error.to_string().is_empty() => Err("refused without a word".to_owned()),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn read(bytes: &[u8]) -> Result<ParsedExport, ReadError> {
    let mut records = Vec::new();
    let archive = archive::read(&mut &*bytes, &mut |record| records.push(record))?;
    Ok((archive, records))
}
