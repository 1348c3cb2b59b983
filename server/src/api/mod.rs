//! `/api/v1`: the JSON of the command line, over HTTP.

mod error;
mod files;
mod routes;

pub(crate) use error::{HttpError, JSON};
pub(crate) use routes::routes;
