//! Headless Chromium, driven through WebDriver.
#![expect(clippy::panic, reason = "a test fails by panicking, its helpers too")]

mod driver;
mod element;
mod window;

pub use element::Element;
pub use window::{Browser, ENTER, ESCAPE, TAB};
