//! Reads and writes documents, wherever a journal keeps them.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use windlass_etcd::EtcdStore;

use super::document::{Document, Found, Revision};
use super::{directory, etcd};
use crate::failure::{Failure, FailureClass};

/// The documents of a journal, or those that a machine keeps for itself. Every call blocks.
#[derive(Clone)]
pub enum Documents {
    Directory(PathBuf),
    Etcd(EtcdStore),
}

impl Documents {
    pub fn in_directory(dir: &Path) -> Self {
        Self::Directory(dir.to_owned())
    }

    /// `None` if it is missing.
    pub fn read<T: DeserializeOwned>(&self, document: &Document<T>) -> Result<Option<T>, Failure> {
        self.find(document)?.value
    }

    /// Like [`read`](Self::read), but tells a document that is not valid from a store that fails.
    pub fn find<T: DeserializeOwned>(&self, document: &Document<T>) -> Result<Found<T>, Failure> {
        let (bytes, revision) = match self {
            Self::Directory(dir) => (directory::read(dir, &document.file)?, Revision::default()),
            Self::Etcd(store) => etcd::read(store, &document.key)?,
        };
        let value = bytes.map(|bytes| serde_json::from_slice(&bytes));
        let value = value.transpose().map_err(|error| {
            let message = format!("{} is not valid: {error}", self.place_of(document));
            Failure::new(FailureClass::Failed, message, &*document.remedy)
        });
        Ok(Found { value, revision })
    }

    /// The value survives a power cut once this returns. Of two writers, the last one wins.
    pub fn write<T: Serialize>(&self, document: &Document<T>, value: &T) -> Result<(), Failure> {
        let text = self.text_of(document, value)?;
        match self {
            Self::Directory(dir) => directory::write(dir, &document.file, &text),
            Self::Etcd(store) => Ok(store.put_value(&document.key, &text)?),
        }
    }

    /// Writes a document that still has the `known` revision, and returns the new one. `None` means
    /// that another process has written it. In a directory, the caller must hold the journal's lock.
    pub fn swap<T: Serialize>(
        &self,
        document: &Document<T>,
        known: Revision,
        value: &T,
    ) -> Result<Option<Revision>, Failure> {
        let text = self.text_of(document, value)?;
        match self {
            Self::Directory(dir) => {
                directory::write(dir, &document.file, &text)?;
                Ok(Some(known))
            }
            Self::Etcd(store) => Ok(etcd::swap(store, &document.key, known, &text)?),
        }
    }

    /// A missing document is no error.
    pub fn remove<T>(&self, document: &Document<T>) -> Result<(), Failure> {
        match self {
            Self::Directory(dir) => directory::remove(dir, &document.file),
            Self::Etcd(store) => Ok(store.delete_value(&document.key)?),
        }
    }

    fn text_of<T: Serialize>(&self, document: &Document<T>, value: &T) -> Result<String, Failure> {
        serde_json::to_string(value).map_err(|error| {
            let message = format!("{} can't be written: {error}", self.place_of(document));
            Failure::new(FailureClass::Failed, message, "fix this, then retry")
        })
    }

    fn place_of<T>(&self, document: &Document<T>) -> String {
        match self {
            Self::Directory(dir) => dir.join(&*document.file).display().to_string(),
            Self::Etcd(_) => format!("the key value/{} in etcd", document.key),
        }
    }
}
