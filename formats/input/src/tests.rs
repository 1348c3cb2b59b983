use std::io;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::limits::{GRAPH, HAND_WRITTEN, LOGIN, SNAPSHOT};
use crate::{Documents, InputError, Limit, decode};

#[derive(Deserialize, PartialEq, Debug)]
#[serde(deny_unknown_fields)]
struct Shop {
    name: String,
    #[serde(default)]
    doors: u8,
    #[serde(default)]
    is_open: bool,
    #[serde(default)]
    shelves: Vec<String>,
}

/// Each text must be refused with a message that starts as expected.
fn assert_refused(read: impl Fn(&str) -> Result<Shop, InputError>, cases: &[(&str, &str)]) {
    let wrong = cases.iter().filter_map(|(text, expect)| {
        let said = read(text).map_or_else(String::from, |shop| format!("{shop:?}"));
        (!said.starts_with(expect)).then(|| format!("{text:.80?}: {said}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn yaml_faults_use_the_files_own_terms() {
    let deep = format!("name: x\nshelves: {}", "[".repeat(1000));
    let cases = [
        ("doors: 1\nname:\n", "line 2: `name` is empty; fill it in"),
        ("doors: 1\n", "line 1: `name` is missing; add it"),
        ("name: x\ndoor: 2\n", "line 2: there is no field `door` here; did you mean `doors`?"),
        ("roof: 2\n", "line 1: there is no field `roof` here; known are name, doors"),
        ("name: x\ndoors: two # or so\n", "line 2: `doors` can't be two; write a whole number"),
        ("{name: x, doors: 300}", "line 1: `doors` can't be 300; write a whole number"),
        ("is_open: maybe", "line 1: `is_open` can't be maybe; write true or false"),
        ("name: x\nshelves: 5\n", "line 2: `shelves` must be a list"),
        ("name: [x]\n", "line 1: `name` must be one text"),
        ("name: x\nname: y\n", "line 2: `name` is there twice"),
        ("- x\n", "line 1: this must have fields of its own"),
        ("# nothing\n", "it is empty; write something into it"),
        ("name: x\n\tdoors: 2\n", "line 2: it is indented with a tab"),
        ("name: x\nshelves:\n\t- a\n", "line 3: it is indented with a tab"),
        ("name: x\ndoors\u{a0}: 2\n", "line 2: it has a no-break space"),
        ("```yaml\nname: x\n```\n", "line 1: this is a Markdown fence"),
        ("  ```yaml\n  name: x\n  ```\n", "line 1: this is a Markdown fence"),
        ("name: x\n---\nname: y\n", "line 3: a second document begins here"),
        ("name: \"x", "line 1: a quote is not closed"),
        ("name: \"C:\\dir\"", "line 1: a backslash in double quotes"),
        ("name: x\nshelves: [a}", "line 2: a bracket is not closed"),
        ("name: a: b\n", "line 1: this is not YAML; check the indentation"),
        (&deep, "line 2: it is nested too deeply"),
    ];
    assert_refused(|text| HAND_WRITTEN.yaml(text), &cases);
}

#[test]
fn a_no_break_space_is_a_space_if_typed_and_else_named() {
    let typed: Shop =
        HAND_WRITTEN.yaml("name:\u{a0}a\u{a0}b\nshelves:\n\u{a0}-\u{a0}c\n---\n").unwrap();
    assert_eq!((&*typed.name, &*typed.shelves[0]), ("a\u{a0}b", "c"));
    for limit in [LOGIN, SNAPSHOT] {
        let cases = [
            ("doors: 1\nname:\u{a0}x\n", "line 2: it has a no-break space"),
            ("shelves:\n\u{a0} - a\n", "line 2: it has a no-break space"),
        ];
        assert_refused(|text| limit.yaml(text), &cases);
    }
    let prose: Shop = SNAPSHOT.yaml("name: |\n  \u{a0}a:\u{a0}b\n").unwrap();
    assert_eq!(prose.name, "\u{a0}a:\u{a0}b\n");
}

#[test]
fn json_faults_use_the_files_own_terms() {
    let cases = [
        (" \n", "it is empty"),
        ("{\n\"name\": \"x", "line 2: it is cut off"),
        ("{}", "line 1: `name` is missing"),
        ("{\"nane\": 1}", "line 1: there is no field `nane` here; did you mean `name`?"),
        ("{\"name\": \"\", \"name\": \"\"}", "line 1: `name` is there twice"),
        ("{\n\"name\": 1}", "line 2: a value is not of the kind"),
        ("{\n\u{a0}\"name\": \"x\"}", "line 2: it has a no-break space"),
        ("{\"name\": \"a\tb\"}", "line 1: a tab is not allowed here"),
        ("```json\n{}\n```", "line 1: this is a Markdown fence"),
        ("{\"name\": \"x\"}\n{}", "line 2: a second document begins here"),
        ("<html>", "line 1: this is not JSON"),
    ];
    assert_refused(|text| GRAPH.json(text), &cases);
    let deep = GRAPH.json::<Value>(&"[".repeat(1000)).unwrap_err();
    assert_eq!(deep.to_string(), "line 1: it is nested too deeply");
}

#[test]
fn no_message_quotes_a_secret() {
    for text in [
        "hunter2",
        "hunter2: x",
        "doors: hunter2",
        "name: x\nhunter2: 1\nhunter2: 2",
        "{\"hunter2\": 1}",
        "{\"doors\": \"hunter2\"}",
    ] {
        for read in [LOGIN.yaml::<Shop>(text), LOGIN.json(text)] {
            let said = String::from(read.unwrap_err());
            assert!(!said.contains("hunter2"), "{said}");
        }
    }
}

#[test]
fn both_formats_count_values_alike() {
    // Two collections with entries, two empty ones, three keys and two scalars.
    let text = r#"{"a": [1, "x,\"[:"], "b": {}, "c": [ ]}"#;
    for (values, fits) in [(27, true), (26, false)] {
        let limit = Limit { values, ..GRAPH };
        let expect = (!fits).then(|| limit.too_many_values());
        assert_eq!(limit.json::<Value>(text).err(), expect);
        assert_eq!(limit.yaml::<Value>(text).err(), expect);
    }
    let limit = Limit { values: 30, ..GRAPH };
    let refused = Err(limit.too_many_values());
    assert_eq!(limit.json_documents::<Value>(&"1 ".repeat(31)), refused);
    assert_eq!(limit.yaml_documents::<Value>(&"--- 1\n".repeat(31)), refused);
    let key = limit.yaml::<Value>("? [a, b]\n: c\n").unwrap_err();
    assert_eq!(key.to_string(), "line 1: a key must be one text");
}

#[test]
fn one_value_has_a_limit() {
    let text = format!("[\"{}\"]", "x".repeat((16 << 20) + 1));
    for read in [GRAPH.json::<Value>(&text), GRAPH.yaml(&text)] {
        let fault = read.err().unwrap().fault;
        assert!(fault.starts_with("it has more than 16 MiB in one value"));
    }
}

#[test]
fn aliases_are_bounded() {
    let fat = format!("a: &a {}\nb: [{}]", "x".repeat(200_000), "*a,".repeat(99));
    let fault = |limit: Limit, text: &str| limit.yaml::<Value>(text).unwrap_err().fault;
    assert_eq!(fault(HAND_WRITTEN, &fat), "its aliases repeat too much");
    let plain = "a: &a 1\nb: *a\n";
    assert_eq!(HAND_WRITTEN.yaml::<Value>(plain).unwrap()["b"], 1);
    assert_eq!(fault(SNAPSHOT, plain), "snapshots can't have anchors or aliases");
}

#[test]
fn text_is_read_in_the_encodings_that_editors_write() {
    let text = "zone: Europe/Berlin\r\n# Jahresübergang\r\n";
    let marked = format!("\u{feff}{text}");
    let wide = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
    for bytes in
        [text.into(), marked.clone().into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)]
    {
        assert_eq!(decode(bytes).as_deref(), Ok(text));
    }
    let refusal = |bytes: &[u8]| decode(bytes.to_vec()).unwrap_err().to_string();
    assert_eq!(refusal(b"zone: UTC\n# Jahres\xfcbergang\n"), "line 2: a character is not UTF-8");
    assert!(refusal(b"z\0o\0n\0e\0").contains("without a byte-order mark"));
}

#[test]
fn a_source_may_reach_its_limit_but_not_pass_it() {
    let limit = Limit { bytes: 4, ..LOGIN };
    assert_eq!(limit.read_from(&mut &b"four"[..]).unwrap(), b"four");
    for refused in [limit.read_from(&mut &b"five!"[..]), limit.read("/dev/zero")] {
        assert_eq!(InputError::from(refused.unwrap_err()), limit.too_large());
    }
}

#[test]
fn a_pipe_needs_a_writer() {
    let dir = tempfile::tempdir().unwrap();
    let [idle, used] = ["idle", "used"].map(|name| dir.path().join(name));
    let made = std::process::Command::new("mkfifo").args([&idle, &used]).status();
    assert!(made.unwrap().success());
    let refused = crate::read::open_pipe(idle, Duration::from_millis(1)).unwrap_err();
    assert_eq!(refused.to_string(), "it is a pipe that nothing writes to");
    std::thread::scope(|scope| {
        scope.spawn(|| std::fs::write(&used, "text").unwrap());
        let file = crate::read::open_pipe(used.clone(), Duration::from_secs(600));
        assert_eq!(io::read_to_string(file.unwrap()).unwrap(), "text");
    });
}

#[test]
fn a_directory_has_a_limit() {
    let dir = tempfile::tempdir().unwrap();
    for number in 0..=crate::limits::DIRECTORY_FILES {
        std::fs::write(dir.path().join(number.to_string()), "").unwrap();
    }
    let refused = crate::files_in(dir.path(), &|_| true).unwrap_err();
    assert!(refused.to_string().starts_with("it has more than 2,000 files"));
    let files = crate::files_in(dir.path(), &|path| !path.ends_with("0")).unwrap();
    assert_eq!(files[..2], ["1", "10"].map(|name| dir.path().join(name)));
}

#[test]
fn a_stream_is_split_at_any_buffer_size() {
    let split = |text: &str, capacity: usize| {
        let mut from = io::BufReader::with_capacity(capacity, text.as_bytes());
        let mut documents = Documents::new(&mut from, Limit { bytes: 20, ..GRAPH }).unwrap();
        let read = std::iter::from_fn(|| documents.read().transpose());
        let shown = read.map(|it| it.map(|it| format!("{}|{}", it.lines_before, it.text)));
        shown.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())
    };
    for capacity in [1, 2, 3, 100] {
        let json = split("{\"a\":\n\"}\\\"\"}\n{\"b\":[]}\n", capacity);
        assert_eq!(json.unwrap(), ["0|{\"a\":\n\"}\\\"\"}", "1|\n{\"b\":[]}"]);
        let yaml = split("---\na: 1\n---\r\n# no\n---\nb: 2", capacity);
        assert_eq!(yaml.unwrap(), ["1|a: 1\n", "5|b: 2"]);
        for text in ["{\n}{\"a\": \"longer than the limit\"}", "---\na: longer than the limit\n"] {
            let refused = split(text, capacity).unwrap_err();
            assert!(refused.starts_with("line 2: it has more than 20 bytes"), "{refused}");
        }
    }
}
