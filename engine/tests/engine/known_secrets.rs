//! Secrets are removed by their value, and ordinary text stays.

use windlass_engine::Json;
use windlass_engine::secrets::{remember, remember_address, scrub, scrub_json, scrub_output};

#[test]
fn a_distinct_value_is_removed_everywhere() {
    remember("Tr0ub4dor\"3\n");
    assert_eq!(scrub("+ test -n xTr0ub4dor\"3y"), "+ test -n xREDACTEDy");
    let json = Json::of(&["said Tr0ub4dor\"3"]).unwrap();
    assert_eq!(scrub_json(json).as_str(), r#"["said REDACTED"]"#);
}

#[test]
fn a_value_that_could_be_a_name_is_removed_only_where_a_program_prints_it_alone() {
    remember("quayside");
    remember("ok");
    let text = "ok: 'quayside', quayside-etcd, my.quayside, quaysides, quayside.";
    assert_eq!(scrub(text), text);
    assert_eq!(
        scrub_output(text),
        "ok: 'REDACTED', quayside-etcd, my.quayside, quaysides, REDACTED."
    );
}

#[test]
fn an_address_is_removed_from_output_and_its_parts_stay_in_results() {
    let key = "7f3a9c1e-55d0-4b7a-9e11-0c2d4e6f8a10";
    remember_address(&format!("https://ping.example.com/services/{key}"));
    assert_eq!(scrub(key), key);
    let printed = format!("no services at /services/{key} of ping.example.com");
    assert_eq!(scrub_output(&printed), "no services at /services/REDACTED of ping.example.com");
}
