//! Headless Chromium, driven through WebDriver.

mod driver;
mod element;
mod window;

pub use element::Element;
pub use window::{Browser, ENTER, ESCAPE, TAB};
