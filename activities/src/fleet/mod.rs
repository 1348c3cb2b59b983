//! A fleet's operations on the runs of its clusters, its children. They act on a [`FleetPort`],
//! not on a cluster.

mod children;
mod port;

pub use children::{AwaitChild, CancelChild, CheckMember, WithdrawChild};
pub use port::{
    Adoption, ChildCancel, ChildEnd, ChildStart, FleetPort, MemberHealth, NoFleet, PlanChange,
    PortFuture, StartChild, Withdrawal,
};
