//! Elements, found as a screen reader finds them: by role and name.

use serde_json::{Value, json};

use super::driver::WebDriver;
use crate::served::try_until;

/// The key of an element reference in WebDriver's JSON.
const REFERENCE: &str = "element-6066-11e4-a52e-4f735466cecf";

/// Narrows the search, because asking for a computed name takes one call per element.
const CANDIDATES: &str = "
    const [selector, name] = arguments;
    const texts = (e) => [e.textContent, e.ariaLabel, e.title, e.placeholder]
        .concat([...(e.labels ?? [])].map((label) => label.textContent));
    return [...document.querySelectorAll(selector)].filter((e) => e.checkVisibility()
        && texts(e).some((text) => text?.toLowerCase().includes(name)));";

/// It is looked up again for each action, because a live update may have replaced it.
#[must_use]
pub struct Element<'a> {
    driver: &'a WebDriver,
    role: &'a str,
    name: String,
}

impl<'a> Element<'a> {
    pub(super) fn new(driver: &'a WebDriver, role: &'a str, name: &str) -> Self {
        Self { driver, role, name: name.to_lowercase() }
    }

    /// Whether it is visible now.
    pub fn exists(&self) -> bool {
        self.locate().is_ok()
    }

    #[track_caller]
    pub fn click(&self) {
        self.act(|path| self.driver.post(&format!("{path}/click"), &json!({})));
    }

    #[track_caller]
    pub fn type_text(&self, text: &str) {
        let keys = json!({"text": text});
        self.act(|path| self.driver.post(&format!("{path}/value"), &keys));
    }

    /// A property of its DOM node, such as `value`.
    #[track_caller]
    pub fn property(&self, name: &str) -> Value {
        self.act(|path| self.driver.get(&format!("{path}/property/{name}")))
    }

    #[track_caller]
    fn act(&self, action: impl Fn(&str) -> Result<Value, String>) -> Value {
        let what = format!("the {} {:?}", self.role, self.name);
        try_until(&what, || action(&self.locate()?))
    }

    /// The first visible element of the role whose accessible name contains the name.
    fn locate(&self) -> Result<String, String> {
        let args = json!([selector(self.role), self.name]);
        let candidates = self.driver.script(CANDIDATES, &args)?;
        let references = candidates.as_array().into_iter().flatten();
        for id in references.filter_map(|candidate| candidate[REFERENCE].as_str()) {
            let path = format!("/element/{id}");
            let label = self.driver.get(&format!("{path}/computedlabel"))?;
            let label = label.as_str().unwrap_or_default().to_lowercase();
            if label.contains(&self.name) {
                return Ok(path);
            }
        }
        Err("the page shows no such element".to_owned())
    }
}

fn selector(role: &str) -> String {
    let implicit = match role {
        "button" => "button",
        "combobox" => "select",
        "dialog" => "dialog",
        "disclosure" => "summary",
        "heading" => "h1, h2, h3, h4",
        "link" => "a[href]",
        "searchbox" => "input[type=search]",
        "textbox" => "textarea, input:not([type]), input[type=text], input[type=password]",
        _ => return format!("[role={role}]"),
    };
    format!("{implicit}, [role={role}]")
}
