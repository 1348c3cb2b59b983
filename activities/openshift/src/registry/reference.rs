//! The names of repositories and images.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

const ALGORITHM: &str = "sha256:";

/// `sha256:HEX`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

impl Digest {
    pub fn of(bytes: &[u8]) -> Self {
        Self(format!("{ALGORITHM}{}", HEXLOWER.encode(digest(&SHA256, bytes).as_ref())))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn hex(&self) -> &str {
        &self.0[ALGORITHM.len()..]
    }

    /// The algorithm and twelve digits.
    pub fn short(&self) -> &str {
        &self.0[..ALGORITHM.len() + 12]
    }

    /// The tag of its sigstore signature, in the same repository.
    pub fn signature_tag(&self) -> String {
        format!("sha256-{}.sig", self.hex())
    }
}

impl FromStr for Digest {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_sha256 = |hex: &str| HEXLOWER.decode(hex.as_bytes()).is_ok_and(|it| it.len() == 32);
        match text.strip_prefix(ALGORITHM) {
            Some(hex) if is_sha256(hex) => Ok(Self(text.to_owned())),
            Some(_) | None => {
                Err(format!("{text:?} is not a digest; write sha256: and 64 hexadecimal digits"))
            }
        }
    }
}

/// `HOST[:PORT]/PATH`. It is safe in an address, a file name and a line of a mapping.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Repository(String);

impl Repository {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// With its port, if it has one.
    pub fn host(&self) -> &str {
        self.0.split_once('/').map_or("", |(host, _)| host)
    }

    pub fn path(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, path)| path)
    }

    pub fn at(&self, digest: &Digest) -> Image {
        Image { repository: self.clone(), digest: digest.clone() }
    }

    /// `scope` is a repository, a path above it, a host, or `*.DOMAIN`.
    pub fn is_within(&self, scope: &str) -> bool {
        self.after(scope).is_some()
    }

    /// What follows the part that `scope` matches.
    pub(super) fn after(&self, scope: &str) -> Option<&str> {
        let Some(domain) = scope.strip_prefix('*') else {
            let rest = self.0.strip_prefix(scope)?;
            return (rest.is_empty() || rest.starts_with('/')).then_some(rest);
        };
        let name = self.host().split(':').next()?;
        name.ends_with(domain).then(|| &self.0[name.len()..])
    }
}

impl FromStr for Repository {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_host = |host: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-:[]".contains(c);
            host.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
                && host.chars().all(is_allowed)
                && !host.ends_with(':')
                && (host.contains(['.', ':']) || host == "localhost")
        };
        let is_word = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_part = |part: &str| {
            part.starts_with(is_word) && part.chars().all(|c| is_word(c) || "._-".contains(c))
        };
        match text.split_once('/') {
            Some((host, path)) if is_host(host) && path.split('/').all(is_part) => {
                Ok(Self(text.to_owned()))
            }
            // It may have a password.
            Some(_) | None if text.contains('@') => {
                Err("a repository has no @; write HOST/PATH, without a login or digest".to_owned())
            }
            Some(_) | None => Err(format!(
                "{text:?} is not a repository; write HOST/PATH, as in registry.example.com/ocp"
            )),
        }
    }
}

/// `REPOSITORY@sha256:HEX`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Image {
    pub repository: Repository,
    pub digest: Digest,
}

impl FromStr for Image {
    type Err = String;

    /// A tag before the digest is dropped.
    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, digest)) = text.rsplit_once('@') else {
            return Err(format!(
                "{text:?} is not an image with a digest; write REPOSITORY@sha256:…"
            ));
        };
        let tagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        Ok(Self {
            repository: tagged.map_or(name, |(name, _)| name).parse()?,
            digest: digest.parse()?,
        })
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.repository, self.digest)
    }
}

macro_rules! stored_as_text {
    ($($name:ty),+) => {$(
        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )+};
}
stored_as_text!(Digest, Repository, Image);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_has_a_host_a_path_and_a_digest() {
        let digest = Digest::of(b"");
        assert_eq!(digest.short(), "sha256:e3b0c44298fc");
        for (name, host, path) in [
            ("a.example.com/ocp/release", "a.example.com", "ocp/release"),
            ("mirror:5000/ocp:4.18.1", "mirror:5000", "ocp"),
            ("[::1]:5000/v4.0-art_dev", "[::1]:5000", "v4.0-art_dev"),
        ] {
            let image: Image = format!("{name}@{digest}").parse().unwrap();
            let Image { repository, .. } = &image;
            assert_eq!((repository.host(), repository.path()), (host, path));
            assert_eq!(image.to_string(), format!("{host}/{path}@{digest}"));
        }
        for name in [
            "ocp/release",
            "a.example.com",
            "a.example.com/../b",
            "a.example.com/b?c",
            "a.example.com/b=c",
            "-a.example.com/b",
            "https://a.example.com/b",
            "me:hunter2@a.example.com/b",
        ] {
            let error = format!("{name}@{digest}").parse::<Image>().unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }
        assert!("a.example.com/b@sha256:ab".parse::<Image>().is_err());
    }
}
