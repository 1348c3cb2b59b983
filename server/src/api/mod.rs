//! `/api/v1`: the JSON of the command line, over HTTP.

mod error;
mod routes;

pub(crate) use error::ApiError;
pub(crate) use routes::respond;
