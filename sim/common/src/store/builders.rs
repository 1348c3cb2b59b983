//! Shorthand for declaring resources.

use super::{Column, ResourceType, columns};

pub(super) const fn builtin(
    group: &'static str,
    version: &'static str,
    names: [&'static str; 3],
    short: &'static [&'static str],
) -> ResourceType {
    let [plural, singular, kind] = names;
    ResourceType {
        group,
        version,
        plural,
        singular,
        kind,
        namespaced: false,
        short_names: short,
        status: false,
        scale: false,
        generation: false,
        custom: false,
        columns: columns::DEFAULT,
    }
}

pub(super) const fn custom(
    group: &'static str,
    version: &'static str,
    names: [&'static str; 3],
    short: &'static [&'static str],
) -> ResourceType {
    ResourceType { custom: true, generation: true, ..builtin(group, version, names, short) }
}

impl ResourceType {
    pub(super) const fn namespaced(self) -> Self {
        Self { namespaced: true, ..self }
    }

    pub(super) const fn with_status(self) -> Self {
        Self { status: true, ..self }
    }

    pub(super) const fn scalable(self) -> Self {
        Self { scale: true, ..self }
    }

    pub(super) const fn counting(self) -> Self {
        Self { generation: true, ..self }
    }

    pub(super) const fn shown_as(self, columns: &'static [Column]) -> Self {
        Self { columns, ..self }
    }
}
