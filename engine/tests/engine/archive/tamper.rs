//! Any tampering with an export is detected and attributed to the affected event.

use serde_json::Value;
use windlass_engine::archive::{ReadError, Redactor};

use crate::archive::support::{
    exported, journal, key, ordinary, public, read_back, run, sign, try_export,
};

/// The error for an export that must be invalid.
fn expect_error(bytes: &[u8], what: &str) -> ReadError {
    match read_back(bytes) {
        Ok((archive, _)) => {
            panic!("{what} was not noticed: {archive:?}\n{}", String::from_utf8_lossy(bytes))
        }
        Err(error) => error,
    }
}

fn check(lines: &[&str], what: &str, expect: &str) {
    let error = expect_error((lines.join("\n") + "\n").as_bytes(), what).to_string();
    assert!(error.starts_with(expect), "{what}: {error}");
}

/// An ordinary export, and one in which something is redacted.
fn both() -> [String; 2] {
    let dir = journal(ordinary());
    let redactor = Redactor::new(&["worker".to_owned()]).unwrap();
    [exported(dir.path()), try_export(dir.path(), "test", Some(redactor)).unwrap().0]
}

#[test]
fn export_matches_the_journal() {
    let dir = journal(ordinary());
    let (archive, records) = read_back(exported(dir.path()).as_bytes()).unwrap();
    let events: Vec<_> = records.into_iter().map(|record| record.event).collect();
    assert_eq!(events, ordinary());
    assert_eq!((archive.run, archive.events, archive.ended), (run(1), 7, true));
    assert_eq!(
        (archive.format, archive.build.as_str(), archive.journal.as_deref()),
        (2, "test", Some("j"))
    );
    assert_eq!(
        (archive.signer, archive.redacted, archive.beyond, archive.damage),
        (Some(public(&key(1))), vec![], None, None)
    );
}

// Catches: the link does not cover the shown content; a non-canonical link is accepted.
#[test]
fn every_changed_byte_is_noticed_in_its_line() {
    for text in both() {
        let mut line = 0;
        for at in 0..text.len() {
            for flip in [0x01, 0x20] {
                let mut bytes = text.clone().into_bytes();
                bytes[at] ^= flip;
                let error = expect_error(&bytes, &format!("byte {at} ^ {flip}"));
                let output = error.to_string();
                let named = match line {
                    0 => !output.starts_with("event") && !output.starts_with("the trailer"),
                    8 => output.starts_with("the trailer") || output.starts_with("event"),
                    seq => output.contains(&format!("event {seq}")),
                };
                assert!(named, "byte {at}, in line {line}: {output}");
            }
            line += usize::from(text.as_bytes()[at] == b'\n');
        }
    }
}

// Catches: the trailer is optional; an unfinished last line is accepted.
#[test]
fn a_file_that_is_cut_off_anywhere_is_noticed() {
    for text in both() {
        for length in 0..text.len() {
            expect_error(&text.as_bytes()[..length], &format!("the cut at byte {length}"));
        }
        let end = text.trim_end().rfind('\n').unwrap() + 1;
        let error =
            |length: usize| expect_error(&text.as_bytes()[..length], "the trailer cut").to_string();
        assert_eq!(error(end), "the trailer is missing: the file is cut off after event 7");
        assert_eq!(error(end + 20), "the trailer is cut off");
        assert_eq!(error(text.len() - 1), "the trailer is cut off");
        assert_eq!(error(end - 1), "event 7 is cut off");
    }
}

#[test]
fn every_line_that_is_dropped_doubled_moved_or_added_is_named() {
    for text in both() {
        let lines: Vec<&str> = text.lines().collect();
        for at in 0..lines.len() {
            let mut dropped = lines.clone();
            dropped.remove(at);
            let expect = match at {
                0 => "not an exported history".to_owned(),
                8 => "the trailer is missing".to_owned(),
                seq => format!("event {seq} is missing"),
            };
            check(&dropped, &format!("line {at} dropped"), &expect);
            let mut doubled = lines.clone();
            doubled.insert(at, lines[at]);
            let expect = match at {
                0 => "event 1 is malformed".to_owned(),
                8 => "the trailer is not the last line".to_owned(),
                seq => format!("event {seq} appears a second time"),
            };
            check(&doubled, &format!("line {at} doubled"), &expect);
            for to in at + 1..lines.len() {
                let mut swapped = lines.clone();
                swapped.swap(at, to);
                expect_error(
                    (swapped.join("\n") + "\n").as_bytes(),
                    &format!("lines {at} and {to} swapped"),
                );
            }
        }
        check(
            &[lines.as_slice(), &[lines[7]]].concat(),
            "an event behind the trailer",
            "the trailer is not the last line",
        );
        let added = lines[7].replace("\"seq\":7", "\"seq\":8");
        let grown = [&lines[..8], &[added.as_str()], &lines[8..]].concat();
        check(&grown, "an event added at the end", "event 8 ");
    }
}

