//! Reads input within its [`limits`], and describes faults in JSON and YAML in the file's terms.
//!
//! ```no_run
//! use windlass_input::{InputError, limits::HAND_WRITTEN};
//!
//! fn names() -> Result<Vec<String>, InputError> {
//!     HAND_WRITTEN.yaml(&HAND_WRITTEN.text("names.yaml")?)
//! }
//! ```
//!
//! A size alone does not bound memory: two bytes of text can take 32 once parsed, and a mapping
//! takes 640. So values are counted before a large text is parsed.

mod documents;
mod error;
mod json;
pub mod limits;
mod pasted;
mod read;
pub mod spelling;
#[cfg(test)]
mod tests;
mod yaml;

pub use documents::{Document, Documents};
pub use error::InputError;
pub use limits::Limit;
pub use pasted::{refuse_fence, with_plain_spaces};
pub use read::{SAVE_AS_UTF8, decode, files_in};
