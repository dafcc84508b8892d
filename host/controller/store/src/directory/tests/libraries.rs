//! Libraries that are directories of templates.

use std::{fs, os::unix::fs::symlink};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{DirectorySource, LIBRARY_MANIFEST, Notified, Scan};

const MANIFEST: &str = "apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata: {name: mine}
spec:
  revision: '1'
  files: {keys.json: {sensitive: true}}
  templateSnippets: {inline: {template: text}}
";

struct Library {
    root: TempDir,
    source: DirectorySource,
}

impl Library {
    fn new() -> Self {
        let root = TempDir::new().unwrap();
        let mut library = Self {
            source: DirectorySource::open([root.path()]).unwrap(),
            root,
        };
        library.write("files/keys.json", b"[]");
        library.write(LIBRARY_MANIFEST, MANIFEST.as_bytes());
        library
    }

    fn write(&mut self, name: &str, content: &[u8]) -> Scan {
        let path = self.root.path().join("mine").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        self.source.rescan(&Notified::Paths([path].into()))
    }
}

fn spec(scan: &Scan) -> Value {
    assert_eq!(scan.objects.len(), 1);
    scan.objects.values().next().unwrap().value()["spec"].take()
}

#[test]
fn files_become_templates_and_are_not_read_as_manifests() {
    let mut library = Library::new();
    library.write("tests/case.yaml", b"not: an object");
    library.write("README.md", b"# Mine");
    library.write("haproxy.cfg.j2", b"global\n");
    let scan = library.write("snippets/frontend/10-a.j2", b"\xef\xbb\xbfone\r\ntwo\r\n");
    assert_eq!(scan.findings, []);
    let expected = json!({
        "revision": "1",
        "files": { "keys.json": { "sensitive": true, "template": "[]" } },
        "haproxyConfig": { "template": "global\n" },
        "templateSnippets": { "inline": { "template": "text" }, "frontend/10-a": { "template": "one\ntwo\n" } },
    });
    assert_eq!(spec(&scan), expected);
}

#[test]
fn a_full_scan_detects_a_removed_template() {
    let mut library = Library::new();
    library.write("snippets/a.j2", b"a");
    assert!(library.source.scan().changes.is_empty());
    fs::remove_file(library.root.path().join("mine/snippets/a.j2")).unwrap();
    assert_eq!(spec(&library.source.scan())["templateSnippets"].get("a"), None);
}

#[test]
fn a_bad_file_is_named_and_the_library_keeps_its_last_version() {
    for (name, content) in [
        ("snipets/a.j2", b"ab"),
        ("snippets/a.txt", b"ab"),
        ("snippets/inline.j2", b"ab"),
        ("files/a", b"a\xff"),
    ] {
        let mut library = Library::new();
        let before = spec(&library.source.scan());
        let scan = library.write(name, content);
        assert!(
            scan.findings[0].location.as_ref().unwrap().file.ends_with(name),
            "{:?}",
            scan.findings
        );
        assert_eq!(spec(&scan), before);
    }
}

#[test]
fn a_cycle_of_symlinks_is_an_error() {
    let mut library = Library::new();
    for name in ["mine/files/a", "mine/files/b"] {
        symlink(".", library.root.path().join(name)).unwrap();
    }
    assert_eq!(library.source.scan().findings.len(), 1);
}
