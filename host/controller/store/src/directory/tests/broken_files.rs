//! Tests for file encodings, invalid objects and restarts.

use super::*;

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData:\n  text: |\n    ä🔑\n    b\n";

impl Directory {
    /// Replaces the source, as a new process would.
    fn restart(&mut self, state: &TempDir) {
        self.source = DirectorySource::open([self.dir.path()])
            .unwrap()
            .with_last_good(state.path().join("records"));
    }

    fn values(&mut self) -> Vec<(u32, serde_json::Value)> {
        let scan = self.source.scan();
        assert_eq!(scan.findings, []);
        scan.objects
            .values()
            .map(|object| (object.source.line, object.value()))
            .collect()
    }
}

fn records(state: &TempDir) -> Vec<PathBuf> {
    state
        .path()
        .join("records")
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect()
}

fn with_port(name: &str, port: &str) -> String {
    format!("---\n{}spec:\n  ports: [{{port: {port}}}]\n", object(name))
}

#[test]
fn encodings_line_endings_and_extension_case_yield_the_same_objects() {
    let json = "\n{\"apiVersion\": \"v1\",\n\"kind\": \"Service\", \"metadata\": {\"name\": \"a\"}}\n";
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.into(),
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for (name, text) in [
        ("a.yaml", format!("{}---\n{SECRET}", object("a"))),
        ("a.json", json.to_owned()),
    ] {
        let mut clean = Directory::new();
        clean.write(name, &text);
        let expected = clean.values();
        assert_ne!(expected, []);
        for encode in encodings {
            for line_end in ["\n", "\r\n", "\r"] {
                let mut d = Directory::new();
                let bytes = encode(&format!("\u{feff}{}", text.replace('\n', line_end)));
                fs::write(d.path(&name.to_uppercase()), bytes).unwrap();
                assert_eq!(d.values(), expected, "{name} {line_end:?}");
            }
        }
    }
}

#[test]
fn unsupported_encodings_are_errors_that_name_the_cause() {
    let text = object("a");
    let marked = format!("\u{feff}{text}");
    let files: [(Vec<u8>, &str); 6] = [
        (
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            "without a byte order mark",
        ),
        (
            marked.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
            "UTF-32",
        ),
        (
            marked.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
            "UTF-32",
        ),
        (
            marked.encode_utf16().flat_map(u16::to_le_bytes).chain(*b"a").collect(),
            "not UTF-16LE",
        ),
        (text.replace('\n', "\r\r\n").into(), "CR CR LF"),
        (format!("{text}\u{1a}").into(), "Ctrl-Z"),
    ];

    for (bytes, cause) in files {
        let mut d = Directory::new();
        fs::write(d.path("a.yaml"), bytes).unwrap();
        let (objects, findings) = d.scan();
        assert!(
            objects.is_empty() && findings[0].contains(cause),
            "{cause}: {findings:?}"
        );
    }
}

#[test]
fn json_errors_name_their_line() {
    let mut d = Directory::new();
    let head = "{\"apiVersion\": \"v1\", \"kind\": \"Service\",\n\"metadata\": {\"name\": \"a\"}";
    d.write(
        "a.json",
        &format!("{head}}}\n{head},\n\"spec\": {{\"ports\": [{{\"port\": \"80\"}}]}}}}"),
    );
    d.write("b.json", &format!("\n{head},\n\"kind\": \"Pod\"}}"));
    let (_, findings) = d.scan();
    assert!(
        findings[0].contains("a.json:5:") && findings[0].contains("spec.ports[0].port"),
        "{findings:?}"
    );
    assert!(
        findings[1].starts_with("b.json:4:") && findings[1].contains("duplicate field `kind`"),
        "{findings:?}"
    );
}

#[test]
fn invalid_object_keeps_last_valid_version_while_others_change() {
    let mut d = Directory::new();
    d.write(
        "a.yaml",
        &[with_port("kept", "80"), with_port("deleted", "80")].concat(),
    );
    d.scan();
    d.write(
        "a.yaml",
        &[
            with_port("kept", "'81'"),
            with_port("added", "80"),
            with_port("never", "'80'"),
        ]
        .concat(),
    );
    let scan = d.source.scan();
    assert_eq!(changes(&scan), ["+added", "-deleted"]);
    let findings = findings(&scan, d.dir.path());
    assert!(
        findings[0].starts_with("Service default/kept: a.yaml:7:12: spec.ports[0].port"),
        "{findings:?}"
    );
    assert_eq!(findings.len(), 2);
}

#[test]
fn misspelt_namespace_does_not_delete_the_object() {
    let mut d = Directory::new();
    d.write("a.yaml", &format!("{}  namespace: shop\n", object("a")));
    d.scan();
    d.write("a.yaml", &format!("{}  namepsace: shop\n", object("a")));
    assert_eq!(d.scan().0, ["Service shop/a"]);
}