// Catches: each link covers only its own line.
#[test]
fn two_exports_do_not_splice() {
    let dir = journal(ordinary());
    let one = exported(dir.path());
    let other = try_export(dir.path(), "other", None).unwrap().0;
    let one: Vec<&str> = one.lines().collect();
    let other: Vec<&str> = other.lines().collect();
    for at in 1..one.len() {
        let spliced = [&one[..at], &other[at..]].concat();
        let expect = if at == 8 {
            "the trailer was changed".to_owned()
        } else {
            format!("event {at} was changed")
        };
        check(&spliced, &format!("spliced before line {at}"), &expect);
    }
    let strange = journal([ordinary()[..4].to_vec(), ordinary()[5..].to_vec()].concat());
    let strange = exported(strange.path());
    let strange: Vec<&str> = strange.lines().collect();
    // Up to event 4 they are the same run.
    check(&[&one[..6], &strange[6..]].concat(), "another history", "event 6 ");
    check(
        &[&one[..7], &strange[7..]].concat(),
        "the end of another history",
        "the trailer was changed",
    );
}

/// Relinks and signs lines with the given key, as described in docs/dev/journal.md.
fn relinked(bodies: &[String], seed: u8) -> String {
    let mut link = [0; 32];
    let mut text = String::new();
    for (i, body) in bodies.iter().enumerate() {
        link = *blake3::hash(&[&link, body.as_bytes()].concat()).as_bytes();
        let hex = blake3::Hash::from_bytes(link).to_hex();
        let signed = [b"windlass history, format 2: ".as_slice(), &link].concat();
        let last = if i + 1 == bodies.len() {
            format!(",\"signature\":\"{}\"", sign(&key(seed), &signed))
        } else {
            String::new()
        };
        text.extend([
            body.strip_suffix('}').unwrap(),
            ",\"link\":\"",
            hex.as_str(),
            "\"",
            &last,
            "}\n",
        ]);
    }
    text
}

/// The lines without their links.
fn bodies(text: &str) -> Vec<String> {
    text.lines().map(|line| format!("{}}}", &line[..line.rfind(",\"link\":").unwrap()])).collect()
}

#[test]
fn links_match_the_documented_format() {
    for text in both() {
        assert_eq!(relinked(&bodies(&text), 1), text);
    }
}

// Catches: the signature or a record's hash is not checked.
#[test]
fn changes_cannot_be_relinked_without_the_key() {
    let [text, redacted] = both();
    let change = |text: &str, seq: usize, from: &str, to: &str| {
        let mut bodies = bodies(text);
        assert!(bodies[seq].contains(from), "{}", bodies[seq]);
        bodies[seq] = bodies[seq].replacen(from, to, 1);
        bodies
    };
    let unsigned = format!("the trailer is not signed by {}", public(&key(1)));
    // The record's own hash exposes the change, even if the forger has the key.
    let changed = change(&text, 2, "the \\\"worker\\\"", "the \\\"master\\\"");
    for seed in [1, 2] {
        let error =
            expect_error(relinked(&changed, seed).as_bytes(), "changed content").to_string();
        assert!(error.starts_with("event 2 was changed: its hash does not match"), "{error}");
    }
    // A redacted event can't be checked against its hash, but forging it still needs the key.
    let changed = change(&redacted, 2, "REDACTED-1", "REDACTED-7");
    assert!(read_back(relinked(&changed, 1).as_bytes()).is_ok());
    let error = expect_error(relinked(&changed, 2).as_bytes(), "another key").to_string();
    assert!(error.starts_with(&unsigned), "{error}");
    let claimed = change(&text, 2, ",\"global\":", ",\"redacted\":[\"x\"],\"global\":");
    let error =
        expect_error(relinked(&claimed, 2).as_bytes(), "a redaction that is none").to_string();
    assert!(error.starts_with(&unsigned), "{error}");
    // Another key shows up as another signer.
    let mut theirs = bodies(&text);
    theirs[0] = theirs[0].replace(&public(&key(1)), &public(&key(2)));
    let (archive, _) = read_back(relinked(&theirs, 2).as_bytes()).unwrap();
    assert_eq!(archive.signer, Some(public(&key(2))));
}

