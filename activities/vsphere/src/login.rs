//! Which vCenter, and the user's login to it, from the variables of `govc`.

use std::fmt;
use std::path::Path;

use http::uri::Authority;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use windlass_cluster::outside::Outside;
use windlass_engine::secrets::remember;

use crate::xml::{escaped, field};

/// `HOST` or `HOST:PORT`. It is always reached over TLS.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct VcenterName(String);

impl VcenterName {
    /// The vCenter of a `GOVC_URL`, which may have a login.
    pub fn in_url(url: &str) -> Result<Self, String> {
        let (scheme, _, rest) = split_url(url);
        format!("{scheme}{rest}").try_into()
    }

    /// Whether the cluster means this vCenter by `server`, which has no port.
    pub(crate) fn is_server(&self, server: &str) -> bool {
        let host = |text: &str| Some(text.parse::<Authority>().ok()?.host().to_lowercase());
        host(&self.0) == host(server)
    }
}

impl TryFrom<String> for VcenterName {
    type Error = String;

    /// No error repeats the text, which may have a password.
    fn try_from(text: String) -> Result<Self, String> {
        let (scheme, login, rest) = split_url(&text);
        if !matches!(scheme, "" | "https://") {
            return Err("a vCenter is only reached over https".to_owned());
        }
        if !login.is_empty() {
            return Err("the name of a vCenter is recorded, and must not have a login".to_owned());
        }
        let name = rest.trim_end_matches('/');
        let name = name.strip_suffix("/sdk").unwrap_or(name).to_lowercase();
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:[]".contains(c);
        let is_valid =
            |it: Authority| !it.host().is_empty() && (it.host() == name || it.port_u16().is_some());
        if !name.chars().all(is_plain) || !name.parse().is_ok_and(is_valid) {
            return Err("the name of a vCenter is HOST or HOST:PORT".to_owned());
        }
        Ok(Self(name.strip_suffix(":443").unwrap_or(&name).to_owned()))
    }
}

impl fmt::Display for VcenterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The scheme with its `://`, the login and the rest.
fn split_url(url: &str) -> (&str, &str, &str) {
    let url = url.trim();
    let scheme = url.split_once("://").map(|(scheme, _)| scheme);
    let scheme = scheme.filter(|it| it.chars().all(char::is_alphanumeric));
    let (scheme, rest) = url.split_at(scheme.map_or(0, |it| it.len() + "://".len()));
    let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
    (scheme, login, rest)
}

/// It can't be printed.
pub(crate) struct Login {
    user: String,
    password: String,
}

impl Login {
    pub(crate) fn read(outside: Outside<'_>, vcenter: &VcenterName) -> Result<Self, String> {
        let url = outside.variable("GOVC_URL").unwrap_or_default();
        let [user, password] = login_in_url(&url, vcenter);
        let read = |name: &str, in_url: String| {
            let Some(value) = outside.login_variable(name) else {
                let missing = format!(
                    "there is no login for vCenter {vcenter}; set GOVC_USERNAME and GOVC_PASSWORD \
                     where windlass runs"
                );
                return Some(in_url).filter(|it| !it.is_empty()).ok_or(missing);
            };
            if !Path::new(&value).is_absolute() {
                return Ok(value);
            }
            let unreadable = |_| format!("the file that {name} names is empty or can't be read");
            let in_file = outside.login_file(Path::new(&value)).map_err(unreadable)?;
            Ok(in_file.unwrap_or(value))
        };
        let user = read("GOVC_USERNAME", user)?;
        let password = read("GOVC_PASSWORD", password)?;
        if !outside.is_simulated() {
            remember(&password);
        }
        Ok(Self { user, password })
    }

    pub(crate) fn arguments(&self) -> String {
        field("userName", &self.user) + &field("password", &self.password)
    }

    /// What a server has said, without this login.
    pub(crate) fn hide_in(&self, text: &str) -> String {
        // The server writes `name@domain` as `DOMAIN\name`.
        let name = self.user.rsplit_once('@').map(|(it, _)| format!("\\{it}"));
        let both = [&self.password, &self.user].into_iter();
        let secrets = both.flat_map(|it| [it.clone(), escaped(it)]).chain(name);
        secrets.fold(text.to_owned(), |text, it| text.replace(&it, "(login)"))
    }
}

/// A login in a URL is for that URL's vCenter alone.
fn login_in_url(url: &str, vcenter: &VcenterName) -> [String; 2] {
    if VcenterName::in_url(url).as_ref() != Ok(vcenter) {
        return Default::default();
    }
    let (_, login, _) = split_url(url);
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    [user, password].map(|text| percent_decode_str(text).decode_utf8_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_no_login_and_no_other_scheme() {
        let check = |text: &str, expect: &str| {
            let read = VcenterName::try_from(text.to_owned());
            let shown = read.map_or_else(|why| why, |name| format!("={name}="));
            assert!(shown.contains(expect) && !shown.contains("hunter"), "{shown}");
        };
        check("VC.example.com", "=vc.example.com=");
        check("https://vc.example.com:443/sdk/", "=vc.example.com=");
        check("[::1]:8443", "=[::1]:8443=");
        check("http://vc.example.com", "only reached over https");
        check("ana:hunter2@vc.example.com", "must not have a login");
        for odd in ["", ":1", "ana:hunter2", "vc/other", "vc;id", "vc:99999"] {
            check(odd, "HOST or HOST:PORT");
        }
    }

    /// Catches: the login of one vCenter goes to another.
    #[test]
    fn a_login_in_the_url_is_only_for_its_vcenter() {
        let url = "https://ana@vsphere.local:a%2Fb+c%+A%@one.example.com/sdk";
        let login = |name: &str| login_in_url(url, &name.to_owned().try_into().unwrap());
        assert_eq!(login("one.example.com"), ["ana@vsphere.local", "a/b+c%+A%"]);
        assert_eq!(login("two.example.com"), ["", ""]);
        assert_eq!(login("one.example.com:8443"), ["", ""]);
    }

    #[test]
    fn a_fault_does_not_repeat_the_login() {
        let login = Login { user: "ana@corp".to_owned(), password: "a<b".to_owned() };
        let hidden = login.hide_in("ana@corp, CORP\\ana, a<b, a&lt;b");
        assert_eq!(hidden, "(login), CORP(login), (login), (login)");
    }
}
