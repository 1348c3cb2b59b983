//! Tests that run the `windlass` binary.
#![cfg(test)]

mod archive;
mod backup;
mod borders;
mod bug_report;
mod check;
mod contexts;
mod damaged;
mod dumps;
mod gates;
mod hints;
mod history;
mod hosted;
mod inherit;
mod journal;
mod kube_ovn;
mod limits;
mod login;
mod newer;
mod nights;
mod one_screen;
mod operators;
mod overrides;
mod overtaken;
mod rehearse;
mod rehearse_continued;
mod served;
mod shifts;
mod stops;
mod streams;
mod support;
mod takeover;
mod unfinished;
mod usage;
mod words;
mod workers;
