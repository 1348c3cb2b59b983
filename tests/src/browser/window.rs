//! What a person does with a browser, and what the browser observed in the meantime.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::driver::WebDriver;
use super::element::Element;
use crate::seeds::soaking;
use crate::served::try_until;

/// Keys for [`Browser::press`], as WebDriver encodes them.
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";
pub const ESCAPE: &str = "\u{e00c}";

/// Whether the page is more than a step on the way to a login's private address.
const HAS_ARRIVED: &str = "document.readyState == 'complete' && !document.querySelector('#onward')
    && !(document.querySelector('.login:not(:has(.refusal))') && localStorage.length)";

/// Dropping it saves a screenshot under its name if the test fails or `WINDLASS_SOAK` is set.
/// Declare the server first, so that it still runs then.
pub struct Browser {
    driver: WebDriver,
    name: String,
}

impl Browser {
    /// Returns `None` if Chromium is not installed.
    ///
    /// # Panics
    /// If it is missing and `WINDLASS_REAL_BROWSER` is set.
    pub fn start(name: &str) -> Option<Self> {
        Some(Self { driver: WebDriver::start()?, name: name.to_owned() })
    }

    /// Returns once the page has loaded, or the one that a login leads on to.
    #[track_caller]
    pub fn open(&self, url: &str) {
        self.post("/url", &json!({"url": url}));
        self.await_true(HAS_ARRIVED);
    }

    pub fn url(&self) -> String {
        string(&self.script("return location.href"))
    }

    /// The visible text.
    pub fn text(&self) -> String {
        try_until("a page", || self.try_text())
    }

    #[track_caller]
    pub fn await_text(&self, text: &str) {
        try_until(&format!("the text {text:?}"), || {
            let shown = self.try_text()?;
            if contains(&shown, text) { Ok(()) } else { Err(shown) }
        });
    }

    #[track_caller]
    pub fn await_no_text(&self, text: &str) {
        try_until(&format!("the text {text:?} to disappear"), || {
            let shown = self.try_text()?;
            if contains(&shown, text) { Err(shown) } else { Ok(()) }
        });
    }

    /// Waits until a JavaScript expression is true.
    #[track_caller]
    pub fn await_true(&self, expression: &str) {
        let body = format!("return Boolean({expression})");
        try_until(expression, || {
            let value = self.driver.script(&body, &json!([]))?;
            if value == true { Ok(()) } else { Err(self.try_text()?) }
        });
    }

    /// The role `disclosure` stands for `<summary>`. Case does not matter in the name.
    pub fn find<'a>(&'a self, role: &'a str, name: &str) -> Element<'a> {
        Element::new(&self.driver, role, name)
    }

    /// Runs the body of a function in the page. A returned promise is awaited.
    #[track_caller]
    pub fn script(&self, body: &str) -> Value {
        self.post("/execute/sync", &json!({"script": body, "args": []}))
    }

    /// Presses each key in turn, wherever the focus is.
    pub fn press(&self, keys: &str) {
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let strokes: Vec<Value> = keys.chars().flat_map(stroke).collect();
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": strokes});
        self.post("/actions", &json!({"actions": [keyboard]}));
    }

    /// The current tab.
    pub fn tab(&self) -> String {
        string(&self.driver.get("/window").expect("a tab is open"))
    }

    /// Opens a tab and switches to it.
    pub fn new_tab(&self) -> String {
        let tab = string(&self.post("/window/new", &json!({"type": "tab"}))["handle"]);
        self.switch_to(&tab);
        tab
    }

    pub fn switch_to(&self, tab: &str) {
        self.post("/window", &json!({"handle": tab}));
    }

    /// Closes the current tab. Switch to another one next.
    pub fn close_tab(&self) {
        let closed = self.driver.call("DELETE", "/window", &Value::Null);
        closed.expect("the tab closes");
    }

    /// Sets the size of the viewport, in CSS pixels.
    pub fn resize(&self, width: u32, height: u32) {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false,
        });
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
    }

    pub fn dark(&self) {
        let dark = json!({"features": [{"name": "prefers-color-scheme", "value": "dark"}]});
        self.devtools("Emulation.setEmulatedMedia", &dark);
    }

    /// Sends a command of the Chrome DevTools Protocol to the current tab.
    #[track_caller]
    pub fn devtools(&self, command: &str, params: &Value) -> Value {
        let call = json!({"cmd": command, "params": params});
        self.post("/goog/cdp/execute", &call)
    }

    /// The console's errors and warnings since the last call. The status of a login form is none:
    /// each link to 127.0.0.1 passes one.
    pub fn console_errors(&self) -> Vec<String> {
        let is_bad = |entry: &&Value| entry["level"] == "SEVERE" || entry["level"] == "WARNING";
        let entries = self.log("browser");
        let bad = entries.iter().filter(is_bad);
        let messages = bad.map(|entry| string(&entry["message"]));
        messages.filter(|it| !it.contains("status of 401")).collect()
    }

    /// The HTTP and HTTPS addresses that pages requested since the last call.
    pub fn requests(&self) -> Vec<String> {
        let requested = |entry: &Value| {
            let logged: Value = serde_json::from_str(entry["message"].as_str()?).ok()?;
            let url = logged["message"]["params"]["request"]["url"].as_str()?;
            url.starts_with("http").then(|| url.to_owned())
        };
        let entries = self.log("performance");
        entries.iter().filter_map(requested).collect()
    }

    /// Saves `target/screenshots/NAME.png` if `WINDLASS_SOAK` is set.
    pub fn screenshot(&self, name: &str) {
        if let Err(error) = self.try_screenshot(name) {
            panic!("no screenshot {name}: {error}");
        }
    }

    fn try_screenshot(&self, name: &str) -> Result<(), Box<dyn std::error::Error>> {
        // Rendering without a GPU is costly, and no test reads the image.
        if !soaking() && !std::thread::panicking() {
            return Ok(());
        }
        let png = BASE64.decode(string(&self.driver.get("/screenshot")?))?;
        let dir = crate::binary::profile_folder().with_file_name("screenshots");
        std::fs::create_dir_all(&dir)?;
        Ok(std::fs::write(dir.join(format!("{name}.png")), png)?)
    }

    fn try_text(&self) -> Result<String, String> {
        let body = "return document.body.innerText";
        Ok(string(&self.driver.script(body, &json!([]))?))
    }

    fn log(&self, kind: &str) -> Vec<Value> {
        let entries = self.post("/se/log", &json!({"type": kind}));
        serde_json::from_value(entries).expect("a log is a list")
    }

    #[track_caller]
    fn post(&self, path: &str, body: &Value) -> Value {
        match self.driver.post(path, body) {
            Ok(value) => value,
            Err(error) => panic!("{path} {body}: {error}"),
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if let Err(error) = self.try_screenshot(&self.name) {
            eprintln!("no screenshot {}: {error}", self.name);
        }
    }
}

/// A stylesheet may change the case.
fn contains(shown: &str, text: &str) -> bool {
    shown.to_lowercase().contains(&text.to_lowercase())
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
