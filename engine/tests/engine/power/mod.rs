//! The journal and the worker on a disk that loses its power and its health, and under a clock that jumps.

mod clocks;
mod cuts;
mod disk;
mod faults;
mod file;
mod harness;
mod pruning;
mod seeds;
mod upkeep;
mod working;
