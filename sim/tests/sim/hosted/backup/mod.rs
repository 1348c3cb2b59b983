//! Backups, restores, moves and deletion of hosted clusters.

mod admin;
mod backups;
mod deletion;
mod moves;
mod restores;
mod volumes;
