//! Which workers run plain RHEL, and how far their playbook has got.

pub mod mark;
pub mod nodes;
