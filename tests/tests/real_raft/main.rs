//! Tests against real `ovsdb-server` clusters.
#![cfg(test)]

mod ovn_activities;
mod ovn_real;
mod ovn_real_command;
mod ovn_real_kills;
mod ovn_real_lost;
mod ovn_real_midway;
