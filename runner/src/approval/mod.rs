//! Rules about who approves: not the starter, and two people.
//!
//! Only a server knows who asks. It records its rules with the journal, so that the command line
//! refuses to approve where they apply.

mod first;
mod hold;
mod rules;

pub use first::{ApprovalSubject, FirstApproval, is_same_person};
pub use hold::{holds_start, needs_approver};
pub use rules::{ApprovalRule, ApprovalRules};
