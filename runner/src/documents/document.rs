//! The name and type of a value.

use std::borrow::Cow;
use std::marker::PhantomData;

use crate::failure::Failure;

/// A value that is stored as JSON. Earlier releases read it too, so its names must not change.
pub struct Document<T> {
    /// Its path below the journal's directory.
    pub(super) file: Cow<'static, str>,
    /// Its name among the values in etcd.
    pub(super) key: Cow<'static, str>,
    /// What a person can do if it is not valid.
    pub(super) remedy: Cow<'static, str>,
    value: PhantomData<fn() -> T>,
}

impl<T> Document<T> {
    /// It has this name in a directory and in etcd.
    pub const fn new(name: &'static str, remedy: &'static str) -> Self {
        Self {
            file: Cow::Borrowed(name),
            key: Cow::Borrowed(name),
            remedy: Cow::Borrowed(remedy),
            value: PhantomData,
        }
    }

    /// For names that differ, or are only known at run time.
    pub fn named(file: &str, key: &str, remedy: &str) -> Self {
        Self {
            file: Cow::Owned(file.to_owned()),
            key: Cow::Owned(key.to_owned()),
            remedy: Cow::Owned(remedy.to_owned()),
            value: PhantomData,
        }
    }

    pub(crate) fn key(&self) -> &str {
        &self.key
    }
}

/// What a store had for a document.
pub struct Found<T> {
    /// `None` if it is missing, and an error if it is not valid.
    pub value: Result<Option<T>, Failure>,
    pub revision: Revision,
}

/// In etcd, it changes with each write. The default is that of a missing document.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Revision(pub(super) i64);
