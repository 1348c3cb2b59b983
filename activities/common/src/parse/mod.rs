//! Lenient parsers for user input, one per kind of value.
//!
//! Every unambiguous spelling is accepted. Ambiguous or invalid input is rejected with a
//! suggestion.

mod date;
pub mod duration;
mod node_name;
mod release;
mod scan;
mod time;
mod yaml;

pub use date::date;
pub use date::{date_ahead, dated_day_ahead, range_ahead};
pub use duration::duration;
pub use node_name::{find_node, in_natural_order};
pub use release::{minor, version};
pub use scan::{after_word, word};
pub use time::{second_ahead, time_ahead, weekday_ahead};
pub use yaml::{number, one_or_many, read_yaml};
