//! Backups, restores and deletion of hosted clusters.
