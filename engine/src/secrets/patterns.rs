//! Patterns that detect secrets.

use std::ops::Range;
use std::sync::LazyLock;

use regex::{Regex, RegexSet};

use super::REDACTED;

/// Each matches one kind of secret: the last participating group, or the whole match if it has
/// none.
const PATTERNS: &[&str] = &[
    // Private keys, even with escaped newlines; to the end of the text if the END line is missing.
    r"(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----.*?(?:-----END [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----|\z)",
    // Authorization headers.
    r"(?i)\b(?:bearer|basic)\s+([a-z0-9._~+/-]{16,}=*)",
    // JSON web tokens and OpenShift tokens.
    r"\beyJ[0-9A-Za-z_-]{5,}\.[0-9A-Za-z_-]{5,}(?:\.[0-9A-Za-z_-]*)?",
    r"\bsha256~[0-9A-Za-z_-]{16,}",
    // `password=…`, quoted or up to the next separator.
    r#"(?i)(?:NAMES)\s*=\s*(?:\\?"([^"\\]+)|'([^']+)|([^\s"'&,;)\]}]+))"#,
    // The same in embedded JSON, with or without escaped quotes.
    r#"(?i)\\?"(?:auth|[0-9a-z_.-]*(?:NAMES))\\?"\s*:\s*\\?"([^"\\]+)"#,
    // The same in YAML; only for unambiguous names.
    r#"(?i)\b(?:password|passwd|passphrase):\s+["']?([^\s"']+)"#,
    // URL userinfo: the password, or all of it.
    r#"://(?:[^\s/@:"]*:)?([^\s/@"]+)@"#,
    // Keys and signatures in a URL query.
    r#"(?i)[?&](?:key|code|sig|(?:x-[a-z]+-)?(?:signature|credential))=([^\s"'&#]{6,})"#,
    // Webhooks, whose path is the secret: Slack, Teams, Discord, Mattermost, Telegram,
    // Healthchecks.
    r"(?:hooks\.slack\.com|webhook\.office\.com|api\.telegram\.org|hc-ping\.com)/([0-9A-Za-z_/@:-]{8,})",
    r#"://[^\s"]*?/(?:web)?hooks?/((?:[0-9]+/)?[0-9A-Za-z_@-]{24,}[0-9A-Za-z_/@-]*)"#,
    // Command options. `--secret NAME` often just names an object.
    r#"(?i)--(?:[a-z-]*(?:password|passwd|token|api-?key)|client-secret|pass)[ =]["']?([^\s"'-][^\s"']*)"#,
    r#"\s(?:-u ?|--user[ =])["']?[A-Za-z][^\s:"']*:([^\s"'/][^\s"']*)"#,
    r#"\b(?:(?:mysql|mariadb)[a-z-]* (?:[^\n]* )?-p|sshpass -p ?)([^\s"']+)"#,
    // Other authentication headers.
    r#"(?i)\b(?:cookie|x-auth-token|x-api-key|private-token): ?([^\s"'][^\r\n"']*)"#,
];

/// Key names that indicate a secret, for use in patterns.
const NAMES: &str =
    r"password|passwd|passphrase|token|secret|api[_-]?key|access[_-]?key|private[_-]?key";

/// Field name suffixes that indicate a secret, in lower case, without `-` and `_`.
const FIELDS: &[&str] =
    &["password", "passwd", "passphrase", "token", "secret", "apikey", "accesskey", "privatekey"];

const TESTED: &str = "the patterns are constants that a test compiles";

/// A one-pass precheck, since most texts have no secret.
static ANY: LazyLock<RegexSet> = LazyLock::new(|| RegexSet::new(sources()).expect(TESTED));
static EACH: LazyLock<Vec<Regex>> =
    LazyLock::new(|| sources().map(|source| Regex::new(&source).expect(TESTED)).collect());

/// ASCII word boundaries keep the search on its fast path for any text.
fn sources() -> impl Iterator<Item = String> {
    PATTERNS.iter().map(|pattern| pattern.replace("NAMES", NAMES).replace(r"\b", r"(?-u:\b)"))
}

pub(super) fn by_shape(text: &str) -> Vec<Range<usize>> {
    if !ANY.is_match(text) {
        return Vec::new();
    }
    let found = EACH.iter().flat_map(|pattern| pattern.captures_iter(text));
    let values = found.filter_map(|found| found.iter().flatten().last());
    values.filter(|value| !is_placeholder(value.as_str())).map(|value| value.range()).collect()
}

