//! The page in Chromium. A test that fails leaves a screenshot in `target/screenshots/`.

mod decisions;
mod foreign;
mod forms;
mod hostile;
mod live;
mod login;
mod looks;
mod roles;
mod starting;
mod support;
