//! Authenticated encryption as a codec.

use std::{fmt, io, iter};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use ring::error::Unspecified;
use ring::hkdf::{HKDF_SHA256, Prk, Salt};
use ring::rand::{SecureRandom, SystemRandom};

use super::{Codec, invalid};

const VERSION: u8 = 1;

/// The version and 24 random bytes.
const HEADER_BYTES: usize = 25;

/// Encrypts with AES-256-GCM, and adds 41 bytes to each field.
///
/// Each field has a key of its own, derived from yours and 192 random bits, so a key does not wear
/// out with use.
///
/// ```
/// use windlass_engine::journal::{Codec, Encryption};
///
/// # let (old_key, new_key) = ([1; 32], [2; 32]);
/// let stored = Encryption::new(old_key).encode(b"card 4242")?;
/// assert!(Encryption::new(new_key).decode(&stored).is_err());
/// assert_eq!(Encryption::new(new_key).or_earlier(old_key).decode(&stored)?, b"card 4242");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone)]
pub struct Encryption {
    current: Prk,
    earlier: Vec<Prk>,
}

impl Encryption {
    /// Encrypts and decrypts with this key, which must be random bytes and not a password.
    pub fn new(key: [u8; 32]) -> Self {
        Self { current: extract(&key), earlier: Vec::new() }
    }

    /// Also decrypts what an earlier key encrypted. Keep that key until the runs written with it
    /// are pruned.
    #[must_use]
    pub fn or_earlier(mut self, key: [u8; 32]) -> Self {
        self.earlier.push(extract(&key));
        self
    }
}

impl Codec for Encryption {
    fn encode(&self, plain: &[u8]) -> io::Result<Vec<u8>> {
        let mut header = [VERSION; HEADER_BYTES];
        SystemRandom::new()
            .fill(&mut header[1..])
            .map_err(|_| io::Error::other("the system gave no random bytes"))?;
        seal(&self.current, &header, plain)
            .map_err(|_| invalid("the value is too large to encrypt"))
    }

    fn decode(&self, stored: &[u8]) -> io::Result<Vec<u8>> {
        let Some((header @ [VERSION, ..], sealed)) = stored.split_at_checked(HEADER_BYTES) else {
            return Err(invalid("it was written with another codec"));
        };
        iter::once(&self.current)
            .chain(&self.earlier)
            .find_map(|key| open(key, header, sealed).ok())
            .ok_or_else(|| invalid("the encryption key is wrong, or the data was changed"))
    }
}

impl fmt::Debug for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encryption").finish_non_exhaustive()
    }
}

fn extract(key: &[u8; 32]) -> Prk {
    Salt::new(HKDF_SHA256, b"windlass journal encryption").extract(key)
}

/// The key of one field. It encrypts once, so its nonce can be fixed.
fn derive(key: &Prk, header: &[u8]) -> Result<(LessSafeKey, Nonce), Unspecified> {
    Ok((
        LessSafeKey::new(key.expand(&[header], &AES_256_GCM)?.into()),
        Nonce::assume_unique_for_key([0; NONCE_LEN]),
    ))
}

fn seal(key: &Prk, header: &[u8], plain: &[u8]) -> Result<Vec<u8>, Unspecified> {
    let (key, nonce) = derive(key, header)?;
    let mut stored = [header, plain].concat();
    let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut stored[header.len()..])?;
    stored.extend_from_slice(tag.as_ref());
    Ok(stored)
}

fn open(key: &Prk, header: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Unspecified> {
    let (key, nonce) = derive(key, header)?;
    let mut plain = sealed.to_vec();
    let length = key.open_in_place(nonce, Aad::empty(), &mut plain)?.len();
    plain.truncate(length);
    Ok(plain)
}