/// Whether a value is only our placeholder or a shell expansion.
fn is_placeholder(value: &str) -> bool {
    let is_expanded = |name: &str| {
        name.starts_with(['(', '{']) || name.chars().all(|c| c.is_ascii_uppercase() || c == '_')
    };
    value.starts_with(REDACTED) || value.strip_prefix('$').is_some_and(is_expanded)
}

/// Whether the whole value of a field of that name is a secret.
pub(crate) fn is_secret_field(name: &str) -> bool {
    let name: String =
        name.chars().filter(|c| !matches!(c, '-' | '_')).collect::<String>().to_lowercase();
    name == "auth" || name == "authorization" || FIELDS.iter().any(|field| name.ends_with(field))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expect: &[&str]) {
        let mut found: Vec<&str> = by_shape(text).into_iter().map(|range| &text[range]).collect();
        found.dedup();
        assert_eq!(found, expect, "{text}");
    }

    #[test]
    fn matches_secrets_without_surrounding_text() {
        check("Authorization: Bearer abcdefghijklmnop0123", &["abcdefghijklmnop0123"]);
        check("authorization: basic YWRtaW46aHVudGVyMg==", &["YWRtaW46aHVudGVyMg=="]);
        check("got eyJhbGciOi.eyJzdWIiOi.c2lnbmF0 there", &["eyJhbGciOi.eyJzdWIiOi.c2lnbmF0"]);
        check("logged in with sha256~abcdefghijklmnopqrst", &["sha256~abcdefghijklmnopqrst"]);
        check("connect with password=hunter2, then", &["hunter2"]);
        check("DB_PASSWORD = 'hun ter2' and API-KEY=k1&x=2", &["hun ter2", "k1"]);
        check(r#"token="a b c" secret=s3"#, &["a b c", "s3"]);
        check(r#"{"auths":{"quay.io":{"auth":"dXNlcjpwdw=="}}}"#, &["dXNlcjpwdw=="]);
        check(r#"{\"client_secret\": \"s3cr3t\"}"#, &["s3cr3t"]);
        check("password: hunter2", &["hunter2"]);
        check("https://ana:hunter2@git.example.com/x", &["hunter2"]);
        check("https://ghp_0123456789@git.example.com/x", &["ghp_0123456789"]);
        check(
            "-----BEGIN EC PRIVATE KEY-----\nMHc\n-----END EC PRIVATE KEY----- x",
            &["-----BEGIN EC PRIVATE KEY-----\nMHc\n-----END EC PRIVATE KEY-----"],
        );
        check(r"-----BEGIN PRIVATE KEY-----\nMHc", &[r"-----BEGIN PRIVATE KEY-----\nMHc"]);
        check("https://fn.example.com/run?key=k1k1k1&x=1&sig=s2s2s2", &["k1k1k1", "s2s2s2"]);
        check("https://hooks.slack.com/services/T0/B0/abc", &["services/T0/B0/abc"]);
        check(
            "https://chat.example.com/hooks/abcdefghijklmnopqrstuvwxyz",
            &["abcdefghijklmnopqrstuvwxyz"],
        );
        check("check --token t0 --pass=p1", &["t0", "p1"]);
        check("curl -u ana:hunter2 https://example.com", &["hunter2"]);
        check("mysqladmin -h db -phunter2 ping", &["hunter2"]);
        check("Set-Cookie: id=1; session=2", &["id=1; session=2"]);
    }

    #[test]
    fn ignores_text_without_secrets() {
        for innocent in [
            "TOKEN=$(cat file) check --token $TOKEN --token-file /etc/token password=REDACTED",
            "oc patch mcp/worker -p '{}'; podman run -u 1000:1000; check -u \
             https://example.com/webhook/health?code=200",
            "the token of the bearer is not good; basic authentication failed",
            "quay.io/openshift-release-dev/ocp-release@sha256:0123456789abcdef0123456789abcdef",
            "docker://quay.io/openshift/release@sha256:0123456789abcdef",
            "secret openshift-config/pull-secret has no key auth",
            "https://api.example.com:6443/apis/config.openshift.io/v1",
            "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----",
        ] {
            check(innocent, &[]);
        }
    }

    #[test]
    fn secret_fields_match_by_suffix() {
        for name in [
            "auth",
            "password",
            "DB_PASSWORD",
            "access-token",
            "clientSecret",
            "aws_secret_access_key",
        ] {
            assert!(is_secret_field(name), "{name}");
        }
        for name in ["author", "authority", "tokens", "secretName", "key", "pass"] {
            assert!(!is_secret_field(name), "{name}");
        }
    }
}
