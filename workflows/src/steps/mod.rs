//! Steps that several subjects share, named as in the manual. They import no subject.

pub(crate) mod accounts;
pub(crate) mod acknowledgements;
pub(crate) mod backup;
pub(crate) mod health_checks;
pub(crate) mod nodes;
pub(crate) mod pools;
pub(crate) mod rounds;
pub(crate) mod turns;