// Catches: adjacent journal records are not compared.
#[test]
fn adjacent_record_carries_its_predecessors_hash() {
    let [text, redacted] = both();
    let hash = |text: &str, seq: usize| {
        serde_json::from_str::<Value>(text.lines().nth(seq).unwrap()).unwrap()["hash"].clone()
    };
    let right = hash(&redacted, 1);
    let wrong = hash(&text, 5);
    let mut changed = bodies(&redacted);
    changed[1] = changed[1].replace(right.as_str().unwrap(), wrong.as_str().unwrap());
    let error = expect_error(relinked(&changed, 1).as_bytes(), "another hash").to_string();
    assert!(error.starts_with("event 2 does not follow the previous event"), "{error}");
    let mut behind = bodies(&redacted);
    behind[2] = behind[2].replace("\"global\":2,", "\"global\":1,");
    let error = expect_error(relinked(&behind, 1).as_bytes(), "another place").to_string();
    assert!(
        error.starts_with("event 2 is out of order: it was record 1, after record 1"),
        "{error}"
    );
}

#[test]
fn the_format_without_links_is_read_and_proves_nothing() {
    let text = exported(journal(ordinary()).path());
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let header =
        serde_json::json!({"windlass": "history", "format": 1, "build": "0.1.0", "run": run(1)});
    let old = |lines: &[Value]| {
        let events = lines
            .iter()
            .map(|l| serde_json::json!({"seq": l["seq"], "at": l["at"], "event": l["event"]}));
        std::iter::once(header.clone())
            .chain(events)
            .map(|line| line.to_string() + "\n")
            .collect::<String>()
    };
    let (archive, records) = read_back(old(&lines[1..8]).as_bytes()).unwrap();
    assert_eq!(records.into_iter().map(|record| record.event).collect::<Vec<_>>(), ordinary());
    assert_eq!((archive.format, archive.signer, archive.ended), (1, None, true));
    let error = expect_error(old(&lines[2..8]).as_bytes(), "the first event gone").to_string();
    assert_eq!(error, "event 1 is missing: found event 2 instead");
    // Passing a linked export off as an old one makes it prove nothing.
    let downgraded = text.replacen("\"format\":2", "\"format\":1", 1);
    assert!(read_back(downgraded.as_bytes()).is_err());
    let end = downgraded.trim_end().rfind('\n').unwrap() + 1;
    assert_eq!(read_back(&downgraded.as_bytes()[..end]).unwrap().0.signer, None);
}

#[test]
fn impossible_input_is_refused_without_buffering_it() {
    let check = |bytes: &[u8], expect: &str| {
        let error = expect_error(bytes, expect).to_string();
        assert!(error.starts_with(expect), "{error}");
    };
    check(b"", "not an exported history: it is empty");
    check(b"\n", "not an exported history");
    check(b"\xff\xfe\n", "not an exported history: its first line is not text");
    check(
        b"{\"windlass\":\"plan\",\"format\":1,\"build\":\"\",\"run\":\"01010101-0101-0101-0101-010101010101\"}\n",
        "not an exported history: its header says",
    );
    let newer = "{\"windlass\":\"history\",\"format\":4,\"build\":\"\",\"run\":\"01010101-0101-0101-0101-010101010101\"}\n";
    check(newer.as_bytes(), "it has format 4; this windlass supports formats up to 3");
    let text = exported(journal(ordinary()).path());
    let begin = text.lines().next().unwrap().to_owned() + "\n";
    check(
        (begin.clone() + &"[".repeat(100_000) + "\n").as_bytes(),
        "event 1 is nested deeper than 160 levels",
    );
    // An endless line.
    let mut endless =
        std::io::BufReader::new(std::io::Read::chain(begin.as_bytes(), std::io::repeat(b' ')));
    let error = windlass_engine::archive::read(&mut endless, &mut |_| {}).unwrap_err().to_string();
    assert_eq!(error, "event 1 is longer than 16777216 bytes");
}

#[test]
fn an_event_that_only_a_newer_build_knows_is_named() {
    let text = exported(journal(ordinary()).path());
    let mut unknown = bodies(&text);
    unknown[6] = unknown[6]
        .replace("NoteAdded", "NoteSung")
        .replace(",\"global\"", ",\"redacted\":[\"x\"],\"global\"");
    let error = expect_error(relinked(&unknown, 1).as_bytes(), "an unknown event").to_string();
    assert_eq!(
        error,
        "event 6 is an event \"NoteSung\", which this windlass does not know; a newer version \
         wrote it"
    );
    let mut more = bodies(&text);
    more[6] = more[6]
        .replace("\"text\":", "\"tune\":1,\"text\":")
        .replace(",\"global\"", ",\"redacted\":[\"x\"],\"global\"");
    assert_eq!(read_back(relinked(&more, 1).as_bytes()).unwrap().0.beyond, Some(6));
}