#[test]
fn file_broken_during_downtime_is_restored_from_private_records() {
    let mut d = Directory::new();
    let state = tempfile::tempdir().unwrap();
    d.write("sub/a.yaml", &format!("{}---\n{SECRET}", object("a")));
    d.restart(&state);
    let before = d.values();
    for broken in [b"a: [".as_slice(), b"\xe4", b"apiVersion: v1\napiVersion: v1\n"] {
        fs::write(d.path("sub/a.yaml"), broken).unwrap();
        d.restart(&state);
        let scan = d.source.scan();
        assert_eq!(changes(&scan), ["+key", "+a"]);
        assert_eq!(
            scan.objects
                .values()
                .map(|object| (object.source.line, object.value()))
                .collect::<Vec<_>>(),
            before
        );
        assert!(
            scan.findings[0].message.contains("2 objects keep"),
            "{:?}",
            scan.findings
        );
    }
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(
        records(&state).iter().map(|record| mode(record)).collect::<Vec<_>>(),
        [0o600]
    );
    assert_eq!(mode(&state.path().join("records")), 0o700);
}

#[test]
fn deleted_objects_and_files_are_not_restored() {
    let mut d = Directory::new();
    let state = tempfile::tempdir().unwrap();
    d.write("a.yaml", &[with_port("one", "80"), with_port("two", "80")].concat());
    d.write("b.yaml", SECRET);
    d.restart(&state);
    d.scan();
    d.write("a.yaml", &with_port("one", "80"));
    d.scan();
    d.write("a.yaml", "[");
    fs::remove_file(d.path("b.yaml")).unwrap();
    d.restart(&state);
    assert_eq!(changes(&d.source.scan()), ["+one"]);
    assert_eq!(records(&state).len(), 1, "the Secret must be removed from disk");

    let mut other = Directory::new();
    other.restart(&state);
    assert_eq!((other.scan().0, records(&state)), (vec![], vec![]));
}

#[test]
fn damaged_record_is_discarded_and_not_reported_as_kept() {
    let mut d = Directory::new();
    let state = tempfile::tempdir().unwrap();
    d.write("a.yaml", &[with_port("one", "80"), with_port("two", "80")].concat());
    d.restart(&state);
    d.scan();
    let record = records(&state).remove(0);
    let text = fs::read_to_string(&record).unwrap();
    fs::write(&record, text.rsplit_once('\n').unwrap().0).unwrap();
    d.write("a.yaml", "[");
    d.restart(&state);
    let (objects, findings) = d.scan();
    assert!(
        objects.is_empty() && !findings[0].contains("last valid"),
        "{objects:?} {findings:?}"
    );
}

#[test]
fn failure_to_save_a_record_is_a_warning() {
    let mut d = Directory::new();
    let state = tempfile::tempdir().unwrap();
    fs::write(state.path().join("records"), "").unwrap();
    d.write("a.yaml", &object("a"));
    d.restart(&state);
    let scan = d.source.scan();
    assert_eq!(changes(&scan), ["+a"]);
    assert_eq!(
        scan.findings.iter().map(|finding| finding.severity).collect::<Vec<_>>(),
        [Severity::Warning]
    );
}

#[test]
fn reports_characters_that_only_look_like_ascii() {
    let mut d = Directory::new();
    d.write("a.yaml", &object("a").replace("Service", "Ｓervice"));
    d.write("b.yaml", &object("b").replacen(": ", ":\u{a0}", 1));
    let (objects, findings) = d.scan();
    assert!(
        objects.is_empty() && findings[0].contains("ASCII") && findings[1].contains("U+00A0"),
        "{findings:?}"
    );
}

#[test]
fn emptied_file_keeps_its_objects_until_they_are_plainly_removed() {
    let commented_out = format!("# {}", object("a").replace('\n', "\n# "));
    for removal in [
        None,
        Some(&*commented_out),
        Some("{apiVersion: v1, kind: List, items: []}"),
    ] {
        let mut d = Directory::new();
        let state = tempfile::tempdir().unwrap();
        d.write("a.yaml", &object("a"));
        d.restart(&state);
        d.scan();
        for blank in ["", "\n", "# generated\n---\n"] {
            d.write("a.yaml", blank);
            assert_eq!(d.scan().0.len(), 1, "{blank:?}");
            d.restart(&state);
            let (objects, findings) = d.scan();
            assert_eq!((objects.len(), findings.len()), (1, 1), "{blank:?}");
        }

        match removal {
            Some(text) => d.write("a.yaml", text),
            None => fs::remove_file(d.path("a.yaml")).unwrap(),
        }
        assert_eq!(d.scan(), (vec![], vec![]), "{removal:?}");
    }
}

#[test]
fn file_that_is_broken_from_the_start_is_unknown_until_it_is_fixed() {
    let mut d = Directory::new();
    let state = tempfile::tempdir().unwrap();
    d.write("empty.yaml", "");
    for broken in ["a: [", "a: [["] {
        d.write("a.yaml", broken);
        assert_eq!(d.source.scan().unknown.len(), 1);
        d.restart(&state);
        assert_eq!(d.source.scan().unknown.len(), 1);
    }

    d.write("a.yaml", &object("a"));
    assert_eq!(d.source.scan().unknown, []);

    // A new process tolerates what the running one does.
    d.write("b.yaml", "b: [");
    assert_eq!(d.source.scan().unknown, []);
    d.restart(&state);
    let scan = d.source.scan();
    assert_eq!((scan.unknown.len(), scan.skipped.len()), (0, 1));
}
